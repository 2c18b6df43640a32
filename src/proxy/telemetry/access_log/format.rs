//! Formats one line of the access log. Does no I/O.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::time::{Duration, SystemTime};

use http::Version;
use jiff::Timestamp;
use serde::{Serialize, Serializer};
use weir_core::LlmTokens;
use weir_core::text::{is_safe_char, sanitize_json};

/// Capacity for a typical line, so that it needs one allocation.
const TYPICAL_LINE_BYTES: usize = 768;

/// The fields of a log line.
#[derive(Serialize)]
pub(super) struct LogLine<'a> {
    #[serde(serialize_with = "serialize_rfc3339")]
    pub(super) time: SystemTime,
    pub(super) request_id: Option<&'a str>,
    pub(super) client: &'a str,
    pub(super) method: Cow<'a, str>,
    pub(super) host: Option<Cow<'a, str>>,
    pub(super) path: Option<Cow<'a, str>>,
    pub(super) protocol: &'static str,
    pub(super) status: u16,
    pub(super) bytes: u64,
    /// Whether the whole response was passed to the connection.
    pub(super) complete: bool,
    pub(super) duration_ms: f64,
    pub(super) upstream_ms: Option<f64>,
    pub(super) consumer: Option<&'a str>,
    pub(super) route: Option<&'a str>,
    pub(super) upstream: Option<&'a str>,
    pub(super) limit: Option<&'static str>,
    pub(super) rule: Option<&'a str>,
    pub(super) window: Option<&'a str>,
    pub(super) reason: Option<&'static str>,
    /// The rule that denied the request, or else the rule with the fewest remaining hits. The `counted` field holds the
    /// client's identity under this rule.
    pub(super) counted_by: Option<&'a str>,
    pub(super) counted: Option<Cow<'a, str>>,
    /// The shadow rules that would have denied the request.
    pub(super) shadowed: &'a [String],
    pub(super) refusal: Option<&'a str>,
    pub(super) user_agent: Option<Cow<'a, str>>,
    pub(super) referer: Option<Cow<'a, str>>,
    /// The hits under each rule that counted the request.
    #[serde(serialize_with = "serialize_costs")]
    pub(super) cost: &'a [(String, u64)],
    /// The LLM model. This and the following fields exist only for requests under `hits.usage`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) model: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tokens: Option<LlmTokens>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) estimated: Option<&'static str>,
}

/// The buffers that consecutive text lines reuse.
#[derive(Default)]
pub(super) struct TextBuffers {
    line: String,
    /// The timestamp of the previous line in seconds, and its formatted text.
    cached_date: Option<(i64, String)>,
}

impl LogLine<'_> {
    /// Formats the line as one JSON object. Unknown values are null.
    pub(super) fn as_json(&self) -> Vec<u8> {
        let mut line = Vec::with_capacity(TYPICAL_LINE_BYTES);
        // Serializing strings and numbers into memory does not fail, and the result is UTF-8.
        let _ = serde_json::to_writer(&mut line, self);
        let mut line = String::from_utf8(line).unwrap_or_default();
        if let Cow::Owned(escaped) = sanitize_json(&line) {
            line = escaped;
        }
        line.push('\n');
        line.into_bytes()
    }

    /// Formats the line in Apache's combined format, followed by the request ID, the total and upstream durations in
    /// milliseconds, the route, the rate limit decision, the shadow rules that would have denied the request, the upstream,
    /// the counted client, and any token usage with its costs.
    pub(super) fn as_text<'b>(&self, buffers: &'b mut TextBuffers) -> &'b [u8] {
        let (TextBuffers { line, cached_date }, time) = (buffers, timestamp(self.time));
        line.clear();
        line.shrink_to(4 * TYPICAL_LINE_BYTES);
        let second = time.as_second();
        cached_date.take_if(|(cached, _)| *cached != second);
        let new_date = || (second, time.strftime(" [%d/%b/%Y:%T +0000]").to_string());
        line.push_str(self.client);
        let consumer = self.consumer.map(|name| name.replace(' ', "%20"));
        push_field(line, " - ", consumer.as_deref());
        line.push_str(&cached_date.get_or_insert_with(new_date).1);
        push_field(line, " \"", Some(&self.method));
        push_field(line, " ", self.path.as_deref());
        let mut digits = itoa::Buffer::new();
        line.extend([" ", self.protocol, "\" ", digits.format(self.status), " "]);
        line.push_str(digits.format(self.bytes));
        push_field(line, " \"", self.referer.as_deref());
        push_field(line, "\" \"", self.user_agent.as_deref());
        push_field(line, "\" ", self.request_id);
        push_millis(line, Some(self.duration_ms));
        push_millis(line, self.upstream_ms);
        let shadowed = self.shadowed.join(",");
        let shadowed = Some(&*shadowed).filter(|names| !names.is_empty());
        let limits = [self.route, self.limit, self.rule, self.window, self.reason];
        let others = [shadowed, self.upstream, self.counted_by];
        for field in limits.into_iter().chain(others) {
            push_field(line, " ", field);
        }
        push_field(line, " \"", self.counted.as_deref());
        line.push('"');
        self.push_costs(line);
        line.push('\n');
        line.as_bytes()
    }

    fn push_costs(&self, line: &mut String) {
        // A line without token usage gets no extra fields, because log parsers rely on which field comes last.
        let Some(tokens) = self.tokens else { return };
        if self.cost.is_empty() {
            line.push_str(" -");
        }
        for (at, (rule, hits)) in self.cost.iter().enumerate() {
            push_field(line, if at == 0 { " " } else { "," }, Some(rule));
            line.push('=');
            line.push_str(itoa::Buffer::new().format(*hits));
        }
        push_field(line, " \"", self.model);
        let (read, written) = (tokens.cache_read, tokens.cache_write);
        let _ = write!(line, "\" {},{read},{written},{}", tokens.input, tokens.output);
        push_field(line, " ", self.estimated);
    }
}

