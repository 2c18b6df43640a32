//! Reads the top-level members of a request to an LLM API. Does no I/O.
//!
//! Unlike a response, a request is untrusted, and the provider's parser is unknown. The scanner therefore rejects the syntax on which
//! parsers disagree. Below the top level it follows only strings and nesting, and leaves validation to the provider.

use std::ops::Range;

use smallvec::SmallVec;
use thiserror::Error;

use super::endpoint::Endpoint;
use super::members::{SyntaxError, for_each_member, member_name};

/// The longest model name. The ARNs of Bedrock have up to about 150 bytes.
pub(crate) const MODEL_NAME_BYTES_MAX: usize = 256;

/// The members of a request that affect its limits.
#[derive(Debug, PartialEq, Eq)]
pub struct LlmRequest {
    /// The requested model.
    pub model: Option<String>,
    /// The name of the JSON field that lets other models answer, if the request has one.
    pub model_fallback_field: Option<&'static str>,
    /// The edit to the request body that makes a chat stream report its token usage. `None` if the request is not streamed or
    /// already asks for usage.
    pub include_usage_edit: Option<BodyEdit>,
    has_prompt: bool,
    /// Set if a member would make a text model answer in the background.
    background_error: Option<LlmRequestError>,
}

/// Replaces a range of a request body.
#[derive(Debug, PartialEq, Eq)]
pub struct BodyEdit {
    /// The bytes to remove.
    pub range: Range<usize>,
    /// The text to insert.
    pub text: &'static str,
}

