//! The HTTP conventions that several entry points share.
//!
//! - [`grpc`]: error responses for gRPC clients.
//! - [`retry_hint`]: retry headers for client libraries.
//! - [`cross_site`]: detects requests that a web page triggered in a browser.

pub mod cross_site;
pub mod grpc;
pub mod retry_hint;
