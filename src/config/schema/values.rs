//! The values that a setting allows, and their description.

use std::fmt::Display;

use super::forms::{Redaction, TextFormat};
use super::setting::{Key, Settings};

/// The type and bounds of a setting's value.
#[derive(Clone, Copy)]
pub(crate) enum ValueType {
    /// A string in this format.
    Text(&'static TextFormat),
    /// One of these keywords.
    Enum(&'static [&'static str]),
    /// `true` or `false`.
    Boolean,
    /// An integer in this inclusive range.
    Integer(u64, u64),
    /// A size in bytes in this inclusive range, with an optional unit.
    Bytes(u64, u64),
    /// A fraction in this inclusive range. The bounds are in thousandths.
    Fraction(u32, u32),
    /// A duration in this inclusive range.
    Duration(&'static str, &'static str),
    /// A value of any of these types.
    AnyOf(&'static [ValueType]),
    /// A list of this type. A single value counts as a list of one.
    List(&'static ValueType),
    /// A section with these keys.
    Object(&'static Settings),
    /// A list of sections.
    ObjectList(&'static Settings),
    /// A map from user-chosen names to values of this type.
    MapOf(&'static ValueType),
    /// Any value, which is ignored.
    Ignored,
}

impl ValueType {
    /// Describes the allowed values in Markdown. Empty if there is nothing to describe.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Text(form) => form.description.to_owned(),
            Self::Enum(words) => {
                let words: Vec<_> = words.iter().map(|word| format!("`{word}`")).collect();
                words.join(", ")
            }
            Self::Boolean => "`true`, `false`".to_owned(),
            Self::Integer(low, high) if low == high => group_digits(*low),
            // The only upper bound is that of the integer type.
            Self::Integer(low, high) if *high >= i64::MAX as u64 => format!("{} or more", group_digits(*low)),
            Self::Integer(low, high) => format_range(group_digits(*low), group_digits(*high)),
            Self::Bytes(low, high) => format!("size, {}", Self::Integer(*low, *high).describe()),
            Self::Fraction(low, high) => format_range(fraction(*low), fraction(*high)),
            Self::Duration(low, high) => format_range(low, high),
            Self::AnyOf(several) => {
                let several: Vec<_> = several.iter().map(Self::describe).collect();
                several.join(" or ")
            }
            Self::List(item) => format!("list of {}", item.describe()),
            Self::Object(_) => "section".to_owned(),
            Self::ObjectList(_) => "list of sections".to_owned(),
            Self::MapOf(item) => format!("map of {}", item.describe()),
            Self::Ignored => "any".to_owned(),
        }
    }

    /// Returns the type of the child key `name`, and its declaration unless the key is a user-chosen name.
    pub(crate) fn child(&self, name: &str) -> Option<(Self, Option<&'static Key>)> {
        match self {
            Self::Object(section) | Self::ObjectList(section) => {
                let key = section.all_keys().find(|key| key.name == name)?;
                Some((key.value_type, Some(key)))
            }
            Self::MapOf(item) => Some((**item, None)),
            Self::List(item) => item.child(name),
            Self::AnyOf(several) => several.iter().find_map(|one| one.child(name)),
            _ => None,
        }
    }

    /// Returns the string format of the value, if it is wholly or partly redacted.
    pub(crate) fn secret_format(&self) -> Option<&'static TextFormat> {
        match self {
            Self::Text(form) => Some(*form).filter(|form| !matches!(form.redaction, Redaction::Never)),
            Self::List(item) => item.secret_format(),
            Self::AnyOf(several) => several.iter().find_map(Self::secret_format),
            _ => None,
        }
    }

    /// Returns whether this type accepts a scalar or a list of scalars.
    pub(crate) fn is_scalar_or_list(&self) -> bool {
        !matches!(
            self,
            Self::Object(_) | Self::ObjectList(_) | Self::MapOf(_) | Self::Ignored
        )
    }

    /// Returns the sections that this type can contain, each with the path prefix of its keys, such as `[]`.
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

/// Converts thousandths to a fraction.
pub(crate) fn fraction(permille: u32) -> f64 {
    f64::from(permille) / 1000.0
}

fn format_range(low: impl Display, high: impl Display) -> String {
    format!("{low} to {high}")
}

/// Formats `number` with commas as thousands separators.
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
