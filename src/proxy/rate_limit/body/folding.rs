//! The forms in which the values of fields are compared. They are here to keep the Unicode tables out of embedded nodes.

use std::ops::RangeInclusive;

use icu_normalizer::properties::CanonicalCombiningClassMapBorrowed;
use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};
use weir_config::RuleDefinition;
use weir_core::KeyPart;

use super::FieldError;

/// The length above which a value is no name; an email address has at most 254 bytes. Normalization is slow, and can make a text
/// eleven times as long, so a longer value loses only its ASCII case.
const NAME_BYTES_MAX: usize = 512;

/// The letters without a decomposition that the `_ci` collations of MariaDB 10.11 equate with ASCII.
const ASCII_EQUIVALENTS: [(&str, &str); 20] = [
    ("\u{363}\u{1dd3}", "a"),
    ("Ææ", "ae"),
    ("\u{368}\u{1dd7}", "c"),
    ("ÐðĐđꝹꝺ\u{369}\u{1dd8}\u{1dd9}", "d"),
    ("\u{364}", "e"),
    ("Ꝼꝼ", "f"),
    ("Ᵹᵹ\u{1dda}", "g"),
    ("Ħħ\u{36a}", "h"),
    ("\u{365}", "i"),
    ("Łł\u{1ddd}", "l"),
    ("\u{36b}", "m"),
    ("\u{1de0}", "n"),
    ("Øø\u{366}", "o"),
    ("Œœ", "oe"),
    ("Ꞃꞃ\u{36c}\u{1dca}", "r"),
    ("Ꞅꞅ\u{1de4}\u{1de5}", "s"),
    ("Ꞇꞇ\u{36d}", "t"),
    ("\u{367}", "u"),
    ("\u{36e}", "v"),
    ("\u{36f}", "x"),
];

/// The alphabetic characters without a combining class that those collations ignore, or that are invisible.
const ALPHABETIC_MARKS: [RangeInclusive<u32>; 27] = [
    0x640..=0x640,
    0x824..=0x828,
    0x900..=0x903,
    0x981..=0x983,
    0xa01..=0xa03,
    0xa70..=0xa71,
    0xa81..=0xa83,
    0xb01..=0xb03,
    0xb82..=0xb82,
    0xc01..=0xc03,
    0xc82..=0xc83,
    0xd02..=0xd03,
    0xd82..=0xd83,
    0xe4d..=0xe4d,
    0xecd..=0xecd,
    0xf7e..=0xf7f,
    0x1036..=0x1038,
    0x115f..=0x1160,
    0x17c6..=0x17c8,
    0x1a74..=0x1a74,
    0x1b00..=0x1b04,
    0x1b80..=0x1b82,
    0x1cf2..=0x1cf2,
    0xa80b..=0xa80b,
    0xa880..=0xa881,
    0xa980..=0xa983,
    0xfe73..=0xfe73,
];

/// The differences between values that a rule ignores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Folding {
    /// Case, Unicode form and surrounding spaces.
    #[default]
    Text,
    /// Also accents, spaces and invisible characters, as a database does when it looks up an account.
    Account,
}

impl Folding {
    /// Returns the folding of the keys of `rule`, which is one of `all`. Different customers must not share a quota or a bill.
    #[must_use]
    pub fn of_keys(rule: &RuleDefinition, all: &[RuleDefinition]) -> Self {
        if rule.limits_guesses(all) {
            Self::Account
        } else {
            Self::Text
        }
    }

    /// Returns the form that all spellings of `value` share.
    ///
    /// # Errors
    /// The value is too long to find out which account it names.
    pub fn fold(self, value: &str) -> Result<String, FieldError> {
        let text = trim(value);
        if self == Self::Text {
            return Ok(normalize(text));
        }
        if text.is_ascii() {
            return Ok(without_ignorable(text).to_ascii_lowercase());
        }
        let decomposer = DecomposingNormalizerBorrowed::new_nfkd();
        let decomposed =
            collect_name(text, || decomposer.normalize_iter(text.chars())).ok_or(FieldError::TooLong)?;
        let letters = without_ignorable(&decomposed);
        Ok(normalize(if letters.is_empty() { text } else { &letters }))
    }
}

/// Returns `value` under [`Folding::Text`]. Login forms apply NFKC (Unicode Standard Annex 15), under which `ａ` is `a`.
#[must_use]
pub fn normalize(value: &str) -> String {
    let (text, composer) = (trim(value), ComposingNormalizerBorrowed::new_nfkc());
    let composed = (!text.is_ascii()).then(|| collect_name(text, || composer.normalize_iter(text.chars())));
    composed.flatten().map_or_else(
        || text.to_ascii_lowercase(),
        |name| KeyPart::fold_body_value(&name),
    )
}

fn trim(value: &str) -> &str {
    value.trim_matches(|c: char| c.is_whitespace() || c.is_control() || c == '\u{feff}')
}

/// Collects the `normalized` form of `text`, unless either is too long for a name.
fn collect_name<I: Iterator<Item = char>>(text: &str, normalized: impl FnOnce() -> I) -> Option<String> {
    let mut chars = (text.len() <= NAME_BYTES_MAX).then(normalized)?;
    let name = chars.by_ref().take(NAME_BYTES_MAX).collect();
    chars.next().is_none().then_some(name)
}

/// Removes the marks, spaces, and non-ASCII symbols of a `decomposed` text. Keeps NUL, for which the caller rejects the value.
fn without_ignorable(decomposed: &str) -> String {
    let mut letters = String::new();
    for c in decomposed.chars() {
        if c.is_ascii() {
            letters.extend((c.is_ascii_graphic() || c == '\0').then_some(c));
        } else if let Some((_, ascii)) = ASCII_EQUIVALENTS.iter().find(|(forms, _)| forms.contains(c)) {
            letters.push_str(ascii);
        } else if is_letter(c)
            || letters
                .chars()
                .next_back()
                .is_some_and(|base| distinguishes_names(base, c))
        {
            letters.push(c);
        }
    }
    letters
}

fn is_letter(c: char) -> bool {
    c.is_alphanumeric()
        && CanonicalCombiningClassMapBorrowed::new().get_u8(c) == 0
        && !ALPHABETIC_MARKS.iter().any(|marks| marks.contains(&c.into()))
}

/// Returns whether `mark` makes another letter of `base`: in `й`, in the scripts of South and Southeast Asia, and in kana.
fn distinguishes_names(base: char, mark: char) -> bool {
    match mark {
        '\u{306}' => matches!(base, 'и' | 'И'),
        '\u{900}'..='\u{17ff}' | '\u{3099}' | '\u{309a}' => u32::from(base) >> 8 == u32::from(mark) >> 8,
        _ => false,
    }
}
