//! The options and results of a lookup, which do not depend on the Cargo feature `dns`.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use thiserror::Error;

/// Overrides the `timeout` and `attempts` options of `/etc/resolv.conf`.
#[derive(Clone, Copy, Debug)]
pub struct RetryPolicy {
    /// The timeout of each query to one name server.
    pub timeout: Duration,
    /// The number of rounds through all name servers.
    pub attempts: usize,
}

/// The DNSSEC flags of a DNS query. All combinations get the same response, but caches store them separately.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct CacheBypassFlags {
    pub(super) dnssec_ok: bool,
    pub(super) checking_disabled: bool,
}

impl CacheBypassFlags {
    /// All flag combinations, starting with the default. Each variant without the DO (DNSSEC OK) flag precedes the variant with
    /// it. Some CoreDNS versions use a cached DO response for a query without DO, but never the reverse.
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
    /// The resolved addresses. Never empty.
    pub addresses: Vec<IpAddr>,
    /// The time to live. Zero for `/etc/hosts`, which can change at any time.
    pub ttl: Duration,
    /// The error if the query for one address family failed, in which case that family's previous addresses were retained.
    pub error: Option<String>,
}

/// Why a lookup returned no address.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ResolveError {
    /// The name does not exist, or has no records of the requested type. The two cases are combined because name servers may
    /// report either for a name that is about to be created.
    #[error("no DNS records found")]
    NoRecords,
    /// No name server gave a definite answer.
    #[error("{0}")]
    QueryFailed(String),
}

/// The result of an SRV lookup.
#[derive(Debug)]
pub struct SrvTargets {
    /// The SRV targets that have addresses. The list is empty if no target has an address. It is also empty, with `error`
    /// unset, if the records declare the service unavailable (the target `.`).
    pub targets: Vec<SrvTarget>,
    /// The hosts of the records for which DNS reports no address. Those with previous addresses are also in `targets`.
    pub missing_hosts: Vec<String>,
    /// The shortest time to live of the records and their addresses.
    pub ttl: Duration,
    /// The error if the lookup of a target failed or was empty, in which case its previous addresses were retained.
    pub error: Option<ResolveError>,
}

/// One SRV record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SrvTarget {
    /// The target's host name, in lowercase.
    pub host: String,
    /// The target's addresses, with the record's port. Never empty.
    pub addresses: Vec<SocketAddr>,
    /// The SRV priority. Lower values are preferred.
    pub priority: u16,
    /// The relative share among targets of the same priority.
    pub weight: u16,
}
