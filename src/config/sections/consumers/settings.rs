//! Declares the keys of `consumers` and `auth`.

use std::time::Duration;

use crate::schema::forms::{
    CALLER, CLAIM_VALUE, CONSUMER, CREDENTIAL, CREDENTIAL_PLACE, FILE, KEYS_URL, PEM, PUBLIC_KEY, TIMESTAMP,
    TOKEN_SECRET,
};
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::Values::{
    Boolean, ByName, Duration as Between, Either, Keys, List, ListOfKeys, Text, Words,
};

pub(crate) static CONSUMERS: Settings = section(
    "consumer",
    &[
        key("name", Text(&CONSUMER)).means("Unique name.").required(),
        key("id", Text(&CONSUMER)).means("Sent upstream as `X-Consumer-ID`."),
        key("custom_id", Text(&CONSUMER)).means("Sent upstream as `X-Consumer-Custom-ID`."),
        key("groups", List(&Text(&CONSUMER))).means("Group memberships."),
        key("keys", List(&Either(&[Text(&CREDENTIAL), Keys(&API_KEY)])))
            .means("API key hashes from `weir keygen api-key`.")
            .one_per_line(),
        key("basic", ByName(&Text(&CREDENTIAL)))
            .means("Basic authentication: username to hash of `USERNAME:PASSWORD`."),
        key("tokens", ListOfKeys(&ISSUER)).means(
            "[JWT](authentication.md#jwt) issuers. Each needs `secret`, `public_key`, `jwks` or `discovery`.",
        ),
    ],
);

static API_KEY: Settings = section(
    "api_key",
    &[
        key("hash", Text(&CREDENTIAL))
            .means("Hash of the key.")
            .required(),
        key("expires", Text(&TIMESTAMP))
            .means("Time from which the key is [rejected](authentication.md#expire-and-revoke-keys).")
            .or_else("never"),
    ],
);

static ISSUER: Settings = section(
    "token_issuer",
    &[
        key("issuer", Text(&CLAIM_VALUE))
            .means("Unique `iss` claim. `{tenantid}` matches the `tid` claim.")
            .required(),
        key("secret", List(&Text(&TOKEN_SECRET))).means("HMAC secret; list several for rotation."),
        key("public_key", List(&Text(&PUBLIC_KEY)))
            .means("Public key or certificate; list several for rotation."),
        key("jwks", Text(&KEYS_URL)).means("JWKS URL."),
        key("discovery", Either(&[Words(&["on"]), Text(&KEYS_URL)]))
            .means("OIDC discovery document that names the JWKS; `on` derives its URL from `issuer`."),
        key("ca", Text(&PEM))
            .means("CAs for `jwks` or `discovery`.")
            .or_else("system CAs"),
        key("bearer_token_file", Text(&FILE))
            .means("Token sent to the `jwks` or `discovery` host; read for each fetch."),
        key("algorithm", Words(ALGORITHMS))
            .means("Only accepted signature algorithm.")
            .or_else("any matching the keys"),
        key("audience", List(&Text(&CLAIM_VALUE)))
            .means("Accepted `aud` claims.")
            .or_else("all"),
        key("claims", ByName(&List(&Text(&CLAIM_VALUE))))
            .means("[Required claims](authentication.md#require-claims); other tokens get 401."),
    ],
);

/// Those that tokens can be signed with.
pub(crate) const ALGORITHMS: &[&str] = &[
    "HS256", "HS384", "HS512", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384",
    "EdDSA",
];

pub(crate) static HIDE_CREDENTIALS: Setting<bool> = key("hide_credentials", Boolean)
    .means("Remove credentials before forwarding.")
    .or("false")
    .typed();

pub(crate) static EACH_KIND: Setting<bool> = key("each_kind", Boolean)
    .means(
        "Require every credential type in `from` (JWT, API key, password). The last identifies the \
         consumer.",
    )
    .or("false")
    .typed();

pub(crate) static OPTIONS_PASS: Setting<bool> = key("options_pass", Boolean)
    .means("Skip authentication for OPTIONS requests (CORS preflights).")
    .or("false")
    .typed();

/// A year is what Kong allows.
pub(crate) static LIFETIME_MAX: Setting<Option<Duration>> = key(
    "lifetime_max",
    Either(&[Words(&["unlimited"]), Between("1s", "366days")]),
)
.means("Maximum remaining JWT lifetime. Setting it requires an `exp` claim.")
.or("unlimited")
.typed();

/// RFC 7519 §4.1.4 allows "a few minutes".
pub(crate) static LEEWAY: Setting<Duration> = key("leeway", Between("0s", "10m"))
    .means("Clock skew tolerated for `nbf`, `exp` and `lifetime_max`.")
    .or_else("60s for `nbf` only")
    .typed();

pub(crate) static AUTH: Settings = section(
    "auth",
    &[
        key(
            "from",
            List(&Either(&[
                Words(&["bearer", "basic", "jwt"]),
                Text(&CREDENTIAL_PLACE),
            ])),
        )
        .means("Credential locations, in search order.")
        .or("[header:x-api-key, bearer, basic]"),
        EACH_KIND.key,
        HIDE_CREDENTIALS.key,
        key("anonymous", Text(&CONSUMER))
            .means("Consumer for unauthenticated requests, which otherwise get 401."),
        key("allow", List(&Text(&CALLER)))
            .means("ACL allowlist; others get 403.")
            .or_else("all consumers"),
        key("deny", List(&Text(&CALLER))).means("ACL denylist; overrides `allow`."),
        OPTIONS_PASS.key,
        key("tokens", Keys(&TOKEN_TERMS)).means("[JWT](authentication.md#jwt) validation."),
    ],
);

static TOKEN_TERMS: Settings = section(
    "token_terms",
    &[
        key("issuer_claim", Text(&CONSUMER))
            .means("Claim, or else JWT header field, that names the issuer.")
            .or("iss"),
        key(
            "verify",
            Either(&[Words(&["none"]), List(&Words(&["exp", "nbf"]))]),
        )
        .means("Time claims to require and verify; others are ignored.")
        .or_else("both, if present"),
        LIFETIME_MAX.key,
        LEEWAY.key,
        key("claims", ByName(&List(&Text(&CLAIM_VALUE))))
            .means("[Required claims](authentication.md#require-claims); other valid tokens get 403."),
    ],
);
