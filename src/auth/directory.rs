//! Finds the consumer that a request's credentials belong to.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::iter;
use std::rc::Rc;
use std::sync::Arc;

use http::{HeaderMap, HeaderName, HeaderValue};
use smallvec::SmallVec;
use weir_rules::UnixMillis;

use super::credential::{CredentialKind, KeyExpiries};
use super::{AuthRejection, Consumer, CredentialHash, TokenRejection};
use crate::credential::StoredCredential;
use crate::credential_source::{CredentialSource, FoundCredential};
use crate::jwt::claims::Claims;
use crate::jwt::issuers::Issuers;
use crate::jwt::jwks::JwksCache;
use crate::jwt::token::TokenPolicy;
use crate::rejection::AuthFailure;

const CONSUMER_ID: HeaderName = HeaderName::from_static("x-consumer-id");
const CONSUMER_CUSTOM_ID: HeaderName = HeaderName::from_static("x-consumer-custom-id");
const CONSUMER_USERNAME: HeaderName = HeaderName::from_static("x-consumer-username");
const CONSUMER_GROUPS: HeaderName = HeaderName::from_static("x-consumer-groups");
const CREDENTIAL_IDENTIFIER: HeaderName = HeaderName::from_static("x-credential-identifier");
const ANONYMOUS_CONSUMER: HeaderName = HeaderName::from_static("x-anonymous-consumer");

/// The headers that identify the consumer to upstreams, with Kong's names. Only Weir sets them.
pub const CONSUMER_HEADERS: [HeaderName; 6] = [
    ANONYMOUS_CONSUMER,
    CONSUMER_CUSTOM_ID,
    CONSUMER_GROUPS,
    CONSUMER_ID,
    CONSUMER_USERNAME,
    CREDENTIAL_IDENTIFIER,
];

/// All consumers, indexed by name, credential and JWT issuer.
#[derive(Debug, Default)]
pub struct ConsumerIndex {
    consumers: Box<[ConsumerEntry]>,
    /// The consumer indices, sorted by consumer name.
    indices_sorted_by_name: Box<[usize]>,
    groups: Box<[String]>,
    /// All credentials, sorted by hash prefix.
    credentials: Box<[StoredCredential]>,
    has_passwords: bool,
    issuers: Issuers,
}

/// The data of a consumer that request handling needs.
#[derive(Debug)]
pub struct ConsumerEntry {
    /// The consumer's index in the configuration.
    pub place: usize,
    /// The consumer's name.
    pub name: String,
    /// The indices of the consumer's groups in the directory.
    pub groups: SmallVec<[usize; 4]>,
    /// The consumer's ID, custom ID and groups for upstream headers, separated by newlines. Storing them as separate header
    /// values would take several times as much memory.
    packed_header_values: Box<str>,
}

/// The consumer that sent a request, with the credential and JWT claims that it presented.
#[derive(Clone, Debug)]
pub struct Caller<'d> {
    /// The consumer.
    pub consumer: &'d ConsumerEntry,
    stored_credential: Option<&'d StoredCredential>,
    claims: Option<Rc<Claims>>,
}

/// The parts of a request that authentication reads.
#[derive(Clone, Copy, Debug)]
pub struct AuthRequest<'r> {
    /// The request headers.
    pub headers: &'r HeaderMap,
    /// The query string, without the question mark; may be empty.
    pub query: &'r str,
    /// The route's JWT requirements and the current time. If `None`, JWTs are ignored.
    pub tokens: Option<(&'r TokenPolicy, UnixMillis)>,
}

impl ConsumerIndex {
    /// Builds the index of `consumers`, whose names and credentials must be unique.
    #[must_use]
    pub fn new(consumers: &[Consumer]) -> Self {
        Self::with_key_expiries(consumers, &KeyExpiries::new())
    }

