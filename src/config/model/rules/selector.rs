//! The entries of `for`, `exempt` and `deny`.

use std::fmt;
use std::str::FromStr;

use weir_rules::{RuleError, Who, is_model_match};

use crate::model::routes::llm::model_pattern;

/// Selects requests by one fact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selector {
    /// An address, consumer, group, header or path.
    Who(Who),
    /// The JWT has this value in the claim `name`, or in the list that the claim holds.
    Claim {
        /// Dots select nested claims.
        name: String,
        /// `*` accepts any value.
        value: String,
    },
    /// The client certificate has this name.
    ClientCert(String),
    /// The LLM request is for a model with this name or pattern, in lowercase.
    Model(String),
}

impl Selector {
    /// Returns its released form, if it has one.
    #[must_use]
    pub fn who(&self) -> Option<&Who> {
        match self {
            Self::Who(who) => Some(who),
            _ => None,
        }
    }

    /// Returns whether it has no released form.
    #[must_use]
    pub fn is_newer(&self) -> bool {
        self.who().is_none()
    }

    /// Returns whether it selects every request that `other` selects.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        if let (Self::Model(own), Self::Model(other)) = (self, other) {
            return is_model_match(own, other);
        }
        let named = self.who().zip(other.who());
        named.map_or_else(|| self == other, |(own, other)| own.covers(other))
    }
}

impl FromStr for Selector {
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
            Some(("client_cert", "")) => Err(invalid("client_cert:NAME")),
            Some(("client_cert", name)) => Ok(Self::ClientCert(name.to_owned())),
            Some(("model", name)) => match model_pattern(name) {
                Ok(()) => Ok(Self::Model(name.to_ascii_lowercase())),
                Err(_) => Err(invalid("model:NAME` or `model:PREFIX*")),
            },
            _ => text.parse().map(Self::Who),
        }
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Who(who) => write!(f, "{who}"),
            Self::Claim { name, value } => write!(f, "claim:{name}={value}"),
            Self::ClientCert(name) => write!(f, "client_cert:{name}"),
            Self::Model(name) => write!(f, "model:{name}"),
        }
    }
}
