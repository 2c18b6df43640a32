//! What is wrong with the text of a rule or of a part of it.

use thiserror::Error;

/// Why a piece of a rule could not be read. The message says what was expected.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct RuleError(pub String);
