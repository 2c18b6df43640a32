//! A stub JWKS parser for builds without the Cargo feature `gateway`. It finds no usable key in any document.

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
