//! Parses and validates the configuration, and recognizes the paths and credentials of requests.
//!
//! This crate does no I/O: it takes text, and returns a configuration or all errors at once. Start at [`config`], which merges the file,
//! the environment and the flags.
//!
//! - [`path`] normalizes request paths for routes, limits and upstreams.
//! - [`client_ip`] determines the client address behind trusted proxies.
//! - [`consumers`] authenticates requests.
//! - [`document`] builds a configuration in code.
//! - [`yaml`] bounds the size, depth and aliases of YAML input.
//!
//! Without the Cargo feature `gateway`, the same configurations are accepted, but password hashes, JWT keys and log filters are not
//! parsed, and no password or token can be verified.

#![cfg_attr(
    not(feature = "gateway"),
    allow(
        dead_code,
        unused_imports,
        reason = "helpers of the modules that are left out"
    )
)]

mod model;
mod operations;
mod sections;
mod schema;
mod load;
pub mod request;
mod text;
mod diagnostics;
pub mod document;
pub mod yaml;
#[doc(hidden)]
pub mod maxima;
mod reference;
#[cfg(test)]
mod tests;
mod warnings;

use std::borrow::Borrow;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use weir_auth::Consumer;
use weir_rules::NodeId;

pub use diagnostics::error::{At, ConfigError, ConfigErrors, Origin, Report, did_you_mean, nearest};
pub use diagnostics::key_path::{KeyPath, Step};
pub use load::arguments::{Argument, ArgumentValues, arguments};
pub use load::consumers_file::CONSUMERS_FILE_BYTES_MAX;
pub use load::layer::{Entry, Layer, Node, Value};
pub use load::resolve::Surroundings;
pub use load::yaml_parser::{Document, FILE_BYTES_MAX, parse, parse_documents};
pub use model::proxy::{ClientIpHeader, DownstreamConfig};
pub use model::routes::changes::{Changes, HeaderChanges, QueryChanges, ResponseChanges};
pub use model::routes::pattern::{Pattern, PatternError, Replacement, literal_prefix, plain_beginning};
pub use model::routes::policies::{CorrelationId, CorsConfig, IdGenerator, IpRestriction, OriginMatch, Origins, RouteTerms};
pub use model::routes::route::{FixedResponse, Forward, HeaderMatch, HostMatch, Mirror, PartAction, PathChange, PathMatch, QueryMatch, Redirect, RouteAction, RouteConfig, RouteMatch, RoutePart, RoutingConfig, UpstreamHost, UrlScheme, ValueMatch};
pub use model::routes::template::{Circumstances, Template};
pub use model::routes::user_agents::{AgentPattern, UserAgents};
pub use model::upstreams::load_balancing::{Balance, HashBy, NoBalance};
pub use model::upstreams::upstream::{EjectionConfig, HealthConfig, RetryConfig, StatusRange, Target, UpstreamConfig, UpstreamProtocol, UpstreamTls};
pub use operations::cluster_digest::has_other_identities;
pub use operations::quota::{CredentialType, QuotaOmission, QuotaRule};
pub use operations::table_size::TableSizeOrigin;
pub use reference::json_schema::json_schema;
pub use reference::rule_object::{rule_object_schema, rule_of_object};
pub use sections::limiter::descriptors::{DescriptorConfig, DescriptorLimit, DescriptorOptions, DomainConfig};
pub use sections::limiter::limits::LimitsConfig;
pub use sections::limiter::ratelimit::RatelimitConfig;
pub use sections::limiter::snapshot::{KEPT_WINDOW_MIN, SnapshotConfig};
pub use sections::observability::access_log::{AccessLogConfig, AccessLogFormat, AccessLogPath};
pub use sections::observability::log::LogConfig;
pub use sections::observability::tracing::TracingConfig;
pub use sections::replication::bounded::BoundedConfig;
pub use sections::replication::cluster::ClusterConfig;
pub use sections::replication::sync::SyncConfig;
pub use sections::routes::basic_auth::BasicAuth;
pub use sections::routes::external_auth::ExternalAuth;
pub use sections::routes::llm::LlmConfig;
pub use sections::routes::session_cookie::SessionCookie;
pub use sections::rules::bounded_mode::LONG_WINDOW;
pub use sections::server::admin::AdminConfig;
pub use sections::server::dns::DnsConfig;
pub use sections::server::kubernetes::{GatewayServiceConfig, KubernetesConfig, TenancyConfig};
pub use sections::server::listeners::{CertificateConfig, ClientAuth, ClientAuthConfig, ListenerConfig, TlsConfig, TlsVersion, clash};
pub use sections::server::proxy::{HeaderCase, ProxyConfig};
pub use sections::server::reload::ReloadConfig;
pub use text::scalars::shown;
pub use weir_auth::pem::PemSource;
pub use weir_rules::WithoutShare;
pub use yaml::Bounds;
#[doc(hidden)]
pub use model::counter_names::CounterNames;
#[doc(hidden)]
pub use model::extensions::Extensions;
#[cfg(test)]
pub(crate) use load::yaml_parser::BOUNDS;
#[doc(hidden)]
pub use sections::routes::values::refused_header;
#[doc(hidden)]
pub use model::rules::definition::RuleDefinition;
#[doc(hidden)]
pub use model::rules::headers::{headers_of_clients, headers_of_rule};
#[doc(hidden)]
pub use model::rules::selection::{Barred, Candidate, Facts, Lacking, RuleMatch, Selected, select};
#[doc(hidden)]
pub use model::rules::selector::Selector;
#[doc(hidden)]
pub use load::secrets::SecretSources;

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
    /// Reads and checks what the merged layers say.
    ///
    /// # Errors
    /// Everything that is wrong, not only the first: unknown keys, values out of range, names that do
    /// not exist, settings that contradict one another.
    pub fn resolve(layer: impl Borrow<Layer>, surroundings: &Surroundings) -> Result<Self, ConfigErrors> {
        load::resolve::resolve(layer.borrow(), surroundings)
    }

    /// Reads and checks one YAML document by itself. `name` is what errors call the file.
    ///
    /// # Errors
    /// As [`Config::resolve`] and [`Layer::from_yaml`].
    pub fn from_yaml(name: &str, text: &str) -> Result<Self, ConfigErrors> {
        Self::resolve(Layer::from_yaml(name, text)?, &Surroundings::default())
    }
}

/// Stands for an optional secret where it would be printed.
struct Redacted(bool);

impl fmt::Debug for Redacted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0 { "(redacted)" } else { "None" })
    }
}
