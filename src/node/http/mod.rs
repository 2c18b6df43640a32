//! The HTTP conventions that several entry points share.
//!
//! - [`grpc`]: error responses for gRPC clients.
//! - [`retry_hint`]: retry headers for client libraries.
//! - [`cross_site`]: detects the requests that a web page made a browser send.

pub mod cross_site;
pub mod grpc;
pub mod retry_hint;
