//! Matches a request against the clients that a rule includes, exempts or denies.

use std::net::IpAddr;
use std::sync::Arc;

use http::HeaderName;
use subtle::ConstantTimeEq as _;
use weir_auth::{Callers, Directory};
use weir_config::{RuleDefinition, RuleMatch, Selector};
use weir_core::decide::Networks;
use weir_core::{Who, is_model_match};

use super::Subject;

/// Whom a rule concerns.
pub(super) struct Gate {
    /// Each of them names whom it concerns; none: everybody.
    only: Box<[Named]>,
    exempt: Named,
    deny: Named,
}

impl Gate {
    /// Returns `None` if `rule` has no selectors, so that it costs nothing here.
    pub(super) fn new(rule: &RuleDefinition, directory: &Directory) -> Option<Arc<Self>> {
        let only = [&rule.only, &rule.within]
            .into_iter()
            .filter(|list| !list.is_empty());
        rule.selectors().next().map(|_| {
            Arc::new(Self {
                only: only.map(|list| Named::new(list, directory)).collect(),
                exempt: Named::new(&rule.exempt, directory),
                deny: Named::new(&rule.deny, directory),
            })
        })
    }

    /// Evaluates the lists of a rule with `gate` for the request of `subject`.
    #[inline]
    pub(super) fn matches(gate: Option<&Self>, subject: &Subject<'_>) -> RuleMatch {
        gate.map_or(RuleMatch::Applies, |gate| gate.look(subject))
    }

    /// Whether each of its lists names both of two paths, or neither.
    pub(super) fn concerns_alike(&self, one: &str, other: &str) -> bool {
        let mut lists = self.only.iter().chain([&self.exempt, &self.deny]);
        lists.all(|named| named.has_path(one) == named.has_path(other))
    }

    /// Whether it selects and denies `path` if it does `other`, and exempts `path` only if it does `other`.
    pub(super) fn covers(&self, (path, other): (&str, &str)) -> bool {
        let mut restricting = self.only.iter().chain([&self.deny]);
        restricting.all(|named| named.has_path(path) || !named.has_path(other))
            && (self.exempt.has_path(other) || !self.exempt.has_path(path))
    }

    /// Whether one of its lists has `directory` or a path in it.
    pub(super) fn names_path_in(&self, directory: &str) -> bool {
        let mut paths = self
            .only
            .iter()
            .chain([&self.exempt, &self.deny])
            .flat_map(|named| &named.paths);
        paths.any(|path| {
            path.strip_prefix(directory)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        })
    }

    fn look(&self, subject: &Subject<'_>) -> RuleMatch {
        RuleMatch::of(self.only.iter(), &self.exempt, &self.deny, |list| {
            Some(list.has(subject))
        })
    }
}

/// Some who are named. Each look is a search, however many there are.
struct Named {
    networks: Networks,
    callers: Callers,
    headers: Box<[(HeaderName, String)]>,
    /// In rising order.
    paths: Box<[String]>,
    selectors: Box<[Selector]>,
}

impl Named {
    fn new(list: &[Selector], directory: &Directory) -> Self {
        let named: &Vec<Who> = &list.iter().filter_map(Selector::who).cloned().collect();
        let header = |who: &Who| match who {
            Who::Header(name, value) => Some((name.clone(), value.clone())),
            _ => None,
        };
        let path = |who: &Who| match who {
            Who::Path(path) => Some(path.clone()),
            _ => None,
        };
        let mut paths: Vec<String> = named.iter().filter_map(path).collect();
        paths.sort_unstable();
        Self {
            networks: named.iter().flat_map(Who::networks).collect(),
            callers: Callers::new(named, directory),
            headers: named.iter().filter_map(header).collect(),
            paths: paths.into_boxed_slice(),
            selectors: list.iter().filter(|it| it.is_newer()).cloned().collect(),
        }
    }

    fn has(&self, subject: &Subject<'_>) -> bool {
        self.has_address(subject.client)
            || subject
                .caller
                .as_ref()
                .is_some_and(|caller| self.callers.has(caller))
            || self.has_header(subject)
            || self.has_path(subject.path)
            || self.selectors.iter().any(|selector| match selector {
                Selector::Who(_) => false,
                Selector::Claim { name, value } => subject
                    .caller
                    .as_ref()
                    .is_some_and(|it| it.has_claim(name, value)),
                Selector::ClientCert(name) => subject.certificate.name.as_deref() == Some(name),
                Selector::Model(pattern) => subject.model.is_some_and(|model| is_model_match(pattern, model)),
            })
    }

    fn has_address(&self, client: IpAddr) -> bool {
        self.networks.contains(client)
    }

    fn has_path(&self, path: &str) -> bool {
        self.paths
            .binary_search_by(|named| named.as_str().cmp(path))
            .is_ok()
    }

    /// The value may be a secret, so it is compared in constant time.
    fn has_header(&self, subject: &Subject<'_>) -> bool {
        self.headers.iter().any(|(name, value)| {
            let mut lines = subject.headers.get_all(name).iter();
            lines.any(|line| bool::from(line.as_bytes().ct_eq(value.as_bytes())))
        })
    }
}
