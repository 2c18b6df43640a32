//! The section `dns`: resolution of upstream names.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde_json::json;

use crate::UpstreamConfig;
use crate::diagnostics::error::{ErrorCollector, Location};
use crate::model::server::DnsConfig;
use crate::schema::forms::ADDRESS;
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{Boolean, Duration as Between, List, Text};
use crate::text::format::text;
use crate::text::scalars::parse_socket_addr;

/// The range of the default `ttl_max`. Docker's DNS states a TTL of 600 s, although a restarted container can get another address
/// at once.
const DEFAULT_TTL_MAX_RANGE: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(300));
/// The default `ttl_max` for each target name, so that it causes at most 40 lookups per second.
const DEFAULT_TTL_MAX_PER_NAME: Duration = Duration::from_millis(25);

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
    .doc("Maximum DNS refresh interval. With over 200 target names, the default is 25 ms per name, up to `5m`.")
    .default_doc("`5s`, or `ttl_min` if greater")
    .to_json(|config| text(config.dns.ttl_max).into())
    .into_typed_setting();

static SRV: Setting<bool> = key("srv", Boolean)
    .doc("Use addresses and ports from SRV records, if present.")
    .default("false")
    .to_json(|config| json!(config.dns.srv))
    .into_typed_setting();

pub(crate) static DNS: Settings = section("dns", &[SERVERS.key, TTL_MIN.key, TTL_MAX.key, SRV.key]);

/// Reads the `dns` section, which applies to the target names of `upstreams`.
pub(crate) fn read(root: &mut Section<'_>, upstreams: &[UpstreamConfig]) -> DnsConfig {
    let mut section = root.section("dns");
    let servers = section.read_list(&SERVERS);
    let ttl_min = section.read(&TTL_MIN);
    let ttl_max = section.read_optional(&TTL_MAX);
    let dns = DnsConfig {
        servers,
        ttl_min,
        ttl_max: ttl_max.unwrap_or_else(|| default_ttl_max(upstreams).max(ttl_min)),
        srv: section.read(&SRV),
    };
    section.finish();
    dns
}

fn default_ttl_max(upstreams: &[UpstreamConfig]) -> Duration {
    let targets = upstreams.iter().flat_map(|upstream| &upstream.targets);
    let names = targets.filter(|target| target.host.parse::<IpAddr>().is_err());
    let interval: Duration = names.map(|_| DEFAULT_TTL_MAX_PER_NAME).sum();
    let (shortest, longest) = DEFAULT_TTL_MAX_RANGE;
    interval.clamp(shortest, longest)
}

#[cfg(test)]
mod tests {
    use crate::Config;

    fn ttl_max_seconds(dns: &str, host: &str, upstreams: usize) -> u64 {
        let mut text =
            format!("node_id: a\ndns: {{{dns}}}\nroutes: [{{name: r, upstream: u0}}]\nupstreams:\n");
        text.extend(
            (0..upstreams).map(|index| format!("- {{name: u{index}, targets: ['http://{host}']}}\n")),
        );
        Config::from_yaml("test", &text).unwrap().dns.ttl_max.as_secs()
    }

    #[test]
    fn names_are_refreshed_every_five_seconds_unless_there_are_hundreds() {
        assert_eq!(ttl_max_seconds("srv: false", "app", 200), 5);
        assert_eq!(ttl_max_seconds("srv: false", "app", 400), 10);
        assert_eq!(ttl_max_seconds("srv: false", "127.0.0.1", 400), 5);
    }

    #[test]
    fn configured_intervals_take_precedence() {
        assert_eq!(ttl_max_seconds("ttl_min: 1m", "app", 1), 60);
        assert_eq!(ttl_max_seconds("ttl_max: 6s", "app", 400), 6);
    }
}
