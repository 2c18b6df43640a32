//! Users and password hashes in the format of htpasswd files, as nginx's `auth_basic_user_file` accepts them.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use md5::{Digest as _, Md5};
use ring::digest::{self, SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN};
use sha_crypt::{PasswordVerifier as _, ShaCrypt};
use sha2::Sha256;
use subtle::ConstantTimeEq as _;
use thiserror::Error;

use crate::credential_source::BASE64;

/// The maximum bcrypt cost. Each step doubles the work; common tools default to between 5 and 12.
const BCRYPT_COST_MAX: u32 = 14;

/// The maximum number of SHA-crypt rounds, above the defaults of crypt(3) (5,000) and of passlib (656,000).
const SHA_ROUNDS_MAX: u32 = 1_000_000;

/// The maximum password length, as in Apache's `htpasswd`. The work of SHA-crypt grows with the length.
const PASSWORD_BYTES_MAX: usize = 256;

/// The maximum line length, enough for a name of 255 bytes and the longest hash or plain password.
const LINE_BYTES_MAX: usize = 1024;

/// The digits of crypt(3)'s base 64.
const CRYPT_ALPHABET: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// One line of an htpasswd file: `NAME:HASH`, with an optional `:COMMENT`.
#[derive(Clone, PartialEq, Eq)]
pub struct HtpasswdUser {
    name: String,
    hash: String,
    scheme: Scheme,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scheme {
    Bcrypt,
    ShaCrypt,
    /// An MD5-crypt hash. The field holds the hash's prefix, which is an input to the digest.
    Md5Crypt(&'static str),
    /// SHA-1, with or without a salt.
    Sha1,
    Plain,
}

/// The reason why an htpasswd line is invalid. It never contains the line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum HtpasswdError {
    /// The line lacks a name or a colon, or is too long.
    #[error("expected `NAME:HASH`")]
    Syntax,
    /// The hash has no known prefix.
    #[error("unsupported password hash")]
    Unsupported,
    /// The hash has a known prefix, but is truncated or garbled.
    #[error("malformed password hash")]
    Malformed,
    /// Verifying the hash would take seconds.
    #[error(
        "the password hash is too expensive (above bcrypt cost {BCRYPT_COST_MAX} or {SHA_ROUNDS_MAX} rounds)"
    )]
    TooExpensive,
}

impl HtpasswdUser {
    /// The username.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The hash as it was written.
    #[must_use]
    pub fn hash(&self) -> &str {
        &self.hash
    }

    /// Returns whether `password` matches the user's hash. Can block for several seconds.
    #[must_use]
    pub fn verify(&self, password: &[u8]) -> bool {
        if password.len() > PASSWORD_BYTES_MAX {
            return false;
        }
        let hash = &*self.hash;
        match self.scheme {
            Scheme::Bcrypt => bcrypt::verify(password, hash).unwrap_or(false),
            Scheme::ShaCrypt => ShaCrypt::default().verify_password(password, hash).is_ok(),
            Scheme::Md5Crypt(prefix) => md5_parts(hash, prefix).is_some_and(|(salt, expected)| {
                let actual = md5_crypt(password, prefix, salt.as_bytes());
                actual.ct_eq(expected.as_bytes()).into()
            }),
            Scheme::Sha1 => sha1_parts(hash).is_some_and(|(expected, salt)| {
                let actual = digest::digest(&SHA1_FOR_LEGACY_USE_ONLY, &[password, &salt].concat());
                actual.as_ref().ct_eq(&expected).into()
            }),
            // Comparing digests of equal length keeps the timing from revealing the password's length.
            Scheme::Plain => {
                let expected = hash.strip_prefix("{PLAIN}").unwrap_or(hash);
                Sha256::digest(password)[..]
                    .ct_eq(&Sha256::digest(expected)[..])
                    .into()
            }
        }
    }
}

impl FromStr for HtpasswdUser {
    type Err = HtpasswdError;

    fn from_str(line: &str) -> Result<Self, HtpasswdError> {
        let mut fields = line.split(':');
        match (fields.next(), fields.next()) {
            (Some(name), Some(hash)) if !name.is_empty() && line.len() <= LINE_BYTES_MAX => Ok(Self {
                name: name.to_owned(),
                hash: hash.to_owned(),
                scheme: detect_hash_scheme(hash)?,
            }),
            _ => Err(HtpasswdError::Syntax),
        }
    }
}

