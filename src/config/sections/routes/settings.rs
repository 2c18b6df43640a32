//! Declares the keys of `routes` and `routing`.

use std::time::Duration;

use super::policy_settings::{CHANGES, TERMS};
use crate::schema::forms::{
    CONTENT_TYPE, HOST, HOST_AND_PORT, HOST_NAME, LISTENER, METHOD, NAME, PATH, PATTERN, REFERENCE,
    REPLACEMENT, VALUE, VALUE_PATTERN,
};
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::Values::{
    Boolean, ByName, Duration as Between, Either, Integer, Keys, List, ListOfKeys, Share, Text, Words,
};

pub(crate) static ROUTING: Settings = section(
    "routing",
    &[key("escaped_slashes", Words(&["check", "refuse", "pass"]))
        .means(
            "Handling of `%2F` and `%5C` in paths: `pass` forwards them undecoded, `refuse` returns 400, \
             `check` forwards them [if unambiguous](routing.md#encoded-slashes).",
        )
        .or("check")],
);

pub(crate) static STRIP_PREFIX: Setting<bool> = key("strip_prefix", Boolean)
    .means("Strip the matched prefix before forwarding.")
    .or("false")
    .typed();

pub(crate) static TLS_PASSTHROUGH: Setting<bool> = key("tls_passthrough", Boolean)
    .means("Relay TLS connections for `hosts` to the upstream [without decrypting them](tls.md#passthrough).")
    .or("false")
    .typed();

pub(crate) static FORWARDED_PREFIX: Setting<bool> = key("forwarded_prefix", Boolean)
    .means("Send the [removed prefix](routing.md#rewrite-the-url) as `X-Forwarded-Prefix`.")
    .or("false")
    .typed();

pub(crate) static PRESERVE_HOST: Setting<bool> = key("preserve_host", Boolean)
    .means("Forward the client's `Host` instead of the target's.")
    .or("true")
    .typed();

pub(crate) static RESPONSE_TIMEOUT: Setting<Duration> = key("response_timeout", Between("0s", "1day"))
    .means("Per-try timeout for response headers; `0s` disables.")
    .or_else("upstream's value")
    .typed();

pub(crate) static IDLE_TIMEOUT: Setting<Duration> = key("idle_timeout", Between("0s", "1day"))
    .means("Timeout for stalled bodies during a response; `0s` disables.")
    .or_else("upstream's value")
    .typed();

pub(crate) static TOTAL_TIMEOUT: Setting<Duration> = key("total_timeout", Between("0s", "1day"))
    .means("Overall request timeout, including retries; `0s` disables. Overrides shorter [default timeouts](upstreams.md#timeouts).")
    .or_else("upstream's value")
    .typed();

pub(crate) static ROUTE: Settings = section(
    "route",
    &[
        key("name", Text(&NAME)).means("Unique name.").required(),
        key("hosts", List(&Text(&HOST)))
            .means("Hostnames without port, case-insensitive.")
            .or_else("any"),
        key("listeners", List(&Text(&LISTENER)))
            .means("Names of the [listeners](#node-and-listeners) to serve.")
            .or_else("all"),
        key("matches", ListOfKeys(&MATCH)).means(
            "Up to 64 alternative matches, each with the keys `path` to `priority`. Replaces those keys \
             on the route.",
        ),
        key("upstream", Text(&REFERENCE))
            .means("Destination. Set one of `upstream`, `upstreams`, `redirect`, `respond`."),
        key("upstreams", List(&Either(&[Text(&REFERENCE), Keys(&PART)])))
            .means("Weighted [traffic split](routing.md#split-traffic) (canary) across up to 64 upstreams."),
        key("mirror", List(&Either(&[Text(&REFERENCE), Keys(&MIRROR)])))
            .means("[Mirror requests](routing.md#mirror-requests) to up to 16 upstreams."),
        RESPONSE_TIMEOUT.key,
        IDLE_TIMEOUT.key,
        TOTAL_TIMEOUT.key,
        STRIP_PREFIX.key,
        FORWARDED_PREFIX.key,
        key("rewrite", Keys(&REWRITE)).means("Path or `Host` rewrite."),
        PRESERVE_HOST.key,
        TLS_PASSTHROUGH.key,
        key("llm", Either(&[Words(&["on", "off"]), Keys(&LLM)]))
            .means("Read the model of [LLM requests](llm.md#requests), and ask for their usage.")
            .or_else("`off`"),
        key("redirect", Keys(&REDIRECT)).means("HTTP redirect. Accepts the path keys of `rewrite`."),
        key("respond", Keys(&RESPOND))
            .means("Fixed response.")
            .sent_to_clients(),
    ],
)
.with(&[&MATCH, &TERMS]);

pub(crate) static INCLUDE_USAGE: Setting<bool> = key("include_usage", Boolean)
    .means("Add `stream_options.include_usage` to metered chat streams.")
    .or("true")
    .typed();

