//! Translates an Ingress path to an exact, prefix or regular expression match.

use regex_syntax::ast::Ast;
use regex_syntax::ast::parse::Parser;
use weir_config::{Pattern, required_prefix};
use weir_kong::allow_any_suffix;

use super::encoding::{PatternSource, pattern_for_normalized_paths, percent_encode, supported_prefix};
use super::paths::PathEntry;
use crate::ingress::resource::Ingress;
use crate::resources::{Problem, unsupported};
use crate::route_model::{Path, normalize_path, trim_trailing_slash};

impl Ingress<'_> {
    /// Whether the paths of this Ingress must match a request however it is percent-encoded. This is true for ingress-nginx. It
    /// is also true for protected paths, because a backend treats `/%40me` as `/@me`.
    pub(super) fn matches_decoded_path(&self) -> bool {
        self.options.is_nginx_class || self.may_restrict_access()
    }

    /// Returns the regular expression in `path`, if the path starts with Kong's regex prefix.
    pub(crate) fn kong_pattern<'p>(&self, path: &'p str) -> Option<&'p str> {
        let marker = self.options.regex_prefix.as_deref().unwrap_or("/~");
        path.strip_prefix(marker).filter(|_| !self.options.is_nginx_class)
    }

    /// Returns the path match for `entry`, with a problem if the matching requests must be rejected.
    pub(super) fn path_match(
        &self,
        entry: &PathEntry<'_>,
        is_protected: bool,
        notes: &mut Vec<String>,
    ) -> Result<(Path, Option<Problem>), Problem> {
        let (Some(one), Some(written)) = (entry.path, entry.path_text()) else {
            return Ok((Path::Prefix("/".to_owned()), None));
        };
        let path = if written.is_empty() { "/" } else { &written };
        // cert-manager's solver uses the type ImplementationSpecific, and must not lose to a regular expression of the same host.
        if entry.is_acme_solver() {
            return Ok((Path::Exact(path.to_owned()), None));
        }
        let is_exact = one.path_type == "Exact";
        if let Some(pattern) = self.kong_pattern(path).filter(|_| !is_exact) {
            return Ok(self.regex_match("", pattern, is_protected, notes));
        }
        if entry.host.has_regex_paths && (!is_exact || self.options.is_nginx_class) {
            return Ok(self.regex_match("(?i)", path, is_protected, notes));
        }
        // Normalizing a path with these segments would let it take the requests of another path, which may be protected.
        let is_unreachable = ["//", "/./", "/../"].iter().any(|part| path.contains(part));
        if is_unreachable && self.options.is_nginx_class && !self.may_restrict_access() {
            return Err(unsupported(format!(
                "path `{path}` is not served: as in nginx, repeated slashes and dot segments match no request"
            )));
        }
        let path = percent_encode(path, self.options.is_nginx_class);
        if let Some(prefix) = supported_prefix(&path).filter(|_| is_protected) {
            let message = format!(
                "path `{path}` is not supported; paths that start with `{prefix}` are rejected with 503"
            );
            let wider_match = Path::StartsWith(normalize_path(prefix)?);
            return Ok((wider_match, Some(unsupported(message))));
        }
        let matched = match &*one.path_type {
            "Exact" => Path::Exact(normalize_path(&path)?),
            "Prefix" => Path::Prefix(normalize_path(trim_trailing_slash(&path))?),
            _ => Path::StartsWith(normalize_path(&path)?),
        };
        Ok((matched, None))
    }

    /// Returns a match for the paths that start with `pattern`. If a protected pattern cannot be compiled, returns a wider
    /// match on its literal prefix, and a problem. Without that match, its requests would reach an unprotected path.
    fn regex_match(
        &self,
        flags: &str,
        pattern: &str,
        is_protected: bool,
        notes: &mut Vec<String>,
    ) -> (Path, Option<Problem>) {
        /// The maximum length of the literal prefix that replaces an invalid pattern. It keeps the replacement within the
        /// pattern size limit.
        const REGEX_PREFIX_BYTES_MAX: usize = 64;
        let as_written =
            |pattern: &str| format!("{flags}{}", allow_any_suffix(&percent_encode(pattern, false)));
        let whole = |pattern: &str| {
            if !self.matches_decoded_path() {
                return as_written(pattern);
            }
            let source = PatternSource {
                is_nginx_class: self.options.is_nginx_class,
                has_access_control: self.may_restrict_access(),
            };
            let pattern = pattern_for_normalized_paths(pattern, source);
            format!("{flags}{}", allow_any_suffix(&pattern))
        };
        let regex = match self.options.is_nginx_class {
            true => whole(&anchor_first_alternative(&escape_pcre_literals(pattern))),
            false => whole(pattern),
        };
        let is_checked = is_protected || self.may_restrict_access();
        let Some(error) = is_checked.then(|| Pattern::try_new(&regex).err()).flatten() else {
            return (Path::Regex(regex), None);
        };
        // Kong does not decode reserved characters, so a Kong path can fall back to the pattern as written.
        if self.options.is_kong_class && Pattern::try_new(&as_written(pattern)).is_ok() {
            notes.push(format!(
                "path `{pattern}` is too large to match percent-encoded reserved characters too; as in Kong, they match only as written"
            ));
            return (Path::Regex(as_written(pattern)), None);
        }
        if !is_protected {
            return (Path::Regex(regex), None);
        }
        let mut prefix = required_prefix(pattern);
        prefix.truncate(REGEX_PREFIX_BYTES_MAX);
        let escaped: String = prefix.bytes().map(|byte| format!(r"\x{byte:02x}")).collect();
        let message = format!(
            "path `{pattern}` is not supported ({error}); paths that start with `{prefix}` are rejected with 503"
        );
        (Path::Regex(whole(&escaped)), Some(unsupported(message)))
    }
}

/// Rewrites syntax that is literal in PCRE but an operator in Rust's `regex` crate: `&&` and `~~` in a class, `\<` and `\>`.
pub(crate) fn escape_pcre_literals(pattern: &str) -> String {
    let mut text = String::new();
    let mut characters = pattern.chars().peekable();
    while let Some(character) = characters.next() {
        match (character, characters.peek()) {
            ('\\', Some('<' | '>')) => {}
            ('\\', _) => text.extend([character].into_iter().chain(characters.next())),
            ('&', Some('&')) | ('~', Some('~')) => text.extend(['\\', character]),
            _ => text.push(character),
        }
    }
    text
}

/// Lets every alternative but the first match anywhere in the path, because ingress-nginx prepends `^` to `/a|/b` without a
/// group.
fn anchor_first_alternative(pattern: &str) -> String {
    let mut text = pattern.to_owned();
    if let Ok(Ast::Alternation(alternation)) = &Parser::new().parse(pattern) {
        for branch in alternation.asts.iter().skip(1).rev() {
            text.insert_str(branch.span().start.offset, ".*?");
        }
    }
    text
}
