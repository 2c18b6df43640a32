//! Rules as objects of Kubernetes have them: the same keys in camelCase, but for those that say which requests a rule is for,
//! which the object says for all of its rules.

use serde_json::{Map, Value, json};

use super::json_schema::without_links;
use crate::diagnostics::error::Origin;
use crate::document::Item;
use crate::schema::setting::{Key, Settings};
use crate::schema::values::Values;
use crate::sections::root::ROOT;

/// Keys that an object has no use for.
const SAID_ELSEWHERE: [&str; 2] = ["route", "upstream"];

/// The schema of a rule in an object: OpenAPI as Kubernetes wants it, where a value has one type, or any.
#[must_use]
pub fn rule_object_schema() -> Value {
    let mut schema = section(rule(), &SAID_ELSEWHERE);
    schema["anyOf"] = ["windows", "rate", "concurrent"]
        .map(|key| json!({"required": [key]}))
        .into();
    schema
}

/// The rule that an object says, with the keys of the configuration. What is no key stays as it is, for the readers to tell.
#[must_use]
pub fn rule_of_object(origin: &Origin, object: &Value) -> Item {
    renamed(rule(), origin, object)
}

fn rule() -> &'static Settings {
    let rules = ROOT.all_keys().find(|key| key.name == "rules");
    let sections = rules.expect("the configuration has rules").values.sections();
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

fn renamed(section: &Settings, origin: &Origin, value: &Value) -> Item {
    let Value::Object(entries) = value else {
        return Item::of_json(origin, value);
    };
    let mut item = Item::section(origin);
    for (name, value) in entries.iter().filter(|(_, value)| !value.is_null()) {
        let key = section.all_keys().find(|key| camel_case(key.name) == *name);
        let Some(Key { name, values, .. }) = key else {
            item.put(name, Item::of_json(origin, value));
            continue;
        };
        // Keys that users choose are not renamed.
        let below = match (values, values.sections().first()) {
            (_, None) => Item::of_json(origin, value),
            (Values::ByName(_), Some((_, below))) => renamed_by_name(below, origin, value),
            (_, Some((_, below))) => match value {
                Value::Array(elements) => {
                    Item::list(origin, elements.iter().map(|one| renamed(below, origin, one)))
                }
                _ => renamed(below, origin, value),
            },
        };
        item.put(*name, below);
    }
    item
}

fn renamed_by_name(section: &Settings, origin: &Origin, value: &Value) -> Item {
    let Value::Object(entries) = value else {
        return Item::of_json(origin, value);
    };
    let mut item = Item::section(origin);
    for (name, value) in entries {
        item.put(name, renamed(section, origin, value));
    }
    item
}

fn section(settings: &Settings, without: &[&str]) -> Value {
    let keys = settings.all_keys().filter(|key| !without.contains(&key.name));
    let properties = keys.map(|key| (camel_case(key.name), property(key)));
    json!({"type": "object", "properties": properties.collect::<Map<_, _>>()})
}

fn property(key: &Key) -> Value {
    let mut schema = schema(&key.values);
    let mut description = without_links(key.meaning);
    if schema.get("type").is_none() {
        description = format!("{description} Values: {}.", without_links(&key.values.in_words()));
    }
    schema["description"] = description.into();
    schema
}

fn schema(values: &Values) -> Value {
    match values {
        Values::Text(_) | Values::Duration(..) => json!({"type": "string"}),
        Values::Words(words) => json!({"type": "string", "enum": words}),
        Values::Boolean => json!({"type": "boolean"}),
        Values::Integer(low, high) => json!({"type": "integer", "minimum": low, "maximum": high}),
        Values::Share(..) => json!({"type": "number"}),
        Values::Either(several) if several.iter().all(is_text) => json!({"type": "string"}),
        Values::Keys(below) => section(below, &[]),
        Values::ListOfKeys(below) => json!({"type": "array", "items": section(below, &[])}),
        Values::ByName(item) => json!({"type": "object", "additionalProperties": schema(item)}),
        Values::Either(_) | Values::List(_) | Values::Bytes(..) | Values::Anything => {
            json!({"x-kubernetes-preserve-unknown-fields": true})
        }
    }
}

fn is_text(values: &Values) -> bool {
    matches!(values, Values::Text(_) | Values::Words(_))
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
        let rule = rule_of_object(&Origin::Nowhere, &object).to_yaml();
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
            assert!(rule.contains(line), "{line}\n{rule}");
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
