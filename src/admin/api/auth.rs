//! TODO: the job of this module.

use crate::metrics::{Metrics, Scrape};
use crate::views::{ForgetView, ModeView, PeersView, ResetView, RosterView, RuleView, StatusView};
use async_trait::async_trait;
use http::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use http_body_util::BodyExt as _;
use sha2::{Digest as _, Sha256};
use std::fmt;
use std::fmt::Display;
use weir_core::limit::{KeyHash, Limiter, RowRef, UnixMillis, WindowLimit};
use weir_core::readings::RowCounts;
use weir_core::replication::AuditReading;
use weir_io::pages;

/// A digest that is compared instead of the token. A caller cannot choose the digest of a guess, so the duration of a
/// comparison reveals neither the token nor its length.
#[derive(PartialEq, Eq)]
pub(super) struct TokenDigest([u8; 32]);

impl TokenDigest {
    fn of(token: &[u8]) -> Self {
        Self(Sha256::digest(token).into())
    }
}

/// Whether a browser sends the request for a page of somebody else.
pub(super) fn is_foreign(headers: &HeaderMap) -> bool {
    pages::is_from_page(headers) && !pages::is_followed_link(headers) && !pages::is_from_own_page(headers)
}

pub(super) fn carries(headers: &HeaderMap, token: &TokenDigest) -> bool {
    let credentials = headers.get(AUTHORIZATION).map(HeaderValue::as_bytes);
    let bearer = credentials.and_then(|value| value.split_at_checked("Bearer ".len()));
    bearer.is_some_and(|(scheme, given)| {
        // RFC 9110 section 11.1: the scheme is case-insensitive.
        scheme.eq_ignore_ascii_case(b"Bearer ") && TokenDigest::of(given) == *token
    })
}
