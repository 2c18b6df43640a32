//! The queries for denials and peaks, and one node's replies (docs/internals/protocol.md). Times are Unix milliseconds.
//!
//! These types are a wire format. To change one, add a variant to [`HistoryQuery`], which older nodes leave unanswered.

use bincode::{Decode, Encode};

/// The extension of a survey.
#[derive(Clone, Debug, Encode, Decode)]
pub enum HistoryQuery {
    /// Asks for a [`DenialsReply`].
    Denials(DenialQuery),
    /// Asks for a [`PeaksReply`].
    Peaks {
        /// The counter ID of a rule and period.
        counter: u64,
        /// Selects the windows that end after this time.
        since: u64,
    },
}

/// Selects the denials that meet all conditions.
#[derive(Clone, Debug, Default, Encode, Decode)]
pub struct DenialQuery {
    /// The earliest time.
    pub since: u64,
    /// A rule, including its plans.
    pub rule: Option<String>,
    /// The keys of one client. The survey's search terms also select it, by name or consumer.
    pub client_keys: Option<Vec<u128>>,
    /// The ID of one request.
    pub request_id: Option<String>,
}

/// Who was denied, and why.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct DenialCause {
    /// The name of the rule.
    pub rule: String,
    /// The client's key; `None` if it was rejected before it had one, or if there were too many clients to tell apart.
    pub key: Option<u128>,
    /// The address of a client that was rejected before it had a key.
    pub address: Option<String>,
    /// The authenticated consumer.
    pub consumer: Option<String>,
    /// The limit, such as `5/minute`.
    pub limit: Option<String>,
    /// The label of the reason, `ban` or `rejected`.
    pub reason: String,
    /// Whether the request was served, because the rule is a shadow rule.
    pub is_shadow: bool,
}

/// The denials that have one cause.
#[derive(Clone, Debug, Encode, Decode)]
pub struct DenialRecord {
    /// The client, rule and reason.
    pub cause: DenialCause,
    /// The name of the key, unless it is unknown or may be a credential.
    pub name: Option<String>,
    /// The number of requests.
    pub count: u64,
    /// Whether `count` is exact, and not a lower bound.
    pub is_exact: bool,
    /// The time of the first counted request.
    pub first_at: u64,
    /// The time of the last one.
    pub last_at: u64,
}

/// The denials on one node.
#[derive(Clone, Debug, Encode, Decode)]
pub struct DenialsReply {
    /// The time at which the node began to record.
    pub since: u64,
    /// The records, the most relevant first.
    pub records: Vec<DenialRecord>,
    /// The rules whose records were dropped for lack of space, each with the time of the last such denial.
    pub dropped_until: Vec<(String, u64)>,
    /// The rules with further records that did not fit the reply.
    pub truncated_rules: Vec<String>,
}

/// The busiest clients of one counter on one node.
#[derive(Clone, Debug, Encode, Decode)]
pub struct PeaksReply {
    /// The time at which the node began to record this counter.
    pub since: u64,
    /// False if hits were lost that the bounds do not cover.
    pub(super) is_bounded: bool,
    pub(super) clients: Vec<(u128, ClientDemand)>,
    /// The bound on the windows of clients that were dropped. Such a client can also be listed, with other windows.
    pub(super) omitted: DemandBound,
}

/// The busiest windows of one client on one node.
#[derive(Clone, Debug, Default, Encode, Decode)]
pub(super) struct ClientDemand {
    pub(super) name: Option<String>,
    /// The tier ID of the client's plan, if that is tracked.
    pub(super) tier: Option<u64>,
    pub(super) windows: Vec<WindowDemand>,
    pub(super) omitted: DemandBound,
}

/// The hits of one client in one window, as one node knows them.
#[derive(Clone, Copy, Debug, Default, Encode, Decode)]
pub(super) struct WindowDemand {
    pub(super) end: u64,
    /// The hits that the cluster is known to have counted.
    pub(super) total: u64,
    /// The part of `total` that this node counted.
    pub(super) own: u64,
    /// The hits that this node denied.
    pub(super) denied: u64,
}

/// Upper bounds on one node's part of each omitted window.
#[derive(Clone, Copy, Debug, Default, Encode, Decode)]
pub(super) struct DemandBound {
    /// The counted and the denied hits together.
    pub(super) hits: u64,
    pub(super) denied: u64,
}

impl DenialQuery {
    /// Returns whether the query covers the rule or plan `name`.
    #[must_use]
    pub fn selects_rule(&self, name: &str) -> bool {
        self.rule.as_deref().is_none_or(|rule| {
            let plan = name.strip_prefix(rule);
            plan.is_some_and(|plan| plan.is_empty() || plan.starts_with('/'))
        })
    }
}

impl WindowDemand {
    /// Returns the lower bound on the cluster's demand that this node knows.
    pub(super) fn known_hits(&self) -> u64 {
        self.total.saturating_add(self.denied)
    }

    pub(super) fn bound(&self) -> DemandBound {
        DemandBound {
            hits: self.own.saturating_add(self.denied),
            denied: self.denied,
        }
    }
}

impl DemandBound {
    pub(super) fn raise(&mut self, other: Self) {
        self.hits = self.hits.max(other.hits);
        self.denied = self.denied.max(other.denied);
    }
}
