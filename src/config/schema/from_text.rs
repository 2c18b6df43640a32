//! Parses booleans, numbers and durations within the bounds that their setting declares.

use std::time::Duration;

use super::values::ValueType;
use crate::text::scalars::{
    BadValue, byte_size_parser, duration, integer_parser, parse_boolean, permille_parser,
};

/// A type that can be parsed from a setting's text using only its declared [`ValueType`].
pub(crate) trait FromText: Sized {
    /// Parses `text`, and checks it against the bounds in `values`.
    fn from_text(text: &str, values: &ValueType) -> Result<Self, BadValue>;
}

impl FromText for bool {
    fn from_text(text: &str, _: &ValueType) -> Result<Self, BadValue> {
        parse_boolean(text)
    }
}

macro_rules! numbers_from_text {
    ($($number:ty),*) => {$(
        impl FromText for $number {
            fn from_text(text: &str, values: &ValueType) -> Result<Self, BadValue> {
                let number = match values {
                    ValueType::Integer(low, high) => integer_parser(*low..=*high)(text)?,
                    ValueType::Bytes(low, high) => byte_size_parser(*low..=*high)(text)?,
                    ValueType::Fraction(low, high) => permille_parser(*low..=*high)(text)?.into(),
                    _ => panic!("an entry has a number for a value, and does not say its bounds"),
                };
                Ok(Self::try_from(number).expect("an entry has no bounds that its type cannot hold"))
            }
        }
    )*};
}

numbers_from_text!(u8, u16, u32, u64, usize);

impl FromText for Duration {
    fn from_text(text: &str, values: &ValueType) -> Result<Self, BadValue> {
        let ValueType::Duration(low, high) = values else {
            panic!("an entry has a duration for a value, and does not say its bounds");
        };
        let bound = |text| humantime::parse_duration(text).expect("the bounds of an entry are durations");
        duration(bound(low)..=bound(high))(text)
    }
}

/// Parses the setting's keyword, such as `never`, as `None`.
impl<T: FromText> FromText for Option<T> {
    fn from_text(text: &str, values: &ValueType) -> Result<Self, BadValue> {
        let ValueType::AnyOf([ValueType::Enum([word]), others]) = values else {
            panic!("an entry may have no value, and does not say the word for it");
        };
        if text == *word {
            return Ok(None);
        }
        T::from_text(text, others).map(Some).map_err(|wrong| BadValue {
            remedy: match wrong.remedy.as_str() {
                "" => format!("or use `{word}`"),
                remedy => format!("{remedy}, or `{word}`"),
            },
            ..wrong
        })
    }
}
