//! Computes the route priorities that reproduce Kong's order of precedence.
//!
//! Kong's default router since 3.0, `traditional_compatible`, uses one order for all hosts: by the number of kinds of conditions,
//! then hosts without a wildcard, then by headers, regular expressions and path length. Weir orders by host, then by path. A
//! match gets a priority only where the two would choose differently for some request.

use std::cmp::Reverse;

use weir_config::document::Secret;

/// One way in which a route takes requests.
#[derive(Clone, Debug)]
pub(crate) struct Unit {
    /// Kong tries higher ones first.
    pub(crate) rank: u64,
    /// Any of these; empty: any host.
    pub(crate) hosts: Vec<Host>,
    pub(crate) path: Path,
    /// Any of these; empty: any method.
    pub(crate) methods: Vec<String>,
    /// Name and condition, in the order of the names.
    pub(crate) headers: Vec<(String, Secret)>,
    /// Only requests over `http`.
    pub(crate) is_plain_only: bool,
}

/// A host as Kong has it, in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Host {
    /// This one.
    Exact(String),
    /// `*.NAME`, without the asterisk.
    Suffix(String),
    /// `NAME.*`, without the asterisk.
    Prefix(String),
}

/// A path as Kong has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Path {
    /// Paths that begin so; `/` for all.
    Start(String),
    /// Paths whose beginning the pattern matches.
    Pattern(String),
}

impl Path {
    /// Returns the regular expression, if this is one.
    pub(super) fn pattern(&self) -> Option<&str> {
        match self {
            Self::Pattern(pattern) => Some(pattern),
            Self::Start(_) => None,
        }
    }
}

impl Host {
    /// Whether some host is taken by both.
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

    /// How early Weir tries it, among those that take the same host.
    fn precedence(host: Option<&Self>) -> (u8, usize) {
        match host {
            Some(Self::Exact(_)) => (3, 0),
            Some(Self::Suffix(end)) => (2, end.len()),
            Some(Self::Prefix(start)) => (1, start.len()),
            None => (0, 0),
        }
    }
}

impl Unit {
    /// Whether some request may be taken by both.
    fn overlaps(&self, other: &Self) -> bool {
        let methods = self.methods.is_empty()
            || other.methods.is_empty()
            || self.methods.iter().any(|method| other.methods.contains(method));
        let paths = match (&self.path, &other.path) {
            (Path::Start(a), Path::Start(b)) => a.starts_with(&**b) || b.starts_with(&**a),
            _ => true,
        };
        methods && paths && self.shared_hosts(other).next().is_some()
    }

    /// The pairs of hosts that overlap; `None` is any host.
    fn shared_hosts<'u>(
        &'u self,
        other: &'u Self,
    ) -> impl Iterator<Item = (Option<&'u Host>, Option<&'u Host>)> {
        let pairs = self
            .each_host()
            .flat_map(|a| other.each_host().map(move |b| (a, b)));
        pairs.filter(|pair| match pair {
            (Some(a), Some(b)) => a.overlaps(b),
            _ => true,
        })
    }

    fn each_host(&self) -> impl Iterator<Item = Option<&Host>> {
        let any = self.hosts.is_empty().then_some(None);
        self.hosts.iter().map(Some).chain(any)
    }

    /// Whether Weir tries this one first for every request that both take, the later in the file being `other`, or this
    /// one if `is_later`.
    fn goes_before(&self, other: &Self, is_later: bool) -> bool {
        let ranks = |unit: &Self, host: Option<&Host>| {
            let path = match &unit.path {
                Path::Pattern(_) => (1, 0),
                Path::Start(start) => (0, start.len()),
            };
            let conditions = (!unit.methods.is_empty(), unit.headers.len(), unit.is_plain_only);
            (Host::precedence(host), path, conditions)
        };
        let before = |(own, others): (Option<&Host>, Option<&Host>)| {
            let (own, others) = (ranks(self, own), ranks(other, others));
            own > others || (own == others && !is_later && !self.is_same(other))
        };
        self.shared_hosts(other).all(before)
    }

    /// Whether both take the same requests, but for their hosts: Weir would refuse the second.
    fn is_same(&self, other: &Self) -> bool {
        let mut methods = [self.methods.clone(), other.methods.clone()];
        methods.iter_mut().for_each(|methods| methods.sort_unstable());
        let [own, others] = methods;
        (own, &self.path, &self.headers, self.is_plain_only)
            == (others, &other.path, &other.headers, other.is_plain_only)
    }
}

/// The priority that each of `units`, which are in the order of the file, needs for Weir to choose as Kong does. Of units
/// that Kong ranks the same, it tries any first; here it is the first in the file.
pub(crate) fn priorities(units: &[Unit]) -> Vec<u16> {
    let mut order: Vec<usize> = (0..units.len()).collect();
    order.sort_by_key(|at| Reverse(units[*at].rank));
    let mut priorities = vec![0_u16; units.len()];
    for (place, at) in order.iter().enumerate().rev() {
        for later in &order[place + 1..] {
            if !units[*at].overlaps(&units[*later]) {
                continue;
            }
            let goes_before = units[*at].goes_before(&units[*later], at > later);
            let least = priorities[*later].saturating_add(u16::from(!goes_before));
            priorities[*at] = priorities[*at].max(least);
        }
    }
    priorities
}
