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

pub(crate) use backoff::{Backoff, jitter};
pub use connection::{ClientConfig, ClientError};
pub(crate) use error::{ApiStatus, ErrorKind, RequestError};
pub(crate) use request::{ApiClient, PAGE_SIZE, WatchLines, api_version, requests};
