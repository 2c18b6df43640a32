//! The keys of `rules`, which `config/rules` reads.

use super::bounded::WITHOUT_SHARE_WORDS;
use super::forms::{
    COUNT_BY, COUNTED_STATUSES, HEADER_NAME, HEADER_VALUE, MEDIA_TYPE, NAME, REFERENCE, VALUE, WHO, WINDOW,
};
use super::setting::{Setting, Settings, key, section};
use super::sync::MODES;
use super::values::Values::{Boolean, ByName, Either, Integer, Keys, List, ListOfKeys, Text, Words};

pub(in crate::config) static IPV4_PREFIX: Setting<u8> = key("ipv4_prefix", Integer(1, 32))
    .means("IPv4 prefix length override.")
    .or_else("as in `limits`")
    .typed();

pub(in crate::config) static IPV6_PREFIX: Setting<u8> = key("ipv6_prefix", Integer(1, 128))
    .means("IPv6 prefix length override.")
    .or_else("as in `limits`")
    .typed();

pub(in crate::config) static SHADOW: Setting<bool> = key("shadow", Boolean)
    .means("[Shadow mode](limits.md#shadow-mode) (dry run): count without denying.")
    .or("false")
    .typed();

pub(super) static RULE: Settings = section(
    "rule",
    &[
        key("name", Text(&NAME))
            .means("Unique name. Renaming resets the counters.")
            .required(),
        key(
            "by",
            Either(&[
                Words(&[
                    "ip",
                    "path",
                    "method",
                    "route",
                    "upstream",
                    "consumer",
                    "credential",
                    "all",
                ]),
                Text(&COUNT_BY),
            ]),
        )
        .means("[Rate limit key](limits.md#choose-the-rate-limit-key); `all` uses one shared counter.")
        .or("ip"),
        key("missing", Words(&["ip", "skip", "deny"]))
            .means(
                "If a request lacks the key: `ip` counts by address, `skip` skips the rule, `deny` \
                 returns 403.",
            )
            .or("ip"),
        IPV4_PREFIX.key,
        IPV6_PREFIX.key,
        key("windows", List(&Text(&WINDOW)))
            .means(
                "1 to 12 limits. Periods: `second`, `minute`, `hour`, `day`, `week`, `month`, `year`, or a \
                 duration such as `10s`. Periods are in UTC unless written like `day@Asia/Tokyo` or \
                 `month-from-15@Europe/Berlin`. A request counts in all windows or none. Longer windows \
                 cannot have lower limits.",
            )
            .required(),
        key("algorithm", Words(&["fixed", "sliding"]))
            .means("Fixed or [sliding window](algorithms.md#sliding-window). Bounded mode requires `fixed`.")
            .or("fixed"),
        key("hits", Either(&[Integer(1, 4096), Keys(&HITS)]))
            .means("[Request cost](limits.md#request-cost), at most the smallest limit.")
            .or("1"),
        SHADOW.key,
        key("denied", Keys(&DENIED)).means("[Custom 429 response](limits.md#customize-the-429-response)."),
        key("headers", Words(&["kong", "ietf", "both", "none"]))
            .means("Rate limit header style override.")
            .or_else("`limits.headers`"),
        key("mode", Words(MODES))
            .means("Sync mode override.")
            .or_else("`sync.mode`"),
        key("when_without_share", Words(WITHOUT_SHARE_WORDS))
            .means("Per-rule override.")
            .or_else("`bounded.when_without_share`"),
        key("overflow", Words(&["deny", "allow"]))
            .means("Per-rule override.")
            .or_else("`limits.overflow`"),
        key("route", List(&Text(&REFERENCE)))
            .means("Restrict to these routes, which share counters.")
            .or_else("all"),
        key("upstream", Text(&REFERENCE))
            .means("Restrict to this upstream.")
            .or_else("all"),
        key("for", List(&Text(&WHO)))
            .means("Restrict to these clients.")
            .or_else("all"),
        key("exempt", List(&Text(&WHO)))
            .means("Clients exempt from this rule.")
            .or_else("none"),
        key("deny", List(&Text(&WHO)))
            .means("Clients rejected with 403 where the rule applies.")
            .or_else("none"),
        key("one_of", Text(&REFERENCE)).means("Rule group: only its first matching rule applies."),
        key("overrides", ListOfKeys(&OVERRIDE))
            .means("Per-client limits (tiers). The first match replaces the rule's windows."),
    ],
);

pub(in crate::config) static HIDE_RESPONSE_HEADER: Setting<bool> = key("hide_response_header", Boolean)
    .means("Remove `response_header` from the response.")
    .or("false")
    .typed();

static HITS: Settings = section(
    "hits",
    &[
        key("all", Integer(1, 4096)).means("Default cost.").or("1"),
        key("by_method", ByName(&Integer(1, 4096))).means("Cost per HTTP method."),
        key("request_header", Text(&HEADER_NAME)).means("Request header with the cost. Can only raise it."),
        key("response_header", Text(&HEADER_NAME)).means("Upstream response header with the cost."),
        HIDE_RESPONSE_HEADER.key,
        key("statuses", List(&Text(&COUNTED_STATUSES)))
            .means("Count only these response statuses.")
            .or_else("all"),
    ],
);

static DENIED: Settings = section(
    "denied",
    &[
        key("status", Integer(400, 599))
            .means("Response status.")
            .or("429"),
        key("message", Text(&VALUE))
            .means("Error message, up to 4,096 bytes.")
            .or("API rate limit exceeded"),
        key("content_type", Text(&MEDIA_TYPE))
            .means("Send `message` verbatim with this type.")
            .or_else("negotiated"),
        key("headers", ByName(&Text(&HEADER_VALUE))).means("Additional response headers."),
    ],
);

static OVERRIDE: Settings = section(
    "override",
    &[
        key("name", Text(&NAME))
            .means("Unique within the rule. Counters are named `RULE/NAME`.")
            .required(),
        key("for", List(&Text(&WHO)))
            .means("Matching clients.")
            .required(),
        key("windows", List(&Text(&WINDOW)))
            .means("Limits, as in rules.")
            .required(),
    ],
);
