//! The access log: one line for each request, written by a dedicated thread.
//!
//! The worker formats the line after the response, and never waits for a disk or a pipe. If the writer cannot keep up, lines
//! are dropped and counted.
//!
//! - `format`: the JSON and text formats.
//! - `file`: opens the file.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

mod file;
mod format;

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use http::header::{self, HeaderValue};
use http::uri::PathAndQuery;
use http::{Method, Request, StatusCode, Version};
use rand::Rng;
use weir_config::{AccessLogConfig, AccessLogFormat, AccessLogPath};
use weir_core::LlmTokens;
use weir_telemetry::output::{self, OutputOptions, QueuedOutput};

use format::{LogLine, TextBuffers, truncate_utf8};

/// The options of the log writer. The writer pauses between writes, which saves a wake-up and a system call for most lines.
pub(crate) const OUTPUT_OPTIONS: OutputOptions = OutputOptions {
    idle_pause: Duration::from_millis(10),
    ..OutputOptions::new("the access log")
};

/// The maximum logged length of an HTTP method, in bytes. It is twice the length of the longest methods in use.
const METHOD_BYTES_MAX: usize = 32;

/// An open access log. Dropping it does not block, and queued lines are still written. A worker may drop it, when its last
/// request from before a reload ends.
pub struct AccessLog {
    format: AccessLogFormat,
    sample_permille: u32,
    text_field_bytes_max: usize,
    /// The writer, which survives reloads that keep the path.
    output: Arc<QueuedOutput>,
}

impl AccessLog {
    /// Opens the log in `config`. Returns `None` if access logging is disabled.
    ///
    /// # Errors
    /// The file cannot be opened for appending, or the writer thread cannot be started.
    pub fn open(config: &AccessLogConfig) -> io::Result<Option<Self>> {
        let Some(format) = config.format else {
            return Ok(None);
        };
        let output = match config.path.clone() {
            AccessLogPath::Stdout => QueuedOutput::start(OUTPUT_OPTIONS, output::duplicate_stdout()?),
            AccessLogPath::Stderr => QueuedOutput::start(OUTPUT_OPTIONS, io::stderr()),
            AccessLogPath::File(path) => {
                let opened = file::open(&path)?;
                QueuedOutput::start_reopenable(OUTPUT_OPTIONS, opened, move || Some(file::open(&path)))
            }
        };
        Ok(Some(Self::new(Arc::new(output?), format, config)))
    }

    /// Checks that the log in `config` can be opened, without side effects.
    ///
    /// # Errors
    /// The log file cannot be opened.
    pub fn check(config: &AccessLogConfig) -> io::Result<()> {
        match &config.path {
            AccessLogPath::File(path) if config.format.is_some() => file::check_can_open(path),
            _ => Ok(()),
        }
    }

    /// Creates a log that writes to `output`. Other settings come from `config`.
    pub(crate) fn new(output: Arc<QueuedOutput>, format: AccessLogFormat, config: &AccessLogConfig) -> Self {
        Self {
            format,
            sample_permille: config.sample_permille,
            text_field_bytes_max: config.text_bytes,
            output,
        }
    }

    pub(crate) fn output(&self) -> &Arc<QueuedOutput> {
        &self.output
    }

    /// Waits for a bounded time until the queued lines are written.
    pub(crate) fn flush(&self) {
        self.output.flush(output::FINAL_FLUSH_TIMEOUT);
    }

    /// Creates the entry of a request, if the request is sampled.
    pub(crate) fn begin_sampled_entry<B>(
        self: &Arc<Self>,
        request: &Request<B>,
        client: &HeaderValue,
        started: Instant,
        rng: &mut impl Rng,
    ) -> Option<Box<AccessEntry>> {
        if self.sample_permille < 1000 && rng.random_range(0..1000) >= self.sample_permille {
            return None;
        }
        let (headers, authority) = (request.headers(), request.uri().authority());
        let host = authority.and_then(|authority| HeaderValue::from_str(authority.as_str()).ok());
        Some(Box::new(AccessEntry {
            log: Arc::clone(self),
            time: SystemTime::now(),
            started_at: started,
            client_address: client.clone(),
            method: request.method().clone(),
            host: host.or_else(|| headers.get(header::HOST).cloned()),
            target: request.uri().path_and_query().cloned(),
            version: request.version(),
            user_agent: headers.get(header::USER_AGENT).cloned(),
            referer: headers.get(header::REFERER).cloned(),
            outcome: None,
            response_body_bytes: 0,
            complete: false,
        }))
    }
}

