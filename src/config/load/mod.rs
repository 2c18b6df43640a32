//! Turns a file, environment variables and flags into a validated configuration.
//!
//! - `yaml_parser`: YAML text to a tree.
//! - `yaml_errors`: explains syntax errors.
//! - `arguments`: the settings that have a flag or variable.
//! - `layer`: one source of settings, and how sources are merged.
//! - `consumers_file`: the separate file of consumers.
//! - `rule_files`: the address lists and templates that rules name.
//! - `secrets`: expands references to variables and files.
//! - `resolve`: reads and validates the merged layer.

pub(crate) mod arguments;
pub(crate) mod consumers_file;
pub(crate) mod layer;
pub(crate) mod resolve;
mod rule_files;
pub(crate) mod secrets;
mod yaml_errors;
pub(crate) mod yaml_parser;
