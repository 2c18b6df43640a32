//! Lines of htpasswd files in a build without the Cargo feature `gateway`. Their hashes are not parsed.

use std::fmt;
use std::str::FromStr;

use thiserror::Error;

/// One line of an htpasswd file.
#[derive(Clone, PartialEq, Eq)]
pub struct HtpasswdUser {
    name: String,
    hash: String,
}

/// The line lacks a colon.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("expected `NAME:HASH`")]
pub struct HtpasswdError;

impl HtpasswdUser {
    /// Returns the username.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the unparsed password hash, which is the part of the line after the username.
    #[must_use]
    pub fn hash(&self) -> &str {
        &self.hash
    }
}

impl FromStr for HtpasswdUser {
    type Err = HtpasswdError;

    fn from_str(line: &str) -> Result<Self, HtpasswdError> {
        let (name, hash) = line.split_once(':').ok_or(HtpasswdError)?;
        let (name, hash) = (name.to_owned(), hash.to_owned());
        Ok(Self { name, hash })
    }
}

impl fmt::Debug for HtpasswdUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(redacted)")
    }
}
