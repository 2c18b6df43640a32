//! `/v1/check`: rate limit checks over plain HTTP, for nginx's `auth_request` and for programs. Parsing is pure.
//!
//! Text from a client belongs in `X-Weir-Key` or in the body, never among the query parameters: a value with
//! `&hits=0` in it must not become a parameter, and a header that a client sends must not change what is asked.

use std::str::FromStr;

use http::{HeaderMap, Response, StatusCode};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tonic::body::Body;

use crate::decision::answer::ServiceAnswer;
use crate::decision::request_log::RequestLog;
use crate::decision::rule_check::Client;
use crate::decision::state::Judge;
use crate::metrics::{Api, Outcome};
use crate::server::listener::json;
use crate::validation::{AskedDescriptor, Unanswerable};

/// Carries the key of a question by query.
const X_WEIR_KEY: &str = "x-weir-key";

/// One question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckRequest {
    about: About,
    hits: Option<u64>,
    denied_status: StatusCode,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum About {
    Rule {
        name: String,
        client: Client,
        queue: Option<bool>,
    },
    /// The limit comes with the check.
    Limit {
        name: String,
        limit: String,
        client: Client,
    },
    Descriptors {
        domain: String,
        asked: Vec<AskedDescriptor>,
    },
}

/// Why a question cannot be read, and what to do.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Malformed {
    /// A parameter that does not exist.
    #[error(
        "unknown parameter `{0}`: supported parameters are rule, name, limit, key, ip, consumer, hits, \
         queue (true or false), domain, entry and denied_status"
    )]
    Unknown(String),
    /// A parameter that is given twice.
    #[error("duplicate parameter `{0}`")]
    Twice(&'static str),
    /// Neither a rule nor a domain, or both.
    #[error("specify either `rule` or `domain`, or both `name` and `limit`")]
    Which,
    /// A domain without entries.
    #[error(
        "missing descriptor entries: use `entry=KEY:VALUE`, or `entry=KEY` with the value in `X-Weir-Key`"
    )]
    NoEntries,
    /// Entries without a value, and no header, or several.
    #[error("`entry={0}` requires exactly one `X-Weir-Key` header with a UTF-8 value")]
    NoValue(String),
    /// `hits` is not a number.
    #[error("`hits` must be a non-negative integer")]
    Hits,
    /// `denied_status` is not a 4xx status.
    #[error("`denied_status` must be between 400 and 499")]
    DeniedStatus,
    /// A body that cannot be read.
    #[error(
        "invalid request body: {0}; expected {{\"rule\":NAME,\"key\":KEY}}, \
         {{\"name\":NAME,\"key\":KEY,\"limit\":LIMIT}} or \
         {{\"domain\":NAME,\"descriptors\":[{{\"entries\":[{{\"key\":KEY,\"value\":VALUE}}]}}]}}"
    )]
    Json(String),
}

