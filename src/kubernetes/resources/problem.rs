//! The reason and message that describe an invalid part of an object.

/// The cause of an invalid part of an object: a Gateway API condition reason, and a message for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Problem {
    pub(crate) reason: &'static str,
    pub(crate) message: String,
}

impl Problem {
    pub(crate) fn new(reason: &'static str, message: impl Into<String>) -> Self {
        Self {
            reason,
            message: message.into(),
        }
    }
}

/// Returns a problem with the reason `UnsupportedValue`.
pub(crate) fn unsupported(message: impl Into<String>) -> Problem {
    Problem::new("UnsupportedValue", message)
}
