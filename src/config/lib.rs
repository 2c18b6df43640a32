//! Parses and validates the configuration. Does no I/O: it takes text, and returns a [`Config`] or all errors at once, each with
//! its position.
//!
//! - `model`: the validated configuration.
//! - `load`: the file, environment variables, flags and secrets, merged in layers.
//! - `tree`: unvalidated values with their positions.
//! - `schema`: the types that declare a setting, and the section reader.
//! - `sections`: the declaration, reader and JSON form of every setting.
//! - `operations`: serialization, digests, merging and other work on a whole configuration.
//! - `warnings`: settings that are valid but ineffective.
//! - `reference`: the generated JSON Schema and documentation tables.
//! - `diagnostics`: errors and their positions.
//! - `text`: parsers and formatters of single values.
//! - `maxima`: the largest supported configuration.
//! - `yaml`: bounds on the size, depth and aliases of YAML input.
//! - `document`: builds a configuration in code.
//! - `request`: path normalization, route matching and client IP resolution.
//!
//! [`Layer::from_yaml`] parses a file, and [`Layer::set`] adds a flag or variable. [`Layer::over`] merges them: flags override
//! the environment, which overrides the file. [`Config::resolve`] reads the typed values and validates them.
//!
//! Without the Cargo feature `gateway`, the same configurations are accepted, but password hashes, JWT keys and log filters are
//! not parsed.

#![cfg_attr(
    not(feature = "gateway"),
    allow(
        dead_code,
        unused_imports,
        reason = "helpers of the modules that are left out"
    )
)]

mod diagnostics;
pub mod document;
mod load;
#[doc(hidden)]
pub mod maxima;
mod model;
mod operations;
mod reference;
pub mod request;
mod schema;
mod sections;
#[cfg(test)]
mod tests;
mod text;
mod tree;
mod warnings;
pub mod yaml;

pub use diagnostics::error::{
    ConfigError, ConfigErrors, ErrorCollector, Location, Origin, closest_name, did_you_mean,
};
pub use diagnostics::key_path::{KeyPath, PathStep};
pub use load::arguments::{Argument, ArgumentValues, arguments};
pub use load::consumers_file::CONSUMERS_FILE_BYTES_MAX;
pub use load::layer::Layer;
pub use load::yaml_parser::{Document, FILE_BYTES_MAX, parse, parse_documents};
pub use model::config::Config;
pub use model::kubernetes::{GatewayServiceConfig, KubernetesConfig, TenancyConfig};
pub use model::limits::{LimitsConfig, RuleFiles, SNAPSHOT_WINDOW_MIN, SnapshotConfig, TableSizeOrigin};
pub use model::listeners::{
    CertificateConfig, ClientAuth, ClientAuthConfig, ListenerConfig, TlsConfig, TlsVersion,
    addresses_conflict,
};
pub use model::observability::{AccessLogConfig, AccessLogFormat, AccessLogPath, LogConfig, TracingConfig};
pub use model::proxy::{ClientIpHeader, DownstreamConfig, HeaderCase, ProxyConfig};
pub use model::ratelimit::{
    DescriptorConfig, DescriptorLimit, DescriptorOptions, DomainConfig, RatelimitConfig,
};
pub use model::replication::{BoundedConfig, ClusterConfig, SyncConfig};
pub use model::routes::basic_auth::BasicAuth;
pub use model::routes::changes::{Changes, HeaderChanges, QueryChanges, ResponseChanges};
pub use model::routes::external_auth::{AuthCacheConfig, ExternalAuth};
pub use model::routes::llm::LlmConfig;
pub use model::routes::pattern::{Pattern, PatternError, Replacement, literal_prefix, required_prefix};
pub use model::routes::policies::{
    CorrelationId, CorsConfig, IdGenerator, IpRestriction, OriginMatch, Origins, RoutePolicies, SessionCookie,
};
pub use model::routes::route::{
    FixedResponse, Forward, HeaderMatch, HostMatch, Mirror, PathChange, PathMatch, QueryMatch, Redirect,
    RouteAction, RouteConfig, RouteMatch, RoutingConfig, SplitAction, UpstreamHost, UrlScheme, ValueMatch,
    WeightedAction,
};
pub use model::routes::template::{Template, TemplateContext};
pub use model::routes::user_agents::{AgentPattern, UserAgents};
pub use model::server::{AdminConfig, DnsConfig, ReloadConfig};
pub use model::surroundings::HostInfo;
pub use model::upstreams::load_balancing::{Balance, HashBy, InvalidBalance};
pub use model::upstreams::upstream::{
    EjectionConfig, HealthConfig, RetryConfig, StatusRange, Target, UpstreamConfig, UpstreamProtocol,
    UpstreamTls,
};
pub use operations::access_digest::AccessDigest;
pub use operations::cluster_digest::identity_keys_differ;
pub use operations::quota::{CredentialType, QuotaOmissionReason, QuotaRule};
pub use operations::rule_changes::RuleChange;
pub use reference::json_schema::json_schema;
pub use reference::rule_object::{
    route_from_object, route_object_properties, rule_from_object, rule_object_schema,
};
pub use sections::rules::bounded_mode::LONG_WINDOW_THRESHOLD;
pub use text::scalars::sanitize_for_message;
pub use tree::{MapEntry, Node, Value};
pub use weir_auth::pem::PemSource;
pub use weir_rules::NoSharePolicy;
pub use yaml::Bounds;

#[doc(hidden)]
pub use load::secrets::SecretSources;
#[doc(hidden)]
pub use model::counter_names::CounterNames;
#[doc(hidden)]
pub use model::extensions::ExtraRouteAndConsumerSettings;
#[doc(hidden)]
pub use model::rules::address_file::AddressFile;
#[doc(hidden)]
pub use model::rules::definition::RuleDefinition;
#[doc(hidden)]
pub use model::rules::headers::{rule_headers, selector_headers};
#[doc(hidden)]
pub use model::rules::selection::{
    ClientAttributes, DenyReason, OnMissingKey, RuleMatch, RuleSelection, SelectableRule,
    for_each_applicable_rule,
};
#[doc(hidden)]
pub use model::rules::selector::RuleSelector;
#[doc(hidden)]
pub use model::rules::template::{Placeholder, ResponseTemplate, ResponseTemplates};
#[doc(hidden)]
#[doc(hidden)]
pub use sections::routes::values::header_change_error;
