//! Counts the converted routes that behave as in Kong, that behave differently, or that are closed (return 503).

use std::collections::BTreeMap;
use std::fmt;

use weir_config::ConfigError;

/// The number of converted routes, by result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConversionSummary {
    /// The number of routes that behave as in Kong.
    pub same: usize,
    /// The number of routes with differences, which the findings describe.
    pub different: usize,
    /// The number of routes that fail closed, which means that they return 503 until an operator resolves the cause,
    /// by cause.
    pub closed: BTreeMap<String, usize>,
}

/// A Kong route, with the key paths of the records that configure it.
pub(super) struct RouteSummaryEntry {
    pub(super) key_paths: Vec<String>,
    /// The reason why the route returns 503 instead of forwarding requests, if it does.
    pub(super) fail_closed_reason: Option<String>,
}

impl ConversionSummary {
    /// Counts `routes` by result. A route is different if one of `findings` concerns it.
    pub(super) fn new(routes: &[RouteSummaryEntry], findings: &[&ConfigError]) -> Self {
        let mut summary = Self::default();
        for route in routes {
            let concerns = |finding: &&&ConfigError| {
                let mut parents = route.key_paths.iter();
                parents.any(|parent| is_key_path_within(&finding.key, parent))
            };
            match &route.fail_closed_reason {
                Some(cause) => *summary.closed.entry(cause.clone()).or_default() += 1,
                None if findings.iter().any(|finding| concerns(&finding)) => summary.different += 1,
                None => summary.same += 1,
            }
        }
        summary
    }

    /// Returns the number of routes that respond with 503.
    #[must_use]
    pub fn closed_count(&self) -> usize {
        self.closed.values().sum()
    }
}

/// Whether the key path `key` is `parent` or nested in it. The routes nested in a service do not count as part of it.
fn is_key_path_within(key: &str, parent: &str) -> bool {
    let rest = key.strip_prefix(parent);
    rest.is_some_and(|rest| {
        rest.is_empty() || (rest.starts_with(['.', '[']) && !rest.starts_with(".routes["))
    })
}

impl fmt::Display for ConversionSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let closed = self.closed_count();
        let all = self.same + self.different + closed;
        if all == 0 {
            return f.write_str("no routes: every request gets 404");
        }
        let routes = if all == 1 { "route" } else { "routes" };
        if closed == 0 && self.different == 0 {
            return write!(f, "{all} {routes}: all equivalent to Kong");
        }
        let parts = [
            (self.same, "equivalent to Kong"),
            (self.different, "with differences (see above)"),
            (closed, "closed (503 until resolved)"),
        ];
        let parts = parts.iter().filter(|(count, _)| *count > 0);
        let parts: Vec<_> = parts.map(|(count, label)| format!("{count} {label}")).collect();
        write!(f, "{all} {routes}: {}", parts.join(", "))?;
        for (cause, count) in &self.closed {
            write!(f, "\n  {count} closed by {cause}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use weir_config::Origin;

    use super::*;

    #[test]
    fn each_route_is_counted_once_by_what_is_said_of_it() {
        let finding = |key: &str| ConfigError {
            origin: Origin::Nowhere,
            key: key.to_owned(),
            problem: String::new(),
            remedy: String::new(),
        };
        let route = |key_paths: &[&str], closed_by: Option<&str>| RouteSummaryEntry {
            key_paths: key_paths.iter().map(ToString::to_string).collect(),
            fail_closed_reason: closed_by.map(str::to_owned),
        };
        let routes = [
            route(&["services[0]", "services[0].routes[0]"], None),
            route(&["services[0]", "services[0].routes[1]"], None),
            route(&["services[1]", "routes[1]"], Some("`ldap-auth`")),
            route(&["services[10]", "routes[10]"], None),
        ];
        let of_route = [finding("services[0].routes[1].paths"), finding("services[1].url")];
        let summary = ConversionSummary::new(&routes, &of_route.iter().collect::<Vec<_>>());
        assert_eq!(
            (summary.same, summary.different, summary.closed_count()),
            (2, 1, 1)
        );
        assert_eq!(
            summary.to_string(),
            "4 routes: 2 equivalent to Kong, 1 with differences (see above), 1 closed (503 until \
             resolved)\n  1 closed by `ldap-auth`"
        );
        let of_service = finding("services[0].plugins[0]");
        assert_eq!(ConversionSummary::new(&routes, &[&of_service]).different, 2);
        assert_eq!(
            ConversionSummary::new(&[], &[]).to_string(),
            "no routes: every request gets 404"
        );
        assert_eq!(
            ConversionSummary::new(&routes[..1], &[]).to_string(),
            "1 route: all equivalent to Kong"
        );
    }
}
