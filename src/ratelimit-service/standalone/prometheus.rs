//! Exposes the statistics to Prometheus, under the names that a statsd_exporter mapping gives them. Does no I/O.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::time::Duration;

use regex::bytes::{Captures, Regex, RegexBuilder};
use serde::Deserialize;

use super::config::yaml;
use crate::envoy_stats::{LIMIT_STAT_NAMES, RESPONSE_TIME_STAT};

/// The default histogram buckets of Prometheus clients.
const HISTOGRAM_BUCKETS_SECONDS: [f64; 11] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];
const MAPPINGS_MAX: usize = 1_000;

/// Translates statsd names to Prometheus names and labels.
pub(crate) struct MetricMapper(Vec<(Regex, Mapping)>);

#[derive(Default, Deserialize)]
#[serde(default)]
struct MapperFile {
    defaults: Mapping,
    mappings: Vec<Mapping>,
}

/// The supported keys of a mapping; others are ignored.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Mapping {
    r#match: String,
    match_type: Option<String>,
    match_metric_type: Option<String>,
    action: Option<String>,
    name: String,
    labels: BTreeMap<String, String>,
    scale: Option<f64>,
}

/// A metric name, and its labels as `a="b",c="d"`.
struct Series {
    name: String,
    labels: String,
    scale: f64,
}

impl MetricMapper {
    /// Returns the default mapping of envoyproxy/ratelimit (src/stats/prom/default_mapper.yaml).
    pub(crate) fn envoy_default(in_milliseconds: bool) -> Self {
        let label = |(name, group): (&&str, i32)| ((*name).to_owned(), format!("${group}"));
        let mapping = |pattern: &str, name: &str, labels: &[&str]| Mapping {
            r#match: pattern.to_owned(),
            name: format!("ratelimit_service_{name}"),
            labels: labels.iter().zip(1..).map(label).collect(),
            ..Mapping::default()
        };
        let errors = "ratelimit.service.call.should_rate_limit.*";
        let method_mapping =
            |stat: &str, name: &str| mapping(&format!("ratelimit_server.*.{stat}"), name, &["grpc_method"]);
        let mut mappings = vec![
            mapping(errors, "should_rate_limit_error", &["err_type"]),
            method_mapping("total_requests", "total_requests"),
            Mapping {
                scale: (!in_milliseconds).then_some(0.001),
                ..method_mapping("response_time", "response_time_seconds")
            },
        ];
        let stats = LIMIT_STAT_NAMES.into_iter();
        for stat in stats.filter(|stat| *stat != "domain_not_found") {
            let name = format!("rate_limit_{stat}");
            let flat = format!("ratelimit.service.rate_limit.*.*.{stat}");
            mappings.push(mapping(&flat, &name, &["domain", "key1"]));
            let nested =
                format!(r"^ratelimit\.service\.rate_limit\.([^.]*)\.([^.]*)\.([^.]*)(\..*)?\.{stat}$");
            mappings.push(Mapping {
                match_type: Some("regex".to_owned()),
                ..mapping(&nested, &name, &["domain", "key1", "key2"])
            });
        }
        let defaults = Mapping::default();
        Self::compile(MapperFile { defaults, mappings }).expect("the standard patterns are valid")
    }

    /// Reads a statsd_exporter mapping file.
    pub(crate) fn from_yaml(text: &str) -> Result<Self, String> {
        Self::compile(yaml::parse(text)?.into_iter().next().unwrap_or_default())
    }

