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
use crate::model::counter_names::CounterNames;
use crate::model::extensions::ExtraRouteAndConsumerSettings;
use crate::model::proxy::DownstreamConfig;
use crate::model::routes::route::{RouteConfig, RoutingConfig};
use crate::model::rules::definition::RuleDefinition;
use crate::model::upstreams::upstream::UpstreamConfig;

/// The complete, validated configuration of a node.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// This node's name.
    pub node_id: NodeId,
    /// The listeners for clients. Empty only if an embedding program requested none.
    pub listen: Vec<ListenerConfig>,
    /// The admin API.
    pub admin: AdminConfig,
    /// Membership and transport.
    pub cluster: ClusterConfig,
    /// Counter replication.
    pub sync: SyncConfig,
    /// The settings of bounded mode.
    pub bounded: BoundedConfig,
    /// The rate limit rules, and the settings that they share.
    pub limits: LimitsConfig,
    /// The names of the declared consumer groups.
    pub consumer_groups: Vec<String>,
    /// The consumers that requests can authenticate as. Shared by clones of the configuration.
    pub consumers: Arc<Vec<Consumer>>,
    /// The file that additional consumers were read from.
    pub consumers_file: Option<PathBuf>,
    /// The rate limit service. Its rules are among those of `limits`.
    pub ratelimit: RatelimitConfig,
    /// Name resolution for upstreams.
    pub dns: DnsConfig,
    /// The upstreams. Empty only if no route forwards requests.
    pub upstreams: Vec<UpstreamConfig>,
    /// Options for route matching.
    pub routing: RoutingConfig,
    /// The routes; at least one. Shared by clones of the configuration.
    pub routes: Arc<Vec<RouteConfig>>,
    /// Size limits and timeouts for requests.
    pub proxy: ProxyConfig,
    /// The settings for trusted proxies in front of this node.
    pub downstream: DownstreamConfig,
    /// The access log.
    pub access_log: AccessLogConfig,
    /// Trace export.
    pub tracing: TracingConfig,
    /// Logging.
    pub log: LogConfig,
    /// Automatic configuration reloads.
    pub reload: ReloadConfig,
    /// The Kubernetes controller.
    pub kubernetes: KubernetesConfig,
    /// The isolation between Kubernetes namespaces.
    pub tenancy: TenancyConfig,
    /// The names under which rate limits count the routes and upstreams that are generated from Kubernetes objects.
    pub counter_names: CounterNames,
    /// The newer settings of routes and consumers, which cannot be added to the public `RouteConfig` and `Consumer` structs.
    pub extensions: ExtraRouteAndConsumerSettings,
    /// The files that secrets were read from.
    pub secret_files: Vec<PathBuf>,
    /// Whether the size of the counter table follows the memory budget.
    pub table_size_origin: TableSizeOrigin,
}

impl Config {
    /// Returns the files that each reload reads, other than the configuration file: upstream TLS files, the consumers file,
    /// secret files and the files of rules.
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
            .chain(self.limits.files.addresses.keys().map(PathBuf::from))
            .chain(self.limits.files.templates.keys().map(PathBuf::from))
            .collect()
    }

    /// Returns the name of the header in which trusted proxies send the client's address.
    #[must_use]
    pub fn client_ip_header(&self) -> &str {
        let single = self.downstream.client_ip_header.as_ref();
        single.map_or(self.proxy.client_ip_header.name(), HeaderName::as_str)
    }

    /// Returns the rules for the limiter. These are the configured rules, plus one hidden rule per supported period if the rate
    /// limit service is enabled. The hidden rules count the descriptors whose limit is supplied in the request.
    #[doc(hidden)]
    #[must_use]
    pub fn limiter_rules(&self) -> Vec<Rule> {
        let has_service = self.ratelimit.listen.is_some() || self.ratelimit.insecure;
        let periods = Self::REQUEST_LIMIT_PERIODS;
        let hidden = periods.into_iter().filter(|_| has_service).map(|period| {
            let text = format!("{}/{period}", u32::MAX);
            let window = text.parse().expect("the window is valid");
            let mut rule = Rule::new(format!("{}{period}", Self::REQUEST_LIMIT_PREFIX), [window]);
            rule.count_by = CountBy::Descriptor;
            // These rules cannot use bounded mode, which must divide the limit among the nodes before any request has supplied
            // that limit.
            rule.mode = Some(match self.sync.mode {
                SyncMode::Local => SyncMode::Local,
                _ => SyncMode::Gossip,
            });
            rule
        });
        let configured = self.limits.rules.iter().map(|it| it.rule.clone());
        configured.chain(hidden).collect()
    }

    /// Returns the rule or tier called `name`.
    #[must_use]
    pub fn rule(&self, name: &str) -> Option<&RuleDefinition> {
        self.limits.rules.iter().find(|rule| rule.name == name)
    }

    /// Returns whether any rule starts in bounded mode.
    #[must_use]
    pub fn has_bounded_rules(&self) -> bool {
        let mut rules = self.limits.rules.iter();
        rules.any(|rule| rule.mode.unwrap_or(self.sync.mode) == SyncMode::Bounded)
    }

    /// Returns whether any rule starts in a mode that shares its counters with peers.
    #[must_use]
    pub fn has_replicated_rules(&self) -> bool {
        let mut rules = self.limits.rules.iter();
        rules.any(|rule| rule.mode.unwrap_or(self.sync.mode) != SyncMode::Local)
    }
}
