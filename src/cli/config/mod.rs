//! Loads a node's configuration from flags, environment variables and files.
//!
//! - `load`: merges and validates all sources.
//! - `text_file`: reads and decodes a file.
//! - `kong`: reads Kong files and directories.
//! - `secrets`: the `WEIR_*_FILE` variables.
//! - `unknown_variables`: finds misspelled `WEIR_` variables.
//! - `host_checks`: checks the files and addresses that the configuration references.

pub(crate) mod host_checks;
pub(crate) mod kong;
mod load;
mod secrets;
pub(crate) mod text_file;
mod unknown_variables;

pub use self::load::LoadedConfig;
pub use self::text_file::read_text;
pub use self::unknown_variables::UnknownVariables;
