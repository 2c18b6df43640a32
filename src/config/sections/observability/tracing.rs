//! The section `tracing`: where traces of requests go.

use serde_json::json;

use crate::model::observability::TracingConfig;
use crate::schema::forms::COLLECTOR;
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::Values::{Share, Text};
use crate::schema::values::share;
use crate::sections::syntax::target;
use crate::text::scalars::{Wrong, shown, wrong};

static ENDPOINT: Setting<String> = key("endpoint", Text(&COLLECTOR))
    .means(
        "[OpenTelemetry](monitoring.md#opentelemetry-tracing) collector (OTLP/HTTP), such as \
         `http://127.0.0.1:4318`.",
    )
    .or_else("disabled")
    .value(|config| json!(config.tracing.endpoint))
    .read_by(collector);

static SAMPLE: Setting<u32> = key("sample", Share(0, 1000))
    .means("Sampling ratio. A trusted proxy's sampling decision takes precedence.")
    .or("0.01")
    .value(|config| share(config.tracing.sample_permille).into())
    .typed();

pub(crate) static TRACING: Settings = section("tracing", &[ENDPOINT.key, SAMPLE.key]);

/// Reads the section.
pub(crate) fn read(root: &mut Section<'_>) -> TracingConfig {
    let mut section = root.section("tracing");
    let config = TracingConfig {
        endpoint: section.optional(&ENDPOINT),
        sample_permille: section.read(&SAMPLE),
    };
    section.finish();
    config
}

fn collector(text: &str) -> Result<String, Wrong> {
    if target(text)?.tls {
        let problem = format!("cannot export spans to `{}`: TLS is not supported", shown(text));
        return wrong(
            problem,
            "export to a local OpenTelemetry collector over `http://`",
        );
    }
    Ok(text.trim_end_matches('/').to_owned())
}

impl Default for TracingConfig {
    fn default() -> Self {
        Self {
            endpoint: None,
            sample_permille: SAMPLE.default(),
        }
    }
}
