//! Compiles each regular expression once, however many routes and configuration generations use it.
//!
//! The registry is only a cache: it keeps no expression alive, and no result depends on it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::ast::parse::Parser;

use super::PatternError;

/// The maximum size of a compiled pattern. Matching time is proportional to that size and to the length of the text.
const COMPILED_BYTES_MAX: usize = 64 * 1024;

/// The compiled size in bytes above which a pattern counts as large. A pattern for a path of about 150 characters stays within
/// this size.
const SMALL_PATTERN_BYTES_MAX: usize = 8 * 1024;

/// The maximum size of the DFA cache, per pattern and thread.
const DFA_CACHE_BYTES_MAX: usize = 256 * 1024;

type Registry = BTreeMap<Arc<str>, Weak<CompiledPattern>>;

/// A regular expression that is anchored at both ends.
pub(super) struct CompiledPattern {
    /// The source of the pattern, without the anchors.
    pub(super) source: Arc<str>,
    pub(super) regex: Regex,
    pub(super) is_large: bool,
}

impl CompiledPattern {
    pub(super) fn get_or_compile(text: &str) -> Result<Arc<Self>, PatternError> {
        let known = lock_registry().get(text).and_then(Weak::upgrade);
        if let Some(known) = known {
            return Ok(known);
        }
        let compiled = Arc::new(Self::new(text)?);
        lock_registry().insert(Arc::clone(&compiled.source), Arc::downgrade(&compiled));
        Ok(compiled)
    }

    fn new(text: &str) -> Result<Self, PatternError> {
        // Validate the pattern alone first, because wrapping it in a group would make an invalid pattern such as `a)|(b`
        // valid.
        Parser::new().parse(text).map_err(|error| syntax_error(&error))?;
        let anchored = format!(r"\A(?:{text})\z");
        let compile = |bytes_max| {
            let mut builder = RegexBuilder::new(&anchored);
            builder
                .unicode(false)
                .size_limit(bytes_max)
                .dfa_size_limit(DFA_CACHE_BYTES_MAX)
                .build()
        };
        let small = compile(SMALL_PATTERN_BYTES_MAX);
        let is_large = small.is_err();
        let compiled = small.or_else(|_| compile(COMPILED_BYTES_MAX));
        let regex = compiled.map_err(|error| match error {
            regex::Error::CompiledTooBig(_) => {
                PatternError("the compiled regular expression exceeds the size limit".to_owned())
            }
            other => syntax_error(&other),
        })?;
        Ok(Self {
            source: text.into(),
            regex,
            is_large,
        })
    }
}

impl Drop for CompiledPattern {
    fn drop(&mut self) {
        let mut registry = lock_registry();
        // Another thread may have compiled the same text in the meantime.
        let entry = registry.get(&self.source);
        if entry.is_some_and(|entry| entry.strong_count() == 0) {
            registry.remove(&self.source);
        }
    }
}

fn lock_registry() -> MutexGuard<'static, Registry> {
    static REGISTRY: Mutex<Registry> = Mutex::new(BTreeMap::new());
    REGISTRY.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Converts a regex parser error to a `PatternError`. Keeps only the last line of the message, because the other lines quote
/// the pattern.
fn syntax_error(error: &impl ToString) -> PatternError {
    let text = error.to_string();
    let last = text.lines().last().unwrap_or_default();
    PatternError(last.trim_start_matches("error: ").to_owned())
}