    /// Like [`Self::new`], with keys that expire.
    #[doc(hidden)]
    #[must_use]
    pub fn with_key_expiries(consumers: &[Consumer], expiries: &KeyExpiries) -> Self {
        // Insert the groups one at a time, because `collect` would first build a list of all group memberships.
        let mut groups = BTreeSet::new();
        groups.extend(consumers.iter().flat_map(|one| &one.groups));
        let groups: Box<[String]> = groups.into_iter().cloned().collect();
        let group = |name: &String| groups.binary_search(name).ok();
        let known = |(index, consumer): (usize, &Consumer)| ConsumerEntry {
            place: index,
            name: consumer.name.clone(),
            groups: consumer.groups.iter().filter_map(group).collect(),
            packed_header_values: pack_header_values(consumer),
        };
        let mut credentials = Vec::with_capacity(consumers.iter().map(|one| one.credentials.len()).sum());
        for (index, consumer) in consumers.iter().enumerate() {
            credentials.extend(consumer.credentials.iter().map(|credential| StoredCredential {
                consumer_index: index,
                is_basic_auth: matches!(credential.kind, CredentialKind::Basic(_)),
                hash: credential.hash,
                expires_at: expiries.get(&credential.hash).copied(),
                username_or_issuer: match &credential.kind {
                    CredentialKind::Basic(username) => Some(username.as_str().into()),
                    CredentialKind::Key => None,
                },
            }));
        }
        credentials.sort_unstable_by_key(|stored| stored.hash.prefix());
        let name = |index: &usize| consumers.get(*index).map(|consumer| consumer.name.as_str());
        let mut by_name: Box<[usize]> = (0..consumers.len()).collect();
        by_name.sort_unstable_by(|a, b| name(a).cmp(&name(b)));
        Self {
            consumers: consumers.iter().enumerate().map(known).collect(),
            indices_sorted_by_name: by_name,
            has_passwords: credentials.iter().any(|stored| stored.is_basic_auth),
            credentials: credentials.into(),
            issuers: Issuers::new(consumers),
            groups,
        }
    }

    /// Returns the JWKS caches of all issuers, one per URL. The caller is responsible for fetching the keys into them.
    #[must_use]
    pub fn published(&self) -> Vec<Arc<JwksCache>> {
        self.issuers.jwks_caches()
    }

    /// Reuses the JWKS caches of the previous configuration, with the keys that they have fetched.
    pub fn take_over(&mut self, previous: &Self) {
        self.issuers.reuse_jwks_caches(&previous.issuers);
    }

    /// Returns whether any consumer has a password.
    #[doc(hidden)]
    #[must_use]
    pub fn has_passwords(&self) -> bool {
        self.has_passwords
    }

    /// Returns the index of the consumer called `name`.
    #[must_use]
    pub fn consumer(&self, name: &str) -> Option<usize> {
        let name_at = |index: &usize| self.consumers.get(*index).map(|known| known.name.as_str());
        let indices = &self.indices_sorted_by_name;
        let found = indices.binary_search_by(|index| name_at(index).cmp(&Some(name)));
        indices.get(found.ok()?).copied()
    }

    /// Returns the index of the group called `name`.
    #[must_use]
    pub fn group(&self, name: &str) -> Option<usize> {
        let found = self.groups.binary_search_by(|group| group.as_str().cmp(name));
        found.ok()
    }

    /// Returns the names of all groups, in index order.
    #[doc(hidden)]
    #[must_use]
    pub fn group_names(&self) -> &[String] {
        &self.groups
    }

