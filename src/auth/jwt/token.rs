//! Parses JSON Web Tokens (RFC 7519), and checks their times and audience.

use std::time::Duration;

use base64::Engine as _;
use serde_json::{Map, Value};
use weir_rules::UnixMillis;

use super::claims::{Claims, RequiredClaim};
use super::key::{SignedMessage, TokenKey};
use super::signature_cache::is_signed_by_any;
use crate::credential_source::BASE64_URL;
use crate::rejection::TokenRejection;

/// The maximum length of a token in bytes. Tokens that list a user's groups in a large company can reach half this size.
pub const TOKEN_BYTES_MAX: usize = 16 * 1024;

/// The header parameter that lists mandatory extensions (RFC 7515 §4.1.11). Weir supports none, and rejects tokens that have
/// it.
const CRIT_HEADER: &str = "crit";

/// Default tolerance for `nbf`. Issuers set it to their own current time, so any clock skew would reject fresh tokens.
const NOT_BEFORE_LEEWAY: Duration = Duration::from_secs(60);

/// A parsed JWT. Its contents are untrusted until its signature is verified.
pub(crate) struct Token<'t> {
    header: Map<String, Value>,
    claims: Map<String, Value>,
    /// The signed part of the token: the encoded header and claims.
    signing_input: &'t str,
    signature: &'t str,
}

/// A route's requirements for JWTs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenPolicy {
    /// The claim that names the issuer. A header parameter of that name is the fallback.
    pub issuer_claim: String,
    /// The time claims to check.
    pub times: TimeChecks,
    /// The maximum time from now until `exp`. `None` accepts any expiry, or none.
    pub lifetime_max: Option<Duration>,
    /// The clock skew tolerated in all time checks. If `None`, the tolerance is 60 seconds for `nbf`, and zero otherwise.
    pub leeway: Option<Duration>,
    /// Claims that tokens must have on this route.
    pub claims: Vec<RequiredClaim>,
}

/// Selects the time claims to check: `exp` (expiry) and `nbf` (not before) (RFC 7519 §4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TimeChecks {
    /// Checks each time claim that is present.
    #[default]
    Present,
    /// Checks the selected claims, which must be present.
    Required {
        /// Whether `exp` is required and checked.
        exp: bool,
        /// Whether `nbf` is required and checked.
        nbf: bool,
    },
}

impl Default for TokenPolicy {
    fn default() -> Self {
        Self {
            issuer_claim: "iss".to_owned(),
            times: TimeChecks::default(),
            lifetime_max: None,
            leeway: None,
            claims: Vec::new(),
        }
    }
}

impl<'t> Token<'t> {
    /// Parses the compact serialization (RFC 7515 §7.1). Returns `None` if it is invalid.
    pub(crate) fn parse(text: &'t str) -> Option<Self> {
        if text.len() > TOKEN_BYTES_MAX {
            return None;
        }
        let (message, signature) = text.rsplit_once('.')?;
        // RFC 7515 forbids padding, but AWS load balancers add it.
        let unpadded = signature.strip_suffix("==").or(signature.strip_suffix('='));
        let signature = unpadded.unwrap_or(signature);
        let (header, claims) = message.split_once('.')?;
        let object = |part: &str| -> Option<Map<String, Value>> {
            serde_json::from_slice(&BASE64_URL.decode(part).ok()?).ok()
        };
        let header = object(header)?;
        (!header.contains_key(CRIT_HEADER)).then_some(Self {
            claims: object(claims)?,
            header,
            signing_input: message,
            signature,
        })
    }

    /// Returns the unverified issuer name from the claim `claim`, or else from the header parameter of that name.
    pub(crate) fn issuer(&self, claim: &str) -> Option<&str> {
        let value = self.claims.get(claim).or_else(|| self.header.get(claim))?;
        value.as_str().filter(|issuer| !issuer.is_empty())
    }

    /// The top-level claim `name`, if it is a string.
    pub(crate) fn string_claim(&self, name: &str) -> Option<&str> {
        self.claims.get(name)?.as_str()
    }