static LLM: Settings = section(
    "llm",
    &[
        INCLUDE_USAGE.key,
        key("models", ByName(&Text(&REFERENCE)))
            .means("The [allowed models](llm.md#models), each with its upstream. A name can end in `*`.")
            .or_else("all"),
    ],
);

/// What Gateway API allows.
pub(crate) static PART_WEIGHT: Setting<u32> = key("weight", Integer(0, 1_000_000))
    .means("Relative weight; 0 receives no traffic.")
    .or("1")
    .typed();

/// One of several upstreams of a route.
static PART: Settings = section(
    "route_upstream",
    &[
        key("name", Text(&REFERENCE)).means("Upstream name. Set this or `status`."),
        PART_WEIGHT.key,
        key("status", Integer(400, 599)).means("Return this status instead of forwarding."),
        key("request_headers", Either(&[Words(&["off"]), Keys(&CHANGES)]))
            .means("Header changes, applied after the route's.")
            .sent_to_upstreams(),
    ],
);

pub(crate) static MIRROR_SHARE: Setting<u32> = key("share", Share(0, 1000))
    .means("Fraction of requests mirrored.")
    .or("1")
    .typed();

static MIRROR: Settings = section(
    "mirror",
    &[
        key("upstream", Text(&REFERENCE))
            .means("Mirror destination.")
            .required(),
        MIRROR_SHARE.key,
    ],
);

pub(crate) static PRIORITY: Setting<u16> = key("priority", Integer(0, 10_000))
    .means("Higher priorities match first, regardless of host and path.")
    .or("0")
    .typed();

/// The conditions of a match.
static MATCH: Settings = section(
    "match",
    &[
        key("path", Text(&PATH)).means("Exact path. Set at most one `path*` key."),
        key("path_prefix", Text(&PATH))
            .means("Segment prefix: `/api` matches `/api/x`, not `/apix`.")
            .or_else("`/`"),
        key("path_starts_with", Text(&PATH)).means("String prefix: `/api` also matches `/apix`."),
        key("path_regex", Text(&PATTERN)).means("Must match the entire path."),
        key("methods", List(&Text(&METHOD)))
            .means("HTTP methods.")
            .or_else("any"),
        key("headers", ByName(&Either(&[Text(&VALUE), Keys(&CONDITION)])))
            .means("Up to 16 required header values or conditions."),
        key("query", ByName(&Either(&[Text(&VALUE), Keys(&CONDITION)])))
            .means("Like `headers`, for query parameters."),
        key("scheme", Words(&["http", "https"]))
            .means("Request scheme.")
            .or_else("any"),
        PRIORITY.key,
    ],
);

static CONDITION: Settings = section(
    "condition",
    &[
        key("exact", Text(&VALUE)).means("Exact value."),
        key("regex", Text(&VALUE_PATTERN)).means("Must match the entire value."),
        key("present", Words(&["true"])).means("Match any value."),
    ],
);

/// Another path in the place of a request's.
static PATH_CHANGE: Settings = section(
    "path_change",
    &[
        key("prefix", Text(&PATH)).means("Replaces the matched prefix. Excludes `path` and `regex`."),
        key("path", Text(&PATH)).means("Replaces the entire path."),
        key("regex", Text(&PATTERN)).means("Pattern to replace."),
        key("replacement", Text(&REPLACEMENT)).means("Required with `regex`."),
    ],
);

static REWRITE: Settings = section(
    "rewrite",
    &[key("host", Text(&HOST_AND_PORT)).means("`Host` sent upstream.")],
)
.with(&[&PATH_CHANGE]);

pub(crate) static REDIRECT_PORT: Setting<u16> = key("port", Integer(1, 65_535))
    .means("Redirect port.")
    .or_else("port of `scheme`, else unchanged")
    .typed();

static REDIRECT: Settings = section(
    "redirect",
    &[
        key("status", Words(&["301", "302", "303", "307", "308"]))
            .means("Response status.")
            .or("302"),
        key("scheme", Words(&["http", "https"]))
            .means("Redirect scheme.")
            .or_else("unchanged"),
        key("host", Text(&HOST_NAME))
            .means("Redirect host.")
            .or_else("unchanged"),
        REDIRECT_PORT.key,
    ],
)
.with(&[&PATH_CHANGE]);

pub(crate) static QUOTA: Setting<bool> = key("quota", Boolean)
    .means("Respond with the caller's [limits and usage](customers.md#let-customers-read-their-quota) as JSON, and charge nothing.")
    .or("false")
    .typed();

static RESPOND: Settings = section(
    "respond",
    &[
        key("status", Integer(200, 599))
            .means("Response status.")
            .or("200"),
        key("body", Text(&VALUE))
            .means("Body, up to 64 KiB.")
            .or_else("empty"),
        key("content_type", Text(&CONTENT_TYPE))
            .means("`Content-Type` header.")
            .or("text/plain; charset=utf-8"),
        QUOTA.key,
    ],
);
