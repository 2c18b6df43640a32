//! Derives texts from regular expressions, for warnings.

use std::collections::{HashSet, VecDeque};

use regex_automata::hybrid::dfa::DFA;
use regex_automata::nfa::thompson;
use regex_automata::util::{start, syntax};
use regex_automata::{Anchored, MatchKind};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::literal::Extractor;

use super::Pattern;

/// The characters of samples, the most readable first.
const ALPHABET: &[u8] = b"xabcdefghijklmnopqrstuvwyz1234567890/-_.XABCDEFGHIJKLMNOPQRSTUVWYZ~:@,=+!$&'()*;% ";
/// The maximum number of states that one search visits. A search needs about one for each character of its expressions.
const STATES_MAX: usize = 2000;
/// The number of samples at which a search ends. It finds several, because a third route may take the shortest.
const SAMPLES_MAX: usize = 8;

/// Returns short texts that both `regexes` match as a whole and that are `usable`. Subtracts the visited states from `budget`.
pub(crate) fn common_samples(
    regexes: [&str; 2],
    is_usable: impl Fn(&str) -> bool,
    budget: &mut usize,
) -> Vec<String> {
    let mut samples = Vec::new();
    search(regexes, budget, |text| {
        samples.extend(is_usable(text).then(|| text.to_owned()));
        samples.len() < SAMPLES_MAX
    });
    samples
}

/// Searches the product of two automata breadth first, while `visit` returns true for the texts that both accept.
fn search(regexes: [&str; 2], budget: &mut usize, mut visit: impl FnMut(&str) -> bool) -> Option<()> {
    let mut builder = DFA::builder();
    // Clearing a cache would invalidate the states in the queue.
    builder
        .configure(
            DFA::config()
                .match_kind(MatchKind::All)
                .minimum_cache_clear_count(Some(0)),
        )
        .syntax(syntax::Config::new().unicode(false).utf8(false))
        .thompson(thompson::Config::new().utf8(false));
    let [one, other] = [builder.build(regexes[0]).ok()?, builder.build(regexes[1]).ok()?];
    let (mut own, mut theirs) = (one.create_cache(), other.create_cache());
    let anchored = start::Config::new().anchored(Anchored::Yes);
    let first = (
        one.start_state(&mut own, &anchored).ok()?,
        other.start_state(&mut theirs, &anchored).ok()?,
    );
    let (mut queue, mut seen) = (VecDeque::from([(first, String::new())]), HashSet::new());
    for _ in 0..STATES_MAX {
        *budget = budget.checked_sub(1)?;
        let ((a, b), text) = queue.pop_front()?;
        let is_common = one.next_eoi_state(&mut own, a).ok()?.is_match()
            && other.next_eoi_state(&mut theirs, b).ok()?.is_match();
        if is_common && !visit(&text) {
            break;
        }
        // A normalized path has no empty segment.
        for &byte in ALPHABET
            .iter()
            .filter(|byte| **byte != b'/' || !text.ends_with('/'))
        {
            let a = one.next_state(&mut own, a, byte).ok()?;
            if a.is_dead() {
                continue;
            }
            let b = other.next_state(&mut theirs, b, byte).ok()?;
            if !b.is_dead() && seen.insert((a, b, byte == b'/')) {
                queue.push_back(((a, b), format!("{text}{}", char::from(byte))));
            }
        }
    }
    Some(())
}

impl Pattern {
    /// Returns the spelled-out starts of the matching texts, such as `/a/x` and `/a/yz` for `/a/(x|yz).*`. There is at least one.
    pub(crate) fn literal_starts(&self) -> Vec<String> {
        let hir = ParserBuilder::new()
            .unicode(false)
            .utf8(false)
            .build()
            .parse(self.as_str());
        let starts = hir
            .ok()
            .filter(|_| !self.ignores_case)
            .map(|hir| Extractor::new().limit_class(1).extract(&hir));
        match starts.as_ref().and_then(|starts| starts.literals()) {
            Some(starts) if !starts.is_empty() => starts
                .iter()
                .map(|it| String::from_utf8_lossy(it.as_bytes()).into_owned())
                .collect(),
            _ => vec![self.literal_prefix.to_string()],
        }
    }
}