/// The outcome of a request, recorded when its response headers are available.
pub(crate) struct RequestOutcome {
    pub(crate) request_id: HeaderValue,
    pub(crate) status: StatusCode,
    /// Name of the consumer, if the route authenticates.
    pub(crate) consumer: Option<String>,
    /// Name of the route, if there was one.
    pub(crate) route: Option<String>,
    /// Name of the selected upstream, if there was one.
    pub(crate) upstream: Option<String>,
    /// The time until the upstream's response headers, if it answered.
    pub(crate) upstream_time: Option<Duration>,
    /// The rate limit decision, if any rule applied.
    pub(crate) limit_decision: Option<LimitDecision>,
    /// The client identity that the rate limit counted.
    pub(crate) rate_limit_identity: Option<Rc<RateLimitIdentity>>,
    /// The request's cost under each rule that counted it.
    pub(crate) costs_by_rule: Vec<(String, u64)>,
    /// The request's LLM token usage, under a rule with `hits.usage`.
    pub(crate) usage: Option<Box<LlmUsage>>,
    /// The shadow rules that would have denied the request.
    pub(crate) denying_shadow_rules: Vec<String>,
    /// The reason for a response generated by Weir, as sent to the client.
    pub(crate) rejection_reason: Option<String>,
    /// Why the request's JWT was rejected.
    pub(crate) jwt_rejection_reason: Option<&'static str>,
}

impl RequestOutcome {
    /// The label of the rate limit decision, if there was one, and the details of a denial.
    pub(crate) fn decision(&self) -> (Option<&'static str>, Option<&Denial>) {
        match &self.limit_decision {
            None => (None, None),
            Some(LimitDecision::Admitted) => (Some("admitted"), None),
            Some(LimitDecision::Denied(denial)) => (Some("denied"), Some(denial)),
        }
    }
}

/// The LLM tokens that a request was charged for.
pub(crate) struct LlmUsage {
    pub(crate) model: Option<String>,
    pub(crate) tokens: LlmTokens,
    /// The reason, if the tokens are an estimate.
    pub(crate) estimate_reason: Option<&'static str>,
}

/// The rate limit decision for a request.
pub(crate) enum LimitDecision {
    Admitted,
    Denied(Denial),
}

/// The client's identity under one rule: the rule that denied the request, or else the one with the fewest remaining hits.
pub(crate) struct RateLimitIdentity {
    /// Name of the rule.
    pub(crate) rule: String,
    /// The client's identity, such as an address, a header value or a path.
    pub(crate) value: String,
}

/// The rule that denied a request, and the reason.
pub(crate) struct Denial {
    /// Name of the rule, or `*` for a list that applies to all rules.
    pub(crate) rule: String,
    /// The period of the window that denied the request, if any.
    pub(crate) window: Option<String>,
    pub(crate) reason: &'static str,
}

/// The entry of one request. It is written when dropped: after the last byte of the response, or when the client
/// disconnects.
pub(crate) struct AccessEntry {
    log: Arc<AccessLog>,
    time: SystemTime,
    started_at: Instant,
    client_address: HeaderValue,
    method: Method,
    host: Option<HeaderValue>,
    target: Option<PathAndQuery>,
    version: Version,
    user_agent: Option<HeaderValue>,
    referer: Option<HeaderValue>,
    outcome: Option<RequestOutcome>,
    response_body_bytes: u64,
    complete: bool,
}

impl AccessEntry {
    /// Replaces the logged request target with one that contains no secrets.
    pub(crate) fn set_target(&mut self, target: PathAndQuery) {
        self.target = Some(target);
    }

    /// Replaces the logged `Referer` with the result of `redact`, if it has one.
    pub(crate) fn redact_referer(&mut self, redact: impl FnOnce(&str) -> Option<String>) {
        let url = self
            .referer
            .as_ref()
            .map(|it| String::from_utf8_lossy(it.as_bytes()));
        if let Some(redacted) = url.and_then(|url| redact(&url)) {
            self.referer = redacted.into_bytes().try_into().ok();
        }
    }

