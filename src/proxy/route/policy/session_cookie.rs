//! Issues session affinity cookies. A cookie is a random value that every node maps to the same endpoint, so nodes share no
//! session state.

use http::header::COOKIE;
use http::{HeaderMap, HeaderValue};
use weir_config::{IdGenerator, SessionCookie, UrlScheme};

use super::checks::PolicyContext;
use crate::upstream::cookie;

/// A cookie for a client that has none.
pub(crate) struct NewSession {
    /// The `Cookie` header that the client will send next. Load balancing already uses it for this request.
    pub(crate) request_cookie_header: HeaderMap,
    pub(crate) set_cookie: HeaderValue,
}

impl NewSession {
    pub(crate) fn create_if_missing(
        config: &SessionCookie,
        headers: &HeaderMap,
        context: &impl PolicyContext,
    ) -> Option<Box<Self>> {
        if cookie(headers, config.name.as_bytes()).is_some() {
            return None;
        }
        let id = context.new_id(IdGenerator::Uuid);
        let pair = format!("{}={}", config.name, id.to_str().ok()?);
        let mut set_cookie = format!("{pair}; {}", config.attributes);
        let is_secure = |attribute: &str| attribute.trim().eq_ignore_ascii_case("secure");
        if context.scheme() == UrlScheme::Https && !config.attributes.split(';').any(is_secure) {
            set_cookie.push_str("; Secure");
        }
        Some(Box::new(Self {
            request_cookie_header: HeaderMap::from_iter([(COOKIE, pair.try_into().ok()?)]),
            set_cookie: set_cookie.into_bytes().try_into().ok()?,
        }))
    }
}
