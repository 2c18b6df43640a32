//! Checks that the setting declarations and the readers agree on keys, values and defaults.

mod empty_values;
mod secrets;
mod tables;

use std::collections::BTreeSet;

use serde_json::{Value, json};
use weir_rules::{
    FRAME_VERSION_NEWEST, GossipSendThresholds, HeaderSettings, IpPrefixes, NAME_BYTES_MAX, NoSharePolicy,
    OverflowPolicy, SyncMode,
};

use super::json_schema::{json_schema, yaml_value};
use crate::Config;
use crate::diagnostics::error::ConfigErrors;
use crate::schema::forms::TextFormat;
use crate::schema::setting::{IfAbsent, Key, Settings};
use crate::schema::values::{ValueType, fraction};
use crate::sections::root::ROOT;
use crate::tests::read_example_files;

/// A key that resembles no real key, so that the error lists all valid keys.
const UNKNOWN_KEY: &str = "a-key-that-no-section-will-ever-have";

/// Parses `text` as YAML 1.2, in which `off` is a string.
fn parse_yaml(text: &str) -> Value {
    serde_saphyr::from_str_with_options(text, serde_saphyr::options! { strict_booleans: true }).unwrap()
}

/// Returns a configuration that contains every section.
pub(super) fn full_config() -> Value {
    parse_yaml(include_str!("every-section.yaml"))
}

pub(super) fn parse_config(document: &Value) -> Result<Config, ConfigErrors> {
    let mut layer = crate::Layer::from_yaml("test", &document.to_string())?;
    layer.load_rule_files(|_, _| Ok("192.0.2.1".to_owned()))?;
    Config::resolve(layer, &crate::HostInfo::default())
}

/// Returns every section once, with its path, such as `rules[]`.
fn all_sections() -> Vec<(String, &'static Settings)> {
    fn collect_sections(path: &str, section: &'static Settings, all: &mut Vec<(String, &'static Settings)>) {
        if all.iter().any(|(_, known)| known.name == section.name) {
            return;
        }
        all.push((path.to_owned(), section));
        for key in section.all_keys() {
            for (infix, below) in key.value_type.sections() {
                collect_sections(&join_key_path(path, &format!("{}{infix}", key.name)), below, all);
            }
        }
    }
    let mut all = Vec::new();
    collect_sections("", &ROOT, &mut all);
    all
}

pub(super) fn join_key_path(path: &str, key: &str) -> String {
    if path.is_empty() {
        key.to_owned()
    } else {
        format!("{path}.{key}")
    }
}

/// Writes `value` at `path`, and creates missing parents. Where the path crosses a list, uses the element that already contains
/// most of the remaining path. Returns the key path as it appears in error messages.
pub(super) fn set_at_path(document: &mut Value, path: &str, value: Value) -> String {
    let steps: Vec<_> = path.split('.').collect();
    let mut location = String::new();
    let mut node = document;
    for (index, step) in steps.iter().enumerate() {
        let (name, is_list) = step
            .strip_suffix("[]")
            .map_or((*step, false), |name| (name, true));
        location = join_key_path(&location, name);
        if !node.is_object() {
            *node = json!({});
        }
        node = &mut node[name];
        if is_list {
            if !node.is_array() {
                *node = json!([{}]);
            }
            let elements = node.as_array_mut().unwrap();
            let rest = &steps[index + 1..];
            let best = (0..elements.len())
                .rev()
                .max_by_key(|at| existing_path_score(&elements[*at], rest))
                .unwrap_or(0);
            location = format!("{location}[{best}]");
            node = &mut elements[best];
        }
    }
    *node = value;
    location
}

/// Scores how many of `steps` exist below `node`. A scalar scores lower than an empty mapping.
fn existing_path_score(node: &Value, steps: &[&str]) -> usize {
    let Some((step, rest)) = steps.split_first() else {
        return 1;
    };
    let below = node.get(step.trim_end_matches("[]"));
    usize::from(node.is_object())
        + below.map_or(0, |below| match below.as_array() {
            Some(elements) => {
                1 + elements
                    .iter()
                    .map(|one| existing_path_score(one, rest))
                    .max()
                    .unwrap_or(0)
            }
            None => 1 + existing_path_score(below, rest),
        })
}

