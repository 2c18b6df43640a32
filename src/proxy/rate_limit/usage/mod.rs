//! Reads the requests and responses of the APIs of OpenAI and Anthropic, and of Gemini's Interactions API. Does no I/O.
//!
//! The [`UsageScanner`] takes a response body in arbitrary parts, in bounded memory, and removes the framing of server-sent
//! events.
//!
//! - `json`: finds the model, token counts and text in each document.
//! - `observed`: computes the token usage from those values.
//! - `endpoint`: classifies a request by its path.
//! - `prompt`: estimates the input tokens of a request.
//! - `request`: reads a request body, and edits it to request a usage event.
//! - `filter`: removes that usage event from the response.
//! - `members`, `string`: find the members of a JSON object, and the end of a string.
//! - `reference`: the reference implementation for tests and fuzzing.

mod endpoint;
mod filter;
mod json;
mod members;
mod observed;
mod prompt;
#[cfg(test)]
mod reference;
mod request;
mod string;
#[cfg(test)]
mod tests;

pub(crate) use endpoint::ApiPath;
pub use endpoint::Endpoint;
pub use filter::UsageEventFilter;
use json::{DocumentSummary, JsonScanner};
pub(crate) use members::{SyntaxError, for_each_member, member_name};
pub use observed::{BodyPosition, ModelRun, ObservedUsage, ShortText, UsageField};
pub use prompt::PromptEstimator;
pub(crate) use request::MODEL_NAME_BYTES_MAX;
pub use request::{BodyEdit, LlmRequest, LlmRequestError};

/// The start of a line with data (HTML standard, section 9.2.6).
const SSE_DATA_PREFIX: &[u8] = b"data:";

/// Scans one response body: a JSON document, or server-sent events with one document each.
#[derive(Clone, Default)]
pub struct UsageScanner {
    framing: Framing,
    json: JsonScanner,
    observed: ObservedUsage,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Framing {
    /// Only whitespace has arrived. The next byte selects the format, because some servers send a wrong `Content-Type`.
    #[default]
    Unknown,
    Json,
    /// At the start of a line, of which this many bytes match [`SSE_DATA_PREFIX`].
    SseFieldName(u8),
    SseData,
    SseOtherLine,
    /// The last byte was a carriage return. If a line feed follows, it is part of the same line ending.
    AfterCarriageReturn,
}

impl UsageScanner {
    /// Sets the model name to use until the response reports its own.
    pub fn set_default_model(&mut self, model: &str) {
        self.observed.model.push(model.as_bytes());
    }

    /// Declares that all tokens are input, whatever the response contains.
    pub(crate) fn set_input_only(&mut self) {
        self.observed.is_input_only = true;
    }

    /// Scans the next part of the body.
    pub fn feed(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            (bytes, _) = self.scan_line(bytes);
        }
    }

    /// Scans at most one line. Returns the remaining bytes, and the event that has ended, if any.
    #[inline]
    fn scan_line<'b>(&mut self, bytes: &'b [u8]) -> (&'b [u8], Option<DocumentSummary>) {
        let Some((&byte, rest)) = bytes.split_first() else {
            return (bytes, None);
        };
        let mut event = None;
        let (framing, rest) = match (self.framing, byte) {
            (Framing::Json, _) => {
                self.json.feed(bytes, &mut self.observed);
                (Framing::Json, &[][..])
            }
            // The last three are the bytes of a byte order mark.
            (Framing::Unknown, b' ' | b'\t' | b'\r' | b'\n' | 0xef | 0xbb | 0xbf) => (Framing::Unknown, rest),
            (Framing::Unknown, b'{') => {
                self.json = JsonScanner::for_whole_body();
                (Framing::Json, bytes)
            }
            (Framing::AfterCarriageReturn, b'\n') => (Framing::SseFieldName(0), rest),
            (Framing::Unknown | Framing::AfterCarriageReturn, _) => (Framing::SseFieldName(0), bytes),
            (line, b'\n' | b'\r') => {
                // An empty line ends the event. The JSON scanner is reset, so that a malformed event does not affect the next
                // one.
                event = (line == Framing::SseFieldName(0)).then(|| self.json.take_summary_and_reset());
                match byte {
                    b'\r' => (Framing::AfterCarriageReturn, rest),
                    _ => (Framing::SseFieldName(0), rest),
                }
            }
            (Framing::SseFieldName(0), _) if bytes.starts_with(SSE_DATA_PREFIX) => {
                (Framing::SseData, &bytes[SSE_DATA_PREFIX.len()..])
            }
            (Framing::SseFieldName(matched), _) => match SSE_DATA_PREFIX.get(usize::from(matched)..) {
                Some([last]) if *last == byte => (Framing::SseData, rest),
                Some([next, ..]) if *next == byte => (Framing::SseFieldName(matched + 1), rest),
                _ => (Framing::SseOtherLine, rest),
            },
            (line @ (Framing::SseData | Framing::SseOtherLine), _) => {
                let (content, rest) =
                    bytes.split_at(memchr::memchr2(b'\n', b'\r', bytes).unwrap_or(bytes.len()));
                if line == Framing::SseData {
                    self.json.feed(content, &mut self.observed);
                }
                (line, rest)
            }
        };
        self.framing = framing;
        (rest, event)
    }

    /// Returns whether the model has finished, so that the rest of the body costs nothing more.
    #[must_use]
    pub fn is_generation_done(&self) -> bool {
        self.observed.has_finish_reason || self.framing == Framing::Json
    }

    /// Returns the values found so far.
    #[must_use]
    pub fn observed(&self) -> &ObservedUsage {
        &self.observed
    }

    /// Returns whether the last event of a stream has arrived. SDKs may close the connection at that point.
    #[must_use]
    pub fn has_last_event(&self) -> bool {
        self.observed.position == BodyPosition::End && self.framing != Framing::Json
    }
}
