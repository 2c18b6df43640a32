//! The settings of the admin API, DNS resolution and hot reload.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use crate::text::format::RedactedSecret;

/// The admin API's listener.
#[derive(Clone, PartialEq, Eq)]
pub struct AdminConfig {
    /// The listen address. Defaults to loopback; any other address requires a token.
    pub listen: SocketAddr,
    /// Bearer token; required on every `/v1/` request when set.
    pub token: Option<String>,
}

impl fmt::Debug for AdminConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdminConfig")
            .field("listen", &self.listen)
            .field("token", &RedactedSecret(self.token.is_some()))
            .finish()
    }
}

/// The DNS resolver settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsConfig {
    /// The name servers. If empty, the system's are used.
    pub servers: Vec<SocketAddr>,
    /// The minimum time between two lookups of a name, regardless of its TTL.
    pub ttl_min: Duration,
    /// The maximum time between two lookups of a name, regardless of its TTL.
    pub ttl_max: Duration,
    /// Whether SRV records provide the ports of servers.
    pub srv: bool,
}

/// The settings for automatic reloads of the configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReloadConfig {
    /// The interval between checks for changed files. With `None`, only SIGHUP triggers a reload.
    pub interval: Option<Duration>,
}
