//! Declares the keys of `rules`.

use std::time::Duration;

use weir_rules::Hits;

use crate::schema::forms::{
    COUNT_BY, COUNTED_STATUSES, DOLLARS, HEADER_NAME, HEADER_VALUE, MEDIA_TYPE, NAME, PERIOD, REFERENCE,
    VALUE, WHO, WINDOW,
};
use crate::schema::setting::{Key, Setting, Settings, key, section};
use crate::schema::values::Values::{
    self, Boolean, ByName, Either, Integer, Keys, List, ListOfKeys, Share, Text, Words,
};
use crate::sections::replication::bounded::WITHOUT_SHARE_WORDS;
use crate::sections::replication::sync::MODES;

pub(crate) static IPV4_PREFIX: Setting<u8> = key("ipv4_prefix", Integer(1, 32))
    .means("IPv4 prefix length override.")
    .or_else("as in `limits`")
    .typed();

pub(crate) static IPV6_PREFIX: Setting<u8> = key("ipv6_prefix", Integer(1, 128))
    .means("IPv6 prefix length override.")
    .or_else("as in `limits`")
    .typed();

pub(crate) static SHADOW: Setting<bool> = key("shadow", Boolean)
    .means("[Shadow mode](limits.md#shadow-mode) (dry run): count without denying.")
    .or("false")
    .typed();

const COST_MAX: u64 = Hits::MAX as u64;
/// Two requests of the largest cost.
pub(crate) const BURST_MAX: u64 = 2 * COST_MAX;
/// More requests than a cluster has connections.
pub(crate) const CONCURRENT_MAX: u64 = 100_000_000;

const RATE: Key = key("rate", Text(&WINDOW))
    .means("Refill rate of a [token bucket](algorithms.md#token-bucket). Not in bounded mode.");

const BURST_SIZE: Values = Either(&[Integer(1, BURST_MAX), Text(&DOLLARS)]);

const BURST: Key = key("burst", BURST_SIZE)
    .means("Size of the token bucket: at most the tokens of 31 days.")
    .or_else("the number in `rate`");

const CONCURRENT: Key = key("concurrent", Integer(1, CONCURRENT_MAX))
    .means("[Requests, streams and WebSockets in flight](algorithms.md#concurrency-limit) per key. Not in bounded mode.");

pub(crate) static QUEUE_WAIT: Setting<Duration> = key("wait", Values::Duration("100ms", "5m"))
    .means("Longest time in the queue.")
    .required()
    .typed();

pub(crate) static QUEUE_REQUESTS_MAX: Setting<u64> = key("requests_max", Integer(1, 65_536))
    .means("Queue length per key on each node.")
    .or("1000")
    .typed();

static QUEUE: Settings = section("queue", &[QUEUE_WAIT.key, QUEUE_REQUESTS_MAX.key]);

static BAN: Settings = section(
    "ban",
    &[
        key("after", Text(&WINDOW))
            .means("Denials by this rule, on all nodes together, that ban a key.")
            .required(),
        key("for", Values::Duration("1s", "31d"))
            .means("Length of a ban.")
            .required(),
    ],
);

