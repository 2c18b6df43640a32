//! Verifies the credentials of a request, applies the route's access lists, and reports the consumer to the upstream.

use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderValue, Method};
use weir_auth::{
    Access, AuthConfig, Caller, Directory, FIELDS, Presentation, Rejection, Source, TokenRejection,
    TokenTerms, Unproven,
};
use weir_config::{CredentialType, RouteConfig};
use weir_core::UnixMillis;

use crate::local_reply::Refusal;

/// How the requests of a route prove whom they are from, and who may make them.
pub(crate) struct Authentication {
    from: Box<[Source]>,
    /// Whether one of each kind is asked for.
    each_kind: bool,
    /// What tokens have to say, where some are looked for.
    tokens: Option<TokenTerms>,
    access: Access,
    options_pass: bool,
    hides: bool,
    /// The place of the consumer that others count as.
    anonymous: Option<usize>,
    challenges: Vec<HeaderValue>,
}

impl Authentication {
    /// What `config` asks for, of the consumers of `directory`.
    pub(crate) fn new(config: &AuthConfig, directory: &Directory) -> Self {
        let mut challenges: Vec<_> = config.from.iter().map(Source::challenge).collect();
        challenges.sort_unstable();
        challenges.dedup();
        let takes_tokens = config
            .from
            .iter()
            .any(|source| matches!(source, Source::Token(_)));
        let mut from = config.from.clone();
        if config.each_kind {
            from.sort_by_key(CredentialType::of);
        }
        Self {
            from: from.into(),
            each_kind: config.each_kind,
            tokens: takes_tokens.then(|| config.tokens.clone()),
            access: Access::new(&config.allow, &config.deny, directory),
            options_pass: config.options_pass,
            hides: config.hide_credentials,
            anonymous: config
                .anonymous
                .as_ref()
                .and_then(|name| directory.consumer(name)),
            challenges: challenges.into_iter().map(HeaderValue::from_static).collect(),
        }
    }

    /// Whether requests with `method` pass without credentials.
    pub(crate) fn skips(&self, method: &Method) -> bool {
        self.options_pass && method == Method::OPTIONS
    }

    /// Verifies the credentials of a request.
    ///
    /// # Errors
    /// They are missing or invalid.
    pub(crate) fn verify<'d>(
        &self,
        directory: &'d Directory,
        credentials: (&HeaderMap, &str),
        now: impl Fn() -> UnixMillis,
    ) -> Result<Caller<'d>, Rejection> {
        self.verify_in(&self.from, directory, credentials, now)
    }

    /// Returns the caller as this route would identify it, given that `other` has identified the request as `caller`. `None` if
    /// this route would reject that credential.
    ///
    /// Other credentials in the request do not count, because guessing them would escape the limits on failed logins.
    pub(crate) fn accept<'d>(
        &self,
        directory: &'d Directory,
        (other, caller): (&Self, &Caller<'d>),
        credentials: (&HeaderMap, &str),
        now: impl Fn() -> UnixMillis,
    ) -> Option<Caller<'d>> {
        if caller.is_anonymous() {
            return self
                .authorize(directory, Err(Unproven::Missing.into()), |_| ())
                .ok();
        }
        if !self.access.admits(caller) {
            return None;
        }
        let is_accepted = |source: &&Source| CredentialType::of(source).is_in(&self.from);
        let sources: Vec<_> = other.from.iter().filter(is_accepted).cloned().collect();
        if sources.len() == other.from.len() && (other.tokens.is_none() || other.tokens == self.tokens) {
            return Some(caller.clone());
        }
        let again = self.verify_in(&sources, directory, credentials, now).ok()?;
        (again.consumer.place == caller.consumer.place && again.credential() == caller.credential())
            .then_some(again)
    }

    #[inline]
    fn verify_in<'d>(
        &self,
        from: &[Source],
        directory: &'d Directory,
        (headers, query): (&HeaderMap, &str),
        now: impl Fn() -> UnixMillis,
    ) -> Result<Caller<'d>, Rejection> {
        let request = Presentation {
            headers,
            query,
            tokens: self.tokens.as_ref().map(|terms| (terms, now())),
        };
        let is_asked_with = |one: &Source, next: &Source| {
            !self.each_kind || CredentialType::of(one) == CredentialType::of(next)
        };
        let mut caller = None;
        for sources in from.chunk_by(is_asked_with) {
            caller = Some(directory.authenticate_at(sources, request, &now)?);
        }
        caller.ok_or(Unproven::Missing.into())
    }

    /// Applies the anonymous fallback and the ACL to the result of [`Self::verify`]. As in Kong, an invalid credential counts
    /// as anonymous, like a missing one.
    ///
    /// # Errors
    /// The request is unauthenticated, or its consumer is not allowed.
    pub(crate) fn authorize<'d>(
        &self,
        directory: &'d Directory,
        verified: Result<Caller<'d>, Rejection>,
        on_identified: impl FnOnce(&Caller<'d>),
    ) -> Result<Caller<'d>, Refusal> {
        let caller = verified.or_else(|rejection| {
            let anonymous = self.anonymous.and_then(|place| directory.anonymous(place));
            anonymous.ok_or_else(|| match rejection.token {
                Some(TokenRejection::RouteClaim) => Refusal::Forbidden("the token lacks a required claim"),
                _ => self.refusal(rejection.unproven),
            })
        })?;
        // Before the access check, so that the log names a consumer that is then forbidden.
        on_identified(&caller);
        if self.access.admits(&caller) {
            Ok(caller)
        } else if caller.is_anonymous() && caller.consumer.groups.is_empty() {
            // Who proves to be somebody may be let in.
            Err(self.refusal(Unproven::Missing))
        } else {
            Err(Refusal::Forbidden("You cannot consume this service"))
        }
    }

    fn refusal(&self, unproven: Unproven) -> Refusal {
        if unproven == Unproven::Undecided {
            return Refusal::KeysUnknown;
        }
        Refusal::Unauthenticated {
            // Kong says that a key is missing only where it looks for one.
            has_credential: unproven == Unproven::Wrong || !CredentialType::Key.is_in(&self.from),
            challenges: self.challenges.clone(),
        }
    }

    /// Takes credentials out of the header fields that go upstream, if the upstream is not to see them.
    pub(crate) fn hide(&self, headers: &mut HeaderMap) {
        if self.hides {
            self.from.iter().for_each(|source| source.hide(headers));
        }
    }

    /// `target` without the credentials in its query, if the upstream is not to see them.
    pub(crate) fn hidden_upstream(&self, target: &PathAndQuery) -> Option<PathAndQuery> {
        self.hides
            .then(|| without_credentials(&self.from, target))
            .flatten()
    }
}

