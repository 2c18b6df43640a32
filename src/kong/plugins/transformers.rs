//! Translates `request-transformer` and `response-transformer` into changes of headers and query parameters.
//!
//! Kong applies five kinds of changes in order, and several can affect the same header or parameter. These are combined into
//! one change with the same result.

use weir_config::document::{InterpolatedString, Item};
use weir_config::{Template, header_change_error, sanitize_for_message};

use crate::input::{Diagnostics, LiteralEncoding, Record};
use crate::model::Plugin;
use crate::routes::has_template;
use crate::section::SetIfPresent as _;

/// Kong's transformations in the order in which it applies them, each with Weir's name for it.
const KONG_TO_WEIR_OPERATIONS: [(&str, &str); 5] = [
    ("remove", "remove"),
    ("rename", "rename"),
    ("replace", "replace"),
    ("add", "default"),
    ("append", "add"),
];

/// Whether a plugin changes requests or responses. Only values in request changes can be secrets or templates. Kong has the
/// same restriction on templates.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Request,
    Response,
}

/// One transformation of a header or query parameter.
struct FieldChange<'a> {
    kind: &'static str,
    name: &'a str,
    value: &'a str,
}

/// Converts `request-transformer` to route keys and their values.
pub(crate) fn request(plugin: &Plugin<'_>, notes: &Diagnostics) -> Vec<(&'static str, Item)> {
    let config = &plugin.config;
    if let Some(method) = config.text("http_method") {
        let shown_method = sanitize_for_message(method);
        let problem = format!("changing the method to {shown_method} is not supported");
        config.warn("http_method", problem, "the method is unchanged");
    }
    let parts = KONG_TO_WEIR_OPERATIONS.map(|(kind, name)| (config.read_record(kind), name));
    let uri = parts.iter().find_map(|(part, _)| part.text("uri"));
    let headers = read_changes(&parts, "headers", Direction::Request, notes);
    let is_host = |change: &FieldChange<'_>| change.name.eq_ignore_ascii_case("host");
    let (host, headers): (Vec<_>, Vec<_>) = headers.into_iter().partition(is_host);
    let mut rewrite = Item::section(&config.location.origin);
    if let Some(host) = host.iter().find(|change| change.kind == "replace") {
        if has_template(host.value) {
            report_unsupported_template(config, host.name, notes);
        } else {
            rewrite.set("host", host.value);
        }
    }
    // `path_template` converts a templated URI.
    rewrite.set_if_some("path", uri.filter(|uri| !has_template(uri)));
    let headers = supported_changes(config, headers);
    let headers = build_changes_section(config, &headers, is_same_header, Direction::Request, notes);
    let query = read_changes(&parts, "querystring", Direction::Request, notes);
    // Query parameter names are case-sensitive.
    let query = build_changes_section(config, &query, str::eq, Direction::Request, notes);
    report_unsupported_fields(config, &parts, notes);
    let mut keys = vec![
        ("rewrite", rewrite),
        ("request_headers", headers),
        ("request_query", query),
    ];
    keys.retain(|(_, item)| !item.is_empty());
    keys
}

/// Extends the header `changes` to remove the headers `fields`, except those that `changes` already modifies.
pub(crate) fn add_header_removals(mut changes: Item, fields: &[&str]) -> Item {
    let kinds = ["rename", "replace", "default", "set", "add"];
    let is_changed = |field: &str| {
        let mut kinds = kinds.iter().filter_map(|kind| changes.get(kind));
        kinds.any(|kind| kind.keys().any(|name| is_same_header(name, field)))
    };
    let is_removable = |field: &str| !is_changed(field) && header_change_error(field, "").is_none();
    let fields = fields.iter().filter(|field| is_removable(field));
    let removed: Vec<_> = fields.map(|field| field.to_ascii_lowercase()).collect();
    changes.append_missing_names("remove", removed);
    changes
}

