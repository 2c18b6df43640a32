//! Parses YAML or JSON one document at a time, as `kubectl` does, so that an error affects only its own document.

use serde_json::Value;
use serde_saphyr::{DuplicateKeyPolicy, Error};
use weir_config::yaml::{Bounds, Budget, serde_options};

use super::input::MANIFEST_BYTES_MAX;

/// The size limits for parsing. The limit on the number of values assumes at least 16 bytes per value, which holds for real
/// manifests.
const PARSE_LIMITS: Bounds = Bounds {
    bytes_max: MANIFEST_BYTES_MAX,
    nodes_max: MANIFEST_BYTES_MAX / 16,
};

/// The values of one document.
pub(crate) struct ParsedDocument {
    /// The document's first line number, if the input is YAML.
    pub(crate) first_line: Option<u64>,
    pub(crate) values: Vec<Value>,
    /// A warning about the document's first duplicate key.
    pub(crate) duplicate_key_warning: Option<String>,
}

/// Parses each document of `text`, and yields its values or its syntax error.
pub(crate) fn parse(text: &str) -> Box<dyn Iterator<Item = Result<ParsedDocument, String>> + '_> {
    // Several JSON values in a row are not YAML.
    if let Ok(values) = serde_json::Deserializer::from_str(text).into_iter().collect() {
        return Box::new(std::iter::once(Ok(ParsedDocument {
            first_line: None,
            values,
            duplicate_key_warning: None,
        })));
    }
    let mut budget = Budget::new(PARSE_LIMITS);
    Box::new(split_documents(text).into_iter().map(move |(first_line, text)| {
        let checked = budget.check(text);
        checked.map_err(|(exceeded, line)| format!("{exceeded} at line {}", first_line + line as u64 - 1))?;
        parse_document(first_line, text)
    }))
}

/// Splits `text` into YAML documents, and returns each with its first line number. Splits before each `---` at the start of a
/// line, which cannot occur inside a YAML value.
fn split_documents(text: &str) -> Vec<(u64, &str)> {
    let (mut parts, mut start, mut offset) = (Vec::new(), (1, 0), 0);
    let mut follows_directive = false;
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        let rest = line.strip_prefix("---");
        if rest.is_some_and(|rest| rest.chars().next().is_none_or(char::is_whitespace)) && !follows_directive
        {
            parts.push((start.0, &text[start.1..offset]));
            start = (number, offset);
        }
        follows_directive = line.starts_with('%');
        offset += line.len();
    }
    parts.push((start.0, &text[start.1..]));
    parts
}

fn parse_document(first_line: u64, text: &str) -> Result<ParsedDocument, String> {
    let line_of = |error: &Error| error.location().map_or(1, |location| location.line().max(1));
    let (values, duplicate) = match parse_yaml(text, DuplicateKeyPolicy::Error) {
        Err(ref error @ Error::DuplicateMappingKey { ref key, .. }) => {
            let key = key.as_ref().map_or(String::new(), |key| format!(" `{key}`"));
            let line = first_line + line_of(error) - 1;
            let message = format!("duplicate key{key} at line {line}; as in kubectl, the last value counts");
            (parse_yaml(text, DuplicateKeyPolicy::LastWins), Some(message))
        }
        values => (values, None),
    };
    let values = values.map_err(|error| {
        let line = line_of(&error);
        let relative = format!("line {line},");
        let absolute = format!("line {},", first_line + line - 1);
        let error = error.to_string().replace(&relative, &absolute);
        match text.contains("{{") {
            true => format!("invalid YAML: {error}; if it is a chart, check the output of `helm template`"),
            false => format!("invalid YAML: {error}"),
        }
    })?;
    Ok(ParsedDocument {
        first_line: Some(first_line),
        values,
        duplicate_key_warning: duplicate,
    })
}

fn parse_yaml(text: &str, duplicate_keys: DuplicateKeyPolicy) -> Result<Vec<Value>, Error> {
    let mut options = serde_options();
    options.duplicate_keys = duplicate_keys;
    serde_saphyr::from_multiple_with_options(text, options)
}
