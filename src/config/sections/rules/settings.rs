//! Declares the keys of `rules`.

use std::time::Duration;

use weir_rules::Hits;

use crate::schema::forms::{
    COUNT_BY, COUNTED_STATUSES, DOLLARS, FILE_PATH, HEADER_NAME, HEADER_VALUE, MEDIA_TYPE, NAME, NAME_REF,
    PERIOD, REDACTED_VALUE, RESPONSE_TEMPLATE, SELECTOR, WINDOW_LIMIT,
};
use crate::schema::setting::{Key, Setting, Settings, key, section};
use crate::schema::values::ValueType::{
    self, AnyOf, Boolean, Enum, Fraction, Integer, List, MapOf, Object, ObjectList, Text,
};
use crate::sections::replication::bounded::NO_SHARE_POLICIES;
use crate::sections::replication::sync::SYNC_MODES;
use crate::sections::routes::settings::RULE_MATCH;

pub(crate) static IPV4_PREFIX_LEN: Setting<u8> = key("ipv4_prefix", Integer(1, 32))
    .doc("Per-rule IPv4 prefix length.")
    .default_doc("as in `limits`")
    .into_typed_setting();

pub(crate) static IPV6_PREFIX_LEN: Setting<u8> = key("ipv6_prefix", Integer(1, 128))
    .doc("Per-rule IPv6 prefix length.")
    .default_doc("as in `limits`")
    .into_typed_setting();

pub(crate) static SHADOW_MODE: Setting<bool> = key("shadow", Boolean)
    .doc("[Shadow mode](limits.md#shadow-mode) (dry run): count without denying.")
    .default("false")
    .into_typed_setting();

const COST_MAX: u64 = Hits::MAX as u64;
/// The maximum size of a token bucket: two requests of the largest cost.
pub(crate) const BURST_MAX: u64 = 2 * COST_MAX;
/// The maximum concurrency limit, which exceeds the number of connections of any cluster.
pub(crate) const CONCURRENCY_LIMIT_MAX: u64 = 100_000_000;

const BUCKET_RATE_KEY: Key = key("rate", Text(&WINDOW_LIMIT))
    .doc("Refill rate of a [token bucket](algorithms.md#token-bucket). Not in bounded mode.");

const BURST_SIZE: ValueType = AnyOf(&[Integer(1, BURST_MAX), Text(&DOLLARS)]);

const BUCKET_BURST_KEY: Key = key("burst", BURST_SIZE)
    .doc("Size of the token bucket: at most the tokens of 31 days.")
    .default_doc("the number in `rate`");

const CONCURRENCY_LIMIT_KEY: Key = key("concurrent", Integer(1, CONCURRENCY_LIMIT_MAX))
    .doc("[Requests, streams and WebSockets in flight](algorithms.md#concurrency-limit) per key. Not in bounded mode.");

pub(crate) static QUEUE_WAIT_MAX: Setting<Duration> = key("wait", ValueType::Duration("100ms", "5m"))
    .doc("Longest time in the queue.")
    .required()
    .into_typed_setting();

pub(crate) static QUEUE_REQUESTS_MAX: Setting<u64> = key("requests_max", Integer(1, 65_536))
    .doc("Queue length per key on each node.")
    .default("1000")
    .into_typed_setting();

static QUEUE: Settings = section("queue", &[QUEUE_WAIT_MAX.key, QUEUE_REQUESTS_MAX.key]);

static BAN: Settings = section(
    "ban",
    &[
        key("after", Text(&WINDOW_LIMIT))
            .doc("Denials by this rule, on all nodes together, that ban a key.")
            .required(),
        key("for", ValueType::Duration("1s", "31d"))
            .doc("Length of a ban.")
            .required(),
    ],
);

