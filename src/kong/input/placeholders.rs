//! Resolves the placeholders that other programs replace before Kong reads a file.
//!
//! `$NAME` and `${NAME}` are for `envsubst`, `${{ env "NAME" }}` for decK, and `{vault://env/name}` for Kong itself. Each is
//! replaced if its variable is set. Reading an unresolved value reports what is missing, so the text of a placeholder never
//! becomes a credential.

use std::sync::{Arc, LazyLock};

use regex::{Captures, Regex};
use weir_config::document::InterpolatedString;
use weir_config::{MapEntry, Node, Origin, Value, parse, sanitize_for_message};

use super::files::PARSE_LIMITS;
use super::substitutions::{Substitutions, VariableLookup, VariableSpan};

/// The prefix that marks a value with an unresolved placeholder.
const UNRESOLVED_MARKER: char = '\0';

/// The prefix that marks a vault reference that must not be resolved, even if its variable is set.
const FORBIDDEN_VAULT_REF_MARKER: &str = "\0\0";

/// The keys whose values are code or response bodies, in which placeholders are not replaced.
const UNEXPANDED_KEYS: [&str; 14] = [
    "access",
    "body",
    "body_filter",
    "certificate",
    "content",
    "custom_fields_by_lua",
    "functions",
    "header_filter",
    "log",
    "message",
    "prompt",
    "rewrite",
    "template",
    "ws_handshake",
];

/// Matches `${{ env "NAME" }}`, `{vault://env/NAME}`, `${NAME}` with an optional `:-DEFAULT`, and `$NAME`.
static VARIABLE_PATTERN: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"(?x)
        \$\{\{ [\ \t]* env [\ \t]+ ["'](?<deck>[A-Za-z_][A-Za-z0-9_]*)["'] [\ \t]* \}\}
        | \{vault://env/(?<vault>[A-Za-z_][A-Za-z0-9_-]*)\}
        | \$\{(?<braced>[A-Za-z_][A-Za-z0-9_]*)(?::?-(?<otherwise>[^}]*))?\}
        | \$(?<plain>[A-Z][A-Z0-9_]+)"#;
    Regex::new(pattern).expect("a valid pattern")
});

/// Matches the placeholders of other template tools, which Weir cannot resolve.
static TEMPLATE_PATTERN: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"\$\{\{|\{vault://[^}]*\}|\{\{[^}]*\}\}|<%=?[^%]*%>|(?-u:\b)__[A-Z][A-Z0-9_]*__(?-u:\b)";
    Regex::new(pattern).expect("a valid pattern")
});

/// Replaces the placeholders in all values under `root` with `variables`. Unresolved values are marked, and reported when they
/// are read.
pub(crate) fn substitute(root: &mut Node, variables: VariableLookup<'_>) -> Substitutions {
    let mut substitutions = Substitutions::default();
    for_each_text(root, &mut |node, text| {
        let Some(expanded) = expand(text, variables) else {
            return;
        };
        let first = VARIABLE_PATTERN.find(text);
        let is_alone = first.is_some_and(|found| found.len() == text.len());
        if let Some(list) = parse_list(&expanded).filter(|_| is_alone) {
            node.value = with_origin(&node.origin, list);
            let variable_spans = variable_spans(text, variables);
            for_each_text(node, &mut |_, element| {
                let whole = |span: &VariableSpan| VariableSpan {
                    range: 0..element.len(),
                    ..span.clone()
                };
                substitutions.record_expansion(element, variable_spans.iter().map(whole).collect());
            });
            return;
        }
        let expanded = Arc::<str>::from(expanded);
        if !expanded.starts_with(UNRESOLVED_MARKER) {
            substitutions.record_expansion(&expanded, variable_spans(text, variables));
        }
        node.value = Value::Scalar(expanded);
    });
    substitutions
}

/// Marks the vault references in Kubernetes resources as unresolved. Authors of resources must not be able to read Weir's
/// environment, and the literal text of a reference must not be used as a credential.
pub(crate) fn forbid_vault_refs(root: &mut Node) {
    for_each_text(root, &mut |node, text| {
        if text.starts_with("{vault://") && text.ends_with('}') {
            node.value = Value::Scalar(format!("{FORBIDDEN_VAULT_REF_MARKER}{text}").into());
        }
    });
}

/// Visits each scalar value that can have placeholders.
fn for_each_text(node: &mut Node, visit: &mut dyn FnMut(&mut Node, &Arc<str>)) {
    match &mut node.value {
        Value::Null => {}
        Value::Scalar(text) => {
            let text = Arc::clone(text);
            visit(node, &text);
        }
        Value::List(nodes) => nodes.iter_mut().for_each(|node| for_each_text(node, visit)),
        Value::Map(entries) => {
            let is_read = |entry: &&mut MapEntry| {
                !UNEXPANDED_KEYS.contains(&&*entry.key) || !has_no_mapping(&entry.node)
            };
            let read = entries.iter_mut().filter(is_read);
            read.for_each(|entry| for_each_text(&mut entry.node, visit));
        }
    }
}

