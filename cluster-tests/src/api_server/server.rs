//! The listener of the API server, and the methods with which tests change objects and inject faults.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;

use super::resource::Name;
use crate::api_server::resource;
use crate::api_server::store::{ApiCall, Fault, Store};

/// A handle to a fake Kubernetes API server. Clones share the same server.
#[derive(Clone)]
pub struct Server {
    /// The listen address.
    pub address: SocketAddr,
    pub(super) state: Arc<State>,
}

pub(super) struct State {
    store: Mutex<Store>,
    pub(super) revision: watch::Sender<u64>,
    is_down: watch::Sender<bool>,
}

/// Returns a kubeconfig for the API server at `address`, with `weir` as the namespace.
#[must_use]
pub fn kubeconfig(address: SocketAddr) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "a", "cluster": {"server": format!("http://{address}")}}],
        "users": [{"name": "a", "user": {}}],
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a", "namespace": "weir"}}],
        "current-context": "a",
    })
}

impl Server {
    /// Starts a plaintext server on a free loopback port.
    pub async fn start() -> Self {
        Self::start_with_tls(None).await
    }

    /// Starts a server on a free loopback port. With `tls`, it accepts only TLS connections.
    pub async fn start_with_tls(tls: Option<TlsAcceptor>) -> Self {
        Self::start_at((Ipv4Addr::LOCALHOST, 0).into(), tls).await
    }

    /// Starts a server at `address`. With `tls`, it accepts only TLS connections.
    pub async fn start_at(address: SocketAddr, tls: Option<TlsAcceptor>) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        let state = Arc::new(State {
            store: Mutex::default(),
            revision: watch::Sender::new(0),
            is_down: watch::Sender::new(false),
        });
        let server = Self { address, state };
        let this = server.clone();
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let (this, tls) = (this.clone(), tls.clone());
                tokio::spawn(async move {
                    match tls {
                        None => this.serve(stream).await,
                        Some(tls) => {
                            if let Ok(stream) = tls.accept(stream).await {
                                this.serve(stream).await;
                            }
                        }
                    }
                });
            }
        });
        server
    }

    async fn serve(self, stream: impl AsyncRead + AsyncWrite + Unpin) {
        let mut is_down = self.state.is_down.subscribe();
        if *is_down.borrow() {
            return;
        }
        let service = service_fn(|request| {
            let this = self.clone();
            async move { Ok::<_, Infallible>(this.handle(request).await) }
        });
        let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
        tokio::select! {
            // Any change closes the connection, even if the outage has already ended.
            _ = is_down.changed() => {}
            _ = connection => {}
        }
    }

    pub(super) fn store(&self) -> MutexGuard<'_, Store> {
        self.state.store.lock().unwrap()
    }

    /// Wakes all watches, so that they check for new events.
    pub(super) fn notify_watches(&self) {
        let revision = self.store().revision;
        self.state.revision.send_replace(revision);
    }

    /// Starts or ends an outage, which closes all open connections and every new one.
    pub fn set_down(&self, is_down: bool) {
        self.state.is_down.send_replace(is_down);
    }

    /// Sets or clears the fault for requests about objects of `kind`.
    pub fn set_fault(&self, kind: &str, fault: impl Into<Option<Fault>>) {
        let plural = resource::resource_by_kind(kind).plural.to_owned();
        let mut store = self.store();
        match fault.into() {
            Some(fault) => drop(store.faults.insert(plural, fault)),
            None => drop(store.faults.remove(&plural)),
        }
    }

    /// Makes all writes of HTTPRoutes and their statuses fail with the status `code`. `None` clears the fault.
    pub fn set_write_fault(&self, code: impl Into<Option<u16>>) {
        self.store().write_fault_status = code.into();
    }

    /// Overwrites the Lease `weir/weir` as if `holder` had just acquired it for `seconds`.
    pub fn steal_lease(&self, holder: &str, seconds: u64) {
        let name = Name::new("weir", "weir");
        let mut lease = self.objects("leases")[&name].clone();
        lease["spec"] =
            json!({"holderIdentity": holder, "leaseDurationSeconds": seconds, "renewTime": "now"});
        self.store().write("MODIFIED", "leases", &name, lease);
    }

    /// Returns how often a fault for objects of `kind` has been triggered.
    pub fn triggered_fault_count(&self, kind: &str) -> usize {
        self.store()
            .fault_counts
            .get(resource::resource_by_kind(kind).plural)
            .copied()
            .unwrap_or_default()
    }

    /// Discards all events, so that watches from earlier revisions expire.
    pub fn compact_event_history(&self) {
        let mut store = self.store();
        store.revision += 1;
        store.compacted_revision = store.revision;
        store.events.clear();
    }

    /// Creates or replaces an object, like `kubectl apply`.
    pub fn put_object(&self, kind: &str, namespace: &str, name: &str, fields: Value) {
        let resource = resource::resource_by_kind(kind);
        let mut object = fields;
        object["apiVersion"] = match resource.group {
            "" => json!(resource.version),
            group => json!(format!("{group}/{}", resource.version)),
        };
        object["kind"] = json!(resource.kind);
        object["metadata"]["name"] = json!(name);
        if resource.is_namespaced {
            object["metadata"]["namespace"] = json!(namespace);
        }
        let name = Name::new(if resource.is_namespaced { namespace } else { "" }, name);
        let mut store = self.store();
        let key = (resource.plural.to_owned(), name.clone());
        let r#type = if store.objects.contains_key(&key) {
            "MODIFIED"
        } else {
            "ADDED"
        };
        store.write(r#type, resource.plural, &name, object);
        drop(store);
        self.notify_watches();
    }

    /// Creates the Gateway `web` and the Service `app` in the namespace `shop`, and their GatewayClass.
    pub fn put_gateway(&self) {
        let class = json!({"spec": {"controllerName": "weir-gateway.github.io/gateway"}});
        self.put_object("GatewayClass", "", "weir", class);
        let listener = json!({"name": "http", "port": 80, "protocol": "HTTP"});
        let gateway = json!({"spec": {"gatewayClassName": "weir", "listeners": [listener]}});
        self.put_object("Gateway", "shop", "web", gateway);
        self.put_object(
            "Service",
            "shop",
            "app",
            json!({"spec": {"ports": [{"port": 80}]}}),
        );
    }

    /// Removes an object.
    pub fn delete(&self, kind: &str, name: &Name) {
        let plural = resource::resource_by_kind(kind).plural;
        let mut store = self.store();
        let object = store.objects.get(&(plural.to_owned(), name.clone())).cloned();
        if let Some(object) = object {
            store.write("DELETED", plural, name, object);
        }
        drop(store);
        self.notify_watches();
    }

    /// Returns all objects of the resource named `plural`.
    pub fn objects(&self, plural: &str) -> BTreeMap<Name, Value> {
        let store = self.store();
        let objects = store.objects.iter().filter(|((of, _), _)| of == plural);
        objects
            .map(|((_, name), object)| (name.clone(), object.clone()))
            .collect()
    }

    /// Returns all resource requests received so far.
    pub fn recorded_calls(&self) -> Vec<ApiCall> {
        self.store().recorded_calls.clone()
    }
}