pub(crate) static RULE: Settings = section(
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
                    "group",
                    "client_cert",
                    "model",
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
            .or_else("required without `rate` or `concurrent`"),
        RATE,
        BURST,
        CONCURRENT,
        key("queue", Keys(&QUEUE))
            .means("[Delay requests](limits.md#queue-requests) instead of denying them."),
        key("ban", Keys(&BAN))
            .means("[Ban keys](limits.md#ban-repeat-offenders) that are denied repeatedly."),
        key("algorithm", Words(&["fixed", "sliding"]))
            .means("Fixed or [sliding window](algorithms.md#sliding-window). Bounded mode requires `fixed`.")
            .or("fixed"),
        key("hits", Either(&[Integer(1, COST_MAX), Keys(&HITS)]))
            .means("[Request cost](limits.md#request-cost), at most the smallest limit.")
            .or("1"),
        SHADOW.key,
        key("report", Either(&[Boolean, Text(&PERIOD)]))
            .means("Keep [usage reports](customers.md#usage-reports): for the periods of the rule's and its tiers' windows, or for this period.")
            .or("false"),
        key("denied", Keys(&DENIED))
            .means("[Custom 429 response](limits.md#customize-the-429-response).")
            .sent_to_clients(),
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
            .means("Clients exempt from this rule."),
        key("deny", List(&Text(&WHO)))
            .means("Clients rejected with 403 where the rule applies."),
        key("one_of", Text(&REFERENCE)).means("Rule group: only its first matching rule applies."),
        key("overrides", ListOfKeys(&OVERRIDE))
            .means("[Tiers](customers.md#plans). The first match replaces the rule's limits."),
    ],
);

pub(crate) static HIDE_RESPONSE_HEADER: Setting<bool> = key("hide_response_header", Boolean)
    .means("Remove `response_header` from the response.")
    .or("false")
    .typed();

pub(crate) static HOLD: Setting<bool> = key("hold", Boolean)
    .means("Hold the cost until the response. With `false`, parallel requests can exceed the limit.")
    .or("true")
    .typed();

const COST: Values = Either(&[Integer(1, COST_MAX), Text(&DOLLARS)]);

static HITS: Settings = section(
    "hits",
    &[
        key("all", COST).means("Default cost.").or("1"),
        key("by_method", ByName(&COST)).means("Cost per HTTP method."),
        key("by_route", ByName(&COST))
            .means("Cost per route. If the method has a cost too, the higher one applies."),
        key("request_header", Text(&HEADER_NAME)).means("Request header with the cost. Can only raise it."),
        key("response_header", Text(&HEADER_NAME)).means("Upstream response header with the cost."),
        HIDE_RESPONSE_HEADER.key,
        key("statuses", List(&Text(&COUNTED_STATUSES)))
            .means("Count only these response statuses.")
            .or_else("all"),
        HOLD.key,
        key("usage", Words(&["tokens", "cost"]))
            .means("Charge the [LLM tokens](llm.md) of the response, or their price, with limits such as `$200/month`. Requires `all`, which is held until then."),
        key("prices", ByName(&Keys(&PRICES)))
            .means("For `usage: cost`: [prices](llm.md#prices) by prefix of the response's model. Other models pay the highest prices."),
    ],
);

/// Leaves room for currencies with small units.
pub(crate) const PRICE_MAX: u32 = 1_000_000;
const PRICE: Values = Either(&[Share(0, PRICE_MAX * 1000), Text(&DOLLARS)]);

static PRICES: Settings = section(
    "prices",
    &[
        key("input", PRICE)
            .means("Price of a million uncached input tokens.")
            .required(),
        key("cache_read", PRICE)
            .means("Price of a million tokens read from the prompt cache.")
            .or_else("`input`"),
        key("cache_write", PRICE)
            .means("Price of a million tokens written to the prompt cache.")
            .or_else("`input`"),
        key("output", PRICE)
            .means("Price of a million output tokens.")
            .required(),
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
            .means("Unique within the rule. The tier is named `RULE/NAME`.")
            .required(),
        key("for", List(&Text(&WHO)))
            .means("Matching clients.")
            .required(),
        key("windows", List(&Text(&WINDOW)))
            .means("Limits, as in rules.")
            .or_else("required without `rate` or `concurrent`"),
        RATE,
        BURST,
        CONCURRENT,
        key("counters", Words(&["separate", "shared"]))
            .means("`shared` counts in the rule's windows of the same period, so a change of tier keeps the usage. Not in bounded mode.")
            .or("separate"),
        key("queue", Keys(&QUEUE)).means("Replaces the rule's queue."),
        key("ban", Keys(&BAN)).means("Replaces the rule's ban."),
    ],
);
