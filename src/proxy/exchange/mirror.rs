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

use super::request::context::RequestContext;
use super::response::body::discard;
use crate::connection::worker::Worker;
use crate::protocol::body::RequestBody;
use crate::route::Forwarding;
use crate::upstream::{
    ForwardParams, HashInput, MirrorPermit, PinnedConnection, RequestAttempts, SendOptions,
};

/// How long a mirror's response is read so that its connection can be reused. Most responses end within this time.
const RESPONSE_DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Sends a copy of a request to each mirror of its route, once `body` has been forwarded to the upstream. The copies use the
/// same `head` as the upstream request.
pub(super) fn mirror(
    context: &RequestContext<'_>,
    forwarding: &Forwarding,
    (head, path, client): (&Parts, &PathAndQuery, IpAddr),
    body: &mut RequestBody,
) {
    let worker = context.connection.worker();
    for mirror in &forwarding.mirrors {
        if worker.rng().random_range(0..1000) >= mirror.share_permille {
            continue;
        }
        let upstream = &context.config.upstreams[mirror.upstream_index];
        let Some(permit) = MirrorPermit::try_acquire(upstream) else {
            worker.metrics_shard().mirrors_skipped.add(1);
            continue;
        };
        let mut copy = Request::new(());
        copy.method_mut().clone_from(&head.method);
        copy.headers_mut().clone_from(&head.headers);
        let body = body.tee(permit.body_bytes_max());
        let (worker, path, id) = (Rc::clone(worker), path.clone(), context.request_id.clone());
        tokio::task::spawn_local(async move {
            match body.await {
                Some(body) => send(&worker, &permit, copy.map(|()| body), path, client, &id).await,
                None => worker.metrics_shard().mirrors_skipped.add(1),
            }
        });
    }
}

async fn send(
    worker: &Worker,
    permit: &MirrorPermit,
    request: Request<RequestBody>,
    path: PathAndQuery,
    client: IpAddr,
    request_id: &HeaderValue,
) {
    worker.metrics_shard().requests_mirrored.add(1);
    let upstream = permit.upstream();
    let hash = upstream.hash_request(&HashInput {
        headers: request.headers(),
        uri: &path.clone().into(),
        client_ip: client,
        consumer: None,
    });
    let params = ForwardParams {
        request_id,
        is_mirror: true,
        path: Cow::Owned(path),
        balancing_hash: hash,
        metrics_shard: worker.metrics_shard(),
        // A mirrored request never uses the client's pinned connection.
        pinned: &Rc::<PinnedConnection>::default(),
        started_at: Instant::now(),
        timeouts: upstream.timeouts(),
        options: SendOptions::default(),
    };
    let mut attempts = RequestAttempts::new(upstream, params, request);
    match attempts.fetch_response().await {
        Ok(reply) => drop(tokio::time::timeout(RESPONSE_DRAIN_TIMEOUT, discard(reply)).await),
        Err(error) => attempts.record_failure(&error),
    }
}
