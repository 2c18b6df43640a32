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

/// Longest time for a whole answer: the API server gives up on a request after a minute by itself.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(65);

/// Largest answer. An object has at most 1.5 MiB in etcd, some more as JSON, and a page has [`PAGE_SIZE`].
const RESPONSE_BYTES_MAX: usize = 512 << 20;

/// Objects that are asked for at once.
pub(crate) const PAGE_SIZE: u32 = 250;

/// Longest line of a watch, which is one object.
const LINE_BYTES_MAX: usize = 8 << 20;

/// Longest answer that is looked at for what went wrong, and how much of that is told.
const ERROR_BYTES_MAX: usize = 64 << 10;

/// Speaks to the API server. Copies share its connections.
#[derive(Clone)]
pub(crate) struct Api(pub(crate) Client);

/// The requests about the objects of `kind` in `namespace`, or in all.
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

/// What manifests of `kind` have as their `apiVersion`.
pub(crate) fn api_version(kind: Kind) -> String {
    let resource = kind.resource();
    if resource.group.is_empty() {
        return resource.version.to_owned();
    }
    format!("{}/{}", resource.group, resource.version)
}

impl Api {
    /// The answer to `request`. Nothing of it is ever logged: it may be a Secret.
    pub(crate) async fn call<T: DeserializeOwned>(&self, request: Request<Vec<u8>>) -> Result<T, RequestError> {
        let response = async { read_body(self.send(request).await?.into_body(), RESPONSE_BYTES_MAX).await };
        let timed_out = |_| RequestError::Timeout(REQUEST_TIMEOUT);
        let bytes = timeout(REQUEST_TIMEOUT, response).await.map_err(timed_out)??;
        serde_json::from_slice(&bytes).map_err(|error| RequestError::malformed(&error))
    }

    /// The answer to `request`, line by line as it comes; a `idle_timeout` ends it.
    pub(crate) async fn watch(
        &self,
        request: Request<Vec<u8>>,
        idle_timeout: Duration,
    ) -> Result<WatchLines, RequestError> {
        let response = timeout(idle_timeout, self.send(request)).await;
        Ok(WatchLines {
            body: response.map_err(|_| RequestError::Timeout(idle_timeout))??.into_body(),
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
        let text = read_body(response.into_body(), ERROR_BYTES_MAX)
            .await
            .unwrap_or_default();
        // Proxies, and the API server where it has too much to do, answer with plain text.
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
        Some(_) => RequestError::TooLong(bytes_max),
        None => RequestError::unreachable(&*error),
    });
    Ok(body?.to_bytes())
}

/// An answer that goes on, in lines.
pub(crate) struct WatchLines {
    body: Body,
    idle_timeout: Duration,
    buffer: BytesMut,
    /// So much of the buffer has no end of a line.
    scanned_bytes: usize,
}

impl WatchLines {
    /// The next line, or nothing at the end. What comes without the end of its line was cut, and is left out.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, RequestError> {
        loop {
            if let Some(end) = memchr::memchr(b'\n', &self.buffer[self.scanned_bytes..]) {
                let line = self.buffer.split_to(self.scanned_bytes + end + 1);
                self.scanned_bytes = 0;
                return Ok(Some(line.freeze()));
            }
            self.scanned_bytes = self.buffer.len();
            if self.scanned_bytes > LINE_BYTES_MAX {
                return Err(RequestError::TooLong(LINE_BYTES_MAX));
            }
            let frame = timeout(self.idle_timeout, self.body.frame()).await;
            let frame = frame.map_err(|_| RequestError::Timeout(self.idle_timeout))?;
            match frame.transpose().map_err(|error| RequestError::unreachable(&error))? {
                Some(frame) => self.buffer.extend(frame.into_data().ok()),
                None => return Ok(None),
            }
        }
    }
}
