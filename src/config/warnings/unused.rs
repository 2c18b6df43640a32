//! Warns about settings that have no effect because of another setting.

use weir_auth::{CredentialSource, TimeChecks};
use weir_rules::SyncMode;

use super::Warnings;
use super::rules::indexed_rules;
use crate::Config;
use crate::model::listeners::ClientAuth;
use crate::model::routes::route::RouteConfig;
use crate::model::upstreams::upstream::UpstreamConfig;

/// A condition, the keys that have no effect while it holds, and the reason.
type IneffectiveSettings<'d> = (bool, &'d [&'d str], &'d str);

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    check_node(config, warnings);
    for (index, listener) in config.listen.iter().enumerate() {
        let auth = listener.tls.as_ref().and_then(|tls| tls.client_auth.as_ref());
        let disabled = [(
            auth.is_some_and(|auth| auth.mode == ClientAuth::Optional && !auth.forward),
            &["client_ca"][..],
            "certificates are optional and `forward_client_cert` is off",
        )];
        report(&format!("listen[{index}].tls."), &disabled, warnings);
    }
    for (index, rule) in indexed_rules(config).filter(|(_, rule)| rule.overrides.is_none()) {
        // Without `mode`, the rule follows `weir mode` at runtime.
        let is_never_bounded = rule.mode.is_some_and(|mode| mode != SyncMode::Bounded);
        let disabled: [IneffectiveSettings<'_>; _] = [(
            is_never_bounded,
            &["when_without_share"],
            "the rule's `mode` is not `bounded`",
        )];
        report(&format!("rules[{index}]."), &disabled, warnings);
    }
    for (index, upstream) in config.upstreams.iter().enumerate() {
        check_upstream(upstream, &format!("upstreams[{index}]."), warnings);
    }
    for (index, route) in config.routes.iter().enumerate() {
        check_route(route, &format!("routes[{index}]."), warnings);
    }
}

fn check_node(config: &Config, warnings: &mut Warnings<'_>) {
    let (cluster, proxy, service) = (&config.cluster, &config.proxy, &config.ratelimit);
    let kubernetes = &config.kubernetes;
    let disabled: [IneffectiveSettings<'_>; _] = [
        (
            cluster.key.is_some() || cluster.key_file.is_some(),
            &["cluster.insecure_gossip"],
            "a gossip key is set",
        ),
        (
            service.listen.is_none(),
            &["ratelimit.token", "ratelimit.insecure", "ratelimit.domains"],
            "`ratelimit.listen` is not set",
        ),
        (
            service.token.is_some(),
            &["ratelimit.insecure"],
            "`ratelimit.token` is set",
        ),
        (
            config.limits.rules.is_empty() && !kubernetes.enabled,
            &[
                "limits.exempt",
                "limits.headers",
                "limits.hide_headers",
                "limits.snapshot",
                "limits.ipv4_prefix",
                "limits.ipv6_prefix",
            ],
            "there are no rules",
        ),
        (
            proxy.trusted_proxies.is_empty(),
            &["proxy.client_ip_header"],
            "`proxy.trusted_proxies` is not set",
        ),
        (
            config.downstream.forward_auth_listeners.is_empty(),
            &["proxy.forward_auth_timeout"],
            "no listener has `forward_auth`",
        ),
        (
            proxy
                .connections_per_client_max
                .is_some_and(|max| max > proxy.connections_max),
            &["proxy.connections_per_client_max"],
            "`proxy.connections_max` is lower",
        ),
        (
            proxy.keep_alive_timeout < proxy.header_read_timeout,
            &["proxy.keep_alive_timeout"],
            "`proxy.header_read_timeout` is its minimum",
        ),
        (
            config.access_log.format.is_none(),
            &["access_log.sample", "access_log.text_bytes"],
            "`access_log.format` is `off`",
        ),
        (
            config.tracing.endpoint.is_none(),
            &["tracing.sample"],
            "`tracing.endpoint` is not set",
        ),
        (
            !kubernetes.enabled,
            &["kubernetes"],
            "`kubernetes.enabled` (--kubernetes) is not set",
        ),
        (
            kubernetes.enabled && !kubernetes.writes,
            &["kubernetes.service.source_ranges"],
            "`kubernetes.writes` is off, so Weir creates no Services",
        ),
        (
            kubernetes.enabled && kubernetes.service.kind != "LoadBalancer",
            &[
                "kubernetes.service.source_ranges",
                "kubernetes.service.load_balancer_class",
            ],
            "`kubernetes.service.type` is not `LoadBalancer`",
        ),
    ];
    report("", &disabled, warnings);
}

fn check_upstream(upstream: &UpstreamConfig, prefix: &str, warnings: &mut Warnings<'_>) {
    let disabled: [IneffectiveSettings<'_>; _] = [
        (
            upstream.tls.insecure_accept_any_certificate,
            &["tls.ca_file", "tls.subject_alt_names"],
            "`insecure_accept_any_certificate` disables verification",
        ),
        (
            upstream.retries.tries == 1,
            &[
                "retries.on",
                "retries.backoff",
                "retries.budget",
                "retries.budget_min",
            ],
            "`tries` is 1",
        ),
        (
            upstream.ejection.failures == 0,
            &[
                "ejection.statuses",
                "ejection.base_time",
                "ejection.max_time",
                "ejection.share_max",
            ],
            "`failures` is 0",
        ),
        (
            upstream.idle_connections == 0,
            &["idle_connection_timeout"],
            "`idle_connections` is 0",
        ),
        (
            upstream.pending_max == 0,
            &["pending_timeout"],
            "`pending_max` is 0",
        ),
    ];
    report(prefix, &disabled, warnings);
}

fn check_route(route: &RouteConfig, prefix: &str, warnings: &mut Warnings<'_>) {
    let auth = route.auth.as_ref();
    let kind = |source: &CredentialSource| {
        (
            matches!(source, CredentialSource::Token(_)),
            *source == CredentialSource::Basic,
        )
    };
    let ignores_times = TimeChecks::Required {
        exp: false,
        nbf: false,
    };
    let disabled: [IneffectiveSettings<'_>; _] = [
        (
            route.terms.tls_passthrough,
            &[
                "request_headers",
                "request_query",
                "response_headers",
                "cors",
                "correlation_id",
                "session_cookie",
                "body_bytes_max",
                "rewrite",
                "mirror",
            ],
            "TLS passthrough connections are not decrypted",
        ),
        (
            auth.is_some_and(|auth| auth.from.windows(2).all(|pair| kind(&pair[0]) == kind(&pair[1]))),
            &["auth.each_kind"],
            "`auth.from` has only one credential type",
        ),
        (
            auth.is_some_and(|auth| auth.tokens.times == ignores_times && auth.tokens.lifetime_max.is_none()),
            &["auth.tokens.leeway"],
            "`verify` is `none`",
        ),
        (
            route
                .terms
                .cors
                .as_ref()
                .is_some_and(|cors| cors.preflight_continue),
            &["cors.headers", "cors.max_age", "cors.private_network"],
            "the upstream answers preflights (`preflight_continue`)",
        ),
    ];
    report(prefix, &disabled, warnings);
}

fn report(prefix: &str, disabled: &[IneffectiveSettings<'_>], warnings: &mut Warnings<'_>) {
    for (_, keys, reason) in disabled.iter().filter(|(applies, ..)| *applies) {
        for key in keys.iter().map(|key| format!("{prefix}{key}")) {
            if warnings.source.is_customized(&key) {
                warnings.add(
                    &key,
                    format!("has no effect, because {reason}"),
                    "change that, or remove this key",
                );
            }
        }
    }
}
