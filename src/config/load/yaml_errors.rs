//! Explains YAML syntax errors with the offending line and a remedy.
//!
//! These messages are logged and sent to peers, so they quote a value only if the schema shows that the setting is not a
//! secret.

use granit_parser::{ErrorKind, ScanError};

use crate::schema::values::ValueType;
use crate::sections::root::ROOT;
use crate::text::scalars::sanitize_for_message;

/// Returns the problem and the remedy for `error` in `text`.
pub(crate) fn problem_and_remedy(error: &ScanError, text: &str) -> (String, &'static str) {
    let lines: Vec<_> = text.lines().take(error.marker().line()).collect();
    let (line, above) = lines
        .split_last()
        .map_or(("", &[][..]), |(line, above)| (line, above));
    let kind = error.kind();
    let problem = match safe_excerpt(&Line::new(line), above) {
        Some(excerpt) => format!("invalid YAML: {kind} (in `{}`)", sanitize_for_message(&excerpt)),
        None => format!("invalid YAML: {kind}"),
    };
    // The parser may notice a missing separator only on the next line.
    let mut nearby_lines = above.last().into_iter().chain([&line]);
    if nearby_lines.any(|line| line.contains('\u{a0}')) {
        let remedy = "replace the no-break spaces (U+00A0) with ordinary spaces";
        return (problem, remedy);
    }
    (problem, remedy(error, line))
}

fn remedy(error: &ScanError, line: &str) -> &'static str {
    const INDENTATION_REMEDY: &str =
        "indent the keys of a mapping, and the `- ` items of a list, by the same amount";
    let value = Line::new(line).value;
    let rest: String = line.chars().skip(error.marker().col()).take(2).collect();
    match error.kind() {
        _ if line[..line.len() - line.trim_start().len()].contains('\t') => "indent with spaces, not tabs",
        ErrorKind::TabNotAllowed | ErrorKind::TabInBlockIndentation | ErrorKind::TabInIndentation => {
            "use spaces instead of tabs"
        }
        ErrorKind::UnknownAnchor if rest != "*." => {
            "define the anchor above with `&NAME`, or quote a value that starts with `*`"
        }
        _ if rest.starts_with('*') => "quote values that start with `*`, as in `\"*.example.com\"`",
        _ if line.starts_with("```") => "remove the Markdown code fence",
        _ if value.contains("{{") => "render the template first",
        _ if value.starts_with(['{', '[']) && value.contains("${") => {
            "inside `[…]` and `{…}`, quote references, as in `\"${NAME}\"`"
        }
        ErrorKind::MappingValueNotAllowed if value.contains(": ") => {
            "remove the space after the second colon, as in `by: header:x-api-key`, or quote the value"
        }
        ErrorKind::UnknownQuotedScalarEscape => "use single quotes for values with backslashes",
        ErrorKind::UnclosedQuotedScalar
        | ErrorKind::InvalidQuotedScalarIndent
        | ErrorKind::InvalidTrailingSingleQuotedScalar
        | ErrorKind::InvalidTrailingDoubleQuotedScalar => "check the quotes on this and the preceding lines",
        ErrorKind::UnclosedFlowCollection { .. }
        | ErrorKind::MismatchedFlowCollectionEnd { .. }
        | ErrorKind::MisplacedFlowCollectionEnd
        | ErrorKind::ExpectedFlowMappingSeparator
        | ErrorKind::ExpectedFlowSequenceSeparator => {
            "close each `[` and `{`, and separate the items with commas"
        }
        ErrorKind::UnexpectedCharacter { .. } => "quote the value",
        ErrorKind::SimpleKeyExpected => "write each entry as `KEY: VALUE`, with a space after the colon",
        ErrorKind::MappingValueNotAllowed
        | ErrorKind::InvalidIndentation
        | ErrorKind::ExpectedBlockMappingKey
        | ErrorKind::ExpectedBlockSequenceEntry
        | ErrorKind::BlockSequenceEntryNotAllowed => INDENTATION_REMEDY,
        _ => "",
    }
}

/// A line in block style: `- key: value`, where each part is optional.
struct Line<'t> {
    /// The column after the indentation and dashes.
    indent: usize,
    is_list_item: bool,
    key: Option<&'t str>,
    value: &'t str,
}

impl<'t> Line<'t> {
    fn new(line: &'t str) -> Self {
        let item = line.trim_start().strip_prefix("- ");
        let content = item.unwrap_or(line).trim_start();
        let is_key = |(key, value): &(&str, &str)| {
            key.bytes()
                .all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b))
                && (value.is_empty() || value.starts_with([' ', '\t']))
        };
        let entry = content.split_once(':').filter(is_key);
        let value = entry.map_or(content, |(_, value)| value);
        Self {
            indent: line.len() - content.len(),
            is_list_item: item.is_some(),
            key: entry.map(|(key, _)| key),
            value: value.split('#').next().unwrap_or_default().trim(),
        }
    }
}

/// Returns the part of `line` that is safe to show.
fn safe_excerpt(line: &Line<'_>, above: &[&str]) -> Option<String> {
    let dash = if line.is_list_item { "- " } else { "" };
    let setting = setting_type_at_line(line, above).filter(|values| values.secret_format().is_none());
    // Hide a value that may contain nested keys or a URL with credentials, because either can hold a secret.
    let is_single = !line.value.contains(['{', '@', '?'])
        && (!line.value.contains(": ") || (line.key == Some("by") && line.value.matches(':').count() == 1));
    let is_public = is_single && setting.is_some_and(|values| values.is_scalar_or_list());
    match line.key {
        Some(key) if line.value.is_empty() => Some(format!("{dash}{key}:")),
        Some(key) if is_public => Some(format!("{dash}{key}: {}", line.value)),
        Some(key) => Some(format!("{dash}{key}: …")),
        // Broken indentation can attribute an item to the wrong list, so only wildcard hosts are shown.
        None => (line.is_list_item && is_public && line.value.starts_with("*."))
            .then(|| format!("- {}", line.value)),
    }
}

/// Finds the setting of `line` by the indentation of the lines `above` it.
fn setting_type_at_line(line: &Line<'_>, above: &[&str]) -> Option<ValueType> {
    let (mut keys, mut column) = (Vec::from_iter(line.key), line.indent);
    for parent in above.iter().rev().map(|line| Line::new(line)) {
        if let Some(key) = parent.key.filter(|_| parent.indent < column) {
            keys.push(key);
            column = parent.indent;
        }
    }
    let mut keys = keys.into_iter().rev();
    keys.try_fold(ValueType::Object(&ROOT), |values, key| Some(values.child(key)?.0))
}
