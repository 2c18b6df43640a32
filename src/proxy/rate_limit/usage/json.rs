//! Finds the model, the token counts and the generated text in JSON that arrives in parts. Does no I/O.
//!
//! The scanner tracks only strings and nesting, and validates nothing. SDKs accept invalid JSON such as unpaired surrogates and
//! `NaN`. If the scanner rejected it, a client could avoid being charged by making the model produce such output. Keys are
//! compared as written, without decoding escapes.

use super::observed::{BodyPosition, ObservedUsage, ShortText, UsageField};
use super::string;

/// An incremental JSON scanner, which keeps its state between the parts of a document.
#[derive(Clone, Default)]
pub(super) struct JsonScanner {
    state: State,
    /// The open containers that are relevant to usage, outermost first. The longest path is `message.usage.iterations[]`.
    scopes: [JsonScope; 5],
    depth: u8,
    /// The number of other containers that are open inside the innermost scope.
    ignored_nesting_depth: u32,
    /// The meaning of the current value; `None` before a colon and in arrays.
    role: Option<ValueRole>,
    /// The current key, or the current value if it is needed.
    current_token: ShortText,
    is_whole_body: bool,
    pub(super) document: DocumentSummary,
}

/// A summary of the contents of the current JSON document.
#[derive(Clone, Copy, Default)]
pub(super) struct DocumentSummary {
    has_usage: bool,
    has_generated_text: bool,
    /// Whether the document has an error or an entry in `choices`, even an empty entry.
    pub(super) has_output: bool,
    is_last_event: bool,
}

impl DocumentSummary {
    pub(super) fn has_only_usage(self) -> bool {
        self.has_usage && !self.has_output
    }
}

#[derive(Clone, Copy, Default)]
enum State {
    #[default]
    Structure,
    String {
        is_escaped: bool,
    },
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum JsonScope {
    #[default]
    OutsideDocument,
    Root,
    /// The message of Anthropic's `message_start` event.
    Message,
    /// The response in an event of OpenAI's Responses API, or the interaction in one of Gemini's Interactions API.
    Response,
    /// The content block of Anthropic's `content_block_start` event.
    ContentBlock,
    FallbackModel,
    Usage,
    InputTokenDetails,
    /// The array `usage.iterations`, and one of its objects or `svg_usage`.
    UsageIterations,
    UsageIteration,
    /// Contains generated text, at any depth.
    Output,
    /// May contain embeddings or rankings, at any depth.
    Results,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ValueRole {
    Ignored,
    Model,
    EventType,
    Error,
    FinishReason,
    /// An embedding or a ranking, which takes no output tokens.
    InputOnlyResult,
    Count(UsageField),
    GeneratedText,
    /// The `delta` field. In OpenAI's Responses API it is generated text; in Anthropic's API it is an object that contains the
    /// text.
    Delta,
    Container(JsonScope),
}

impl JsonScanner {
    /// Creates the state for a body that is one document.
    pub(super) fn for_whole_body() -> Self {
        Self {
            is_whole_body: true,
            ..Self::default()
        }
    }

    /// Returns the summary of the current document, and resets the scanner for the next document.
    pub(super) fn take_summary_and_reset(&mut self) -> DocumentSummary {
        (self.state, self.depth, self.ignored_nesting_depth, self.role) = (State::Structure, 0, 0, None);
        self.current_token.clear();
        std::mem::take(&mut self.document)
    }

    pub(super) fn feed(&mut self, mut bytes: &[u8], observed: &mut ObservedUsage) {
        while let Some((&byte, rest)) = bytes.split_first() {
            bytes = match self.state {
                State::Structure => {
                    self.scan_structure(byte, observed);
                    rest
                }
                State::String { is_escaped } => self.scan_string(bytes, is_escaped, observed),
            };
        }
    }

    fn scope(&self) -> JsonScope {
        let innermost = usize::from(self.depth).checked_sub(1);
        innermost.map_or(JsonScope::OutsideDocument, |at| self.scopes[at])
    }

    fn scan_structure(&mut self, byte: u8, observed: &mut ObservedUsage) {
        match byte {
            b'"' => {
                self.current_token.clear();
                self.state = State::String { is_escaped: false };
            }
            b':' => {
                self.role = Some(self.role_of_key());
                observed.is_input_only |= self.role == Some(ValueRole::InputOnlyResult);
                self.current_token.clear();
            }
            b',' => self.end_value(observed),
            b'{' | b'[' => self.open_container(byte == b'{', observed),
            b'}' | b']' => {
                self.end_value(observed);
                self.close_container(observed);
            }
            b' ' | b'\t' | b'\r' | b'\n' => {}
            _ if self.depth == 0 || matches!(self.role, Some(ValueRole::Count(_))) => {
                self.current_token.push(&[byte]);
            }
            _ => {}
        }
    }

    /// Reads up to the end of the string, and returns the remaining bytes.
    fn scan_string<'b>(
        &mut self,
        bytes: &'b [u8],
        mut is_escaped: bool,
        observed: &mut ObservedUsage,
    ) -> &'b [u8] {
        let (content, rest) = string::split(bytes, &mut is_escaped);
        self.state = State::String { is_escaped };
        self.record_content(content, observed);
        rest.inspect(|_| self.end_string(observed)).unwrap_or_default()
    }

