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
use crate::client::{Api, ErrorKind, Failure, spread};
use crate::clock::{now, time_of_day};
use crate::metrics::ApiserverMetrics;
use crate::options::Pace;

const PATH: &str = "/apis/coordination.k8s.io/v1/namespaces";

/// Until when this node may write.
pub(crate) type Tenure = Option<Instant>;

/// Contends for a Lease.
pub(crate) struct Lease {
    api: Api,
    requests: Requests,
    namespace: String,
    name: String,
    election: Election,
    pace: Pace,
    metrics: Arc<ApiserverMetrics>,
    tenure: watch::Sender<Tenure>,
    trouble: Option<ErrorKind>,
}

impl Lease {
    /// `me` contends for the lease `name` in `namespace`, and says by `tenure` whether it has it.
    pub(crate) fn new(
        api: Api,
        (namespace, name): (&str, &str),
        me: String,
        pace: Pace,
        metrics: Arc<ApiserverMetrics>,
        tenure: watch::Sender<Tenure>,
    ) -> Self {
        Self {
            api,
            requests: Requests::new(format!("{PATH}/{namespace}/leases")),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            election: Election::new(me, pace.lease),
            pace,
            metrics,
            tenure,
            trouble: None,
        }
    }

    /// Contends for ever: who loses the lease may get it again.
    pub(crate) async fn contend(&mut self) {
        let mut rng = StdRng::from_os_rng();
        loop {
            // Before the request: others count from when it arrives.
            let began = now();
            let attempt = timeout(self.pace.renewal, self.attempt(began)).await;
            let pause = match attempt.unwrap_or(Err(Failure::Silent(self.pace.renewal))) {
                Ok(has_it) => {
                    self.trouble = None;
                    // Two thirds of it: what was begun by then ends before others may write.
                    self.set(has_it.then(|| began + self.pace.lease * 2 / 3));
                    if has_it {
                        self.pace.renewal
                    } else {
                        spread(self.pace.renewal, &mut rng)
                    }
                }
                Err(failure) => {
                    self.log(&failure);
                    if self.tenure.borrow().is_some_and(|until| until <= now()) {
                        self.set(None);
                    }
                    spread(self.pace.renewal / 2, &mut rng)
                }
            };
            sleep(pause).await;
        }
    }

    /// Takes or renews the lease; `false` where another node has it.
    async fn attempt(&mut self, now: Instant) -> Result<bool, Failure> {
        let lease = match self.read().await {
            Err(failure) if failure.kind() == ErrorKind::Missing => None,
            lease => Some(lease?),
        };
        if let Some(lease) = &lease
            && !self.election.may_take(lease, now)
        {
            return Ok(false);
        }
        let is_new = lease.is_none();
        let lease = lease.unwrap_or_else(|| {
            json!({
                "apiVersion": "coordination.k8s.io/v1",
                "kind": "Lease",
                "metadata": {"name": self.name, "namespace": self.namespace},
            })
        });
        let lease = self.election.taken(lease, &time_of_day());
        let request = if is_new {
            self.requests.create(&PostParams::default(), bytes(&lease))?
        } else {
            self.replace(&lease)?
        };
        match self.api.ask::<Value>(request).await {
            // Another node was faster.
            Err(failure) if failure.kind() == ErrorKind::Conflict => Ok(false),
            answer => answer.map(|_| true),
        }
    }

    /// Lets the next node have the lease at once, if this one has it.
    pub(crate) async fn give_up(&mut self) {
        if self.tenure.borrow().is_none() {
            return;
        }
        self.set(None);
        let outcome = async {
            let lease = self.read().await?;
            if self.election.is_mine(&lease) {
                let request = self.replace(&Election::given_up(lease, &time_of_day()))?;
                self.api.ask::<Value>(request).await?;
            }
            Ok::<_, Failure>(())
        };
        if let Err(failure) = outcome.await {
            warn!(%failure, "failed to release the leader election Lease; another node takes over when it expires");
        }
    }

    async fn read(&self) -> Result<Value, Failure> {
        self.api
            .ask(self.requests.get(&self.name, &GetParams::default())?)
            .await
    }

    /// Fails where the lease has changed since it was read.
    fn replace(&self, lease: &Value) -> Result<Request<Vec<u8>>, Failure> {
        let params = PostParams::default();
        Ok(self.requests.replace(&self.name, &params, bytes(lease))?)
    }

    fn set(&mut self, tenure: Tenure) {
        let former = self.tenure.send_replace(tenure);
        if former.is_some() != tenure.is_some() {
            self.metrics.set_writer(tenure.is_some());
            match tenure {
                Some(_) => info!("became leader; this node now writes statuses and Services"),
                None => info!("no longer leader; this node stopped writing statuses and Services"),
            }
        }
    }

    fn log(&mut self, failure: &Failure) {
        let kind = failure.kind();
        self.metrics.failed("leases", kind);
        if self.trouble.replace(kind) == Some(kind) {
            return;
        }
        let (namespace, lease) = (&self.namespace, &self.name);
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

fn bytes(value: &Value) -> Vec<u8> {
    value.to_string().into_bytes()
}
