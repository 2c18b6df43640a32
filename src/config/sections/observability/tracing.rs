//! The section `tracing`: the export of request traces.

use serde_json::json;

use crate::model::observability::TracingConfig;
use crate::schema::forms::COLLECTOR_URL;
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{Fraction, Text};
use crate::schema::values::fraction;
use crate::sections::syntax::parse_target;
use crate::text::scalars::{BadValue, fail, sanitize_for_message};

static ENDPOINT: Setting<String> = key("endpoint", Text(&COLLECTOR_URL))
    .doc(
        "[OpenTelemetry](monitoring.md#opentelemetry-tracing) collector (OTLP/HTTP), such as \
         `http://127.0.0.1:4318`.",
    )
    .default_doc("disabled")
    .to_json(|config| json!(config.tracing.endpoint))
    .parse_with(parse_collector_url);

static SAMPLE_RATE: Setting<u32> = key("sample", Fraction(0, 1000))
    .doc("Sampling ratio. A trusted proxy's sampling decision takes precedence.")
    .default("0.01")
    .to_json(|config| fraction(config.tracing.sample_permille).into())
    .into_typed_setting();

pub(crate) static TRACING: Settings = section("tracing", &[ENDPOINT.key, SAMPLE_RATE.key]);

/// Reads the section `tracing`.
pub(crate) fn read(root: &mut Section<'_>) -> TracingConfig {
    let mut section = root.section("tracing");
    let config = TracingConfig {
        endpoint: section.read_optional(&ENDPOINT),
        sample_permille: section.read(&SAMPLE_RATE),
    };
    section.finish();
    config
}

fn parse_collector_url(text: &str) -> Result<String, BadValue> {
    if parse_target(text)?.tls {
        let shown = sanitize_for_message(text);
        let problem = format!("cannot export spans to `{shown}`: TLS is not supported");
        let remedy = "export to a local OpenTelemetry collector over `http://`";
        return fail(problem, remedy);
    }
    Ok(text.trim_end_matches('/').to_owned())
}

impl Default for TracingConfig {
    fn default() -> Self {
        Self {
            endpoint: None,
            sample_permille: SAMPLE_RATE.default(),
        }
    }
}
