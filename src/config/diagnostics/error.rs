//! Configuration errors, each with a position and a remedy.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use thiserror::Error;

use super::key_path::KeyPath;

/// The maximum number of retained errors; further ones are only counted. Users fix about one screenful at a time.
const ERRORS_MAX: usize = 100;

/// The source of a configuration value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// A position in a file. Line and column count from 1; both are 0 for the whole file.
    File {
        /// The file's name as given.
        file: Arc<str>,
        /// Line, from 1.
        line: usize,
        /// Column in characters, from 1.
        column: usize,
    },
    /// A Kubernetes object, given by kind, namespace and name, such as `HTTPRoute shop/cart`.
    Object(Arc<str>),
    /// A command line flag, or its equivalent environment variable.
    Flag {
        /// The flag, with its dashes.
        flag: &'static str,
        /// The environment variable.
        variable: &'static str,
    },
    /// An environment variable that has no flag.
    Variable(Cow<'static, str>),
    /// The hostname of the machine.
    HostName,
    /// No source: the value is missing, or is a default.
    Nowhere,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File { file, line: 0, .. } => f.write_str(file),
            Self::File { file, line, column } => write!(f, "{file}:{line}:{column}"),
            Self::Flag { flag, variable } => write!(f, "{flag} (or {variable})"),
            Self::Object(name) => f.write_str(name),
            Self::Variable(name) => f.write_str(name),
            Self::HostName => f.write_str("hostname"),
            Self::Nowhere => f.write_str("configuration"),
        }
    }
}

/// One configuration error, with its position and remedy.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub struct ConfigError {
    /// The source of the invalid value.
    pub origin: Origin,
    /// The key, such as `rules[0].windows[1]`; empty if the error is about the whole source.
    pub key: String,
    /// The description of the problem. It never contains a secret.
    pub problem: String,
    /// The suggested fix; empty if it is obvious from the problem.
    pub remedy: String,
}

impl ConfigError {
    /// Returns an error that is not about one key.
    pub(crate) fn new(origin: Origin, problem: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            origin,
            key: String::new(),
            problem: problem.into(),
            remedy: remedy.into(),
        }
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.origin)?;
        if !self.key.is_empty() {
            write!(f, "{}: ", self.key)?;
        }
        f.write_str(&self.problem)?;
        if !self.remedy.is_empty() {
            write!(f, "; {}", self.remedy)?;
        }
        Ok(())
    }
}

/// All errors of a configuration. The errors in the file come first, in order, followed by the errors in flags and environment
/// variables. Never empty.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub struct ConfigErrors {
    errors: Vec<ConfigError>,
    /// The path of each error.
    error_key_paths: Vec<KeyPath>,
    omitted_count: usize,
}

impl ConfigErrors {
    /// Returns the errors, at most the first 100.
    #[must_use]
    pub fn as_slice(&self) -> &[ConfigError] {
        &self.errors
    }

    /// Returns the errors with the paths of their values. The path is empty for an error that arose before parsing.
    #[doc(hidden)]
    pub fn with_paths(&self) -> impl Iterator<Item = (&KeyPath, &ConfigError)> {
        self.error_key_paths.iter().zip(&self.errors)
    }

    /// Returns the number of errors beyond the first 100.
    #[must_use]
    pub fn omitted(&self) -> usize {
        self.omitted_count
    }
}

impl From<ConfigError> for ConfigErrors {
    fn from(error: ConfigError) -> Self {
        Self {
            errors: vec![error],
            error_key_paths: vec![KeyPath::default()],
            omitted_count: 0,
        }
    }
}

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, error) in self.errors.iter().enumerate() {
            if index > 0 {
                f.write_str("\n")?;
            }
            write!(f, "{error}")?;
        }
        if self.omitted_count > 0 {
            write!(f, "\nand {} more", self.omitted_count)?;
        }
        Ok(())
    }
}

