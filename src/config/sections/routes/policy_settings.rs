//! Declares the policies and modifications that a route or `all_routes` can set.

use std::time::Duration;

use crate::schema::forms::{
    COOKIE_ATTRIBUTES, FIELD, HEADER_NAME, HTPASSWD_LINE, LINE, METHOD, NETWORK, ORIGIN, PATH_AND_QUERY,
    PATTERN, REFERENCE, SIGN_IN_URL, VALUE,
};
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::Values::{
    Boolean, ByName, Bytes, Duration as Between, Either, Integer, Keys, List, Text, Words,
};
use crate::sections::consumers::settings::AUTH;

pub(crate) static BODY_BYTES_MAX: Setting<Option<u64>> = key(
    "body_bytes_max",
    Either(&[Words(&["unlimited"]), Bytes(0, u64::MAX)]),
)
.means("Maximum request body size (413), capped by `proxy.body_bytes_max`.")
.or("unlimited")
.typed();

pub(crate) static TERMS: Settings = section(
    "terms",
    &[
        key("auth", Either(&[Words(&["on", "off"]), Keys(&AUTH)]))
            .means("Require [authentication](authentication.md); `on` uses the defaults.")
            .or_else("`off`"),
        key("external_auth", Either(&[Words(&["off"]), Keys(&EXTERNAL_AUTH)]))
            .means("[External authentication](authentication.md#external-authentication) (forward auth)."),
        key("basic_auth", Either(&[Words(&["off"]), Keys(&BASIC_AUTH)]))
            .means("Basic authentication with [htpasswd hashes](authentication.md#htpasswd)."),
        key(
            "session_cookie",
            Either(&[Words(&["off"]), Keys(&SESSION_COOKIE)]),
        )
        .means("Issue a cookie for [session affinity](upstreams.md#session-affinity)."),
        key("request_headers", Either(&[Words(&["off"]), Keys(&CHANGES)]))
            .means("Request [header changes](routing.md#modify-headers-and-query-parameters).")
            .sent_to_upstreams(),
        key("request_query", Either(&[Words(&["off"]), Keys(&CHANGES)]))
            .means("Query parameter changes.")
            .sent_to_upstreams(),
        key(
            "response_headers",
            Either(&[Words(&["off"]), Keys(&RESPONSE_CHANGES)]),
        )
        .means("Response header changes.")
        .sent_to_clients(),
        key("cors", Either(&[Words(&["off"]), Keys(&CORS)])).means("[CORS](plugins.md#cors) policy."),
        key(
            "ip_restriction",
            Either(&[Words(&["off"]), Keys(&IP_RESTRICTION)]),
        )
        .means("[IP allowlist and denylist](plugins.md#ip-allowlist-and-denylist)."),
        key("user_agents", Either(&[Words(&["off"]), Keys(&USER_AGENTS)]))
            .means("[Bot detection](plugins.md#bot-detection) by `User-Agent`."),
        BODY_BYTES_MAX.key,
        key(
            "correlation_id",
            Either(&[Words(&["off"]), Keys(&CORRELATION_ID)]),
        )
        .means("[Correlation ID](plugins.md#correlation-ids) (request ID) header."),
    ],
);

/// Leaves time for a session refresh at the identity provider.
pub(crate) static EXTERNAL_AUTH_TIMEOUT: Setting<Duration> = key("timeout", Between("1ms", "1m"))
    .means("Subrequest timeout, including retries.")
    .or("5s")
    .typed();

static EXTERNAL_AUTH: Settings = section(
    "external_auth",
    &[
        key("upstream", Text(&REFERENCE))
            .means("Authentication service.")
            .required(),
        key("path", Text(&PATH_AND_QUERY))
            .means("Subrequest path.")
            .or("/"),
        key("method", Text(&METHOD)).means("Subrequest method.").or("GET"),
        EXTERNAL_AUTH_TIMEOUT.key,
        key("copy_headers", List(&Text(&HEADER_NAME)))
            .means("Response headers to set on the request. The client's values are removed."),
        key("sign_in", Text(&SIGN_IN_URL)).means("Redirect here instead of returning 401."),
    ],
);

static BASIC_AUTH: Settings = section(
    "basic_auth",
    &[
        key("users", List(&Text(&HTPASSWD_LINE)))
            .means("Lines of an htpasswd file.")
            .one_per_line()
            .required(),
        key("realm", Text(&LINE))
            .means("Realm of the challenge.")
            .or("weir"),
    ],
);

