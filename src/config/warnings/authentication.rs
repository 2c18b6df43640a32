//! Warns about credentials that are never checked, and about checks that admit more or fewer clients than they appear to.

use weir_auth::{Credential, CredentialKind, CredentialSource, TokenPolicy};

use super::Warnings;
use crate::Config;
use crate::model::routes::route::RouteConfig;

/// Issuers that sign tokens for anyone who creates an account or project there.
const PUBLIC_JWT_ISSUERS: [&str; 6] = [
    "accounts.google.com",
    "https://accounts.google.com",
    "https://appleid.apple.com",
    "https://cloud.google.com/iap",
    "https://gitlab.com",
    "https://token.actions.githubusercontent.com",
];

pub(super) fn accepts_jwt(route: &RouteConfig) -> bool {
    let mut sources = route.auth.iter().flat_map(|auth| &auth.from);
    sources.any(|source| matches!(source, CredentialSource::Token(_)))
}

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    for (index, consumer) in config.consumers.iter().enumerate() {
        for (position, issuer) in consumer.issuers.iter().enumerate() {
            if PUBLIC_JWT_ISSUERS.contains(&&*issuer.name)
                && issuer.audiences.is_empty()
                && issuer.claims.is_empty()
            {
                let issuer_name = &issuer.name;
                let problem =
                    format!("`{issuer_name}` signs tokens for all of its customers, and all are accepted");
                let key = format!("consumers[{index}].tokens[{position}]");
                warnings.add(&key, problem, "set `audience` or `claims`");
            }
        }
    }
    let ignores_tokens = |route: &RouteConfig| {
        let auth = route.auth.as_ref();
        !accepts_jwt(route) && auth.is_some_and(|auth| auth.tokens != TokenPolicy::default())
    };
    if let Some(index) = config.routes.iter().position(ignores_tokens) {
        let problem = "`auth.tokens` has no effect, because `auth.from` has no JWT location";
        warnings.add(&format!("routes[{index}]"), problem, "add `jwt` to `auth.from`");
    }
    // Kubernetes resources add routes and consumers later.
    if !config.kubernetes.enabled {
        check_auth_is_used(config, warnings);
    }
}

fn check_auth_is_used(config: &Config, warnings: &mut Warnings<'_>) {
    let mut all_consumers = config.consumers.iter();
    let has_issuers = all_consumers.any(|consumer| !consumer.issuers.is_empty());
    let mut all_consumers = config.consumers.iter();
    let has_keys = all_consumers.any(|consumer| !consumer.credentials.is_empty());
    if (has_issuers || has_keys) && config.routes.iter().all(|route| route.auth.is_none()) {
        let problem = "no route checks these credentials, so all routes are public";
        return warnings.add("consumers", problem, "set `auth` in `all_routes` or on a route");
    }
    let auth_configs = || config.routes.iter().flat_map(|route| &route.auth);
    let sources = || auth_configs().flat_map(|auth| &auth.from);
    let credentials = || config.consumers.iter().flat_map(|consumer| &consumer.credentials);
    let is_key = |credential: &Credential| credential.kind == CredentialKind::Key;
    if !credentials().all(is_key) && !sources().any(|source| *source == CredentialSource::Basic) {
        let problem = "`basic` credentials are configured, but no route accepts them";
        warnings.add("consumers", problem, "add `basic` to `auth.from`");
    }
    if credentials().any(is_key)
        && sources().all(|source| matches!(source, CredentialSource::Token(_) | CredentialSource::Basic))
    {
        let problem = "API keys are configured, but no route accepts them";
        let remedy = "add `header:x-api-key` or `bearer` to `auth.from`";
        warnings.add("consumers", problem, remedy);
    }
    match config.routes.iter().position(accepts_jwt) {
        None if has_issuers => {
            let problem = "JWT issuers are configured, but no route accepts JWTs";
            let remedy = "add `jwt` to `auth.from`; `auth: on` and `bearer` check API keys";
            warnings.add("consumers", problem, remedy);
        }
        Some(index) if !has_issuers => {
            let problem = "every JWT is rejected, because no consumer has an issuer";
            warnings.add(&format!("routes[{index}]"), problem, "add `tokens` to a consumer");
        }
        _ => {}
    }
}