    /// Returns the ID of the signing key (`kid`), if the header has one.
    pub(crate) fn key_id(&self) -> Option<&str> {
        self.header.get("kid")?.as_str()
    }

    /// Returns the signature algorithm (`alg`) that the header names.
    pub(crate) fn algorithm(&self) -> Option<&str> {
        self.header.get("alg")?.as_str()
    }

    /// Returns whether one of `keys` verifies the token's signature.
    pub(crate) fn is_signed_by<'k>(
        &self,
        keys: impl IntoIterator<Item = &'k TokenKey, IntoIter: Clone>,
    ) -> bool {
        let signed = SignedMessage {
            message: self.signing_input.as_bytes(),
            signature: self.signature,
        };
        self.algorithm()
            .is_some_and(|algorithm| is_signed_by_any(keys.into_iter(), algorithm, &signed))
    }

    /// Returns whether `aud` contains one of `audiences` (RFC 7519 §4.1.3). An empty list accepts every token.
    pub(crate) fn has_audience(&self, audiences: &[String]) -> bool {
        let is_accepted = |value: &Value| audiences.iter().any(|one| value.as_str() == Some(one.as_str()));
        audiences.is_empty()
            || match self.claims.get("aud") {
                Some(Value::Array(several)) => several.iter().any(is_accepted),
                Some(one) => is_accepted(one),
                None => false,
            }
    }

    /// Checks `exp`, `nbf` and the remaining lifetime at `now`.
    pub(crate) fn check_times(&self, policy: &TokenPolicy, now: UnixMillis) -> Result<(), TokenRejection> {
        // Issuers count whole seconds.
        #[expect(clippy::cast_precision_loss, reason = "exact for the next 285 million years")]
        let now = (now.0 / 1000) as f64;
        let time = |name| {
            let seconds = self.claims.get(name).and_then(Value::as_f64);
            seconds.ok_or(TokenRejection::InvalidTime)
        };
        let (checks_exp, checks_nbf) = match policy.times {
            TimeChecks::Present => (self.claims.contains_key("exp"), self.claims.contains_key("nbf")),
            TimeChecks::Required { exp, nbf } => (exp, nbf),
        };
        let leeway = policy.leeway.unwrap_or_default().as_secs_f64();
        if checks_exp && time("exp")? + leeway <= now {
            return Err(TokenRejection::Expired);
        }
        if checks_nbf && time("nbf")? > now + policy.leeway.unwrap_or(NOT_BEFORE_LEEWAY).as_secs_f64() {
            return Err(TokenRejection::NotYetValid);
        }
        match policy.lifetime_max {
            Some(max) if time("exp")? - now > max.as_secs_f64() + leeway => Err(TokenRejection::Lifetime),
            _ => Ok(()),
        }
    }

    /// Returns the claims. Call this only after verifying the signature.
    pub(crate) fn into_claims(self) -> Claims {
        Claims::new(self.claims)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode_test_token(claims: &Value) -> String {
        let part = |json: &Value| BASE64_URL.encode(json.to_string());
        format!(
            "{}.{}.",
            part(&serde_json::json!({ "alg": "HS256", "kid": "k1" })),
            part(claims)
        )
    }

    #[test]
    fn a_token_holds_from_its_beginning_until_its_end() {
        let text = encode_test_token(&serde_json::json!({ "nbf": 100, "exp": 200 }));
        let token = Token::parse(&text).unwrap();
        let required = |exp, nbf| TimeChecks::Required { exp, nbf };
        for (times, lifetime_max, expected) in [
            (TimeChecks::Present, None, [false, true, true, false]),
            (required(true, false), None, [true, true, true, false]),
            (required(false, true), None, [false, true, true, true]),
            (required(false, false), None, [true; 4]),
            (TimeChecks::Present, Some(50), [false, false, true, false]),
        ] {
            let policy = TokenPolicy {
                times,
                lifetime_max: lifetime_max.map(Duration::from_secs),
                leeway: Some(Duration::ZERO),
                ..TokenPolicy::default()
            };
            let holds = [99_999, 100_000, 199_999, 200_000]
                .map(|now| token.check_times(&policy, UnixMillis(now)).is_ok());
            assert_eq!(holds, expected, "{policy:?}");
        }
    }

    #[test]
    fn leeway_extends_expiry_only_when_configured() {
        let text = encode_test_token(&serde_json::json!({ "nbf": 100, "exp": 200 }));
        let token = Token::parse(&text).unwrap();
        for (leeway, first, last) in [(None, 40, 199), (Some(5), 95, 204)] {
            let policy = TokenPolicy {
                leeway: leeway.map(Duration::from_secs),
                ..TokenPolicy::default()
            };
            assert_eq!(
                [first - 1, first, last, last + 1]
                    .map(|now| token.check_times(&policy, UnixMillis(now * 1000))),
                [
                    Err(TokenRejection::NotYetValid),
                    Ok(()),
                    Ok(()),
                    Err(TokenRejection::Expired)
                ]
            );
        }
    }

    #[test]
    fn a_time_that_has_to_be_there_is_a_number() {
        let now = UnixMillis(1);
        for (claims, present, required) in [
            (serde_json::json!({}), true, false),
            (serde_json::json!({ "exp": "tomorrow" }), false, false),
            (serde_json::json!({ "exp": 9.5 }), true, true),
        ] {
            let text = encode_test_token(&claims);
            let token = Token::parse(&text).unwrap();
            let required_exp = TokenPolicy {
                times: TimeChecks::Required {
                    exp: true,
                    nbf: false,
                },
                ..TokenPolicy::default()
            };
            assert_eq!(
                token.check_times(&TokenPolicy::default(), now).is_ok(),
                present,
                "{claims}"
            );
            assert_eq!(
                token.check_times(&required_exp, now).is_ok(),
                required,
                "{claims}"
            );
        }
    }

    #[test]
    fn the_issuer_stands_in_a_claim_or_else_in_the_header() {
        let text = encode_test_token(&serde_json::json!({ "iss": "app", "sub": 7, "empty": "" }));
        let token = Token::parse(&text).unwrap();
        assert_eq!(
            [token.issuer("iss"), token.issuer("kid")],
            [Some("app"), Some("k1")]
        );
        assert_eq!(
            [token.issuer("sub"), token.issuer("empty"), token.issuer("no")],
            [None; 3]
        );
    }

    #[test]
    fn what_is_no_token_is_told_from_one() {
        let good = encode_test_token(&serde_json::json!({}));
        assert!(Token::parse(&good).is_some());
        let critical = format!(
            "{}.{}.",
            BASE64_URL.encode(r#"{"crit":["b64"]}"#),
            BASE64_URL.encode("{}")
        );
        let long = format!("{good}{}", "a".repeat(TOKEN_BYTES_MAX));
        for text in [
            "",
            "a.b",
            "a.b.c",
            "e30",
            "e30.e30",
            "W10.e30.",
            "e30.e30.a.b",
            &critical,
            &long,
        ] {
            assert!(Token::parse(text).is_none(), "{text:.60}");
        }
    }

    #[test]
    fn a_token_is_for_whom_it_names() {
        for (claims, expected) in [
            (serde_json::json!({ "aud": "api" }), true),
            (serde_json::json!({ "aud": ["web", "api"] }), true),
            (serde_json::json!({ "aud": "web" }), false),
            (
                serde_json::json!({ "token_use": "access", "client_id": "api" }),
                false,
            ),
            (
                serde_json::json!({ "token_use": "access", "client_id": "web" }),
                false,
            ),
            (
                serde_json::json!({ "token_use": "access", "client_id": "api", "aud": "web" }),
                false,
            ),
            (serde_json::json!({ "client_id": "api" }), false),
            (serde_json::json!({}), false),
        ] {
            let text = encode_test_token(&claims);
            let token = Token::parse(&text).unwrap();
            assert_eq!(token.has_audience(&["api".to_owned()]), expected, "{claims}");
            assert!(token.has_audience(&[]));
        }
    }
}
