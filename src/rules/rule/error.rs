//! The error of parsing a rule or a part of it.

use thiserror::Error;

/// The error for a part of a rule that cannot be parsed. The message says what was expected.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct RuleError(pub String);