    /// Returns the consumer with this index as the anonymous caller of an unauthenticated request.
    #[must_use]
    pub fn anonymous(&self, index: usize) -> Option<Caller<'_>> {
        let consumer = self.consumers.get(index)?;
        Some(Caller {
            consumer,
            stored_credential: None,
            claims: None,
        })
    }

    /// Identifies the caller by the first of `sources` that has an API key or a password. JWTs are ignored.
    ///
    /// # Errors
    /// The credential is missing or invalid.
    pub fn identify(
        &self,
        sources: &[CredentialSource],
        headers: &HeaderMap,
        query: &str,
    ) -> Result<Caller<'_>, AuthFailure> {
        let request = AuthRequest {
            headers,
            query,
            tokens: None,
        };
        self.prove(sources, request)
    }

    /// Identifies the caller by the first of `sources` that has a credential. If that credential is an invalid JWT, the next
    /// source is tried, because the JWT may be intended for the upstream.
    ///
    /// # Errors
    /// The credential is missing or invalid.
    pub fn prove(
        &self,
        sources: &[CredentialSource],
        request: AuthRequest<'_>,
    ) -> Result<Caller<'_>, AuthFailure> {
        self.authenticate(sources, request)
            .map_err(|rejection| rejection.unproven)
    }

    /// Like [`Self::prove`], with the reason for a rejected token.
    ///
    /// # Errors
    /// No credential of the request is valid.
    pub fn authenticate(
        &self,
        sources: &[CredentialSource],
        request: AuthRequest<'_>,
    ) -> Result<Caller<'_>, AuthRejection> {
        // Without a clock, every key with an expiry counts as expired.
        self.authenticate_at(sources, request, || UnixMillis(u64::MAX))
    }

    /// Like [`Self::authenticate`]. An expired key is treated as an unknown one. `now` is called only for a key with an expiry.
    ///
    /// # Errors
    /// No credential of the request is valid.
    #[doc(hidden)]
    pub fn authenticate_at(
        &self,
        sources: &[CredentialSource],
        request: AuthRequest<'_>,
        now: impl Fn() -> UnixMillis,
    ) -> Result<Caller<'_>, AuthRejection> {
        let is_current = |caller: &Caller<'_>| {
            let expires = caller.stored_credential.and_then(|stored| stored.expires_at);
            expires.is_none_or(|expires| now() < expires)
        };
        let is_token = |source: &CredentialSource| matches!(source, CredentialSource::Token(_));
        let mut rejection = AuthRejection::from(AuthFailure::Missing);
        let mut tokens = None;
        for source in sources {
            if is_token(source) {
                match tokens.get_or_insert_with(|| self.verify_token(sources, request)) {
                    Ok(Some(caller)) => return Ok(caller.clone()),
                    Ok(None) => {}
                    Err(reason) => {
                        rejection.token = Some(*reason);
                        rejection.unproven = rejection.unproven.max(reason.failure());
                    }
                }
                continue;
            }
            let found = match source.presented(request.headers, request.query) {
                FoundCredential::Nothing => continue,
                FoundCredential::Unusable => None,
                FoundCredential::Key(hash) => self.find_by_credential(&hash, false),
                FoundCredential::Basic(hash) => self.find_by_credential(&hash, true),
            };
            match found.filter(is_current) {
                Some(caller) => return Ok(caller),
                // The bearer value may instead be a JWT, which a later source checks.
                None if *source == CredentialSource::Bearer
                    && tokens.is_none()
                    && sources.iter().any(is_token) =>
                {
                    rejection.unproven = rejection.unproven.max(AuthFailure::Wrong);
                }
                None => {
                    rejection.unproven = rejection.unproven.max(AuthFailure::Wrong);
                    break;
                }
            }
        }
        Err(rejection)
    }

    /// Verifies the single JWT found in `sources`. A request with several different tokens is rejected, because an upstream
    /// could use a token that was not verified.
    fn verify_token(
        &self,
        sources: &[CredentialSource],
        request: AuthRequest<'_>,
    ) -> Result<Option<Caller<'_>>, TokenRejection> {
        let Some((policy, now)) = request.tokens else {
            return Ok(None);
        };
        let found = sources.iter().filter_map(|source| match source {
            CredentialSource::Token(index) => index.extract_token(request.headers, request.query),
            _ => None,
        });
        let mut tokens: SmallVec<[Cow<'_, str>; 2]> = found.collect();
        tokens.dedup();
        let (stored, claims) = match tokens.as_slice() {
            [] => return Ok(None),
            [one] => self.issuers.verify_token(one, policy, now)?,
            _ => return Err(TokenRejection::Multiple),
        };
        Ok(self.consumers.get(stored.consumer_index).map(|consumer| Caller {
            consumer,
            stored_credential: Some(stored),
            claims: Some(Rc::new(claims)),
        }))
    }

    fn find_by_credential(&self, hash: &CredentialHash, is_basic: bool) -> Option<Caller<'_>> {
        let prefix = hash.prefix();
        let from = self.credentials.partition_point(|it| it.hash.prefix() < prefix);
        let candidates = self.credentials.get(from..)?.iter();
        let stored = candidates
            .take_while(|stored| stored.hash.prefix() == prefix)
            .find(|stored| stored.hash.matches(hash) && stored.is_basic_auth == is_basic)?;
        Some(Caller {
            consumer: self.consumers.get(stored.consumer_index)?,
            stored_credential: Some(stored),
            claims: None,
        })
    }
}

