//! Renders a rejection as JSON, HTML, XML, plain text, a gRPC status or the error of an LLM API.

use bytes::Bytes;
use http::header::{self, HeaderValue};
use http::{HeaderMap, Response, StatusCode};
use weir_core::decide::headers::FieldSink as _;
use weir_core::number::header_value;
use weir_node::http::grpc;
use weir_node::http::retry_hint::retry_hint;

use crate::local_reply::refusal::Refusal;
use crate::protocol::headers::writer::Fields;

/// What a client wants to know, beside the refusal itself, about how it is told.
pub(crate) struct Audience {
    format: Format,
    head: bool,
    pub(crate) is_grpc: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    Html,
    Xml,
    Plain,
}

impl Audience {
    /// Reads how the client wants to be answered; `head` when it wants no body.
    pub(crate) fn new(headers: &HeaderMap, head: bool) -> Self {
        Self {
            format: accepted_format(headers),
            head,
            is_grpc: grpc::is_grpc(headers),
        }
    }

    /// Repeats the `Retry-After` of a denial in the header that the client's library reads, unless the operator has set that.
    pub(crate) fn add_retry_hint(&self, fields: &mut Fields<'_>) {
        let hint = fields
            .number(&header::RETRY_AFTER)
            .and_then(|seconds| retry_hint(seconds, self.is_grpc));
        if let Some((name, value)) = hint.filter(|(name, _)| !fields.has(name)) {
            fields.set(&name, &value);
        }
    }
}

/// An error for the SDKs of OpenAI and Anthropic.
pub(crate) struct LlmError {
    pub(crate) message: String,
    /// OpenAI's `error.code`.
    pub(crate) code: Option<&'static str>,
}

impl LlmError {
    pub(crate) fn of(refusal: &Refusal) -> Self {
        let code = match refusal {
            Refusal::Denied(_) => Some("rate_limit_exceeded"),
            Refusal::Unauthenticated { .. } => Some("invalid_api_key"),
            _ => None,
        };
        let message = refusal.words().to_owned();
        Self { message, code }
    }

    /// Returns a body with the members of both providers' errors, so that the API need not be known.
    fn render(&self, status: StatusCode, request_id: &HeaderValue) -> (&'static str, String) {
        let kind = match status.as_u16() {
            401 => "authentication_error",
            403 => "permission_error",
            413 => "request_too_large",
            429 => "rate_limit_error",
            500.. => "api_error",
            _ => "invalid_request_error",
        };
        let error =
            serde_json::json!({"type": kind, "message": self.message, "code": self.code, "param": null});
        let body =
            serde_json::json!({"type": "error", "error": error, "request_id": request_id.to_str().ok()});
        ("application/json", format!("{body}\n"))
    }
}

/// The response that tells `audience` of `refusal`, in a `body` of its text. A route with `llm` has its own form of the error.
pub(crate) fn refuse<B>(
    refusal: &Refusal,
    audience: &Audience,
    llm: Option<LlmError>,
    request_id: &HeaderValue,
    body: impl FnOnce(Bytes) -> B,
) -> Response<B> {
    if audience.is_grpc && !refusal.status().is_success() {
        let mut response = Response::new(body(Bytes::new()));
        if let Refusal::Denied(answer) = refusal {
            response.headers_mut().extend(answer.headers.iter().cloned());
        }
        grpc::tell(&mut response, refusal.status(), refusal.words());
        return response;
    }
    let (content_type, text) = match refusal {
        Refusal::Denied(answer) if answer.content_type.is_some() => {
            (answer.content_type.clone(), answer.message.clone())
        }
        _ => {
            let (content_type, text) = match llm {
                Some(error) => error.render(refusal.status(), request_id),
                None => render(audience.format, refusal.words(), refusal.fault(), request_id),
            };
            (Some(HeaderValue::from_static(content_type)), text)
        }
    };
    let length = header_value(text.len() as u64);
    let text = if audience.head { Bytes::new() } else { text.into() };
    let mut response = Response::new(body(text));
    *response.status_mut() = refusal.status();
    let headers = response.headers_mut();
    if let Some(content_type) = content_type {
        headers.insert(header::CONTENT_TYPE, content_type);
    }
    headers.insert(header::CONTENT_LENGTH, length);
    if let Refusal::Unauthenticated { challenges, .. } = refusal {
        for challenge in challenges {
            headers.append(header::WWW_AUTHENTICATE, challenge.clone());
        }
    }
    if matches!(refusal, Refusal::ServerOptions) || refusal.status() == StatusCode::METHOD_NOT_ALLOWED {
        let allowed = HeaderValue::from_static("GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS");
        headers.insert(header::ALLOW, allowed);
    }
    if let Refusal::Denied(answer) = refusal {
        headers.extend(answer.headers.iter().cloned());
    }
    response
}

/// `message` may be an operator's, and `request_id` a trusted proxy's: neither ends a string or a tag.
pub(super) fn render(
    format: Format,
    message: &str,
    fault: Option<&str>,
    request_id: &HeaderValue,
) -> (&'static str, String) {
    let id = request_id.to_str().unwrap_or_default();
    match format {
        Format::Json => {
            let body = JsonError {
                message,
                request_id: id,
                fault,
            };
            let mut text = serde_json::to_string(&body).unwrap_or_default();
            text.push('\n');
            ("application/json; charset=utf-8", text)
        }
        Format::Html => {
            let (message, id) = (markup(message), markup(id));
            let fault = fault.map_or(String::new(), |fault| format!("<p>Fault: {fault}</p>\n"));
            let text = format!(
                "<!doctype html>\n<title>Error</title>\n<h1>{message}</h1>\n<p>Request id: {id}</p>\n{fault}"
            );
            ("text/html; charset=utf-8", text)
        }
        Format::Xml => {
            let (message, id) = (markup(message), markup(id));
            let fault = fault.map_or(String::new(), |fault| format!("  <fault>{fault}</fault>\n"));
            let text = format!(
                "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<error>\n  <message>{message}</message>\n  \
                 <requestid>{id}</requestid>\n{fault}</error>\n"
            );
            ("application/xml; charset=utf-8", text)
        }
        Format::Plain => {
            let fault = fault.map_or(String::new(), |fault| format!("fault: {fault}\n"));
            let text = format!("{message}\nrequest_id: {id}\n{fault}");
            ("text/plain; charset=utf-8", text)
        }
    }
}

/// The JSON body of an error response.
#[derive(serde::Serialize)]
struct JsonError<'a> {
    message: &'a str,
    request_id: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    fault: Option<&'a str>,
}

/// `text` between tags.
fn markup(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

/// The first format in `Accept` that we have; JSON without one. Preference values are not weighed, as the
/// order says the same in practice, but a refused type (`q=0`) is skipped.
pub(super) fn accepted_format(headers: &HeaderMap) -> Format {
    let lines = headers.get_all(header::ACCEPT).iter();
    lines
        .filter_map(|line| line.to_str().ok())
        .flat_map(|line| line.split(','))
        .filter_map(|range| {
            let (media_type, parameters) = range.split_once(';').unwrap_or((range, ""));
            let refused = parameters.trim().trim_end_matches(['0', '.']) == "q=";
            format_of(media_type.trim()).filter(|_| !refused)
        })
        .next()
        .unwrap_or(Format::Json)
}

fn format_of(media_type: &str) -> Option<Format> {
    match media_type {
        "application/json" | "application/*" | "*/*" => Some(Format::Json),
        "text/html" => Some(Format::Html),
        "application/xml" | "text/xml" => Some(Format::Xml),
        "text/plain" | "text/*" => Some(Format::Plain),
        _ => None,
    }
}
