//! Key documents in a build without the Cargo feature `gateway`. None has a usable key.

use super::token_key::TokenKey;

#[derive(Debug)]
pub(super) struct Jwk {
    pub(super) id: Option<String>,
    pub(super) issuer: Option<String>,
    pub(super) key: TokenKey,
}

pub(super) fn parse(_document: &[u8]) -> Vec<Jwk> {
    Vec::new()
}