    fn compile(file: MapperFile) -> Result<Self, String> {
        if file.mappings.len() > MAPPINGS_MAX {
            return Err(format!("more than {MAPPINGS_MAX} mappings"));
        }
        let is_regex = |mapping: &Mapping| {
            let default = file.defaults.match_type.as_deref();
            mapping.match_type.as_deref().or(default) == Some("regex")
        };
        let mut mappings = file.mappings;
        // Globs are tried before regular expressions.
        mappings.sort_by_key(is_regex);
        let compile = |mapping: Mapping| {
            let pattern = match is_regex(&mapping) {
                true => mapping.r#match.clone(),
                false => format!("^{}$", regex::escape(&mapping.r#match).replace(r"\*", "([^.]*)")),
            };
            let regex = RegexBuilder::new(&pattern).unicode(false).build();
            Ok((regex.map_err(|error| error.to_string())?, mapping))
        };
        let compiled: Result<_, _> = mappings.into_iter().map(compile).collect();
        compiled.map(Self)
    }

    /// Maps a statsd name to its Prometheus series. Returns `None` if the mapping drops the statistic.
    fn map(&self, statistic: &str, types: &[&str]) -> Option<Series> {
        let has_type = |mapping: &Mapping| {
            let kind = mapping.match_metric_type.as_deref();
            kind.is_none_or(|kind| types.contains(&kind))
        };
        let mut mappings = self.0.iter().filter(|(_, mapping)| has_type(mapping));
        let found =
            mappings.find_map(|(regex, mapping)| Some((regex.captures(statistic.as_bytes())?, mapping)));
        let Some((groups, mapping)) = found else {
            return Some(Series {
                name: sanitize_metric_name(statistic),
                labels: String::new(),
                scale: 1.0,
            });
        };
        let label = |(name, template): (&String, &String)| {
            let value = expand_template(&groups, template).replace('\\', r"\\");
            let value = value.replace('"', "\\\"").replace('\n', r"\n");
            format!("{}=\"{value}\"", sanitize_metric_name(name))
        };
        (mapping.action.as_deref() != Some("drop")).then(|| Series {
            name: sanitize_metric_name(&expand_template(&groups, &mapping.name)),
            labels: mapping.labels.iter().map(label).collect::<Vec<_>>().join(","),
            scale: mapping.scale.unwrap_or(1.0),
        })
    }

    /// Writes `counters` in the Prometheus text format.
    pub(crate) fn write_counters(&self, page: &mut String, counters: &[(String, u64)]) -> fmt::Result {
        let mut metrics: BTreeMap<String, BTreeMap<String, f64>> = BTreeMap::new();
        for (statistic, count) in counters {
            if let Some(Series { name, labels, scale }) = self.map(statistic, &["counter"]) {
                *metrics.entry(name).or_default().entry(labels).or_default() += *count as f64 * scale;
            }
        }
        for (name, series) in metrics {
            writeln!(page, "# TYPE {name} counter")?;
            for (labels, value) in series {
                writeln!(page, "{name}{} {value}", wrap_in_braces(&labels))?;
            }
        }
        Ok(())
    }

    /// Writes the response time histogram. `counts[n]` is the number of calls that took `n` milliseconds.
    pub(crate) fn write_response_times(
        &self,
        page: &mut String,
        counts: &[u64],
        total: Duration,
    ) -> fmt::Result {
        let Some(Series { name, labels, scale }) = self.map(RESPONSE_TIME_STAT, &["timer", "observer"])
        else {
            return Ok(());
        };
        let comma = if labels.is_empty() { "" } else { "," };
        writeln!(page, "# TYPE {name} histogram")?;
        for bound in HISTOGRAM_BUCKETS_SECONDS {
            let by_millis = counts.iter().enumerate();
            let within = by_millis.filter(|(millis, _)| *millis as f64 * scale <= bound);
            let calls: u64 = within.map(|(_, count)| count).sum();
            writeln!(page, "{name}_bucket{{{labels}{comma}le=\"{bound}\"}} {calls}")?;
        }
        let calls: u64 = counts.iter().sum();
        writeln!(page, "{name}_bucket{{{labels}{comma}le=\"+Inf\"}} {calls}")?;
        let (labels, sum) = (wrap_in_braces(&labels), total.as_secs_f64() * 1000.0 * scale);
        writeln!(page, "{name}_sum{labels} {sum}")?;
        writeln!(page, "{name}_count{labels} {calls}")
    }
}

fn wrap_in_braces(labels: &str) -> String {
    match labels {
        "" => String::new(),
        _ => format!("{{{labels}}}"),
    }
}

/// Replaces references such as `$1` and `${1}` in `template` with the captured `groups`.
fn expand_template(groups: &Captures<'_>, template: &str) -> String {
    let mut text = Vec::new();
    groups.expand(template.as_bytes(), &mut text);
    String::from_utf8_lossy(&text).into_owned()
}

fn sanitize_metric_name(text: &str) -> String {
    let name = text.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let is_valid = name.starts_with(|c: char| !c.is_ascii_digit());
    if is_valid { name } else { format!("_{name}") }
}
