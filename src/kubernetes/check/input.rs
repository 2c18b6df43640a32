//! Reads manifests as `kubectl` writes and accepts them, and applies the API server's defaults.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::admission::validate;
use super::syntax::{ParsedDocument, parse};
use crate::resources::{Kind, Name, array_items};

/// The maximum size of an input, in bytes. 10,000 Ingresses with their Services and Secrets take about half of it.
pub const MANIFEST_BYTES_MAX: usize = 256 << 20;

/// The maximum number of errors per input. An input with more errors is assumed not to be a manifest.
const ERRORS_MAX: usize = 100;

/// The routing resource kinds of the controllers that Weir replaces. Weir does not read these kinds.
const UNSUPPORTED_KINDS: [&str; 7] = [
    "KongIngress",
    "KongUpstreamPolicy",
    "TCPIngress",
    "TCPRoute",
    "TLSRoute",
    "UDPIngress",
    "UDPRoute",
];

const ENVOY_GATEWAY_GROUP: &str = "gateway.envoyproxy.io";

/// One object of the input that concerns Weir.
pub(crate) struct Document {
    /// The `kind` as written in the manifest.
    pub(crate) kind: String,
    pub(crate) name: Name,
    /// The kind and the object, or why Weir cannot read it.
    pub(crate) content: Result<(Kind, Value), String>,
    /// The kinds and names of the targets, if this is a policy of another gateway.
    pub(crate) foreign_targets: Option<Vec<(String, String)>>,
}

/// The content of one file.
#[derive(Default)]
pub(crate) struct ManifestFile {
    pub(crate) documents: Vec<Document>,
    /// The number of Kubernetes objects of any kind in the file.
    pub(crate) object_count: usize,
    /// The errors that prevent parts of the file from being checked.
    pub(crate) errors: Vec<String>,
    pub(crate) warnings: Vec<String>,
}

/// Reads the objects in `text`. An invalid YAML document or an object without a name does not affect the others.
pub(crate) fn read_manifest_file(text: &str) -> ManifestFile {
    let mut input = ManifestFile::default();
    if text.len() > MANIFEST_BYTES_MAX {
        input.errors.push(format!(
            "larger than {} MiB; check one namespace at a time",
            MANIFEST_BYTES_MAX >> 20
        ));
        return input;
    }
    for parsed in parse(text) {
        match parsed {
            Ok(parsed) => input.add_document(parsed),
            Err(error) => input.errors.push(error),
        }
        if input.errors.len() > ERRORS_MAX {
            input.errors.truncate(ERRORS_MAX);
            let message = "too many errors; the rest may not be checked";
            input.errors.push(message.to_owned());
            break;
        }
    }
    input
}

impl ManifestFile {
    fn add_document(&mut self, parsed: ParsedDocument) {
        let mut objects = Vec::new();
        flatten(parsed.values.into(), None, &mut objects);
        self.object_count += objects.len();
        // Line numbers are not known for the individual items of a list.
        let mut subject = (objects.len() == 1).then(String::new);
        for object in objects {
            match (read_document(object), parsed.first_line) {
                (Ok(None), _) => {}
                (Ok(Some(document)), _) => {
                    subject = subject.map(|_| format!("{} {}: ", document.kind, document.name));
                    self.documents.push(document);
                }
                (Err(error), Some(line)) => self.errors.push(format!("document at line {line}: {error}")),
                (Err(error), None) => self.errors.push(error),
            }
        }
        let subject = subject.unwrap_or_default();
        if let Some(text) = parsed.duplicate_key_warning {
            self.warnings.push(format!("{subject}{text}"));
        }
    }
}

/// Appends the objects in `value` to `objects`, flattening lists. Items of a typed list, such as `IngressList`, may omit their
/// kind and API version. `list` supplies both for such items.
fn flatten(mut value: Value, list: Option<(&str, &Value)>, objects: &mut Vec<Value>) {
    if let Value::Array(items) = value {
        return items.into_iter().for_each(|item| flatten(item, list, objects));
    }
    let Some(fields) = value.as_object_mut() else {
        return;
    };
    if let Some((kind, version)) = list.filter(|(kind, _)| !kind.is_empty()) {
        fields.entry("kind").or_insert_with(|| kind.into());
        fields.entry("apiVersion").or_insert_with(|| version.clone());
    }
    match (fields.remove("items"), value["kind"].as_str()) {
        (Some(items @ Value::Array(_)), kind) => {
            let kind = kind.and_then(|kind| kind.strip_suffix("List"));
            flatten(items, kind.map(|kind| (kind, &value["apiVersion"])), objects);
        }
        (_, Some(_)) => objects.push(value),
        // Not a Kubernetes object; for example, the values file of a chart.
        (_, None) => {}
    }
}

