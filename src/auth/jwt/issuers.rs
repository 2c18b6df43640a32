//! The JWT issuers of all consumers, indexed by name.

use std::collections::HashMap;
use std::sync::Arc;

use weir_rules::UnixMillis;

use super::claims::Claims;
use super::jwks::JwksCache;
use super::tenant::{TENANT_PLACEHOLDER, Tenant};
use super::token::{Token, TokenPolicy};
use crate::credential::{CredentialHash, StoredCredential};
use crate::rejection::TokenRejection;
use crate::{Consumer, Issuer};

/// All issuers, by name.
#[derive(Debug, Default)]
pub(crate) struct Issuers(HashMap<String, IssuerEntry>);

/// A JWT issuer, with its JWKS cache and the stored credential that links it to its consumer.
#[derive(Debug)]
struct IssuerEntry {
    issuer: Issuer,
    jwks: Option<Arc<JwksCache>>,
    credential: StoredCredential,
}

impl Issuers {
    /// Indexes the issuers of `consumers`. Their names must be unique.
    pub(crate) fn new(consumers: &[Consumer]) -> Self {
        // Issuers with the same URL share one cache, so that the keys are fetched once.
        let mut published: HashMap<_, Arc<JwksCache>> = HashMap::new();
        let mut all = HashMap::new();
        for (index, consumer) in consumers.iter().enumerate() {
            for issuer in &consumer.issuers {
                let keys = issuer.published.as_ref().map(|url| {
                    let keys = published
                        .entry((url, &issuer.fetch))
                        .or_insert_with(|| JwksCache::with_options(url, &issuer.fetch));
                    Arc::clone(keys)
                });
                let credential = StoredCredential {
                    consumer_index: index,
                    is_basic_auth: false,
                    expires_at: None,
                    hash: CredentialHash::of_key(format!("token issuer {}", issuer.name).as_bytes()),
                    username_or_issuer: Some(issuer.name.as_str().into()),
                };
                let entry = IssuerEntry {
                    issuer: issuer.clone(),
                    jwks: keys,
                    credential,
                };
                all.insert(issuer.name.clone(), entry);
            }
        }
        Self(all)
    }

    /// Returns the JWKS caches of all issuers, one per URL.
    pub(crate) fn jwks_caches(&self) -> Vec<Arc<JwksCache>> {
        let published = self.0.values().filter_map(|entry| entry.jwks.clone());
        let mut all: Vec<_> = published.collect();
        all.sort_unstable_by_key(Arc::as_ptr);
        all.dedup_by(|a, b| Arc::ptr_eq(a, b));
        all
    }

    /// Reuses the matching JWKS caches of the previous configuration, with the keys that they have fetched.
    pub(crate) fn reuse_jwks_caches(&mut self, previous: &Self) {
        let known = previous.jwks_caches();
        let caches = self.0.values_mut().filter_map(|entry| entry.jwks.as_mut());
        for published in caches {
            let source = (published.url(), published.options());
            if let Some(same) = known.iter().find(|it| (it.url(), it.options()) == source) {
                *published = Arc::clone(same);
            }
        }
    }

    /// Verifies the token `text` against the route's requirements at `now`, and returns its credential and claims.
    pub(crate) fn verify_token(
        &self,
        text: &str,
        policy: &TokenPolicy,
        now: UnixMillis,
    ) -> Result<(&StoredCredential, Claims), TokenRejection> {
        let token = Token::parse(text).ok_or(TokenRejection::Malformed)?;
        let (entry, tenant) = self.find(&token, policy).ok_or(TokenRejection::Issuer)?;
        let check = || match token.has_audience(&entry.issuer.audiences) {
            true => token.check_times(policy, now),
            false => Err(TokenRejection::Audience),
        };
        // If the keys are unavailable, run the other checks first. An expired token is then rejected without waiting for a key
        // fetch.
        let verified = entry.verify(&token, tenant);
        verified.map_err(|rejection| match rejection {
            TokenRejection::KeysUnavailable => check().err().unwrap_or(rejection),
            _ => rejection,
        })?;
        check()?;
        let claims = token.into_claims();
        if !claims.satisfy(&entry.issuer.claims) {
            return Err(TokenRejection::Claim);
        }
        if !claims.satisfy(&policy.claims) {
            return Err(TokenRejection::RouteClaim);
        }
        Ok((&entry.credential, claims))
    }

