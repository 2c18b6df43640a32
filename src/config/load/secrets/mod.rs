//! Expands references to environment variables and files in secret settings: `${NAME}`, `${env:NAME}` and `${file:PATH}`.
//!
//! References are expanded only in settings that the schema marks as redacted, so no output shows an expanded value. Expansion
//! is a separate step that applies only to the operator's configuration files. Kubernetes objects and admin requests are never
//! expanded.

#[cfg(feature = "gateway")]
mod escaping;

use std::collections::HashMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use regex::{Captures, Regex};
use sha2::{Digest as _, Sha256};

use super::layer::Layer;
use crate::diagnostics::error::{ConfigError, Origin};
use crate::schema::forms::{Redaction, TextFormat};
use crate::schema::setting::{Key, SecretReferenceMode};
use crate::schema::values::ValueType;
use crate::sections::root::ROOT;
use crate::text::format::encode_hex;
use crate::text::scalars::{BadValue, fail, sanitize_for_message};
use crate::tree::{Node, Value};

/// Largest secret file. An htpasswd file with the maximum of 10,000 users has about 1.3 MB.
const SECRET_FILE_BYTES_MAX: usize = 2 << 20;

/// Bound on all expanded values together, because many settings can refer to one large file.
const EXPANDED_BYTES_MAX: usize = 64 << 20;

/// Settings whose text commonly contains `${…}` with another meaning: scripts and capture groups.
const TEMPLATE_SETTINGS: [&str; 2] = ["body", "replacement"];

static REFERENCE_REGEX: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?x) (?<escape>\$)? \$\{ (?:
        (?<bare>[A-Z_][A-Z0-9_]*) | env:(?<variable>[A-Za-z_][A-Za-z0-9_]*) | file:(?<file>[^}]+) ) \}";
    Regex::new(pattern).expect("a valid pattern")
});

/// Shell syntax that is not a [`REFERENCE_REGEX`], such as `$NAME`, `${name}` and `${NAME:-default}`.
static SHELL_VARIABLE_REGEX: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\$\{[A-Za-z_][^}]*\}|(?:^|[ :=])\$[A-Z][A-Z0-9_]+$").expect("a valid pattern")
});

/// Matches a whole credential that looks like a mistyped variable or a template: `$name`, `${NAME`, `%NAME%`, `<name>` or
/// `__NAME__`. Such a value can also be a real secret, so a match only causes a warning.
static PLACEHOLDER_REGEX: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?x-u) ^(?:base64:)? (?:
        \$[{(]? [A-Za-z_][\w:./-]* [})]? | \{[A-Z_][A-Z0-9_]*\} | %[A-Za-z_]\w*% | <[A-Za-z_][\w\x20-]*> | __[A-Z][A-Z0-9_]*__ )$";
    Regex::new(pattern).expect("a valid pattern")
});

/// Substrings that identify the name of a header or query parameter as carrying a credential.
const CREDENTIAL_NAME_PARTS: [&str; 7] = ["auth", "cookie", "key", "passw", "secret", "signature", "token"];

/// Access to the environment and the file system, provided by the caller.
#[doc(hidden)]
#[derive(Clone, Copy)]
pub struct SecretSources<'s> {
    /// Looks up an environment variable.
    pub env_lookup: &'s dyn Fn(&str) -> Option<OsString>,
    /// Reads at most the given number of bytes from a file.
    pub file_reader: &'s dyn Fn(&Path, usize) -> io::Result<Vec<u8>>,
}

impl SecretSources<'_> {
    /// Reads the secret in the file at `path`.
    ///
    /// # Errors
    /// The file is unreadable, too large, empty or not text. The message never includes its content.
    pub fn read_file(self, path: &Path) -> Result<String, String> {
        let name = format!("secret file `{}`", sanitize_for_message(&path.to_string_lossy()));
        match (self.file_reader)(path, SECRET_FILE_BYTES_MAX + 1) {
            Ok(bytes) if bytes.len() > SECRET_FILE_BYTES_MAX => Err(format!("{name} exceeds 2 MiB")),
            Ok(bytes) => decode_secret_text(&name, &bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(format!("{name} not found")),
            Err(error) => Err(format!("cannot read {name}: {error}")),
        }
    }

    fn read_variable(self, variable: &str) -> Result<String, String> {
        let name = format!("environment variable `{}`", sanitize_for_message(variable));
        let value = (self.env_lookup)(variable).ok_or_else(|| format!("{name} is not set"))?;
        decode_secret_text(&name, value.as_encoded_bytes())
    }
}

