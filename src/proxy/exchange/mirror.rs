//! Request mirroring. Each copy has its own task and never delays the original; it is skipped if too many are in flight.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::borrow::Cow;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use http::request::Parts;
use http::uri::PathAndQuery;
use http::{HeaderValue, Request};
use rand::Rng as _;

use super::request::context::Received;
use super::response::body::discard;
use crate::connection::worker::Worker;
use crate::protocol::body::RequestBody;
use crate::route::Forwarding;
use crate::upstream::{Copying, Journey, Manner, Personal, Sorted, Tries};

/// How long an answer is read, so that its connection can be used again: most have come by then.
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// Sends copies of a request to whom its route names: with the `head` that its upstream gets, too, and with its `body` once
/// that has gone by.
pub(super) fn mirror(
    received: &Received<'_>,
    forwarding: &Forwarding,
    (head, path, client): (&Parts, &PathAndQuery, IpAddr),
    body: &mut RequestBody,
) {
    let worker = received.connection.worker();
    for mirror in &forwarding.mirrors {
        if worker.rng().random_range(0..1000) >= mirror.share_permille {
            continue;
        }
        let upstream = &received.plan.upstreams[mirror.upstream];
        let Some(copying) = Copying::begin(upstream) else {
            worker.shard().mirrored_refused.add(1);
            continue;
        };
        let mut copy = Request::new(());
        copy.method_mut().clone_from(&head.method);
        copy.headers_mut().clone_from(&head.headers);
        let body = body.copied(copying.body_bytes_max());
        let (worker, path, id) = (Rc::clone(worker), path.clone(), received.request_id.clone());
        tokio::task::spawn_local(async move {
            match body.await {
                Some(body) => send(&worker, &copying, copy.map(|()| body), path, client, &id).await,
                None => worker.shard().mirrored_refused.add(1),
            }
        });
    }
}

async fn send(
    worker: &Worker,
    copying: &Copying,
    request: Request<RequestBody>,
    path: PathAndQuery,
    client: IpAddr,
    request_id: &HeaderValue,
) {
    worker.shard().mirrored.add(1);
    let upstream = copying.upstream();
    let hash = upstream.hash(&Sorted {
        headers: request.headers(),
        uri: &path.clone().into(),
        client,
        consumer: None,
    });
    let journey = Journey {
        request_id,
        is_mirror: true,
        path: Cow::Owned(path),
        hash,
        shard: worker.shard(),
        // Nobody signs in by a copy.
        personal: &Rc::<Personal>::default(),
        started: Instant::now(),
        timeouts: upstream.timeouts(),
        manner: Manner::default(),
    };
    let mut tries = Tries::new(upstream, journey, request);
    match tries.answer().await {
        Ok(answer) => drop(tokio::time::timeout(ANSWER_MAX, discard(answer)).await),
        Err(error) => tries.note_failure(&error),
    }
}
