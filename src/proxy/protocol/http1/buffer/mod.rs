//! The buffers of HTTP/1 connections.
//!
//! - `read`, `write`: the buffers of one connection.
//! - `spare`: their reuse within a thread.

pub(crate) mod read;
pub(crate) mod spare;
pub(crate) mod write;
