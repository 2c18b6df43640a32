//! Computes the route priorities that reproduce Kong's order of precedence.
//!
//! Kong's default router since 3.0, `traditional_compatible`, uses one order for all hosts. It ranks routes by the number of
//! condition kinds, then prefers hosts without a wildcard, and then compares headers, regular expressions and path length. Weir
//! orders by host, then by path. A match gets an explicit priority only if Kong and Weir would choose different routes for some
//! request.

use std::cmp::Reverse;

use weir_config::document::InterpolatedString;

/// One combination of conditions under which a route matches a request.
#[derive(Clone, Debug)]
pub(crate) struct Matcher {
    /// Kong's precedence; higher ranks are tried first.
    pub(crate) kong_rank: u64,
    /// The hosts to match; empty matches any host.
    pub(crate) hosts: Vec<Host>,
    pub(crate) path: Path,
    /// The methods to match; empty matches any method.
    pub(crate) methods: Vec<String>,
    /// The header names and their patterns, sorted by name.
    pub(crate) headers: Vec<(String, InterpolatedString)>,
    /// Whether only requests over plain HTTP match.
    pub(crate) is_http_only: bool,
}

/// A host condition of a Kong route, in lowercase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Host {
    /// An exact host name.
    Exact(String),
    /// `*.NAME`, without the asterisk.
    Suffix(String),
    /// `NAME.*`, without the asterisk.
    Prefix(String),
}

/// A path condition of a Kong route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Path {
    /// Matches paths with this prefix; `/` matches all.
    Prefix(String),
    /// Matches paths whose start matches this regular expression.
    Regex(String),
}

impl Path {
    /// Returns the regular expression, if this is one.
    pub(super) fn pattern(&self) -> Option<&str> {
        match self {
            Self::Regex(pattern) => Some(pattern),
            Self::Prefix(_) => None,
        }
    }
}

impl Host {
    /// Whether some host name matches both conditions.
    fn overlaps(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Exact(a), Self::Exact(b)) => a == b,
            (Self::Exact(name), Self::Suffix(end)) | (Self::Suffix(end), Self::Exact(name)) => {
                name.ends_with(&**end)
            }
            (Self::Exact(name), Self::Prefix(start)) | (Self::Prefix(start), Self::Exact(name)) => {
                name.starts_with(&**start)
            }
            (Self::Suffix(a), Self::Suffix(b)) => a.ends_with(&**b) || b.ends_with(&**a),
            (Self::Prefix(a), Self::Prefix(b)) => a.starts_with(&**b) || b.starts_with(&**a),
            (Self::Suffix(_), Self::Prefix(_)) | (Self::Prefix(_), Self::Suffix(_)) => true,
        }
    }

    /// Returns Weir's precedence among conditions that match the same host; higher is tried first.
    fn precedence(host: Option<&Self>) -> (u8, usize) {
        match host {
            Some(Self::Exact(_)) => (3, 0),
            Some(Self::Suffix(end)) => (2, end.len()),
            Some(Self::Prefix(start)) => (1, start.len()),
            None => (0, 0),
        }
    }
}

impl Matcher {
    /// Whether some request may match both `self` and `other`.
    fn overlaps(&self, other: &Self) -> bool {
        let methods = self.methods.is_empty()
            || other.methods.is_empty()
            || self.methods.iter().any(|method| other.methods.contains(method));
        let paths = match (&self.path, &other.path) {
            (Path::Prefix(a), Path::Prefix(b)) => a.starts_with(&**b) || b.starts_with(&**a),
            _ => true,
        };
        methods && paths && self.overlapping_host_pairs(other).next().is_some()
    }

    /// Returns the pairs of overlapping hosts; `None` means any host.
    fn overlapping_host_pairs<'u>(
        &'u self,
        other: &'u Self,
    ) -> impl Iterator<Item = (Option<&'u Host>, Option<&'u Host>)> {
        let hosts = self.hosts_or_any();
        let pairs = hosts.flat_map(|a| other.hosts_or_any().map(move |b| (a, b)));
        pairs.filter(|pair| match pair {
            (Some(a), Some(b)) => a.overlaps(b),
            _ => true,
        })
    }

    fn hosts_or_any(&self) -> impl Iterator<Item = Option<&Host>> {
        let any = self.hosts.is_empty().then_some(None);
        self.hosts.iter().map(Some).chain(any)
    }

    /// Whether Weir tries `self` before `other` for every request that matches both. `is_later` is true if `self` comes later
    /// in the file.
    fn precedes(&self, other: &Self, is_later: bool) -> bool {
        let ranks = |matcher: &Self, host: Option<&Host>| {
            let path = match &matcher.path {
                Path::Regex(_) => (1, 0),
                Path::Prefix(start) => (0, start.len()),
            };
            let has_methods = !matcher.methods.is_empty();
            let conditions = (has_methods, matcher.headers.len(), matcher.is_http_only);
            (Host::precedence(host), path, conditions)
        };
        let before = |(own, others): (Option<&Host>, Option<&Host>)| {
            let (own, others) = (ranks(self, own), ranks(other, others));
            own > others || (own == others && !is_later && !self.is_duplicate(other))
        };
        self.overlapping_host_pairs(other).all(before)
    }

    /// Returns whether `self` and `other` have the same conditions apart from their hosts. Weir would reject the later match as
    /// a duplicate.
    fn is_duplicate(&self, other: &Self) -> bool {
        let mut methods = [self.methods.clone(), other.methods.clone()];
        methods.iter_mut().for_each(|methods| methods.sort_unstable());
        let [own, others] = methods;
        (own, &self.path, &self.headers, self.is_http_only)
            == (others, &other.path, &other.headers, other.is_http_only)
    }
}

/// Returns the priority that each match needs for Weir to route as Kong does. The matches are in file order, which breaks ties
/// that Kong leaves undefined.
pub(crate) fn assign_priorities(matches: &[Matcher]) -> Vec<u16> {
    let mut order: Vec<usize> = (0..matches.len()).collect();
    order.sort_by_key(|index| Reverse(matches[*index].kong_rank));
    let mut priorities = vec![0_u16; matches.len()];
    for (position, index) in order.iter().enumerate().rev() {
        for later in &order[position + 1..] {
            if !matches[*index].overlaps(&matches[*later]) {
                continue;
            }
            let precedes = matches[*index].precedes(&matches[*later], index > later);
            let minimum = priorities[*later].saturating_add(u16::from(!precedes));
            priorities[*index] = priorities[*index].max(minimum);
        }
    }
    priorities
}
