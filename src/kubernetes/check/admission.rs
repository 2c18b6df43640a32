//! The API server's checks that the translation relies on. An object that fails one would never reach the controller.

use serde_json::Value;

use crate::resources::{Kind, Name, array_items, has_only_name_characters};

/// Returns the first reason for which the API server would reject `object`.
pub(crate) fn validate(kind: Kind, name: &Name, object: &Value) -> Result<(), String> {
    if !has_only_name_characters(&name.name) || !has_only_name_characters(&name.namespace) {
        return Err("names and namespaces can only have lowercase letters, digits, `-` and `.`".to_owned());
    }
    let annotations = object["metadata"]["annotations"].as_object();
    let mut annotations = annotations.into_iter().flatten();
    if let Some((key, _)) = annotations.find(|(_, value)| !value.is_string()) {
        return Err(format!(
            "the annotation `{key}` is not a string; put its value in quotes"
        ));
    }
    let mut data = object["data"].as_object().into_iter().flatten();
    if let Some((key, _)) = data.find(|(_, value)| kind == Kind::ConfigMap && !value.is_string()) {
        return Err(format!("the value of `{key}` is not a string; put it in quotes"));
    }
    match kind {
        Kind::Ingress => validate_ingress(&object["spec"]),
        Kind::LimitPolicy => crate::limit_policy::schema::validate(&object["spec"]),
        Kind::RoutePolicy => crate::route_policy::schema::validate(&object["spec"]),
        _ => Ok(()),
    }
}

/// Validates an Ingress spec like `ValidateIngressSpec` in Kubernetes (pkg/apis/networking/validation).
fn validate_ingress(spec: &Value) -> Result<(), String> {
    if spec["rules"][0].is_null() && spec["defaultBackend"].is_null() {
        return Err("an Ingress needs `spec.rules` or `spec.defaultBackend`".to_owned());
    }
    let rejected = |field: &str, problem: &str| format!("the API server rejects `spec.{field}`: {problem}");
    if !spec["defaultBackend"].is_null() {
        validate_backend(&spec["defaultBackend"]).map_err(|problem| rejected("defaultBackend", problem))?;
    }
    for (number, rule) in array_items(&spec["rules"]).enumerate() {
        let written_host = rule["host"].as_str();
        if written_host.is_some_and(|host| host.contains(char::is_uppercase)) {
            let field = format!("rules[{number}].host");
            return Err(rejected(&field, "invalid hostname; use lowercase letters"));
        }
        if !rule["http"].is_null() && rule["http"]["paths"][0].is_null() {
            return Err(rejected(&format!("rules[{number}].http"), "it needs `paths`"));
        }
        for (index, one) in array_items(&rule["http"]["paths"]).enumerate() {
            validate_path(one)
                .map_err(|problem| rejected(&format!("rules[{number}].http.paths[{index}]"), problem))?;
        }
    }
    Ok(())
}

fn validate_path(entry: &Value) -> Result<(), &'static str> {
    let is_strict = match entry["pathType"].as_str() {
        Some("Exact" | "Prefix") => true,
        Some("ImplementationSpecific") => false,
        _ => return Err("set `pathType` to Exact, Prefix or ImplementationSpecific"),
    };
    let path = entry["path"].as_str().unwrap_or_default();
    if !path.starts_with('/') && (is_strict || !path.is_empty()) {
        return Err("`path` must start with a slash");
    }
    let has_dots = path.split('/').any(|segment| matches!(segment, "." | ".."));
    if is_strict && (has_dots || ["//", "%2f", "%2F"].iter().any(|part| path.contains(part))) {
        return Err("an Exact or Prefix `path` cannot have `//`, `%2F` or dot segments");
    }
    validate_backend(&entry["backend"])
}

fn validate_backend(backend: &Value) -> Result<(), &'static str> {
    let service = &backend["service"];
    if service.is_null() == backend["resource"].is_null() {
        return Err("the backend needs either `service` or `resource`");
    }
    let is_set = |value: &Value| !(value.is_null() || *value == "" || *value == 0);
    if !service.is_null() && !is_set(&service["name"]) {
        return Err("the backend needs `service.name`");
    }
    if is_set(&service["port"]["name"]) && is_set(&service["port"]["number"]) {
        return Err("the backend's port cannot have both `name` and `number`");
    }
    Ok(())
}
