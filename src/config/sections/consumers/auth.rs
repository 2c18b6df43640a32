//! The key `auth`: where a route finds credentials, and which consumers may call it.

use serde_json::{Value, json};
use weir_auth::{AuthConfig, Source, TokenTerms, TokenTimes};
use weir_rules::{RuleError, Who};

use super::claims;
use super::settings::{EACH_KIND, HIDE_CREDENTIALS, LEEWAY, LIFETIME_MAX, OPTIONS_PASS};
use super::values::{consumer_name, listed};
use crate::diagnostics::error::{Report, did_you_mean};
use crate::schema::section_reader::{Found, Section};
use crate::sections::names::Names;
use crate::text::format::{text, text_or};
use crate::text::scalars::{Wrong, invalid, shown, word, wrong};

/// Reads how requests prove whom they are from: `on` for the usual ways, `off` for none, or a section. `None` when it is
/// absent.
pub(crate) fn auth(
    section: &mut Section<'_>,
    names: &mut Names,
    report: &Report,
) -> Option<Option<AuthConfig>> {
    if !section.has("auth") {
        section.expect_key("auth");
        return None;
    }
    if !section.is_section("auth") {
        let usual = AuthConfig::new(usual_sources());
        let is_on = section.value("auth", on_or_off)?;
        return Some(is_on.value.then_some(usual));
    }
    let mut section = section.section("auth");
    let from = section.values("from", source);
    section.reject_empty_list(
        "from",
        "add at least one credential location, such as `header:x-api-key`",
    );
    let each_kind = section.read(&EACH_KIND);
    let hide_credentials = section.read(&HIDE_CREDENTIALS);
    let anonymous = section.value("anonymous", consumer_name);
    names.consumers_wanted.extend(anonymous.clone());
    let (allow, deny) = (callers(&mut section, "allow"), callers(&mut section, "deny"));
    names.want_all(allow.iter().chain(&deny));
    let options_pass = section.read(&OPTIONS_PASS);
    let tokens = token_terms(&mut section, report);
    section.finish();
    let from = from.map(|list| {
        for (at, found) in list.value.iter().enumerate() {
            if list.value.iter().take(at).any(|other| other.value == found.value) {
                report.wrong(
                    &found.at,
                    format!("duplicate credential location `{}`", found.value),
                    "remove one of them",
                );
            }
        }
        list.value.into_iter().map(|found| found.value).collect()
    });
    let values = |named: Vec<Found<Who>>| named.into_iter().map(|found| found.value).collect();
    Some(Some(AuthConfig {
        each_kind,
        hide_credentials,
        anonymous: anonymous.map(|found| found.value),
        tokens,
        allow: values(allow),
        deny: values(deny),
        options_pass,
        ..AuthConfig::new(from.unwrap_or_else(usual_sources))
    }))
}

/// Reads consumers and groups. An empty list of those who may call would let nobody in, or everybody.
fn callers(section: &mut Section<'_>, key: &'static str) -> Vec<Found<Who>> {
    section.reject_empty_list(
        key,
        "add a consumer or group, such as `group:paid`, or remove the key",
    );
    section.items(key, caller)
}

fn caller(text: &str) -> Result<Who, Wrong> {
    const REMEDY: &str = "use `consumer:NAME` or `group:NAME`";
    match text.parse() {
        Ok(who @ (Who::Consumer(_) | Who::Group(_))) => Ok(who),
        Ok(_) | Err(RuleError(_)) => wrong("expected a consumer or a group", REMEDY),
    }
}

fn token_terms(section: &mut Section<'_>, report: &Report) -> TokenTerms {
    let mut section = section.section("tokens");
    let otherwise = TokenTerms::default();
    let terms = TokenTerms {
        issuer_claim: section.value_or("issuer_claim", consumer_name, otherwise.issuer_claim),
        times: times(&mut section, report),
        lifetime_max: section.read(&LIFETIME_MAX),
        leeway: section.optional(&LEEWAY),
        claims: claims::read(&mut section),
    };
    section.finish();
    terms
}

/// Reads `none`, or a list of the times that are looked at.
fn times(section: &mut Section<'_>, report: &Report) -> TokenTimes {
    let time = |text: &str| match text {
        "exp" => Ok("exp"),
        "nbf" => Ok("nbf"),
        "none" => Ok("none"),
        _ => wrong(
            format!("unsupported JWT time claim `{}`", shown(text)),
            "use `exp`, `nbf` or `none`",
        ),
    };
    section.reject_empty(
        "verify",
        "add `exp` or `nbf`, or use `none` to accept expired tokens",
    );
    let Some(list) = section.values("verify", time) else {
        return TokenTimes::Present;
    };
    let has = |name: &str| list.value.iter().any(|found| found.value == name);
    if has("none") && list.value.len() > 1 {
        report.wrong(
            &list.at,
            "`none` cannot be combined with other claims",
            "remove `none` or the other claims",
        );
    }
    TokenTimes::Required {
        exp: has("exp"),
        nbf: has("nbf"),
    }
}

fn on_or_off(text: &str) -> Result<bool, Wrong> {
    match word(text) {
        "on" => Ok(true),
        "off" => Ok(false),
        _ => invalid(
            "value",
            text,
            "use `on`, `off` or a section such as `from: bearer`",
        ),
    }
}

/// Not the query: what is there ends in logs and histories.
fn usual_sources() -> Vec<Source> {
    let header = http::HeaderName::from_static("x-api-key");
    vec![Source::Header(header), Source::Bearer, Source::Basic]
}

fn source(text: &str) -> Result<Source, Wrong> {
    text.parse().or_else(|error: weir_auth::NoSource| {
        let remedy = did_you_mean(
            text,
            ["header:x-api-key", "query:api_key", "bearer", "basic", "jwt"],
        );
        wrong(
            format!("invalid credential location `{}`: {error}", shown(text)),
            remedy,
        )
    })
}

/// How requests prove whom they are from, as a file would say it.
pub(crate) fn auth_to_json(auth: &AuthConfig) -> Value {
    let callers = |named: &[Who]| listed(named.iter().map(ToString::to_string));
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
                TokenTimes::Present => Value::Null,
                TokenTimes::Required { exp: false, nbf: false } => "none".into(),
                TokenTimes::Required { exp, nbf } => {
                    let named = [("exp", exp), ("nbf", nbf)].into_iter().filter(|(_, is_wanted)| *is_wanted);
                    named.map(|(name, _)| name).collect()
                }
            },
            "lifetime_max": text_or(auth.tokens.lifetime_max, "unlimited"),
            "leeway": auth.tokens.leeway.map(text),
            "claims": claims::to_json(&auth.tokens.claims),
        },
    })
}
