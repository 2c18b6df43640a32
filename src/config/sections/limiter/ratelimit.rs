//! The section `ratelimit`: the rate limit service for other proxies, configured in the format of envoyproxy/ratelimit.
//!
//! Each descriptor with a limit becomes a rule that is named after its path, such as `edge/path=%2Flogin/remote_address`.

use std::net::SocketAddr;

use serde_json::{Value, json};
use weir_rules::SyncMode;

use super::descriptors;
use crate::Config;
use crate::diagnostics::error::ErrorCollector;
use crate::model::listeners::addresses_conflict;
use crate::model::ratelimit::{DomainConfig, RatelimitConfig};
use crate::model::replication::BoundedConfig;
use crate::schema::forms::{ADDRESS, DESCRIPTOR_TEXT, SECRET, WINDOW_LIMIT};
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{Boolean, Enum, Ignored, Integer, List, Object, ObjectList, Text};
use crate::sections::replication::sync::SYNC_MODES;
use crate::text::scalars::{parse_secret, parse_socket_addr};

static LISTEN: Setting<SocketAddr> = key("listen", Text(&ADDRESS))
    .doc("Plaintext listen address. Requires `token` or `insecure` unless loopback.")
    .default_doc("disabled")
    .flag("--ratelimit-listen", "ADDR:PORT")
    .help(
        "Address of the rate limit service (Envoy gRPC API and `/v1/check`); requires a token unless it \
         is a loopback address [default: none]",
    )
    .to_json(|config| json!(config.ratelimit.listen))
    .needs_restart()
    .parse_with(parse_socket_addr);

static BEARER_TOKEN: Setting<String> = key("token", Text(&SECRET))
    .doc("Bearer token. Prefer the variable.")
    .flag("--ratelimit-token", "TOKEN")
    .help(
        "Bearer token for the rate limit service. Prefer the environment variable: other users can read \
         process arguments",
    )
    .to_json(|config| json!(config.ratelimit.token))
    .needs_restart()
    .parse_with(parse_secret);

static ALLOW_UNAUTHENTICATED: Setting<bool> = key("insecure", Boolean)
    .doc("Allow unauthenticated access beyond loopback. Anyone who reaches the port can exhaust limits.")
    .default("false")
    .to_json(|config| null_unless_configured(config, config.ratelimit.insecure.into()))
    .into_typed_setting();

pub(crate) static RATELIMIT_SERVICE_SECTION: Settings = section(
    "ratelimit",
    &[
        LISTEN.key,
        BEARER_TOKEN.key,
        ALLOW_UNAUTHENTICATED.key,
        key("domains", ObjectList(&DOMAIN))
            .doc("Limits in [envoyproxy/ratelimit format](ratelimit-service.md#envoy).")
            .to_json(|config| {
                let domains = config.ratelimit.domains.iter();
                null_unless_configured(config, domains.map(DomainConfig::to_json).collect())
            }),
    ],
);

/// Returns `value`, or null if the rate limit service is not configured.
fn null_unless_configured(config: &Config, value: Value) -> Value {
    if config.ratelimit == RatelimitConfig::default() {
        return Value::Null;
    }
    value
}

static DOMAIN: Settings = section(
    "domain",
    &[
        key("domain", Text(&DESCRIPTOR_TEXT))
            .doc("Domain sent by callers.")
            .required(),
        key("descriptors", ObjectList(&DESCRIPTOR)).doc("Matchers for the first descriptor entry."),
    ],
);

pub(crate) static SHADOW_MODE: Setting<bool> = key("shadow_mode", Boolean)
    .doc("Count and report without denying.")
    .default("false")
    .into_typed_setting();

pub(crate) static QUOTA_MODE: Setting<bool> = key("quota_mode", Boolean)
    .doc("Deny a gRPC call only when all of its limits in quota mode are exceeded.")
    .default("false")
    .into_typed_setting();

pub(crate) static SHARE_THRESHOLD: Setting<bool> = key("share_threshold", Boolean)
    .doc("Count all values that match the wildcard together.")
    .default("false")
    .into_typed_setting();

