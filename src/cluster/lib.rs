//! Membership, peer discovery, the encrypted UDP transport and snapshots. Drives [`weir_core::gossip`].
//!
//! In reading order:
//!
//! - `start`: [`Cluster::start`] binds the socket; `error` lists the failures.
//! - `thread`: builds and runs the gossip thread, which reads the time from `clock`.
//! - `driver`: the event loop of that thread.
//! - `handle`, `flusher`, `status`: the interface for other threads.
//! - `discovery`: finds the addresses of peers.
//! - `membership`: runs chitchat.
//! - [`transport`]: sends and receives datagrams.
//! - [`crypto`]: gossip keys and encryption.
//! - [`snapshot`]: stores counters on disk.
//! - `history`: the times from which hits may be missing, for usage reports.
//!
//! Other threads use a [`ClusterHandle`]: request threads set a wake-up flag, and all others send commands through a bounded channel
//! or read published state. No request thread blocks on the gossip thread.

mod clock;
pub mod crypto;
mod discovery;
mod driver;
mod error;
mod flusher;
mod handle;
mod history;
mod membership;
pub mod snapshot;
mod start;
mod status;
mod thread;
pub mod transport;

pub use crypto::key_file::check_keys;
pub use discovery::advertise::advertise_address;
pub use discovery::status::{DiscoveryStatus, DnsNameStatus, FormerMember, SilentAddress, SourceKind};
pub use discovery::task::DynamicSeeds;
pub use driver::clients::{PeerQuery, SurveyReplies, SurveyReply};
pub use error::{ClusterError, DATAGRAM_BYTES_MIN};
pub use flusher::Flusher;
pub use handle::{ClusterHandle, LeaveOutcome};
pub use start::Cluster;
pub use status::ClusterStatus;
pub use thread::Signals;
pub use transport::stats::TransportStats;
pub use weir_core::membership::{
    Attributes, ChangeError, LimitChange, LimitChanges, Member, ModeAnnouncement, ModeVersion, Presence,
    WindowRange,
};
pub use weir_core::readings::{RowCount, RowCounts};

#[cfg(test)]
mod tests;
