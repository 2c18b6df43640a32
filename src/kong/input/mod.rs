//! Reads Kong's files, and reports problems with their position.
//!
//! - `files`: merges the files into one tree.
//! - `substitutions`: tracks the values that come from environment variables.
//! - `placeholders`: resolves variables and vault references.
//! - `diagnostics`: collects errors and findings.
//! - `record`: reads typed fields, and reports unknown ones.

mod diagnostics;
mod files;
mod placeholders;
mod record;
mod substitutions;

pub(crate) use diagnostics::Diagnostics;
pub(crate) use files::merge_files;
pub use files::{KONG_FILE_BYTES_MAX, KongFile};
pub(crate) use placeholders::{forbid_vault_refs, substitute};
pub(crate) use record::{Defaults, Record};
pub use substitutions::VariableLookup;
pub(crate) use substitutions::{LiteralEncoding, Substitutions};
