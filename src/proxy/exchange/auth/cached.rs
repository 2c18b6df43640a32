//! External authentication with `cache`: answers from the cache, or shares a subrequest among concurrent requests.

#![expect(clippy::disallowed_methods, reason = "reads the real clock")]

use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use tokio::task::JoinHandle;
use weir_config::AuthCacheConfig;

use super::consumer::AuthenticatedRequest;
use super::headers::AuthHeaders;
use super::subrequest::{Answer, send};
use crate::route::AuthService;
use crate::runtime::deferred::{Deferred, boxed, ready_later, ready_now};
use crate::state::auth_cache::{Lookup, Refresh, Verdict};
use crate::state::auth_health::CheckedKey;
use crate::telemetry::metrics::CacheResult;

/// Returns the answer of `service` for a request. The future can outlive the client's request.
pub(super) fn answer(
    authed: &AuthenticatedRequest<'_, '_>,
    service: &AuthService,
    config: &AuthCacheConfig,
) -> Deferred<'static, Answer> {
    let routed = &authed.routed;
    let cache = routed.context.shared().auth_cache();
    let worker = Rc::clone(routed.context.connection.worker());
    let counted = move |result, answer| {
        worker.metrics_shard().external_auth_cache(result);
        answer
    };
    let Some(key) = cache.key(service.cache_id, &config.headers, routed.request.headers()) else {
        let subrequest = send(authed, service, None);
        return ready_later(async move { counted(CacheResult::Miss, subrequest.await) });
    };
    let now = Instant::now();
    // A key that is in use is retried within this time. An older failure is no evidence of an outage, and the key may have
    // been revoked since.
    let has_outage = |key_failed_at: Option<Instant>| {
        let failed_at = key_failed_at.max(service.health.stalled_at());
        failed_at.is_some_and(|at| now < at + 2 * config.ttl + service.config.timeout)
    };
    let ask = || {
        let was_approved = cache.stale(key, config, now).is_some();
        send(authed, service, Some(CheckedKey { key, was_approved }))
    };
    let (result, is_own) = match cache.lookup(key, config, has_outage, now) {
        Lookup::Fresh(headers) => return ready_now(counted(CacheResult::Hit, approved(headers))),
        Lookup::Stale(headers, refresh) => {
            if let Some(refresh) = refresh {
                spawn_refresh(authed, ask(), refresh);
            }
            return ready_now(counted(CacheResult::Stale, approved(headers)));
        }
        Lookup::Miss(refresh) => {
            let task = spawn_refresh(authed, ask(), refresh);
            (boxed(async { task.await.ok() }), true)
        }
        Lookup::Pending(mut result) => {
            let shared = boxed(async move {
                match result.wait_for(Option::is_some).await.as_deref() {
                    Ok(Some(Verdict::Approved(headers))) => Some(approved(Arc::clone(headers))),
                    Ok(Some(Verdict::Outage)) => Some(Answer::Unreachable),
                    _ => None,
                }
            });
            (shared, false)
        }
        Lookup::Bypass => (boxed(async { None }), false),
    };
    // This is sent only if it is awaited.
    let subrequest = ask();
    let (cache, config) = (Arc::clone(cache), config.clone());
    ready_later(async move {
        let answer = match result.await {
            Some(answer @ Answer::Approved { .. }) if !is_own => return counted(CacheResult::Hit, answer),
            Some(answer) => answer,
            None => {
                let answer = subrequest.await;
                if matches!(verdict(&answer), Verdict::Uncacheable) {
                    cache.invalidate(key);
                }
                answer
            }
        };
        if answer.is_outage()
            && let Some(headers) = cache.stale(key, &config, Instant::now())
        {
            return counted(CacheResult::Stale, approved(headers));
        }
        counted(CacheResult::Miss, answer)
    })
}

fn approved(headers: Arc<AuthHeaders>) -> Answer {
    Answer::Approved {
        headers,
        is_cacheable: true,
    }
}

/// Sends the subrequest in its own task, so that a client that disconnects does not cancel it for the others.
fn spawn_refresh(
    authed: &AuthenticatedRequest<'_, '_>,
    subrequest: impl Future<Output = Answer> + 'static,
    refresh: Refresh,
) -> JoinHandle<Answer> {
    let memory_budget = authed.routed.context.connection.worker().memory().bytes_max();
    tokio::task::spawn_local(async move {
        let answer = subrequest.await;
        refresh.finish(verdict(&answer), memory_budget, Instant::now());
        answer
    })
}

fn verdict(answer: &Answer) -> Verdict {
    match answer {
        Answer::Approved {
            headers,
            is_cacheable: true,
        } => Verdict::Approved(Arc::clone(headers)),
        _ if answer.is_outage() => Verdict::Outage,
        _ => Verdict::Uncacheable,
    }
}
