//! Builds the response to `ShouldRateLimit`. Does no I/O.

use serde_json::{Map, Value};

use super::answer::{LimitStatus, ServiceDecision};
use crate::protocol::call::{CallDescriptor, RateLimitCall};
use crate::protocol::messages::{
    Code, DescriptorStatus, Duration, HeaderValue, RateLimit, RateLimitResponse,
};
use crate::protocol::unit::Unit;

/// Builds the `RateLimitResponse`. With `header_names`, adds headers for the limit, remaining hits and reset time of the
/// tightest descriptor.
pub(crate) fn build_response(
    decision: &ServiceDecision,
    header_names: Option<&[String; 3]>,
) -> RateLimitResponse {
    let headers = decision.response_headers.iter().map(|(name, value)| HeaderValue {
        key: name.as_str().to_owned(),
        value: value.to_str().unwrap_or_default().to_owned(),
    });
    let named = header_names.and_then(|names| {
        // If several limits are exceeded, envoyproxy/ratelimit reports the last that is not in quota mode.
        let is_over = |status: &&LimitStatus| status.is_over_limit && !status.in_quota_mode;
        let over = decision.statuses.iter().rfind(is_over).and_then(|it| it.window);
        let windows = decision.statuses.iter().filter_map(|status| status.window);
        let window = over.or_else(|| windows.min_by_key(|window| window.remaining))?;
        let values = [window.limit, window.remaining, window.reset_seconds];
        Some(names.iter().zip(values))
    });
    let named = named.into_iter().flatten().map(|(name, value)| HeaderValue {
        key: name.clone(),
        value: value.to_string(),
    });
    RateLimitResponse {
        overall_code: response_code(decision.is_denied).into(),
        statuses: decision.statuses.iter().map(descriptor_status).collect(),
        response_headers_to_add: headers.chain(named).collect(),
    }
}

fn response_code(is_over: bool) -> Code {
    if is_over { Code::OverLimit } else { Code::Ok }
}

fn descriptor_status(status: &LimitStatus) -> DescriptorStatus {
    let unlimited = if status.is_unlimited { u32::MAX } else { 0 };
    let remaining = status.window.map(|window| window.remaining);
    DescriptorStatus {
        code: response_code(status.is_over_limit).into(),
        current_limit: status.window.map(|window| RateLimit {
            requests_per_unit: saturating_u32(window.limit),
            unit: Unit::from_period(window.period).map_or(0, Unit::proto_number),
            name: status.limit_name.clone(),
        }),
        limit_remaining: remaining.map_or(unlimited, saturating_u32),
        duration_until_reset: status.window.map(|window| Duration {
            seconds: i64::try_from(window.reset_seconds).unwrap_or(i64::MAX),
        }),
    }
}

fn saturating_u32(count: u64) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

/// Returns the dynamic metadata: the call, and the merged `metadata` of the descriptors that `passed`.
pub(crate) fn build_dynamic_metadata<'m>(
    call: &RateLimitCall,
    passed: impl Iterator<Item = &'m Map<String, Value>>,
) -> Map<String, Value> {
    let mut merged = Map::new();
    passed.for_each(|metadata| merge_json_maps(&mut merged, metadata));
    let descriptors = call.descriptors.iter().map(descriptor_metadata).collect();
    let hits = (call.hits_addend > 0).then(|| call.hits_addend.into());
    map_of_present_fields([
        ("domain", Some(call.domain.as_str().into())),
        ("descriptors", Some(descriptors)),
        ("hitsAddend", hits),
        ("metadata", (!merged.is_empty()).then(|| merged.into())),
    ])
}

fn descriptor_metadata(descriptor: &CallDescriptor) -> Value {
    let limit = descriptor.limit.map(|limit| {
        let unit = Unit::from_proto_number(limit.unit).map_or("UNKNOWN", Unit::name);
        format!("requests_per_unit:{} unit:{unit}", limit.requests_per_unit).into()
    });
    let entry = |(key, value): &(String, String)| format!("{key}={value}");
    Value::Object(map_of_present_fields([
        ("entries", Some(descriptor.entries.iter().map(entry).collect())),
        ("limit", limit),
        ("hitsAddend", descriptor.hits_addend.map(Value::from)),
    ]))
}

fn map_of_present_fields<const N: usize>(fields: [(&str, Option<Value>); N]) -> Map<String, Value> {
    let if_present = |(name, value): (&str, Option<Value>)| Some((name.to_owned(), value?));
    fields.into_iter().filter_map(if_present).collect()
}

/// Merges `from` into `into`, recursively for nested maps. In any other conflict, the value in `into` wins.
fn merge_json_maps(into: &mut Map<String, Value>, from: &Map<String, Value>) {
    for (key, value) in from {
        match (into.get_mut(key), value) {
            (Some(Value::Object(into)), Value::Object(from)) => merge_json_maps(into, from),
            (Some(_), _) => {}
            (None, _) => drop(into.insert(key.clone(), value.clone())),
        }
    }
}