    fn record_content(&mut self, bytes: &[u8], observed: &mut ObservedUsage) {
        match self.role {
            None | Some(ValueRole::Model | ValueRole::EventType) => self.current_token.push(bytes),
            Some(ValueRole::GeneratedText | ValueRole::Delta) => {
                observed.text_bytes += bytes.len() as u64;
                self.document.has_generated_text |= !bytes.is_empty();
            }
            Some(ValueRole::Error) if !bytes.is_empty() => self.record_error(observed),
            Some(ValueRole::FinishReason) => observed.has_finish_reason |= !bytes.is_empty(),
            Some(_) => {}
        }
    }

    fn record_error(&mut self, observed: &mut ObservedUsage) {
        (observed.has_error, self.document.has_output) = (true, true);
    }

    fn end_string(&mut self, observed: &mut ObservedUsage) {
        self.state = State::Structure;
        match self.role {
            Some(ValueRole::Model) if !self.current_token.bytes().is_empty() => {
                match observed.model_runs.last_mut() {
                    Some(iteration) if self.scope() == JsonScope::UsageIteration => {
                        iteration.model = self.current_token;
                    }
                    _ => observed.model = self.current_token,
                }
            }
            Some(ValueRole::EventType) => {
                if matches!(self.current_token.bytes(), b"error" | b"response.failed") {
                    self.record_error(observed);
                }
                self.document.is_last_event |= matches!(
                    self.current_token.bytes(),
                    b"interaction.completed"
                        | b"message_stop"
                        | b"response.completed"
                        | b"response.incomplete"
                        | b"response.failed"
                );
            }
            _ => {}
        }
    }

    fn end_value(&mut self, observed: &mut ObservedUsage) {
        if let Some(ValueRole::Count(field)) = self.role.take()
            && let Some(parse_count) = parse_count(self.current_token.bytes())
        {
            if self.scope() == JsonScope::UsageIteration
                && let Some(iteration) = observed.model_runs.last_mut()
            {
                let sum = &mut iteration.token_counts[field as usize];
                *sum = sum.saturating_add(parse_count);
            } else {
                observed.set_token_count(field, parse_count);
            }
        }
    }

    fn open_container(&mut self, is_object: bool, observed: &mut ObservedUsage) {
        self.document.has_output |= self.scope() == JsonScope::Output;
        if is_object && self.role == Some(ValueRole::Error) {
            self.record_error(observed);
        }
        let is_tracked_object = is_object && self.ignored_nesting_depth == 0;
        let scope = match self.role.take() {
            _ if self.depth == 0 && is_tracked_object => JsonScope::Root,
            Some(ValueRole::Delta | ValueRole::Container(JsonScope::Output)) => JsonScope::Output,
            Some(ValueRole::Container(JsonScope::Results)) => JsonScope::Results,
            Some(ValueRole::Container(scope)) if is_object != (scope == JsonScope::UsageIterations) => scope,
            None if is_tracked_object && self.scope() == JsonScope::UsageIterations => {
                JsonScope::UsageIteration
            }
            _ => {
                self.ignored_nesting_depth = self.ignored_nesting_depth.saturating_add(1);
                return self.current_token.clear();
            }
        };
        if scope == JsonScope::Root {
            self.document = DocumentSummary::default();
            observed.position = BodyPosition::InDocument;
        } else if scope == JsonScope::Usage {
            self.document.has_usage = true;
            observed.is_provisional = self.scope() == JsonScope::Message;
        } else if scope == JsonScope::UsageIterations {
            observed.model_runs.clear();
        } else if scope == JsonScope::UsageIteration {
            observed.begin_model_run(self.scope() == JsonScope::Root);
        }
        if let Some(slot) = self.scopes.get_mut(usize::from(self.depth)) {
            *slot = scope;
            self.depth += 1;
        }
    }

