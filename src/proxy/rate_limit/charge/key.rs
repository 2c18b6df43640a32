//! Extracts the key of a rule from a request.

use std::sync::Arc;

use http::header::{COOKIE, HOST, HeaderMap, HeaderValue};
use weir_config::Lacking;
use weir_core::{
    Combination, CountBy, FormText, Identity, IdentityHasher, IpPrefixes, KeyHash, KeyPart, Missing, Rule,
    Who,
};

use super::Subject;

/// The key of one rule for the requests of one route.
pub(super) struct PlannedKey {
    count_by: CountBy,
    missing: Missing,
    prefixes: IpPrefixes,
    /// Where it is the same for every request.
    fixed: Option<KeyHash>,
    /// The keys that stand for the names of the route and its upstream, if the rule counts by them.
    route: Option<Box<str>>,
    upstream: Option<Box<str>>,
    /// Set if the rule counts by group.
    groups: Option<Box<Groups>>,
}

/// Chooses the group that a consumer counts as.
struct Groups {
    /// The sorted names of all groups. A consumer refers to them by place.
    names: Arc<[String]>,
    /// The groups in the rule's `for`, which take precedence.
    preferred: Box<[usize]>,
}

impl Groups {
    fn new(rule: &Rule, names: &Arc<[String]>) -> Self {
        let listed = if rule.overrides.is_some() {
            &rule.within
        } else {
            &rule.only
        };
        let place = |who: &Who| match who {
            Who::Group(name) => names.binary_search(name).ok(),
            _ => None,
        };
        Self {
            preferred: listed.iter().filter_map(place).collect(),
            names: Arc::clone(names),
        }
    }

    fn of(&self, subject: &Subject<'_>) -> Option<&str> {
        let own = &subject.caller.as_ref()?.consumer.groups;
        let place = own
            .iter()
            .find(|place| self.preferred.contains(place))
            .or(own.first())?;
        self.names.get(*place).map(String::as_str)
    }
}

impl PlannedKey {
    pub(super) fn new(
        rule: &Rule,
        general: IpPrefixes,
        group_names: &Arc<[String]>,
        (route, upstream): (&str, Option<&str>),
        hasher: &IdentityHasher,
    ) -> Self {
        let fixed = match rule.count_by {
            CountBy::Route => Some(Identity::Route(route)),
            CountBy::Upstream => Some(Identity::Upstream(upstream.unwrap_or_default())),
            CountBy::All => Some(Identity::All),
            _ => None,
        };
        let has = |part| rule.count_by.parts().contains(&part);
        Self {
            route: has(CountBy::Route).then(|| route.into()),
            upstream: upstream.filter(|_| has(CountBy::Upstream)).map(Box::from),
            fixed: fixed.map(|identity| hasher.hash(&identity)),
            prefixes: rule.prefixes(general),
            count_by: rule.count_by.clone(),
            missing: rule.missing,
            groups: (rule.count_by.key_parts().contains(&KeyPart::Group))
                .then(|| Box::new(Groups::new(rule, group_names))),
        }
    }

    pub(super) fn has_path(&self) -> bool {
        self.count_by.parts().contains(&CountBy::Path)
    }

    /// Whether `other`, of the same rule on another route, counts by the same route and upstream names.
    pub(super) fn has_same_names(&self, other: &Self) -> bool {
        self.route == other.route && self.upstream == other.upstream
    }

    /// The key that the request of `subject` counts under.
    #[inline]
    pub(super) fn hash(&self, subject: &Subject<'_>, hasher: &IdentityHasher) -> Result<KeyHash, Lacking> {
        match self.fixed {
            Some(key) => Ok(key),
            None => self.with_identity(subject, |identity| hasher.hash(identity)),
        }
    }

    /// The key of the client's IP address.
    pub(super) fn hash_of_address(&self, subject: &Subject<'_>, hasher: &IdentityHasher) -> KeyHash {
        hasher.hash(&self.prefixes.identity(subject.client))
    }

