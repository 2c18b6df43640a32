//! The values that a response has reported so far, and the tokens that follow from them. Does no I/O.

use std::fmt;

use weir_core::{LlmTokens, TokenCost};

/// The typical number of bytes per token in English text and code.
pub(super) const BYTES_PER_TOKEN: u64 = 4;
/// The maximum number of model runs tracked per response. It is more than any server-side tool loop needs. Further runs are
/// added to the last tracked run.
const MODEL_RUNS_MAX: usize = 256;

/// The values found in a response. Streams report cumulative counts, so a later value replaces an earlier one, unless it is zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedUsage {
    /// The counts, indexed by [`UsageField`].
    pub token_counts: [Option<u32>; 10],
    /// The entries of Anthropic's `usage.iterations`, one per model run. Only this field reports the tokens used by context
    /// compaction, by advisor models and by models that declined the request. OpenAI's `svg_usage` is a run too.
    pub model_runs: Vec<ModelRun>,
    /// The model's name with its JSON escapes.
    pub model: ShortText,
    /// The size of the generated text, as encoded.
    pub text_bytes: u64,
    /// Whether more output followed the counts, so that they are not final.
    pub is_provisional: bool,
    /// Whether the body, or one of its events, is an error.
    pub has_error: bool,
    /// Whether a choice has a `finish_reason`.
    pub has_finish_reason: bool,
    /// Whether the call is for embeddings or rankings, so that all its tokens are input.
    pub is_input_only: bool,
    /// How far the body has been read.
    pub position: BodyPosition,
}

/// One run of a model within a response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ModelRun {
    /// The model of this run. Empty if it is the model of the response.
    pub model: ShortText,
    /// The counts of the first four [`UsageField`]s.
    pub token_counts: [u32; 4],
    /// Whether the counts come on top of those in `usage`, instead of itemizing them.
    pub is_additional: bool,
}

/// A count in a `usage` object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsageField {
    /// `input_tokens`.
    Input,
    /// `completion_tokens`, `output_tokens` or `total_output_tokens`.
    Output,
    /// Anthropic's cache reads, in addition to `input_tokens`.
    CacheRead,
    /// Anthropic's cache writes, in addition to `input_tokens`.
    CacheWrite,
    /// The cache reads of OpenAI and Gemini, which are part of the input.
    CacheReadIncludedInInput,
    /// OpenAI's cache writes, which are part of the input.
    CacheWriteIncludedInInput,
    /// `prompt_tokens` or `total_input_tokens`, which includes all cached input.
    Prompt,
    /// `total_tokens`. Some servers report reasoning only here.
    Total,
    /// Gemini's thoughts, in addition to the output.
    Thought,
    /// The prompts of Gemini's tools, in addition to the input.
    ToolUse,
}

/// A position in a response body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BodyPosition {
    /// Before the first document, or after an event that is not the last.
    #[default]
    BetweenDocuments,
    /// In an incomplete document.
    InDocument,
    /// After the only document, or after the last event.
    End,
}

/// The first bytes of a text, stored inline.
#[derive(Clone, Copy)]
pub struct ShortText {
    bytes: [u8; TokenCost::MODEL_NAME_BYTES_MAX],
    length: u8,
}

impl ObservedUsage {
    /// Returns the tokens of the whole request, if the response has reported them. `is_complete` is set once the body has ended.
    #[must_use]
    pub fn reported_tokens(&self, is_complete: bool) -> Option<LlmTokens> {
        self.tokens_so_far()
            .filter(|_| self.has_final_total(is_complete) && self.unexplained_tokens() == 0)
    }

    /// Returns whether the response has reported the number of all its tokens, even if not how many of them are input.
    #[must_use]
    pub fn has_final_total(&self, is_complete: bool) -> bool {
        let has_ended = match self.position {
            BodyPosition::InDocument => false,
            BodyPosition::BetweenDocuments => is_complete,
            BodyPosition::End => true,
        };
        let output_count = self.count(UsageField::Output).or(self.count(UsageField::Total));
        let has_output = self.text_bytes == 0 || output_count.is_some();
        has_ended && has_output && !self.is_provisional && self.tokens_so_far().is_some()
    }

