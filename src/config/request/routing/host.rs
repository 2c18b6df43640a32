//! Normalizes the host of a request for matching.

use std::borrow::Cow;
use std::cell::OnceCell;

/// The host of a request, which is normalized only if a rule counts by it.
pub struct RequestHost<'h> {
    sent: &'h str,
    lowercase: OnceCell<String>,
}

impl<'h> RequestHost<'h> {
    /// Wraps the host as the client sent it.
    #[inline]
    pub fn new(sent: &'h str) -> Self {
        Self {
            sent,
            lowercase: OnceCell::new(),
        }
    }

    /// Returns the result of [`normalize_host`].
    #[inline]
    pub fn normalized(&self) -> &str {
        match normalize_host(self.sent) {
            Cow::Borrowed(host) => host,
            Cow::Owned(host) => self.lowercase.get_or_init(|| host),
        }
    }
}

/// Returns `host` in lowercase, without a port or a trailing dot.
#[inline]
pub fn normalize_host(host: &str) -> Cow<'_, str> {
    let host = without_port(host);
    let host = host.strip_suffix('.').unwrap_or(host);
    // There is no early exit, so that the loop is vectorized.
    let uppercase_flags = host.bytes().map(|byte| byte.is_ascii_uppercase());
    let has_uppercase = uppercase_flags.fold(false, |has, is_uppercase| has | is_uppercase);
    if has_uppercase {
        Cow::Owned(host.to_ascii_lowercase())
    } else {
        Cow::Borrowed(host)
    }
}

/// Removes the port, if any, from `host:port` or `[v6]:port`.
#[inline]
pub fn without_port(host: &str) -> &str {
    match memchr::memrchr2(b':', b']', host.as_bytes()) {
        Some(at) if host.as_bytes().get(at) == Some(&b':') => host.get(..at).unwrap_or(host),
        _ => host,
    }
}
