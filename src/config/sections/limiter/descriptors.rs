//! Reads the domains of the rate limit service and their descriptor trees.

use std::collections::HashMap;
use std::fmt::Write as _;

use serde_json::{Value, json};
use weir_rules::{CountBy, Limit, Period, Rule, SyncMode, WindowLimit};

use super::ratelimit as keys;
use crate::Config;
use crate::diagnostics::error::{ErrorCollector, Location, did_you_mean_or};
use crate::model::ratelimit::{DescriptorConfig, DescriptorLimit, DescriptorOptions, DomainConfig};
use crate::model::replication::BoundedConfig;
use crate::schema::section_reader::{Section, Spanned};
use crate::sections::rules::bounded_mode::check_long_windows as check_bounded;
use crate::sections::rules::windows::check_windows;
use crate::sections::syntax::{parse_sync_mode, parse_window_limit};
use crate::text::format::format_period;
use crate::text::scalars::{BadValue, fail, sanitize_for_message};

/// The maximum length of a domain, key or value in bytes. These become part of rule names, which operators read.
const DESCRIPTOR_TEXT_BYTES_MAX: usize = 256;

/// The length of Envoy's `week` unit, which is a fixed period of seven days.
const WEEK_MILLIS: u64 = 7 * 24 * 3600 * 1000;

impl DescriptorConfig {
    fn to_json(&self) -> Value {
        let mut json = json!({
            "key": self.key,
            "value": self.value,
            "shadow_mode": self.shadow,
            "quota_mode": self.options.quota_mode,
            "share_threshold": self.options.share_threshold,
            "descriptors": self.descriptors.iter().map(Self::to_json).collect::<Value>(),
        });
        match &self.limit {
            DescriptorLimit::None => {}
            DescriptorLimit::Unlimited => json["rate_limit"] = json!({ "unlimited": true }),
            DescriptorLimit::Nothing { period, name } => {
                json["rate_limit"] =
                    json!({ "unit": format_time_unit(*period), "requests_per_unit": 0, "name": name });
            }
            DescriptorLimit::Rule { rule, name } if !self.options.replaces.is_empty() => {
                // `replaces` can only be set in `rate_limit`, which defines exactly one window.
                json["rate_limit"] = json!({
                    "unit": rule.windows.first().map(|window| format_time_unit(window.period)),
                    "requests_per_unit": rule.windows.first().map(|window| window.limit.hits()),
                    "name": name,
                });
                json["mode"] = json!(rule.mode);
            }
            DescriptorLimit::Rule { rule, name } => {
                json["windows"] = rule.windows.iter().map(ToString::to_string).collect::<Value>();
                json["mode"] = json!(rule.mode);
                json["name"] = json!(name);
            }
        }
        if !self.options.replaces.is_empty() {
            let replaces = self.options.replaces.iter().map(|name| json!({ "name": name }));
            json["rate_limit"]["replaces"] = replaces.collect();
        }
        json
    }
}

impl DomainConfig {
    /// Escapes a domain, key or value for use in a rule name.
    #[doc(hidden)]
    #[must_use]
    pub fn escape(text: &str) -> String {
        percent_encode(text)
    }

    /// Serializes the domain in the format of the file.
    pub(crate) fn to_json(&self) -> Value {
        json!({
            "domain": self.name,
            "descriptors": self.descriptors.iter().map(DescriptorConfig::to_json).collect::<Value>(),
        })
    }
}

impl Config {
    /// The name prefix of the hidden rules of [`Config::limiter_rules`]. No configured rule can have such a name.
    #[doc(hidden)]
    pub const REQUEST_LIMIT_PREFIX: &str = "(request)/";

    /// The periods whose hidden rules always exist: Envoy's units, and others that applications often use. The limiter adds
    /// rules for further periods on demand.
    pub const REQUEST_LIMIT_PERIODS: [&str; 16] = [
        "second", "10s", "30s", "minute", "5m", "10m", "15m", "30m", "hour", "12h", "day", "7d", "30d",
        "month", "365d", "year",
    ];
}

/// Reads all domains.
pub(crate) fn read_domains(
    section: &mut Section<'_>,
    modes: (SyncMode, &BoundedConfig),
    report: &ErrorCollector,
) -> Vec<DomainConfig> {
    let mut names = HashMap::new();
    let mut domains = Vec::new();
    for mut section in section.sections("domains") {
        section.require("domain", "set it to the domain that callers send");
        let name = section.value("domain", parse_descriptor_text);
        let path = name.as_ref().map(|name| percent_encode(&name.value));
        if let Some(name) = &name {
            check_unique(&mut names, name.value.clone(), &name.at, "domain", report);
        }
        let reader = DescriptorReader {
            sync_settings: modes,
            errors: report,
        };
        let descriptors = reader.read_children(&mut section, &path.unwrap_or_default());
        section.finish();
        domains.extend(name.map(|name| DomainConfig {
            name: name.value,
            descriptors,
        }));
    }
    domains
}

