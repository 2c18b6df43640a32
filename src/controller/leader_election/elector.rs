//! Acquires, renews and releases the leader election Lease through the API server.

use std::sync::Arc;

use http::Request;
use kube::api::{GetParams, PostParams, Request as Requests};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use weir_telemetry::log::{error, info, warn};

use super::lease_record::Election;
use crate::client::{ApiClient, ErrorKind, RequestError, jitter};
use crate::clock::{now, timestamp};
use crate::metrics::ApiserverMetrics;
use crate::options::Timing;

const LEASE_API_PATH: &str = "/apis/coordination.k8s.io/v1/namespaces";

/// The time until which this node may write as the leader, or `None` if it is not the leader.
pub(crate) type LeaderDeadline = Option<Instant>;

/// The leader election client, which competes for one Lease.
pub(crate) struct Elector {
    api: ApiClient,
    request_builder: Requests,
    namespace: String,
    lease_name: String,
    election: Election,
    timing: Timing,
    metrics: Arc<ApiserverMetrics>,
    lease_until: watch::Sender<LeaderDeadline>,
    last_error: Option<ErrorKind>,
}

impl Elector {
    /// Creates an elector that competes as `identity` for the Lease `name` in `namespace`, and publishes its leadership on
    /// `lease_until`.
    pub(crate) fn new(
        api: ApiClient,
        (namespace, name): (&str, &str),
        identity: String,
        timing: Timing,
        metrics: Arc<ApiserverMetrics>,
        lease_until: watch::Sender<LeaderDeadline>,
    ) -> Self {
        Self {
            api,
            request_builder: Requests::new(format!("{LEASE_API_PATH}/{namespace}/leases")),
            namespace: namespace.to_owned(),
            lease_name: name.to_owned(),
            election: Election::new(identity, timing.lease_duration),
            timing,
            metrics,
            lease_until,
            last_error: None,
        }
    }

    /// Acquires and renews the Lease forever. A node that loses it keeps trying.
    pub(crate) async fn campaign(&mut self) {
        let mut rng = StdRng::from_os_rng();
        loop {
            // Read the clock before sending the request, because other nodes measure the Lease duration from the request's
            // arrival.
            let began = now();
            let result = timeout(self.timing.renew_interval, self.try_acquire(began)).await;
            let pause = match result.unwrap_or(Err(RequestError::Timeout(self.timing.renew_interval))) {
                Ok(is_leader) => {
                    self.last_error = None;
                    // Act as leader for only two thirds of the Lease duration, so that all writes finish before another node
                    // can take over.
                    self.set_leader(is_leader.then(|| began + self.timing.lease_duration * 2 / 3));
                    if is_leader {
                        self.timing.renew_interval
                    } else {
                        jitter(self.timing.renew_interval, &mut rng)
                    }
                }
                Err(failure) => {
                    self.report_error(&failure);
                    if self.lease_until.borrow().is_some_and(|until| until <= now()) {
                        self.set_leader(None);
                    }
                    jitter(self.timing.renew_interval / 2, &mut rng)
                }
            };
            sleep(pause).await;
        }
    }

    /// Acquires or renews the Lease. Returns `false` if another node holds it.
    async fn try_acquire(&mut self, now: Instant) -> Result<bool, RequestError> {
        let lease = match self.read_lease().await {
            Err(failure) if failure.kind() == ErrorKind::NotFound => None,
            lease => Some(lease?),
        };
        if let Some(lease) = &lease
            && !self.election.can_acquire(lease, now)
        {
            return Ok(false);
        }
        let is_new = lease.is_none();
        let lease = lease.unwrap_or_else(|| {
            json!({
                "apiVersion": "coordination.k8s.io/v1",
                "kind": "Lease",
                "metadata": {"name": self.lease_name, "namespace": self.namespace},
            })
        });
        let lease = self.election.acquire(lease, &timestamp());
        let request = if is_new {
            self.request_builder
                .create(&PostParams::default(), json_bytes(&lease))?
        } else {
            self.update_request(&lease)?
        };
        match self.api.call::<Value>(request).await {
            // Another node was faster.
            Err(failure) if failure.kind() == ErrorKind::Conflict => Ok(false),
            response => response.map(|_| true),
        }
    }

    /// Releases the Lease if this node holds it, so that another node can acquire it at once.
    pub(crate) async fn release(&mut self) {
        if self.lease_until.borrow().is_none() {
            return;
        }
        self.set_leader(None);
        let outcome = async {
            let lease = self.read_lease().await?;
            if self.election.is_holder(&lease) {
                let request = self.update_request(&Election::release(lease, &timestamp()))?;
                self.api.call::<Value>(request).await?;
            }
            Ok::<_, RequestError>(())
        };
        if let Err(failure) = outcome.await {
            warn!(%failure, "failed to release the leader election Lease; another node takes over when it expires");
        }
    }

    async fn read_lease(&self) -> Result<Value, RequestError> {
        self.api
            .call(
                self.request_builder
                    .get(&self.lease_name, &GetParams::default())?,
            )
            .await
    }

    /// Builds an update request, which fails with a conflict if the Lease has changed since it was read.
    fn update_request(&self, lease: &Value) -> Result<Request<Vec<u8>>, RequestError> {
        let params = PostParams::default();
        Ok(self
            .request_builder
            .replace(&self.lease_name, &params, json_bytes(lease))?)
    }

    fn set_leader(&mut self, lease_until: LeaderDeadline) {
        let previous = self.lease_until.send_replace(lease_until);
        if previous.is_some() != lease_until.is_some() {
            self.metrics.set_leader(lease_until.is_some());
            match lease_until {
                Some(_) => info!("became leader; this node now writes statuses and Services"),
                None => info!("no longer leader; this node stopped writing statuses and Services"),
            }
        }
    }

    fn report_error(&mut self, failure: &RequestError) {
        let kind = failure.kind();
        self.metrics.record_error("leases", kind);
        if self.last_error.replace(kind) == Some(kind) {
            return;
        }
        let (namespace, lease) = (&self.namespace, &self.lease_name);
        if kind == ErrorKind::Forbidden {
            error!(
                namespace,
                lease,
                %failure,
                "leader election is forbidden, so this node cannot write statuses; grant the service account the RBAC verbs `get`, `create` and `update` on leases"
            );
        } else {
            warn!(namespace, lease, %failure, "failed to acquire or renew the leader election Lease");
        }
    }
}

fn json_bytes(value: &Value) -> Vec<u8> {
    value.to_string().into_bytes()
}