/// Returns the position that each variable's value has in `text` after substitution.
fn variable_spans(text: &str, variables: VariableLookup<'_>) -> Vec<VariableSpan> {
    let (mut read, mut written) = (0, 0);
    let variable_spans = VARIABLE_PATTERN.captures_iter(text).map(|found| {
        let (name, _) = variable_name_and_remedy(&found);
        let start = written + (found.get_match().start() - read);
        read = found.get_match().end();
        written = start + lookup_value(&found, variables).map_or(0, |value| value.len());
        VariableSpan {
            range: start..written,
            value: variables(&name).and_then(|value| InterpolatedString::expanded_variable_text(&value)),
            variable: name,
            is_vault_reference: found.name("vault").is_some(),
            has_default: found.name("otherwise").is_some(),
            is_secret: false.into(),
        }
    });
    variable_spans.collect()
}

/// Parses `text` as a YAML list. `envsubst` runs before YAML parsing, so a variable may contain a list.
fn parse_list(text: &str) -> Option<Value> {
    let is_list = text.starts_with('[') && text.ends_with(']');
    let parsed = is_list.then(|| parse("", text, PARSE_LIMITS).ok())??;
    Some(parsed.value).filter(|value| matches!(value, Value::List(_)))
}

/// Sets the origin of everything in `value` to `origin`.
fn with_origin(origin: &Origin, value: Value) -> Value {
    let moved = |node: Node| Node {
        value: with_origin(origin, node.value),
        origin: origin.clone(),
    };
    match value {
        Value::List(nodes) => Value::List(nodes.into_iter().map(moved).collect()),
        Value::Map(entries) => {
            let moved = |entry: MapEntry| MapEntry {
                node: moved(entry.node),
                key_origin: origin.clone(),
                ..entry
            };
            Value::Map(entries.into_iter().map(moved).collect())
        }
        Value::Null | Value::Scalar(_) => value,
    }
}

/// Returns whether `node` contains no mapping. Placeholders in a mapping are replaced even under one of `UNEXPANDED_KEYS`,
/// because a mapping holds settings, not code or a body.
fn has_no_mapping(node: &Node) -> bool {
    match &node.value {
        Value::Map(_) => false,
        Value::List(nodes) => nodes.iter().all(has_no_mapping),
        Value::Null | Value::Scalar(_) => true,
    }
}

/// Returns the variable name in the placeholder `found`, and advice on how to resolve the placeholder without setting the
/// variable.
fn variable_name_and_remedy(found: &Captures<'_>) -> (String, &'static str) {
    let named = |kind| found.name(kind).map(|name| name.as_str());
    if let Some(name) = named("vault") {
        let variable = name.to_uppercase().replace('-', "_");
        return (variable, "replace the reference with its value");
    }
    if let Some(name) = named("deck") {
        let render = "render the file first: `deck file render --populate-env-vars FILE`";
        return (name.to_owned(), render);
    }
    let name = named("braced").or(named("plain")).unwrap_or_default();
    (name.to_owned(), "run the file through `envsubst` first")
}

/// Returns the value of the placeholder `found`. A `-` default applies to an unset variable, and a `:-` default also to an
/// empty one.
fn lookup_value(found: &Captures<'_>, variables: VariableLookup<'_>) -> Option<String> {
    let otherwise = found.name("otherwise").map(|otherwise| otherwise.as_str());
    let is_usable = |value: &String| !value.is_empty() || otherwise.is_none() || !found[0].contains(":-");
    let set = variables(&variable_name_and_remedy(found).0).filter(is_usable);
    set.or(otherwise.map(str::to_owned))
}

/// Returns `text` with its variables replaced, or marked if some are unresolved. Returns `None` if it is unchanged.
fn expand(text: &str, variables: VariableLookup<'_>) -> Option<String> {
    if !text.contains(['$', '{', '<']) && !text.contains("__") {
        return None;
    }
    // Resolved variables become a space, so that the surrounding text cannot join into a new placeholder.
    let left = VARIABLE_PATTERN.replace_all(text, |found: &Captures<'_>| {
        lookup_value(found, variables).map_or_else(|| found[0].to_owned(), |_| " ".to_owned())
    });
    if VARIABLE_PATTERN.is_match(&left) || TEMPLATE_PATTERN.is_match(&left) {
        return Some(format!("{UNRESOLVED_MARKER}{left}"));
    }
    let whole = VARIABLE_PATTERN.replace_all(text, |found: &Captures<'_>| {
        lookup_value(found, variables).unwrap_or_default()
    });
    (whole != text).then(|| whole.into_owned())
}

