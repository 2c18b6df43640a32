//! The value types that the configuration and the limiter share. This crate has no counters and does no I/O.
//!
//! Start at [`Rule`]. The folders, in reading order:
//!
//! - `rule`: rules, their limits, selectors and costs.
//! - `time`: instants, periods and windows.
//! - `key`: identities, and the keys of counters.
//! - `cluster`: node IDs, sync modes and protocol parameters.
//! - [`text`]: escaping of untrusted text for logs and terminals.
//!
//! `weir-core` re-exports these types. Crates that need no limiter import them from here, so that a change of the limiter does not
//! recompile them.

mod cluster;
mod key;
mod rule;
pub mod text;
mod time;

pub use cluster::{
    FRAME_VERSION_LEASES, FRAME_VERSION_MIN, FRAME_VERSION_NEWEST, Generation, GossipSendThresholds,
    LinkHealth, LinkState, NoSharePolicy, NodeId, NodeIdError, OverflowPolicy, PEER_WAIT_MAX, ReplicaId,
    SyncMode, WINDOW_MILLIS_MAX, token_wait_timeout,
};
pub use key::{
    ClientName, CompanionKind, FormEncoded, Identity, IdentityHasher, IpPrefixes, KeyHash, NAME_BYTES_MAX,
    RowKey, RuleId, counter_table_salt, without_parameter,
};
pub use rule::{
    Algorithm, CompositeKey, CountBy, DenialResponse, ExclusiveRuleSetName, HeaderSettings, HeaderStyle,
    Hits, KeyPart, Limit, LimitKind, LlmTokens, MicroDollars, MissingKeyPolicy, Networks, PartOrder, Price,
    PropertiesByRule, RequestCostSources, Rule, RuleError, RuleIdHasher, RuleOptions, RuleProperties,
    RuleScope, Selector, StatusRange, SyncFailurePolicy, TokenCost, WindowLimit, WindowLimits,
    has_non_client_key, is_model_match, is_version_suffix, parent_rule_name, parse_cidr,
};
pub use time::{Now, Period, UnixMillis, Window};
