//! The bodies of `/v1/peers`, `/v1/mode` and `/v1/roster`.

use serde::{Deserialize, Serialize};
use weir_core::SyncMode;
use weir_node::peers::NodeView;

/// `GET /v1/peers`: this node and the others it knows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PeersView {
    /// The node that was asked.
    #[serde(rename = "self")]
    pub this: SelfView,
    /// Every other node it knows, live first.
    pub peers: Vec<NodeView>,
    /// The names that it looks for peers behind.
    #[serde(default)]
    pub names: Vec<DnsNameView>,
}

/// A name that peers are looked for behind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DnsNameView {
    /// `HOST:PORT`, as configured.
    pub name: String,
    /// The addresses that it last led to.
    pub addresses: Vec<String>,
    /// Why the last lookup gave none; `null` where it did.
    pub error: Option<String>,
}

/// The node that was asked.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SelfView {
    /// What is known of any node.
    #[serde(flatten)]
    pub node: NodeView,
    /// Whether `/readyz` answers 200.
    pub ready: bool,
    /// Id of the key that seals its gossip, the same on all nodes once a rotation is complete; `null` when
    /// gossip is open.
    pub gossip_key: Option<String>,
    /// How many keys open what it receives.
    pub gossip_keys: usize,
    /// Version of the gossip frames it sends: the newest that every live peer takes in.
    pub frame_version: u8,
}

/// The answer to `GET` and `PUT /v1/mode`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModeView {
    /// The mode now set on this node and on its way to the others.
    pub mode: SyncMode,
    /// Counts the changes of mode; the highest wins over the cluster.
    pub version: u64,
    /// Where bounded mode is involved: the mode holds for windows that start after this instant, RFC 3339.
    /// `null` when it holds at once.
    #[serde(default)]
    pub from: Option<String>,
}

/// `GET /v1/roster`: who shares limits in bounded mode, as the asked node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RosterView {
    /// Some rule is bounded, or was since the node started; all else is empty until then.
    pub bounded: bool,
    /// Everybody counted, and the departed who still matter.
    pub members: Vec<MemberView>,
    /// The window in progress of every period in use.
    pub shares: Vec<ShareView>,
    /// Replicas, `node/generation`, whose rights the node owns.
    pub inherited: Vec<String>,
    /// The will of the node, and those that name it heir.
    pub wills: Vec<HandoffView>,
}

/// One member of the roster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberView {
    /// Its name.
    pub node_id: String,
    /// The microsecond it started, Unix time.
    pub generation: u64,
    /// Since when the asked node counts it, RFC 3339.
    pub from: String,
    /// Windows that start later are none of its business; `null` for who did not depart.
    pub departed_until: Option<String>,
    /// Since when membership calls it dead; `null` while it is alive.
    pub dead_since: Option<String>,
    /// Whether it counts the asked node.
    pub lists_this_node: bool,
    /// Whether it has ever taken a share.
    pub active: bool,
}

/// The window in progress of one period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareView {
    /// Length of the window, such as `minute` or `10s`.
    pub period: String,
    /// First moment of the window, RFC 3339.
    pub window_start: String,
    /// First moment after the window, RFC 3339.
    pub window_end: String,
    /// Among how many members the node shares the limits; `null` while it has no share.
    pub members: Option<usize>,
    /// Why it has none.
    pub blocked: Option<String>,
}

/// Who leaves its rights to whom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandoffView {
    /// The replica that leaves, `node/generation`.
    pub leaver: String,
    /// The replica that inherits.
    pub heir: String,
    /// Whether the heir owns everything.
    pub executed: bool,
}

/// The answer to `POST /v1/roster/forget`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForgetView {
    /// The replicas, `node/generation`, that departed.
    pub forgotten: Vec<String>,
}
