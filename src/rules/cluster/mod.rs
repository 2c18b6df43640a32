//! Node IDs, sync modes and protocol parameters.

mod frame;
mod link;
mod mode;
mod replica;
mod significance;

pub use frame::{FRAME_VERSION_LEASES, FRAME_VERSION_MIN, FRAME_VERSION_NEWEST, WINDOW_MILLIS_MAX};
pub use link::{LinkHealth, LinkState, WAIT_MAX, token_wait};
pub use mode::{Overflow, SyncMode, WithoutShare};
pub use replica::{Generation, IdError, NodeId, ReplicaId};
pub use significance::Significance;