static SESSION_COOKIE: Settings = section(
    "session_cookie",
    &[
        key("name", Text(&HEADER_NAME))
            .means("The cookie that the upstream's `balance` hashes.")
            .required(),
        key("attributes", Text(&COOKIE_ATTRIBUTES))
            .means("Cookie attributes. `Secure` is added over HTTPS.")
            .or("Path=/; HttpOnly"),
    ],
);

pub(crate) static CHANGES: Settings = section(
    "changes",
    &[
        key("remove", List(&Text(&FIELD))).means("Names to remove."),
        key("rename", ByName(&Text(&FIELD))).means("Old name to new name."),
        key("replace", ByName(&Text(&VALUE))).means("Set if present."),
        key("default", ByName(&Text(&VALUE))).means("Set if absent."),
        key("set", ByName(&Text(&VALUE))).means("Set unconditionally."),
        key("add", ByName(&List(&Text(&VALUE)))).means("Append values."),
    ],
);

pub(crate) static ALWAYS: Setting<bool> = key("always", Boolean)
    .means("Also modify Weir's own error responses.")
    .or("false")
    .typed();

static RESPONSE_CHANGES: Settings = section("response_changes", &[ALWAYS.key]).with(&[&CHANGES]);

pub(crate) static CREDENTIALS: Setting<bool> = key("credentials", Boolean)
    .means("Allow credentials. Requires explicit `origins`.")
    .or("false")
    .typed();

/// No browser remembers a preflight for more than a day (Firefox); longer times do no harm.
pub(crate) static MAX_AGE: Setting<Duration> = key("max_age", Between("0s", "365days"))
    .means("Preflight cache duration.")
    .or_else("browser default")
    .typed();

pub(crate) static PRIVATE_NETWORK: Setting<bool> = key("private_network", Boolean)
    .means("Allow Private Network Access.")
    .or("false")
    .typed();

pub(crate) static PREFLIGHT_CONTINUE: Setting<bool> = key("preflight_continue", Boolean)
    .means("Forward preflights upstream.")
    .or("false")
    .typed();

static CORS: Settings = section(
    "cors",
    &[
        key("origins", List(&Either(&[Text(&ORIGIN), Keys(&ORIGIN_PATTERN)])))
            .means("Allowed origins.")
            .or("*"),
        key("methods", List(&Text(&METHOD)))
            .means("Allowed methods. `*` allows whichever method a preflight requests.")
            .or_else("all supported"),
        key("headers", List(&Text(&HEADER_NAME)))
            .means("Allowed request headers.")
            .or_else("as requested"),
        key("exposed_headers", List(&Text(&HEADER_NAME))).means("Response headers exposed to scripts."),
        CREDENTIALS.key,
        MAX_AGE.key,
        PRIVATE_NETWORK.key,
        PREFLIGHT_CONTINUE.key,
    ],
);

static ORIGIN_PATTERN: Settings = section(
    "origin_pattern",
    &[key("regex", Text(&PATTERN))
        .means("Must match the entire origin.")
        .required()],
);

static IP_RESTRICTION: Settings = section(
    "ip_restriction",
    &[
        key("allow", List(&Text(&NETWORK)))
            .means("Allowlist; must not be empty.")
            .or_else("all"),
        key("deny", List(&Text(&NETWORK))).means("Denylist; overrides `allow`."),
        key("status", Integer(400, 599))
            .means("Rejection status.")
            .or("403"),
        key("message", Text(&LINE))
            .means("Rejection message.")
            .or("Your IP address is not allowed"),
    ],
);

pub(crate) static DENY_ROBOTS: Setting<bool> = key("deny_robots", Boolean)
    .means("Also reject known crawlers, link previewers and HTTP libraries.")
    .or("false")
    .typed();

static USER_AGENTS: Settings = section(
    "user_agents",
    &[
        key("allow", List(&Text(&PATTERN)))
            .means("Allowlist (partial match); overrides `deny` and `deny_robots`."),
        key("deny", List(&Text(&PATTERN))).means("Denylist (partial match); returns 403."),
        DENY_ROBOTS.key,
    ],
);

pub(crate) static ECHO: Setting<bool> = key("echo", Boolean)
    .means("Also return the ID to the client.")
    .or("false")
    .typed();

static CORRELATION_ID: Settings = section(
    "correlation_id",
    &[
        key("header", Text(&HEADER_NAME))
            .means("Header name.")
            .or("x-correlation-id"),
        key("generator", Words(&["uuid", "counter"]))
            .means("Generator for requests without an ID.")
            .or("uuid"),
        ECHO.key,
    ],
);