    fn close_container(&mut self, observed: &mut ObservedUsage) {
        if self.ignored_nesting_depth > 0 {
            self.ignored_nesting_depth -= 1;
            // OpenAI's chat streams end with `[DONE]`.
            if self.depth == 0 && self.current_token.bytes() == b"DONE" {
                observed.position = BodyPosition::End;
            }
            return;
        }
        if self.depth == 1 {
            observed.is_provisional |= self.document.has_generated_text && !self.document.has_usage;
            observed.position = match self.is_whole_body || self.document.is_last_event {
                true => BodyPosition::End,
                false => BodyPosition::BetweenDocuments,
            };
        }
        self.depth = self.depth.saturating_sub(1);
    }

    fn role_of_key(&self) -> ValueRole {
        use JsonScope::{
            ContentBlock, FallbackModel, InputTokenDetails, Message, Output, Response, Results, Root, Usage,
            UsageIteration, UsageIterations,
        };
        match (self.scope(), self.current_token.bytes()) {
            (
                Output,
                b"content" | b"text" | b"thinking" | b"reasoning" | b"reasoning_content" | b"refusal"
                | b"arguments" | b"partial_json",
            ) => ValueRole::GeneratedText,
            (Output, b"finish_reason") => ValueRole::FinishReason,
            (Results, b"embedding" | b"relevance_score") => ValueRole::InputOnlyResult,
            _ if self.ignored_nesting_depth > 0 => ValueRole::Ignored,
            (Root | Message | Response | FallbackModel | UsageIteration, b"model") => ValueRole::Model,
            (Root | Message | Response, b"usage") => ValueRole::Container(Usage),
            (Root, b"svg_usage") => ValueRole::Container(UsageIteration),
            (Root, b"type" | b"event_type") => ValueRole::EventType,
            (Root, b"error") => ValueRole::Error,
            (Root, b"content_block") => ValueRole::Container(ContentBlock),
            (ContentBlock, b"to") => ValueRole::Container(FallbackModel),
            (Root, b"message") => ValueRole::Container(Message),
            (Root, b"response" | b"interaction") => ValueRole::Container(Response),
            (Root, b"delta") => ValueRole::Delta,
            (Root, b"choices" | b"content" | b"output" | b"step" | b"steps") => ValueRole::Container(Output),
            (Root, b"data" | b"results") => ValueRole::Container(Results),
            (Root, b"embedding" | b"embeddings") => ValueRole::InputOnlyResult,
            (Usage, b"prompt_tokens" | b"total_input_tokens") => ValueRole::Count(UsageField::Prompt),
            (Usage, b"total_output_tokens") => ValueRole::Count(UsageField::Output),
            (Usage, b"total_thought_tokens") => ValueRole::Count(UsageField::Thought),
            (Usage, b"total_tool_use_tokens") => ValueRole::Count(UsageField::ToolUse),
            (Usage | UsageIteration, b"input_tokens") => ValueRole::Count(UsageField::Input),
            (Usage | UsageIteration, b"completion_tokens" | b"output_tokens") => {
                ValueRole::Count(UsageField::Output)
            }
            (Usage | UsageIteration, b"cache_read_input_tokens") => ValueRole::Count(UsageField::CacheRead),
            (Usage | UsageIteration, b"cache_creation_input_tokens") => {
                ValueRole::Count(UsageField::CacheWrite)
            }
            (Usage, b"total_tokens") => ValueRole::Count(UsageField::Total),
            (Usage, b"iterations") => ValueRole::Container(UsageIterations),
            (Usage, b"prompt_tokens_details" | b"input_tokens_details") => {
                ValueRole::Container(InputTokenDetails)
            }
            (InputTokenDetails, b"cached_tokens") | (Usage, b"total_cached_tokens") => {
                ValueRole::Count(UsageField::CacheReadIncludedInInput)
            }
            (InputTokenDetails, b"cache_write_tokens") => {
                ValueRole::Count(UsageField::CacheWriteIncludedInInput)
            }
            _ => ValueRole::Ignored,
        }
    }
}

/// Parses a number that is not negative. Some servers write counts as `12.0`. The conversion saturates.
fn parse_count(token: &[u8]) -> Option<u32> {
    token.first().filter(|first| first.is_ascii_digit())?;
    let number: f64 = str::from_utf8(token).ok()?.parse().ok()?;
    Some(number.ceil() as u32)
}
