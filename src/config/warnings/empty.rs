//! Warns about keys without a value, and about empty lists that match everything.
//!
//! An empty value that would remove an access restriction is a parse error instead.

use super::Warnings;
use crate::schema::values::ValueType;
use crate::sections::root::ROOT;
use crate::text::scalars::sanitize_for_message;
use crate::tree::{Node, Value};

pub(super) fn check(warnings: &mut Warnings<'_>) {
    warn_about_empty_values(&warnings.source.root, ValueType::Object(&ROOT), "", warnings);
}

fn warn_about_empty_values(node: &Node, values: ValueType, path: &str, warnings: &mut Warnings<'_>) {
    match &node.value {
        Value::Null | Value::Scalar(_) => {}
        Value::List(nodes) => {
            let sections = nodes.iter().enumerate();
            for (index, section) in sections.filter(|(_, node)| matches!(node.value, Value::Map(_))) {
                warn_about_empty_values(section, values, &format!("{path}[{index}]"), warnings);
            }
        }
        Value::Map(entries) => {
            let others = entries.iter();
            for entry in others.filter(|entry| !matches!(entry.node.value, Value::Scalar(_))) {
                let Some((values, _)) = values.child(&entry.key) else {
                    continue;
                };
                let separator = if path.is_empty() { "" } else { "." };
                let path = [path, separator, &sanitize_for_message(&entry.key)].concat();
                if matches!(entry.node.value, Value::Null) {
                    let remedy = "set a value, or remove the key";
                    warnings.add(&path, "has no value and is ignored", remedy);
                } else if !entry.node.is_empty() {
                    warn_about_empty_values(&entry.node, values, &path, warnings);
                } else if let Some(effect) = empty_list_effect(&path, node) {
                    let remedy = "add an entry, or remove the key if that is intended";
                    warnings.add(&path, format!("is empty, so {effect}"), remedy);
                }
            }
        }
    }
}

/// Describes the effect of an empty list at `path`, or returns `None` if the list needs no warning.
///
/// These empty lists are not errors, because they either remove no restriction or appear in the output of `/v1/config` and
/// `weir check --json`.
fn empty_list_effect(path: &str, section: &Node) -> Option<&'static str> {
    let (parent, key) = path.rsplit_once('.')?;
    let is_match = parent.starts_with("routes[") && parent.ends_with(']');
    match key {
        "hosts" if is_match => Some("the route matches all hosts"),
        "methods" if is_match => Some("the route matches all methods"),
        "headers" | "query" if is_match => Some("the route has no such condition"),
        "allow" if parent.ends_with("ip_restriction") => Some("all addresses outside `deny` are admitted"),
        "deny" if parent.ends_with("ip_restriction") && section.get("allow").is_none() => {
            Some("all addresses are admitted")
        }
        "copy_headers" => Some("upstreams receive the client's own identity headers"),
        "source_ranges" => Some("the load balancer admits all addresses"),
        _ => None,
    }
}
