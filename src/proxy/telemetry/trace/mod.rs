//! Records a span for each traced request, and exports it over OTLP.
//!
//! An untraced request costs only the sampling decision, and its `traceparent` (W3C Trace Context) is forwarded unchanged. A
//! dedicated thread exports spans, and drops them if it cannot keep up.
//!
//! - `transport`: the exporter's HTTP client.

mod transport;

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use opentelemetry::propagation::{Extractor, Injector, TextMapPropagator as _};
use opentelemetry::trace::{
    Span as _, SpanKind, Status, TraceContextExt as _, Tracer as _, TracerProvider as _,
};
use opentelemetry::{Context, Key, KeyValue};
use opentelemetry_otlp::{ExporterBuildError, SpanExporter, WithExportConfig as _, WithHttpConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{Sampler, SdkTracer, SdkTracerProvider, Span, SpanData};
use rand::Rng;
use weir_config::{Config, PathMatch, UrlScheme};

use super::access_log::RequestOutcome;

/// The maximum time to export the remaining spans at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Creates request spans, and exports them to a collector.
pub struct RequestTracer {
    provider: SdkTracerProvider,
    tracer: SdkTracer,
    sample_permille: u32,
}

impl RequestTracer {
    /// Starts the tracer in `config`. Returns `None` if tracing is disabled.
    ///
    /// # Errors
    /// The exporter cannot be built. The collector is not contacted yet.
    pub fn start(config: &Config) -> Result<Option<Self>, ExporterBuildError> {
        let Some(endpoint) = &config.tracing.endpoint else {
            return Ok(None);
        };
        let exporter = SpanExporter::builder()
            .with_http()
            .with_http_client(transport::OtlpHttpClient::new(&config.dns.servers))
            .with_endpoint(format!("{endpoint}/v1/traces"))
            .build()?;
        let attributes = [
            KeyValue::new("service.instance.id", config.node_id.to_string()),
            KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
        ];
        let resource = Resource::builder().with_service_name(service_name());
        let resource = resource.with_attributes(attributes).build();
        let is_failing = AtomicBool::new(false);
        let provider = SdkTracerProvider::builder()
            // Requests are sampled before their span is created.
            .with_sampler(Sampler::AlwaysOn)
            .with_batch_exporter(FailureLoggingExporter { exporter, is_failing })
            .with_resource(resource)
            .build();
        Ok(Some(Self {
            tracer: provider.tracer("weir"),
            provider,
            sample_permille: config.tracing.sample_permille,
        }))
    }

    /// Starts the span of a request, if the request is sampled. The sampling decision in the incoming trace context is honored
    /// only if `is_trusted` is true. This prevents arbitrary clients from forcing their requests to be traced.
    #[cold]
    pub(crate) fn start_span(
        &self,
        (method, headers): (&Method, &HeaderMap),
        is_trusted: bool,
        rng: &mut impl Rng,
    ) -> Option<Box<RequestSpan>> {
        let parent =
            TraceContextPropagator::new().extract_with_context(&Context::new(), &HeaderExtractor(headers));
        let incoming = parent.span().span_context().clone();
        let is_sampled = match is_trusted && incoming.is_valid() {
            true => incoming.is_sampled(),
            false => rng.random_range(0..1000) < self.sample_permille,
        };
        is_sampled.then(|| {
            let builder = self.tracer.span_builder("request").with_kind(SpanKind::Server);
            Box::new(RequestSpan {
                span: self.tracer.build_with_context(builder, &parent),
                method: method_label(method),
            })
        })
    }

    /// Exports the queued spans and shuts the exporter down. Blocks for a bounded time.
    pub(crate) fn shutdown(&self) {
        if let Err(error) = self.provider.shutdown_with_timeout(SHUTDOWN_TIMEOUT) {
            weir_telemetry::log::warn!(%error, "failed to export the remaining spans at shutdown");
        }
    }
}

/// The name in `OTEL_SERVICE_NAME` or `OTEL_RESOURCE_ATTRIBUTES`, or else `weir`.
fn service_name() -> String {
    let resource = Resource::builder().build();
    let name = resource.get(&Key::from_static_str("service.name"));
    // The SDK's default, which the OpenTelemetry specification prescribes.
    let name = name.filter(|name| !name.as_str().starts_with("unknown_service"));
    name.map_or_else(|| "weir".to_owned(), |name| name.to_string())
}

/// A span exporter that logs when exports start to fail, and when they recover.
#[derive(Debug)]
struct FailureLoggingExporter {
    exporter: SpanExporter,
    is_failing: AtomicBool,
}

impl opentelemetry_sdk::trace::SpanExporter for FailureLoggingExporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let outcome = self.exporter.export(batch).await;
        match (self.is_failing.swap(outcome.is_err(), Relaxed), &outcome) {
            (false, Err(error)) => {
                weir_telemetry::log::warn!(%error, "failed to export spans to `tracing.endpoint`; dropping spans");
            }
            (true, Ok(())) => weir_telemetry::log::info!("span export recovered"),
            _ => {}
        }
        outcome
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.exporter.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.exporter.set_resource(resource);
    }
}

