//! The rate limiter and its replication protocol, without I/O.
//!
//! Start at [`decide::Limiter::check`], which decides a request. In reading order:
//!
//! - [`table`]: the lock-free counter table that request threads and the gossip thread share.
//! - [`counters`]: that table with the pools, client records and waiting requests beside it.
//! - [`decide`]: the admission decision, and requests that wait.
//! - [`gossip`]: the state machine that replicates counters, and its wire format.
//! - [`lease`]: burst protection for windows, token buckets and concurrency limits.
//! - [`bounded`]: the roster, shares and token transfers of bounded mode.
//! - [`clients`]: runtime limits, bans and names of single clients.
//! - [`membership`]: node liveness and cluster-wide state, such as the sync mode and runtime limit changes.
//! - [`readiness`]: when a starting node has what its peers know.
//! - `slicing`: the bound on the work that the gossip thread does at once.
//! - [`readings`], [`number`]: counts for the admin API, and numbers as header values.
//!
//! Rules, keys and windows come from `weir-rules`, as do [`replica`] and [`text`].
//!
//! This crate has no runtime, socket, file, clock or random generator. Time and randomness are arguments, so the
//! simulator runs the production code.

pub mod bounded;
pub mod clients;
pub mod counters;
pub mod decide;
pub mod gossip;
pub mod lease;
pub mod membership;
pub mod number;
pub mod readiness;
pub mod readings;
mod slicing;
pub mod table;

pub use weir_rules::text;
pub use weir_rules::{
    Algorithm, ClientName, CompanionKind, CompositeKey, CountBy, DenialResponse, ExclusiveRuleSetName,
    FormEncoded, GossipSendThresholds, HeaderSettings, HeaderStyle, Hits, Identity, IdentityHasher,
    IpPrefixes, KeyHash, KeyPart, Limit, LimitKind, LlmTokens, MicroDollars, MissingKeyPolicy, NoSharePolicy,
    Now, OverflowPolicy, PartOrder, Period, Price, RequestCostSources, RowKey, Rule, RuleError, RuleId,
    RuleOptions, RuleScope, Selector, StatusRange, SyncFailurePolicy, SyncMode, TokenCost, UnixMillis,
    Window, WindowLimit, WindowLimits, is_model_match, without_parameter,
};

/// A map with a fast hash function, for keys that clients cannot choose: IDs, slots, and hashes of their names.
type IdMap<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;

/// Node IDs, and the generations that distinguish restarts of a node.
pub mod replica {
    pub use weir_rules::{Generation, NodeId, NodeIdError, ReplicaId};
}