pub(crate) static RULE: Settings = section(
    "rule",
    &[
        key("name", Text(&NAME))
            .doc("Unique name. Renaming resets the counters.")
            .required(),
        key(
            "by",
            AnyOf(&[
                Enum(&[
                    "ip",
                    "path",
                    "method",
                    "route",
                    "upstream",
                    "consumer",
                    "credential",
                    "group",
                    "client_cert",
                    "model",
                    "all",
                ]),
                Text(&COUNT_BY),
            ]),
        )
        .doc("[Counter key](limits.md#choose-the-counter-key); `all` uses one shared counter.")
        .default("ip"),
        key("missing", Enum(&["ip", "skip", "deny"]))
            .doc(
                "If a request lacks the key: `ip` counts by address, `skip` skips the rule, `deny` \
                 returns 403.",
            )
            .default("ip"),
        IPV4_PREFIX_LEN.key,
        IPV6_PREFIX_LEN.key,
        key("windows", List(&Text(&WINDOW_LIMIT)))
            .doc(
                "1 to 12 limits. Periods: `second`, `minute`, `hour`, `day`, `week`, `month`, `year`, or a \
                 duration such as `10s`. Periods are in UTC unless written like `day@Asia/Tokyo` or \
                 `month-from-15@Europe/Berlin`. A request counts in all windows or none. Longer windows \
                 cannot have lower limits.",
            )
            .default_doc("required without `rate` or `concurrent`"),
        BUCKET_RATE_KEY,
        BUCKET_BURST_KEY,
        CONCURRENCY_LIMIT_KEY,
        key("queue", Object(&QUEUE))
            .doc("[Delay requests](limits.md#queue-requests) instead of denying them."),
        key("ban", Object(&BAN))
            .doc("[Ban keys](limits.md#ban-repeat-offenders) that are denied repeatedly."),
        key("algorithm", Enum(&["fixed", "sliding"]))
            .doc("Fixed or [sliding window](algorithms.md#sliding-window). Bounded mode requires `fixed`.")
            .default("fixed"),
        key("hits", AnyOf(&[Integer(1, COST_MAX), Object(&REQUEST_COST_SECTION)]))
            .doc("[Request cost](limits.md#request-cost), at most the smallest limit.")
            .default("1"),
        SHADOW_MODE.key,
        key("report", AnyOf(&[Boolean, Text(&PERIOD)]))
            .doc("Keep [usage reports](usage-reports.md): for the periods of the rule's and its plans' windows, or for this period.")
            .default("false"),
        key("denied", Object(&DENIAL_RESPONSE_SECTION))
            .doc("[Custom 429 response](responses.md#customize-the-429-response).")
            .mark_client_visible(),
        key("headers", AnyOf(&[Enum(&["kong", "ietf", "both", "none"]), MapOf(&Text(&RESPONSE_TEMPLATE))]))
            .doc("Per-rule rate limit header style, or up to 16 headers of your own.")
            .mark_client_visible()
            .default_doc("`limits.headers`"),
        key("mode", Enum(SYNC_MODES))
            .doc("Per-rule sync mode.")
            .default_doc("`sync.mode`"),
        key("when_without_share", Enum(NO_SHARE_POLICIES))
            .doc("Replaces `bounded.when_without_share`.")
            .default_doc("`bounded.when_without_share`"),
        key("overflow", Enum(&["deny", "allow"]))
            .doc("Replaces `limits.overflow`.")
            .default_doc("`limits.overflow`"),
        key("route", List(&Text(&NAME_REF)))
            .doc("Restrict to these routes, which share counters.")
            .default_doc("all"),
        key("upstream", Text(&NAME_REF))
            .doc("Restrict to this upstream.")
            .default_doc("all"),
        key("for", List(&Text(&SELECTOR)))
            .doc("Restrict to these clients.")
            .default_doc("all"),
        key("matches", ObjectList(&RULE_MATCH))
            .doc("Restrict to requests that meet one of up to 64 [conditions](limits.md#match-requests).")
            .default_doc("all"),
        key("exempt", List(&Text(&SELECTOR)))
            .doc("Clients exempt from this rule."),
        key("deny", List(&Text(&SELECTOR)))
            .doc("Clients rejected with 403 where the rule applies."),
        key("one_of", Text(&NAME_REF)).doc("Rule group: only its first matching rule applies."),
        key("overrides", ObjectList(&TIER_SECTION))
            .doc("[Plans](customers.md#plans). The first match replaces the rule's limits."),
    ],
);

pub(crate) static HIDE_COST_RESPONSE_HEADER: Setting<bool> = key("hide_response_header", Boolean)
    .doc("Remove `response_header` from the response.")
    .default("false")
    .into_typed_setting();

pub(crate) static HOLD_COST_UNTIL_RESPONSE: Setting<bool> = key("hold", Boolean)
    .doc("Hold the cost until the response. With `false`, parallel requests can exceed the limit.")
    .default("true")
    .into_typed_setting();

