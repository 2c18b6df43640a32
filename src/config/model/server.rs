//! The settings of the admin API, DNS resolution and hot reload.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use crate::text::format::Redacted;

/// The admin API's listener.
#[derive(Clone, PartialEq, Eq)]
pub struct AdminConfig {
    /// Loopback by default; any other address needs a token.
    pub listen: SocketAddr,
    /// Bearer token; required on every `/v1/` request when set.
    pub token: Option<String>,
}

impl fmt::Debug for AdminConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdminConfig")
            .field("listen", &self.listen)
            .field("token", &Redacted(self.token.is_some()))
            .finish()
    }
}

/// How names are looked up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsConfig {
    /// Name servers; empty: the system's.
    pub servers: Vec<SocketAddr>,
    /// Shortest time between two lookups of a name, whatever its TTL.
    pub ttl_min: Duration,
    /// Longest.
    pub ttl_max: Duration,
    /// Whether SRV records say at which ports servers are.
    pub srv: bool,
}

/// When a node reads its configuration anew by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReloadConfig {
    /// How often it looks whether files have changed; `None`: never, only at SIGHUP.
    pub interval: Option<Duration>,
}