impl CheckRequest {
    /// Reads a question from the query of a GET and its headers.
    ///
    /// # Errors
    /// [`Malformed`].
    pub fn from_query(query: &str, headers: &HeaderMap) -> Result<Self, Malformed> {
        let mut question = CheckQuestion::default();
        let (mut hits, mut queue, mut denied_status) = (None, None, None);
        let mut entries = Vec::new();
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            let (slot, name): (&mut Option<String>, &'static str) = match name.as_ref() {
                "rule" => (&mut question.rule, "rule"),
                "name" => (&mut question.name, "name"),
                "limit" => (&mut question.limit, "limit"),
                "key" => (&mut question.key, "key"),
                "ip" => (&mut question.ip, "ip"),
                "consumer" => (&mut question.consumer, "consumer"),
                "hits" => (&mut hits, "hits"),
                "queue" => (&mut queue, "queue"),
                "domain" => (&mut question.domain, "domain"),
                "denied_status" => (&mut denied_status, "denied_status"),
                "entry" => {
                    entries.push(value.into_owned());
                    continue;
                }
                other => return Err(Malformed::Unknown(other.chars().take(64).collect())),
            };
            if slot.replace(value.into_owned()).is_some() {
                return Err(Malformed::Twice(name));
            }
        }
        question.hits = parsed(hits, |_| Malformed::Hits)?;
        question.queue = parsed(queue, |text| Malformed::Unknown(format!("queue={text:.64}")))?;
        question.denied_status = parsed(denied_status, |_| Malformed::DeniedStatus)?;
        let has_domain = question.domain.is_some() && question.rule.is_none();
        match (has_domain, entries.is_empty()) {
            (true, true) => return Err(Malformed::NoEntries),
            (true, false) => {
                let entries = entries.iter().map(|text| entry(text, headers));
                let entries = entries.collect::<Result<_, _>>()?;
                question.descriptors.push(Descriptor { entries, hits: None });
            }
            (false, true) => {}
            (false, false) => return Err(Malformed::Which),
        }
        Self::new(question, headers)
    }

    /// Reads a question from the body of a POST.
    ///
    /// # Errors
    /// [`Malformed`].
    pub fn from_json(body: &[u8]) -> Result<Self, Malformed> {
        let question = serde_json::from_slice(body).map_err(|error| Malformed::Json(error.to_string()))?;
        Self::new(question, &HeaderMap::new())
    }

    /// Without a `key`, that of `headers` applies.
    fn new(question: CheckQuestion, headers: &HeaderMap) -> Result<Self, Malformed> {
        let (hits, queue) = (question.hits, question.queue);
        let has_client = question.key.is_some() || question.ip.is_some() || question.consumer.is_some();
        let key = question.key.map(String::into_bytes);
        let key = key.or_else(|| sole(headers).map(<[u8]>::to_vec));
        let client = Client {
            is_ambiguous: key.is_none() && headers.contains_key(X_WEIR_KEY),
            key,
            ip: question.ip,
            consumer: question.consumer,
        };
        let is_single = question.descriptors.is_empty();
        let about = match (question.rule, question.name, question.limit, question.domain) {
            (Some(name), None, None, None) if is_single => About::Rule { name, client, queue },
            (None, Some(name), Some(limit), None) if is_single => About::Limit { name, limit, client },
            (None, None, None, Some(domain)) if !has_client => {
                let asked = |one: Descriptor| AskedDescriptor {
                    hits: one.hits.or(hits).unwrap_or(1),
                    entries: one
                        .entries
                        .into_iter()
                        .map(|entry| (entry.key, entry.value))
                        .collect(),
                };
                let asked = question.descriptors.into_iter().map(asked).collect();
                About::Descriptors { domain, asked }
            }
            _ => return Err(Malformed::Which),
        };
        Ok(Self {
            about,
            hits,
            denied_status: status(question.denied_status)?,
        })
    }

    /// Decides it.
    pub(crate) async fn answer(&self, judge: &Judge, log: &RequestLog) -> Response<Body> {
        let answer = match &self.about {
            About::Rule { name, client, queue } => judge.ask_rule(name, client, self.hits, *queue).await,
            About::Limit { name, limit, client } => judge.ask_limit((name, limit), client, self.hits).await,
            About::Descriptors { domain, asked } => judge.ask(domain, asked).await,
        };
        match answer {
            Ok(answer) => {
                judge.metrics.asked(Api::Check, answer.outcome());
                let (domain, asked) = match &self.about {
                    About::Rule { .. } | About::Limit { .. } => (None, &[][..]),
                    About::Descriptors { domain, asked } => (Some(domain.as_str()), &asked[..]),
                };
                log.decided(&answer, domain, asked.iter().map(|asked| &asked.entries[..]));
                self.respond(&answer)
            }
            Err(why) => {
                judge.metrics.asked(Api::Check, Outcome::Malformed);
                let status = match why {
                    Unanswerable::NoRule(_) => StatusCode::NOT_FOUND,
                    _ => StatusCode::BAD_REQUEST,
                };
                refuse(status, &why.to_string())
            }
        }
    }

    fn respond(&self, answer: &ServiceAnswer) -> Response<Body> {
        let status = match answer.is_denied {
            // As in the proxy: a retry cannot succeed.
            true if answer.is_barred => StatusCode::FORBIDDEN,
            true => self.denied_status,
            false => StatusCode::OK,
        };
        let limited = answer.statuses.iter().filter(|status| status.window.is_some());
        let tightest = limited.min_by_key(|it| (!it.is_over, it.window.map(|window| window.remaining)));
        let window = tightest.and_then(|status| status.window);
        let view = AnswerView {
            allowed: !answer.is_denied,
            rule: tightest
                .map(|status| status.rule.as_str())
                .filter(|rule| !rule.is_empty()),
            limit: window.map(|window| window.limit),
            remaining: window.map(|window| window.remaining),
            reset: window.map(|window| window.reset_seconds),
            period: window.map(|window| window.label()),
            reason: answer.is_denied.then_some(answer.reason),
        };
        let mut response = json(status, &view);
        response.headers_mut().extend(answer.headers.clone());
        response
    }
}

/// A refusal in words.
pub(crate) fn refuse(status: StatusCode, message: &str) -> Response<Body> {
    json(status, &serde_json::json!({ "message": message }))
}

#[derive(Serialize)]
struct AnswerView<'a> {
    allowed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    limit: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    remaining: Option<u64>,
    /// Seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    reset: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    period: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'static str>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct CheckQuestion {
    rule: Option<String>,
    name: Option<String>,
    limit: Option<String>,
    key: Option<String>,
    ip: Option<String>,
    consumer: Option<String>,
    queue: Option<bool>,
    #[serde(alias = "hits_addend", alias = "hitsAddend")]
    hits: Option<u64>,
    domain: Option<String>,
    #[serde(default)]
    descriptors: Vec<Descriptor>,
    denied_status: Option<u16>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Descriptor {
    entries: Vec<EntryBody>,
    #[serde(alias = "hits_addend", alias = "hitsAddend")]
    hits: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EntryBody {
    key: String,
    #[serde(default)]
    value: String,
}

/// The value of `X-Weir-Key`, if there is exactly one.
fn sole(headers: &HeaderMap) -> Option<&[u8]> {
    let mut values = headers.get_all(X_WEIR_KEY).iter();
    match (values.next(), values.next()) {
        (Some(value), None) => Some(value.as_bytes()),
        _ => None,
    }
}

/// `KEY:VALUE`, or `KEY` whose value is in the header.
fn entry(text: &str, headers: &HeaderMap) -> Result<EntryBody, Malformed> {
    let from_header = || Some((text, std::str::from_utf8(sole(headers)?).ok()?));
    let found = text.split_once(':').or_else(from_header);
    let (key, value) = found.ok_or_else(|| Malformed::NoValue(text.chars().take(64).collect()))?;
    let (key, value) = (key.to_owned(), value.to_owned());
    Ok(EntryBody { key, value })
}

fn parsed<T: FromStr>(text: Option<String>, invalid: fn(&str) -> Malformed) -> Result<Option<T>, Malformed> {
    text.map(|text| text.parse().map_err(|_| invalid(&text)))
        .transpose()
}

fn status(number: Option<u16>) -> Result<StatusCode, Malformed> {
    let number = number.unwrap_or(429);
    let status = StatusCode::from_u16(number)
        .ok()
        .filter(StatusCode::is_client_error);
    status.ok_or(Malformed::DeniedStatus)
}
