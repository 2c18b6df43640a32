//! The section `dns`: resolution of upstream names.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::json;

use crate::diagnostics::error::{ErrorCollector, Location};
use crate::model::server::DnsConfig;
use crate::schema::forms::ADDRESS;
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{Boolean, Duration as Between, List, Text};
use crate::text::format::text;
use crate::text::scalars::parse_socket_addr;

impl DnsConfig {
    /// Reports an error if `ttl_min` is greater than `ttl_max`.
    pub(crate) fn check(&self, at: &Location, report: &ErrorCollector) {
        if self.ttl_min > self.ttl_max {
            let problem = "`ttl_min` is greater than `ttl_max`";
            report.error(&at.child("dns"), problem, "lower `ttl_min` or raise `ttl_max`");
        }
    }
}

static SERVERS: Setting<SocketAddr> = key("servers", List(&Text(&ADDRESS)))
    .doc("DNS servers.")
    .default_doc("system resolvers")
    .to_json(|config| json!(config.dns.servers))
    .parse_with(parse_socket_addr);

static TTL_MIN: Setting<Duration> = key("ttl_min", Between("100ms", "1day"))
    .doc("Minimum DNS refresh interval.")
    // Limits the load on DNS servers when a record has a TTL of 0.
    .default("5s")
    .to_json(|config| text(config.dns.ttl_min).into())
    .into_typed_setting();

static TTL_MAX: Setting<Duration> = key("ttl_max", Between("100ms", "1day"))
    .doc("Maximum DNS refresh interval.")
    // A long TTL must not keep the old address of a moved server in use for a day.
    .default("5m")
    .to_json(|config| text(config.dns.ttl_max).into())
    .into_typed_setting();

static SRV: Setting<bool> = key("srv", Boolean)
    .doc("Use addresses and ports from SRV records, if present.")
    .default("false")
    .to_json(|config| json!(config.dns.srv))
    .into_typed_setting();

pub(crate) static DNS: Settings = section("dns", &[SERVERS.key, TTL_MIN.key, TTL_MAX.key, SRV.key]);

/// Reads the `dns` section.
pub(crate) fn read(root: &mut Section<'_>) -> DnsConfig {
    let mut section = root.section("dns");
    let dns = DnsConfig {
        servers: section.read_list(&SERVERS),
        ttl_min: section.read(&TTL_MIN),
        ttl_max: section.read(&TTL_MAX),
        srv: section.read(&SRV),
    };
    section.finish();
    dns
}