/// The span of one request, from its headers to the response headers.
pub(crate) struct RequestSpan {
    span: Span,
    method: &'static str,
}

impl RequestSpan {
    /// Records the scheme that the client used. The rest of the URL is left out, because it can hold credentials.
    #[cold]
    pub(crate) fn set_scheme(&mut self, scheme: UrlScheme) {
        self.span
            .set_attribute(KeyValue::new("url.scheme", scheme.as_str()));
    }

    /// Records the path condition of the matched route.
    #[cold]
    pub(crate) fn set_route(&mut self, condition: &PathMatch) {
        let template = match condition {
            PathMatch::Exact(path) | PathMatch::Prefix(path) | PathMatch::Start(path) => path,
            PathMatch::Regex(pattern) => pattern.as_str(),
        };
        self.span
            .set_attribute(KeyValue::new("http.route", template.to_owned()));
    }

    /// Injects the trace context into `headers`, so that the upstream's spans become children of this one.
    pub(crate) fn inject_trace_context(&self, headers: &mut HeaderMap) {
        let context = Context::new().with_remote_span_context(self.span.span_context().clone());
        TraceContextPropagator::new().inject_context(&context, &mut HeaderInjector(headers));
    }

    /// Records the outcome of the request, and ends the span.
    pub(crate) fn end(mut self, outcome: &RequestOutcome) {
        let status = outcome.status;
        let route = outcome.route.as_deref().unwrap_or("(no route)");
        self.span.update_name(format!("{} {route}", self.method));
        let text = |name: &'static str, value: Option<&str>| {
            value.map(|value| KeyValue::new(name, value.to_owned()))
        };
        let (limit, denial) = outcome.decision();
        let counted = outcome.rate_limit_identity.as_ref();
        let code = i64::from(status.as_u16());
        let attributes = [
            Some(KeyValue::new("http.request.method", self.method)),
            Some(KeyValue::new("http.response.status_code", code)),
            text("weir.request_id", outcome.request_id.to_str().ok()),
            text("weir.route", outcome.route.as_deref()),
            text("weir.upstream", outcome.upstream.as_deref()),
            text("weir.consumer", outcome.consumer.as_deref()),
            text("weir.limit", limit),
            text("weir.limit.rule", counted.map(|counted| counted.rule.as_str())),
            text("weir.limit.counted", counted.map(|it| it.value.as_str())),
            text("weir.limit.window", denial.and_then(|it| it.window.as_deref())),
            text("weir.limit.reason", denial.map(|denial| denial.reason)),
            text("weir.refusal", outcome.rejection_reason.as_deref()),
        ];
        self.span.set_attributes(attributes.into_iter().flatten());
        if status >= StatusCode::INTERNAL_SERVER_ERROR {
            let reason = outcome.rejection_reason.clone().unwrap_or_default();
            self.span.set_status(Status::error(reason));
        }
        self.span.end();
    }
}

/// Returns the name of a known HTTP method, or `_OTHER`. This bounds the number of values that a collector stores, because
/// clients can invent methods.
fn method_label(method: &Method) -> &'static str {
    const KNOWN: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];
    KNOWN.into_iter().find(|it| method == it).unwrap_or("_OTHER")
}

struct HeaderExtractor<'h>(&'h HeaderMap);

impl Extractor for HeaderExtractor<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key)?.to_str().ok()
    }

    fn keys(&self) -> Vec<&str> {
        self.0.keys().map(HeaderName::as_str).collect()
    }
}

struct HeaderInjector<'h>(&'h mut HeaderMap);

