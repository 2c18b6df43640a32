//! Reads the `rewrite` and `location` directives of snippets, as far as routes can express them.

use regex_syntax::ast::Ast;
use regex_syntax::ast::parse::Parser;
use weir_config::document::Item;
use weir_config::{Origin, Pattern};
use weir_kong::redirect_to;

use super::annotations::AccessScope;
use super::directives::Directive;
use crate::document::{section_of, text_at};
use crate::ingress::settings::{Location, LocationResponse, Rewrite, SnippetRoutes};
use crate::resources::is_alphanumeric_or;
use crate::route_model::normalize_path;

/// The maximum number of `rewrite` and `location` directives per Ingress. Each rewrite is compared with all others.
const DIRECTIVES_PER_INGRESS_MAX: usize = 64;

/// The URL prefixes that denote the request's own scheme and host.
const SAME_ORIGIN_PREFIXES: [&str; 3] = [
    "$scheme://$host",
    "$scheme://$http_host",
    "$scheme://$server_name",
];

impl SnippetRoutes {
    /// Adds a `rewrite` or `location`. `None` if it is not supported.
    pub(crate) fn add_directive(&mut self, directive: &Directive, scope: AccessScope) -> Option<()> {
        let is_host_wide = matches!(scope, AccessScope::Host);
        match directive.words()[..] {
            ["rewrite", pattern, target] => self.rewrites.push(rewrite(pattern, target, "", is_host_wide)?),
            ["rewrite", pattern, target, flag] => {
                self.rewrites.push(rewrite(pattern, target, flag, is_host_wide)?);
            }
            ["location", path] if is_host_wide => {
                self.locations.push(parse_location("", path, &directive.block)?);
            }
            ["location", modifier, path] if is_host_wide => {
                self.locations
                    .push(parse_location(modifier, path, &directive.block)?);
            }
            _ => return None,
        }
        (self.rewrites.len() + self.locations.len() <= DIRECTIVES_PER_INGRESS_MAX).then_some(())
    }
}

fn rewrite(pattern: &str, target: &str, flag: &str, is_host_wide: bool) -> Option<Rewrite> {
    let status = match flag {
        "permanent" => Some(301),
        "redirect" => Some(302),
        "" | "last" | "break" => (!target.starts_with('/')).then_some(302),
        _ => return None,
    };
    let (target, query) = target
        .split_once('?')
        .map_or((target, None), |(path, query)| (path, Some(query)));
    let (redirect, path) = match status {
        Some(status) => {
            let mut item = redirect_config(target, status).filter(|_| query.is_none())?;
            let path = item.take("path")?.as_text()?.to_owned();
            (Some(item), path)
        }
        None => (None, target.to_owned()),
    };
    let mut after_dollars = path.split('$').skip(1);
    let has_only_groups = after_dollars.all(|rest| rest.starts_with(|c: char| matches!(c, '1'..='9')));
    // In `^/a|/b`, the second alternative matches anywhere.
    let is_anchored = pattern.starts_with('^') && !has_top_level_alternatives(pattern);
    (has_only_groups && is_anchored && Pattern::try_new(pattern).is_ok()).then_some(())?;
    Some(Rewrite {
        pattern: pattern.to_owned(),
        target_path: path,
        target_query: query.map_or(Some(Vec::new()), parse_query_parameters)?,
        redirect,
        is_host_wide,
        falls_through: flag.is_empty(),
        has_break_flag: flag == "break" && !is_host_wide,
    })
}

fn has_top_level_alternatives(pattern: &str) -> bool {
    matches!(Parser::new().parse(pattern), Ok(Ast::Alternation(_)))
}

/// Parses a query into parameters. Returns `None` if it has variables or needs decoding.
fn parse_query_parameters(query: &str) -> Option<Vec<(String, String)>> {
    let is_plain = |text: &str| is_alphanumeric_or(text, "-._~");
    let parameter = |pair: &str| {
        let (name, value) = pair
            .split_once('=')
            .filter(|(name, value)| is_plain(name) && is_plain(value))?;
        Some((name.to_owned(), value.to_owned()))
    };
    query.split('&').map(parameter).collect()
}

fn parse_location(modifier: &str, path: &str, block: &[Directive]) -> Option<Location> {
    match modifier {
        "" | "=" | "^~" if path.starts_with('/') => normalize_path(path).map(drop).ok()?,
        "~" | "~*" => Pattern::try_new(path).map(drop).ok()?,
        _ => return None,
    }
    let (mut returned, mut access) = (None, None);
    for directive in block {
        match directive.words()[..] {
            ["return", status] => {
                let is_supported = |status: &u16| matches!(status, 200 | 204 | 400..=443 | 445..=599);
                let status = status.parse().ok().filter(is_supported)?;
                returned = returned.or(Some(LocationResponse::Status(status)));
            }
            ["return", status @ ("301" | "302" | "303" | "307" | "308"), url]
                if !url.contains(['?', '#']) =>
            {
                let item = redirect_config(url, status.parse().ok()?)
                    .filter(|item| text_at(item, "path").is_some_and(|path| !path.contains('$')))?;
                returned = returned.or(Some(LocationResponse::Redirect(item)));
            }
            ["deny", "all"] => access = access.or(Some(403)),
            ["allow", "all"] | ["internal"] => access = access.or(Some(404)),
            _ if directive.is_ignorable() => {}
            _ => return None,
        }
    }
    Some(Location {
        modifier: modifier.to_owned(),
        path: path.to_owned(),
        // Without a backend, nginx tries to serve a file. Its container image has none, so the default is 404.
        response: returned.unwrap_or(LocationResponse::Status(access.unwrap_or(404))),
    })
}

/// The `redirect` section for `url`, whose path may have variables.
fn redirect_config(url: &str, status: u16) -> Option<Item> {
    let mut origins = SAME_ORIGIN_PREFIXES.iter();
    let path = origins.find_map(|origin| url.strip_prefix(origin)).unwrap_or(url);
    if !path.starts_with('/') {
        let item = redirect_to(url, status, false, &Origin::Nowhere).filter(|_| url.starts_with("http"))?;
        return (!item.get("host")?.as_text()?.contains('$')).then_some(item);
    }
    let item = section_of(&Origin::Nowhere, &[("status", &status), ("path", &path)]);
    Some(item)
}
