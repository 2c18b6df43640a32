//! The format of rules and route settings in Kubernetes objects. It uses the keys of the configuration file in camelCase. A rule
//! has neither `route` nor `upstream`, because the object sets one scope for all its rules.

use serde_json::{Map, Value, json};

use super::json_schema::without_links;
use crate::diagnostics::error::Origin;
use crate::document::Item;
use crate::schema::setting::{Key, Settings};
use crate::schema::values::ValueType;
use crate::sections::root::ROOT;
use crate::sections::routes::settings::ROUTE;

/// The keys that set the scope of a rule, which are omitted in Kubernetes objects.
const SCOPE_KEYS: [&str; 2] = ["route", "upstream"];

/// Returns the OpenAPI schema of a rule in a Kubernetes object. As Kubernetes requires, each value has a single type or is
/// untyped.
#[must_use]
pub fn rule_object_schema() -> Value {
    let mut schema = section_schema(rule_settings(), &SCOPE_KEYS);
    schema["anyOf"] = ["windows", "rate", "concurrent"]
        .map(|key| json!({"required": [key]}))
        .into();
    schema
}

/// Converts a rule from a Kubernetes object to the keys of the configuration. Unknown keys are unchanged, so that the readers
/// report them.
#[must_use]
pub fn rule_from_object(origin: &Origin, object: &Value) -> Item {
    rename_keys(rule_settings(), origin, object)
}

/// Returns the OpenAPI schemas of the route settings `keys`, by their names in a Kubernetes object.
#[must_use]
pub fn route_object_properties(keys: &[&str]) -> Map<String, Value> {
    let keys = ROUTE.all_keys().filter(|key| keys.contains(&key.name));
    keys.map(|key| (camel_case(key.name), property_schema(key)))
        .collect()
}

/// Like [`rule_from_object`], for the settings of a route.
#[must_use]
pub fn route_from_object(origin: &Origin, object: &Value) -> Item {
    rename_keys(&ROUTE, origin, object)
}

fn rule_settings() -> &'static Settings {
    let rules = ROOT.all_keys().find(|key| key.name == "rules");
    let sections = rules.expect("the configuration has rules").value_type.sections();
    sections.first().expect("rules are sections").1
}

fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let mut text = words.next().unwrap_or_default().to_owned();
    for word in words {
        let mut letters = word.chars();
        text.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        text.extend(letters);
    }
    text
}

fn rename_keys(section: &Settings, origin: &Origin, value: &Value) -> Item {
    let Value::Object(entries) = value else {
        return Item::of_json(origin, value);
    };
    let mut item = Item::section(origin);
    for (name, value) in entries.iter().filter(|(_, value)| !value.is_null()) {
        let key = section.all_keys().find(|key| camel_case(key.name) == *name);
        let Some(Key {
            name,
            value_type: values,
            ..
        }) = key
        else {
            item.put(name, Item::of_json(origin, value));
            continue;
        };
        // Keys that users choose are not renamed.
        let below = match (values, values.sections().first()) {
            (_, None) => Item::of_json(origin, value),
            (ValueType::MapOf(_), Some((_, below))) => rename_keys_in_map(below, origin, value),
            (_, Some((_, below))) => match value {
                Value::Array(elements) => {
                    Item::list(origin, elements.iter().map(|one| rename_keys(below, origin, one)))
                }
                _ => rename_keys(below, origin, value),
            },
        };
        item.put(*name, below);
    }
    item
}

fn rename_keys_in_map(section: &Settings, origin: &Origin, value: &Value) -> Item {
    let Value::Object(entries) = value else {
        return Item::of_json(origin, value);
    };
    let mut item = Item::section(origin);
    for (name, value) in entries {
        item.put(name, rename_keys(section, origin, value));
    }
    item
}

fn section_schema(settings: &Settings, without: &[&str]) -> Value {
    let keys = settings.all_keys().filter(|key| !without.contains(&key.name));
    let properties = keys.map(|key| (camel_case(key.name), property_schema(key)));
    json!({"type": "object", "properties": properties.collect::<Map<_, _>>()})
}

fn property_schema(key: &Key) -> Value {
    let mut schema = value_type_schema(&key.value_type);
    let mut description = without_links(key.doc);
    if schema.get("type").is_none() {
        let accepted = key.value_type.describe();
        description = format!("{description} Values: {}.", without_links(&accepted));
    }
    schema["description"] = description.into();
    schema
}

fn value_type_schema(values: &ValueType) -> Value {
    match values {
        ValueType::Text(_) | ValueType::Duration(..) => json!({"type": "string"}),
        ValueType::Enum(words) => json!({"type": "string", "enum": words}),
        ValueType::Boolean => json!({"type": "boolean"}),
        ValueType::Integer(low, high) => json!({"type": "integer", "minimum": low, "maximum": high}),
        ValueType::Fraction(..) => json!({"type": "number"}),
        ValueType::AnyOf(several) if several.iter().all(is_text) => json!({"type": "string"}),
        ValueType::Object(below) => section_schema(below, &[]),
        ValueType::ObjectList(below) => json!({"type": "array", "items": section_schema(below, &[])}),
        ValueType::MapOf(item) => json!({"type": "object", "additionalProperties": value_type_schema(item)}),
        ValueType::AnyOf(_) | ValueType::List(_) | ValueType::Bytes(..) | ValueType::Ignored => {
            json!({"x-kubernetes-preserve-unknown-fields": true})
        }
    }
}

fn is_text(values: &ValueType) -> bool {
    matches!(values, ValueType::Text(_) | ValueType::Enum(_))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_of_an_object_has_the_keys_of_the_configuration_and_names_stay_as_they_are() {
        let object = json!({
            "name": "plan", "ipv6Prefix": 56, "oneOf": "plans", "typo": 1, "shadow": true,
            "hits": {"byMethod": {"POST": 5}, "hideResponseHeader": true, "prices": {"myModel": {"cacheRead": 0.2}}},
            "denied": {"contentType": "text/plain", "headers": {"X-One_Two": "a"}},
            "overrides": [{"name": "paid", "for": ["group:paid"], "windows": "5/minute"}],
        });
        let rule_settings = rule_from_object(&Origin::Nowhere, &object).to_yaml();
        for line in [
            "ipv6_prefix: 56",
            "one_of: plans",
            "typo: 1",
            "by_method: {POST: 5}",
            "hide_response_header: true",
            "myModel: {cache_read: 0.2}",
            "content_type: text/plain",
            "X-One_Two: a",
            "for: [group:paid]",
        ] {
            assert!(rule_settings.contains(line), "{line}\n{rule_settings}");
        }
    }

    #[test]
    fn each_value_of_the_schema_has_one_type_or_any() {
        fn check(schema: &Value) {
            let is_any = schema["x-kubernetes-preserve-unknown-fields"] == true;
            assert!(is_any != schema["type"].is_string(), "{schema}");
            let below = schema["properties"]
                .as_object()
                .into_iter()
                .flat_map(|all| all.values());
            below
                .chain(schema.get("items"))
                .chain(schema.get("additionalProperties"))
                .for_each(check);
        }
        let schema = rule_object_schema();
        check(&schema);
        assert_eq!(schema["properties"]["oneOf"]["type"], "string");
        assert_eq!(schema["properties"]["upstream"], Value::Null);
    }
}