impl Caller<'_> {
    /// Returns the hash of the credential that the caller presented; `None` for an anonymous caller.
    #[must_use]
    pub fn credential(&self) -> Option<&CredentialHash> {
        self.stored_credential.map(|stored| &stored.hash)
    }

    /// Returns the claim `name` of the caller's JWT, if it presented one.
    #[must_use]
    pub fn claim(&self, name: &str) -> Option<&str> {
        self.claims.as_ref()?.get(name)
    }

    /// Returns whether the claim `name` of the caller's JWT, which can be a list, has the value `wanted`.
    #[doc(hidden)]
    #[must_use]
    pub fn has_claim(&self, name: &str, wanted: &str) -> bool {
        let claims = self.claims.as_ref();
        claims.is_some_and(|claims| claims.has_claim_value(name, wanted))
    }

    /// Returns whether the request is unauthenticated and counts as the anonymous consumer.
    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        self.stored_credential.is_none()
    }

    /// Adds the headers that identify the consumer to upstreams.
    pub fn announce(&self, headers: &mut HeaderMap) {
        let names = [
            CONSUMER_USERNAME,
            CONSUMER_ID,
            CONSUMER_CUSTOM_ID,
            CONSUMER_GROUPS,
        ];
        let texts = iter::once(&*self.consumer.name).chain(self.consumer.packed_header_values.split('\n'));
        for (name, text) in names.into_iter().zip(texts).filter(|(_, text)| !text.is_empty()) {
            if let Ok(value) = HeaderValue::from_bytes(text.as_bytes()) {
                headers.insert(name, value);
            }
        }
        match self.stored_credential {
            Some(stored) => headers.insert(CREDENTIAL_IDENTIFIER, stored.identifier_header_value()),
            None => headers.insert(ANONYMOUS_CONSUMER, HeaderValue::from_static("true")),
        };
    }
}

fn pack_header_values(consumer: &Consumer) -> Box<str> {
    let groups = consumer.groups.join(", ");
    let (id, custom_id) = (consumer.id.as_deref(), consumer.custom_id.as_deref());
    let texts = [id, custom_id, Some(&*groups)];
    // Drop values that contain the newline separator. A configuration cannot contain control characters, but a consumer built
    // in code can.
    let header_values = texts.map(|text| text.filter(|text| !text.contains('\n')).unwrap_or_default());
    header_values.join("\n").into()
}

#[cfg(test)]
mod tests {
    use super::super::Credential;
    use super::*;

    fn test_consumer(name: &str, groups: &[&str], credentials: &[(&str, bool)]) -> Consumer {
        let credential = |(secret, is_basic): &(&str, bool)| Credential {
            kind: match is_basic {
                true => CredentialKind::Basic(secret.split(':').next().unwrap().to_owned()),
                false => CredentialKind::Key,
            },
            hash: CredentialHash::of_key(secret.as_bytes()),
        };
        Consumer {
            name: name.to_owned(),
            id: None,
            custom_id: Some(format!("c-{name}")),
            groups: groups.iter().map(ToString::to_string).collect(),
            credentials: credentials.iter().map(credential).collect(),
            issuers: Vec::new(),
        }
    }

    fn parse_credential_sources(texts: &[&str]) -> Vec<CredentialSource> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn header_map(fields: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in fields {
            headers.append(*name, value.parse().unwrap());
        }
        headers
    }