fn read_document(mut object: Value) -> Result<Option<Document>, String> {
    let kind = object["kind"].as_str().unwrap_or_default().to_owned();
    let version = object["apiVersion"].as_str().unwrap_or_default().to_owned();
    let group = version.split_once('/').map_or("", |(group, _)| group);
    let known = Kind::ALL.into_iter().find(|known| known.resource().kind == kind);
    let is_removed = kind == "Ingress" && (group == "extensions" || version == "networking.k8s.io/v1beta1");
    // Also compare the API group, because other projects define kinds with the same names.
    let known = known.filter(|known| known.resource().group == group || is_removed || version.is_empty());
    let is_foreign_policy = group == ENVOY_GATEWAY_GROUP && kind.ends_with("Policy");
    if known.is_none()
        && !is_foreign_policy
        && !UNSUPPORTED_KINDS.contains(&&*kind)
        && !is_misspelled_kind(&kind)
    {
        return Ok(None);
    }
    replace_nulls_with_empty(object.pointer_mut("/metadata/annotations"));
    replace_nulls_with_empty(object.get_mut("data").filter(|_| kind == "ConfigMap"));
    // The settings of a RoutePolicy are nullable.
    let pruned: &[&str] = if known == Some(Kind::RoutePolicy) {
        &["/metadata", "/spec/targetRefs"]
    } else {
        &[""]
    };
    for pointer in pruned {
        if let Some(part) = object.pointer_mut(pointer) {
            remove_nulls(part);
        }
    }
    let text = |key: &str| object["metadata"][key].as_str().filter(|text| !text.is_empty());
    let name = text("name").or(text("generateName"));
    let name = name.ok_or_else(|| format!("an object of kind {kind} has no string in `metadata.name`"))?;
    let name = match known.is_none_or(|known| known.resource().is_namespaced) {
        true => Name::new(text("namespace").unwrap_or("default"), name),
        false => Name::new("", name),
    };
    let foreign_targets = is_foreign_policy.then(|| named_targets(&object["spec"], &name));
    let content = match known {
        None if is_foreign_policy => Err("Weir ignores the policies of Envoy Gateway, so this one does not protect its targets; replace it with a RoutePolicy or LimitPolicy".to_owned()),
        None => Err(format!("Weir does not support the kind `{kind}`")),
        Some(_) if is_removed => Err(format!(
            "`{version}` was removed in Kubernetes 1.22; use `networking.k8s.io/v1`"
        )),
        Some(known) => validate(known, &name, &object).map(|()| (known, normalize(known, object))),
    };
    Ok(Some(Document {
        kind,
        name,
        content,
        foreign_targets,
    }))
}

/// Returns the kind and name of each target of an Envoy Gateway policy, or nothing if it also selects targets by label.
fn named_targets(spec: &Value, policy: &Name) -> Vec<(String, String)> {
    array_items(&spec["targetRefs"])
        .chain([&spec["targetRef"]])
        .filter(|_| spec["targetSelectors"].is_null())
        .filter_map(|target| {
            let name = Name::new(&*policy.namespace, target["name"].as_str()?);
            Some((target["kind"].as_str()?.to_owned(), name.to_string()))
        })
        .collect()
}

/// Returns whether `kind` looks like a typo: it has a non-alphanumeric character, or differs only in case from a kind that Weir
/// reads.
fn is_misspelled_kind(kind: &str) -> bool {
    let is_other_case =
        |known: &Kind| known.resource().kind != kind && known.resource().kind.eq_ignore_ascii_case(kind);
    !kind.bytes().all(|byte| byte.is_ascii_alphanumeric()) || Kind::ALL.iter().any(is_other_case)
}

/// Returns the object as the API server would store it, without the status from its current controller.
fn normalize(kind: Kind, mut object: Value) -> Value {
    let Some(fields) = object.as_object_mut() else {
        return object;
    };
    fields.remove("status");
    if let (Kind::Secret, Some(Value::Object(texts))) = (kind, fields.remove("stringData"))
        && let Value::Object(data) = fields
            .entry("data")
            .or_insert_with(|| Value::Object(Default::default()))
    {
        for (key, text) in texts {
            data.insert(key, STANDARD.encode(text.as_str().unwrap_or_default()).into());
        }
    }
    object
}

/// Replaces nulls in a map of strings with empty strings, as the API server does.
fn replace_nulls_with_empty(map: Option<&mut Value>) {
    let maps = map.and_then(Value::as_object_mut).into_iter();
    let values = maps.flat_map(|map| map.values_mut());
    values
        .filter(|value| value.is_null())
        .for_each(|value| *value = "".into());
}

/// Removes keys with null values recursively, because they are equivalent to absent keys.
fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, value| !value.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}