    /// Records a token count. A zero does not overwrite a known count, because servers send zero as a placeholder for counts
    /// reported earlier and for the fields of other APIs.
    pub(super) fn set_token_count(&mut self, field: UsageField, count: u32) {
        let known = &mut self.token_counts[field as usize];
        *known = known.filter(|_| count == 0).or(Some(count));
    }

    pub(super) fn begin_model_run(&mut self, is_additional: bool) {
        if self.model_runs.len() < MODEL_RUNS_MAX {
            self.model_runs.push(ModelRun {
                is_additional,
                ..ModelRun::default()
            });
        }
    }

    /// Splits the request's `total` tokens by model. Tokens that are not attributed to a specific model are assigned to the
    /// response's model.
    #[must_use]
    pub fn tokens_by_model(&self, mut total: LlmTokens) -> Vec<(String, LlmTokens)> {
        let mut parts = Vec::new();
        for iteration in self.model_runs.iter().filter(|one| !one.model.bytes().is_empty()) {
            let take = |left: &mut u64, field: UsageField| {
                let count = u64::from(iteration.token_counts[field as usize]).min(*left);
                *left -= count;
                count
            };
            let tokens = LlmTokens {
                input: take(&mut total.input, UsageField::Input),
                cache_read: take(&mut total.cache_read, UsageField::CacheRead),
                cache_write: take(&mut total.cache_write, UsageField::CacheWrite),
                output: take(&mut total.output, UsageField::Output),
            };
            parts.push((iteration.model.unescaped(), tokens));
        }
        parts.push((self.model(), total));
        parts.retain(|(_, tokens)| *tokens != LlmTokens::default());
        parts
    }

    /// Estimates the tokens of a request whose prompt has about `prompt_tokens`, using any counts that were reported.
    #[must_use]
    pub fn estimated_tokens(&self, prompt_tokens: u64) -> LlmTokens {
        let input = self.split_total(prompt_tokens).unwrap_or(LlmTokens {
            input: prompt_tokens,
            ..LlmTokens::default()
        });
        let reported = self.output_count().max(input.output);
        LlmTokens {
            output: reported.max(self.text_bytes.div_ceil(BYTES_PER_TOKEN)),
            ..input
        }
    }

    /// Returns the reported counts. If they lack the input, up to `prompt_tokens` of the total are taken for it.
    #[must_use]
    pub fn split_total(&self, prompt_tokens: u64) -> Option<LlmTokens> {
        let (tokens, input) = (
            self.tokens_so_far()?,
            self.unexplained_tokens().min(prompt_tokens),
        );
        Some(LlmTokens {
            input: tokens.input + input,
            output: tokens.output.saturating_sub(input),
            ..tokens
        })
    }

    /// Returns whether a response that began to report usage stopped before its last event.
    #[must_use]
    pub fn is_truncated(&self) -> bool {
        self.position != BodyPosition::End && self.tokens_so_far().is_some()
    }

    /// Returns the model's name, which is empty if the response has none.
    #[must_use]
    pub fn model(&self) -> String {
        self.model.unescaped()
    }

    fn count(&self, field: UsageField) -> Option<u64> {
        self.token_counts[field as usize].map(u64::from)
    }

    fn output_count(&self) -> u64 {
        self.count(UsageField::Output).unwrap_or(0) + self.count(UsageField::Thought).unwrap_or(0)
    }

    /// Returns the tokens that were read from the cache, and those that were written to it.
    fn cache_counts(&self) -> [u64; 2] {
        // A proxy that translates between the APIs may report the same tokens under both names.
        let read = self
            .count(UsageField::CacheReadIncludedInInput)
            .max(self.count(UsageField::CacheRead));
        let written = self
            .count(UsageField::CacheWriteIncludedInInput)
            .max(self.count(UsageField::CacheWrite));
        [read, written].map(|count| count.unwrap_or(0))
    }