    /// Finds the issuer by its exact name, or else as a multi-tenant issuer.
    fn find<'t>(
        &self,
        token: &'t Token<'_>,
        policy: &TokenPolicy,
    ) -> Option<(&IssuerEntry, Option<Tenant<'t>>)> {
        let name = token.issuer(&policy.issuer_claim);
        let name = name.filter(|name| !name.contains(TENANT_PLACEHOLDER))?;
        if let Some(entry) = self.0.get(name) {
            return Some((entry, None));
        }
        let tenant = Tenant::from_token(token, name)?;
        Some((self.0.get(&tenant.issuer_template())?, Some(tenant)))
    }
}

impl IssuerEntry {
    fn verify(&self, token: &Token<'_>, tenant: Option<Tenant<'_>>) -> Result<(), TokenRejection> {
        if self.issuer.algorithm.is_some() && self.issuer.algorithm != token.algorithm() {
            return Err(TokenRejection::Algorithm);
        }
        if token.is_signed_by(&self.issuer.keys) {
            return Ok(());
        }
        match &self.jwks {
            Some(published) => published.verify(token, tenant),
            None => Err(TokenRejection::Signature),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cached_signature_does_not_outlive_its_token_or_its_key() {
        let fixtures: serde_json::Value = serde_json::from_str(include_str!("tests/tokens.json")).unwrap();
        let text = |at: usize, name: &str| fixtures["signed"][at][name].as_str().unwrap();
        let verify = |key: usize, seconds: u64| {
            let issuer = Issuer {
                name: "https://id.example/".to_owned(),
                keys: vec![crate::jwt::key::TokenKey::of_pem(text(key, "public_key")).unwrap()],
                published: None,
                algorithm: None,
                audiences: Vec::new(),
                claims: Vec::new(),
                fetch: crate::jwt::jwks::FetchOptions::default(),
            };
            let issuers = build_test_issuers(vec![issuer]);
            let proven = issuers.verify_token(
                text(0, "token"),
                &TokenPolicy::default(),
                UnixMillis(seconds * 1000),
            );
            proven.err()
        };
        let expiry = 4_102_444_800;
        assert_eq!([verify(0, 0), verify(0, expiry - 1)], [None, None]);
        assert_eq!(verify(0, expiry), Some(TokenRejection::Expired));
        assert_eq!(verify(6, 0), Some(TokenRejection::Signature));
    }

    fn build_test_issuers(issuers: Vec<Issuer>) -> Issuers {
        Issuers::new(&[Consumer {
            name: "app".to_owned(),
            id: None,
            custom_id: None,
            groups: Vec::new(),
            credentials: Vec::new(),
            issuers,
        }])
    }

    #[test]
    fn published_keys_are_read_once_for_a_url_and_outlast_a_configuration() {
        let issuer = |(name, url): (&str, &str)| Issuer {
            name: name.to_owned(),
            keys: Vec::new(),
            published: Some(url.parse().unwrap()),
            algorithm: None,
            audiences: Vec::new(),
            claims: Vec::new(),
            fetch: crate::jwt::jwks::FetchOptions::default(),
        };
        let issuers =
            |urls: [&str; 3]| build_test_issuers(["a", "b", "c"].into_iter().zip(urls).map(issuer).collect());
        let previous = issuers(["https://a/", "https://a/", "https://b/"]);
        assert_eq!(previous.jwks_caches().len(), 2);
        let mut next = issuers(["https://a/", "https://c/", "https://c/"]);
        next.reuse_jwks_caches(&previous);
        let known = previous.jwks_caches();
        let is_kept = |one: &Arc<JwksCache>| known.iter().any(|known| Arc::ptr_eq(known, one));
        assert_eq!(next.jwks_caches().iter().filter(|one| is_kept(one)).count(), 1);
    }
}
