//! Sends requests to the API server.
//!
//! - `connection`: finds the API server and the credentials.
//! - `request`: sends one request.
//! - `error`: classifies failures.
//! - `backoff`: delays retries.

mod backoff;
mod connection;
mod error;
pub(crate) mod request;

pub(crate) use backoff::{Backoff, spread};
pub use connection::{Access, AccessError};
pub(crate) use error::{Complaint, ErrorKind, Failure};
pub(crate) use request::{Api, Lines, PAGE_OBJECTS, api_version, requests};
