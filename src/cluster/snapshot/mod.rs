//! Stores the counts of long windows on disk, so that they survive a stop of all nodes at once.
//!
//! - `writer`: writes the snapshots of a running node.
//! - `store`: loads them, and reports failures, which `error` lists.
//! - `format`, `clients`, `history`: the formats of the files.
//! - `file`: replaces a file atomically.
//!
//! A node starts whatever a file holds, and never destroys one that it cannot load.
//!
//! | File | Content |
//! |---|---|
//! | `PATH` | Counts, and runtime changes of rules |
//! | `PATH.previous` | A copy of the counts of ended windows, which outlasts a rollback to a version that drops them |
//! | `PATH.clients`, `PATH.changes` | The records of single clients |
//! | `PATH.history` | The times from which hits may be missing |

mod clients;
mod error;
mod file;
mod format;
mod history;
mod store;
mod writer;

use std::fs::File;
use std::io::BufReader;

pub use error::SnapshotError;

pub use file::{SnapshotDraft, SnapshotFile, WriteSummary};
pub use format::{Reader, SnapshotHeader};
pub(crate) use store::SnapshotStore;
pub use weir_core::readings::SnapshotStats;
pub use writer::SnapshotWriter;

/// The suffix of the copy of ended windows.
pub(super) const ENDED_WINDOWS_SUFFIX: &str = ".previous";

/// A reader for a snapshot whose checksum has been verified.
pub(super) type VerifiedSnapshot = Reader<BufReader<File>>;