/// Returns the errors for the key at `location` and for its list items.
pub(super) fn errors_at(document: &Value, location: &str) -> Vec<String> {
    let errors = parse_config(document).err();
    let errors = errors.iter().flat_map(|errors| errors.as_slice());
    let concerned = errors.filter(|error| {
        let below = error.key.strip_prefix(location);
        below.is_some_and(|below| below.is_empty() || below.starts_with('['))
    });
    concerned
        .map(|error| format!("{}; {}", error.problem, error.remedy))
        .collect()
}

/// Returns the keys that the reader of the section at `path` accepts, taken from its error for an unknown key.
fn accepted_keys(path: &str) -> BTreeSet<String> {
    let mut document = full_config();
    let location = set_at_path(&mut document, &join_key_path(path, UNKNOWN_KEY), json!("x"));
    let errors = errors_at(&document, &location).concat();
    let (_, keys) = errors.split_once("valid keys are ").unwrap_or_else(|| {
        panic!("no reader opens `{path}`, which src/config/sections has as a section: {errors:?}")
    });
    keys.split(", ").map(str::to_owned).collect()
}

#[test]
fn the_reference_has_the_keys_that_the_readers_ask_for() {
    let mut differences = Vec::new();
    for (path, section) in all_sections() {
        let read = accepted_keys(&path);
        let described: BTreeSet<_> = section.all_keys().map(|key| key.name.to_owned()).collect();
        for key in read.difference(&described) {
            differences.push(format!(
                "`{}` is read and has no reference: add `key(\"{key}\", …)` to the section `{}` in \
                 src/config/sections, then run scripts/reference",
                join_key_path(&path, key),
                section.name
            ));
        }
        for key in described.difference(&read) {
            differences.push(format!(
                "no reader asks for `{}`: remove it from the section `{}` in src/config/sections",
                join_key_path(&path, key),
                section.name
            ));
        }
    }
    assert!(differences.is_empty(), "\n{}", differences.join("\n"));
}

/// Returns every key of every section, with its path.
pub(super) fn all_keys() -> impl Iterator<Item = (String, &'static Key)> {
    let sections = all_sections().into_iter();
    let keys = sections.flat_map(|(path, section)| {
        let keys = section.all_keys();
        keys.map(move |key| (join_key_path(&path, key.name), key))
    });
    keys.filter(|(_, key)| key.is_allowed_in_file)
}

#[test]
fn a_default_that_is_written_changes_nothing() {
    for (path, key) in all_keys() {
        let IfAbsent::Default(default) = key.if_absent else {
            continue;
        };
        let (mut with, mut without) = (full_config(), full_config());
        set_at_path(&mut with, &path, yaml_value(default));
        // Write the key as null and then remove it, because null is an error. This creates the same parent sections in both
        // documents.
        set_at_path(&mut without, &path, Value::Null);
        remove_nulls(&mut without);
        let (with, without) = (parse_config(&with), parse_config(&without));
        let with = with.unwrap_or_else(|errors| panic!("`{path}: {default}`: {errors}"));
        let without = without.unwrap_or_else(|errors| panic!("without `{path}`: {errors}"));
        assert!(with == without, "`{path}` is not `{default}` by default");
    }
}

#[test]
fn every_setting_that_stands_once_is_shown_in_the_configuration() {
    fn hidden(section: &Settings, path: &str) -> Vec<String> {
        let keys = section.all_keys().filter(|key| key.to_json.is_none());
        let hidden = keys.flat_map(|key| match key.value_type {
            // The settings of `all_routes` are shown as part of each route.
            _ if key.name == "all_routes" => Vec::new(),
            ValueType::Object(below) => hidden(below, &join_key_path(path, key.name)),
            _ => vec![join_key_path(path, key.name)],
        });
        hidden.collect()
    }
    let hidden = hidden(&ROOT, "");
    assert!(
        hidden.is_empty(),
        "say where the configuration has it, by `value`: {hidden:?}"
    );
}

