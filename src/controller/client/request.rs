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

use super::error::{Complaint, Failure};

/// Longest time for a whole answer: the API server gives up on a request after a minute by itself.
const ANSWER_MAX: Duration = Duration::from_secs(65);

/// Largest answer. An object has at most 1.5 MiB in etcd, some more as JSON, and a page has [`PAGE_OBJECTS`].
const ANSWER_BYTES_MAX: usize = 512 << 20;

/// Objects that are asked for at once.
pub(crate) const PAGE_OBJECTS: u32 = 250;

/// Longest line of a watch, which is one object.
const LINE_BYTES_MAX: usize = 8 << 20;

/// Longest answer that is looked at for what went wrong, and how much of that is told.
const MESSAGE_BYTES_MAX: usize = 64 << 10;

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
    pub(crate) async fn ask<T: DeserializeOwned>(&self, request: Request<Vec<u8>>) -> Result<T, Failure> {
        let answer = async { whole(self.send(request).await?.into_body(), ANSWER_BYTES_MAX).await };
        let silent = |_| Failure::Silent(ANSWER_MAX);
        let bytes = timeout(ANSWER_MAX, answer).await.map_err(silent)??;
        serde_json::from_slice(&bytes).map_err(|error| Failure::malformed(&error))
    }

    /// The answer to `request`, line by line as it comes; a `silence` ends it.
    pub(crate) async fn listen(
        &self,
        request: Request<Vec<u8>>,
        silence: Duration,
    ) -> Result<Lines, Failure> {
        let answer = timeout(silence, self.send(request)).await;
        Ok(Lines {
            body: answer.map_err(|_| Failure::Silent(silence))??.into_body(),
            silence,
            buffer: BytesMut::new(),
            searched: 0,
        })
    }

    async fn send(&self, request: Request<Vec<u8>>) -> Result<Response<Body>, Failure> {
        let answer = self.0.send(request.map(Body::from)).await;
        let answer = answer.map_err(|error| Failure::unreachable(&error))?;
        if answer.status().is_success() {
            return Ok(answer);
        }
        let code = answer.status().as_u16();
        let retry_after = retry_after(answer.headers());
        let text = whole(answer.into_body(), MESSAGE_BYTES_MAX)
            .await
            .unwrap_or_default();
        // Proxies, and the API server where it has too much to do, answer with plain text.
        let complaint = serde_json::from_slice(&text).unwrap_or_else(|_| Complaint {
            message: String::from_utf8_lossy(&text).into_owned(),
            ..Complaint::default()
        });
        Err(Failure::refused(Complaint { code, ..complaint }, retry_after))
    }
}

fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let seconds = headers.get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds))
}

async fn whole(body: Body, bytes_max: usize) -> Result<Bytes, Failure> {
    let body = Limited::new(body, bytes_max).collect().await;
    let body = body.map_err(|error| match error.downcast_ref::<LengthLimitError>() {
        Some(_) => Failure::TooLong(bytes_max),
        None => Failure::unreachable(&*error),
    });
    Ok(body?.to_bytes())
}

/// An answer that goes on, in lines.
pub(crate) struct Lines {
    body: Body,
    silence: Duration,
    buffer: BytesMut,
    /// So much of the buffer has no end of a line.
    searched: usize,
}

impl Lines {
    /// The next line, or nothing at the end. What comes without the end of its line was cut, and is left out.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Failure> {
        loop {
            if let Some(end) = memchr::memchr(b'\n', &self.buffer[self.searched..]) {
                let line = self.buffer.split_to(self.searched + end + 1);
                self.searched = 0;
                return Ok(Some(line.freeze()));
            }
            self.searched = self.buffer.len();
            if self.searched > LINE_BYTES_MAX {
                return Err(Failure::TooLong(LINE_BYTES_MAX));
            }
            let frame = timeout(self.silence, self.body.frame()).await;
            let frame = frame.map_err(|_| Failure::Silent(self.silence))?;
            match frame.transpose().map_err(|error| Failure::unreachable(&error))? {
                Some(frame) => self.buffer.extend(frame.into_data().ok()),
                None => return Ok(None),
            }
        }
    }
}
