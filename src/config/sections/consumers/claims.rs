//! The key `claims` of a JWT issuer or a route.

use serde_json::{Map, Value};
use weir_auth::RequiredClaim;

use crate::schema::section_reader::Section;
use crate::text::scalars::{BadValue, fail};

/// The maximum length of a claim value. Issuer URLs of managed Kubernetes clusters exceed the 128 bytes of a consumer name.
const VALUE_BYTES_MAX: usize = 512;

/// Reads the accepted values by claim name.
pub(crate) fn read(parent: &mut Section<'_>) -> Vec<RequiredClaim> {
    let remedy = "add a claim, or remove the key to accept all valid tokens";
    parent.reject_empty("claims", remedy);
    let mut section = parent.section("claims");
    let mut claims = Vec::new();
    for name in section.keys() {
        section.require_elements(name, "list the accepted values, or use `\"*\"` for any value");
        let values = section.list_of(name, parse_claim_value);
        claims.push(RequiredClaim::new(name.to_owned(), values));
    }
    section.finish();
    claims
}

/// Reads an issuer name, an audience or another claim value.
pub(crate) fn parse_claim_value(text: &str) -> Result<String, BadValue> {
    if (1..=VALUE_BYTES_MAX).contains(&text.len()) && !text.contains(char::is_control) && text.trim() == text
    {
        return Ok(text.to_owned());
    }
    let remedy = format!("use 1 to {VALUE_BYTES_MAX} bytes without control characters or surrounding spaces");
    fail("invalid claim value", remedy)
}

pub(crate) fn to_json(claims: &[RequiredClaim]) -> Value {
    let entry = |claim: &RequiredClaim| (claim.name().to_owned(), claim.values().into());
    let entries: Map<_, _> = claims.iter().map(entry).collect();
    Some(entries).filter(|entries| !entries.is_empty()).into()
}
