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

pub mod client_ip;
pub mod document;
pub mod path;
pub mod yaml;
mod arguments;
mod beside;
mod bounded;
mod check;
mod clients;
mod consumers;
mod counter_names;
mod descriptors;
mod error;
mod extensions;
mod file;
mod identity;
mod json;
mod key_path;
mod layer;
mod live;
#[doc(hidden)]
pub mod maxima;
mod read;
mod reference;
mod restart;
mod routes;
mod rules;
mod scalars;
mod secrets;
mod settings;
mod suggestions;
mod syntax;
mod table_size;
#[cfg(test)]
mod tests;
mod timeouts;
mod traffic;
mod upstreams;
mod warnings;
mod yaml_errors;

use std::borrow::Borrow;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use weir_auth::Consumer;
use weir_rules::NodeId;

pub use arguments::{Argument, ArgumentValues, arguments};
pub use bounded::LONG_WINDOW;
pub use check::Surroundings;
pub use clients::{ClientIpHeader, DownstreamConfig};
pub use consumers::CONSUMERS_FILE_BYTES_MAX;
#[doc(hidden)]
pub use counter_names::CounterNames;
pub use descriptors::{DescriptorConfig, DescriptorLimit, DescriptorOptions, DomainConfig};
pub use error::{At, ConfigError, ConfigErrors, Origin, Report, did_you_mean, nearest};
#[doc(hidden)]
pub use extensions::Extensions;
#[cfg(test)]
pub(crate) use file::BOUNDS;
pub use file::{Bounds, Document, FILE_BYTES_MAX, parse, parse_documents};
pub use identity::has_other_identities;
pub use key_path::{KeyPath, Step};
pub use layer::{Entry, Layer, Node, Value};
pub use weir_auth::pem::PemSource;
pub use reference::{json_schema, rule_object_schema, rule_of_object};
#[doc(hidden)]
pub use routes::refused_header;
pub use routes::{
    AgentPattern, BasicAuth, Changes, Circumstances, CorrelationId, CorsConfig, ExternalAuth, FixedResponse,
    Forward, HeaderChanges, HeaderMatch, HostMatch, IdGenerator, IpRestriction, Mirror, OriginMatch, Origins,
    PartAction, PathChange, PathMatch, Pattern, PatternError, QueryChanges, QueryMatch, Redirect,
    Replacement, ResponseChanges, RouteAction, RouteConfig, RouteMatch, RoutePart, RouteTerms, RoutingConfig,
    SessionCookie, Template, UpstreamHost, UrlScheme, UserAgents, ValueMatch,
};
pub use routes::{CredentialType, LlmConfig, QuotaOmission, QuotaRule, literal_prefix, plain_beginning};
#[doc(hidden)]
pub use rules::{
    Barred, Candidate, Facts, Lacking, RuleDefinition, RuleMatch, Selected, Selector, headers_of_clients,
    headers_of_rule, select,
};
pub use scalars::shown;
#[doc(hidden)]
pub use secrets::SecretSources;
pub use settings::access_log::{AccessLogConfig, AccessLogFormat, AccessLogPath};
pub use settings::admin::AdminConfig;
pub use settings::bounded::BoundedConfig;
pub use settings::cluster::ClusterConfig;
pub use settings::dns::DnsConfig;
pub use settings::kubernetes::{GatewayServiceConfig, KubernetesConfig, TenancyConfig};
pub use settings::limits::LimitsConfig;
pub use settings::listeners::{
    CertificateConfig, ClientAuth, ClientAuthConfig, ListenerConfig, TlsConfig, TlsVersion, clash,
};
pub use settings::log::LogConfig;
pub use settings::proxy::{HeaderCase, ProxyConfig};
pub use settings::ratelimit::RatelimitConfig;
pub use settings::reload::ReloadConfig;
pub use settings::snapshot::{KEPT_WINDOW_MIN, SnapshotConfig};
pub use settings::sync::SyncConfig;
pub use settings::tracing::TracingConfig;
pub use table_size::TableSizeOrigin;
pub use upstreams::{
    Balance, EjectionConfig, HashBy, HealthConfig, NoBalance, RetryConfig, StatusRange, Target,
    UpstreamConfig, UpstreamProtocol, UpstreamTls,
};
pub use weir_rules::WithoutShare;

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
        check::resolve(layer.borrow(), surroundings)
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
