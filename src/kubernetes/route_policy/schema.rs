//! The schema of a `RoutePolicy`. The CRD is generated from it, and `weir check --manifests` applies it like the API server.

use std::sync::LazyLock;

use serde_json::{Value, json};
use weir_config::route_object_properties;

use crate::policy::schema::TargetSchema;

/// The route settings that a policy can have.
pub(super) const SETTING_KEYS: [&str; 4] = ["auth", "external_auth", "llm", "read_body"];

/// The paths of an Ingress have no names, and a policy must not move to another path when they are reordered.
const TARGETS: TargetSchema = TargetSchema {
    kinds: &["Gateway", "HTTPRoute", "GRPCRoute", "Ingress"],
    kind_without_sections: "Ingress",
    section_error: "sectionName is not supported for Ingresses",
};

/// Returns the OpenAPI schema of `spec`.
pub(crate) fn spec_schema() -> Value {
    let mut properties = route_object_properties(&SETTING_KEYS);
    // The API server would otherwise drop an empty `auth:`, and the route would be public.
    for setting in properties.values_mut() {
        setting["nullable"] = json!(true);
    }
    let any_setting: Value = properties.keys().map(|key| json!({"required": [key]})).collect();
    properties.insert("targetRefs".to_owned(), TARGETS.schema());
    // `targetRefs` is optional, because routes can name the policy in a filter.
    json!({"type": "object", "anyOf": any_setting, "properties": properties})
}

/// Returns the first reason for which the API server, with kubectl's strict field validation, would reject this `spec`.
pub(crate) fn validate(spec: &Value) -> Result<(), String> {
    static SCHEMA: LazyLock<Value> = LazyLock::new(spec_schema);
    TARGETS.validate(spec, &SCHEMA)
}
