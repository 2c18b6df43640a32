//! Normalizes the host of a request for matching.

use std::borrow::Cow;
use std::cell::OnceCell;

use crate::UrlScheme;

/// The host of a request, which is normalized only if a rule reads it.
pub struct RequestHost<'h> {
    sent: &'h str,
    lowercase: OnceCell<String>,
    selector_values: OnceCell<Box<[String]>>,
}

impl<'h> RequestHost<'h> {
    /// Wraps the host as the client sent it.
    #[inline]
    pub fn new(sent: &'h str) -> Self {
        Self {
            sent,
            lowercase: OnceCell::new(),
            selector_values: OnceCell::new(),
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

    /// Returns the normalized values of the selectors that match this host: its name, and its name and port. Without
    /// a port, it has the default port of `scheme` (RFC 9110 §4.2.3), which must be the same in every call.
    #[must_use]
    pub fn selector_values(&self, scheme: Option<UrlScheme>) -> &[String] {
        self.selector_values.get_or_init(|| {
            let default_port = scheme.map(|scheme| match scheme {
                UrlScheme::Http => "80",
                UrlScheme::Https => "443",
            });
            let name = self.normalized();
            let with_port = port(self.sent)
                .or(default_port)
                .map(|port| format!("{name}:{port}"));
            [name.to_owned()].into_iter().chain(with_port).collect()
        })
    }
}

/// Normalizes the value of a `header:host` selector like [`normalize_host`], but keeps its port.
pub(super) fn normalize_host_selector(value: &str) -> String {
    match (normalize_host(value), port(value)) {
        (name, Some(port)) => format!("{name}:{port}"),
        (name, None) => name.into_owned(),
    }
}

/// Returns the port of `host` without leading zeros. An empty port is no port (RFC 3986 §6.2.3).
fn port(host: &str) -> Option<&str> {
    let digits = host.get(without_port(host).len() + 1..)?;
    (!digits.is_empty()).then(|| digits.trim_start_matches('0'))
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