    /// Records the outcome of the request.
    pub(crate) fn set_outcome(&mut self, outcome: RequestOutcome) {
        self.outcome = Some(outcome);
    }

    /// Adds `usage` and the resulting `costs` to the recorded outcome.
    pub(crate) fn add_usage(&mut self, usage: LlmUsage, costs: impl Iterator<Item = (String, u64)>) {
        if let Some(outcome) = &mut self.outcome {
            outcome.usage = Some(Box::new(usage));
            outcome.costs_by_rule.extend(costs);
        }
    }

    /// Counts bytes of the response's body.
    pub(crate) fn add_response_body_bytes(&mut self, bytes: usize) {
        self.response_body_bytes += bytes as u64;
    }

    /// Records that the whole body was passed to the connection.
    pub(crate) fn complete(&mut self) {
        self.complete = true;
    }

    fn line<'e>(&'e self) -> LogLine<'e> {
        let outcome = self.outcome.as_ref();
        let text_bytes = self.log.text_field_bytes_max;
        let text = |bytes: &'e [u8]| (text_bytes > 0).then(|| truncate_utf8(bytes, text_bytes));
        let field = |value: &'e Option<HeaderValue>| text(value.as_ref()?.as_bytes());
        let (limit, denial) = outcome.map_or((None, None), RequestOutcome::decision);
        let usage = outcome.and_then(|outcome| outcome.usage.as_deref());
        let jwt_rejection = outcome.and_then(|outcome| outcome.jwt_rejection_reason);
        LogLine {
            time: self.time,
            request_id: outcome.and_then(|outcome| outcome.request_id.to_str().ok()),
            client: self.client_address.to_str().unwrap_or_default(),
            method: truncate_utf8(self.method.as_str().as_bytes(), METHOD_BYTES_MAX),
            host: field(&self.host),
            path: text(self.target.as_ref().map_or("", PathAndQuery::as_str).as_bytes()),
            protocol: format::protocol(self.version),
            // The client disconnected before the response headers. nginx logs that as 499.
            status: outcome.map_or(499, |outcome| outcome.status.as_u16()),
            bytes: self.response_body_bytes,
            complete: self.complete,
            duration_ms: format::millis(self.started_at.elapsed()),
            upstream_ms: outcome.and_then(|it| it.upstream_time).map(format::millis),
            consumer: outcome.and_then(|outcome| outcome.consumer.as_deref()),
            route: outcome.and_then(|outcome| outcome.route.as_deref()),
            upstream: outcome.and_then(|outcome| outcome.upstream.as_deref()),
            limit,
            rule: denial.map(|denial| denial.rule.as_str()),
            window: denial.and_then(|denial| denial.window.as_deref()),
            reason: denial.map(|denial| denial.reason).or(jwt_rejection),
            counted_by: outcome.and_then(|outcome| Some(outcome.rate_limit_identity.as_ref()?.rule.as_str())),
            counted: outcome.and_then(|outcome| text(outcome.rate_limit_identity.as_ref()?.value.as_bytes())),
            shadowed: outcome.map_or(&[], |outcome| outcome.denying_shadow_rules.as_slice()),
            refusal: outcome.and_then(|outcome| outcome.rejection_reason.as_deref()),
            user_agent: field(&self.user_agent),
            referer: field(&self.referer),
            cost: outcome.map_or(&[], |outcome| outcome.costs_by_rule.as_slice()),
            model: usage.and_then(|usage| usage.model.as_deref()),
            tokens: usage.map(|usage| usage.tokens),
            estimated: usage.and_then(|usage| usage.estimate_reason),
        }
    }
}

impl Drop for AccessEntry {
    fn drop(&mut self) {
        thread_local! {
            static BUFFERS: RefCell<TextBuffers> = RefCell::default();
        }
        let line = self.line();
        self.log.output.send(match self.log.format {
            AccessLogFormat::Json => line.as_json(),
            AccessLogFormat::Text => BUFFERS.with_borrow_mut(|buffers| line.as_text(buffers).to_vec()),
        });
    }
}

#[cfg(test)]
mod tests;
