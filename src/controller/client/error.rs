//! The failures of API server requests, and their classes for retries and metrics.

use std::error::Error as StdError;
use std::iter;
use std::time::Duration;

use serde::Deserialize;
use thiserror::Error;
use weir_rules::text::sanitize;

const MESSAGE_CHARS_MAX: usize = 300;

/// The error from a request to the API server.
#[derive(Debug, Error)]
pub(crate) enum RequestError {
    #[error("API server returned {code}: {message}")]
    Rejected {
        code: u16,
        message: String,
        /// The delay before a retry, if the API server gave one.
        retry_after: Option<Duration>,
    },
    #[error("API server timed out after {0:?}")]
    Timeout(Duration),
    #[error("{0}")]
    Unreachable(String),
    #[error("API server response exceeds {0} bytes")]
    ResponseTooLarge(usize),
    #[error("malformed API server message: {0}")]
    Malformed(String),
}

impl RequestError {
    /// Creates the error for a rejected request. The `Retry-After` header, if any, takes precedence over the delay in `status`.
    pub(crate) fn rejected(status: ApiStatus, retry_after: Option<Duration>) -> Self {
        let ApiStatus {
            code,
            message,
            details,
        } = status;
        let seconds = details.retry_after_seconds;
        Self::Rejected {
            code,
            message: sanitize(message.trim()).chars().take(MESSAGE_CHARS_MAX).collect(),
            retry_after: retry_after.or((seconds > 0).then(|| Duration::from_secs(seconds))),
        }
    }

    /// Returns the retry delay that the API server requested, or zero if it gave none.
    pub(crate) fn retry_after(&self) -> Duration {
        match self {
            Self::Rejected { retry_after, .. } => retry_after.unwrap_or_default(),
            _ => Duration::ZERO,
        }
    }

    /// The class of this failure.
    pub(crate) fn kind(&self) -> ErrorKind {
        match self {
            Self::Rejected { code: 401, .. } => ErrorKind::Unauthorized,
            Self::Rejected { code: 403, .. } => ErrorKind::Forbidden,
            Self::Rejected { code: 404, .. } => ErrorKind::NotFound,
            Self::Rejected { code: 409, .. } => ErrorKind::Conflict,
            Self::Rejected { code: 410, .. } => ErrorKind::Gone,
            Self::Rejected { code: 429, .. } => ErrorKind::Throttled,
            Self::Rejected { code: 500.., .. } => ErrorKind::Server,
            Self::Rejected { .. } => ErrorKind::Rejected,
            Self::Timeout(_) => ErrorKind::Timeout,
            Self::Unreachable(_) => ErrorKind::Unreachable,
            Self::ResponseTooLarge(_) | Self::Malformed(_) => ErrorKind::Malformed,
        }
    }

    /// Creates an error with only the position of a JSON error, because the content may be secret.
    pub(crate) fn malformed(error: &serde_json::Error) -> Self {
        let (category, line, column) = (error.classify(), error.line(), error.column());
        Self::Malformed(format!("{category:?} error in line {line}, column {column}"))
    }

    pub(super) fn unreachable(error: &(dyn StdError + 'static)) -> Self {
        let causes = iter::successors(Some(error), |error: &&(dyn StdError + 'static)| (*error).source());
        let mut texts: Vec<_> = causes
            .map(|cause| sanitize(&cause.to_string()).into_owned())
            .collect();
        // Drops each cause whose text the preceding error already contains.
        texts.dedup_by(|cause, error| error.contains(cause.as_str()));
        Self::Unreachable(texts.join(": "))
    }
}

impl From<kube::core::request::Error> for RequestError {
    fn from(error: kube::core::request::Error) -> Self {
        Self::Malformed(format!("failed to build the request: {error}"))
    }
}

/// The Kubernetes `Status` object that describes a failed request.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ApiStatus {
    pub(super) code: u16,
    pub(super) message: String,
    pub(super) details: StatusDetails,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct StatusDetails {
    retry_after_seconds: u64,
}

/// The class of a failed API server request, for retry decisions and metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ErrorKind {
    Unauthorized,
    Forbidden,
    NotFound,
    Conflict,
    Gone,
    Throttled,
    Rejected,
    Server,
    Timeout,
    Unreachable,
    Malformed,
}

impl ErrorKind {
    /// Returns whether a retry of the same request is likely to succeed.
    pub(crate) fn is_transient(self) -> bool {
        matches!(
            self,
            Self::Throttled | Self::Server | Self::Timeout | Self::Unreachable
        )
    }

    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Unauthorized => "unauthorized",
            Self::Forbidden => "forbidden",
            Self::NotFound => "missing",
            Self::Conflict => "conflict",
            Self::Gone => "gone",
            Self::Throttled => "throttled",
            Self::Rejected => "refused",
            Self::Server => "server",
            Self::Timeout => "silent",
            Self::Unreachable => "unreachable",
            Self::Malformed => "malformed",
        }
    }
}