    #[test]
    fn each_key_among_thousands_is_its_consumers_and_others_are_nobodys() {
        let names: Vec<String> = (0..3000).map(|number| format!("c{number}")).collect();
        let consumers: Vec<_> = names
            .iter()
            .map(|name| test_consumer(name, &[], &[(&format!("key-{name}"), false)]))
            .collect();
        let directory = ConsumerIndex::new(&consumers);
        let sources = parse_credential_sources(&["header:x-api-key"]);
        let find = |key: &str| {
            let caller = directory.identify(&sources, &header_map(&[("x-api-key", key)]), "");
            caller.map(|caller| caller.consumer.name.clone())
        };
        for name in &names {
            assert_eq!(find(&format!("key-{name}")).as_ref(), Ok(name));
            let index = directory.consumer(name).unwrap();
            assert_eq!(consumers[index].name, *name);
        }
        assert_eq!(directory.consumer("c3000"), None);
        assert_eq!(find("key-c3000"), Err(AuthFailure::Wrong));
        assert_eq!(find(""), Err(AuthFailure::Wrong));
        assert_eq!(
            directory.identify(&sources, &HeaderMap::new(), "").unwrap_err(),
            AuthFailure::Missing
        );
    }

    #[test]
    fn a_password_is_no_key_and_the_first_credential_decides() {
        let directory = ConsumerIndex::new(&[
            test_consumer("alice", &["paid", "beta"], &[("k1", false), ("alice:s3", true)]),
            test_consumer("guest", &[], &[]),
        ]);
        let all = parse_credential_sources(&["query:key", "bearer", "basic"]);
        let name = |headers: &HeaderMap, query: &str| {
            let caller = directory.identify(&all, headers, query);
            caller.map(|caller| caller.consumer.name.as_str())
        };
        let basic = header_map(&[("authorization", "basic YWxpY2U6czM=")]);
        assert_eq!(name(&basic, ""), Ok("alice"));
        assert_eq!(
            name(&header_map(&[("authorization", "Bearer k1")]), ""),
            Ok("alice")
        );
        assert_eq!(name(&HeaderMap::new(), "x=1&key=%6b1"), Ok("alice"));
        assert_eq!(
            name(&header_map(&[("authorization", "Bearer alice:s3")]), ""),
            Err(AuthFailure::Wrong)
        );
        assert_eq!(name(&basic, "key=other"), Err(AuthFailure::Wrong));
        assert_eq!(
            name(&header_map(&[("authorization", "Digest x")]), ""),
            Err(AuthFailure::Missing)
        );
        let twice = header_map(&[("authorization", "Bearer k1"), ("authorization", "Bearer k1")]);
        assert_eq!(name(&twice, ""), Err(AuthFailure::Wrong));
    }

