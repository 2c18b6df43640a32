//! The claims of a verified JWT: lookup by name, and required values.

use std::fmt;

use serde_json::{Map, Value};

/// Claims that hold a space-separated list (RFC 8693 §4.2; Microsoft Entra ID uses `scp`).
const SCOPE_CLAIMS: [&str; 2] = ["scope", "scp"];

/// The wildcard that matches any value in a [`RequiredClaim`].
const ANY_VALUE: &str = "*";

/// The claims of a verified token.
#[derive(Clone, PartialEq, Eq)]
pub struct Claims(Map<String, Value>);

/// A claim that a token must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequiredClaim {
    name: String,
    values: Vec<String>,
}

impl Claims {
    /// Converts numbers and booleans to strings, which rate limit keys and headers need.
    pub(crate) fn new(mut claims: Map<String, Value>) -> Self {
        claims.values_mut().for_each(stringify_scalars);
        Self(claims)
    }

    /// Returns the claim `name` if it is a string, number or boolean. Dots select nested claims, as in `org.id`.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        find_claim(&self.0, name)?.as_str()
    }

    /// Returns whether the claim `name` equals `wanted`. For an array or a space-separated scope claim, returns whether it
    /// contains `wanted`.
    pub(crate) fn has_claim_value(&self, name: &str, wanted: &str) -> bool {
        find_claim(&self.0, name)
            .is_some_and(|value| contains(name, value, &|text| wanted == ANY_VALUE || wanted == text))
    }

    /// Whether all of `required` are present with an accepted value.
    pub(crate) fn satisfy(&self, required: &[RequiredClaim]) -> bool {
        required
            .iter()
            .all(|claim| find_claim(&self.0, &claim.name).is_some_and(|value| claim.accepts(value)))
    }
}

/// Prints only the claim names, because the values are personal data.
impl fmt::Debug for Claims {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

impl RequiredClaim {
    #[doc(hidden)]
    pub fn new(name: String, values: Vec<String>) -> Self {
        Self { name, values }
    }

    #[doc(hidden)]
    pub fn name(&self) -> &str {
        &self.name
    }

    #[doc(hidden)]
    pub fn values(&self) -> &[String] {
        &self.values
    }

    fn accepts(&self, value: &Value) -> bool {
        contains(&self.name, value, &|text| {
            self.values.iter().any(|one| one == ANY_VALUE || one == text)
        })
    }
}

/// Returns whether `is_listed` accepts any string in `value`, the value of the claim `name`.
fn contains(name: &str, value: &Value, is_listed: &dyn Fn(&str) -> bool) -> bool {
    match value {
        Value::String(text) if SCOPE_CLAIMS.contains(&name) => text.split_whitespace().any(is_listed),
        Value::String(text) => !text.is_empty() && is_listed(text),
        Value::Array(items) => items.iter().any(|item| contains(name, item, is_listed)),
        Value::Object(_) => is_listed(ANY_VALUE),
        _ => false,
    }
}

/// Finds a possibly nested claim. Names may contain dots themselves (`kubernetes.io`, URLs), so every dot is tried as a
/// separator. An exact name wins.
fn find_claim<'c>(claims: &'c Map<String, Value>, name: &str) -> Option<&'c Value> {
    claims.get(name).or_else(|| {
        name.rmatch_indices('.').find_map(|(dot, _)| {
            let inner = claims.get(name.get(..dot)?)?.as_object()?;
            find_claim(inner, name.get(dot + 1..)?)
        })
    })
}

/// Converts numbers and booleans to strings, recursively. The JSON parser limits the depth.
fn stringify_scalars(value: &mut Value) {
    match value {
        Value::Number(_) | Value::Bool(_) => *value = value.to_string().into(),
        Value::Array(items) => items.iter_mut().for_each(stringify_scalars),
        Value::Object(entries) => entries.values_mut().for_each(stringify_scalars),
        Value::Null | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_claims() -> Claims {
        let json = r#"{
            "org": {"id": 7, "plan": "free"}, "org.plan": "paid",
            "kubernetes.io": {"serviceaccount": {"name": "cart"}},
            "https://shop.example/tenant": {"id": "a"},
            "scope": "read write", "name": "read write", "roles": ["dev", "ops"], "none": [],
            "email_verified": true, "null": null, "empty": ""
        }"#;
        Claims::new(serde_json::from_str(json).unwrap())
    }

    #[test]
    fn dots_select_nested_claims_and_may_be_part_of_a_name() {
        for (name, expected) in [
            ("org.id", Some("7")),
            ("org.plan", Some("paid")),
            ("kubernetes.io.serviceaccount.name", Some("cart")),
            ("https://shop.example/tenant.id", Some("a")),
            ("org", None),
            ("org.", None),
            ("org.id.x", None),
            ("roles", None),
        ] {
            assert_eq!(sample_claims().get(name), expected, "{name}");
        }
    }

    #[test]
    fn a_required_claim_matches_values_array_elements_and_scopes() {
        for (name, value, expected) in [
            ("org.id", "7", true),
            ("org.id", "70", false),
            ("email_verified", "true", true),
            ("roles", "ops", true),
            ("roles", "admin", false),
            ("scope", "write", true),
            ("scope", "writ", false),
            ("name", "write", false),
            ("org", "*", true),
            ("org", "free", false),
            ("none", "*", false),
            ("null", "*", false),
            ("empty", "*", false),
            ("absent", "*", false),
        ] {
            let required = RequiredClaim::new(name.to_owned(), vec!["other".to_owned(), value.to_owned()]);
            assert_eq!(sample_claims().satisfy(&[required]), expected, "{name}: {value}");
        }
    }
}