impl Injector for HeaderInjector<'_> {
    fn set(&mut self, key: &str, value: String) {
        // Skips an empty `tracestate`.
        if value.is_empty() {
            return;
        }
        if let (Ok(name), Ok(value)) = (
            HeaderName::try_from(key),
            HeaderValue::try_from(value.into_bytes()),
        ) {
            self.0.insert(name, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Read as _, Write as _};
    use std::net::TcpListener;

    use rand::SeedableRng as _;
    use rand::rngs::SmallRng;

    use super::*;
    use crate::telemetry::access_log::{Denial, LimitDecision, RateLimitIdentity};

    const TRACEPARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331";

    fn start_tracer(port: u16, sample: &str) -> RequestTracer {
        let yaml = format!(
            "node_id: a\nupstreams: [{{name: u, targets: ['http://h']}}]\n\
             tracing: {{endpoint: 'http://127.0.0.1:{port}', sample: {sample}}}\n"
        );
        let config = Config::from_yaml("w.yaml", &yaml).unwrap();
        RequestTracer::start(&config).unwrap().unwrap()
    }

    fn traceparent_headers(traceparent: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert("traceparent", traceparent.parse().unwrap());
        headers
    }

    #[test]
    fn only_a_trusted_proxy_says_which_of_its_requests_are_traced() {
        let rng = &mut SmallRng::seed_from_u64(0);
        for (sample, flag, is_trusted, expected) in [
            ("0", "01", true, true),
            ("1", "00", true, false),
            ("0", "01", false, false),
            ("1", "00", false, true),
        ] {
            let tracer = start_tracer(9, sample);
            let headers = traceparent_headers(&format!("{TRACEPARENT}-{flag}"));
            let span = tracer.start_span((&Method::GET, &headers), is_trusted, rng);
            assert_eq!(span.is_some(), expected, "{sample} {flag} {is_trusted}");
        }
        let nonsense = traceparent_headers("00-0-0-zz");
        assert!(
            start_tracer(9, "1")
                .start_span((&Method::GET, &nonsense), true, rng)
                .is_some()
        );
    }

    #[test]
    fn a_span_goes_on_below_that_of_the_client_and_tells_the_collector_what_was_decided() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let tracer = start_tracer(listener.local_addr().unwrap().port(), "1");
        let collector = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut reader = BufReader::new(stream.try_clone().unwrap());
            let mut length = 0;
            for line in reader
                .by_ref()
                .lines()
                .map(Result::unwrap)
                .take_while(|line| !line.is_empty())
            {
                if let Some(value) = line.to_lowercase().strip_prefix("content-length: ") {
                    length = value.parse().unwrap();
                }
            }
            let mut body = vec![0; length];
            reader.read_exact(&mut body).unwrap();
            stream
                .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
                .unwrap();
            String::from_utf8_lossy(&body).into_owned()
        });
        let mut headers = traceparent_headers(&format!("{TRACEPARENT}-01"));
        let method = Method::from_bytes(b"BREW").unwrap();
        let mut span = tracer
            .start_span((&method, &headers), false, &mut SmallRng::seed_from_u64(0))
            .unwrap();
        span.set_scheme(UrlScheme::Https);
        span.set_route(&PathMatch::Prefix("/api".to_owned()));
        span.inject_trace_context(&mut headers);
        let passed = headers["traceparent"].to_str().unwrap();
        assert!(
            passed.starts_with(&TRACEPARENT[..36]) && !passed.starts_with(TRACEPARENT),
            "{passed}"
        );
        assert!(!headers.contains_key("tracestate"));
        span.end(&RequestOutcome {
            request_id: HeaderValue::from_static("id7"),
            status: StatusCode::TOO_MANY_REQUESTS,
            consumer: None,
            route: Some("api".to_owned()),
            upstream: None,
            upstream_time: None,
            limit_decision: Some(LimitDecision::Denied(Denial {
                rule: "per-client".to_owned(),
                window: Some("minute".to_owned()),
                reason: "limit",
            })),
            rate_limit_identity: Some(
                RateLimitIdentity {
                    rule: "per-client".to_owned(),
                    value: "192.0.2.7".to_owned(),
                }
                .into(),
            ),
            costs_by_rule: Vec::new(),
            usage: None,
            denying_shadow_rules: Vec::new(),
            rejection_reason: None,
            jwt_rejection_reason: None,
        });
        tracer.shutdown();
        let told = collector.join().unwrap();
        for part in ["_OTHER api", "denied", "per-client", "192.0.2.7", "minute", "id7"] {
            assert!(told.contains(part), "{part} is not in {told}");
        }
        for (key, value) in [("url.scheme", "https"), ("http.route", "/api")] {
            // Protobuf puts two tags and two lengths between a key and its value.
            let encoded = &told.split_once(key).expect(key).1[4..];
            assert_eq!(encoded.get(..value.len()), Some(value), "{key}");
        }
    }
}
