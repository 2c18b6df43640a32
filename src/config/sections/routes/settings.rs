//! Declares the keys of `routes` and `routing`.

use std::time::Duration;

use super::policy_settings::{HEADER_OR_QUERY_CHANGES, ROUTE_POLICIES_SECTION};
use crate::schema::forms::{
    CONTENT_TYPE, HEADER_OR_QUERY_REGEX, HOST_AND_PORT, HOST_NAME, HOST_PATTERN, LISTENER_REF, METHOD, NAME,
    NAME_REF, PATH_REPLACEMENT, REDACTED_VALUE, REGEX, URL_PATH,
};
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{
    AnyOf, Boolean, Bytes, Duration as Between, Enum, Fraction, Integer, List, MapOf, Object, ObjectList,
    Text,
};

pub(crate) static ROUTING: Settings = section(
    "routing",
    &[
        key("escaped_slashes", Enum(&["check", "refuse", "pass"]))
            .doc(
                "Handling of `%2F` and `%5C` in paths: `pass` forwards them undecoded, `refuse` returns 400, \
             `check` forwards them [if unambiguous](http.md#encoded-slashes).",
            )
            .default("check"),
        TOLERANT_UPSTREAMS.key,
    ],
);

pub(crate) static TOLERANT_UPSTREAMS: Setting<bool> = key("tolerant_upstreams", Boolean)
    .doc(
        "Extend access rules and limits to [other spellings](http.md#tolerant-upstreams): any letter case, \
         a trailing slash, and HEAD for GET.",
    )
    .default("false")
    .into_typed_setting();

pub(crate) static STRIP_PREFIX: Setting<bool> = key("strip_prefix", Boolean)
    .doc("Strip the matched prefix before forwarding.")
    .default("false")
    .into_typed_setting();

pub(crate) static TLS_PASSTHROUGH: Setting<bool> = key("tls_passthrough", Boolean)
    .doc("Relay TLS connections for `hosts` to the upstream [without decrypting them](tls.md#passthrough).")
    .default("false")
    .into_typed_setting();

pub(crate) static SEND_FORWARDED_PREFIX: Setting<bool> = key("forwarded_prefix", Boolean)
    .doc("Send the [removed prefix](routing.md#rewrite-the-url) as `X-Forwarded-Prefix`.")
    .default("false")
    .into_typed_setting();

pub(crate) static PRESERVE_HOST: Setting<bool> = key("preserve_host", Boolean)
    .doc("Forward the client's `Host` instead of the target's.")
    .default("true")
    .into_typed_setting();

pub(crate) static RESPONSE_TIMEOUT: Setting<Duration> = key("response_timeout", Between("0s", "1day"))
    .doc("Per-try timeout for response headers; `0s` disables.")
    .default_doc("upstream's value")
    .into_typed_setting();

pub(crate) static IDLE_TIMEOUT: Setting<Duration> = key("idle_timeout", Between("0s", "1day"))
    .doc("Timeout for stalled bodies during a response; `0s` disables.")
    .default_doc("upstream's value")
    .into_typed_setting();

pub(crate) static TOTAL_TIMEOUT: Setting<Duration> = key("total_timeout", Between("0s", "1day"))
    .doc("Overall request timeout, including retries; `0s` disables. Overrides shorter [default timeouts](upstreams.md#timeouts).")
    .default_doc("upstream's value")
    .into_typed_setting();

