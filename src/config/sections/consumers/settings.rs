//! Declares the keys of `consumers` and `auth`.

use std::time::Duration;

use crate::schema::forms::{
    CLAIM_VALUE, CONSUMER_NAME, CONSUMER_OR_GROUP_SELECTOR, CREDENTIAL, CREDENTIAL_SOURCE, FILE_PATH,
    JWKS_URL, JWT_SECRET, PEM, PUBLIC_KEY, TIMESTAMP,
};
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{
    AnyOf, Boolean, Duration as Between, Enum, List, MapOf, Object, ObjectList, Text,
};

pub(crate) static CONSUMERS: Settings = section(
    "consumer",
    &[
        key("name", Text(&CONSUMER_NAME)).doc("Unique name.").required(),
        key("id", Text(&CONSUMER_NAME)).doc("Sent upstream as `X-Consumer-ID`."),
        key("custom_id", Text(&CONSUMER_NAME)).doc("Sent upstream as `X-Consumer-Custom-ID`."),
        key("groups", List(&Text(&CONSUMER_NAME))).doc("Group memberships."),
        key("keys", List(&AnyOf(&[Text(&CREDENTIAL), Object(&API_KEY)])))
            .doc("API key hashes from `weir keygen api-key`.")
            .split_secret_lines(),
        key("basic", MapOf(&Text(&CREDENTIAL)))
            .doc("Basic authentication: username to hash of `USERNAME:PASSWORD`."),
        key("tokens", ObjectList(&ISSUER)).doc(
            "[JWT](authentication.md#jwt) issuers. Each needs `secret`, `public_key`, `jwks` or `discovery`.",
        ),
    ],
);

static API_KEY: Settings = section(
    "api_key",
    &[
        key("hash", Text(&CREDENTIAL)).doc("Hash of the key.").required(),
        key("expires", Text(&TIMESTAMP))
            .doc("Time from which the key is [rejected](authentication.md#expire-and-revoke-keys).")
            .default_doc("never"),
    ],
);

static ISSUER: Settings = section(
    "token_issuer",
    &[
        key("issuer", Text(&CLAIM_VALUE))
            .doc("Unique `iss` claim. `{tenantid}` matches the `tid` claim.")
            .required(),
        key("secret", List(&Text(&JWT_SECRET))).doc("HMAC secret; list several for rotation."),
        key("public_key", List(&Text(&PUBLIC_KEY)))
            .doc("Public key or certificate; list several for rotation."),
        key("jwks", Text(&JWKS_URL)).doc("JWKS URL."),
        key("discovery", AnyOf(&[Enum(&["on"]), Text(&JWKS_URL)]))
            .doc("OIDC discovery document that names the JWKS; `on` derives its URL from `issuer`."),
        key("ca", Text(&PEM))
            .doc("CAs for `jwks` or `discovery`.")
            .default_doc("system CAs"),
        key("bearer_token_file", Text(&FILE_PATH))
            .doc("Token sent to the `jwks` or `discovery` host; read for each fetch."),
        key("algorithm", Enum(JWT_ALGORITHMS))
            .doc("Only accepted signature algorithm.")
            .default_doc("any matching the keys"),
        key("audience", List(&Text(&CLAIM_VALUE)))
            .doc("Accepted `aud` claims.")
            .default_doc("all"),
        key("claims", MapOf(&List(&Text(&CLAIM_VALUE))))
            .doc("[Required claims](authentication.md#require-claims); other tokens get 401."),
    ],
);

/// The supported JWT signature algorithms.
pub(crate) const JWT_ALGORITHMS: &[&str] = &[
    "HS256", "HS384", "HS512", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384",
    "EdDSA",
];

pub(crate) static HIDE_CREDENTIALS: Setting<bool> = key("hide_credentials", Boolean)
    .doc("Remove credentials before forwarding.")
    .default("false")
    .into_typed_setting();

pub(crate) static REQUIRE_EACH_CREDENTIAL_TYPE: Setting<bool> = key("each_kind", Boolean)
    .doc(
        "Require every credential type in `from` (JWT, API key, password). The last identifies the \
         consumer.",
    )
    .default("false")
    .into_typed_setting();

pub(crate) static SKIP_AUTH_FOR_OPTIONS: Setting<bool> = key("options_pass", Boolean)
    .doc("Skip authentication for OPTIONS requests (CORS preflights).")
    .default("false")
    .into_typed_setting();

/// The maximum remaining lifetime of a JWT. The upper bound of one year matches Kong's.
pub(crate) static JWT_LIFETIME_MAX: Setting<Option<Duration>> = key(
    "lifetime_max",
    AnyOf(&[Enum(&["unlimited"]), Between("1s", "366days")]),
)
.doc("Maximum remaining JWT lifetime. Setting it requires an `exp` claim.")
.default("unlimited")
.into_typed_setting();

/// The tolerated clock skew for JWTs. RFC 7519 §4.1.4 allows "a few minutes".
pub(crate) static JWT_LEEWAY: Setting<Duration> = key("leeway", Between("0s", "10m"))
    .doc("Clock skew tolerated for `nbf`, `exp` and `lifetime_max`.")
    .default_doc("60s for `nbf` only")
    .into_typed_setting();

pub(crate) static AUTH: Settings = section(
    "auth",
    &[
        key(
            "from",
            List(&AnyOf(&[
                Enum(&["bearer", "basic", "jwt"]),
                Text(&CREDENTIAL_SOURCE),
            ])),
        )
        .doc("Credential locations, in search order.")
        .default("[header:x-api-key, bearer, basic]"),
        REQUIRE_EACH_CREDENTIAL_TYPE.key,
        HIDE_CREDENTIALS.key,
        key("anonymous", Text(&CONSUMER_NAME))
            .doc("Consumer for unauthenticated requests, which otherwise get 401."),
        key("allow", List(&Text(&CONSUMER_OR_GROUP_SELECTOR)))
            .doc("ACL allowlist; others get 403.")
            .default_doc("all consumers"),
        key("deny", List(&Text(&CONSUMER_OR_GROUP_SELECTOR))).doc("ACL denylist; overrides `allow`."),
        SKIP_AUTH_FOR_OPTIONS.key,
        key("tokens", Object(&JWT_OPTIONS)).doc("[JWT](authentication.md#jwt) validation."),
    ],
);

static JWT_OPTIONS: Settings = section(
    "token_terms",
    &[
        key("issuer_claim", Text(&CONSUMER_NAME))
            .doc("Claim, or else JWT header field, that names the issuer.")
            .default("iss"),
        key("verify", AnyOf(&[Enum(&["none"]), List(&Enum(&["exp", "nbf"]))]))
            .doc("Time claims to require and verify; others are ignored.")
            .default_doc("both, if present"),
        JWT_LIFETIME_MAX.key,
        JWT_LEEWAY.key,
        key("claims", MapOf(&List(&Text(&CLAIM_VALUE))))
            .doc("[Required claims](authentication.md#require-claims); other valid tokens get 403."),
    ],
);