/// Converts `response-transformer`. As in Kong, the changes also apply to the gateway's own error responses.
pub(crate) fn response(plugin: &Plugin<'_>) -> Option<Item> {
    let (config, notes) = (&plugin.config, plugin.config.diagnostics);
    let parts = KONG_TO_WEIR_OPERATIONS.map(|(kind, name)| (config.read_record(kind), name));
    let changes = read_changes(&parts, "headers", Direction::Response, notes);
    let changes = supported_changes(config, changes);
    let mut item = build_changes_section(config, &changes, is_same_header, Direction::Response, notes);
    report_unsupported_fields(config, &parts, notes);
    if item.is_empty() {
        return None;
    }
    item.set("always", true);
    Some(item)
}

fn report_unsupported_fields(config: &Record<'_>, parts: &[(Record<'_>, &str)], notes: &Diagnostics) {
    let problem = "body transformations are not supported";
    let instead = "bodies are forwarded unchanged";
    for (part, _) in parts {
        for key in ["body", "json"] {
            if part.is_set(key) {
                part.warn(key, problem, instead);
            }
        }
        part.ignore_fields(&["if_status", "json_types"]);
        part.reject_unknown_fields();
    }
    // Only the `-advanced` plugins have these sections.
    for (section, keys) in [("allow", ["body", "json"]), ("transform", ["functions", "json"])] {
        let section = config.read_record(section);
        if keys.iter().any(|key| section.is_set(key)) {
            notes.warn(&section.location, problem, instead);
        }
        section.reject_unknown_fields();
    }
    config.ignore_fields(&["dots_in_keys"]);
    config.reject_unknown_fields();
}

/// Whether `value` is a template that Weir can evaluate completely.
fn is_supported_template(value: &str) -> bool {
    matches!(Template::parse(value), Ok(Some(template)) if !template.has_unparsed_parts())
}

/// Reads the changes under `key` from all `parts`. Each is written as `Name:value`.
fn read_changes<'a>(
    parts: &[(Record<'a>, &'static str)],
    key: &'static str,
    direction: Direction,
    notes: &Diagnostics,
) -> Vec<FieldChange<'a>> {
    let mut changes = Vec::new();
    for (part, kind) in parts {
        if part.is_set("if_status") && part.is_set(key) {
            let problem = "transformations that depend on the status are not supported";
            part.warn("if_status", problem, "these transformations are skipped");
            continue;
        }
        for text in part.read_texts_skipping_unresolved(key, "this transformation is skipped") {
            let (name, value) = text.split_once(':').unwrap_or((text, ""));
            let value = value.trim();
            let is_host = key == "headers" && name.eq_ignore_ascii_case("host");
            if direction == Direction::Request && *kind != "rename" && !(is_host && *kind == "replace") {
                notes.substitutions.mark_secret(value);
            }
            if direction == Direction::Request
                && has_template(value)
                && (*kind == "rename" || !is_supported_template(value))
            {
                report_unsupported_template(part, name, notes);
            } else if value.is_empty() && *kind != "remove" {
                // Kong also skips an empty value.
            } else {
                changes.push(FieldChange { kind, name, value });
            }
        }
    }
    changes
}

/// Returns the header `changes` that Weir supports, and reports the others.
fn supported_changes<'a>(config: &Record<'_>, changes: Vec<FieldChange<'a>>) -> Vec<FieldChange<'a>> {
    let notes = config.diagnostics;
    let is_valid = |change: &FieldChange<'_>| {
        let problem = match change.kind {
            "rename" => {
                header_change_error(change.name, "").or_else(|| header_change_error(change.value, ""))
            }
            _ => header_change_error(change.name, change.value),
        };
        if let Some(problem) = &problem {
            notes.warn(&config.location, problem, "this transformation is skipped");
        }
        problem.is_none()
    };
    changes.into_iter().filter(is_valid).collect()
}

fn report_unsupported_template(record: &Record<'_>, name: &str, notes: &Diagnostics) {
    let shown_name = sanitize_for_message(name);
    let problem = format!("unsupported template in the value of `{shown_name}`");
    notes.warn(&record.location, problem, "this transformation is skipped");
}