    /// Shows `read` who the request is counted as. Nothing is copied for that.
    #[inline]
    pub(super) fn with_identity<R>(
        &self,
        subject: &Subject<'_>,
        read: impl FnOnce(&Identity<'_>) -> R,
    ) -> Result<R, Lacking> {
        let CountBy::Combination(combination) = &self.count_by else {
            return Ok(read(
                &self.or_fallback(find(&self.count_by, subject, self), subject)?,
            ));
        };
        let mut identities = [Identity::All; Combination::PARTS_MAX];
        let mut count = 0;
        for (identity, part) in identities.iter_mut().zip(combination.key_parts()) {
            *identity = self.or_fallback(self.find_part(part, subject), subject)?;
            count += 1;
        }
        Ok(match identities.get(..count).unwrap_or_default() {
            [one] => read(one),
            several => read(&Identity::Several(several)),
        })
    }

    /// A group, a certificate and a model are identified by their text, like the headers in which upstreams receive them.
    fn find_part<'s>(&'s self, part: &'s KeyPart, subject: &'s Subject<'_>) -> Result<Identity<'s>, Absent> {
        let name = match part {
            KeyPart::Basic(part) => return find(part, subject, self),
            KeyPart::Group => self.groups.as_ref().and_then(|groups| groups.of(subject)),
            KeyPart::ClientCert => subject.certificate.name.as_deref(),
            KeyPart::Model => subject.model,
        };
        Ok(Identity::Header(name.ok_or(Absent::Missing)?.as_bytes()))
    }

    #[inline]
    fn or_fallback<'s>(
        &self,
        found: Result<Identity<'s>, Absent>,
        subject: &Subject<'_>,
    ) -> Result<Identity<'s>, Lacking> {
        match (found, self.missing) {
            (Ok(identity), _) => Ok(identity),
            (Err(Absent::Missing), Missing::Skip) => Err(Lacking::Skip),
            (Err(_), Missing::Deny) => Err(Lacking::Deny),
            (Err(_), Missing::Ip | Missing::Skip) => Ok(self.prefixes.identity(subject.client)),
        }
    }
}

/// Why a request has nothing to be counted by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Absent {
    Missing,
    /// Several values that differ. Which one an upstream goes by is anybody's guess, so none may give a client a count of
    /// its own.
    Ambiguous,
}

#[inline]
fn find<'s>(
    part: &'s CountBy,
    subject: &'s Subject<'_>,
    key: &'s PlannedKey,
) -> Result<Identity<'s>, Absent> {
    let caller = || subject.caller.as_ref().ok_or(Absent::Missing);
    Ok(match part {
        CountBy::Ip => key.prefixes.identity(subject.client),
        // However the client writes it, and whatever HTTP it speaks.
        CountBy::Header(name) if *name == HOST => Identity::Header(subject.host.as_bytes()),
        CountBy::Header(name) => {
            let lines = subject.headers.get_all(name).iter();
            Identity::Header(sole(lines.map(HeaderValue::as_bytes))?)
        }
        CountBy::Cookie(name) => Identity::Cookie(sole(cookies(subject.headers, name.as_bytes()))?),
        CountBy::Query(name) => Identity::Query(sole(FormText::parameters(subject.query, name))?),
        CountBy::Path => Identity::Path(subject.counted_path),
        CountBy::Method => Identity::Method(subject.method.as_str()),
        CountBy::Route => Identity::Route(key.route.as_deref().unwrap_or(subject.route)),
        CountBy::Upstream => Identity::Upstream(
            key.upstream
                .as_deref()
                .or(subject.upstream)
                .ok_or(Absent::Missing)?,
        ),
        CountBy::Consumer => Identity::Consumer(&caller()?.consumer.name),
        CountBy::Credential => {
            let caller = caller()?;
            let credential = caller.credential().ok_or(Absent::Missing)?;
            Identity::Credential(credential.bytes(), &caller.consumer.name)
        }
        CountBy::Claim(name) => Identity::Claim(caller()?.claim(name).ok_or(Absent::Missing)?),
        // No combination has these, and no request a descriptor.
        CountBy::All | CountBy::Combination(_) | CountBy::Descriptor => Identity::All,
    })
}

/// The one value there is, be it repeated.
#[inline]
fn sole<T: PartialEq>(mut values: impl Iterator<Item = T>) -> Result<T, Absent> {
    let first = values.next().ok_or(Absent::Missing)?;
    if values.all(|other| other == first) {
        Ok(first)
    } else {
        Err(Absent::Ambiguous)
    }
}

/// The values of the cookies called `name`, without quotes around them (RFC 6265 §4.1.1; HTTP/2 may have a line for each,
/// RFC 9113 §8.2.3).
fn cookies<'h>(headers: &'h HeaderMap, name: &'h [u8]) -> impl Iterator<Item = &'h [u8]> {
    let lines = headers.get_all(COOKIE).iter();
    let pairs = lines.flat_map(|line| line.as_bytes().split(|&byte| byte == b';'));
    pairs.filter_map(move |pair| {
        let value = pair.trim_ascii().strip_prefix(name)?.strip_prefix(b"=")?;
        let inner = value
            .strip_prefix(b"\"")
            .and_then(|value| value.strip_suffix(b"\""));
        Some(inner.unwrap_or(value))
    })
}
