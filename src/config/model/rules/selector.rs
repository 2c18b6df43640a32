//! The entries of `for`, `exempt` and `deny`.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use weir_rules::{KeyPart, RuleError, Selector, is_model_match};

use super::address_file::AddressFile;
use crate::model::routes::llm::check_model_pattern;

/// A selector that matches requests by one attribute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RuleSelector {
    /// An address, consumer, group, header or path.
    RequestAttribute(Selector),
    /// Matches the client addresses that a file lists.
    Addresses(Arc<AddressFile>),
    /// Matches if the JWT claim `name` equals `value`, or is a list that contains it.
    Claim {
        /// The claim name. Dots select nested claims.
        name: String,
        /// The required value. `*` accepts any value.
        value: String,
    },
    /// Matches a client certificate with this name.
    ClientCert(String),
    /// Matches LLM requests for a model with this lowercase name or pattern.
    LlmModel(String),
    /// Matches if a field of the request body has this value.
    Body {
        /// A form field, or a dotted JSON path.
        field: String,
        /// The value, without case and surrounding spaces.
        value: String,
    },
}

impl RuleSelector {
    /// Returns the selector as the public [`Selector`] type, if that can express it.
    #[must_use]
    pub fn as_request_attribute(&self) -> Option<&Selector> {
        match self {
            Self::RequestAttribute(basic) => Some(basic),
            _ => None,
        }
    }

    /// Returns whether the public [`Selector`] type cannot express this selector.
    #[must_use]
    pub fn is_extended(&self) -> bool {
        self.as_request_attribute().is_none()
    }

    /// Returns whether this selector matches every request that `other` matches.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        if let (Self::LlmModel(own), Self::LlmModel(other)) = (self, other) {
            return is_model_match(own, other);
        }
        let named = self.as_request_attribute().zip(other.as_request_attribute());
        named.map_or_else(|| self == other, |(own, other)| own.covers(other))
    }
}

impl FromStr for RuleSelector {
    type Err = RuleError;

    fn from_str(text: &str) -> Result<Self, RuleError> {
        let invalid = |form: &str| RuleError(format!("invalid selector: expected `{form}`"));
        match text.split_once(':') {
            Some(("claim", claim)) => match claim.split_once('=') {
                Some((name, value)) if !name.is_empty() && !value.is_empty() => Ok(Self::Claim {
                    name: name.to_owned(),
                    value: value.to_owned(),
                }),
                _ => Err(invalid("claim:NAME=VALUE")),
            },
            Some(("body", _)) => {
                let (part, value) = text.split_once('=').unwrap_or((text, ""));
                match (part.parse()?, KeyPart::fold_body_value(value)) {
                    (KeyPart::Body(field), value) if !value.is_empty() => Ok(Self::Body { field, value }),
                    _ => Err(invalid("body:FIELD=VALUE")),
                }
            }
            Some(("client_cert", "")) => Err(invalid("client_cert:NAME")),
            Some(("client_cert", name)) => Ok(Self::ClientCert(name.to_owned())),
            Some(("model", name)) => match check_model_pattern(name) {
                Ok(()) => Ok(Self::LlmModel(name.to_ascii_lowercase())),
                Err(_) => Err(invalid("model:NAME` or `model:PREFIX*")),
            },
            _ => text.parse().map(Self::RequestAttribute),
        }
    }
}

impl fmt::Display for RuleSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RequestAttribute(basic) => write!(f, "{basic}"),
            Self::Addresses(file) => write!(f, "{}{}", AddressFile::SELECTOR_PREFIX, file.path),
            Self::Claim { name, value } => write!(f, "claim:{name}={value}"),
            Self::Body { field, value } => write!(f, "body:{field}={value}"),
            Self::ClientCert(name) => write!(f, "client_cert:{name}"),
            Self::LlmModel(name) => write!(f, "model:{name}"),
        }
    }
}
