//! The limits on size, nesting and aliases that every YAML reader applies. This module does no I/O.
//!
//! A [`Budget`] counts parser events, so a text is rejected before an alias is expanded. Readers that use serde call
//! [`Budget::check`] first, and then parse with [`serde_options`].

use std::collections::HashMap;

use granit_parser::{Event, Parser};
use thiserror::Error;

/// Deepest nesting. The schemas in large Kubernetes CRDs reach about 30 levels.
const DEPTH_MAX: usize = 64;
/// The maximum number of values that anchors and aliases may copy: twenty shared settings for each of 100,000 consumers.
const ALIAS_COPIED_VALUES_MAX: usize = 2_000_000;
/// The maximum bytes of text that aliases may copy: a certificate chain for each of 10,000 upstreams.
const ALIAS_COPIED_BYTES_MAX: usize = 64 << 20;
/// The maximum text that aliases may copy, as a multiple of [`Bounds::bytes_max`]. For small inputs this is stricter than
/// [`ALIAS_COPIED_BYTES_MAX`].
const ALIAS_EXPANSION_FACTOR_MAX: usize = 8;

/// The size limits of one kind of input.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The maximum length of the text.
    pub bytes_max: usize,
    /// The maximum number of scalars, lists and mappings, after expanding aliases.
    pub nodes_max: usize,
}

/// The error for a YAML text that exceeds a size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum BoundError {
    /// The text is too long.
    #[error("the file is larger than {0} bytes")]
    TooLarge(usize),
    /// The nesting is too deep, including that of expanded aliases.
    #[error("YAML nesting exceeds {DEPTH_MAX} levels")]
    TooDeep,
    /// There are too many values.
    #[error("the file has more than {0} values after expanding aliases")]
    TooManyValues(usize),
    /// Aliases copy too much text.
    #[error("YAML aliases expand to more than {0} bytes")]
    AliasExpansionTooLarge(usize),
}

/// Tracks how much of its [`Bounds`] one input has used. An input may consist of several texts and documents.
#[derive(Debug)]
pub struct Budget {
    bounds: Bounds,
    used_bytes: usize,
    value_count: usize,
    alias_copied_size: ExpandedSize,
    /// The unfinished lists and mappings, each with its anchor.
    open_collections: Vec<(usize, ExpandedSize)>,
    sizes_by_anchor: HashMap<usize, ExpandedSize>,
}

/// The expanded size of a value.
#[derive(Clone, Copy, Debug, Default)]
struct ExpandedSize {
    value_count: usize,
    bytes: usize,
    depth: usize,
}

impl Budget {
    /// Creates an unused budget.
    #[must_use]
    pub fn new(bounds: Bounds) -> Self {
        Self {
            bounds,
            used_bytes: 0,
            value_count: 0,
            alias_copied_size: ExpandedSize::default(),
            open_collections: Vec::new(),
            sizes_by_anchor: HashMap::new(),
        }
    }

    /// Counts `text` against the budget. Stops at the first syntax error, which the YAML reader reports later.
    ///
    /// # Errors
    /// Returns the exceeded limit and the line number.
    pub fn check(&mut self, text: &str) -> Result<(), (BoundError, usize)> {
        self.count_text_bytes(text).map_err(|exceeded| (exceeded, 1))?;
        let mut events = Parser::new_from_str(text).map_while(Result::ok);
        events.try_for_each(|(event, span)| {
            self.count_event(&event)
                .map_err(|exceeded| (exceeded, span.start.line()))
        })
    }

    /// Begins a new text and counts its length against the budget. The caller then passes the text's parser events to
    /// [`Self::count_event`].
    pub(crate) fn count_text_bytes(&mut self, text: &str) -> Result<(), BoundError> {
        self.open_collections.clear();
        self.sizes_by_anchor.clear();
        self.used_bytes += text.len();
        if self.used_bytes > self.bounds.bytes_max {
            return Err(BoundError::TooLarge(self.bounds.bytes_max));
        }
        Ok(())
    }

