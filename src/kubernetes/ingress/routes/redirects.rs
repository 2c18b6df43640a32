//! The redirects that precede a path of an Ingress: to HTTPS, to `app-root`, to a trailing slash, and from or to `www.`.

use super::encoding::matches;
use super::paths::PathOf;
use crate::document::section_of;
use crate::ingress::resource::{Ingress, is_root};
use crate::route_model::{Action, Match, Path, Rule, normal};

impl Ingress<'_> {
    /// Puts the redirects of a path before its `rules`.
    pub(crate) fn add_redirects(&self, rules: &mut Vec<Rule>, of: &PathOf<'_>, matched: &Path) {
        let ways = &self.ways;
        let is_redirected = !self.is_acme_challenge(of, matched)
            && self.add_https_redirect(rules, &of.label, of.host.has_tls);
        if !is_redirected && ways.is_nginx && of.host.has_patterns && of.host.may_redirect {
            add_plain_matches(rules);
        }
        rules.extend(self.slash_redirect(of));
        if let Some(redirect) = of.host.app_root.filter(|_| of.path.is_none_or(is_root)) {
            let root = Match {
                path: Path::Exact("/".to_owned()),
                // Passthrough connections are routed like a request for `/`.
                is_plain: self.passes_through(of),
                ..Match::default()
            };
            let redirect = Rule::new(
                format!("{}-root", of.label),
                vec![root],
                Action::redirecting(redirect.clone()),
            );
            rules.insert(0, redirect);
        }
    }

    /// Puts a redirect to HTTPS before `rules` if one is due, and returns whether it did.
    pub(crate) fn add_https_redirect(&self, rules: &mut Vec<Rule>, label: &str, has_tls: bool) -> bool {
        let ways = &self.ways;
        let Some(status) = ways.https_status.filter(|_| ways.is_https_forced || has_tls) else {
            return false;
        };
        let item = section_of(&self.origin, &[("scheme", &"https"), ("status", &status)]);
        let mut action = Action::redirecting(item);
        // nginx rejects a large body first, so that it is not uploaded twice.
        let limit = ways.always.iter().filter(|(key, _)| *key == "body_bytes_max");
        action.filters.always.extend(limit.cloned());
        let matches = rules
            .iter()
            .flat_map(|rule| &rule.matches)
            .map(Match::for_plain_http)
            .collect();
        rules.insert(0, Rule::new(format!("{label}-https"), matches, action));
        true
    }

    /// For the path `/a/`, nginx redirects `/a` to it, unless that is a path too.
    fn slash_redirect(&self, of: &PathOf<'_>) -> Option<Rule> {
        let written = &of
            .path
            .filter(|_| self.ways.is_nginx && !of.host.has_patterns)?
            .path;
        let bare = written.strip_suffix('/');
        let bare = bare.filter(|bare| !bare.is_empty() && !of.host.has_path(bare))?;
        let item = section_of(
            &self.origin,
            &[("status", &301), ("path", &normal(written).ok()?)],
        );
        let matches = matches(&Path::Exact(normal(bare).ok()?));
        Some(Rule::new(
            format!("{}-slash", of.label),
            matches,
            Action::redirecting(item),
        ))
    }

    /// The host that `from-to-www-redirect` adds for `host`.
    pub(crate) fn www_counterpart(&self, host: &str) -> Option<String> {
        if !self.ways.redirects_www || host.is_empty() || host.starts_with('*') {
            return None;
        }
        Some(
            host.strip_prefix("www.")
                .map_or_else(|| format!("www.{host}"), str::to_owned),
        )
    }

    /// That host, and the rule that redirects it to `host`.
    pub(crate) fn www_redirect(&self, host: &str, label: String) -> Option<(String, Rule)> {
        let other = self.www_counterpart(host)?;
        let status = self.ways.https_status.unwrap_or(308);
        let action = Action::redirecting(section_of(&self.origin, &[("status", &status), ("host", &host)]));
        Some((other, Rule::new(label, vec![Match::default()], action)))
    }
}

/// Among regular expressions, the scheme condition of another path's redirect would outrank `rules`, unless they have it too.
pub(crate) fn add_plain_matches(rules: &mut [Rule]) {
    for rule in rules {
        let matches: Vec<_> = rule.matches.iter().map(Match::for_plain_http).collect();
        rule.matches.extend(matches);
    }
}
