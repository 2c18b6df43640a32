//! The order in which names and name servers are tried (resolv.conf(5)).
//!
//! The DNS library only exchanges queries with one server. Its own server pool races servers against each other, and stops at a
//! server that fails or refuses.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use hickory_resolver::config::{
    ConnectionConfig, NameServerConfig, ResolveHosts, ResolverConfig, ResolverOpts,
};
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::rr::Name;

use super::cache_bypass::CacheBypassProvider;
use super::system::{ResolvConf, SystemConfig};
use super::{CacheBypassFlags, ResolveError, RetryPolicy};

/// Queries one name server, over TCP if a response does not fit into a datagram.
type Client = hickory_resolver::Resolver<CacheBypassProvider>;

/// Resolves names with one version of the system's files. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Resolver {
    system: Arc<SystemConfig>,
    /// The name servers, or the error from setting them up, which does not affect names in `/etc/hosts`.
    servers: Arc<Result<NameServerClients, String>>,
    /// Whether an address lookup fails unless the name servers prove that there is no address.
    pub(super) needs_proof_of_absence: bool,
}

#[derive(Debug)]
struct NameServerClients {
    clients: Vec<Client>,
    search_domains: Vec<Name>,
    ndots: usize,
    attempts: usize,
}

/// Why a name server returned no records for one name.
pub(super) enum QueryError {
    /// The name has no such records. Other servers are not queried.
    NoRecords,
    /// Like `NoRecords`, but the response may be a referral, or is from a fallback server that may not know the zone.
    UnprovenNoRecords,
    /// One address family has no records, and the query for the other failed. Other servers are not queried.
    OneFamilyFailed(NetError),
    /// The server responded with an error, such as SERVFAIL or REFUSED.
    ErrorResponse(NetError),
    /// The server did not respond, or its response was malformed.
    Unreachable(NetError),
}

impl From<NetError> for QueryError {
    fn from(error: NetError) -> Self {
        match error {
            // RFC 2308, section 2.2: without an SOA record, an empty response can also be a referral.
            NetError::Dns(DnsError::NoRecordsFound(ref found))
                if found.soa.is_none() && !error.is_nx_domain() =>
            {
                Self::UnprovenNoRecords
            }
            _ if error.is_no_records_found() => Self::NoRecords,
            NetError::Dns(_) => Self::ErrorResponse(error),
            _ => Self::Unreachable(error),
        }
    }
}

impl Resolver {
    pub(super) fn new(
        system: &Arc<SystemConfig>,
        servers: &[SocketAddr],
        retry: Option<RetryPolicy>,
        flags: CacheBypassFlags,
    ) -> Self {
        let dns = match servers {
            [] => system.resolv_conf.clone(),
            _ => Ok(ResolvConf {
                servers: servers.to_vec(),
                ..ResolvConf::default()
            }),
        };
        let servers =
            dns.and_then(|dns| NameServerClients::new(dns, retry, flags).map_err(|error| error.to_string()));
        Self {
            system: Arc::clone(system),
            servers: Arc::new(servers),
            needs_proof_of_absence: false,
        }
    }

    /// Makes an address lookup report [`ResolveError::NoRecords`] only if the first name server has proved it, for callers that
    /// then stop using a server.
    #[must_use]
    pub fn with_proof_of_absence(self) -> Self {
        Self {
            needs_proof_of_absence: true,
            ..self
        }
    }

    /// Returns the addresses of an IP literal or of a name in `/etc/hosts`. DNS is never asked for those.
    pub(super) fn static_addresses(&self, name: &str) -> Option<Vec<IpAddr>> {
        let literal = name.parse().ok().map(|address| vec![address]);
        literal.or_else(|| self.system.hosts.addresses(name).map(<[_]>::to_vec))
    }

