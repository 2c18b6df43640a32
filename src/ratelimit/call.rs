//! The request and the response of `ShouldRateLimit`, in decoded form.

use serde_json::{Map, Value};

use super::messages::{RateLimitOverride, RateLimitResponse};
use super::tree::Entry;

/// A `RateLimitRequest`.
pub(super) struct Call {
    pub(super) domain: String,
    pub(super) descriptors: Vec<CallDescriptor>,
    /// The hits of descriptors without their own; 0 means 1.
    pub(super) hits_addend: u32,
}

pub(super) struct CallDescriptor {
    pub(super) entries: Vec<Entry>,
    /// Replaces the configured limit.
    pub(super) limit: Option<RateLimitOverride>,
    /// 0 only checks the limit.
    pub(super) hits_addend: Option<u64>,
    /// The hits are a refund.
    pub(super) is_negative_hits: bool,
}

/// A `RateLimitResponse`.
pub(super) struct Reply {
    pub(super) response: RateLimitResponse,
    pub(super) metadata: Option<Map<String, Value>>,
}