pub(crate) static ROUTE: Settings = section(
    "route",
    &[
        key("name", Text(&NAME)).doc("Unique name.").required(),
        key("hosts", List(&Text(&HOST_PATTERN)))
            .doc("Hostnames without port, case-insensitive.")
            .default_doc("any"),
        key("listeners", List(&Text(&LISTENER_REF)))
            .doc("Names of the [listeners](#node-and-listeners) to serve.")
            .default_doc("all"),
        key("matches", ObjectList(&MATCH)).doc(
            "Up to 64 alternative matches, each with the keys `path` to `priority`. Replaces those keys \
             on the route.",
        ),
        key("upstream", Text(&NAME_REF))
            .doc("Destination. Set one of `upstream`, `upstreams`, `redirect`, `respond`."),
        key(
            "upstreams",
            List(&AnyOf(&[Text(&NAME_REF), Object(&SPLIT_ENTRY)])),
        )
        .doc("Weighted [traffic split](routing.md#split-traffic) (canary) across up to 64 upstreams."),
        key("mirror", List(&AnyOf(&[Text(&NAME_REF), Object(&MIRROR)])))
            .doc("[Mirror requests](routing.md#mirror-requests) to up to 16 upstreams."),
        RESPONSE_TIMEOUT.key,
        IDLE_TIMEOUT.key,
        TOTAL_TIMEOUT.key,
        STRIP_PREFIX.key,
        SEND_FORWARDED_PREFIX.key,
        key("rewrite", Object(&REWRITE)).doc("Path or `Host` rewrite."),
        PRESERVE_HOST.key,
        TLS_PASSTHROUGH.key,
        READ_BODY.key,
        key("llm", AnyOf(&[Enum(&["on", "off"]), Object(&LLM)]))
            .doc("Read the model of [LLM requests](llm.md#requests), and ask for their usage.")
            .default_doc("`off`"),
        key("redirect", Object(&REDIRECT)).doc("HTTP redirect. Accepts the path keys of `rewrite`."),
        key("respond", Object(&FIXED_RESPONSE_SECTION))
            .doc("Fixed response.")
            .mark_client_visible(),
    ],
)
.with_keys_of(&[&MATCH, &ROUTE_POLICIES_SECTION]);

pub(crate) static READ_BODY: Setting<u64> = key("read_body", Bytes(1, 64 << 20))
    .doc("Buffer request bodies up to this size for [`body:FIELD`](limits.md#body-fields). Larger ones get 413.")
    .into_typed_setting();

pub(crate) static LLM_INCLUDE_USAGE: Setting<bool> = key("include_usage", Boolean)
    .doc("Add `stream_options.include_usage` to metered chat streams.")
    .default("true")
    .into_typed_setting();

static LLM: Settings = section(
    "llm",
    &[
        LLM_INCLUDE_USAGE.key,
        key("models", MapOf(&Text(&NAME_REF)))
            .doc("The [allowed models](llm.md#models), each with its upstream. A name can end in `*`.")
            .default_doc("all"),
    ],
);

/// The weight of an upstream in a traffic split. The range is that of Gateway API.
pub(crate) static SPLIT_WEIGHT: Setting<u32> = key("weight", Integer(0, 1_000_000))
    .doc("Relative weight; 0 receives no traffic.")
    .default("1")
    .into_typed_setting();

/// The keys of one upstream in a traffic split.
static SPLIT_ENTRY: Settings = section(
    "route_upstream",
    &[
        key("name", Text(&NAME_REF)).doc("Upstream name. Set this or `status`."),
        SPLIT_WEIGHT.key,
        key("status", Integer(400, 599)).doc("Return this status instead of forwarding."),
        key(
            "request_headers",
            AnyOf(&[Enum(&["off"]), Object(&HEADER_OR_QUERY_CHANGES)]),
        )
        .doc("Header changes, applied after the route's.")
        .mark_forwarded_upstream(),
    ],
);

pub(crate) static MIRROR_FRACTION: Setting<u32> = key("share", Fraction(0, 1000))
    .doc("Fraction of requests mirrored.")
    .default("1")
    .into_typed_setting();

static MIRROR: Settings = section(
    "mirror",
    &[
        key("upstream", Text(&NAME_REF))
            .doc("Mirror destination.")
            .required(),
        MIRROR_FRACTION.key,
    ],
);

pub(crate) static PRIORITY: Setting<u16> = key("priority", Integer(0, 10_000))
    .doc("Higher priorities match first, regardless of host and path.")
    .default("0")
    .into_typed_setting();

