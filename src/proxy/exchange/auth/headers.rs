//! The headers that an external authentication service adds to a request and its response.

use http::header::{self, HeaderMap, HeaderValue};
use weir_config::ExternalAuth;

use crate::protocol::headers::sanitize::drop_with_aliases;

/// The headers that the authentication service adds to a request and its response.
#[derive(Default)]
pub(crate) struct AuthHeaders {
    /// The `copy_headers` that the service returned.
    pub(super) copied_headers: HeaderMap,
    /// The service's `Set-Cookie` values, which refresh or clear the client's session.
    pub(super) cookies: Vec<HeaderValue>,
}

impl AuthHeaders {
    /// Replaces the `copy_headers` of a request. Those that the service did not return are removed.
    pub(crate) fn apply_to_request(&self, config: &ExternalAuth, headers: &mut HeaderMap) {
        for name in &config.copy_headers {
            drop_with_aliases(headers, name.as_str());
        }
        headers.extend(self.copied_headers.clone());
    }

    pub(crate) fn apply_to_response(&self, headers: &mut HeaderMap) {
        for cookie in &self.cookies {
            headers.append(header::SET_COOKIE, cookie.clone());
        }
    }
}