/// Removes the byte order mark and the final line breaks that editors and `echo` add.
fn decode_secret_text(name: &str, bytes: &[u8]) -> Result<String, String> {
    let text = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    let text = text.ok_or_else(|| format!("{name} is not UTF-8 text"))?;
    let text = text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
    if text.trim().is_empty() {
        return Err(format!("{name} is empty"));
    }
    Ok(text.to_owned())
}

impl Layer {
    /// Expands the references in values that come from the configuration `files`. Failures are reported by
    /// [`Config::resolve`](crate::Config::resolve), together with all other errors.
    ///
    /// `is_unused` returns true for the keys of settings that the caller validates but does not use. If the secret of such a
    /// setting is unavailable, it is replaced with a predictable placeholder and a warning is added. The caller must never
    /// serve requests with a placeholder.
    #[doc(hidden)]
    pub fn expand_secrets(
        &mut self,
        files: &[&str],
        sources: SecretSources<'_>,
        is_unused: fn(&str) -> bool,
    ) {
        let mut expander = SecretExpander {
            config_files: files,
            is_unused_setting: is_unused,
            sources,
            cache: HashMap::new(),
            expanded_bytes: 0,
            path: String::new(),
            errors: &mut self.errors,
            warnings: &mut self.warnings,
            secret_files: &mut self.secret_files,
        };
        expander.visit(&mut self.root, SettingContext::root());
    }

    /// Sets the setting at `path` to the secret in `file`.
    #[doc(hidden)]
    pub fn set_from_file(&mut self, path: &[&str], origin: Origin, file: &Path, sources: SecretSources<'_>) {
        self.secret_files.push(file.to_owned());
        let secret = sources.read_file(file).unwrap_or_else(|problem| {
            self.errors.push(ConfigError {
                origin: origin.clone(),
                key: path.join("."),
                problem,
                remedy: String::new(),
            });
            String::new()
        });
        self.set(path, origin, &secret);
    }
}

/// Returns a placeholder secret that is valid for the format `form`. Each `text` yields a different placeholder, because some
/// secrets must be unique.
fn secret_placeholder(form: &TextFormat, text: &str) -> String {
    let mut examples = form.examples.iter();
    let example = examples.find(|example| form.redact(example) != **example);
    match example.copied().unwrap_or_default() {
        pem if pem.contains('\n') => pem.to_owned(),
        example => {
            let prefix = example.trim_end_matches(|c| !":=}".contains(c));
            format!("{prefix}{}", encode_hex(&Sha256::digest(text)))
        }
    }
}

/// Returns the length of the prefix of `text` that is not redacted, and therefore not expanded.
fn unredacted_prefix_len(form: &TextFormat, text: &str) -> usize {
    match form.redaction {
        Redaction::AfterPrefix(public) => public(text).len(),
        Redaction::All | Redaction::Never => 0,
    }
}

/// Returns the references in `text`, including escaped ones.
fn references_in(text: &str) -> impl Iterator<Item = Captures<'_>> {
    REFERENCE_REGEX.captures_iter(text).filter(move |found| {
        let span = found.get_match().range();
        let is_word = |c: char| c.is_ascii_alphanumeric();
        // A `${NAME}` directly next to a letter or digit is not a reference, because generated passwords can contain such a
        // sequence by chance.
        let is_in_word = text[..span.start].ends_with(is_word) || text[span.end..].starts_with(is_word);
        found.name("bare").is_none() || !is_in_word
    })
}

/// The schema of the setting that a tree node belongs to.
#[derive(Clone, Copy)]
struct SettingContext {
    value_type: ValueType,
    name: &'static str,
    reference_mode: SecretReferenceMode,
}

impl SettingContext {
    fn root() -> Self {
        Self {
            value_type: ValueType::Object(&ROOT),
            name: "",
            reference_mode: SecretReferenceMode::SingleValue,
        }
    }

    /// Returns the text format of this setting, or `None` if references are not expanded in this setting.
    fn expandable_format(self) -> Option<&'static TextFormat> {
        let form = self.value_type.secret_format();
        form.filter(|_| self.reference_mode != SecretReferenceMode::Literal)
    }

    fn child(self, value_type: ValueType, key: Option<&'static Key>) -> Self {
        let reference_mode = match (self.reference_mode, key) {
            (SecretReferenceMode::Literal | SecretReferenceMode::ForwardedUpstream, _) | (_, None) => {
                self.reference_mode
            }
            (_, Some(key)) if !key.is_allowed_in_file => SecretReferenceMode::Literal,
            (_, Some(key)) => key.secret_reference_mode,
        };
        Self {
            value_type,
            name: key.map_or(self.name, |key| key.name),
            reference_mode,
        }
    }
}

