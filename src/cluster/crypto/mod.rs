//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod key_file;
pub mod keyring;
pub(crate) mod nonce;
pub mod seal;
