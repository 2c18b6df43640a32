//! The redirects that precede a path of an Ingress: to HTTPS, to `app-root`, to a trailing slash, and from or to `www.`.

use super::encoding::matches_for_all_encodings;
use super::paths::PathEntry;
use crate::document::section_of;
use crate::ingress::resource::{Ingress, is_root_path};
use crate::route_model::{Action, Match, Path, Rule, normalize_path};

impl Ingress<'_> {
    /// Adds the redirect rules of a path to its `rules`.
    pub(crate) fn add_redirects(&self, rules: &mut Vec<Rule>, entry: &PathEntry<'_>, matched: &Path) {
        let options = &self.options;
        let is_redirected = !self.is_acme_challenge(entry, matched)
            && self.add_https_redirect(rules, &entry.label, entry.host.has_tls);
        if !is_redirected && options.is_nginx_class && entry.host.has_regex_paths && entry.host.may_redirect {
            add_plain_http_matches(rules);
        }
        rules.extend(self.trailing_slash_redirect(entry));
        let is_root = entry.path.is_none_or(is_root_path);
        if let Some(redirect) = entry.host.app_root_redirect.filter(|_| is_root) {
            let root = Match {
                path: Path::Exact("/".to_owned()),
                // Passthrough connections are routed like a request for `/`.
                is_plain_http: self.is_passthrough(entry),
                ..Match::default()
            };
            let label = format!("{}-root", entry.label);
            let action = Action::redirect(redirect.clone());
            rules.insert(0, Rule::new(label, vec![root], action));
        }
    }

    /// Inserts a redirect to HTTPS before `rules` if one is required, and returns whether it did.
    pub(crate) fn add_https_redirect(&self, rules: &mut Vec<Rule>, label: &str, has_tls: bool) -> bool {
        let options = &self.options;
        let configured = options.https_redirect_status;
        let Some(status) = configured.filter(|_| options.is_https_forced || has_tls) else {
            return false;
        };
        let item = section_of(&self.origin, &[("scheme", &"https"), ("status", &status)]);
        let mut action = Action::redirect(item);
        // nginx rejects a large body first, so that it is not uploaded twice.
        let settings = options.common_settings.iter();
        let limit = settings.filter(|(key, _)| *key == "body_bytes_max");
        action.filters.common_settings.extend(limit.cloned());
        let matches = rules.iter().flat_map(|rule| &rule.matches);
        let matches = matches.map(Match::for_plain_http).collect();
        rules.insert(0, Rule::new(format!("{label}-https"), matches, action));
        true
    }

    /// Returns nginx's redirect from `/a` to the path `/a/`, unless the host also has the path `/a`.
    fn trailing_slash_redirect(&self, entry: &PathEntry<'_>) -> Option<Rule> {
        let applies = self.options.is_nginx_class && !entry.host.has_regex_paths;
        let written = &entry.path.filter(|_| applies)?.path;
        let bare = written.strip_suffix('/');
        let bare = bare.filter(|bare| !bare.is_empty() && !entry.host.has_path(bare))?;
        let location = normalize_path(written).ok()?;
        let item = section_of(&self.origin, &[("status", &301), ("path", &location)]);
        let matches = matches_for_all_encodings(&Path::Exact(normalize_path(bare).ok()?));
        let label = format!("{}-slash", entry.label);
        Some(Rule::new(label, matches, Action::redirect(item)))
    }

    /// Returns the extra host that `from-to-www-redirect` adds: `host` with `www.` added or removed.
    pub(crate) fn www_alias(&self, host: &str) -> Option<String> {
        if !self.options.redirects_www || host.is_empty() || host.starts_with('*') {
            return None;
        }
        let without_www = host.strip_prefix("www.");
        Some(without_www.map_or_else(|| format!("www.{host}"), str::to_owned))
    }

    /// Returns the extra host of `from-to-www-redirect`, and the rule that redirects it to `host`.
    pub(crate) fn www_redirect(&self, host: &str, label: String) -> Option<(String, Rule)> {
        let other = self.www_alias(host)?;
        let status = self.options.https_redirect_status.unwrap_or(308);
        let action = Action::redirect(section_of(&self.origin, &[("status", &status), ("host", &host)]));
        Some((other, Rule::new(label, vec![Match::default()], action)))
    }
}

/// Adds a plain-HTTP-only copy of each match in `rules`. Among regular expressions, a match with a scheme condition ranks
/// higher. Without the copies, the HTTPS redirect of another path would therefore outrank `rules`.
pub(crate) fn add_plain_http_matches(rules: &mut [Rule]) {
    for rule in rules {
        let matches: Vec<_> = rule.matches.iter().map(Match::for_plain_http).collect();
        rule.matches.extend(matches);
    }
}