struct SecretExpander<'e> {
    config_files: &'e [&'e str],
    sources: SecretSources<'e>,
    is_unused_setting: fn(&str) -> bool,
    /// The result of expanding each reference. Caching gives all uses of a reference the same value, even if a file changes
    /// during expansion.
    cache: HashMap<String, Result<Arc<str>, String>>,
    expanded_bytes: usize,
    /// The key of the current node, such as `rules[0].exempt[1]`.
    path: String,
    errors: &'e mut Vec<ConfigError>,
    warnings: &'e mut Vec<ConfigError>,
    secret_files: &'e mut Vec<PathBuf>,
}

impl SecretExpander<'_> {
    fn visit(&mut self, node: &mut Node, setting: SettingContext) {
        let length = self.path.len();
        match &mut node.value {
            Value::Scalar(text) if text.contains('$') || text.starts_with(['{', '%', '<', '_']) => {
                let text = Arc::clone(text);
                self.visit_scalar(node, &text, setting);
            }
            Value::Null | Value::Scalar(_) => {}
            Value::List(nodes) => {
                let expanded = Vec::with_capacity(nodes.len());
                for (index, mut element) in std::mem::replace(nodes, expanded).into_iter().enumerate() {
                    let was_scalar = matches!(element.value, Value::Scalar(_));
                    self.path.extend(["[", &index.to_string(), "]"]);
                    self.visit(&mut element, setting);
                    self.path.truncate(length);
                    match element.value {
                        Value::List(lines) if was_scalar => nodes.extend(lines),
                        _ => nodes.push(element),
                    }
                }
            }
            Value::Map(entries) => {
                for entry in entries {
                    let Some((values, key)) = setting.value_type.child(&entry.key) else {
                        continue;
                    };
                    let separator = if length == 0 { "" } else { "." };
                    self.path.extend([separator, &sanitize_for_message(&entry.key)]);
                    self.visit(&mut entry.node, setting.child(values, key));
                    self.path.truncate(length);
                }
            }
        }
    }

    fn visit_scalar(&mut self, node: &mut Node, text: &str, setting: SettingContext) {
        if !matches!(&node.origin, Origin::File { file, .. } if self.config_files.contains(&&**file)) {
            return;
        }
        let Some(form) = setting.expandable_format() else {
            if REFERENCE_REGEX.is_match(text) && !TEMPLATE_SETTINGS.contains(&setting.name) {
                self.warn_not_secret(&node.origin);
            }
            return;
        };
        if setting.reference_mode == SecretReferenceMode::ForwardedUpstream && self.is_literal_text(text) {
            let problem = "`${…}` is sent literally, because the variable is not set";
            return self.warn(&node.origin, problem, "set it, or write `$${` for a literal `${`");
        }
        let is_whole = REFERENCE_REGEX
            .captures(text)
            .is_some_and(|found| found[0].len() == text.len() && found.name("escape").is_none());
        let expanded = if is_whole {
            self.expand_single_reference(text, form, setting.reference_mode, &node.origin)
        } else {
            self.expand_inline_references(text, form, setting.reference_mode, &node.origin)
        };
        match expanded {
            Ok(value) => node.value = value,
            Err(BadValue { problem, .. }) if (self.is_unused_setting)(&self.path) => {
                self.warn(&node.origin, &format!("not validated: {problem}"), "");
                node.value = Value::Scalar(secret_placeholder(form, text).into());
            }
            Err(BadValue { problem, remedy }) => {
                self.errors.push(self.diagnostic(&node.origin, &problem, &remedy));
            }
        }
    }

    /// Returns whether `text`, a value that is forwarded upstream, is used literally instead of being expanded. Such text is
    /// valid in Weir 0.3.0. All of these conditions must hold:
    ///
    /// - The setting's name does not indicate a credential.
    /// - All references have the form `${NAME}`.
    /// - At least one of the referenced variables is unset.
    fn is_literal_text(&self, text: &str) -> bool {
        let last_key = self.path.rsplit('.').next().unwrap_or_default();
        let name = last_key.to_ascii_lowercase();
        let is_unset = |found: Captures<'_>| {
            found.name("escape").is_none() && (self.sources.env_lookup)(&found["bare"]).is_none()
        };
        !CREDENTIAL_NAME_PARTS.iter().any(|part| name.contains(part))
            && REFERENCE_REGEX
                .captures_iter(text)
                .all(|found| found.name("bare").is_some())
            && REFERENCE_REGEX.captures_iter(text).any(is_unset)
    }

    /// Expands a value that is a single reference.
    fn expand_single_reference(
        &mut self,
        reference: &str,
        form: &TextFormat,
        references: SecretReferenceMode,
        origin: &Origin,
    ) -> Result<Value, BadValue> {
        let captures = REFERENCE_REGEX.captures(reference);
        let secret = self.resolve_reference(&captures.expect("the caller matched it"))?;
        if matches!(form.redaction, Redaction::AfterPrefix(public) if public(&secret).len() == secret.len()) {
            let shown = sanitize_for_message(reference);
            return fail(
                format!("the value of `{shown}` is not a secret"),
                "a reference can hold PEM, a query or a header value; write file paths, addresses and names \
                 directly",
            );
        }
        if references != SecretReferenceMode::ItemPerLine {
            return Ok(Value::Scalar(secret));
        }
        let lines = secret.lines().map(str::trim);
        let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
        let lines: Vec<_> = lines.map(|line| Node::scalar(origin.clone(), line)).collect();
        self.charge_expansion_budget(lines.len() * size_of::<Node>())?;
        if lines.is_empty() {
            let problem = format!("`{}` has only comments", sanitize_for_message(reference));
            return fail(problem, "add an entry");
        }
        Ok(Value::List(lines))
    }

    /// Expands the references in the redacted part of `text`.
    fn expand_inline_references(
        &mut self,
        text: &str,
        form: &TextFormat,
        references: SecretReferenceMode,
        origin: &Origin,
    ) -> Result<Value, BadValue> {
        let (public, hidden) = text.split_at(unredacted_prefix_len(form, text));
        if REFERENCE_REGEX.is_match(public) {
            self.warn_not_secret(origin);
        }
        let (mut expanded, mut done, mut has_other_syntax) = (public.to_owned(), 0, false);
        for found in references_in(hidden) {
            let span = found.get_match().range();
            has_other_syntax |= SHELL_VARIABLE_REGEX.is_match(&hidden[done..span.start]);
            expanded.push_str(&hidden[done..span.start]);
            match found.name("escape") {
                Some(_) => expanded.push_str(&found[0][1..]),
                None => expanded.push_str(&self.resolve_reference(&found)?),
            }
            done = span.end;
        }
        expanded.push_str(&hidden[done..]);
        // Values that are forwarded upstream have a separate variable syntax, such as `$(claims.sub)`, so they are not checked
        // for placeholders.
        has_other_syntax |= references != SecretReferenceMode::ForwardedUpstream
            && done == 0
            && PLACEHOLDER_REGEX.is_match(hidden.trim_start_matches('='));
        if has_other_syntax || SHELL_VARIABLE_REGEX.is_match(&hidden[done..]) {
            let problem = "the value resembles a variable, but is used literally";
            self.warn(origin, problem, "use `${env:NAME}` to read a variable");
        }
        Ok(Value::Scalar(expanded.into()))
    }

    fn resolve_reference(&mut self, reference: &Captures<'_>) -> Result<Arc<str>, BadValue> {
        self.charge_expansion_budget(0)?;
        let file = reference.name("file").map(|path| Path::new(path.as_str()));
        let variable = reference.name("bare").or(reference.name("variable"));
        let secret = self.cache.entry(reference[0].to_owned()).or_insert_with(|| {
            self.secret_files.extend(file.map(Path::to_owned));
            let secret = match file {
                Some(path) => self.sources.read_file(path),
                None => self
                    .sources
                    .read_variable(variable.map_or("", |name| name.as_str())),
            };
            secret.map(Arc::from)
        });
        let remedy = variable.map_or("", |_| "set it, or write `$${` for a literal `${`");
        let secret = secret.clone().or_else(|problem| fail(problem, remedy))?;
        self.charge_expansion_budget(secret.len())?;
        Ok(secret)
    }

    fn charge_expansion_budget(&mut self, bytes: usize) -> Result<(), BadValue> {
        self.expanded_bytes = self.expanded_bytes.saturating_add(bytes);
        if self.expanded_bytes > EXPANDED_BYTES_MAX {
            let problem = "the expanded secrets exceed 64 MiB";
            return fail(problem, "set shared values once, in `all_routes`");
        }
        Ok(())
    }

    fn warn_not_secret(&mut self, origin: &Origin) {
        let problem = "`${…}` is used literally, because only secrets are read from variables and files";
        let remedy = "write the value directly, or render the file with a tool such as `envsubst`";
        self.warn(origin, problem, remedy);
    }

    /// Records a warning about the current setting.
    fn warn(&mut self, origin: &Origin, problem: &str, remedy: &str) {
        self.warnings.push(self.diagnostic(origin, problem, remedy));
    }

    fn diagnostic(&self, origin: &Origin, problem: &str, remedy: &str) -> ConfigError {
        ConfigError {
            key: self.path.clone(),
            ..ConfigError::new(origin.clone(), problem, remedy)
        }
    }
}