    /// Counts a parser event against the budget. Call it before the YAML reader processes the event.
    pub(crate) fn count_event(&mut self, event: &Event<'_>) -> Result<(), BoundError> {
        let one = |bytes| ExpandedSize {
            value_count: 1,
            bytes,
            depth: 0,
        };
        match event {
            Event::Scalar(text, _, anchor, _) => self.finish_value(*anchor, one(text.len())),
            Event::SequenceStart(_, anchor, _) | Event::MappingStart(_, anchor, _) => {
                self.check_depth(1)?;
                self.open_collections.push((*anchor, one(0)));
                Ok(())
            }
            Event::SequenceEnd | Event::MappingEnd => match self.open_collections.pop() {
                Some((anchor, extent)) => self.finish_value(
                    anchor,
                    ExpandedSize {
                        depth: extent.depth + 1,
                        ..extent
                    },
                ),
                None => Ok(()),
            },
            Event::Alias(anchor) => {
                // The reader rejects an alias of an unfinished value.
                let extent = self.sizes_by_anchor.get(anchor).copied().unwrap_or_default();
                self.count_alias_copy(extent.value_count, extent.bytes)?;
                self.check_depth(extent.depth)?;
                self.add_to_parent(extent);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn finish_value(&mut self, anchor: usize, extent: ExpandedSize) -> Result<(), BoundError> {
        self.add_values(1)?;
        if anchor > 0 {
            // Readers keep a copy of each anchored value, which shares its text.
            self.count_alias_copy(extent.value_count, 0)?;
            self.sizes_by_anchor.insert(anchor, extent);
        }
        self.add_to_parent(extent);
        Ok(())
    }

    fn add_to_parent(&mut self, child: ExpandedSize) {
        if let Some((_, parent)) = self.open_collections.last_mut() {
            parent.value_count += child.value_count;
            parent.bytes += child.bytes;
            parent.depth = parent.depth.max(child.depth);
        }
    }

    fn count_alias_copy(&mut self, values: usize, bytes: usize) -> Result<(), BoundError> {
        self.add_values(values)?;
        self.alias_copied_size.value_count += values;
        self.alias_copied_size.bytes += bytes;
        let bytes_max =
            ALIAS_COPIED_BYTES_MAX.min(self.bounds.bytes_max.saturating_mul(ALIAS_EXPANSION_FACTOR_MAX));
        if self.alias_copied_size.value_count > ALIAS_COPIED_VALUES_MAX {
            Err(BoundError::TooManyValues(ALIAS_COPIED_VALUES_MAX))
        } else if bytes > 0 && self.alias_copied_size.bytes > bytes_max {
            Err(BoundError::AliasExpansionTooLarge(bytes_max))
        } else {
            Ok(())
        }
    }

    fn add_values(&mut self, values: usize) -> Result<(), BoundError> {
        self.value_count += values;
        if self.value_count > self.bounds.nodes_max {
            return Err(BoundError::TooManyValues(self.bounds.nodes_max));
        }
        Ok(())
    }

    fn check_depth(&self, added: usize) -> Result<(), BoundError> {
        if self.open_collections.len() + added > DEPTH_MAX {
            return Err(BoundError::TooDeep);
        }
        Ok(())
    }
}

/// Returns the parser options for a text that has passed [`Budget::check`].
///
/// The options disable the library's own limits, which differ from Weir's and ignore the length of aliased text. They also keep
/// the input out of error messages, because it may contain secrets.
#[cfg(feature = "gateway")]
#[must_use]
pub fn serde_options() -> serde_saphyr::Options {
    let mut options = serde_saphyr::options! {
        with_snippet: false,
        budget: serde_saphyr::budget! {
            max_aliases: usize::MAX,
            max_anchors: usize::MAX,
            max_depth: DEPTH_MAX,
            max_documents: usize::MAX,
            max_events: usize::MAX,
            max_merge_keys: usize::MAX,
            max_nodes: usize::MAX,
            max_recorded_anchor_events: usize::MAX,
            max_total_scalar_bytes: usize::MAX,
            enforce_alias_anchor_ratio: false,
        },
    };
    options.alias_limits.max_total_replayed_events = usize::MAX;
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL_BOUNDS: Bounds = Bounds {
        bytes_max: 1000,
        nodes_max: 200,
    };

    fn check(text: &str) -> Result<(), BoundError> {
        let checked = Budget::new(SMALL_BOUNDS).check(text);
        checked.map_err(|(exceeded, _)| exceeded)
    }

    fn nested_yaml(levels: usize, inner: &str) -> String {
        format!("{}{inner}{}", "[".repeat(levels), "]".repeat(levels))
    }

    fn aliased_yaml(bytes: usize, aliases: usize) -> String {
        format!("[&t {}{}]", "x".repeat(bytes), ",*t".repeat(aliases))
    }

    #[test]
    fn each_bound_admits_its_maximum_and_no_more() {
        let aliased = |levels| format!("[&a {}, {}]", nested_yaml(32, "x"), nested_yaml(levels, "*a"));
        let list = |items: usize| nested_yaml(1, &"a,".repeat(items));
        for (within, beyond, exceeded) in [
            ("x".repeat(1000), "x".repeat(1001), BoundError::TooLarge(1000)),
            (nested_yaml(64, "x"), nested_yaml(65, "x"), BoundError::TooDeep),
            (aliased(31), aliased(32), BoundError::TooDeep),
            (list(199), list(200), BoundError::TooManyValues(200)),
            (
                aliased_yaml(500, 16),
                aliased_yaml(500, 17),
                BoundError::AliasExpansionTooLarge(8000),
            ),
        ] {
            assert_eq!((check(&within), check(&beyond)), (Ok(()), Err(exceeded)));
        }
    }

    #[test]
    fn the_texts_of_one_input_share_a_budget() {
        let (mut budget, text) = (Budget::new(SMALL_BOUNDS), aliased_yaml(200, 30));
        assert_eq!(budget.check(&text), Ok(()));
        assert_eq!(
            budget.check(&text),
            Err((BoundError::AliasExpansionTooLarge(8000), 1))
        );
    }

    #[test]
    fn serde_reads_all_that_the_budget_admits() {
        for text in [nested_yaml(64, "x"), aliased_yaml(1, 190)] {
            assert_eq!(check(&text), Ok(()));
            serde_saphyr::from_str_with_options::<serde_json::Value>(&text, serde_options()).unwrap();
        }
    }
}
