//! The key `tokens` of a consumer: its JWT issuers.

use serde_json::{Value, json};
use weir_auth::{FetchOptions, InvalidJwksUrl, Issuer, JwksUrl, TENANT_PLACEHOLDER, TokenKey, discovery_url};

use super::claims::{self, parse_claim_value};
use super::settings::JWT_ALGORITHMS;
use super::values::list_or_null;
use crate::diagnostics::error::ErrorCollector;
use crate::schema::section_reader::{Section, Spanned};
use crate::sections::names::{FirstUseLocations, check_unique};
use crate::sections::syntax::{parse_file_path, pem};
use crate::text::scalars::{BadValue, bool_to_on_off, fail, reject_placeholder, sanitize_for_message};

/// The maximum length of a JWT verification key in bytes. It is four times the size of an 8,192-bit RSA key, and also fits a
/// certificate with many names.
const KEY_BYTES_MAX: usize = 8 * 1024;

/// Reads the JWT issuers of one consumer. An issuer must be unique, so that a token identifies one consumer.
pub(crate) fn read(
    consumer: &mut Section<'_>,
    used: &mut FirstUseLocations<String>,
    report: &ErrorCollector,
) -> Vec<Issuer> {
    let sections = consumer.sections("tokens").into_iter();
    sections
        .filter_map(|section| read_issuer(section, used, report))
        .collect()
}

fn read_issuer(
    mut section: Section<'_>,
    used: &mut FirstUseLocations<String>,
    report: &ErrorCollector,
) -> Option<Issuer> {
    section.require("issuer", "set it to the `iss` claim of the tokens");
    let name = section.value("issuer", parse_claim_value);
    let secrets = section.values("secret", parse_hmac_secret);
    let public = section.values("public_key", parse_public_key);
    let (published, fetch) = read_jwks_source(&mut section, name.as_ref().map(|found| &*found.value), report);
    let claims = claims::read(&mut section);
    let algorithm = section.value("algorithm", parse_algorithm);
    section.reject_empty("audience", "add an audience, or remove the key to accept all");
    let audiences = section.values("audience", parse_claim_value);
    let key_sources = ["secret", "public_key", "jwks", "discovery"];
    if !key_sources.iter().any(|key| section.has(key)) {
        let remedy = "set `secret`, `public_key`, `jwks` or `discovery`";
        report.error(&section.at, "the JWT issuer has no verification key", remedy);
    }
    section.finish();
    let key_lists = [secrets, public].into_iter().flatten();
    let keys: Vec<_> = key_lists.flat_map(|list| list.value).collect();
    for key in &keys {
        if let Some(algorithm) = &algorithm
            && !key.value.is_for(algorithm.value)
        {
            let problem = format!("the key cannot be used with {}", algorithm.value);
            report.error(&key.at, problem, "change or remove `algorithm`");
        }
    }
    let name = name?;
    let has_audience = audiences.as_ref().is_some_and(|list| !list.value.is_empty());
    if name.value.contains(TENANT_PLACEHOLDER) && !has_audience {
        let problem = "a multi-tenant issuer without `audience` would accept tokens for any application";
        report.error(&name.at, problem, "set `audience` to your application ID");
    }
    check_unique(used, &name.value, &name.at, "issuer", report);
    Some(Issuer {
        name: name.value,
        keys: keys.into_iter().map(|found| found.value).collect(),
        published,
        fetch,
        claims,
        algorithm: algorithm.map(|found| found.value),
        audiences: audiences.map_or_else(Vec::new, Spanned::into_values),
    })
}

