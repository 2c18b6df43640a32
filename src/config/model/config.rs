//! The root of the validated configuration.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use http::HeaderName;
use weir_auth::Consumer;
use weir_rules::{CountBy, NodeId, Rule, SyncMode};

use super::kubernetes::{KubernetesConfig, TenancyConfig};
use super::limits::{LimitsConfig, TableSizeOrigin};
use super::listeners::ListenerConfig;
use super::observability::{AccessLogConfig, LogConfig, TracingConfig};
use super::proxy::ProxyConfig;
use super::ratelimit::RatelimitConfig;
use super::replication::{BoundedConfig, ClusterConfig, SyncConfig};
use super::server::{AdminConfig, DnsConfig, ReloadConfig};
use crate::PemSource;
#[doc(hidden)]
use crate::model::counter_names::CounterNames;
#[doc(hidden)]
use crate::model::extensions::Extensions;
use crate::model::proxy::DownstreamConfig;
use crate::model::routes::route::{RouteConfig, RoutingConfig};
use crate::model::rules::definition::RuleDefinition;
use crate::model::upstreams::upstream::UpstreamConfig;

/// Everything a node needs to know, checked: holding one means it is valid.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// This node's name.
    pub node_id: NodeId,
    /// Where clients connect. Empty only where a program asked for that.
    pub listen: Vec<ListenerConfig>,
    /// The admin API.
    pub admin: AdminConfig,
    /// Membership and transport.
    pub cluster: ClusterConfig,
    /// How counters are shared.
    pub sync: SyncConfig,
    /// How the bounded mode behaves.
    pub bounded: BoundedConfig,
    /// The rules and the bounds of counting.
    pub limits: LimitsConfig,
    /// The names of groups, if they are declared.
    pub consumer_groups: Vec<String>,
    /// Whom requests can prove to be from. Clones of the configuration share them.
    pub consumers: Arc<Vec<Consumer>>,
    /// The file that more of them were read from.
    pub consumers_file: Option<PathBuf>,
    /// The rate limit service. Its rules are among those of `limits`.
    pub ratelimit: RatelimitConfig,
    /// How names of upstreams are looked up.
    pub dns: DnsConfig,
    /// Where requests may go; at least one unless every route answers by itself.
    pub upstreams: Vec<UpstreamConfig>,
    /// How requests are compared with routes.
    pub routing: RoutingConfig,
    /// Which requests go where; at least one. Clones of the configuration share them.
    pub routes: Arc<Vec<RouteConfig>>,
    /// Bounds and timeouts of the request path.
    pub proxy: ProxyConfig,
    /// How trusted proxies describe their requests.
    pub downstream: DownstreamConfig,
    /// What is written of each request.
    pub access_log: AccessLogConfig,
    /// Where traces go.
    pub tracing: TracingConfig,
    /// Logging.
    pub log: LogConfig,
    /// When it is read anew.
    pub reload: ReloadConfig,
    /// What is taken from Kubernetes.
    pub kubernetes: KubernetesConfig,
    /// What Kubernetes namespaces may share.
    pub tenancy: TenancyConfig,
    /// The routes and upstreams from Kubernetes that are counted as one.
    pub counter_names: CounterNames,
    /// The settings of routes and consumers that their released types have no field for.
    pub extensions: Extensions,
    /// The files that secrets were read from.
    pub secret_files: Vec<PathBuf>,
    /// Whether the size of the counter table follows the memory budget.
    pub table_size_origin: TableSizeOrigin,
}

impl Config {
    /// The files beside its own that a configuration may be refused for, or is made of: those of TLS to upstreams, and that
    /// of consumers.
    #[must_use]
    pub fn files_read_at_reload(&self) -> Vec<PathBuf> {
        let sections = self.upstreams.iter().map(|upstream| &upstream.tls);
        let files = sections.flat_map(|tls| [&tls.ca_file, &tls.certificate, &tls.key]);
        files
            .chain([&self.consumers_file])
            .filter_map(|file| file.as_deref())
            .filter(|file| matches!(PemSource::from(*file), PemSource::File(_)))
            .map(Path::to_owned)
            .chain(self.secret_files.iter().cloned())
            .collect()
    }
}

impl Config {
    /// Returns the name of the header in which trusted proxies send the client's address.
    #[must_use]
    pub fn client_ip_header(&self) -> &str {
        let single = self.downstream.address_header.as_ref();
        single.map_or(self.proxy.client_ip_header.name(), HeaderName::as_str)
    }
}

impl Config {
    /// Returns the configured rules. A node with the rate limit service also gets one hidden rule for each of these
    /// periods, which counts descriptors whose limit comes with the request.
    #[doc(hidden)]
    #[must_use]
    pub fn limiter_rules(&self) -> Vec<Rule> {
        let has_service = self.ratelimit.listen.is_some() || self.ratelimit.insecure;
        let periods = Self::REQUEST_LIMIT_PERIODS;
        let hidden = periods.into_iter().filter(|_| has_service).map(|period| {
            let window = format!("{}/{period}", u32::MAX)
                .parse()
                .expect("the window is valid");
            let mut rule = Rule::new(format!("{}{period}", Self::REQUEST_LIMIT_PREFIX), [window]);
            rule.count_by = CountBy::Descriptor;
            // Tokens are shared out before any request states its limit.
            rule.mode = Some(match self.sync.mode {
                SyncMode::Local => SyncMode::Local,
                _ => SyncMode::Gossip,
            });
            rule
        });
        let configured = self.limits.rules.iter().map(|it| it.rule.clone());
        configured.chain(hidden).collect()
    }
}

impl Config {
    /// Returns the rule or tier called `name`.
    #[must_use]
    pub fn rule(&self, name: &str) -> Option<&RuleDefinition> {
        self.limits.rules.iter().find(|rule| rule.name == name)
    }
}

impl Config {
    /// Whether some rule is bounded from the start.
    #[must_use]
    pub fn is_bounded(&self) -> bool {
        let mut rules = self.limits.rules.iter();
        rules.any(|rule| rule.mode.unwrap_or(self.sync.mode) == SyncMode::Bounded)
    }

    /// Whether some rule counts with the peers from the start.
    #[must_use]
    pub fn shares_counters(&self) -> bool {
        let mut rules = self.limits.rules.iter();
        rules.any(|rule| rule.mode.unwrap_or(self.sync.mode) != SyncMode::Local)
    }
}
