//! The type of a connection, whatever its transport.

use tokio::io::{AsyncRead, AsyncWrite};

/// A connection of any transport.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}
