//! Renders a rejection as JSON, HTML, XML, plain text, a gRPC status or the error of an LLM API.

use bytes::Bytes;
use http::header::{self, HeaderValue};
use http::{HeaderMap, Response, StatusCode};
use weir_core::decide::headers::HeaderSink as _;
use weir_core::number::header_value;
use weir_node::http::grpc;
use weir_node::http::retry_hint::retry_hint;

use crate::local_reply::refusal::Rejection;
use crate::protocol::headers::writer::HeaderWriter;

/// The format in which a client accepts error responses.
pub(crate) struct ReplyFormat {
    format: BodyFormat,
    is_head: bool,
    pub(crate) is_grpc: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BodyFormat {
    Json,
    Html,
    Xml,
    Plain,
}

impl ReplyFormat {
    /// Selects the format from the request `headers`. The response to a HEAD request has no body.
    pub(crate) fn new(headers: &HeaderMap, is_head: bool) -> Self {
        Self {
            format: accepted_format(headers),
            is_head,
            is_grpc: grpc::is_grpc(headers),
        }
    }

    /// Copies the `Retry-After` of a denial to the header that the client's SDK reads, unless the operator has set that header.
    pub(crate) fn add_retry_hint(&self, fields: &mut HeaderWriter<'_>) {
        let retry_after = fields.numeric_value(&header::RETRY_AFTER);
        let hint = retry_after.and_then(|seconds| retry_hint(seconds, self.is_grpc));
        if let Some((name, value)) = hint.filter(|(name, _)| !fields.has(name)) {
            fields.set(&name, &value);
        }
    }
}

/// An error response body in the format that the SDKs of OpenAI and Anthropic parse.
pub(crate) struct LlmError {
    pub(crate) message: String,
    /// OpenAI's `error.code`.
    pub(crate) code: Option<&'static str>,
}

impl LlmError {
    pub(crate) fn new(rejection: &Rejection) -> Self {
        let code = match rejection {
            Rejection::RateLimited(_) => Some("rate_limit_exceeded"),
            Rejection::Unauthenticated { .. } => Some("invalid_api_key"),
            _ => None,
        };
        let message = rejection.client_message().to_owned();
        Self { message, code }
    }

    /// Returns the content type and body of the error. The body has the JSON fields of both OpenAI's and Anthropic's errors, so
    /// it works with either API.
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

/// Builds the response for `rejection` in the client's `format`. `body` converts the text to a body. Routes with `llm` pass
/// their own error format.
pub(crate) fn render_rejection<B>(
    rejection: &Rejection,
    format: &ReplyFormat,
    llm: Option<LlmError>,
    request_id: &HeaderValue,
    body: impl FnOnce(Bytes) -> B,
) -> Response<B> {
    if format.is_grpc && !rejection.status().is_success() {
        let mut response = Response::new(body(Bytes::new()));
        if let Rejection::RateLimited(denial) = rejection {
            response.headers_mut().extend(denial.headers.iter().cloned());
        }
        grpc::set_error(&mut response, rejection.status(), rejection.client_message());
        return response;
    }
    let (content_type, text) = match rejection {
        Rejection::RateLimited(denial) if denial.content_type.is_some() => {
            (denial.content_type.clone(), denial.message.clone())
        }
        _ => {
            let (content_type, text) = match llm {
                Some(error) => error.render(rejection.status(), request_id),
                None => {
                    let (message, fault) = (rejection.client_message(), rejection.party_at_fault());
                    render_error_body(format.format, message, fault, request_id)
                }
            };
            (Some(HeaderValue::from_static(content_type)), text)
        }
    };
    let length = header_value(text.len() as u64);
    let text = if format.is_head { Bytes::new() } else { text.into() };
    let mut response = Response::new(body(text));
    *response.status_mut() = rejection.status();
    let headers = response.headers_mut();
    if let Some(content_type) = content_type {
        headers.insert(header::CONTENT_TYPE, content_type);
    }
    headers.insert(header::CONTENT_LENGTH, length);
    if let Rejection::Unauthenticated { challenges, .. } = rejection {
        for challenge in challenges {
            headers.append(header::WWW_AUTHENTICATE, challenge.clone());
        }
    }
    if matches!(rejection, Rejection::OptionsAsterisk) || rejection.status() == StatusCode::METHOD_NOT_ALLOWED
    {
        let allowed = HeaderValue::from_static("GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS");
        headers.insert(header::ALLOW, allowed);
    }
    if let Rejection::RateLimited(denial) = rejection {
        headers.extend(denial.headers.iter().cloned());
    }
    response
}

/// Returns the content type and body of an error. `message` may come from an operator and `request_id` from a trusted proxy, so
/// both are escaped.
pub(super) fn render_error_body(
    format: BodyFormat,
    message: &str,
    fault: Option<&str>,
    request_id: &HeaderValue,
) -> (&'static str, String) {
    let id = request_id.to_str().unwrap_or_default();
    match format {
        BodyFormat::Json => {
            let body = JsonError {
                message,
                request_id: id,
                fault,
            };
            let mut text = serde_json::to_string(&body).unwrap_or_default();
            text.push('\n');
            ("application/json; charset=utf-8", text)
        }
        BodyFormat::Html => {
            let (message, id) = (escape_markup(message), escape_markup(id));
            let fault = fault.map_or(String::new(), |fault| format!("<p>Fault: {fault}</p>\n"));
            let text = format!(
                "<!doctype html>\n<title>Error</title>\n<h1>{message}</h1>\n<p>Request id: {id}</p>\n{fault}"
            );
            ("text/html; charset=utf-8", text)
        }
        BodyFormat::Xml => {
            let (message, id) = (escape_markup(message), escape_markup(id));
            let fault = fault.map_or(String::new(), |fault| format!("  <fault>{fault}</fault>\n"));
            let text = format!(
                "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<error>\n  <message>{message}</message>\n  \
                 <requestid>{id}</requestid>\n{fault}</error>\n"
            );
            ("application/xml; charset=utf-8", text)
        }
        BodyFormat::Plain => {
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

/// Escapes `text` for use in an HTML or XML element.
fn escape_markup(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

/// Returns the first supported format in `Accept`, or JSON if there is none. Quality values are ignored, because the order is
/// equivalent in practice, but a type with `q=0` is skipped.
pub(super) fn accepted_format(headers: &HeaderMap) -> BodyFormat {
    let lines = headers.get_all(header::ACCEPT).iter();
    lines
        .filter_map(|line| line.to_str().ok())
        .flat_map(|line| line.split(','))
        .filter_map(|range| {
            let (media_type, parameters) = range.split_once(';').unwrap_or((range, ""));
            let is_excluded = parameters.trim().trim_end_matches(['0', '.']) == "q=";
            parse_media_type(media_type.trim()).filter(|_| !is_excluded)
        })
        .next()
        .unwrap_or(BodyFormat::Json)
}

fn parse_media_type(media_type: &str) -> Option<BodyFormat> {
    match media_type {
        "application/json" | "application/*" | "*/*" => Some(BodyFormat::Json),
        "text/html" => Some(BodyFormat::Html),
        "application/xml" | "text/xml" => Some(BodyFormat::Xml),
        "text/plain" | "text/*" => Some(BodyFormat::Plain),
        _ => None,
    }
}
