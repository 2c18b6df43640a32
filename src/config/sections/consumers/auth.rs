//! The key `auth`: where a route finds credentials, and which consumers may call it.

use serde_json::{Value, json};
use weir_auth::{AuthConfig, CredentialSource, TimeChecks, TokenPolicy};
use weir_rules::{RuleError, Selector};

use super::claims;
use super::settings::{
    HIDE_CREDENTIALS, JWT_LEEWAY, JWT_LIFETIME_MAX, REQUIRE_EACH_CREDENTIAL_TYPE, SKIP_AUTH_FOR_OPTIONS,
};
use super::values::{list_or_null, parse_consumer_name};
use crate::diagnostics::error::{ErrorCollector, did_you_mean};
use crate::schema::section_reader::{Section, Spanned};
use crate::sections::names::NameRegistry;
use crate::text::format::{duration_json_or, text};
use crate::text::scalars::{BadValue, bool_to_on_off, fail, invalid, sanitize_for_message};

/// Reads the authentication of a route: `on` for the defaults, `off` for none, or a section. Returns `None` if the key is
/// absent.
pub(crate) fn read_auth(
    section: &mut Section<'_>,
    names: &mut NameRegistry,
    report: &ErrorCollector,
) -> Option<Option<AuthConfig>> {
    if !section.has("auth") {
        section.allow_key("auth");
        return None;
    }
    if !section.is_section("auth") {
        let defaults = AuthConfig::new(default_sources());
        let is_on = section.value("auth", parse_on_off)?;
        return Some(is_on.value.then_some(defaults));
    }
    let mut section = section.section("auth");
    let from = section.values("from", parse_source);
    let remedy = "add at least one credential location, such as `header:x-api-key`";
    section.reject_empty_list("from", remedy);
    let each_kind = section.read(&REQUIRE_EACH_CREDENTIAL_TYPE);
    let hide_credentials = section.read(&HIDE_CREDENTIALS);
    let anonymous = section.value("anonymous", parse_consumer_name);
    names.consumer_refs.extend(anonymous.clone());
    let allow = read_caller_selectors(&mut section, "allow");
    let deny = read_caller_selectors(&mut section, "deny");
    names.add_selector_refs(allow.iter().chain(&deny));
    let options_pass = section.read(&SKIP_AUTH_FOR_OPTIONS);
    let tokens = read_jwt_options(&mut section, report);
    section.finish();
    let from = from.map(|list| {
        for (at, found) in list.value.iter().enumerate() {
            if list.value.iter().take(at).any(|other| other.value == found.value) {
                let problem = format!("duplicate credential location `{}`", found.value);
                report.error(&found.at, problem, "remove one of them");
            }
        }
        list.value.into_iter().map(|found| found.value).collect()
    });
    let values = |named: Vec<Spanned<Selector>>| named.into_iter().map(|found| found.value).collect();
    Some(Some(AuthConfig {
        each_kind,
        hide_credentials,
        anonymous: anonymous.map(|found| found.value),
        tokens,
        allow: values(allow),
        deny: values(deny),
        options_pass,
        ..AuthConfig::new(from.unwrap_or_else(default_sources))
    }))
}

/// Reads a list of consumers and groups. An empty list is an error, because it could mean either nobody or everybody.
fn read_caller_selectors(section: &mut Section<'_>, key: &'static str) -> Vec<Spanned<Selector>> {
    let remedy = "add a consumer or group, such as `group:paid`, or remove the key";
    section.reject_empty_list(key, remedy);
    section.read_spanned_list(key, parse_caller_selector)
}

fn parse_caller_selector(text: &str) -> Result<Selector, BadValue> {
    const INVALID_CALLER_REMEDY: &str = "use `consumer:NAME` or `group:NAME`";
    match text.parse() {
        Ok(who @ (Selector::Consumer(_) | Selector::Group(_))) => Ok(who),
        Ok(_) | Err(RuleError(_)) => fail("expected a consumer or a group", INVALID_CALLER_REMEDY),
    }
}

