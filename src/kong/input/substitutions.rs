//! Tracks the values that come from environment variables, so that a converted file refers to secrets instead of containing
//! them.
//!
//! The converter works on string slices that borrow from the expanded texts. The source text of a slice is found by memory
//! address, which is unambiguous even if two variables have the same value.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use weir_config::document::InterpolatedString;
use weir_config::{ConfigError, Location, Template};

/// The texts of a file in which variables were expanded. If there are none, all text is literal.
#[derive(Default)]
pub(crate) struct Substitutions {
    /// The expanded texts, keyed by memory address.
    texts_by_address: BTreeMap<usize, ExpandedText>,
    /// The names of the file's variables and of the derived variables.
    variable_names: RefCell<HashSet<String>>,
    /// The name of each derived variable, by its source variable and its value.
    derived_variables: RefCell<HashMap<(String, String), String>>,
    findings: RefCell<Vec<ConfigError>>,
}

struct ExpandedText {
    text: Arc<str>,
    spans: Vec<VariableSpan>,
    /// The location of the text, set once the converter has read it.
    location: RefCell<Option<Location>>,
}

/// The part of a text that replaced one placeholder.
#[derive(Clone)]
pub(crate) struct VariableSpan {
    pub(crate) range: Range<usize>,
    pub(crate) variable: String,
    /// The text to which a reference to the variable expands, or `None` if the variable is blank or unset.
    pub(crate) value: Option<String>,
    pub(crate) is_vault_reference: bool,
    pub(crate) has_default: bool,
    /// Whether the value is kept out of the output.
    pub(crate) is_secret: Cell<bool>,
}

/// The form in which a Weir setting holds a literal text.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LiteralEncoding {
    Plain,
    Template,
    Regex,
    Base64,
}

impl LiteralEncoding {
    fn encode(self, text: &str) -> String {
        match self {
            Self::Plain => text.to_owned(),
            Self::Template => Template::escape(text),
            Self::Regex => regex::escape(text),
            Self::Base64 => STANDARD.encode(text),
        }
    }

    /// Whether `text` means the same without encoding.
    fn can_skip_encoding(self, text: &str) -> bool {
        match self {
            Self::Regex => !text.contains(|c| r"\.+*?()|[]{}^$".contains(c)),
            _ => self.encode(text) == text,
        }
    }

    fn description(self) -> &'static str {
        match self {
            Self::Plain => "",
            Self::Template => ", with `$('$(')` for each `$(`",
            Self::Regex => ", escaped as a regular expression",
            Self::Base64 => ", in base64",
        }
    }
}

impl Substitutions {
    pub(crate) fn record_expansion(&mut self, text: &Arc<str>, spans: Vec<VariableSpan>) {
        let names = spans.iter().map(|span| span.variable.clone());
        self.variable_names.get_mut().extend(names);
        let expanded = ExpandedText {
            text: Arc::clone(text),
            spans,
            location: RefCell::default(),
        };
        self.texts_by_address.insert(text.as_ptr().addr(), expanded);
    }

    /// Returns the expanded text that `slice` borrows from, and its range in that text.
    fn find_containing_text(&self, slice: &str) -> Option<(&ExpandedText, Range<usize>)> {
        let address = slice.as_ptr().addr();
        let (base, expanded) = self.texts_by_address.range(..=address).next_back()?;
        let range = address - base..address - base + slice.len();
        (range.end <= expanded.text.len()).then_some((expanded, range))
    }

    pub(crate) fn mark_text_read(&self, text: &str, at: &Location) {
        if let Some((expanded, _)) = self.find_containing_text(text) {
            expanded.location.borrow_mut().get_or_insert_with(|| at.clone());
        }
    }

    /// Declares that `slice` reaches the output only through [`Self::secret`].
    pub(crate) fn mark_secret(&self, slice: &str) {
        if let Some((expanded, range)) = self.find_containing_text(slice) {
            let spans = expanded.spans_in(&range);
            spans.for_each(|span| span.is_secret.set(true));
        }
    }

