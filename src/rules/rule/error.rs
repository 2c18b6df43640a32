//! The error of parsing a rule or a part of it.

use thiserror::Error;

/// Why a piece of a rule could not be read. The message says what was expected.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct RuleError(pub String);
