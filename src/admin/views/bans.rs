//! Active bans, and the result of lifting one.

use serde::{Deserialize, Serialize};

/// The response to `GET /v1/bans`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BansView {
    /// The total number of active bans, including those omitted from `bans`.
    pub total: u64,
    /// The bans with the latest end times.
    pub bans: Vec<BanView>,
}

/// One active ban.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BanView {
    /// The name of the rule.
    pub rule: String,
    /// The client's key, 32 hex digits.
    pub key: String,
    /// The client's name; `null` on a node that has not seen it recently.
    pub name: Option<String>,
    /// The end of the ban, RFC 3339.
    pub until: String,
    /// Whether the rule is in shadow mode, so that the ban denies no request.
    pub shadow: bool,
}

/// The response to `POST /v1/limits/RULE/unban`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UnbanView {
    /// The name of the rule.
    pub rule: String,
    /// The client's key.
    pub key: String,
    /// Whether the client was banned. If false, the request may have misspelled the client's name.
    pub was_banned: bool,
}