    /// Returns `slice` in `encoding`, with each part that came from an environment variable replaced by a reference to that
    /// variable. A reference cannot truncate or encode a value. If either is needed, the result refers to a new variable, and a
    /// finding is reported.
    pub(crate) fn secret(&self, slice: &str, encoding: LiteralEncoding) -> InterpolatedString {
        self.mark_secret(slice);
        let encoded = encoding.encode(slice);
        let found = self.find_containing_text(slice);
        let first = found.as_ref().and_then(|(text, at)| text.spans_in(at).next());
        let (Some((expanded, range)), Some(first)) = (&found, first) else {
            return InterpolatedString::literal(encoded);
        };
        let (mut secret, mut done, mut is_exact) = (InterpolatedString::default(), range.start, true);
        for span in expanded.spans_in(range) {
            let part = span.range.start.max(range.start)..span.range.end.min(range.end);
            let value = &expanded.text[part.clone()];
            is_exact &= span.value.as_deref() == Some(value) && encoding.can_skip_encoding(value);
            secret.text += &encoding.encode(&expanded.text[done..part.start]);
            secret.push_variable(&span.variable, &encoding.encode(value));
            done = part.end;
        }
        secret.text += &encoding.encode(&expanded.text[done..range.end]);
        if is_exact && secret.text == encoded && secret.are_references_expandable() {
            if encoding == LiteralEncoding::Regex {
                let problem = format!("the output reads `{}` as a regular expression", first.variable);
                let remedy = "escape any special characters in its value";
                self.report_finding(expanded, problem, remedy.to_owned());
            }
            return secret;
        }
        let name = self.derive_variable(&first.variable, &encoded);
        let (variable, form) = (&first.variable, encoding.description());
        let problem = format!("`{variable}` cannot be used as it is, so the output reads `{name}`");
        let value = "the value of this setting, without any header name, parameter name or path";
        self.report_finding(expanded, problem, format!("set `{name}` to {value}{form}"));
        let mut secret = InterpolatedString::default();
        secret.push_variable(&name, &encoded);
        secret
    }

    /// Returns the name of a new variable for a `value` that depends on `variable`.
    fn derive_variable(&self, variable: &str, value: &str) -> String {
        let mut derived = self.derived_variables.borrow_mut();
        let entry = derived.entry((variable.to_owned(), value.to_owned()));
        let name = entry.or_insert_with(|| {
            let (mut name, mut number) = (format!("{variable}_VALUE"), 1);
            while !self.variable_names.borrow_mut().insert(name.clone()) {
                number += 1;
                name = format!("{variable}_VALUE_{number}");
            }
            name
        });
        name.clone()
    }

    fn report_finding(&self, expanded: &ExpandedText, problem: String, remedy: String) {
        if let Some(at) = &*expanded.location.borrow() {
            self.findings.borrow_mut().push(ConfigError {
                origin: at.origin.clone(),
                key: at.path.to_string(),
                problem,
                remedy,
            });
        }
    }

    /// Returns the spans that the converter has read, each with its text and location.
    fn used_spans(&self) -> impl Iterator<Item = (&ExpandedText, Location, &VariableSpan)> {
        let texts = self.texts_by_address.values();
        let spans = texts.flat_map(|expanded| expanded.spans.iter().map(move |span| (expanded, span)));
        spans.filter_map(|(expanded, span)| Some((expanded, expanded.location.borrow().clone()?, span)))
    }

    /// Returns the variables whose value the output does not depend on.
    pub(crate) fn optional_variables(&self) -> HashSet<String> {
        let spans = self.used_spans().map(|(.., span)| span);
        let (referenced, needed): (Vec<_>, Vec<_>) =
            spans.partition(|span| span.is_secret.get() && !span.has_default);
        let names = |spans: Vec<&VariableSpan>| -> HashSet<_> {
            spans.iter().map(|span| span.variable.clone()).collect()
        };
        &names(referenced) - &names(needed)
    }

    /// Reports the variables that were inlined instead of referenced, and returns all findings. Calls `on_error` with the
    /// location, problem and remedy for each value that must not be written: a vault secret, or the dummy value of an unset
    /// variable.
    pub(crate) fn collect_findings(
        &self,
        variables: VariableLookup<'_>,
        on_error: impl Fn(&Location, String, &str),
    ) -> Vec<ConfigError> {
        for (expanded, at, span) in self.used_spans().filter(|(.., span)| !span.is_secret.get()) {
            let name = &span.variable;
            if span.value.is_some() && variables(name).is_none() {
                on_error(&at, format!("the variable `{name}` is not set"), "set it");
            } else if span.value.is_some() && span.is_vault_reference {
                let reason = "because this setting takes no references";
                let problem = format!("the vault secret `{name}` would be written into the output, {reason}");
                let remedy =
                    "replace the reference with its value if it is not secret, or use `weir run --kong`";
                on_error(&at, problem, remedy);
            } else {
                let problem = format!("the current value or default of `{name}` is written into the output");
                let remedy = "convert the file again if it changes";
                self.report_finding(expanded, problem, remedy.to_owned());
            }
        }
        let mut findings = self.findings.take();
        findings.sort_by(|a, b| (&a.origin, &a.key, &a.problem).cmp(&(&b.origin, &b.key, &b.problem)));
        findings.dedup();
        findings
    }
}

impl ExpandedText {
    /// Returns the spans that overlap `range` and can be written as variable references.
    fn spans_in(&self, range: &Range<usize>) -> impl Iterator<Item = &VariableSpan> + use<'_> {
        let Range { start, end } = *range;
        let overlaps = move |span: &&VariableSpan| span.range.start.max(start) < span.range.end.min(end);
        let overlapping = self.spans.iter().filter(overlaps);
        overlapping.filter(|span| span.value.is_some())
    }
}

/// Looks up a variable of the environment.
pub type VariableLookup<'v> = &'v dyn Fn(&str) -> Option<String>;
