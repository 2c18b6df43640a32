//! The options and results of a lookup, which do not depend on the Cargo feature `dns`.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use thiserror::Error;

/// Overrides the `timeout` and `attempts` options of `/etc/resolv.conf`.
#[derive(Clone, Copy, Debug)]
pub struct RetryPolicy {
    /// For each query to one name server.
    pub timeout: Duration,
    /// Rounds through all name servers.
    pub attempts: usize,
}

/// A variant of a DNS query. All variants have the same answer, but caches store them separately.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct CacheBypassFlags {
    pub(super) dnssec_ok: bool,
    pub(super) checking_disabled: bool,
}

impl CacheBypassFlags {
    /// All of them, the usual one first. Some versions of CoreDNS answer a question without DO by what they know from one
    /// with it, but never the other way round: so the one without comes first.
    pub const ALL: [Self; 4] = [
        Self::new(false, false),
        Self::new(true, false),
        Self::new(false, true),
        Self::new(true, true),
    ];

    const fn new(dnssec_ok: bool, checking_disabled: bool) -> Self {
        Self {
            dnssec_ok,
            checking_disabled,
        }
    }
}

/// The result of an address lookup.
#[derive(Debug)]
pub struct ResolvedAddresses {
    /// At least one.
    pub addresses: Vec<IpAddr>,
    /// The time to live. Zero for `/etc/hosts`, which can change at any time.
    pub ttl: Duration,
    /// Set if the query for one address family failed, so that its previous addresses were kept.
    pub error: Option<String>,
}

/// Why a lookup returned no address.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ResolveError {
    /// The name does not exist, or has no such records. Servers differ in which they report for a name that is about to appear.
    #[error("no DNS records found")]
    NoRecords,
    /// No name server gave a definite answer.
    #[error("{0}")]
    Failed(String),
}

/// The servers of a service.
#[derive(Debug)]
pub struct SrvTargets {
    /// Empty if no target has an address or, without `error`, if the service is declared unavailable (the target `.`).
    pub targets: Vec<SrvTarget>,
    /// The shortest time to live of the records and their addresses.
    pub ttl: Duration,
    /// Set if the lookup of a target failed or was empty, so that its previous addresses were kept.
    pub error: Option<ResolveError>,
}

/// One SRV record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SrvTarget {
    /// In lowercase.
    pub host: String,
    /// At least one, with the record's port.
    pub addresses: Vec<SocketAddr>,
    /// Lower values are preferred.
    pub priority: u16,
    /// The relative share among targets of the same priority.
    pub weight: u16,
}
