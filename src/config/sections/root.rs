//! Declares the top-level keys of the configuration.

use serde_json::json;

use super::consumers::consumer as consumer_list;
use super::consumers::settings::CONSUMERS;
use super::limiter::limits::LIMITS;
use super::limiter::ratelimit::RATELIMIT;
use super::observability::access_log::ACCESS_LOG;
use super::observability::log::LOG;
use super::observability::tracing::TRACING;
use super::replication::bounded::BOUNDED;
use super::replication::cluster::CLUSTER;
use super::replication::sync::SYNC;
use super::routes::policy_settings::TERMS;
use super::routes::settings::{ROUTE, ROUTING};
use super::rules::settings::RULE;
use super::server::admin::ADMIN;
use super::server::dns::DNS;
use super::server::kubernetes::KUBERNETES;
use super::server::listeners::LISTEN;
use super::server::node_id::NODE_ID;
use super::server::proxy::PROXY;
use super::server::reload::RELOAD;
use super::upstreams::settings::UPSTREAM;
use crate::model::upstreams::upstream::UpstreamConfig;
use crate::schema::forms::{CONSUMER, FILE};
use crate::schema::setting::{Settings, key, section};
use crate::schema::values::Values::{Keys, List, ListOfKeys, Text};

/// The whole of a file.
pub(crate) static ROOT: Settings = section(
    "weir",
    &[
        NODE_ID.key,
        LISTEN.key,
        key("admin", Keys(&ADMIN))
            .means("Admin API, health probes and Prometheus metrics.")
            .until_restart(),
        key("cluster", Keys(&CLUSTER))
            .means("Cluster membership, peer discovery and gossip encryption.")
            .until_restart(),
        key("sync", Keys(&SYNC))
            .means("Counter replication between nodes.")
            .until_restart(),
        key("bounded", Keys(&BOUNDED))
            .means("Settings for `bounded` mode.")
            .until_restart(),
        key("limits", Keys(&LIMITS)).means("Settings shared by all rate limit rules."),
        key("rules", ListOfKeys(&RULE))
            .means("Rate limit rules. A request must pass every rule that applies.")
            .value(|config| super::rules::json::all_to_json(&config.limits.rules)),
        key("consumers", ListOfKeys(&CONSUMERS))
            .means("API consumers and their credentials.")
            .value(|config| consumer_list::all_to_json(&config.consumers, &config.extensions.key_expiries)),
        key("consumers_file", Text(&FILE))
            .means(
                "Additional file with a `consumers` list, up to 32 MiB. At most 100,000 consumers in total.",
            )
            .value(|config| json!(config.consumers_file)),
        key("consumer_groups", List(&Text(&CONSUMER)))
            .means("Declared groups, which may be empty. If set, undeclared groups are errors.")
            .or_else("groups of all consumers")
            .value(|config| json!(Some(&config.consumer_groups).filter(|groups| !groups.is_empty()))),
        key("ratelimit", Keys(&RATELIMIT)).means("Rate limit service for Envoy, nginx and other proxies."),
        key("dns", Keys(&DNS)).means("DNS resolution of upstream targets."),
        key("upstreams", ListOfKeys(&UPSTREAM))
            .means("Upstream services (backends).")
            .flag("--upstream", "URL")
            .help("Upstream server, as `http://HOST[:PORT][/PATH]`; repeat for round-robin load balancing")
            .value(|config| config.upstreams.iter().map(UpstreamConfig::to_json).collect()),
        key("routing", Keys(&ROUTING))
            .means("Path handling for route matching.")
            .value(|config| config.routing.to_json()),
        key("routes", ListOfKeys(&ROUTE))
            .means("Routes. If omitted, all requests go to the only upstream.")
            .value(|config| {
                config
                    .routes
                    .iter()
                    .map(|route| config.extensions.route_to_json(route))
                    .collect()
            }),
        key("all_routes", Keys(&TERMS)).means("Defaults for all routes."),
        key("proxy", Keys(&PROXY)).means("Proxy resource limits and timeouts."),
        key("access_log", Keys(&ACCESS_LOG)).means("Access logging."),
        key("tracing", Keys(&TRACING))
            .means("OpenTelemetry tracing.")
            .until_restart(),
        key("log", Keys(&LOG)).means("Process logging."),
        key("reload", Keys(&RELOAD)).means("Hot reload of the configuration file."),
        key("kubernetes", Keys(&KUBERNETES))
            .means("Kubernetes Gateway API and Ingress controller.")
            .until_restart(),
    ],
);