static DESCRIPTOR: Settings = section(
    "descriptor",
    &[
        key("key", Text(&DESCRIPTOR_TEXT)).doc("Entry key.").required(),
        key("value", Text(&DESCRIPTOR_TEXT))
            .doc("Entry value; `*` matches any text.")
            .default_doc("any unmatched value"),
        key("windows", List(&Text(&WINDOW_LIMIT))).doc("Limits for descriptors ending with this entry."),
        key("rate_limit", Object(&DESCRIPTOR_LIMIT_SECTION)).doc("Single-window alternative to `windows`."),
        key("mode", Enum(SYNC_MODES))
            .doc("Per-descriptor sync mode.")
            .default_doc("`sync.mode`"),
        key("name", Text(&DESCRIPTOR_TEXT)).doc("Limit name returned to callers."),
        SHADOW_MODE.key,
        QUOTA_MODE.key,
        SHARE_THRESHOLD.key,
        key("detailed_metric", Ignored).doc("Ignored; accepted for compatibility."),
        key("value_to_metric", Ignored).doc("Ignored; accepted for compatibility."),
        key("metadata", Ignored).doc("Ignored; accepted for compatibility."),
        key("descriptors", ObjectList(&DESCRIPTOR)).doc("Matchers for the next entry."),
    ],
);

pub(crate) static UNLIMITED: Setting<bool> = key("unlimited", Boolean)
    .doc("Apply no limit, and report that to callers.")
    .default("false")
    .into_typed_setting();

pub(crate) static REQUESTS_PER_UNIT: Setting<u64> = key("requests_per_unit", Integer(0, 1_000_000_000_000))
    .doc("Limit; 0 denies everything.")
    .default_doc("required unless unlimited")
    .into_typed_setting();

static DESCRIPTOR_LIMIT_SECTION: Settings = section(
    "rate_limit",
    &[
        UNLIMITED.key,
        key(
            "unit",
            Enum(&["second", "minute", "hour", "day", "week", "month", "year"]),
        )
        .doc("Window length.")
        .default_doc("required unless unlimited"),
        REQUESTS_PER_UNIT.key,
        key("name", Text(&DESCRIPTOR_TEXT)).doc("Limit name returned to callers."),
        key("replaces", ObjectList(&REPLACED_LIMIT_SECTION))
            .doc("Limits to skip for a request that matches this one."),
    ],
);

static REPLACED_LIMIT_SECTION: Settings = section(
    "replaces",
    &[key("name", Text(&DESCRIPTOR_TEXT))
        .doc("Name of the replaced limit.")
        .required()],
);

/// Reads the section `ratelimit`. `taken` lists the addresses of other listeners, and `mode` is the default sync mode of rules.
pub(crate) fn read(
    root: &mut Section<'_>,
    taken: &[(&str, Vec<SocketAddr>)],
    (mode, bounded): (SyncMode, &BoundedConfig),
    report: &ErrorCollector,
) -> RatelimitConfig {
    let mut section = root.section("ratelimit");
    let listen = section.read_optional_spanned(&LISTEN);
    let token = section.read_optional_spanned(&BEARER_TOKEN);
    let insecure = section.read(&ALLOW_UNAUTHENTICATED);
    if let Some(listen) = &listen {
        for (owner, addresses) in taken {
            let conflicts = |address: &SocketAddr| addresses_conflict(*address, listen.value);
            if addresses.iter().any(conflicts) {
                let shared_port = listen.value.port();
                let problem = format!("{owner} and the rate limit service both listen on port {shared_port}");
                report.error(&listen.at, problem, "use different ports");
            }
        }
        if !listen.value.ip().is_loopback() && !section.has("token") && !insecure {
            let address = listen.value;
            report.error(
                &listen.at,
                format!("the rate limit service listens on non-loopback address `{address}` without a token"),
                "set `ratelimit.token` (WEIR_RATELIMIT_TOKEN), or `insecure: true` on a trusted network: \
                 anyone who reaches the port can exhaust other clients' limits",
            );
        }
    }
    let domains = descriptors::read_domains(&mut section, (mode, bounded), report);
    section.finish();
    RatelimitConfig {
        listen: listen.map(|found| found.value),
        token: token.map(|found| found.value),
        insecure,
        domains,
    }
}
