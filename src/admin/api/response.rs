//! TODO: the job of this module.

use crate::Refused;
use crate::metrics::{Metrics, Scrape};
use crate::views::{ErrorView, ForgetView, ModeView, PeersView, ResetView, RosterView, RuleView, StatusView};
use async_trait::async_trait;
use bytes::Bytes;
use http::header::{ALLOW, CACHE_CONTROL, CONTENT_TYPE, HeaderValue, WWW_AUTHENTICATE};
use http::{Method, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use serde::Serialize;
use sha2::Digest as _;
use std::fmt;
use std::fmt::Display;
use weir_core::limit::{KeyHash, Limiter, RowRef, UnixMillis, WindowLimit};
use weir_core::readings::RowCounts;
use weir_core::replication::AuditReading;
use weir_core::text::plain_json;

pub(super) type AdminResponse = Response<Full<Bytes>>;

pub(super) fn refusal(refused: Refused) -> AdminResponse {
    match refused {
        Refused::Invalid(message) => refuse(StatusCode::BAD_REQUEST, message),
        Refused::NotFound(message) => refuse(StatusCode::NOT_FOUND, message),
        Refused::Conflict(message) => refuse(StatusCode::CONFLICT, message),
        Refused::Unavailable(message) => refuse(StatusCode::SERVICE_UNAVAILABLE, message),
    }
}

pub(super) fn page() -> AdminResponse {
    let mut answer = answer(
        StatusCode::OK,
        crate::page::CONTENT_TYPE,
        crate::page::PAGE.to_owned(),
    );
    crate::page::guard(answer.headers_mut());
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
    json(
        status,
        &ErrorView {
            message: message.to_string(),
        },
    )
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
