//! The section `ratelimit`: the limits as a service to other proxies, in the format of envoyproxy/ratelimit.
//!
//! Each descriptor with a limit becomes a rule of its own, which is named by its place: `edge/path=%2Flogin/remote_address`.

use std::net::SocketAddr;

use serde_json::{Value, json};
use weir_rules::SyncMode;

use super::descriptors;
use crate::Config;
use crate::diagnostics::error::Report;
use crate::model::listeners::clash;
use crate::model::ratelimit::{DomainConfig, RatelimitConfig};
use crate::model::replication::BoundedConfig;
use crate::schema::forms::{ADDRESS, DESCRIPTOR_TEXT, SECRET, WINDOW};
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::Values::{Anything, Boolean, Integer, Keys, List, ListOfKeys, Text, Words};
use crate::sections::replication::sync::MODES;
use crate::text::scalars::{secret, socket_addr};

static LISTEN: Setting<SocketAddr> = key("listen", Text(&ADDRESS))
    .means("Plaintext listen address. Requires `token` or `insecure` unless loopback.")
    .or_else("disabled")
    .flag("--ratelimit-listen", "ADDR:PORT")
    .help(
        "Address of the rate limit service (Envoy gRPC API and `/v1/check`); requires a token unless it \
         is a loopback address [default: none]",
    )
    .value(|config| json!(config.ratelimit.listen))
    .until_restart()
    .read_by(socket_addr);

static TOKEN: Setting<String> = key("token", Text(&SECRET))
    .means("Bearer token. Prefer the variable.")
    .flag("--ratelimit-token", "TOKEN")
    .help(
        "Bearer token for the rate limit service. Prefer the environment variable: other users can read \
         process arguments",
    )
    .value(|config| json!(config.ratelimit.token))
    .until_restart()
    .read_by(secret);

static INSECURE: Setting<bool> = key("insecure", Boolean)
    .means("Allow unauthenticated access beyond loopback. Anyone who reaches the port can exhaust limits.")
    .or("false")
    .value(|config| if_any(config, config.ratelimit.insecure.into()))
    .typed();

pub(crate) static RATELIMIT: Settings = section(
    "ratelimit",
    &[
        LISTEN.key,
        TOKEN.key,
        INSECURE.key,
        key("domains", ListOfKeys(&DOMAIN))
            .means("Limits in [envoyproxy/ratelimit format](ratelimit-service.md#envoy).")
            .value(|config| {
                if_any(
                    config,
                    config
                        .ratelimit
                        .domains
                        .iter()
                        .map(DomainConfig::to_json)
                        .collect(),
                )
            }),
    ],
);

/// `value`, unless nothing is said of the service.
fn if_any(config: &Config, value: Value) -> Value {
    if config.ratelimit == RatelimitConfig::default() {
        return Value::Null;
    }
    value
}

static DOMAIN: Settings = section(
    "domain",
    &[
        key("domain", Text(&DESCRIPTOR_TEXT))
            .means("Domain sent by callers.")
            .required(),
        key("descriptors", ListOfKeys(&DESCRIPTOR)).means("Matchers for the first descriptor entry."),
    ],
);

pub(crate) static SHADOW_MODE: Setting<bool> = key("shadow_mode", Boolean)
    .means("Count and report without denying.")
    .or("false")
    .typed();

pub(crate) static QUOTA_MODE: Setting<bool> = key("quota_mode", Boolean)
    .means("Deny a gRPC call only when all of its limits in quota mode are exceeded.")
    .or("false")
    .typed();

pub(crate) static SHARE_THRESHOLD: Setting<bool> = key("share_threshold", Boolean)
    .means("Count all values that match the wildcard together.")
    .or("false")
    .typed();

static DESCRIPTOR: Settings = section(
    "descriptor",
    &[
        key("key", Text(&DESCRIPTOR_TEXT)).means("Entry key.").required(),
        key("value", Text(&DESCRIPTOR_TEXT))
            .means("Entry value; `*` matches any text.")
            .or_else("any unmatched value"),
        key("windows", List(&Text(&WINDOW))).means("Limits for descriptors ending with this entry."),
        key("rate_limit", Keys(&RATE_LIMIT)).means("Single-window alternative to `windows`."),
        key("mode", Words(MODES))
            .means("Sync mode override.")
            .or_else("`sync.mode`"),
        key("name", Text(&DESCRIPTOR_TEXT)).means("Limit name returned to callers."),
        SHADOW_MODE.key,
        QUOTA_MODE.key,
        SHARE_THRESHOLD.key,
        key("detailed_metric", Anything).means("Ignored; accepted for compatibility."),
        key("value_to_metric", Anything).means("Ignored; accepted for compatibility."),
        key("metadata", Anything).means("Ignored; accepted for compatibility."),
        key("descriptors", ListOfKeys(&DESCRIPTOR)).means("Matchers for the next entry."),
    ],
);

pub(crate) static UNLIMITED: Setting<bool> = key("unlimited", Boolean)
    .means("Apply no limit, and report that to callers.")
    .or("false")
    .typed();

pub(crate) static REQUESTS_PER_UNIT: Setting<u64> = key("requests_per_unit", Integer(0, 1_000_000_000_000))
    .means("Limit; 0 denies everything.")
    .or_else("required unless unlimited")
    .typed();

static RATE_LIMIT: Settings = section(
    "rate_limit",
    &[
        UNLIMITED.key,
        key(
            "unit",
            Words(&["second", "minute", "hour", "day", "week", "month", "year"]),
        )
        .means("Window length.")
        .or_else("required unless unlimited"),
        REQUESTS_PER_UNIT.key,
        key("name", Text(&DESCRIPTOR_TEXT)).means("Limit name returned to callers."),
        key("replaces", ListOfKeys(&REPLACES)).means("Limits to skip for a request that matches this one."),
    ],
);

static REPLACES: Settings = section(
    "replaces",
    &[key("name", Text(&DESCRIPTOR_TEXT))
        .means("Name of the replaced limit.")
        .required()],
);

/// Reads the section. Others listen on the addresses that are `taken`; rules are decided by the mode unless they say
/// otherwise.
pub(crate) fn read(
    root: &mut Section<'_>,
    taken: &[(&str, Vec<SocketAddr>)],
    (mode, bounded): (SyncMode, &BoundedConfig),
    report: &Report,
) -> RatelimitConfig {
    let mut section = root.section("ratelimit");
    let listen = section.find(&LISTEN);
    let token = section.find(&TOKEN);
    let insecure = section.read(&INSECURE);
    if let Some(listen) = &listen {
        for (whose, addresses) in taken {
            if addresses.iter().any(|address| clash(*address, listen.value)) {
                let problem = format!(
                    "{whose} and the rate limit service both listen on port {}",
                    listen.value.port()
                );
                report.wrong(&listen.at, problem, "use different ports");
            }
        }
        if !listen.value.ip().is_loopback() && !section.has("token") && !insecure {
            report.wrong(
                &listen.at,
                format!(
                    "the rate limit service listens on non-loopback address `{}` without a token",
                    listen.value
                ),
                "set `ratelimit.token` (WEIR_RATELIMIT_TOKEN), or `insecure: true` on a trusted network: \
                 anyone who reaches the port can exhaust other clients' limits",
            );
        }
    }
    let domains = descriptors::domains(&mut section, (mode, bounded), report);
    section.finish();
    RatelimitConfig {
        listen: listen.map(|found| found.value),
        token: token.map(|found| found.value),
        insecure,
        domains,
    }
}
