//! The errors of this crate.

use thiserror::Error;
use weir_cluster::ClusterError;
use weir_config::{ConfigError, ConfigErrors, Origin};

/// An error of a [`RateLimiter`](crate::RateLimiter). A denied request is not an error.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// The configuration is invalid. Lists every problem with its location.
    #[error(transparent)]
    Config(#[from] ConfigErrors),
    /// Gossip could not start, or its thread has failed.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// No rule has this name. A tier is named `RULE/TIER`.
    #[error("unknown rule `{0}`: add it with `Builder::rule`, `Builder::tier` or `Builder::config`")]
    UnknownRule(String),
    /// A layer was requested without rules.
    #[error("a layer without rules would admit every request: pass at least one rule name")]
    NoRules,
    /// The rule cannot be enforced as written, or not through this call.
    #[error("cannot enforce rule `{rule}`: {reason}")]
    #[non_exhaustive]
    UnsupportedRule {
        /// The name of the rule.
        rule: String,
        /// The unsupported setting and the remedy.
        reason: String,
    },
    /// The rule counts by IP address, and the key is not one. Nothing was counted.
    #[error("rule `{0}` counts by `ip`, but the key is not an IP address")]
    InvalidKey(String),
    /// The limiter was shut down, or its gossip thread has failed. Nothing was counted.
    #[error("the rate limiter has stopped")]
    Stopped,
    /// The node left the cluster, but a peer may lack its final counts.
    #[error("timed out waiting for peers to acknowledge the final counts")]
    ShutdownTimedOut,
}

impl Error {
    pub(crate) fn unsupported(rule: &str, reason: impl Into<String>) -> Self {
        Self::UnsupportedRule {
            rule: rule.to_owned(),
            reason: reason.into(),
        }
    }

    /// Returns an error in the arguments of a builder's `method`.
    pub(crate) fn invalid_argument(method: &'static str, problem: impl Into<String>, remedy: &str) -> Self {
        Self::Config(ConfigErrors::from(ConfigError {
            origin: Origin::Variable(method.into()),
            key: String::new(),
            problem: problem.into(),
            remedy: remedy.to_owned(),
        }))
    }
}