/// Compares header names case-insensitively (RFC 9110 §5.1).
fn is_same_header(one: &str, other: &str) -> bool {
    one.eq_ignore_ascii_case(other)
}

/// Builds the section with the combined `changes` of each name. `is_same` compares two names.
fn build_changes_section(
    config: &Record<'_>,
    changes: &[FieldChange<'_>],
    is_same: impl Fn(&str, &str) -> bool,
    direction: Direction,
    notes: &Diagnostics,
) -> Item {
    let origin = &config.location.origin;
    let mut sections =
        ["rename", "replace", "default", "set", "add"].map(|kind| (kind, Item::section(origin)));
    let mut removed = Vec::new();
    for (index, change) in changes.iter().enumerate() {
        let is_same = |other: &&FieldChange<'_>| is_same(other.name, change.name);
        if changes[..index].iter().any(|other| is_same(&other)) {
            continue;
        }
        let same_name: Vec<_> = changes.iter().filter(is_same).collect();
        let net = combine_changes(&same_name);
        if net.is_lossy {
            let name = sanitize_for_message(change.name);
            let problem = format!("unsupported combination of transformations for `{name}`");
            notes.warn(&config.location, problem, "only the first is applied");
        }
        for (kind, values) in net.changes {
            let item = |value: &&str| {
                let secret = match direction == Direction::Response || kind == "rename" {
                    true => InterpolatedString::literal(*value),
                    false if has_template(value) => notes.substitutions.secret(value, LiteralEncoding::Plain),
                    false => notes.substitutions.secret(value, LiteralEncoding::Template),
                };
                Item::interpolated(origin, secret)
            };
            match sections.iter_mut().find(|(known, _)| *known == kind) {
                None => removed.push(change.name),
                Some((_, section)) => match values.as_slice() {
                    [value] => section.put(change.name, item(value)),
                    values => section.put(change.name, Item::list(origin, values.iter().map(item))),
                },
            }
        }
    }
    let mut item = Item::section(origin);
    item.set_texts("remove", removed);
    for (kind, section) in sections {
        item.set_if_nonempty(kind, section);
    }
    item
}

/// The combined effect of all changes to one name.
struct NetChanges<'a> {
    changes: Vec<(&'static str, Vec<&'a str>)>,
    /// Whether some change could not be represented.
    is_lossy: bool,
}

fn combine_changes<'a>(same_name: &[&FieldChange<'a>]) -> NetChanges<'a> {
    let values = |kind: &str| -> Vec<&'a str> {
        let of_kind = same_name.iter().filter(|change| change.kind == kind);
        of_kind.map(|change| change.value).collect()
    };
    let [removed, renamed, replaced, default, added] =
        ["remove", "rename", "replace", "default", "add"].map(values);
    // In Kong, the last replacement and the first addition win.
    let first = |values: &[&'a str]| values.first().copied().into_iter().collect::<Vec<_>>();
    let last = |values: &[&'a str]| values.last().copied().into_iter().collect::<Vec<_>>();
    if !removed.is_empty() {
        // After a removal, the added value is the only one.
        let new = if default.is_empty() { &added } else { &default };
        let changes = if new.is_empty() {
            vec![("remove", removed)]
        } else {
            vec![("set", first(new))]
        };
        let is_lossy = added.len() > usize::from(default.is_empty());
        return NetChanges { changes, is_lossy };
    }
    if !renamed.is_empty() {
        let is_lossy = !default.is_empty() || !added.is_empty();
        let changes = vec![("rename", last(&renamed))];
        return NetChanges { changes, is_lossy };
    }
    let mut changes = vec![("replace", last(&replaced)), ("default", first(&default))];
    changes.retain(|(_, values)| !values.is_empty());
    let is_lossy = !changes.is_empty() && !added.is_empty();
    if changes.is_empty() {
        changes.push(("add", added));
    }
    NetChanges { changes, is_lossy }
}
