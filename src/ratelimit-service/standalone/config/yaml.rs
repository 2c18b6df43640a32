//! The configuration file format of envoyproxy/ratelimit. Does no I/O.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use serde_saphyr::DuplicateKeyPolicy;
use weir_config::ConfigError;
use weir_config::yaml::{Bounds, Budget, serde_options};

use super::loader::{DescriptorTreeLoader, RawDescriptor, RawLimit, config_error, file_origin};
use crate::descriptors::tree::{Descriptor, LimitPolicy};

/// The size limits of one YAML file, which may use the whole byte limit of the directory.
const YAML_FILE_LIMITS: Bounds = Bounds {
    bytes_max: BYTES_MAX,
    nodes_max: 4_000_000,
};

const DOMAIN_KEYS: &[&str] = &["domain", "descriptors", "name"];
const DESCRIPTOR_KEYS: &[&str] = &[
    "key",
    "value",
    "rate_limit",
    "descriptors",
    "shadow_mode",
    "quota_mode",
    "detailed_metric",
    "value_to_metric",
    "share_threshold",
    "metadata",
];
const LIMIT_KEYS: &[&str] = &["unit", "requests_per_unit", "unlimited", "name", "replaces"];

/// A YAML mapping at any level of a file. envoyproxy/ratelimit accepts each known key at every level, and ignores misplaced
/// ones.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct ConfigMapping {
    domain: Option<String>,
    descriptors: Option<Vec<ConfigMapping>>,
    key: Option<String>,
    value: Option<String>,
    rate_limit: Option<Box<ConfigMapping>>,
    shadow_mode: Option<bool>,
    quota_mode: Option<bool>,
    detailed_metric: Option<bool>,
    value_to_metric: Option<bool>,
    share_threshold: Option<bool>,
    metadata: Option<Map<String, Value>>,
    unit: Option<String>,
    requests_per_unit: Option<u32>,
    unlimited: Option<bool>,
    name: Option<String>,
    replaces: Option<Vec<ConfigMapping>>,
}

/// Adds the domain of one file, and returns warnings about the parts that have no effect.
pub(crate) fn load(
    loader: &mut DescriptorTreeLoader,
    name: &str,
    text: &str,
) -> Result<Vec<String>, ConfigError> {
    let origin = file_origin(name);
    let mut warnings = Vec::new();
    let documents: Vec<ConfigMapping> = match parse_with(text, DuplicateKeyPolicy::Error) {
        Ok(documents) => documents,
        Err(duplicate) => {
            let documents = parse(text).map_err(|problem| config_error(&origin, problem))?;
            let line = duplicate.lines().next().unwrap_or_default();
            let cause = line.split(", set DuplicateKeyPolicy").next().unwrap_or_default();
            warnings.push(format!("only the last value of a repeated key is used ({cause})"));
            documents
        }
    };
    if documents.len() > 1 {
        warnings.push("only the first YAML document is used".to_owned());
    }
    let root = documents.into_iter().next().unwrap_or_default();
    warnings.extend(root.misplaced_keys(DOMAIN_KEYS, "at the top level"));
    let domain = root.domain.unwrap_or_default();
    let descriptors = root.descriptors.unwrap_or_default();
    loader.add_domain(&origin, &domain, descriptors, |section| {
        warnings.extend(section.misplaced_keys(DESCRIPTOR_KEYS, "in a descriptor"));
        if let Some(limit) = &section.rate_limit {
            warnings.extend(limit.misplaced_keys(LIMIT_KEYS, "in `rate_limit`"));
        }
        Ok(section.into_raw_descriptor())
    })?;
    warnings.sort_unstable();
    warnings.dedup();
    let located = warnings.iter().map(|warning| format!("{name}: {warning}"));
    Ok(located.collect())
}

/// Parses all documents of `text`. The last of duplicate keys wins, as in Go's YAML library.
pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> Result<Vec<T>, String> {
    parse_with(text, DuplicateKeyPolicy::LastWins)
}

fn parse_with<T: DeserializeOwned>(text: &str, duplicates: DuplicateKeyPolicy) -> Result<Vec<T>, String> {
    let checked = Budget::new(YAML_FILE_LIMITS).check(text);
    checked.map_err(|(exceeded, line)| format!("{exceeded} at line {line}"))?;
    let mut options = serde_options();
    options.duplicate_keys = duplicates;
    options.legacy_octal_numbers = true;
    serde_saphyr::from_str_multiple_with_options(text, options).map_err(|error| error.to_string())
}

impl ConfigMapping {
    fn misplaced_keys(&self, valid: &[&str], location: &str) -> Vec<String> {
        let keys = [
            ("domain", self.domain.is_some()),
            ("descriptors", self.descriptors.is_some()),
            ("key", self.key.is_some()),
            ("value", self.value.is_some()),
            ("rate_limit", self.rate_limit.is_some()),
            ("shadow_mode", self.shadow_mode.is_some()),
            ("quota_mode", self.quota_mode.is_some()),
            ("detailed_metric", self.detailed_metric.is_some()),
            ("value_to_metric", self.value_to_metric.is_some()),
            ("share_threshold", self.share_threshold.is_some()),
            ("metadata", self.metadata.is_some()),
            ("unit", self.unit.is_some()),
            ("requests_per_unit", self.requests_per_unit.is_some()),
            ("unlimited", self.unlimited.is_some()),
            ("name", self.name.is_some()),
            ("replaces", self.replaces.is_some()),
        ];
        let keys = keys.iter();
        let misplaced = keys.filter(|(key, is_set)| *is_set && !valid.contains(key));
        let warnings = misplaced.map(|(key, _)| format!("`{key}` has no effect {location}"));
        warnings.collect()
    }

    fn into_raw_descriptor(self) -> RawDescriptor<Self> {
        let name = |entry: Self| entry.name.unwrap_or_default();
        let limit = self.rate_limit.map(|limit| RawLimit {
            unit: limit.unit.unwrap_or_default(),
            requests_per_unit: limit.requests_per_unit.unwrap_or_default(),
            unlimited: limit.unlimited.unwrap_or_default(),
            policy: LimitPolicy {
                name: limit.name.unwrap_or_default(),
                replaced_limit_names: limit.replaces.into_iter().flatten().map(name).collect(),
                shadow_mode: self.shadow_mode.unwrap_or_default(),
                quota_mode: self.quota_mode.unwrap_or_default(),
                detailed_metric: self.detailed_metric.unwrap_or_default(),
                metadata: self.metadata.unwrap_or_default(),
                ..LimitPolicy::default()
            },
        });
        RawDescriptor {
            descriptor: Descriptor {
                key: self.key.unwrap_or_default(),
                value: self.value,
                share_threshold: self.share_threshold.unwrap_or_default(),
                value_to_metric: self.value_to_metric.unwrap_or_default(),
                policy: None,
            },
            limit,
            children: self.descriptors.unwrap_or_default(),
        }
    }
}

/// The maximum total size of a configuration directory, far above the 1 MiB of a ConfigMap.
pub(crate) const BYTES_MAX: usize = 64 << 20;
