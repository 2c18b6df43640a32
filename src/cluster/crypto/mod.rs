//! Gossip keys, and the authenticated encryption of datagrams.
//!
//! - [`keyring`]: parses keys.
//! - `key_file`: loads the keys, and reloads a changed file.
//! - [`seal`]: encrypts and decrypts a datagram.
//! - `nonce`: the sequence number in each nonce.

pub(crate) mod key_file;
pub mod keyring;
pub(crate) mod nonce;
pub mod seal;
