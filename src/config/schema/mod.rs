//! The types that declare a setting, and the reader that applies a declaration to the input.
//!
//! - `setting`: name, default, flag and documentation of a setting.
//! - `values`: its allowed values.
//! - `forms`: the string formats.
//! - `from_text`: parses values within their declared bounds.
//! - `section_reader`: reads one mapping and reports unknown keys.

pub(crate) mod forms;
pub(crate) mod section_reader;
pub(crate) mod setting;
pub(crate) mod values;

mod from_text;