/// Converts at most `bytes_max` bytes of client input to UTF-8. Longer input is truncated and marked with an ellipsis.
pub(super) fn truncate_utf8(bytes: &[u8], bytes_max: usize) -> Cow<'_, str> {
    let kept = &bytes[..bytes.len().min(bytes_max)];
    // The strict conversion is several times faster for ASCII.
    let mut text = str::from_utf8(kept).map_or_else(|_| String::from_utf8_lossy(kept), Cow::Borrowed);
    if kept.len() < bytes.len() {
        text.to_mut().push('…');
    }
    text
}

fn serialize_costs<S: Serializer>(costs: &[(String, u64)], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(costs.iter().map(|(rule, hits)| (rule, hits)))
}

/// Serializes the instant in RFC 3339, to the millisecond.
fn serialize_rfc3339<S: Serializer>(time: &SystemTime, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("{:.3}", timestamp(*time)))
}

/// A time span in milliseconds, to the microsecond.
pub(super) fn millis(span: Duration) -> f64 {
    let micros = (span.subsec_nanos() + 500) / 1000;
    (span.as_secs() as f64 * 1e6 + f64::from(micros)) / 1e3
}

/// Returns the name of an HTTP version in the log.
pub(super) fn protocol(version: Version) -> &'static str {
    match version {
        Version::HTTP_10 => "HTTP/1.0",
        Version::HTTP_2 => "HTTP/2.0",
        _ => "HTTP/1.1",
    }
}

/// Converts `time` to a `Timestamp`. Every realistic clock value is within the range that jiff supports.
fn timestamp(time: SystemTime) -> Timestamp {
    Timestamp::try_from(time).unwrap_or(Timestamp::UNIX_EPOCH)
}

/// Appends a space and the duration from [`millis`], or a dash if there is none. Uses integer formatting, which is five times
/// as fast as float formatting.
fn push_millis(line: &mut String, millis: Option<f64>) {
    let Some(millis) = millis else {
        return line.push_str(" -");
    };
    let micros = (millis * 1e3 + 0.5) as u64;
    line.push(' ');
    line.push_str(itoa::Buffer::new().format(micros / 1000));
    let mut fraction = micros % 1000;
    if fraction > 0 {
        line.push('.');
    }
    while fraction > 0 {
        line.push(char::from(b'0' + (fraction / 100) as u8));
        fraction = fraction % 100 * 10;
    }
}

/// Appends `separator` and then `text`, or a dash if there is no text.
#[inline]
fn push_field(line: &mut String, separator: &str, text: Option<&str>) {
    line.push_str(separator);
    match text {
        Some(text) => push_escaped(line, text),
        None => line.push('-'),
    }
}