struct DescriptorReader<'r> {
    sync_settings: (SyncMode, &'r BoundedConfig),
    errors: &'r ErrorCollector,
}

impl DescriptorReader<'_> {
    /// Reads the child descriptors of `section`. The nesting depth of a file is limited, which bounds the recursion.
    fn read_children(&self, section: &mut Section<'_>, path: &str) -> Vec<DescriptorConfig> {
        let mut known = HashMap::new();
        let mut level = Vec::new();
        for section in section.sections("descriptors") {
            let at = section.at.clone();
            let Some(descriptor) = self.read_descriptor(section, path) else {
                continue;
            };
            let entry = (descriptor.key.clone(), descriptor.value.clone());
            check_unique(&mut known, entry, &at, "descriptor", self.errors);
            level.push(descriptor);
        }
        level
    }

    fn read_descriptor(&self, mut section: Section<'_>, path: &str) -> Option<DescriptorConfig> {
        section.require("key", "set the descriptor entry key, such as `remote_address`");
        let key = section.value("key", parse_descriptor_text);
        let value = section.optional_value("value", parse_descriptor_text);
        let path = key.as_ref().map_or(path.to_owned(), |key| {
            let encoded = value.as_deref().map(percent_encode);
            let value = encoded.map_or(String::new(), |value| format!("={value}"));
            format!("{path}/{}{value}", percent_encode(&key.value))
        });
        let mut replaces = Vec::new();
        let limit = self.read_limit(&mut section, &path, &mut replaces);
        let shadow = section.read(&keys::SHADOW_MODE);
        let options = DescriptorOptions {
            quota_mode: section.read(&keys::QUOTA_MODE),
            share_threshold: section.read(&keys::SHARE_THRESHOLD),
            replaces,
        };
        if options.share_threshold && !path.rsplit('/').next().is_some_and(|last| last.contains('*')) {
            // Report the error at the descriptor's value, because the wildcard is missing there.
            let problem = "`share_threshold` requires a value with `*`";
            let remedy = "add a wildcard, or remove `share_threshold`";
            section.reject("value", problem, remedy);
        }
        // These keys only affect the metrics of envoyproxy/ratelimit.
        section.allow_key("detailed_metric");
        section.allow_key("value_to_metric");
        section.allow_key("metadata");
        let descriptors = self.read_children(&mut section, &path);
        section.finish();
        Some(DescriptorConfig {
            key: key?.value,
            value,
            limit: limit?,
            shadow,
            descriptors,
            options,
        })
    }

    /// Reads the limit of a descriptor: either `windows`, as in rules, or `rate_limit`.
    fn read_limit(
        &self,
        section: &mut Section<'_>,
        path: &str,
        replaces: &mut Vec<String>,
    ) -> Option<DescriptorLimit> {
        let at = section.at.clone();
        let windows = section.values("windows", parse_window_limit);
        let mode = section.value("mode", parse_sync_mode);
        let name = section.optional_value("name", parse_descriptor_text);
        let rate_limit = section.has("rate_limit").then(|| section.section("rate_limit"));
        section.allow_key("rate_limit");
        let has_windows = section.has("windows");
        let mode_value = mode.as_ref().map(|found| found.value);
        let limit = match (has_windows, rate_limit) {
            (true, Some(rate_limit)) => {
                let problem = "`windows` and `rate_limit` are mutually exclusive";
                self.errors.error(&rate_limit.at, problem, "remove one of them");
                return None;
            }
            (true, None) => {
                section.require_elements("windows", "add at least one window, such as `5/minute`");
                let windows = windows?;
                check_windows(&windows, self.errors);
                let windows: Vec<_> = windows.value;
                (!windows.is_empty()).then(|| self.build_rule(path, &windows, mode_value, name))?
            }
            (false, Some(rate_limit)) => {
                self.read_rate_limit(rate_limit, path, mode_value, name, replaces)?
            }
            (false, None) => DescriptorLimit::None,
        };
        if let (Some(mode), false) = (&mode, matches!(limit, DescriptorLimit::Rule { .. })) {
            let problem = format!("`mode` has no effect because {} has no limit", at.path);
            self.errors
                .error(&mode.at, problem, "add a limit, such as `windows: [5/minute]`");
        }
        Some(limit)
    }

    fn read_rate_limit(
        &self,
        mut section: Section<'_>,
        path: &str,
        mode: Option<SyncMode>,
        name: Option<String>,
        replaces: &mut Vec<String>,
    ) -> Option<DescriptorLimit> {
        let unlimited = section.read_optional_spanned(&keys::UNLIMITED);
        let unit = section.value("unit", parse_time_unit);
        let requests = section.read_optional_spanned(&keys::REQUESTS_PER_UNIT);
        let own_name = section.optional_value("name", parse_descriptor_text);
        let name = own_name.or(name);
        *replaces = self.read_replaced_limit_names(&mut section, name.as_deref());
        if unlimited.is_some_and(|found| found.value) {
            for key in ["unit", "requests_per_unit"] {
                if section.has(key) {
                    let problem = "cannot be combined with `unlimited`";
                    section.reject(key, problem, "remove this key or `unlimited`");
                }
            }
            section.finish();
            return Some(DescriptorLimit::Unlimited);
        }
        section.require("unit", "set a unit, such as `minute`");
        section.require("requests_per_unit", "set it to an integer");
        let at = section.at.clone();
        section.finish();
        let (period, requests) = (unit?.value, requests?.value);
        let Some(limit) = Limit::try_new(requests) else {
            return Some(DescriptorLimit::Nothing { period, name });
        };
        let value = WindowLimit { limit, period };
        Some(self.build_rule(path, &[Spanned { value, at }], mode, name))
    }

    fn read_replaced_limit_names(&self, rate_limit: &mut Section<'_>, own_name: Option<&str>) -> Vec<String> {
        let mut names = Vec::new();
        for mut section in rate_limit.sections("replaces") {
            section.require("name", "set it to the name of another limit");
            match section.value("name", parse_descriptor_text) {
                Some(found) if Some(found.value.as_str()) == own_name => {
                    self.errors
                        .error(&found.at, "a limit cannot replace itself", "remove this entry");
                }
                found => names.extend(found.map(|found| found.value)),
            }
            section.finish();
        }
        names
    }

    fn build_rule(
        &self,
        path: &str,
        windows: &[Spanned<WindowLimit>],
        mode: Option<SyncMode>,
        name: Option<String>,
    ) -> DescriptorLimit {
        let (cluster_mode, bounded) = self.sync_settings;
        check_bounded(mode.unwrap_or(cluster_mode), windows, bounded, self.errors);
        let mut rule = Rule::new(path, windows.iter().map(|found| found.value));
        rule.count_by = CountBy::Descriptor;
        rule.mode = mode;
        let rule = Box::new(rule);
        DescriptorLimit::Rule { rule, name }
    }
}

