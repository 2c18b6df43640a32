//! Key documents in a build without the Cargo feature `gateway`. None has a usable key.

use super::key::TokenKey;

#[derive(Debug)]
pub(crate) struct Jwk {
    pub(crate) id: Option<String>,
    pub(crate) issuer: Option<String>,
    pub(crate) key: TokenKey,
}

pub(crate) fn parse_jwks(_document: &[u8]) -> Vec<Jwk> {
    Vec::new()
}
