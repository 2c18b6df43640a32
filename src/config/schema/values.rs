//! The values that a setting allows, and their description.

use std::fmt::Display;

use super::forms::{TextFormat, Redaction};
use super::setting::{Key, Settings};

/// What may stand under a key.
#[derive(Clone, Copy)]
pub(crate) enum ValueType {
    /// A text of this form.
    Text(&'static TextFormat),
    /// One of these words.
    Enum(&'static [&'static str]),
    /// `true` or `false`.
    Boolean,
    /// A whole number from the first to the second.
    Integer(u64, u64),
    /// A size in bytes from the first to the second, with an optional unit.
    Bytes(u64, u64),
    /// A share from the first to the second, both in thousandths.
    Fraction(u32, u32),
    /// A duration from the first to the second.
    Duration(&'static str, &'static str),
    /// Any of these.
    AnyOf(&'static [ValueType]),
    /// A list; one value may stand without.
    List(&'static ValueType),
    /// A section of keys.
    Object(&'static Settings),
    /// A list of sections.
    ObjectList(&'static Settings),
    /// Names that the operator chooses, each with this.
    MapOf(&'static ValueType),
    /// Anything: it is read over.
    Anything,
}

impl ValueType {
    /// In words, as Markdown; empty where there is nothing to say.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Text(form) => form.doc.to_owned(),
            Self::Enum(words) => {
                let words: Vec<_> = words.iter().map(|word| format!("`{word}`")).collect();
                words.join(", ")
            }
            Self::Boolean => "`true`, `false`".to_owned(),
            Self::Integer(low, high) if low == high => group_digits(*low),
            // What only the type of the number bounds.
            Self::Integer(low, high) if *high >= i64::MAX as u64 => format!("{} or more", group_digits(*low)),
            Self::Integer(low, high) => range(group_digits(*low), group_digits(*high)),
            Self::Bytes(low, high) => format!("size, {}", Self::Integer(*low, *high).describe()),
            Self::Fraction(low, high) => range(fraction(*low), fraction(*high)),
            Self::Duration(low, high) => range(low, high),
            Self::AnyOf(several) => {
                let several: Vec<_> = several.iter().map(Self::describe).collect();
                several.join(" or ")
            }
            Self::List(item) => format!("list of {}", item.describe()),
            Self::Object(_) => "section".to_owned(),
            Self::ObjectList(_) => "list of sections".to_owned(),
            Self::MapOf(item) => format!("map of {}", item.describe()),
            Self::Anything => "any".to_owned(),
        }
    }

    /// Returns the values of the mapping key `name` below these, and its entry unless the operator chooses the names.
    pub(crate) fn child(&self, name: &str) -> Option<(Self, Option<&'static Key>)> {
        match self {
            Self::Object(section) | Self::ObjectList(section) => {
                let key = section.all_keys().find(|key| key.name == name)?;
                Some((key.values, Some(key)))
            }
            Self::MapOf(item) => Some((**item, None)),
            Self::List(item) => item.child(name),
            Self::AnyOf(several) => several.iter().find_map(|one| one.child(name)),
            _ => None,
        }
    }

    /// Returns the form of a text in this place, if it is wholly or partly redacted.
    pub(crate) fn secret_format(&self) -> Option<&'static TextFormat> {
        match self {
            Self::Text(form) => Some(*form).filter(|form| !matches!(form.redaction, Redaction::Never)),
            Self::List(item) => item.secret_format(),
            Self::AnyOf(several) => several.iter().find_map(Self::secret_format),
            _ => None,
        }
    }

    /// Whether a scalar or a list of scalars is valid in this place.
    pub(crate) fn is_scalar_or_list(&self) -> bool {
        !matches!(
            self,
            Self::Object(_) | Self::ObjectList(_) | Self::MapOf(_) | Self::Anything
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
            Self::Object(section) => vec![(String::new(), section)],
            Self::ObjectList(section) => vec![("[]".to_owned(), section)],
            Self::AnyOf(several) => several.iter().flat_map(Self::sections).collect(),
            Self::List(item) => below("[]", item),
            Self::MapOf(item) => below(".NAME", item),
            _ => Vec::new(),
        }
    }
}

/// The share that so many thousandths are.
pub(crate) fn fraction(permille: u32) -> f64 {
    f64::from(permille) / 1000.0
}

fn range(low: impl Display, high: impl Display) -> String {
    format!("{low} to {high}")
}

/// With commas between thousands.
fn group_digits(number: u64) -> String {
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