#[test]
fn the_core_starts_from_the_same_defaults() {
    let config = parse_config(&full_config()).unwrap();
    assert_eq!(config.sync.significance, GossipSendThresholds::default());
    assert_eq!(config.sync.mode, SyncMode::default());
    assert_eq!(config.sync.frame_version, FRAME_VERSION_NEWEST);
    assert_eq!(config.limits.headers, HeaderSettings::default());
    assert_eq!(config.limits.overflow, OverflowPolicy::default());
    assert_eq!(config.limits.ip_prefixes, IpPrefixes::default());
    assert_eq!(config.limits.name_bytes, NAME_BYTES_MAX);
    assert_eq!(config.bounded.when_without_share, NoSharePolicy::default());
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(entries) => {
            entries.retain(|_, value| !value.is_null());
            entries.values_mut().for_each(remove_nulls);
        }
        Value::Array(values) => values.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}

/// Sample values of a setting: valid ones, invalid ones, and out-of-range ones that only the readers reject.
#[derive(Default)]
struct SampleValues {
    valid: Vec<Value>,
    invalid: Vec<Value>,
    out_of_range: Vec<Value>,
}

impl SampleValues {
    fn new(values: &ValueType) -> Self {
        let mut samples = Self::default();
        match values {
            ValueType::Text(TextFormat {
                examples: fits,
                invalid_examples: misfits,
                ..
            }) => {
                samples.valid = fits.iter().map(|text| yaml_value(text)).collect();
                samples.invalid = misfits.iter().map(|text| Value::from(*text)).collect();
            }
            ValueType::Enum(words) => {
                samples.valid = words.iter().map(|word| yaml_value(word)).collect();
                samples
                    .valid
                    .extend(words.contains(&"off").then_some(json!(false)));
                samples.valid.extend(words.contains(&"on").then_some(json!(true)));
                samples.invalid = vec![json!("no-such-word")];
            }
            ValueType::Boolean => {
                samples.valid = vec![json!(true), json!(false)];
                samples.invalid = vec![json!("maybe")];
            }
            ValueType::Integer(low, high) => {
                samples.valid = vec![json!(low), json!(high)];
                samples.invalid = vec![json!("x"), json!(1.5)];
                let durations_outside = [low.checked_sub(1), high.checked_add(1)];
                samples.invalid.extend(
                    durations_outside
                        .into_iter()
                        .flatten()
                        .map(|number| json!(number)),
                );
            }
            ValueType::Bytes(low, high) => {
                samples = Self::new(&ValueType::Integer(*low, *high));
                samples.valid.push(json!(format!("{high} B")));
                samples.invalid.push(json!("1m"));
            }
            ValueType::Fraction(low, high) => {
                let (low, high) = (fraction(*low), fraction(*high));
                samples.valid = vec![json!(low), json!(high)];
                samples.invalid = vec![json!(high + 0.001), json!(low - 0.001), json!("x")];
            }
            ValueType::Duration(low, high) => {
                samples.valid = vec![json!(low), json!(high)];
                samples.invalid = vec![json!("1"), json!("1 parsec")];
                samples.out_of_range = durations_outside(low, high);
            }
            ValueType::AnyOf(several) => {
                let all: Vec<_> = several.iter().map(Self::new).collect();
                samples.valid = all.iter().flat_map(|one| one.valid.clone()).collect();
                // The empty string is invalid only if no alternative accepts arbitrary text.
                let validation_error = |one: &Self| !one.invalid.is_empty();
                samples
                    .invalid
                    .extend(all.iter().all(validation_error).then(|| json!("")));
            }
            ValueType::List(item) => {
                let item = Self::new(item);
                samples.valid = item.valid.iter().map(|value| json!([value])).collect();
                samples.valid.extend(item.valid);
                samples.invalid = item.invalid.iter().map(|value| json!([value])).collect();
                samples.invalid.extend(item.invalid);
            }
            ValueType::Object(_) | ValueType::ObjectList(_) | ValueType::MapOf(_) => {
                samples.invalid = vec![json!("x")];
            }
            ValueType::Ignored => samples.valid = vec![json!("x"), json!({ "x": 1 })],
        }
        samples
    }
}

/// Returns durations just outside the range from `low` to `high`.
fn durations_outside(low: &str, high: &str) -> Vec<Value> {
    let parse = |text: &str| humantime::parse_duration(text).unwrap();
    let step = std::time::Duration::from_micros(1);
    let below = parse(low).checked_sub(step);
    let outside = below.into_iter().chain([parse(high) + step]);
    outside
        .map(|duration| json!(humantime::format_duration(duration).to_string()))
        .collect()
}