/// Returns the problem and the remedy if `text` has an unresolved placeholder.
pub(crate) fn unresolved_problem_and_remedy(text: &str) -> Option<(String, String)> {
    if let Some(reference) = text.strip_prefix(FORBIDDEN_VAULT_REF_MARKER) {
        let reference = sanitize_for_message(reference);
        let problem = format!("the vault reference `{reference}` is not supported in Kubernetes resources");
        return Some((problem, "put the value in a Secret".to_owned()));
    }
    let text = text.strip_prefix(UNRESOLVED_MARKER)?;
    let (mut placeholders, mut names) = (Vec::new(), Vec::new());
    let mut otherwise = "";
    for found in VARIABLE_PATTERN.captures_iter(text) {
        let (name, remedy) = variable_name_and_remedy(&found);
        let name = format!("`{name}`");
        if !names.contains(&name) {
            placeholders.push(format!("`{}`", sanitize_for_message(&found[0])));
            names.push(name);
            otherwise = remedy;
        }
    }
    Some(match names.as_slice() {
        [] => {
            let template = TEMPLATE_PATTERN.find(text).map_or("", |found| found.as_str());
            let remedy = if template.starts_with("{vault:") {
                "replace it with the value or with `{vault://env/NAME}`: only the environment vault is \
                 supported"
            } else {
                "render the template first"
            };
            let problem = format!("unresolved placeholder `{}`", sanitize_for_message(template));
            (problem, remedy.to_owned())
        }
        [name] => (
            format!("unresolved placeholder {}", placeholders.concat()),
            format!("set the variable {name}, or {otherwise}"),
        ),
        names => (
            format!("unresolved placeholders {}", placeholders.join(", ")),
            format!("set the variables {}, or {otherwise}", names.join(", ")),
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lookup_test_variable(name: &str) -> Option<String> {
        match name {
            "API_KEY" => Some("k1".to_owned()),
            "EMPTY" => Some(String::new()),
            _ => None,
        }
    }

    #[test]
    fn each_kind_of_variable_is_filled_in_where_it_is_set() {
        for (text, expected) in [
            ("$API_KEY", "k1"),
            ("http://${API_KEY}:80/$API_KEY", "http://k1:80/k1"),
            ("${{ env \"API_KEY\" }}", "k1"),
            ("{vault://env/api-key}", "k1"),
            ("${PORT:-8000}", "8000"),
            ("${EMPTY:-8000}${EMPTY-8000}", "8000"),
            ("$EMPTY", ""),
        ] {
            assert_eq!(
                expand(text, &lookup_test_variable).as_deref(),
                Some(expected),
                "{text}"
            );
        }
        for text in [
            "plain",
            "~/a$",
            "/a/$1",
            "$(headers.x)",
            "pa$$word",
            "a{2}",
            "$5",
            "a__b",
            "__init__",
            "<b>",
        ] {
            assert_eq!(expand(text, &lookup_test_variable), None, "{text}");
        }
    }

    #[test]
    fn what_is_missing_is_named_with_what_to_do() {
        for (text, problem, remedy) in [
            (
                "http://$APP_HOST/",
                "unresolved placeholder `$APP_HOST`",
                "set the variable `APP_HOST`, or run",
            ),
            (
                "a-${STAGE}.test",
                "unresolved placeholder `${STAGE}`",
                "set the variable `STAGE`, or run",
            ),
            (
                "${{ env \"DECK_X\" }}",
                "unresolved placeholder `${{ env \"DECK_X\" }}`",
                "set the variable `DECK_X`, or render",
            ),
            (
                "{vault://env/a-b}",
                "unresolved placeholder `{vault://env/a-b}`",
                "set the variable `A_B`, or replace the reference with its value",
            ),
            (
                "{vault://aws/a}",
                "unresolved placeholder `{vault://aws/a}`",
                "replace it with the value or with",
            ),
            (
                "{{ .Values.host }}",
                "unresolved placeholder `{{ .Values.host }}`",
                "render the template first",
            ),
            (
                "https://__APP_HOST__/a",
                "unresolved placeholder `__APP_HOST__`",
                "render the template first",
            ),
        ] {
            let left = expand(text, &|_| None).unwrap();
            let (said, done) = unresolved_problem_and_remedy(&left).unwrap();
            assert!(
                said.starts_with(problem) && done.starts_with(remedy),
                "{text}: {said}; {done}"
            );
        }
        let left = expand("http://$API_KEY:$PORT/${STAGE}/$PORT", &lookup_test_variable).unwrap();
        let (said, done) = unresolved_problem_and_remedy(&left).unwrap();
        assert_eq!(said, "unresolved placeholders `$PORT`, `${STAGE}`");
        assert!(
            done.starts_with("set the variables `PORT`, `STAGE`, or run"),
            "{done}"
        );
        assert_eq!(unresolved_problem_and_remedy("plain"), None);
    }
}