/// Why a request cannot be metered. The messages are for its client.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum LlmRequestError {
    /// The body is not valid JSON. Holds the offset of the first unexpected byte.
    #[error("the request body must be one uncompressed JSON object (syntax error at byte {0})")]
    Syntax(usize),
    /// A JSON field appears more than once, or with a nonstandard spelling. This is ambiguous: parsers differ in which
    /// duplicate they keep, and some ignore case and separators in names.
    #[error("`{0}` must appear at most once, with exactly this spelling")]
    AmbiguousField(&'static str),
    /// A member has the wrong type. Some servers would convert `1` or `"yes"` to `true`.
    #[error("`{0}` must be {1}")]
    WrongType(&'static str, &'static str),
    /// The request runs in the background, so the response would arrive before the usage is known.
    #[error("`{0}: true` is not supported, because the gateway cannot meter the result; use `stream: true`")]
    BackgroundJob(&'static str),
    /// The request has neither a model nor a prompt, as when it creates a batch or another job.
    #[error("`model` is required, because the gateway cannot meter or route the request without it")]
    NoModel,
    /// The body is a form, as for a transcription or a file.
    #[error("multipart uploads are not supported, because the gateway can meter only JSON requests")]
    Multipart,
    /// No request to the endpoint can be metered, for this reason.
    #[error("the gateway cannot meter this endpoint, because {0}")]
    Unmeterable(&'static str),
}

impl From<SyntaxError> for LlmRequestError {
    fn from(SyntaxError(offset): SyntaxError) -> Self {
        Self::Syntax(offset)
    }
}

impl LlmRequest {
    /// Scans a whole request `body`.
    ///
    /// # Errors
    /// The body is not a JSON object, or the provider could read it differently.
    pub fn scan(body: &[u8]) -> Result<Self, LlmRequestError> {
        if body.starts_with(b"--") {
            return Err(LlmRequestError::Multipart);
        }
        let root = ScannedObject::scan(body, 0)?;
        let edit = root.is_true("stream")?.then(|| plan_include_usage_edit(&root));
        Ok(Self {
            model: root.value("model").map(parse_model_name).transpose()?,
            model_fallback_field: root.first_present_key(&["fallbacks", "models"]),
            include_usage_edit: edit.transpose()?.flatten(),
            has_prompt: root.first_present_key(&["messages", "input", "prompt"]).is_some(),
            background_error: ["background", "deferred"].into_iter().find_map(|key| {
                match root.is_true(key) {
                    Ok(is_set) => is_set.then_some(LlmRequestError::BackgroundJob(key)),
                    Err(error) => Some(error),
                }
            }),
        })
    }

    /// Checks the members whose meaning depends on the `endpoint`.
    ///
    /// # Errors
    /// The request starts a job, whose usage the response cannot report.
    pub fn check_meterable(&self, endpoint: Endpoint) -> Result<(), LlmRequestError> {
        match endpoint {
            Endpoint::Free | Endpoint::Images => Ok(()),
            Endpoint::Unknown | Endpoint::Unmeterable(_) if self.model.is_none() && !self.has_prompt => {
                Err(LlmRequestError::NoModel)
            }
            _ => self.background_error.map_or(Ok(()), Err),
        }
    }
}

fn parse_model_name(json: &[u8]) -> Result<String, LlmRequestError> {
    // Some servers trim a model name, or truncate it at a NUL byte.
    let is_valid = |name: &String| {
        (1..=MODEL_NAME_BYTES_MAX).contains(&name.len())
            && name.trim() == name
            && !name.contains(char::is_control)
    };
    let expected = "a string of 1 to 256 bytes without control characters or padding";
    let invalid = LlmRequestError::WrongType("model", expected);
    serde_json::from_slice(json).ok().filter(is_valid).ok_or(invalid)
}

fn plan_include_usage_edit(root: &ScannedObject<'_>) -> Result<Option<BodyEdit>, LlmRequestError> {
    let edit = |range, text| Ok(Some(BodyEdit { range, text }));
    let Some(range) = root.value_range("stream_options") else {
        let member = r#""stream_options":{"include_usage":true},"#;
        return edit(root.start..root.start, member);
    };
    if root.value("stream_options").is_none() {
        return edit(range, r#"{"include_usage":true}"#);
    }
    if !root.json[range.clone()].starts_with(b"{") {
        return Err(LlmRequestError::WrongType("stream_options", "an object"));
    }
    let options = ScannedObject::scan(&root.json[..range.end], range.start)?;
    match options.value_range("include_usage") {
        _ if options.is_true("include_usage")? => Ok(None),
        Some(range) => edit(range, "true"),
        None if options.is_empty => edit(options.start..options.start, r#""include_usage":true"#),
        None => edit(options.start..options.start, r#""include_usage":true,"#),
    }
}

const INSPECTED_KEYS: [&str; 11] = [
    "model",
    "stream",
    "stream_options",
    "include_usage",
    "background",
    "deferred",
    "fallbacks",
    "models",
    "messages",
    "input",
    "prompt",
];

/// The byte ranges of the values of [`INSPECTED_KEYS`] in one JSON object.
struct ScannedObject<'j> {
    json: &'j [u8],
    /// The offset after the opening brace.
    start: usize,
    is_empty: bool,
    inspected_value_ranges: [Option<Range<usize>>; INSPECTED_KEYS.len()],
}

impl<'j> ScannedObject<'j> {
    /// Scans the JSON object that starts at offset `at` and extends to the end of `json`.
    fn scan(json: &'j [u8], at: usize) -> Result<Self, LlmRequestError> {
        let mut object = Self {
            json,
            start: json.len() - json[at..].trim_ascii_start().len() + 1,
            is_empty: true,
            inspected_value_ranges: Default::default(),
        };
        for_each_member(json, at, |key, value| object.insert(key, value))?;
        Ok(object)
    }

    /// Records a member. `key` is the range of its name, without the quotes.
    fn insert(&mut self, key: Range<usize>, value: Range<usize>) -> Result<(), LlmRequestError> {
        self.is_empty = false;
        let written = &self.json[key.clone()];
        let Some(name) = normalized_key(&member_name(self.json, key)?) else {
            return Ok(());
        };
        let mut known = INSPECTED_KEYS.iter().zip(&mut self.inspected_value_ranges);
        let is_same = |known: &str| {
            known.len() >= name.len()
                && known
                    .bytes()
                    .filter(|byte| *byte != b'_')
                    .eq(name.iter().copied())
        };
        match known.find(|(known, _)| known.as_bytes()[0] == name[0] && is_same(known)) {
            Some((known, slot)) if known.as_bytes() != written || slot.is_some() => {
                return Err(LlmRequestError::AmbiguousField(known));
            }
            Some((_, slot)) => *slot = Some(value),
            None => {}
        }
        Ok(())
    }

    fn value_range(&self, key: &str) -> Option<Range<usize>> {
        self.inspected_value_ranges[INSPECTED_KEYS.iter().position(|known| *known == key)?].clone()
    }

    /// Returns the JSON of a member, unless it is absent or `null`.
    fn value(&self, key: &str) -> Option<&'j [u8]> {
        Some(&self.json[self.value_range(key)?]).filter(|value| *value != b"null")
    }

    fn first_present_key(&self, keys: &[&'static str]) -> Option<&'static str> {
        keys.iter().copied().find(|key| self.value(key).is_some())
    }

    fn is_true(&self, key: &'static str) -> Result<bool, LlmRequestError> {
        match self.value(key) {
            None | Some(b"false") => Ok(false),
            Some(b"true") => Ok(true),
            Some(_) => Err(LlmRequestError::WrongType(key, "`true` or `false`")),
        }
    }
}

/// Returns `key` without case and separators, the form in which lenient parsers compare keys. Returns `None` as soon as it cannot
/// be one of [`INSPECTED_KEYS`], so that a long key costs no more than a value.
fn normalized_key(key: &str) -> Option<SmallVec<[u8; 16]>> {
    let mut letters = SmallVec::new();
    for c in key
        .chars()
        .take_while(|c| *c != '\0')
        .filter(|c| !matches!(c, '_' | '-'))
    {
        if c.is_ascii() {
            letters.push(c.to_ascii_lowercase() as u8);
        } else {
            // Go's parser folds `ſ` to `s`, and the Kelvin sign to `k`.
            for folded in c.to_uppercase().flat_map(char::to_lowercase) {
                letters.push(u8::try_from(folded).ok().filter(u8::is_ascii)?);
            }
        }
        if letters.len() >= letters.inline_size() {
            return None;
        }
    }
    (!letters.is_empty()).then_some(letters)
}