/// Adds `key` to `known`, or reports it as a duplicate.
fn check_unique<K: std::hash::Hash + Eq>(
    known: &mut HashMap<K, Location>,
    key: K,
    at: &Location,
    kind: &str,
    report: &ErrorCollector,
) {
    if let Some(first) = known.get(&key) {
        let Location { path, origin } = first;
        let problem = format!("duplicate {kind}, first defined by {path} at {origin}");
        report.error(at, problem, "remove one of them");
    } else {
        known.insert(key, at.clone());
    }
}

/// Parses a domain, key, value or name.
fn parse_descriptor_text(text: &str) -> Result<String, BadValue> {
    if (1..=DESCRIPTOR_TEXT_BYTES_MAX).contains(&text.len()) && !text.chars().any(char::is_control) {
        Ok(text.to_owned())
    } else {
        let shown = sanitize_for_message(text);
        let problem = format!("`{shown}` is empty, too long or contains control characters");
        let remedy = format!("use 1 to {DESCRIPTOR_TEXT_BYTES_MAX} bytes without control characters");
        fail(problem, remedy)
    }
}

/// Parses a unit of time, ignoring case.
fn parse_time_unit(text: &str) -> Result<Period, BadValue> {
    const UNITS: [&str; 7] = ["second", "minute", "hour", "day", "week", "month", "year"];
    let lower = text.to_ascii_lowercase();
    if !UNITS.contains(&lower.as_str()) {
        let remedy = did_you_mean_or(&lower, &UNITS, &format!("use {}", UNITS.join(", ")));
        return fail(format!("unknown unit `{}`", sanitize_for_message(text)), remedy);
    }
    let period = if lower == "week" { "7d" } else { lower.as_str() };
    let parsed = period.parse::<Period>();
    parsed.or_else(|error| fail(error.to_string(), ""))
}

fn format_time_unit(period: Period) -> String {
    match period {
        Period::Every(millis) if millis.get() == WEEK_MILLIS => "week".to_owned(),
        other => format_period(other),
    }
}

/// Percent-encodes the characters of `text` that separate the parts of a rule name or make it hard to read.
fn percent_encode(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.:*@".contains(&byte) {
            escaped.push(char::from(byte));
        } else {
            write!(escaped, "%{byte:02X}").expect("a String takes every text");
        }
    }
    escaped
}