const COST_TYPE: ValueType = AnyOf(&[Integer(1, COST_MAX), Text(&DOLLARS)]);

static REQUEST_COST_SECTION: Settings = section(
    "hits",
    &[
        key("all", COST_TYPE).doc("Default cost.").default("1"),
        key("by_method", MapOf(&COST_TYPE)).doc("Cost per HTTP method."),
        key("by_route", MapOf(&COST_TYPE))
            .doc("Cost per route. If the method has a cost too, the higher one applies."),
        key("request_header", Text(&HEADER_NAME)).doc("Request header with the cost. Can only raise it."),
        key("response_header", Text(&HEADER_NAME)).doc("Upstream response header with the cost."),
        HIDE_COST_RESPONSE_HEADER.key,
        key("statuses", List(&Text(&COUNTED_STATUSES)))
            .doc("Count only these response statuses.")
            .default_doc("all"),
        HOLD_COST_UNTIL_RESPONSE.key,
        key("usage", Enum(&["tokens", "cost"]))
            .doc("Charge the [LLM tokens](llm.md) of the response, or their price, with limits such as `$200/month`. Requires `all`, which is held until then."),
        key("prices", MapOf(&Object(&MODEL_PRICES_SECTION)))
            .doc("For `usage: cost`: [prices](llm.md#prices) by prefix of the response's model. Other models pay the highest prices."),
    ],
);

/// The maximum price of a million tokens, high enough for currencies with small units.
pub(crate) const MODEL_PRICE_MAX: u32 = 1_000_000;
const MODEL_PRICE_TYPE: ValueType = AnyOf(&[Fraction(0, MODEL_PRICE_MAX * 1000), Text(&DOLLARS)]);

static MODEL_PRICES_SECTION: Settings = section(
    "prices",
    &[
        key("input", MODEL_PRICE_TYPE)
            .doc("Price of a million uncached input tokens.")
            .required(),
        key("cache_read", MODEL_PRICE_TYPE)
            .doc("Price of a million tokens read from the prompt cache.")
            .default_doc("`input`"),
        key("cache_write", MODEL_PRICE_TYPE)
            .doc("Price of a million tokens written to the prompt cache.")
            .default_doc("`input`"),
        key("output", MODEL_PRICE_TYPE)
            .doc("Price of a million output tokens.")
            .required(),
    ],
);

static DENIAL_RESPONSE_SECTION: Settings = section(
    "denied",
    &[
        key("status", Integer(400, 599))
            .doc("Response status.")
            .default("429"),
        key("message", Text(&REDACTED_VALUE))
            .doc("Error message, up to 4,096 bytes.")
            .default("API rate limit exceeded"),
        key("content_type", Text(&MEDIA_TYPE))
            .doc("Send the template, or else `message` verbatim, with this type.")
            .default_doc("negotiated"),
        key("template", Text(&RESPONSE_TEMPLATE))
            .doc("Response body, up to 64 KiB. Requires `content_type`."),
        key("template_file", Text(&FILE_PATH)).doc("File with the template. Only in configuration files."),
        key("headers", MapOf(&Text(&HEADER_VALUE))).doc("Additional response headers."),
    ],
);

static TIER_SECTION: Settings = section(
    "override",
    &[
        key("name", Text(&NAME))
            .doc("Unique within the rule. The plan is named `RULE/NAME`.")
            .required(),
        key("for", List(&Text(&SELECTOR)))
            .doc("Matching clients.")
            .default_doc("required without `matches`"),
        key("matches", ObjectList(&RULE_MATCH))
            .doc("Matching requests, as in rules.")
            .default_doc("all"),
        key("windows", List(&Text(&WINDOW_LIMIT)))
            .doc("Limits, as in rules.")
            .default_doc("required without `rate` or `concurrent`"),
        BUCKET_RATE_KEY,
        BUCKET_BURST_KEY,
        CONCURRENCY_LIMIT_KEY,
        key("counters", Enum(&["separate", "shared"]))
            .doc("`shared` counts in the rule's windows of the same period, so a change of plan keeps the usage. Not in bounded mode.")
            .default("separate"),
        key("queue", Object(&QUEUE)).doc("Replaces the rule's queue."),
        key("ban", Object(&BAN)).doc("Replaces the rule's ban."),
    ],
);
