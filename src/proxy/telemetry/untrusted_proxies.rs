//! Detects a load balancer that is missing from `proxy.trusted_proxies`. All clients behind such a load balancer count as one
//! client.
//!
//! Any client can send a forwarding header, so a few such requests among many direct connections are not evidence.

use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

use weir_config::Config;
use weir_core::{CountBy, Selector, UnixMillis};

/// The interval after which the evidence is reset, so that old traffic does not dilute it.
pub(super) const EVIDENCE_WINDOW_MILLIS: u64 = 60_000;
/// The minimum number of forwarded requests per window; fewer are probably a manual test.
pub(super) const FORWARDED_REQUESTS_MIN: u64 = 5;

/// Traffic totals since startup.
#[derive(Clone, Copy, Default)]
pub(crate) struct TrafficTotals {
    /// Requests with a forwarding header from untrusted addresses.
    pub(crate) untrusted_forwarded_requests: u64,
    /// Connections that came from a trusted address, or carried a request without a forwarding header.
    pub(crate) direct_connections: u64,
}

#[derive(Default)]
pub(crate) struct UntrustedProxyDetector(Mutex<ProxyEvidence>);

#[derive(Default)]
struct ProxyEvidence {
    /// The most recent sender, and whether it is certainly a proxy.
    suspected_proxy: Option<(IpAddr, bool)>,
    /// The start of the current evidence window. The first window starts at the first check, but also includes all earlier
    /// traffic.
    window_start: Option<UnixMillis>,
    totals_at_window_start: TrafficTotals,
}

impl UntrustedProxyDetector {
    /// Records the address that sent a request with a forwarding header. `address` is `None` if no setting depends on client
    /// addresses. A private address is considered certain to be a proxy if `config` has no trusted proxies.
    pub(crate) fn record_forwarding_sender(&self, address: Option<IpAddr>, config: &Config) {
        if let Ok(mut state) = self.0.try_lock() {
            let is_private = |ip: IpAddr| Selector::Private.networks().any(|network| network.contains(&ip));
            let trusts_none = config.proxy.trusted_proxies.is_empty();
            state.suspected_proxy = address.map(|address| (address, trusts_none && is_private(address)));
        }
    }

    /// Returns the address of a probable untrusted proxy, if there is enough evidence. A detection resets the evidence.
    pub(crate) fn detect(&self, totals: TrafficTotals, now: UnixMillis) -> Option<IpAddr> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let growth = |count: fn(&TrafficTotals) -> u64| {
            count(&totals).saturating_sub(count(&state.totals_at_window_start))
        };
        let forwarded = growth(|totals| totals.untrusted_forwarded_requests);
        let direct = growth(|totals| totals.direct_connections);
        let found = state.suspected_proxy.filter(|(_, is_certain)| {
            forwarded >= FORWARDED_REQUESTS_MIN && (*is_certain || forwarded >= direct)
        });
        let start = *state.window_start.get_or_insert(now);
        if found.is_some() || now.0.abs_diff(start.0) >= EVIDENCE_WINDOW_MILLIS {
            (state.window_start, state.totals_at_window_start) = (Some(now), totals);
        }
        found.map(|(address, _)| address)
    }
}

/// Whether a limit or an access rule depends on the client's address.
pub(crate) fn uses_client_address(config: &Config) -> bool {
    let is_address = |who: &Selector| matches!(who, Selector::Network(_) | Selector::Private);
    let has_address = |clients: &[Selector]| clients.iter().any(is_address);
    let limits = &config.limits;
    !config.downstream.forward_auth_listeners.is_empty()
        || has_address(&limits.exempt)
        || has_address(&limits.deny)
        || !limits.files.addresses.is_empty()
        || config.routes.iter().any(|it| it.terms.ip_restriction.is_some())
        || limits.rules.iter().any(|rule| {
            let lists = [&rule.rule.only, &rule.rule.exempt, &rule.rule.deny];
            rule.count_by.has_part(&CountBy::Ip) || lists.iter().any(|clients| has_address(clients))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn detects_proxy(address: &str, more: &str, forwarded: u64, direct: u64) -> bool {
        let yaml = format!("node_id: a\nupstreams: [{{name: a, targets: 'http://a'}}]\n{more}");
        let proxies = UntrustedProxyDetector::default();
        proxies.record_forwarding_sender(address.parse().ok(), &Config::from_yaml("test", &yaml).unwrap());
        let totals = TrafficTotals {
            untrusted_forwarded_requests: forwarded,
            direct_connections: direct,
        };
        // The first check can come after some of the requests.
        let (early, now) = (
            TrafficTotals {
                untrusted_forwarded_requests: 2,
                direct_connections: 0,
            },
            UnixMillis(1_800_000_000_000),
        );
        assert_eq!(proxies.detect(early, now), None);
        let found = proxies.detect(totals, now);
        assert_eq!(proxies.detect(totals, now), None);
        found.is_some()
    }

    #[test]
    fn a_public_or_additional_sender_is_a_proxy_only_if_it_dominates_the_traffic() {
        assert!(detects_proxy("10.0.0.1", "", 5, 1000) && !detects_proxy("10.0.0.1", "", 4, 0));
        assert!(detects_proxy("192.0.2.1", "", 50, 50) && !detects_proxy("192.0.2.1", "", 50, 51));
        let trusted = "proxy: {trusted_proxies: 10.1.0.0/16}";
        assert!(detects_proxy("10.0.0.1", trusted, 50, 50) && !detects_proxy("10.0.0.1", trusted, 50, 51));
    }
}