/// Reads the URL and the options for fetching the keys of an issuer.
fn read_jwks_source(
    section: &mut Section<'_>,
    issuer: Option<&str>,
    report: &ErrorCollector,
) -> (Option<JwksUrl>, FetchOptions) {
    let jwks = section.optional_value("jwks", parse_jwks_url);
    let discovery = section.value("discovery", |text| match bool_to_on_off(text) {
        "on" => Ok(issuer.and_then(discovery_url)),
        _ => parse_jwks_url(text).map(Some),
    });
    let fetch = FetchOptions::new(
        discovery.as_ref().and(issuer).map(str::to_owned),
        section.optional_value("ca", pem),
        section.optional_value("bearer_token_file", parse_file_path),
    );
    let invalid = |problem, remedy| report.error(&section.at, problem, remedy);
    let url = match (jwks, discovery) {
        (Some(jwks), Some(_)) => {
            let remedy = "remove one of them";
            invalid("`jwks` and `discovery` are mutually exclusive", remedy);
            Some(jwks)
        }
        (None, Some(discovery)) if discovery.value.is_none() => {
            let remedy = "set `discovery` to the URL of the document";
            invalid("the discovery URL cannot be derived from `issuer`", remedy);
            None
        }
        (jwks, discovery) => jwks.or(discovery.and_then(|found| found.value)),
    };
    if (fetch.ca().is_some() || fetch.bearer_token_file().is_some())
        && !url.as_ref().is_some_and(|url| url.tls)
    {
        let remedy = "use an `https` URL in `jwks` or `discovery`";
        invalid("`ca` and `bearer_token_file` require HTTPS", remedy);
    }
    (url, fetch)
}

/// Parses an HMAC secret. Errors never include it.
fn parse_hmac_secret(text: &str) -> Result<TokenKey, BadValue> {
    reject_placeholder(text)?;
    if text.is_empty() || text.len() > KEY_BYTES_MAX {
        return fail("the secret is empty or too long", "");
    }
    TokenKey::of_secret(text).or_else(|error| fail(error.to_string(), ""))
}

fn parse_public_key(text: &str) -> Result<TokenKey, BadValue> {
    if text.len() > KEY_BYTES_MAX {
        return fail("the public key is too long", "");
    }
    let remedy = "use a YAML block scalar (`|`) that starts with `-----BEGIN PUBLIC KEY-----`";
    TokenKey::of_pem(text).or_else(|error| fail(error.to_string(), remedy))
}

fn parse_jwks_url(text: &str) -> Result<JwksUrl, BadValue> {
    text.parse().or_else(|error: InvalidJwksUrl| {
        let remedy = "use a URL such as `https://id.example.com/.well-known/jwks.json`";
        fail(error.to_string(), remedy)
    })
}

fn parse_algorithm(text: &str) -> Result<&'static str, BadValue> {
    let mut algorithms = JWT_ALGORITHMS.iter();
    let remedy = match algorithms.find(|known| known.eq_ignore_ascii_case(text)) {
        Some(&known) if known == text => return Ok(known),
        Some(known) => format!("use `{known}`"),
        None => format!("use one of {}", JWT_ALGORITHMS.join(", ")),
    };
    let problem = format!("unsupported JWT algorithm `{}`", sanitize_for_message(text));
    fail(problem, remedy)
}

/// Serializes the issuers in the format of the file.
pub(crate) fn to_json(issuers: &[Issuer]) -> Value {
    let one = |issuer: &Issuer| {
        let keys = |is_secret: bool| {
            let keys = issuer.keys.iter().filter(|key| key.is_secret() == is_secret);
            list_or_null(keys.map(TokenKey::as_str))
        };
        let url = |is_discovery: bool| {
            let url = issuer.published.as_ref();
            let url = url.filter(|_| issuer.fetch.is_discovery() == is_discovery);
            url.map(ToString::to_string)
        };
        json!({
            "issuer": issuer.name,
            "secret": keys(true),
            "public_key": keys(false),
            "jwks": url(false),
            "discovery": url(true),
            "ca": issuer.fetch.ca(),
            "bearer_token_file": issuer.fetch.bearer_token_file(),
            "claims": claims::to_json(&issuer.claims),
            "algorithm": issuer.algorithm,
            "audience": list_or_null(issuer.audiences.iter().map(String::as_str)),
        })
    };
    issuers.iter().map(one).collect()
}
