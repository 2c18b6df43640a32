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

pub(crate) use diagnostics::Notes;
pub(crate) use files::merged;
pub use files::{KONG_FILE_BYTES_MAX, Source};
pub(crate) use placeholders::{fill, forbid_vaults};
pub(crate) use record::{Defaults, Record};
pub use substitutions::Variables;
pub(crate) use substitutions::{Encoding, Substitutions};
