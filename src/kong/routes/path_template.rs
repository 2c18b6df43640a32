//! Translates a `replace.uri` that uses captures, such as `/baskets/$(uri_captures.id)`, into a regex rewrite.

use weir_config::document::Item;
use weir_config::{Pattern, Replacement};

use super::path_regex::allow_any_suffix;
use crate::model::Plugin;

/// Whether the `replace.uri` of `plugin` is a template.
pub(crate) fn has_path_template(plugin: &Plugin<'_>) -> bool {
    let uri = plugin.config.read_record("replace").text("uri");
    uri.is_some_and(has_template)
}

/// Converts the templated `replace.uri` of `plugin` to a rewrite, or returns `None` if it has none. The template can use
/// captures of the route's only `pattern`, as in `/baskets/$(uri_captures['id'])`.
///
/// # Errors
/// Weir cannot evaluate the template.
pub(crate) fn path_template(plugin: &Plugin<'_>, pattern: Option<&str>) -> Result<Option<Item>, BadTemplate> {
    let config = &plugin.config;
    let uri = config.read_record("replace").text("uri");
    let Some(uri) = uri.filter(|uri| has_template(uri)) else {
        return Ok(None);
    };
    let regex = allow_any_suffix(pattern.ok_or(BadTemplate)?);
    let mut replacement = String::new();
    let mut rest = uri;
    while let Some((before, after)) = rest.split_once("$(") {
        let (name, tail) = after.split_once(')').ok_or(BadTemplate)?;
        replacement.push_str(&before.replace('$', "$$"));
        replacement.push_str(&format!("${{{}}}", capture_name(name.trim()).ok_or(BadTemplate)?));
        rest = tail;
    }
    replacement.push_str(&rest.replace('$', "$$"));
    let pattern = Pattern::try_new(&regex).map_err(|_| BadTemplate)?;
    Replacement::try_new(&replacement, &pattern).map_err(|_| BadTemplate)?;
    let mut rewrite = Item::section(&config.location.origin);
    rewrite.set("regex", regex);
    rewrite.set("replacement", replacement);
    Ok(Some(rewrite))
}

/// The error for a template that Weir cannot evaluate.
#[derive(Debug)]
pub(crate) struct BadTemplate;

/// Returns the group name or number in `uri_captures.NAME`, `uri_captures['NAME']` or `uri_captures[1]`.
fn capture_name(text: &str) -> Option<&str> {
    let rest = text.strip_prefix("uri_captures")?;
    let name = match rest.strip_prefix('.') {
        Some(name) => name,
        None => {
            let inner = rest.strip_prefix('[')?.strip_suffix(']')?;
            let unquote = |quote: char| inner.strip_prefix(quote)?.strip_suffix(quote);
            unquote('\'').or(unquote('"')).unwrap_or(inner)
        }
    };
    let is_name = name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
    Some(name).filter(|name| is_name && !name.is_empty())
}

/// Whether Kong evaluates a part of `value`: a `$` followed by balanced parentheses.
pub(crate) fn has_template(value: &str) -> bool {
    let mut open = Vec::new();
    value.match_indices(['(', ')']).any(|(index, paren)| {
        if paren == "(" {
            open.push(value[..index].ends_with('$'));
        }
        paren == ")" && open.pop() == Some(true)
    })
}