    /// Returns the part of the total that could be input or output, because the response has no count of its input.
    fn unexplained_tokens(&self) -> u64 {
        if self.is_input_only
            || self
                .count(UsageField::Prompt)
                .or(self.count(UsageField::Input))
                .is_some()
        {
            return 0;
        }
        let [read, written] = self.cache_counts();
        let known = read + written + self.output_count() + self.count(UsageField::ToolUse).unwrap_or(0);
        self.count(UsageField::Total).unwrap_or(0).saturating_sub(known)
    }

    /// Returns the counts that have been reported, which may not be final. The rest of the total counts as output.
    pub(crate) fn tokens_so_far(&self) -> Option<LlmTokens> {
        let read = self.count(UsageField::CacheReadIncludedInInput);
        let written = self.count(UsageField::CacheWriteIncludedInInput);
        let ([cache_read, cache_write], output) = (self.cache_counts(), self.output_count());
        let total = self.count(UsageField::Total);
        let (prompt, input) = (self.count(UsageField::Prompt), self.count(UsageField::Input));
        let from_prompt = prompt.map(|prompt| prompt.saturating_sub(cache_read + cache_write));
        let from_input = input.map(|input| input.saturating_sub(read.unwrap_or(0) + written.unwrap_or(0)));
        let input = match prompt {
            Some(1..) => from_prompt,
            _ => from_input.or(from_prompt),
        };
        let from_total = total.map(|total| match self.is_input_only {
            true => total.saturating_sub(cache_read + cache_write + output),
            false => 0,
        });
        let has_additional_run = self.model_runs.iter().any(|run| run.is_additional);
        let input = input.max(from_total).or(has_additional_run.then_some(0))?
            + self.count(UsageField::ToolUse).unwrap_or(0);
        let all_input = input + cache_read + cache_write;
        let output = output.max(total.unwrap_or(0).saturating_sub(all_input));
        let with_runs = |count: u64, field: UsageField| {
            let summed = |is_additional: bool| {
                let runs = self
                    .model_runs
                    .iter()
                    .filter(|run| run.is_additional == is_additional);
                runs.map(|run| u64::from(run.token_counts[field as usize]))
                    .sum::<u64>()
            };
            count.max(summed(false)) + summed(true)
        };
        let tokens = LlmTokens {
            input: with_runs(input, UsageField::Input),
            cache_read: with_runs(cache_read, UsageField::CacheRead),
            cache_write: with_runs(cache_write, UsageField::CacheWrite),
            output: with_runs(output, UsageField::Output),
        };
        // Every request uses some tokens, so all zeros are placeholders from a server that does not count.
        Some(tokens).filter(|tokens| *tokens != LlmTokens::default())
    }
}

impl ShortText {
    /// Appends as much of `more` as fits.
    pub fn push(&mut self, more: &[u8]) {
        let free = &mut self.bytes[usize::from(self.length)..];
        let added = more.len().min(free.len());
        free[..added].copy_from_slice(&more[..added]);
        self.length += added as u8;
    }

    fn unescaped(&self) -> String {
        let written = String::from_utf8_lossy(self.bytes());
        serde_json::from_str(&format!("\"{written}\"")).unwrap_or_else(|_| written.into_owned())
    }

    pub(super) fn clear(&mut self) {
        self.length = 0;
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes[..usize::from(self.length)]
    }
}

impl Default for ShortText {
    fn default() -> Self {
        Self {
            bytes: [0; _],
            length: 0,
        }
    }
}

impl PartialEq for ShortText {
    fn eq(&self, other: &Self) -> bool {
        self.bytes() == other.bytes()
    }
}

impl Eq for ShortText {}

impl fmt::Debug for ShortText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.bytes().escape_ascii().to_string().fmt(f)
    }
}