/// The keys of the conditions of a match.
static MATCH: Settings = section(
    "match",
    &[
        key("path", Text(&URL_PATH)).doc("Exact path. Set at most one `path*` key."),
        key("path_prefix", Text(&URL_PATH))
            .doc("Segment prefix: `/api` matches `/api/x`, not `/apix`.")
            .default_doc("`/`"),
        key("path_starts_with", Text(&URL_PATH)).doc("String prefix: `/api` also matches `/apix`."),
        key("path_regex", Text(&REGEX)).doc("Must match the entire path."),
        key("methods", List(&Text(&METHOD)))
            .doc("HTTP methods.")
            .default_doc("any"),
        key(
            "headers",
            MapOf(&AnyOf(&[Text(&REDACTED_VALUE), Object(&MATCH_CONDITION_SECTION)])),
        )
        .doc("Up to 16 required header values or conditions."),
        key(
            "query",
            MapOf(&AnyOf(&[Text(&REDACTED_VALUE), Object(&MATCH_CONDITION_SECTION)])),
        )
        .doc("Like `headers`, for query parameters."),
        key("scheme", Enum(&["http", "https"]))
            .doc("Request scheme.")
            .default_doc("any"),
        PRIORITY.key,
    ],
);

/// The keys of a match of a rule: all but the last one, `priority`.
pub(crate) static RULE_MATCH: Settings = section("rule_match", MATCH.keys.split_at(MATCH.keys.len() - 1).0);

static MATCH_CONDITION_SECTION: Settings = section(
    "condition",
    &[
        key("exact", Text(&REDACTED_VALUE)).doc("Exact value."),
        key("regex", Text(&HEADER_OR_QUERY_REGEX)).doc("Must match the entire value."),
        key("present", Enum(&["true"])).doc("Match any value."),
    ],
);

/// The keys of a path rewrite.
static PATH_CHANGE: Settings = section(
    "path_change",
    &[
        key("prefix", Text(&URL_PATH)).doc("Replaces the matched prefix. Excludes `path` and `regex`."),
        key("path", Text(&URL_PATH)).doc("Replaces the entire path."),
        key("regex", Text(&REGEX)).doc("Pattern to replace."),
        key("replacement", Text(&PATH_REPLACEMENT)).doc("Required with `regex`."),
    ],
);

static REWRITE: Settings = section(
    "rewrite",
    &[key("host", Text(&HOST_AND_PORT)).doc("`Host` sent upstream.")],
)
.with_keys_of(&[&PATH_CHANGE]);

pub(crate) static REDIRECT_PORT: Setting<u16> = key("port", Integer(1, 65_535))
    .doc("Redirect port.")
    .default_doc("port of `scheme`, else unchanged")
    .into_typed_setting();

static REDIRECT: Settings = section(
    "redirect",
    &[
        key("status", Enum(&["301", "302", "303", "307", "308"]))
            .doc("Response status.")
            .default("302"),
        key("scheme", Enum(&["http", "https"]))
            .doc("Redirect scheme.")
            .default_doc("unchanged"),
        key("host", Text(&HOST_NAME))
            .doc("Redirect host.")
            .default_doc("unchanged"),
        REDIRECT_PORT.key,
    ],
)
.with_keys_of(&[&PATH_CHANGE]);

pub(crate) static RESPOND_WITH_QUOTA_USAGE: Setting<bool> = key("quota", Boolean)
    .doc("Respond with the caller's [limits and usage](customers.md#let-customers-read-their-quota) as JSON, and charge nothing.")
    .default("false")
    .into_typed_setting();

static FIXED_RESPONSE_SECTION: Settings = section(
    "respond",
    &[
        key("status", Integer(200, 599))
            .doc("Response status.")
            .default("200"),
        key("body", Text(&REDACTED_VALUE))
            .doc("Body, up to 64 KiB.")
            .default_doc("empty"),
        key("content_type", Text(&CONTENT_TYPE))
            .doc("`Content-Type` header.")
            .default("text/plain; charset=utf-8"),
        RESPOND_WITH_QUOTA_USAGE.key,
    ],
);
