//! Sends one request to the API server, and reads the response as JSON or as the lines of a watch.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::header::RETRY_AFTER;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use kube::Client;
use kube::api::{ApiResource, DynamicObject, Request as Requests, Resource as _};
use kube::client::Body;
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use weir_kubernetes::Kind;

use super::error::{ApiStatus, RequestError};

/// The timeout for a complete response. The API server's own request timeout is one minute.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(65);

/// The maximum response size. An object has at most 1.5 MiB in etcd, somewhat more as JSON, and a page has [`PAGE_SIZE`]
/// objects.
const RESPONSE_BYTES_MAX: usize = 512 << 20;

/// The number of objects per page of a list.
pub(crate) const PAGE_SIZE: u32 = 250;

/// The maximum length of a line of a watch, which holds one object.
const WATCH_LINE_BYTES_MAX: usize = 8 << 20;

/// The maximum size of an error response body that is read.
const ERROR_BODY_BYTES_MAX: usize = 64 << 10;

/// A client of the API server. Clones share its connections.
#[derive(Clone)]
pub(crate) struct ApiClient(pub(crate) Client);

/// Returns the request builder for objects of `kind` in `namespace`, or in all namespaces if it is `None`.
pub(crate) fn requests(kind: Kind, namespace: Option<&str>) -> Requests {
    let resource = kind.resource();

    let resource = ApiResource {
        group: resource.group.to_owned(),
        version: resource.version.to_owned(),
        api_version: api_version(kind),
        kind: resource.kind.to_owned(),
        plural: resource.plural.to_owned(),
    };
    Requests::new(DynamicObject::url_path(&resource, namespace))
}

/// Returns the `apiVersion` of `kind`.
pub(crate) fn api_version(kind: Kind) -> String {
    let resource = kind.resource();
    if resource.group.is_empty() {
        return resource.version.to_owned();
    }
    format!("{}/{}", resource.group, resource.version)
}

impl ApiClient {
    /// Sends `request` and parses the JSON response. The response is never logged, because it may be a Secret.
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        request: Request<Vec<u8>>,
    ) -> Result<T, RequestError> {
        let response = async { read_body(self.send(request).await?.into_body(), RESPONSE_BYTES_MAX).await };
        let timed_out = |_| RequestError::Timeout(REQUEST_TIMEOUT);
        let bytes = timeout(REQUEST_TIMEOUT, response).await.map_err(timed_out)??;
        serde_json::from_slice(&bytes).map_err(|error| RequestError::malformed(&error))
    }

    /// Sends `request` and streams the response line by line. The stream fails if no data arrives for `idle_timeout`.
    pub(crate) async fn watch(
        &self,
        request: Request<Vec<u8>>,
        idle_timeout: Duration,
    ) -> Result<WatchLines, RequestError> {
        let response = timeout(idle_timeout, self.send(request)).await;
        Ok(WatchLines {
            body: response
                .map_err(|_| RequestError::Timeout(idle_timeout))??
                .into_body(),
            idle_timeout,
            buffer: BytesMut::new(),
            scanned_bytes: 0,
        })
    }

    async fn send(&self, request: Request<Vec<u8>>) -> Result<Response<Body>, RequestError> {
        let response = self.0.send(request.map(Body::from)).await;
        let response = response.map_err(|error| RequestError::unreachable(&error))?;
        if response.status().is_success() {
            return Ok(response);
        }
        let code = response.status().as_u16();
        let retry_after = retry_after(response.headers());
        let text = read_body(response.into_body(), ERROR_BODY_BYTES_MAX)
            .await
            .unwrap_or_default();
        // Proxies and an overloaded API server respond with plain text.
        let status = serde_json::from_slice(&text).unwrap_or_else(|_| ApiStatus {
            message: String::from_utf8_lossy(&text).into_owned(),
            ..ApiStatus::default()
        });
        Err(RequestError::rejected(ApiStatus { code, ..status }, retry_after))
    }
}

fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let seconds = headers.get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds))
}

async fn read_body(body: Body, bytes_max: usize) -> Result<Bytes, RequestError> {
    let body = Limited::new(body, bytes_max).collect().await;
    let body = body.map_err(|error| match error.downcast_ref::<LengthLimitError>() {
        Some(_) => RequestError::ResponseTooLarge(bytes_max),
        None => RequestError::unreachable(&*error),
    });
    Ok(body?.to_bytes())
}

/// The streaming response of a watch, read line by line.
pub(crate) struct WatchLines {
    body: Body,
    idle_timeout: Duration,
    buffer: BytesMut,
    /// The length of the buffer prefix that is known to contain no newline.
    scanned_bytes: usize,
}

impl WatchLines {
    /// Returns the next line, or `None` at the end of the stream. A last line without a newline is incomplete, so it is
    /// discarded.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, RequestError> {
        loop {
            if let Some(end) = memchr::memchr(b'\n', &self.buffer[self.scanned_bytes..]) {
                let line = self.buffer.split_to(self.scanned_bytes + end + 1);
                self.scanned_bytes = 0;
                return Ok(Some(line.freeze()));
            }
            self.scanned_bytes = self.buffer.len();
            if self.scanned_bytes > WATCH_LINE_BYTES_MAX {
                return Err(RequestError::ResponseTooLarge(WATCH_LINE_BYTES_MAX));
            }
            let frame = timeout(self.idle_timeout, self.body.frame()).await;
            let frame = frame.map_err(|_| RequestError::Timeout(self.idle_timeout))?;
            let frame_result = frame.transpose();
            match frame_result.map_err(|error| RequestError::unreachable(&error))? {
                Some(frame) => self.buffer.extend(frame.into_data().ok()),
                None => return Ok(None),
            }
        }
    }
}
