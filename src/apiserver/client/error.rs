//! TODO: the job of this module.

use super::request::retry_after;
use http_body_util::BodyExt as _;
use kube::api::Resource as _;
use serde::Deserialize;
use std::error::Error as StdError;
use std::iter;
use std::time::Duration;
use thiserror::Error;
use weir_rules::text::plain;

const MESSAGE_CHARS_MAX: usize = 300;

/// Why a request did not lead to what was asked for.
#[derive(Debug, Error)]
pub(crate) enum Failure {
    #[error("API server returned {code}: {message}")]
    Refused {
        code: u16,
        message: String,
        /// When to come back, where it says so.
        retry_after: Option<Duration>,
    },
    #[error("API server timed out after {0:?}")]
    Silent(Duration),
    #[error("{0}")]
    Unreachable(String),
    #[error("API server response exceeds {0} bytes")]
    TooLong(usize),
    #[error("malformed API server message: {0}")]
    Malformed(String),
}

impl Failure {
    /// What the API server answered, where it did.
    pub(crate) fn code(&self) -> Option<u16> {
        match self {
            Self::Refused { code, .. } => Some(*code),
            _ => None,
        }
    }

    /// When to come back, where the API server says so.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Refused { retry_after, .. } => *retry_after,
            _ => None,
        }
    }

    /// Tells where, and not what stands there.
    pub(crate) fn malformed(error: &serde_json::Error) -> Self {
        let (what, line, column) = (error.classify(), error.line(), error.column());
        Self::Malformed(format!("{what:?} error in line {line}, column {column}"))
    }

    fn unreachable(error: &(dyn StdError + 'static)) -> Self {
        let causes = iter::successors(Some(error), |error: &&(dyn StdError + 'static)| (*error).source());
        let mut texts: Vec<_> = causes
            .map(|cause| plain(&cause.to_string()).into_owned())
            .collect();
        // What says no more than its cause does.
        texts.dedup_by(|cause, error| error.contains(cause.as_str()));
        Self::Unreachable(texts.join(": "))
    }
}

impl From<kube::core::request::Error> for Failure {
    fn from(error: kube::core::request::Error) -> Self {
        Self::Malformed(format!("failed to build the request: {error}"))
    }
}

/// What the API server says of a failure: a `Status`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Complaint {
    code: u16,
    message: String,
    details: Details,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Details {
    retry_after_seconds: u64,
}

impl From<Complaint> for Failure {
    fn from(complaint: Complaint) -> Self {
        let seconds = complaint.details.retry_after_seconds;
        let message = complaint.message.trim();
        Self::Refused {
            code: complaint.code,
            message: plain(message).chars().take(MESSAGE_CHARS_MAX).collect(),
            retry_after: (seconds > 0).then(|| Duration::from_secs(seconds)),
        }
    }
}

/// How a request to the API server failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ErrorKind {
    Unauthorized,
    Forbidden,
    Missing,
    Conflict,
    Gone,
    Throttled,
    Refused,
    Server,
    Silent,
    Unreachable,
    Malformed,
}

impl ErrorKind {
    pub(crate) fn of(failure: &Failure) -> Self {
        match failure {
            Failure::Refused { code, .. } => match code {
                401 => Self::Unauthorized,
                403 => Self::Forbidden,
                404 => Self::Missing,
                409 => Self::Conflict,
                410 => Self::Gone,
                429 => Self::Throttled,
                500.. => Self::Server,
                _ => Self::Refused,
            },
            Failure::Silent(_) => Self::Silent,
            Failure::Unreachable(_) => Self::Unreachable,
            Failure::TooLong(_) | Failure::Malformed(_) => Self::Malformed,
        }
    }

    /// Whether the same request may well succeed later.
    pub(crate) fn is_passing(self) -> bool {
        matches!(
            self,
            Self::Throttled | Self::Server | Self::Silent | Self::Unreachable
        )
    }

    fn label(self) -> &'static str {
        match self {
            Self::Unauthorized => "unauthorized",
            Self::Forbidden => "forbidden",
            Self::Missing => "missing",
            Self::Conflict => "conflict",
            Self::Gone => "gone",
            Self::Throttled => "throttled",
            Self::Refused => "refused",
            Self::Server => "server",
            Self::Silent => "silent",
            Self::Unreachable => "unreachable",
            Self::Malformed => "malformed",
        }
    }
}
