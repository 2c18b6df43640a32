//! The schema of a `LimitPolicy`. The CRD is generated from it, and `weir check --manifests` applies it like the API server.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use serde_json::{Value, json};
use weir_config::rule_object_schema;

use crate::policy::schema::{TargetSchema, rejection, text};
use crate::resources::array_items;

const TARGETS: TargetSchema = TargetSchema {
    kinds: &["Gateway", "HTTPRoute", "GRPCRoute", "Ingress", "Service"],
    kind_without_sections: "Service",
    section_error: "sectionName is not supported for Services",
};
const DUPLICATE_NAME_ERROR: &str = "rule names must be unique";

/// Returns the OpenAPI schema of `spec`.
pub(crate) fn spec_schema() -> Value {
    let mut rule = rule_object_schema();
    rule["properties"]["name"] =
        text("Rule name, unique within the policy. Renaming a rule resets its counters.");
    rule["properties"]["name"]["pattern"] = json!("^[A-Za-z0-9._-]+$");
    rule["properties"]["name"]["maxLength"] = json!(190);
    rule["properties"]["default"] = json!({"type": "boolean", "description": "If true, the rule does not apply where a policy targets a more specific resource."});
    let unique_names = json!([{
        "rule": "self.all(a, !has(a.name) || self.exists_one(b, has(b.name) && b.name == a.name))",
        "message": DUPLICATE_NAME_ERROR,
    }]);
    json!({
        "type": "object",
        "required": ["targetRefs", "rules"],
        "properties": {
            "targetRefs": TARGETS.schema(),
            "rules": {"type": "array", "minItems": 1, "maxItems": 16, "items": rule, "x-kubernetes-validations": unique_names},
        },
    })
}

/// Returns the first reason for which the API server, with kubectl's strict field validation, would reject this `spec`.
pub(crate) fn validate(spec: &Value) -> Result<(), String> {
    static SCHEMA: LazyLock<Value> = LazyLock::new(spec_schema);
    TARGETS.validate(spec, &SCHEMA)?;
    let mut names = BTreeSet::new();
    let mut written = array_items(&spec["rules"]).filter_map(|rule| rule["name"].as_str());
    match written.all(|name| names.insert(name)) {
        true => Ok(()),
        false => Err(rejection("spec.rules", DUPLICATE_NAME_ERROR)),
    }
}