/// Omits the hash.
impl fmt::Debug for HtpasswdUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HtpasswdUser")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

fn detect_hash_scheme(hash: &str) -> Result<Scheme, HtpasswdError> {
    let starts = |prefixes: &[&'static str]| prefixes.iter().copied().find(|prefix| hash.starts_with(prefix));
    let (scheme, is_cost_ok) = if starts(&["$2a$", "$2b$", "$2y$"]).is_some() {
        let parts = hash.parse::<bcrypt::HashParts>().ok();
        let cost = parts.map(|parts| parts.get_cost()).filter(|cost| *cost >= 4);
        (Scheme::Bcrypt, cost.map(|cost| cost <= BCRYPT_COST_MAX))
    } else if starts(&["$5$", "$6$"]).is_some() {
        let rounds = sha_rounds(hash);
        (Scheme::ShaCrypt, rounds.map(|rounds| rounds <= SHA_ROUNDS_MAX))
    } else if let Some(prefix) = starts(&["$apr1$", "$1$"]) {
        (Scheme::Md5Crypt(prefix), md5_parts(hash, prefix).map(|_| true))
    } else if starts(&["{SHA}", "{SSHA}"]).is_some() {
        (Scheme::Sha1, sha1_parts(hash).map(|_| true))
    } else if starts(&["{PLAIN}"]).is_some() {
        (Scheme::Plain, Some(true))
    } else {
        return Err(HtpasswdError::Unsupported);
    };
    match is_cost_ok {
        Some(true) => Ok(scheme),
        Some(false) => Err(HtpasswdError::TooExpensive),
        None => Err(HtpasswdError::Malformed),
    }
}

fn is_crypt_base64(text: &str, length: usize) -> bool {
    text.len() == length && text.bytes().all(|byte| CRYPT_ALPHABET.contains(&byte))
}

/// The rounds of a well-formed `$5$` or `$6$` hash.
fn sha_rounds(hash: &str) -> Option<u32> {
    let (id, rounds, salt, digest) = match *hash.split('$').collect::<Vec<_>>() {
        [_, id, salt, digest] => (id, 5_000, salt, digest),
        [_, id, rounds, salt, digest] => (id, rounds.strip_prefix("rounds=")?.parse().ok()?, salt, digest),
        _ => return None,
    };
    let is_valid =
        is_crypt_base64(salt, salt.len().max(1)) && is_crypt_base64(digest, if id == "5" { 43 } else { 86 });
    (is_valid && rounds >= 1_000).then_some(rounds)
}

/// Splits an MD5-crypt hash into its salt and its encoded digest.
fn md5_parts<'h>(hash: &'h str, prefix: &str) -> Option<(&'h str, &'h str)> {
    let parts = hash.strip_prefix(prefix)?.split_once('$');
    parts.filter(|(salt, digest)| salt.len() <= 8 && is_crypt_base64(digest, 22))
}

/// Splits a SHA-1 hash into its digest and its salt, which may be empty.
fn sha1_parts(hash: &str) -> Option<(Vec<u8>, Vec<u8>)> {
    let decoded = BASE64.decode(hash.split_once('}')?.1).ok()?;
    let (digest, salt) = decoded.split_at_checked(SHA1_OUTPUT_LEN)?;
    Some((digest.to_vec(), salt.to_vec()))
}

