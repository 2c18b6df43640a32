//! The request and the response of `ShouldRateLimit`, in decoded form.

use std::time::Duration;

use serde_json::{Map, Value};

use super::messages::{RateLimitOverride, RateLimitResponse};
use crate::descriptors::tree::Entry;

/// A `RateLimitRequest`.
pub(crate) struct RateLimitCall {
    pub(crate) domain: String,
    pub(crate) descriptors: Vec<CallDescriptor>,
    /// The hits for descriptors that specify none; 0 means 1.
    pub(crate) hits_addend: u32,
}

pub(crate) struct CallDescriptor {
    pub(crate) entries: Vec<Entry>,
    /// A limit that replaces the configured one.
    pub(crate) limit: Option<RateLimitOverride>,
    /// The hits of this descriptor; 0 checks the limit without counting.
    pub(crate) hits_addend: Option<u64>,
    /// Whether the hits are a refund.
    pub(crate) is_negative_hits: bool,
}

/// A `RateLimitResponse`.
pub(crate) struct RateLimitReply {
    pub(crate) response: RateLimitResponse,
    pub(crate) dynamic_metadata: Option<Map<String, Value>>,
}

/// The maximum time that a call from Envoy waits for a lease. Envoy times out after 20 ms and then admits the request.
pub const LEASE_WAIT_MAX: Duration = Duration::from_millis(10);
