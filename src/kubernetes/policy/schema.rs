//! The schema of `targetRefs`, and the validation that the API server applies to a policy.

use serde_json::{Value, json};
use weir_config::Pattern;

use crate::resources::{GATEWAY_API_GROUP, array_items};

const WRONG_GROUP_ERROR: &str = "group must be gateway.networking.k8s.io for Gateways and routes, networking.k8s.io for Ingresses, and empty for Services";

/// The targets that one kind of policy accepts.
pub(crate) struct TargetSchema {
    pub(crate) kinds: &'static [&'static str],
    pub(crate) kind_without_sections: &'static str,
    pub(crate) section_error: &'static str,
}

impl TargetSchema {
    /// Returns the OpenAPI schema of `targetRefs`.
    pub(crate) fn schema(&self) -> Value {
        let mut target = json!({
            "type": "object",
            "required": ["kind", "name"],
            "properties": {
                "group": text("gateway.networking.k8s.io for Gateway, HTTPRoute and GRPCRoute; networking.k8s.io for Ingress; otherwise empty."),
                "kind": text("Kind of the target."),
                "name": text("Name of the target, in the policy's namespace."),
                "sectionName": text("Listener name for a Gateway, or rule name for a route."),
            },
        });
        target["properties"]["kind"]["enum"] = json!(self.kinds);
        target["properties"]["group"]["maxLength"] = json!(253);
        target["x-kubernetes-validations"] = json!([
            {
                "rule": "(has(self.group) ? self.group : '') == (self.kind == 'Service' ? '' : self.kind == 'Ingress' ? 'networking.k8s.io' : 'gateway.networking.k8s.io')",
                "message": WRONG_GROUP_ERROR,
            },
            {"rule": format!("self.kind != '{}' || !has(self.sectionName)", self.kind_without_sections), "message": self.section_error},
        ]);
        json!({"type": "array", "minItems": 1, "maxItems": 16, "items": target})
    }

    /// Checks `spec` against `schema`, and its targets as the CEL expressions of [`Self::schema`] do.
    pub(crate) fn validate(&self, spec: &Value, schema: &Value) -> Result<(), String> {
        check_schema(spec, schema, "spec").map_err(|(path, problem)| rejection(&path, &problem))?;
        for (index, target) in array_items(&spec["targetRefs"]).enumerate() {
            let group = match target["kind"].as_str() {
                Some("Service") => "",
                Some("Ingress") => "networking.k8s.io",
                _ => GATEWAY_API_GROUP,
            };
            let problem = if target["group"].as_str().unwrap_or_default() != group {
                WRONG_GROUP_ERROR
            } else if target["kind"] == self.kind_without_sections && !target["sectionName"].is_null() {
                self.section_error
            } else {
                continue;
            };
            return Err(rejection(&format!("spec.targetRefs[{index}]"), problem));
        }
        Ok(())
    }
}

/// Returns the schema of a string.
pub(crate) fn text(description: &str) -> Value {
    json!({"type": "string", "description": description})
}

pub(crate) fn rejection(path: &str, problem: &str) -> String {
    format!("the API server rejects `{path}`: {problem}")
}

/// Checks `value` against the schema keywords that the policies use. An error holds the field path and the message.
fn check_schema(value: &Value, schema: &Value, path: &str) -> Result<(), (String, String)> {
    if let Some(problem) = shallow_schema_violation(value, schema) {
        return Err((path.to_owned(), problem));
    }
    if schema["type"].is_null() {
        return Ok(());
    }
    for (index, item) in array_items(value).enumerate() {
        check_schema(item, &schema["items"], &format!("{path}[{index}]"))?;
    }
    for (key, field) in value.as_object().into_iter().flatten() {
        let path = format!("{path}.{key}");
        let property = schema["properties"].get(key);
        match property.or(schema.get("additionalProperties")) {
            Some(schema) => check_schema(field, schema, &path)?,
            None => return Err((path, "unknown field".to_owned())),
        }
    }
    Ok(())
}

/// Returns the schema violation of `value` itself, without checking its fields and items.
fn shallow_schema_violation(value: &Value, schema: &Value) -> Option<String> {
    let expected = schema["type"].as_str()?;
    let has_type = match expected {
        "array" => value.is_array(),
        "boolean" => value.is_boolean(),
        "integer" => value.as_f64().is_some_and(|number| number.fract() == 0.0),
        "number" => value.is_number(),
        "object" => value.is_object(),
        _ => value.is_string(),
    };
    if !has_type {
        return Some(format!("it must be of type {expected}"));
    }
    let allowed = schema["enum"].as_array();
    if allowed.is_some_and(|values| !values.contains(value)) {
        return Some(format!("it must be one of {}", schema["enum"]));
    }
    let missing = |schema: &Value| {
        array_items(&schema["required"])
            .find(|key| value[key.as_str().unwrap_or_default()].is_null())
            .cloned()
    };
    let alternatives: Option<Vec<_>> = array_items(&schema["anyOf"]).map(missing).collect();
    let missing = missing(schema).map(|key| vec![key]).or(alternatives);
    let missing: Vec<_> = missing.iter().flatten().map(Value::to_string).collect();
    if !missing.is_empty() {
        return Some(format!("it needs {}", missing.join(" or ")));
    }
    let characters = value.as_str().map(|text| text.chars().count());
    let length = value.as_array().map(Vec::len).or(characters);
    let length = length.and_then(|length| json!(length).as_f64());
    let size = value.as_f64().or(length);
    let bound = |keys: [&str; 3]| keys.into_iter().find_map(|key| schema[key].as_f64());
    let subject = if value.is_number() { "it" } else { "its length" };
    if let Some(least) = bound(["minimum", "minItems", "minLength"]).filter(|least| size < Some(*least)) {
        return Some(format!("{subject} must be at least {least}"));
    }
    if let Some(most) = bound(["maximum", "maxItems", "maxLength"]).filter(|most| size > Some(*most)) {
        return Some(format!("{subject} must be at most {most}"));
    }
    let pattern = Pattern::try_new(schema["pattern"].as_str()?).ok()?;
    let text = value.as_str()?;
    (!pattern.matches(text.as_bytes())).then(|| format!("it must match `{}`", pattern.as_str()))
}