/// `target` without what `sources` have in its query, if it has any of that.
pub(crate) fn without_credentials(sources: &[Source], target: &PathAndQuery) -> Option<PathAndQuery> {
    let mut query = None;
    for source in sources {
        let shown = query.as_deref().or(target.query()).unwrap_or_default();
        query = source.hidden_in(shown).or(query);
    }
    let query = query?;
    // Nothing may be left of the path, and then the question mark stays: see `weir_config::request::path::below`.
    let path = target.as_str().split('?').next().unwrap_or_default();
    let separator = if query.is_empty() && !path.is_empty() {
        ""
    } else {
        "?"
    };
    // A part of what was a target is one.
    format!("{path}{separator}{query}").try_into().ok()
}

/// Where routes look for credentials in a query: the access log leaves them out, whatever becomes of a request.
pub(crate) fn sources_in_queries(routes: &[RouteConfig]) -> Box<[Source]> {
    let all = routes
        .iter()
        .filter_map(|route| route.auth.as_ref())
        .flat_map(|auth| &auth.from);
    let mut sources = Vec::new();
    for source in all {
        if source.parameter().is_some() && !sources.contains(source) {
            sources.push(source.clone());
        }
    }
    sources.into()
}

/// Tells an upstream whom a request is from, and nothing that the client says of it.
pub(crate) fn announce(caller: Option<&Caller<'_>>, headers: &mut HeaderMap) {
    for name in FIELDS {
        headers.remove(name);
    }
    if let Some(caller) = caller {
        caller.announce(headers);
    }
}

#[cfg(test)]
mod tests {
    use weir_auth::{Consumer, Credential, CredentialHash, CredentialKind};

    use super::*;

    #[test]
    fn where_each_kind_is_asked_for_one_alone_is_not_enough_and_the_last_says_who_calls() {
        let consumer = |name: &str, kind, secret: &str| Consumer {
            name: name.to_owned(),
            id: None,
            custom_id: None,
            groups: Vec::new(),
            credentials: vec![Credential {
                kind,
                hash: CredentialHash::of_key(secret.as_bytes()),
            }],
            issuers: Vec::new(),
        };
        let directory = Directory::new(&[
            consumer("app", CredentialKind::Key, "k1"),
            consumer("ann", CredentialKind::Basic("ann".to_owned()), "ann:s3"),
        ]);
        let places = ["basic", "header:apikey", "query:apikey"];
        let config = AuthConfig {
            each_kind: true,
            ..AuthConfig::new(places.iter().map(|place| place.parse().unwrap()).collect())
        };
        let authentication = Authentication::new(&config, &directory);
        let password = ("authorization", "Basic YW5uOnMz");
        for (fields, query, expected) in [
            (&[password, ("apikey", "k1")][..], "", Some("ann")),
            (&[password], "apikey=k1", Some("ann")),
            (&[password, ("apikey", "k2")], "", None),
            (&[password], "", None),
            (&[("apikey", "k1")], "", None),
        ] {
            let field = |(name, value): &(&'static str, &'static str)| {
                (name.parse().unwrap(), HeaderValue::from_static(value))
            };
            let headers: HeaderMap = fields.iter().map(field).collect();
            let caller = authentication.verify(&directory, (&headers, query), || UnixMillis(0));
            let name = caller.ok().map(|caller| caller.consumer.name.as_str());
            assert_eq!(name, expected, "{fields:?} {query}");
        }
    }

    #[test]
    fn a_hidden_key_leaves_the_rest_of_the_target_even_where_no_path_is_left() {
        let config = AuthConfig {
            hide_credentials: true,
            ..AuthConfig::new(vec![Source::Query("key".to_owned())])
        };
        let authentication = Authentication::new(&config, &Directory::default());
        for (target, expected) in [
            ("/a?key=k&x=1", Some("/a?x=1")),
            ("/a?key=k", Some("/a")),
            ("?x=1&key=k", Some("?x=1")),
            ("?key=k", Some("?")),
            ("?", None),
        ] {
            let hidden = authentication.hidden_upstream(&target.parse().unwrap());
            assert_eq!(hidden.as_ref().map(PathAndQuery::as_str), expected, "{target}");
        }
    }
}
