//! The reason and message that describe an invalid part of an object.

/// Why something is not as its object asks for: a reason that Gateway API has a word for, and what to do in a sentence.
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

/// That a value is none that Weir knows.
pub(crate) fn unsupported(message: impl Into<String>) -> Problem {
    Problem::new("UnsupportedValue", message)
}
