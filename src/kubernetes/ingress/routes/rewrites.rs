//! Translates rewrite targets and path stripping to the `rewrite` setting of a route.

use weir_config::Origin;
use weir_config::document::Item;
use weir_kong::redirect_to;

use super::encoding::parse_byte_regex;
use crate::document::{put_all, text_at};
use crate::ingress::settings::IngressOptions;
use crate::route_model::Path;

impl IngressOptions {
    /// Adds the route settings that rewrite the matched `path` to `keys`. `nginx_target` comes from
    /// [`Self::rewrite_target_for`].
    pub(crate) fn add_rewrite_settings(
        &self,
        nginx_target: Option<&str>,
        path: &Path,
        origin: &Origin,
        keys: &mut Vec<(&'static str, Item)>,
    ) {
        let mut rewrite = Item::section(origin);
        match (self.rewrite_target.as_deref().or(nginx_target), path) {
            (Some(target), Path::Regex(pattern)) if target.contains('$') => {
                rewrite.set("regex", pattern);
                rewrite.set("replacement", to_regex_replacement(target, pattern));
            }
            // Without groups there is nothing to fill in.
            (Some(target), _) => rewrite.set("path", with_leading_slash(&strip_capture_references(target))),
            (None, Path::Regex(pattern)) if self.strips_path => {
                let matched = pattern.strip_suffix(".*").unwrap_or(pattern);
                rewrite.set("regex", format!("(?:{matched})(?P<rest>.*)"));
                rewrite.set("replacement", "${rest}");
                keys.push(("forwarded_prefix", Item::text(origin, true)));
            }
            (None, Path::Exact(_)) if self.strips_path => rewrite.set("path", "/"),
            (None, Path::Prefix(path) | Path::StartsWith(path)) if self.strips_path && path != "/" => {
                keys.push(("strip_prefix", Item::text(origin, true)));
                keys.push(("forwarded_prefix", Item::text(origin, true)));
            }
            (None, _) => {}
        }
        if rewrite.is_empty() {
            return;
        }
        match keys.iter_mut().find(|(key, _)| *key == "rewrite") {
            Some((_, existing)) => put_all(existing, rewrite.entries()),
            None => keys.push(("rewrite", rewrite)),
        }
    }
}

/// Returns the redirect that nginx sends if `rewrite-target` is a URL.
pub(crate) fn redirect_for_rewrite_target(target: &str, path: &Path, origin: &Origin) -> Option<Item> {
    let mut item = redirect_to(target, 302, false, origin).filter(|_| target.starts_with("http"))?;
    if let Path::Regex(pattern) = path
        && let Some(written) = text_at(&item, "path").filter(|path| path.contains('$'))
    {
        let replacement = to_regex_replacement(written, pattern);
        item.take("path");
        item.set("regex", pattern);
        item.set("replacement", replacement);
    }
    Some(item)
}

/// Converts `target` to a regex replacement string. As in nginx, references to groups that `pattern` lacks are empty.
pub(crate) fn to_regex_replacement(target: &str, pattern: &str) -> String {
    let mut text = brace_capture_references(target);
    if let Some(parsed) = parse_byte_regex(pattern) {
        for number in parsed.properties().explicit_captures_len() + 1..=9 {
            text = text.replace(&format!("${{{number}}}"), "");
        }
    }
    if text.starts_with('$') {
        text
    } else {
        with_leading_slash(&text)
    }
}

fn with_leading_slash(path: &str) -> String {
    format!("/{}", path.strip_prefix('/').unwrap_or(path))
}

/// Puts braces around group numbers, so that `$1x` means group 1 followed by `x`.
fn brace_capture_references(target: &str) -> String {
    let mut text = String::new();
    let mut letters = target.chars().peekable();
    while let Some(letter) = letters.next() {
        if letter != '$' {
            text.push(letter);
            continue;
        }
        let number: String = std::iter::from_fn(|| letters.next_if(char::is_ascii_digit)).collect();
        match &*number {
            "" => text.push_str("$$"),
            _ => text.extend(["${", number.as_str(), "}"]),
        }
    }
    text
}

fn strip_capture_references(target: &str) -> String {
    let mut text = String::new();
    let mut parts = target.split('$');
    text.extend(parts.next());
    parts.for_each(|part| text.push_str(part.trim_start_matches(|c: char| c.is_ascii_digit())));
    text
}
