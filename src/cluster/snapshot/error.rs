//! The errors of writing and reading a snapshot.

use std::io;

use thiserror::Error;

/// Why a snapshot was not written, or not read.
#[derive(Debug, Error)]
pub enum SnapshotError {
    /// The system refused something.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// It begins like no snapshot of this version.
    #[error("invalid snapshot file: unknown format, or written by an incompatible version of Weir")]
    Strange,
    /// Its checksum was made under another identity key.
    #[error(
        "snapshot checksum mismatch: the file is corrupted, or belongs to a cluster with a different \
         `cluster.id` or identity secret"
    )]
    Checksum,
    /// It breaks a bound of the format.
    #[error("malformed snapshot file: {0}")]
    Malformed(&'static str),
    /// The gossip thread has ended.
    #[error("{0}")]
    Stopped(String),
}
