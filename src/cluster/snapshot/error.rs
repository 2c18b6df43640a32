//! The errors of writing and reading a snapshot.

use std::io;

use thiserror::Error;

/// An error in writing or reading a snapshot.
#[derive(Debug, Error)]
pub enum SnapshotError {
    /// An I/O operation failed.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The file is not in a snapshot format that this version supports.
    #[error("invalid snapshot file: unknown format, or written by an incompatible version of Weir")]
    Strange,
    /// The checksum is wrong: the file is corrupted, or was written with another identity key.
    #[error(
        "snapshot checksum mismatch: the file is corrupted, or belongs to a cluster with a different \
         `cluster.id` or identity secret"
    )]
    Checksum,
    /// The file violates a constraint of the format.
    #[error("malformed snapshot file: {0}")]
    Malformed(&'static str),
    /// The gossip thread has ended.
    #[error("{0}")]
    Stopped(String),
}
