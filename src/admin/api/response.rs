//! Builds the responses of the admin API, and maps errors to status codes.

use std::fmt::Display;

use bytes::Bytes;
use http::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE};
use http::{Method, Response, StatusCode};
use http_body_util::Full;
use serde::Serialize;
use weir_core::text::plain_json;

use crate::views::ErrorView;
use crate::{Refused, page};

pub(super) type AdminResponse = Response<Full<Bytes>>;

/// A request that failed: its status, and the message of the response.
pub(super) struct ApiError(pub(super) StatusCode, pub(super) String);

pub(super) type ApiResult<T = AdminResponse> = Result<T, ApiError>;

impl From<Refused> for ApiError {
    fn from(refused: Refused) -> Self {
        match refused {
            Refused::Invalid(message) => Self(StatusCode::BAD_REQUEST, message),
            Refused::NotFound(message) => Self(StatusCode::NOT_FOUND, message),
            Refused::Conflict(message) => Self(StatusCode::CONFLICT, message),
            Refused::Unavailable(message) => Self(StatusCode::SERVICE_UNAVAILABLE, message),
        }
    }
}

/// Returns a 200 response with `body` as JSON.
pub(super) fn ok(body: &impl Serialize) -> AdminResponse {
    json(StatusCode::OK, body)
}

pub(super) fn page() -> AdminResponse {
    let mut answer = answer(StatusCode::OK, page::CONTENT_TYPE, page::PAGE.to_owned());
    page::guard(answer.headers_mut());
    answer
}

pub(super) fn unauthorized() -> AdminResponse {
    let mut answer = refuse(
        StatusCode::UNAUTHORIZED,
        "missing or invalid admin token: send `Authorization: Bearer TOKEN`, or set WEIR_ADMIN_TOKEN \
         for the `weir` CLI",
    );
    answer
        .headers_mut()
        .insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    answer
}

pub(super) fn wrong_method(method: &Method, allowed: &'static str) -> AdminResponse {
    let mut answer = refuse(
        StatusCode::METHOD_NOT_ALLOWED,
        format!("method {method} not allowed: use {allowed}"),
    );
    answer
        .headers_mut()
        .insert(ALLOW, HeaderValue::from_static(allowed));
    answer
}

pub(super) fn refuse(status: StatusCode, message: impl Display) -> AdminResponse {
    let message = message.to_string();
    json(status, &ErrorView { message })
}

pub(super) fn json(status: StatusCode, body: &impl Serialize) -> AdminResponse {
    match serde_json::to_string(body) {
        // People read it on terminals.
        Ok(text) => answer(status, "application/json", plain_json(&text).into_owned()),
        Err(error) => answer(StatusCode::INTERNAL_SERVER_ERROR, "text/plain", error.to_string()),
    }
}

pub(super) fn answer(status: StatusCode, content_type: &'static str, mut body: String) -> AdminResponse {
    // A terminal shows the next prompt on a line of its own.
    if !body.ends_with('\n') {
        body.push('\n');
    }
    let mut answer = Response::new(Full::new(Bytes::from(body)));
    *answer.status_mut() = status;
    let headers = answer.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    answer
}
