//! Controllers that run against a fake API server. After each injected fault, their objects must equal a fresh list.

mod policy_order;
mod reflector;
mod status_writer;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cluster_tests::api_server::{Fault, Name as ApiName, Server};
use serde_json::{Value, json};
use tokio::sync::watch;
use weir_kubernetes::{Kind, Name, Objects, Translation};

use crate::client::ClientConfig;
use crate::clock::now;
use crate::controller::{Handle, start_controller};
use crate::options::{LeaderOptions, Options, Timing};
use crate::reflector::SyncState;

/// The timeout for every wait in these tests.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Timings that are short enough for fast tests, and long enough for a busy machine.
const FAST_TEST_TIMING: Timing = Timing {
    change_batch_delay: Duration::from_millis(1),
    status_batch_delay: Duration::from_millis(20),
    initial_sync_timeout: WAIT_TIMEOUT,
    stall_timeout: Duration::from_millis(200),
    watch_idle_timeout: Duration::from_secs(2),
    retry_min: Duration::from_millis(5),
    retry_delay_max: Duration::from_millis(50),
    crd_poll_interval: Duration::from_millis(50),
    lease_duration: Duration::from_secs(3),
    renew_interval: Duration::from_millis(300),
    resync_interval: Duration::from_millis(200),
    service_delete_delay: Duration::from_millis(500),
    cache_write_interval: Duration::from_millis(1),
};

/// A running controller, and the objects that it last translated.
struct Node {
    handle: Handle,
    objects: watch::Receiver<Objects>,
}

impl Node {
    fn start(options: Options) -> Self {
        Self::with_translation(options, |_| Translation::default())
    }

    fn with_translation(
        options: Options,
        answer: impl Fn(&Objects) -> Translation + Send + Sync + 'static,
    ) -> Self {
        let (sender, seen) = watch::channel(Objects::default());
        let on_objects = move |objects: Objects| {
            let answer = answer(&objects);
            sender.send_replace(objects);
            answer
        };
        let handle = start_controller(options, referenced_secrets, |_, _, _| true, on_objects).unwrap();
        Self {
            handle,
            objects: seen,
        }
    }

    fn sync_state(&self) -> SyncState {
        *self.handle.sync_state().borrow()
    }

    fn object_names(&self, kind: Kind) -> Vec<String> {
        self.objects
            .borrow()
            .iter(kind)
            .map(|(name, _)| name.to_string())
            .collect()
    }

    /// Waits until this node's objects equal those of `server`.
    async fn wait_for_sync(&self, server: &Server) {
        wait_until("the node knows what a fresh list would tell", || {
            let seen = self.objects.borrow();
            self.sync_state() == SyncState::Synced
                && Kind::ALL.into_iter().all(|kind| {
                    let objects = seen
                        .iter(kind)
                        .map(|(name, object)| (api_name(name), object.to_value()));
                    objects.collect::<BTreeMap<_, _>>() == server.objects(kind.resource().plural)
                })
        })
        .await;
    }
}

fn api_name(name: &Name) -> ApiName {
    ApiName::new(&name.namespace, &name.name)
}

/// The Secrets that tests use. A Gateway also refers to the Secret with its own name.
fn referenced_secrets(objects: &Objects) -> BTreeSet<(Kind, Name)> {
    let numbered = (0..20).map(|number| format!("object-{number}"));
    let names = numbered.chain(["tls", "release", "last"].map(str::to_owned));
    let of_gateways = objects.iter(Kind::Gateway).map(|(name, _)| name.clone());
    let names = names.map(|name| Name::new("shop", name)).chain(of_gateways);
    names.map(|name| (Kind::Secret, name)).collect()
}

/// Polls until `holds` returns true. Panics after [`WAIT_TIMEOUT`].
async fn wait_until(description: &str, mut holds: impl FnMut() -> bool) {
    let deadline = now() + WAIT_TIMEOUT;
    while !holds() {
        assert!(now() < deadline, "not within {WAIT_TIMEOUT:?}: {description}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Returns the options for a node in the namespace `weir` that connects to `server`.
async fn controller_options(server: &Server) -> Options {
    let cluster = json!({"server": format!("http://{}", server.address)});
    let folder = tempfile::tempdir().unwrap();
    let client_config = client_config(folder.path(), &cluster, &json!({})).await;
    Options {
        namespace: client_config.namespace().to_owned(),
        access: client_config,
        watched_namespaces: Vec::new(),
        has_exclusive_hosts: std::sync::Arc::default(),
        leader: None,
        cache_file: None,
        timing: FAST_TEST_TIMING,
    }
}

/// Writes a kubeconfig to `folder`, and loads it.
async fn client_config(folder: &Path, cluster: &Value, user: &Value) -> ClientConfig {
    let kubeconfig = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "a", "cluster": cluster}],
        "users": [{"name": "a", "user": user}],
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a", "namespace": "weir"}}],
        "current-context": "a",
    });
    let path = folder.join("kubeconfig");
    std::fs::write(&path, kubeconfig.to_string()).unwrap();
    ClientConfig::from_kubeconfig(&path).await.unwrap()
}

/// Adds objects of several kinds to `server`.
fn put_sample_objects(server: &Server) {
    server.put_object("Namespace", "", "shop", json!({}));
    server.put_object("GatewayClass", "", "weir", json!({"spec": {}}));
    server.put_object("Gateway", "shop", "web", json!({"spec": {"listeners": []}}));
    server.put_object("Service", "shop", "cart", json!({"spec": {"ports": []}}));
    server.put_object("Secret", "shop", "tls", json!({"type": "kubernetes.io/tls"}));
    for route in ["a", "b"] {
        server.put_object("HTTPRoute", "shop", route, json!({"spec": {"change": 0}}));
    }
}