/// Collects errors, so that parsing can continue after the first one.
#[derive(Debug, Default)]
pub struct ErrorCollector {
    errors: std::cell::RefCell<Vec<(ConfigError, KeyPath)>>,
}

impl ErrorCollector {
    /// Records an error about the value at `at`.
    pub fn error(&self, at: &Location, problem: impl Into<String>, remedy: impl Into<String>) {
        let error = ConfigError {
            origin: at.origin.clone(),
            key: at.path.to_string(),
            problem: problem.into(),
            remedy: remedy.into(),
        };
        self.errors.borrow_mut().push((error, at.path.clone()));
    }

    /// Adds `causes`, the errors that arose before parsing. An error that names a setting replaces the parser's errors about
    /// that setting. An entry of `warnings` is added as a hint if the value that it refers to is invalid.
    pub(crate) fn add_load_errors(&self, causes: Vec<ConfigError>, warnings: Vec<ConfigError>) {
        let mut errors = self.errors.borrow_mut();
        let with_key = |error: &&ConfigError| !error.key.is_empty();
        let keyed = causes.iter().filter(with_key);
        let explained: BTreeSet<_> = keyed.map(|cause| &cause.origin).collect();
        errors.retain(|(error, _)| !explained.contains(&error.origin));
        let invalid: BTreeSet<_> = errors.iter().map(|(error, _)| error.origin.clone()).collect();
        let hints = warnings.into_iter().filter(|warning| !warning.key.is_empty());
        let unlocated = |error| (error, KeyPath::default());
        let hints = hints.filter(|warning| invalid.contains(&warning.origin));
        errors.extend(hints.map(unlocated));
        errors.splice(..0, causes.into_iter().map(unlocated));
    }

    /// Returns the recorded errors sorted by origin, or `None` if there are none.
    pub fn into_errors(self) -> Option<ConfigErrors> {
        let mut errors = self.errors.into_inner();
        errors.sort_by(|a, b| a.0.origin.cmp(&b.0.origin));
        // A value that is read twice is reported once.
        errors.dedup_by(|a, b| a.0 == b.0);
        let omitted_count = errors.len().saturating_sub(ERRORS_MAX);
        errors.truncate(ERRORS_MAX);
        let (errors, error_key_paths): (Vec<_>, _) = errors.into_iter().unzip();
        (!errors.is_empty()).then_some(ConfigErrors {
            errors,
            error_key_paths,
            omitted_count,
        })
    }
}

/// The location of a value: its origin and its key path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// The source of the value.
    pub origin: Origin,
    /// The key path of the value.
    pub path: KeyPath,
}

impl Location {
    /// Returns the location of `key` in the section at this location.
    pub fn child(&self, key: &str) -> Self {
        Self {
            origin: self.origin.clone(),
            path: self.path.child(key),
        }
    }
}

/// Returns the entry of `names` that was most likely meant by the misspelled `text`. The `names` must be lowercase.
pub fn closest_name<'a>(text: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let text = text.to_lowercase();
    let distance = |name: &str| strsim::damerau_levenshtein(&text, name);
    let (edits, name) = names
        .into_iter()
        .filter(|name| name.len().abs_diff(text.len()) <= 3)
        .map(|name| (distance(name), name))
        .min()?;
    // An edit distance of up to a third of the length is a typo; more is a different word.
    (edits * 3 <= name.len().max(3)).then_some(name)
}

/// Returns a "did you mean" remedy that suggests the result of [`closest_name`], or an empty string if no name is close.
pub fn did_you_mean<'a>(text: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    closest_name(text, names).map_or_else(String::new, |name| format!("did you mean `{name}`?"))
}

/// Returns the suggestion of [`did_you_mean`], or `fallback` if no name is close to `text`.
pub(crate) fn did_you_mean_or(text: &str, names: &[&str], fallback: &str) -> String {
    let closest = closest_name(text, names.iter().copied());
    closest.map_or_else(|| fallback.to_owned(), |name| format!("did you mean `{name}`?"))
}
