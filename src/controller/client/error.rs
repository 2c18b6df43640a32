//! The failures of API server requests, and their classes for retries and metrics.

use std::error::Error as StdError;
use std::iter;
use std::time::Duration;

use serde::Deserialize;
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
    /// The API server rejected a request. Its `Retry-After` header, if any, takes precedence over the delay in `complaint`.
    pub(crate) fn refused(complaint: Complaint, retry_after: Option<Duration>) -> Self {
        let Complaint {
            code,
            message,
            details,
        } = complaint;
        let seconds = details.retry_after_seconds;
        Self::Refused {
            code,
            message: plain(message.trim()).chars().take(MESSAGE_CHARS_MAX).collect(),
            retry_after: retry_after.or((seconds > 0).then(|| Duration::from_secs(seconds))),
        }
    }

    /// How long the API server asks to wait before a retry; zero if it does not say.
    pub(crate) fn retry_after(&self) -> Duration {
        match self {
            Self::Refused { retry_after, .. } => retry_after.unwrap_or_default(),
            _ => Duration::ZERO,
        }
    }

    /// The class of this failure.
    pub(crate) fn kind(&self) -> ErrorKind {
        match self {
            Self::Refused { code: 401, .. } => ErrorKind::Unauthorized,
            Self::Refused { code: 403, .. } => ErrorKind::Forbidden,
            Self::Refused { code: 404, .. } => ErrorKind::Missing,
            Self::Refused { code: 409, .. } => ErrorKind::Conflict,
            Self::Refused { code: 410, .. } => ErrorKind::Gone,
            Self::Refused { code: 429, .. } => ErrorKind::Throttled,
            Self::Refused { code: 500.., .. } => ErrorKind::Server,
            Self::Refused { .. } => ErrorKind::Refused,
            Self::Silent(_) => ErrorKind::Silent,
            Self::Unreachable(_) => ErrorKind::Unreachable,
            Self::TooLong(_) | Self::Malformed(_) => ErrorKind::Malformed,
        }
    }

    /// Tells where, and not what stands there.
    pub(crate) fn malformed(error: &serde_json::Error) -> Self {
        let (what, line, column) = (error.classify(), error.line(), error.column());
        Self::Malformed(format!("{what:?} error in line {line}, column {column}"))
    }

    pub(super) fn unreachable(error: &(dyn StdError + 'static)) -> Self {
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
    pub(super) code: u16,
    pub(super) message: String,
    pub(super) details: Details,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Details {
    retry_after_seconds: u64,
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
    /// Whether the same request may well succeed later.
    pub(crate) fn is_passing(self) -> bool {
        matches!(
            self,
            Self::Throttled | Self::Server | Self::Silent | Self::Unreachable
        )
    }

    pub(crate) fn label(self) -> &'static str {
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
