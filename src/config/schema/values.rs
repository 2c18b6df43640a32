//! The values that a setting allows, and their description.

use std::fmt::Display;

use super::forms::{Form, Hides};
use super::setting::{Key, Settings};

/// What may stand under a key.
#[derive(Clone, Copy)]
pub(crate) enum Values {
    /// A text of this form.
    Text(&'static Form),
    /// One of these words.
    Words(&'static [&'static str]),
    /// `true` or `false`.
    Boolean,
    /// A whole number from the first to the second.
    Integer(u64, u64),
    /// A size in bytes from the first to the second, with an optional unit.
    Bytes(u64, u64),
    /// A share from the first to the second, both in thousandths.
    Share(u32, u32),
    /// A duration from the first to the second.
    Duration(&'static str, &'static str),
    /// Any of these.
    Either(&'static [Values]),
    /// A list; one value may stand without.
    List(&'static Values),
    /// A section of keys.
    Keys(&'static Settings),
    /// A list of sections.
    ListOfKeys(&'static Settings),
    /// Names that the operator chooses, each with this.
    ByName(&'static Values),
    /// Anything: it is read over.
    Anything,
}

impl Values {
    /// In words, as Markdown; empty where there is nothing to say.
    pub(crate) fn in_words(&self) -> String {
        match self {
            Self::Text(form) => form.says.to_owned(),
            Self::Words(words) => {
                let words: Vec<_> = words.iter().map(|word| format!("`{word}`")).collect();
                words.join(", ")
            }
            Self::Boolean => "`true`, `false`".to_owned(),
            Self::Integer(low, high) if low == high => grouped(*low),
            // What only the type of the number bounds.
            Self::Integer(low, high) if *high >= i64::MAX as u64 => format!("{} or more", grouped(*low)),
            Self::Integer(low, high) => range(grouped(*low), grouped(*high)),
            Self::Bytes(low, high) => format!("size, {}", Self::Integer(*low, *high).in_words()),
            Self::Share(low, high) => range(share(*low), share(*high)),
            Self::Duration(low, high) => range(low, high),
            Self::Either(several) => {
                let several: Vec<_> = several.iter().map(Self::in_words).collect();
                several.join(" or ")
            }
            Self::List(item) => format!("list of {}", item.in_words()),
            Self::Keys(_) => "section".to_owned(),
            Self::ListOfKeys(_) => "list of sections".to_owned(),
            Self::ByName(item) => format!("map of {}", item.in_words()),
            Self::Anything => "any".to_owned(),
        }
    }

    /// Returns the values of the mapping key `name` below these, and its entry unless the operator chooses the names.
    pub(crate) fn child(&self, name: &str) -> Option<(Self, Option<&'static Key>)> {
        match self {
            Self::Keys(section) | Self::ListOfKeys(section) => {
                let key = section.all_keys().find(|key| key.name == name)?;
                Some((key.values, Some(key)))
            }
            Self::ByName(item) => Some((**item, None)),
            Self::List(item) => item.child(name),
            Self::Either(several) => several.iter().find_map(|one| one.child(name)),
            _ => None,
        }
    }

    /// Returns the form of a text in this place, if it is wholly or partly redacted.
    pub(crate) fn secret_form(&self) -> Option<&'static Form> {
        match self {
            Self::Text(form) => Some(*form).filter(|form| !matches!(form.hides, Hides::Nothing)),
            Self::List(item) => item.secret_form(),
            Self::Either(several) => several.iter().find_map(Self::secret_form),
            _ => None,
        }
    }

    /// Whether a scalar or a list of scalars is valid in this place.
    pub(crate) fn is_scalar_or_list(&self) -> bool {
        !matches!(
            self,
            Self::Keys(_) | Self::ListOfKeys(_) | Self::ByName(_) | Self::Anything
        )
    }

    /// The sections that may stand here, each with what its keys have before them in a path.
    pub(crate) fn sections(&self) -> Vec<(String, &'static Settings)> {
        let below = |prefix: &str, values: &Self| {
            let sections = values.sections().into_iter();
            let sections = sections.map(|(path, section)| (format!("{prefix}{path}"), section));
            sections.collect()
        };
        match self {
            Self::Keys(section) => vec![(String::new(), section)],
            Self::ListOfKeys(section) => vec![("[]".to_owned(), section)],
            Self::Either(several) => several.iter().flat_map(Self::sections).collect(),
            Self::List(item) => below("[]", item),
            Self::ByName(item) => below(".NAME", item),
            _ => Vec::new(),
        }
    }
}

/// The share that so many thousandths are.
pub(crate) fn share(permille: u32) -> f64 {
    f64::from(permille) / 1000.0
}

fn range(low: impl Display, high: impl Display) -> String {
    format!("{low} to {high}")
}

/// With commas between thousands.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}