fn read_jwt_options(section: &mut Section<'_>, report: &ErrorCollector) -> TokenPolicy {
    let mut section = section.section("tokens");
    let defaults = TokenPolicy::default();
    let terms = TokenPolicy {
        issuer_claim: section.value_or("issuer_claim", parse_consumer_name, defaults.issuer_claim),
        times: read_time_checks(&mut section, report),
        lifetime_max: section.read(&JWT_LIFETIME_MAX),
        leeway: section.read_optional(&JWT_LEEWAY),
        claims: claims::read(&mut section),
    };
    section.finish();
    terms
}

/// Reads the JWT time claims to verify: a list, or `none`.
fn read_time_checks(section: &mut Section<'_>, report: &ErrorCollector) -> TimeChecks {
    let time = |text: &str| match text {
        "exp" => Ok("exp"),
        "nbf" => Ok("nbf"),
        "none" => Ok("none"),
        _ => fail(
            format!("unsupported JWT time claim `{}`", sanitize_for_message(text)),
            "use `exp`, `nbf` or `none`",
        ),
    };
    let remedy = "add `exp` or `nbf`, or use `none` to accept expired tokens";
    section.reject_empty("verify", remedy);
    let Some(list) = section.values("verify", time) else {
        return TimeChecks::Present;
    };
    let has = |name: &str| list.value.iter().any(|found| found.value == name);
    if has("none") && list.value.len() > 1 {
        let problem = "`none` cannot be combined with other claims";
        report.error(&list.at, problem, "remove `none` or the other claims");
    }
    TimeChecks::Required {
        exp: has("exp"),
        nbf: has("nbf"),
    }
}

fn parse_on_off(text: &str) -> Result<bool, BadValue> {
    let remedy = "use `on`, `off` or a section such as `from: bearer`";
    match bool_to_on_off(text) {
        "on" => Ok(true),
        "off" => Ok(false),
        _ => invalid("value", text, remedy),
    }
}

/// Returns the default credential locations. They exclude the query, which ends up in logs and browser histories.
fn default_sources() -> Vec<CredentialSource> {
    let header = CredentialSource::Header(http::HeaderName::from_static("x-api-key"));
    vec![header, CredentialSource::Bearer, CredentialSource::Basic]
}

fn parse_source(text: &str) -> Result<CredentialSource, BadValue> {
    text.parse().or_else(|error: weir_auth::InvalidSource| {
        let examples = ["header:x-api-key", "query:api_key", "bearer", "basic", "jwt"];
        let remedy = did_you_mean(text, examples);
        let shown = sanitize_for_message(text);
        let problem = format!("invalid credential location `{shown}`: {error}");
        fail(problem, remedy)
    })
}

/// Serializes `auth` in the format of the file.
pub(crate) fn auth_to_json(auth: &AuthConfig) -> Value {
    let callers = |named: &[Selector]| list_or_null(named.iter().map(ToString::to_string));
    json!({
        "from": auth.from.iter().map(ToString::to_string).collect::<Value>(),
        "each_kind": auth.each_kind,
        "hide_credentials": auth.hide_credentials,
        "anonymous": auth.anonymous,
        "allow": callers(&auth.allow),
        "deny": callers(&auth.deny),
        "options_pass": auth.options_pass,
        "tokens": {
            "issuer_claim": auth.tokens.issuer_claim,
            "verify": match auth.tokens.times {
                TimeChecks::Present => Value::Null,
                TimeChecks::Required { exp: false, nbf: false } => "none".into(),
                TimeChecks::Required { exp, nbf } => {
                    let named = [("exp", exp), ("nbf", nbf)].into_iter().filter(|(_, is_wanted)| *is_wanted);
                    named.map(|(name, _)| name).collect()
                }
            },
            "lifetime_max": duration_json_or(auth.tokens.lifetime_max, "unlimited"),
            "leeway": auth.tokens.leeway.map(text),
            "claims": claims::to_json(&auth.tokens.claims),
        },
    })
}
