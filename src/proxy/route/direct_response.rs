//! Responses that need no upstream: redirects and fixed responses.

use bytes::Bytes;
use http::header::{self, HeaderValue};
use http::{HeaderMap, Response, StatusCode};
use weir_config::FixedResponse;

/// A fixed response, ready to be sent any number of times without a copy.
#[derive(Clone)]
pub(super) struct StaticResponse {
    status: StatusCode,
    content_type: HeaderValue,
    body: Bytes,
}

impl StaticResponse {
    pub(super) fn new(response: &FixedResponse) -> Self {
        Self {
            status: response.status,
            content_type: response.content_type.clone(),
            body: Bytes::from(response.body.clone()),
        }
    }

    pub(super) fn to_direct_response(&self) -> DirectResponse {
        let content_type = self.content_type.clone();
        DirectResponse {
            status: self.status,
            content_type: (!self.body.is_empty()).then_some(content_type),
            location: None,
            headers: HeaderMap::new(),
            body: self.body.clone(),
        }
    }
}

/// A response that a route generates without an upstream.
#[derive(Default)]
pub(crate) struct DirectResponse {
    status: StatusCode,
    content_type: Option<HeaderValue>,
    location: Option<HeaderValue>,
    /// Additional response headers.
    headers: HeaderMap,
    body: Bytes,
}

impl DirectResponse {
    /// Creates a response that has only headers.
    pub(crate) fn headers(fields: HeaderMap) -> Self {
        Self {
            headers: fields,
            ..Self::default()
        }
    }

    /// Creates an uncacheable JSON response, for data that concerns only the caller.
    pub(crate) fn private_json(body: Vec<u8>) -> Self {
        let fields = [(header::CACHE_CONTROL, HeaderValue::from_static("no-store"))];
        Self {
            content_type: Some(HeaderValue::from_static("application/json")),
            body: body.into(),
            ..Self::headers(fields.into_iter().collect())
        }
    }

    pub(crate) fn redirect(status: StatusCode, location: HeaderValue) -> Self {
        Self {
            status,
            location: Some(location),
            ..Self::default()
        }
    }

    pub(crate) fn is_success(&self) -> bool {
        self.status.is_success()
    }

    pub(crate) fn add_headers(&mut self, headers: HeaderMap) {
        self.headers.extend(headers);
    }

    /// Returns the target URL of a redirect.
    #[cfg(test)]
    pub(super) fn location(&self) -> Option<&str> {
        self.location.as_ref().and_then(|location| location.to_str().ok())
    }

    /// Builds the HTTP response, using `body` to convert the content. The content is empty for a HEAD request.
    pub(crate) fn into_response<B>(self, is_head: bool, body: impl FnOnce(Bytes) -> B) -> Response<B> {
        let length = HeaderValue::from(self.body.len());
        // RFC 9110 §8.6, §15.3.6: 204 and 304 get no `Content-Length`, but 205 declares a length of zero.
        let has_length = !matches!(self.status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
        let text = if is_head { Bytes::new() } else { self.body };
        let mut response = Response::new(body(text));
        *response.status_mut() = self.status;
        *response.headers_mut() = self.headers;
        let headers = response.headers_mut();
        let standard = [
            (header::CONTENT_TYPE, self.content_type),
            (header::LOCATION, self.location),
            (header::CONTENT_LENGTH, has_length.then_some(length)),
        ];
        for (name, value) in standard {
            if let Some(value) = value {
                headers.insert(name, value);
            }
        }
        response
    }
}
