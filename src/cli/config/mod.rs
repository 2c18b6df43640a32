//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod host_checks;
pub(crate) mod kong;
mod load;
mod secrets;
pub(crate) mod text_file;
mod unknown_variables;

pub use self::load::Loaded;
pub use self::text_file::read_text;
pub use self::unknown_variables::UnknownVariables;