    #[test]
    fn upstreams_are_told_as_kong_tells_them() {
        let directory = ConsumerIndex::new(&[
            test_consumer("alice", &["paid", "beta"], &[("alïce:s3", true)]),
            test_consumer("guest", &[], &[]),
            Consumer {
                id: Some("7".to_owned()),
                custom_id: Some("a\nb".to_owned()),
                ..test_consumer("zoë", &["paid"], &[("abc", false)])
            },
        ]);
        let told = |caller: Caller<'_>| {
            let mut headers = HeaderMap::new();
            caller.announce(&mut headers);
            let line = |(name, value): (&HeaderName, &HeaderValue)| {
                format!("{name}: {}", String::from_utf8_lossy(value.as_bytes()))
            };
            let mut header_values: Vec<String> = headers.iter().map(line).collect();
            header_values.sort_unstable();
            header_values
        };
        let headers = header_map(&[("authorization", "Basic YWzDr2NlOnMz")]);
        assert_eq!(
            told(
                directory
                    .identify(&[CredentialSource::Basic], &headers, "")
                    .unwrap()
            ),
            [
                "x-consumer-custom-id: c-alice",
                "x-consumer-groups: paid, beta",
                "x-consumer-username: alice",
                "x-credential-identifier: alïce",
            ]
        );
        assert_eq!(
            told(directory.anonymous(1).unwrap()),
            [
                "x-anonymous-consumer: true",
                "x-consumer-custom-id: c-guest",
                "x-consumer-username: guest"
            ]
        );
        let headers = header_map(&[("authorization", "Bearer abc")]);
        assert_eq!(
            told(
                directory
                    .identify(&[CredentialSource::Bearer], &headers, "")
                    .unwrap()
            ),
            [
                "x-consumer-groups: paid",
                "x-consumer-id: 7",
                "x-consumer-username: zoë",
                // printf abc | sha256sum
                "x-credential-identifier: ba7816bf8f01cfea",
            ]
        );
    }

    /// Returns a JWT from `issuer` with the additional claims `more`, signed with `secret`.
    fn signed_jwt(issuer: &str, secret: &str, more: &str) -> String {
        use crate::credential_source::BASE64_URL;
        use base64::Engine as _;
        let header = BASE64_URL.encode(r#"{"alg":"HS256"}"#);
        let message = format!(
            "{header}.{}",
            BASE64_URL.encode(format!(r#"{{"iss":"{issuer}"{more}}}"#))
        );
        let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, secret.as_bytes());
        let signature = ring::hmac::sign(&key, message.as_bytes());
        format!("{message}.{}", BASE64_URL.encode(signature.as_ref()))
    }

    #[test]
    fn a_token_is_its_issuers_consumers_and_says_more_of_who_it_is() {
        let key = |secret: &str| crate::jwt::key::TokenKey::of_secret(secret).unwrap();
        let mut consumers = [
            test_consumer("app", &["apps"], &[("k1", false)]),
            test_consumer("web", &[], &[]),
        ];
        for (consumer, name, keys) in [
            (0, "app-issuer", vec![key("new"), key("old")]),
            (1, "web-issuer", vec![key("s")]),
        ] {
            consumers[consumer].issuers.push(super::super::Issuer {
                name: name.to_owned(),
                keys,
                published: None,
                algorithm: None,
                audiences: Vec::new(),
                claims: Vec::new(),
                fetch: crate::jwt::jwks::FetchOptions::default(),
            });
        }
        let directory = ConsumerIndex::new(&consumers);
        let sources = parse_credential_sources(&["bearer", "jwt", "jwt:query:jwt", "header:x-api-key"]);
        let policy = TokenPolicy::default();
        let prove = |token: &str, query: &str, key: &str| {
            let headers = header_map(&[("authorization", &format!("Bearer {token}")), ("x-api-key", key)]);
            let request = AuthRequest {
                headers: &headers,
                query,
                tokens: Some((&policy, UnixMillis(1_000_000))),
            };
            let caller = directory.prove(&sources, request)?;
            let said = caller.claim("sub").unwrap_or("-").to_owned();
            Ok((caller.consumer.name.as_str(), said))
        };
        let good = signed_jwt("app-issuer", "old", r#","sub":7,"exp":1001"#);
        assert_eq!(prove(&good, "", "wrong"), Ok(("app", "7".to_owned())));
        assert_eq!(
            prove(&good, &format!("jwt={good}"), ""),
            Ok(("app", "7".to_owned()))
        );
        assert_eq!(
            prove(&signed_jwt("web-issuer", "s", ""), "", ""),
            Ok(("web", "-".to_owned()))
        );
        // A token from an unknown issuer is ignored, and the API key still identifies the consumer.
        let strange = signed_jwt("strange", "old", "");
        assert_eq!(prove(&strange, "", "k1"), Ok(("app", "-".to_owned())));
        assert_eq!(prove("k1", "", ""), Ok(("app", "-".to_owned())));
        let ended = signed_jwt("app-issuer", "old", r#","exp":1000"#);
        for (token, query) in [
            (strange.as_str(), String::new()),
            (&ended, String::new()),
            (&signed_jwt("web-issuer", "old", ""), String::new()),
            (&good, format!("jwt={ended}")),
        ] {
            assert_eq!(
                prove(token, &query, "wrong"),
                Err(AuthFailure::Wrong),
                "{token} {query}"
            );
        }
        // If the request is authenticated without a current time, no token is accepted.
        let headers = header_map(&[("authorization", &format!("Bearer {good}"))]);
        let identified = directory.identify(&sources[1..], &headers, "");
        assert_eq!(identified.unwrap_err(), AuthFailure::Missing);
    }
}