/// Appends `text`. Characters that could end a field or a line, or control a terminal, are escaped as in nginx: `\x22`.
#[inline(never)]
fn push_escaped(line: &mut String, text: &str) {
    let is_safe = |byte| matches!(byte, b' '..=b'~') & (byte != b'"') & (byte != b'\\');
    // Without an early exit, the compiler checks many bytes at a time.
    if text.bytes().fold(true, |all, byte| all & is_safe(byte)) {
        return line.push_str(text);
    }
    for char in text.chars() {
        if is_safe_char(char) && !matches!(char, '"' | '\\') {
            line.push(char);
        } else if let Ok(byte) = u8::try_from(char) {
            let _ = write!(line, "\\x{byte:02X}");
        } else {
            for byte in char.encode_utf8(&mut [0; 4]).bytes() {
                let _ = write!(line, "\\x{byte:02X}");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_log_line(user_agent: &str) -> LogLine<'_> {
        LogLine {
            time: SystemTime::UNIX_EPOCH + Duration::from_micros(1_795_548_000_123_999),
            request_id: Some("id7"),
            client: "192.0.2.1",
            method: "GET".into(),
            host: Some("a.test".into()),
            path: Some("/x?y=1".into()),
            protocol: protocol(Version::HTTP_11),
            status: 429,
            bytes: 52,
            complete: true,
            duration_ms: millis(Duration::from_nanos(1_234_600)),
            upstream_ms: None,
            consumer: Some("bo b"),
            route: Some("r"),
            upstream: Some("u"),
            limit: Some("denied"),
            rule: Some("per-client"),
            window: Some("minute"),
            reason: Some("limit"),
            counted_by: Some("per-client"),
            counted: Some("192.0.2.1".into()),
            shadowed: &[],
            refusal: Some("API rate limit exceeded"),
            user_agent: Some(user_agent.into()),
            referer: None,
            cost: &[],
            model: None,
            tokens: None,
            estimated: None,
        }
    }

    #[test]
    fn client_input_cannot_split_a_line() {
        let hostile = "a\"b\\c\n192.0.2.9 - - \u{1b}[2J\u{85}\u{202e}";
        assert_eq!(
            String::from_utf8(
                sample_log_line(hostile)
                    .as_text(&mut TextBuffers::default())
                    .to_vec()
            )
            .unwrap(),
            "192.0.2.1 - bo%20b [24/Nov/2026:19:20:00 +0000] \"GET /x?y=1 HTTP/1.1\" 429 52 \"-\" \
             \"a\\x22b\\x5Cc\\x0A192.0.2.9 - - \\x1B[2J\\x85\\xE2\\x80\\xAE\" id7 1.235 - r denied per-client minute limit - u \
             per-client \"192.0.2.1\"\n"
        );
        let json = sample_log_line(hostile).as_json();
        assert_eq!(json.iter().filter(|byte| **byte == b'\n').count(), 1);
        let parsed: serde_json::Value = serde_json::from_slice(&json).unwrap();
        assert_eq!(parsed["user_agent"], hostile);
        assert_eq!(parsed["time"], "2026-11-24T19:20:00.123Z");
        assert!(parsed["referer"].is_null());
    }

    #[test]
    fn reused_buffers_give_the_same_lines_as_new_ones() {
        let mut buffers = TextBuffers::default();
        for (millis, agent) in [(999, "a"), (1_000, ""), (1_001, &*"b".repeat(9_000)), (0, "c")] {
            let line = LogLine {
                time: SystemTime::UNIX_EPOCH + Duration::from_millis(millis),
                ..sample_log_line(agent)
            };
            assert_eq!(
                line.as_text(&mut buffers),
                line.as_text(&mut TextBuffers::default())
            );
        }
    }

    #[test]
    fn a_text_line_ends_with_the_costs_and_the_usage() {
        let line = LogLine {
            cost: &[("tokens".to_owned(), 8), ("budget/trial".to_owned(), 21)],
            model: Some("a \"b"),
            tokens: Some(LlmTokens {
                input: 1,
                cache_read: 2,
                cache_write: 3,
                output: 4,
            }),
            estimated: Some("timeout"),
            ..sample_log_line("")
        };
        let text = String::from_utf8(line.as_text(&mut TextBuffers::default()).to_vec()).unwrap();
        assert!(
            text.ends_with("\" tokens=8,budget/trial=21 \"a \\x22b\" 1,2,3,4 timeout\n"),
            "{text}"
        );
    }

    #[test]
    fn each_character_is_escaped_also_as_the_only_one_in_a_long_field() {
        for char in '\0'..='\u{a0}' {
            let mut line = String::new();
            push_field(&mut line, "", Some(&format!("{:a>70}{char}b", "")));
            let is_escaped = char.is_control() || "\"\\".contains(char);
            let expected = match is_escaped {
                true => format!("\\x{:02X}b", u32::from(char)),
                false => format!("{char}b"),
            };
            assert_eq!(line[70..], expected);
        }
    }

    #[test]
    fn durations_are_written_like_floats() {
        for micros in (0..3_000).chain((0..45).map(|shift| (1 << shift) + 7)) {
            let (millis, mut line) = (millis(Duration::from_micros(micros)), String::new());
            push_millis(&mut line, Some(millis));
            assert_eq!(line, format!(" {millis}"));
        }
    }

    #[test]
    fn long_text_is_cut_and_marked() {
        assert_eq!(truncate_utf8(b"ab\xff", 3), "ab\u{fffd}");
        assert_eq!(truncate_utf8(b"abcd", 3), "abc…");
    }
}