#[test]
fn different_values_of_a_setting_give_different_configurations() {
    let mut ignored = Vec::new();
    for (path, key) in all_keys().filter(|(_, key)| !matches!(key.value_type, ValueType::Ignored)) {
        let mut values = SampleValues::new(&key.value_type).valid;
        // Remove equivalent samples, such as `off` and `false`, or a value and a list with only that value.
        let mut seen = BTreeSet::new();
        values.retain(|value| {
            seen.insert(
                value
                    .to_string()
                    .replace("false", "off")
                    .replace(['[', ']', '"'], ""),
            )
        });
        let mut configs = values.into_iter().filter_map(|value| {
            let mut document = full_config();
            set_at_path(&mut document, &path, value);
            parse_config(&document).ok()
        });
        let (Some(first), Some(second)) = (configs.next(), configs.next()) else {
            continue;
        };
        if first == second && configs.all(|config| config == first) {
            ignored.push(path);
        }
    }
    assert_eq!(ignored, [""; 0]);
}

#[test]
fn schema_and_readers_take_and_refuse_the_same_values() {
    let schema = Schema::new();
    let mut differences = Vec::new();
    for (path, key) in all_keys() {
        let samples = SampleValues::new(&key.value_type);
        let mut judge = |value: &Value, by_readers: bool, by_schema: bool| {
            let mut document = full_config();
            let place = set_at_path(&mut document, &path, value.clone());
            let errors_at = errors_at(&document, &place);
            let refusal = schema.validation_error(&document);
            if errors_at.is_empty() != by_readers {
                differences.push(format!("`{path}: {value}`: the readers say {errors_at:?}"));
            }
            if refusal.is_none() != by_schema {
                differences.push(format!("`{path}: {value}`: the schema says {refusal:?}"));
            }
        };
        samples.valid.iter().for_each(|value| judge(value, true, true));
        samples
            .invalid
            .iter()
            .for_each(|value| judge(value, false, false));
        samples
            .out_of_range
            .iter()
            .for_each(|value| judge(value, false, true));
    }
    assert!(differences.is_empty(), "\n{}", differences.join("\n"));
}

/// The JSON Schema, compiled by a third-party validator.
struct Schema {
    schemas: boon::Schemas,
    index: boon::SchemaIndex,
}

impl Schema {
    fn new() -> Self {
        let mut compiler = boon::Compiler::new();
        compiler.add_resource("weir.json", json_schema()).unwrap();
        let mut schemas = boon::Schemas::new();
        let index = compiler.compile("weir.json", &mut schemas);
        let index = index.unwrap_or_else(|error| panic!("no JSON Schema: {error:#}"));
        Self { schemas, index }
    }

    /// Returns the validation error for `document`, if any.
    fn validation_error(&self, document: &Value) -> Option<String> {
        let result = self.schemas.validate(document, self.index);
        result.err().map(|error| format!("{error:#}"))
    }
}

#[test]
fn the_schema_accepts_the_documented_examples_and_rejects_mistakes() {
    let schema = Schema::new();
    for (name, text) in read_example_files() {
        let document = parse_yaml(&text);
        assert_eq!(schema.validation_error(&document), None, "{name}");
    }
    for slip in [
        "lisen: 127.0.0.1:80",
        "rules: [{windows: [5/minute]}]",
        "rules: {name: a, windows: [5/minute]}",
        "rules: [{name: a, windows: [5/minit]}]",
        "sync: {mode: gosip}",
        "sync: {tick: 100}",
        "proxy: {workers: 0}",
        "upstreams: [{name: a, targets: [127.0.0.1:9000]}]",
        "routes: [{name: a, upstream: a, matches: [{methods: get}]}]",
        "ratelimit: {domains: [{domain: d, descriptors: [{key: a, descriptors: [{kee: b}]}]}]}",
        "cluster: {key: secret}",
    ] {
        let document = parse_yaml(slip);
        assert!(schema.validation_error(&document).is_some(), "{slip}");
    }
}
