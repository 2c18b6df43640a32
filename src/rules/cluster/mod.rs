//! Node IDs, sync modes and protocol parameters.
//!
//! - `replica`: the IDs of nodes and of their runs.
//! - `mode`: sync modes and failure policies.
//! - `significance`: the threshold for sending a count at once.
//! - `link`: the health of the path to a peer.
//! - `frame`: versions and bounds of gossip frames.

mod frame;
mod link;
mod mode;
mod replica;
mod significance;

pub use frame::{FRAME_VERSION_LEASES, FRAME_VERSION_MIN, FRAME_VERSION_NEWEST, WINDOW_MILLIS_MAX};
pub use link::{LinkHealth, LinkState, PEER_WAIT_MAX, token_wait_timeout};
pub use mode::{NoSharePolicy, OverflowPolicy, SyncMode};
pub use replica::{Generation, NodeId, NodeIdError, ReplicaId};
pub use significance::GossipSendThresholds;