    /// Runs `query` for each search candidate of `name` until one has records.
    pub(super) async fn query_with_search_domains<'r, T, F>(
        &'r self,
        name: &str,
        needs_proof_of_absence: bool,
        query: impl Fn(&'r Client, Name) -> F,
    ) -> Result<T, ResolveError>
    where
        F: Future<Output = Result<T, QueryError>>,
    {
        let servers = self.servers.as_ref().as_ref();
        let servers = servers
            .map_err(|error| ResolveError::QueryFailed(format!("no DNS server available: {error}")))?;
        // Containers have names with underscores.
        let name =
            Name::from_str_relaxed(name).map_err(|error| ResolveError::QueryFailed(error.to_string()))?;
        let mut clients: Vec<_> = servers.clients.iter().collect();
        let (mut failure, mut skips_domains) = (None, false);
        for candidate in servers.candidate_names(&name) {
            let has_domain = candidate.num_labels() > name.num_labels();
            if has_domain && skips_domains {
                continue;
            }
            let query_candidate = |client| query(client, candidate.clone());
            let error = match query_in_order(&mut clients, servers.attempts, query_candidate).await {
                Ok(found) => return Ok(found),
                Err(QueryError::UnprovenNoRecords) if needs_proof_of_absence => {
                    "no DNS records found, but a name server has failed or is not authoritative".to_owned()
                }
                Err(QueryError::NoRecords | QueryError::UnprovenNoRecords) => continue,
                Err(QueryError::OneFamilyFailed(error) | QueryError::ErrorResponse(error)) => {
                    error.to_string()
                }
                Err(QueryError::Unreachable(error)) => {
                    skips_domains |= has_domain;
                    error.to_string()
                }
            };
            failure.get_or_insert(error);
        }
        Err(failure.map_or(ResolveError::NoRecords, ResolveError::QueryFailed))
    }
}

/// Asks one server after the other until one gives a definite answer. Unreachable servers move to the end of `clients`, so that
/// their timeout delays a search only once.
async fn query_in_order<'r, T, F>(
    clients: &mut Vec<&'r Client>,
    attempts: usize,
    query: impl Fn(&'r Client) -> F,
) -> Result<T, QueryError>
where
    F: Future<Output = Result<T, QueryError>>,
{
    let mut miss = QueryError::NoRecords;
    for client in clients.repeat(attempts) {
        match query(client).await {
            Err(unreachable @ QueryError::Unreachable(_)) => {
                clients.sort_by_key(|other| std::ptr::eq(*other, client));
                if !matches!(miss, QueryError::ErrorResponse(_)) {
                    miss = unreachable;
                }
            }
            Err(rejected @ QueryError::ErrorResponse(_)) => miss = rejected,
            Err(QueryError::NoRecords) if !matches!(miss, QueryError::NoRecords) => {
                return Err(QueryError::UnprovenNoRecords);
            }
            definite => return definite,
        }
    }
    Err(miss)
}

impl NameServerClients {
    fn new(dns: ResolvConf, retry: Option<RetryPolicy>, flags: CacheBypassFlags) -> Result<Self, NetError> {
        let mut options = dns.options;
        if let Some(RetryPolicy { timeout, attempts }) = retry {
            (options.timeout, options.attempts) = (timeout, attempts);
        }
        let clients = dns.servers.iter().map(|server| client(*server, &options, flags));
        Ok(Self {
            clients: clients.collect::<Result<_, _>>()?,
            search_domains: dns.search_domains,
            ndots: options.ndots,
            attempts: options.attempts.max(1),
        })
    }

    /// Returns the fully qualified names to try for `name`, in order.
    fn candidate_names(&self, name: &Name) -> Vec<Name> {
        let mut absolute = name.clone();
        absolute.set_fqdn(true);
        if name.is_fqdn() || name.is_localhost() {
            return vec![absolute];
        }
        let domains = self.search_domains.iter().filter(|it| it.num_labels() > 0);
        let names = domains.filter_map(|domain| name.clone().append_domain(domain).ok());
        let mut names: Vec<_> = names.collect();
        let has_enough_dots = usize::from(name.num_labels()) > self.ndots;
        names.insert(if has_enough_dots { 0 } else { names.len() }, absolute);
        names
    }
}

fn client(server: SocketAddr, options: &ResolverOpts, flags: CacheBypassFlags) -> Result<Client, NetError> {
    let connections = [ConnectionConfig::udp(), ConnectionConfig::tcp()].map(|mut connection| {
        connection.port = server.port();
        connection
    });
    let config =
        ResolverConfig::from_name_servers(vec![NameServerConfig::new(server.ip(), true, connections.into())]);
    let mut options = options.clone();
    options.attempts = 0;
    options.cache_size = 0;
    options.use_hosts_file = ResolveHosts::Never;
    Client::builder_with_config(config, CacheBypassProvider::new(flags))
        .with_options(options)
        .build()
}