/// Computes the encoded digest of FreeBSD's MD5-crypt, or of Apache's variant, which differs only in `prefix`. No maintained
/// crate implements Apache's variant.
fn md5_crypt(password: &[u8], prefix: &str, salt: &[u8]) -> Vec<u8> {
    let alternate = Md5::digest([password, salt, password].concat());
    let mut input = [password, prefix.as_bytes(), salt].concat();
    input.extend(alternate.iter().cycle().take(password.len()));
    let mut bits = password.len();
    while bits > 0 {
        input.extend(if bits & 1 == 1 { Some(&0) } else { password.first() });
        bits >>= 1;
    }
    let mut digest: [u8; 16] = Md5::digest(input).into();
    for round in 0..1000 {
        let (first, last) = match round % 2 {
            0 => (&digest[..], password),
            _ => (password, &digest[..]),
        };
        let salt = if round % 3 == 0 { &[] } else { salt };
        let middle = if round % 7 == 0 { &[] } else { password };
        digest = Md5::digest([first, salt, middle, last].concat()).into();
    }
    // Little-endian groups of three bytes, in the order that the format prescribes.
    let order = [12, 6, 0, 13, 7, 1, 14, 8, 2, 15, 9, 3, 5, 10, 4, 11];
    let encode = |group: &[usize]| {
        let bytes = group.iter().rev().map(|index| usize::from(digest[*index]));
        let value = bytes.fold(0, |value, byte| value << 8 | byte);
        (0..=group.len()).map(move |digit| CRYPT_ALPHABET[(value >> (6 * digit)) & 63])
    };
    order.chunks(3).flat_map(encode).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TEST_PASSWORD: &str = "correct horse: ünïcode";

    /// Password hashes generated with `openssl passwd`, libxcrypt and Python's hashlib.
    const TEST_PASSWORD_HASHES: &[&str] = &[
        "$2y$04$abcdefghijklmnopqrstuueGdW.bh0/bPS/jDn18or0btjpZvnMI.",
        "$6$rounds=1000$saltsalt$atoo6IFfhJtxMCkTR/w5rwD1eTqWt6fKrYzBkvuDyXLo0jdjscWGY8Ah3p7hh1.Ldy.0nJCariuJ/N57V64w60",
        "$2a$04$abcdefghijklmnopqrstuueGdW.bh0/bPS/jDn18or0btjpZvnMI.",
        "$5$rounds=1000$a.b/c$fuZeHDzrfWE7OUvrLFPLbovaVaqoKc1tJj.KWUN2Pb.",
        "$5$saltsalt$KWgDtL19zw7fmlkykaFJOocAGATJisViFUj/aearbG9",
        "$1$salt$hN/gzBrhoGHAaVysIQr0W.",
        "$apr1$Zx9./abc$pOl8f2gG1596lkVmKO.bY/",
        "{SHA}kaX5Rj7SyATtng4KNX7isEqJ9dM=",
        "{SSHA}00SXXItdd/nUo9dpmiRGITTYT/1zYWx0",
    ];

    #[test]
    fn each_format_accepts_only_its_password() {
        for hash in TEST_PASSWORD_HASHES {
            let user: HtpasswdUser = format!("ann:{hash}:a comment").parse().unwrap();
            assert!(user.verify(TEST_PASSWORD.as_bytes()), "{hash}");
            assert!(!user.verify(b"correct horse") && !user.verify(b""), "{hash}");
            assert!(!format!("{user:?}").contains(hash));
        }
        let plain: HtpasswdUser = "ann:{PLAIN}open".parse().unwrap();
        assert!(plain.verify(b"open") && !plain.verify(b"{PLAIN}open"));
    }

    #[test]
    fn unusable_lines_are_rejected_before_any_request() {
        let error = |line: String| line.parse::<HtpasswdUser>().err();
        for hash in TEST_PASSWORD_HASHES {
            let truncated = format!("ann:{}", &hash[..20]);
            assert_eq!(error(truncated), Some(HtpasswdError::Malformed), "{hash}");
        }
        let bcrypt = |cost: &str| format!("ann:{}", TEST_PASSWORD_HASHES[0].replace("$04$", cost));
        let sha = |rounds: &str| format!("ann:{}", TEST_PASSWORD_HASHES[1].replace("=1000$", rounds));
        for (line, expected) in [
            (bcrypt("$14$"), None),
            (bcrypt("$15$"), Some(HtpasswdError::TooExpensive)),
            (sha("=1000000$"), None),
            (sha("=1000001$"), Some(HtpasswdError::TooExpensive)),
            ("ann:rqXexS6ZhobKA".to_owned(), Some(HtpasswdError::Unsupported)),
            ("ann:".to_owned(), Some(HtpasswdError::Unsupported)),
            ("ann".to_owned(), Some(HtpasswdError::Syntax)),
            (":{PLAIN}a".to_owned(), Some(HtpasswdError::Syntax)),
        ] {
            assert_eq!(error(line.clone()), expected, "{line}");
        }
    }

    proptest! {
        #[test]
        fn parsing_a_damaged_hash_never_panics(hash in prop::sample::select(TEST_PASSWORD_HASHES), at in 0..40_usize, text in ".{0,4}") {
            let (before, after) = hash.split_at(at.min(hash.len()));
            let parsed = format!("ann:{before}{text}{after}").parse::<HtpasswdUser>();
            prop_assert!(parsed.is_err() || parsed.is_ok_and(|user| user.name() == "ann"));
        }
    }
}
