//! Hostnames of listeners and routes: wildcard matching, intersection and precedence.

use std::fmt;

use super::names::is_alphanumeric_or;

/// The maximum length of a hostname, in bytes (RFC 1035 §2.3.4).
const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

/// The hostname pattern of a listener or route.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Hostname {
    /// Matches every host.
    #[default]
    Any,
    /// Matches the subdomains of this name, at any depth.
    Wildcard(String),
    /// Matches the subdomains exactly one label below this name, like the wildcard of an Ingress.
    OneLabelWildcard(String),
    /// Matches only this name.
    Exact(String),
}

impl Hostname {
    /// Parses a Gateway API hostname. Returns `None` if it is invalid. Overlong labels and all-numeric names count as invalid,
    /// although the schema allows them.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let lower = text.to_ascii_lowercase();
        let name = lower.strip_prefix("*.").unwrap_or(&lower);

        let is_label =
            |label: &str| (1..=LABEL_BYTES_MAX).contains(&label.len()) && is_alphanumeric_or(label, "-");
        let is_number = name.bytes().all(|b| b.is_ascii_digit() || b == b'.');
        if name.len() > NAME_BYTES_MAX || is_number || !name.split('.').all(is_label) {
            return None;
        }
        Some(match lower.strip_prefix("*.") {
            Some(name) => Self::Wildcard(name.to_owned()),
            None => Self::Exact(lower),
        })
    }

    /// Whether this pattern matches every host that `other` matches.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        let is_below = |name: &str, parent: &str| {
            let above = name.strip_suffix(parent);
            above.is_some_and(|above| above.ends_with('.'))
        };
        match (self, other) {
            (Self::Any, _) => true,
            (Self::OneLabelWildcard(parent), Self::OneLabelWildcard(name)) => name == parent,
            (Self::OneLabelWildcard(parent), Self::Exact(name)) => {
                name.split_once('.').is_some_and(|(_, rest)| rest == parent)
            }
            (Self::Wildcard(parent), Self::Wildcard(name) | Self::OneLabelWildcard(name)) => {
                name == parent || is_below(name, parent)
            }
            (Self::Wildcard(parent), Self::Exact(name)) => is_below(name, parent),
            (Self::Exact(one), Self::Exact(name)) => one == name,
            (Self::Wildcard(_) | Self::OneLabelWildcard(_) | Self::Exact(_), _) => false,
        }
    }

    /// Returns the wildcards that overlap this pattern and are at least as wide, narrowest first.
    pub(crate) fn covering_wildcards(&self) -> Vec<Self> {
        let parent = match self {
            Self::Any => None,
            Self::Wildcard(name) | Self::OneLabelWildcard(name) => Some(&**name),
            Self::Exact(name) => name.split_once('.').map(|(_, parent)| parent),
        };
        let ancestors = std::iter::successors(parent, |name| name.split_once('.').map(|(_, parent)| parent));
        let child = parent.map(|parent| Self::OneLabelWildcard(parent.to_owned()));
        let ancestors = ancestors.map(|name| Self::Wildcard(name.to_owned()));
        child.into_iter().chain(ancestors).collect()
    }

    /// Returns the pattern for the hosts that both match. If two patterns overlap, one always covers the other.
    pub(crate) fn intersection<'h>(&'h self, other: &'h Self) -> Option<&'h Self> {
        if self.covers(other) {
            Some(other)
        } else {
            other.covers(self).then_some(self)
        }
    }

    /// Returns the sort key for overlapping patterns; greater goes first. It is the length of an exact name, then the length of
    /// a wildcard.
    pub(crate) fn precedence(&self) -> (usize, usize) {
        match self {
            Self::Any => (0, 0),
            Self::Wildcard(name) | Self::OneLabelWildcard(name) => (0, name.len() + 2),
            Self::Exact(name) => (name.len(), name.len()),
        }
    }
}

impl fmt::Display for Hostname {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("*"),
            Self::Wildcard(name) => write!(f, "*.{name}"),
            Self::OneLabelWildcard(name) => write!(f, "?.{name}"),
            Self::Exact(name) => f.write_str(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_or_any(text: &str) -> Hostname {
        Hostname::parse(text).unwrap_or(Hostname::Any)
    }

    #[test]
    fn two_hostnames_share_what_the_narrower_one_is_for() {
        for (one, other, intersection) in [
            ("*.example.com", "a.example.com", Some("a.example.com")),
            ("*.example.com", "a.b.example.com", Some("a.b.example.com")),
            ("*.example.com", "*.b.example.com", Some("*.b.example.com")),
            ("*.example.com", "example.com", None),
            ("*.example.com", "a.badexample.com", None),
            ("a.example.com", "b.example.com", None),
            ("", "*.example.com", Some("*.example.com")),
        ] {
            let intersection = intersection.map(parse_or_any);
            assert_eq!(
                parse_or_any(one).intersection(&parse_or_any(other)),
                intersection.as_ref(),
                "{one} {other}"
            );
            assert_eq!(
                parse_or_any(other).intersection(&parse_or_any(one)),
                intersection.as_ref(),
                "{other} {one}"
            );
        }
    }

    #[test]
    fn what_no_host_can_be_called_is_no_hostname() {
        let long = "a".repeat(LABEL_BYTES_MAX);
        assert!(Hostname::parse(&long).is_some());
        for text in [
            &format!("{long}a"),
            "",
            "*",
            "a..b",
            "10.0.0.1",
            "a b",
            "*.*.a",
            "a:80",
        ] {
            assert_eq!(Hostname::parse(text), None, "{text}");
        }
    }
}
