//! A false API server: it keeps objects, pages and watches as the real one does, and fails as it is told.

#![expect(
    clippy::missing_panics_doc,
    clippy::unwrap_used,
    reason = "a test ends where it asks for what is not there"
)]

mod resource;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use http::header::{ACCEPT, AUTHORIZATION, RETRY_AFTER};
use http::{Method, Request, Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

pub use self::resource::Name;

/// How often a watch says how far it is.
const BOOKMARKS: Duration = Duration::from_millis(50);

type Body = UnsyncBoxBody<Bytes, &'static str>;
type Answer = Response<Body>;

/// What goes wrong with the objects of a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Every request is answered with this code.
    Code(u16),
    /// As `Code(429)`, with the header field that says when to come back.
    Throttled,
    /// The kind is not known.
    Unknown,
    /// The kind is not installed, and the role does not mention it.
    UnknownAndForbidden,
    /// The second page is gone, whenever it is asked for.
    LostPages,
    /// Each watch breaks off in the middle of its next line.
    Cut,
    /// Each watch ends after its next line.
    Short,
    /// Watches say nothing.
    Silent,
    /// Just before a status is written, another changes the object.
    Overtaken,
}

/// One of them. Copies are the same.
#[derive(Clone)]
pub struct Server {
    /// Where it listens.
    pub address: SocketAddr,
    state: Arc<State>,
}

struct State {
    store: Mutex<Store>,
    revision: watch::Sender<u64>,
    is_away: watch::Sender<bool>,
}

#[derive(Default)]
struct Store {
    revision: u64,
    objects: BTreeMap<(String, Name), Value>,
    events: Vec<Event>,
    /// Events up to here are forgotten.
    forgotten: u64,
    pages: BTreeMap<String, (u64, Vec<Value>)>,
    faults: BTreeMap<String, Fault>,
    /// How often the fault of a kind did something.
    fired: BTreeMap<String, usize>,
    calls: Vec<Call>,
    write_fault: Option<u16>,
}

#[derive(Clone)]
struct Event {
    revision: u64,
    r#type: &'static str,
    plural: String,
    object: Value,
}

/// A request that arrived.
#[derive(Clone, Debug)]
pub struct Call {
    /// Its method.
    pub method: Method,
    /// The kind of objects that it is about.
    pub plural: String,
    /// The object, if it is about one.
    pub name: Option<Name>,
    /// The parameters.
    pub query: BTreeMap<String, String>,
    /// Who asks.
    pub authorization: Option<String>,
    /// Whether it asks for metadata only.
    pub is_metadata_only: bool,
}

/// By it a node in the namespace `weir` finds the API server at `address`.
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

impl Store {
    fn write(&mut self, r#type: &'static str, plural: &str, name: &Name, mut object: Value) -> Value {
        self.revision += 1;
        object["metadata"]["resourceVersion"] = json!(self.revision.to_string());
        let key = (plural.to_owned(), name.clone());
        match r#type {
            "DELETED" => drop(self.objects.remove(&key)),
            _ => drop(self.objects.insert(key, object.clone())),
        }
        self.events.push(Event {
            revision: self.revision,
            r#type,
            plural: plural.to_owned(),
            object: object.clone(),
        });
        object
    }

    fn fire(&mut self, plural: &str) {
        *self.fired.entry(plural.to_owned()).or_default() += 1;
    }
}

impl Server {
    /// On loopback.
    pub async fn start() -> Self {
        Self::start_with(None).await
    }

    /// On loopback; with `tls`, it speaks nothing else.
    pub async fn start_with(tls: Option<TlsAcceptor>) -> Self {
        Self::start_at((Ipv4Addr::LOCALHOST, 0).into(), tls).await
    }

    /// At `address`.
    pub async fn start_at(address: SocketAddr, tls: Option<TlsAcceptor>) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        let state = Arc::new(State {
            store: Mutex::default(),
            revision: watch::Sender::new(0),
            is_away: watch::Sender::new(false),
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
        let mut is_away = self.state.is_away.subscribe();
        if *is_away.borrow() {
            return;
        }
        let answer = service_fn(|request| {
            let this = self.clone();
            async move { Ok::<_, Infallible>(this.answer(request).await) }
        });
        let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), answer);
        tokio::select! {
            // Also where it is back already.
            _ = is_away.changed() => {}
            _ = connection => {}
        }
    }

    fn store(&self) -> MutexGuard<'_, Store> {
        self.state.store.lock().unwrap()
    }

    /// Has watches look.
    fn announce(&self) {
        let revision = self.store().revision;
        self.state.revision.send_replace(revision);
    }

    /// Breaks all connections, and those that are made until it is back.
    pub fn set_away(&self, is_away: bool) {
        self.state.is_away.send_replace(is_away);
    }

    /// What goes wrong with objects of `kind` from now on.
    pub fn set_fault(&self, kind: &str, fault: impl Into<Option<Fault>>) {
        let plural = resource::of(kind).plural.to_owned();
        let mut store = self.store();
        match fault.into() {
            Some(fault) => drop(store.faults.insert(plural, fault)),
            None => drop(store.faults.remove(&plural)),
        }
    }

    /// Answers all writes of routes and their statuses with this code.
    pub fn set_write_fault(&self, code: impl Into<Option<u16>>) {
        self.store().write_fault = code.into();
    }

    /// As if another node had just got the lease.
    pub fn steal_lease(&self, holder: &str, seconds: u64) {
        let name = Name::new("weir", "weir");
        let mut lease = self.objects("leases")[&name].clone();
        lease["spec"] =
            json!({"holderIdentity": holder, "leaseDurationSeconds": seconds, "renewTime": "now"});
        self.store().write("MODIFIED", "leases", &name, lease);
    }

    /// How often a fault of `kind` did something so far.
    pub fn fired(&self, kind: &str) -> usize {
        self.store()
            .fired
            .get(resource::of(kind).plural)
            .copied()
            .unwrap_or_default()
    }

    /// Forgets all events, so that watches can only begin now.
    pub fn compact(&self) {
        let mut store = self.store();
        store.revision += 1;
        store.forgotten = store.revision;
        store.events.clear();
    }

    /// Puts an object there, as `kubectl apply` does.
    pub fn put(&self, kind: &str, namespace: &str, name: &str, rest: Value) {
        let resource = resource::of(kind);
        let mut object = rest;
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
        self.announce();
    }

    /// Makes the Gateway `web` and the Service `app` in the namespace `shop`.
    pub fn put_gateway(&self) {
        let class = json!({"spec": {"controllerName": "weir-gateway.github.io/gateway"}});
        self.put("GatewayClass", "", "weir", class);
        let listener = json!({"name": "http", "port": 80, "protocol": "HTTP"});
        let gateway = json!({"spec": {"gatewayClassName": "weir", "listeners": [listener]}});
        self.put("Gateway", "shop", "web", gateway);
        self.put(
            "Service",
            "shop",
            "app",
            json!({"spec": {"ports": [{"port": 80}]}}),
        );
    }

    /// Removes an object.
    pub fn delete(&self, kind: &str, name: &Name) {
        let plural = resource::of(kind).plural;
        let mut store = self.store();
        let object = store.objects.get(&(plural.to_owned(), name.clone())).cloned();
        if let Some(object) = object {
            store.write("DELETED", plural, name, object);
        }
        drop(store);
        self.announce();
    }

    /// All objects of a resource.
    pub fn objects(&self, plural: &str) -> BTreeMap<Name, Value> {
        let store = self.store();
        let objects = store.objects.iter().filter(|((of, _), _)| of == plural);
        objects
            .map(|((_, name), object)| (name.clone(), object.clone()))
            .collect()
    }

    /// All requests so far.
    pub fn calls(&self) -> Vec<Call> {
        self.store().calls.clone()
    }

    async fn answer(&self, request: Request<Incoming>) -> Answer {
        let (parts, body) = request.into_parts();
        let body = body
            .collect()
            .await
            .map(|body| body.to_bytes())
            .unwrap_or_default();
        let segments: Vec<&str> = parts.uri.path().split('/').skip(1).collect();
        let (group_version, rest) = match segments[..] {
            ["apis"] => return self.groups(),
            ["apis", group, version] => return self.resources(&format!("{group}/{version}")),
            ["apis", group, version, ref rest @ ..] => (format!("{group}/{version}"), rest),
            ["api", version, ref rest @ ..] => (version.to_owned(), rest),
            _ => return code(StatusCode::NOT_FOUND),
        };
        let (namespace, rest) = match rest {
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (*namespace, rest),
            rest => ("", rest),
        };
        let query = parts.uri.query().unwrap_or_default();
        let call = Call {
            method: parts.method.clone(),
            is_metadata_only: parts
                .headers
                .get(ACCEPT)
                .is_some_and(|value| value.to_str().unwrap().contains("as=PartialObjectMetadata")),
            plural: rest[0].to_owned(),
            name: rest.get(1).map(|name| Name::new(namespace, *name)),
            query: form_urlencoded::parse(query.as_bytes()).into_owned().collect(),
            authorization: parts
                .headers
                .get(AUTHORIZATION)
                .map(|value| value.to_str().unwrap().to_owned()),
        };
        let plural = call.plural.clone();
        let fault = {
            let mut store = self.store();
            store.calls.push(call.clone());
            let fault = store.faults.get(&plural).copied();
            if matches!(fault, Some(Fault::Code(_) | Fault::Throttled | Fault::Unknown)) {
                store.fire(&plural);
            }
            fault
        };
        match fault {
            Some(Fault::Code(failure)) => return code(StatusCode::from_u16(failure).unwrap()),
            Some(Fault::Throttled) => {
                let mut answer = code(StatusCode::TOO_MANY_REQUESTS);
                answer.headers_mut().insert(RETRY_AFTER, "1".parse().unwrap());
                return answer;
            }
            Some(Fault::UnknownAndForbidden) => return code(StatusCode::FORBIDDEN),
            Some(Fault::Unknown) => return text(StatusCode::NOT_FOUND, "404 page not found\n"),
            _ => {}
        }
        let answer = match (&parts.method, &call.name) {
            (&Method::GET, None) if call.query.contains_key("watch") => self.watch(&call, namespace),
            (&Method::GET, None) => self.list(&call, namespace, &group_version),
            _ => self.change(&call, rest.get(2).copied(), &body, namespace),
        };
        self.announce();
        answer
    }

    fn groups(&self) -> Answer {
        let known = self.known();
        let groups = known.iter().filter_map(|(group_version, _)| {
            let (group, _) = group_version.split_once('/')?;
            Some(json!({"name": group, "versions": [{"groupVersion": group_version, "version": "v1"}]}))
        });
        answer(
            StatusCode::OK,
            &json!({"kind": "APIGroupList", "groups": groups.collect::<Vec<_>>()}),
        )
    }

    fn resources(&self, group_version: &str) -> Answer {
        let known = self.known();
        let resources = known.iter().filter(|(of, _)| of == group_version);
        let resources: Vec<_> = resources.map(|(_, plural)| json!({"name": plural})).collect();
        if resources.is_empty() {
            return text(StatusCode::NOT_FOUND, "404 page not found\n");
        }
        answer(
            StatusCode::OK,
            &json!({"kind": "APIResourceList", "resources": resources}),
        )
    }

    /// Each kind that is known: the group and version, and the plural.
    fn known(&self) -> Vec<(String, &'static str)> {
        let store = self.store();
        let resources = resource::RESOURCES.into_iter();
        let known = resources.filter(|resource| {
            !matches!(
                store.faults.get(resource.plural),
                Some(Fault::Unknown | Fault::UnknownAndForbidden)
            )
        });
        known
            .map(|resource| {
                (
                    format!("{}/{}", resource.group, resource.version),
                    resource.plural,
                )
            })
            .collect()
    }

    fn list(&self, call: &Call, namespace: &str, group_version: &str) -> Answer {
        let mut store = self.store();
        let (revision, mut rest) = match call.query.get("continue") {
            Some(_) if store.faults.get(&call.plural) == Some(&Fault::LostPages) => {
                store.fire(&call.plural);
                return code(StatusCode::GONE);
            }
            Some(token) => store.pages.remove(token).expect("each page is asked for once"),
            None => {
                let objects = store.objects.iter();
                let objects = objects.filter(|((plural, _), object)| {
                    *plural == call.plural && is_selected(call, namespace, object)
                });
                let objects = objects.map(|(_, object)| {
                    let mut object = shown(call, object);
                    // Lists of what is built in leave out what it is.
                    if !group_version.contains("gateway") {
                        let object = object.as_object_mut().unwrap();
                        object.retain(|key, _| !matches!(key.as_str(), "kind" | "apiVersion"));
                    }
                    object
                });
                (store.revision, objects.collect())
            }
        };
        let limit = call
            .query
            .get("limit")
            .map_or(usize::MAX, |limit| limit.parse().unwrap());
        let next = rest.split_off(limit.min(rest.len()));
        let mut metadata = json!({"resourceVersion": revision.to_string()});
        if !next.is_empty() {
            let token = format!("page {}", store.calls.len());
            metadata["continue"] = json!(token);
            store.pages.insert(token, (revision, next));
        }
        answer(
            StatusCode::OK,
            &json!({"kind": "List", "metadata": metadata, "items": rest}),
        )
    }

    fn watch(&self, call: &Call, namespace: &str) -> Answer {
        let watch = Watch {
            server: self.clone(),
            call: call.clone(),
            namespace: namespace.to_owned(),
            from: call.query["resourceVersion"].parse().unwrap(),
            seen: 0,
            revisions: self.state.revision.subscribe(),
            end: None,
        };
        let lines = stream::unfold(watch, |mut watch| async {
            let frame = watch.next().await?;
            Some((frame.map(Frame::data), watch))
        });
        Response::new(StreamBody::new(lines).boxed_unsync())
    }

    fn change(&self, call: &Call, part: Option<&str>, body: &Bytes, namespace: &str) -> Answer {
        let plural = &call.plural;
        let mut store = self.store();
        if let Some(failure) = store.write_fault.filter(|_| plural == "httproutes") {
            return code(StatusCode::from_u16(failure).unwrap());
        }
        let mut given: Value = serde_json::from_slice(body).unwrap_or_default();
        let Some(name) = &call.name else {
            let name = Name::new(namespace, given["metadata"]["name"].as_str().unwrap());
            if store.objects.contains_key(&(plural.clone(), name.clone())) {
                return code(StatusCode::CONFLICT);
            }
            return answer(StatusCode::CREATED, &store.write("ADDED", plural, &name, given));
        };
        let known = store.objects.get(&(plural.clone(), name.clone())).cloned();
        let Some(mut known) = known else {
            // What is applied is made.
            if call.method != Method::PATCH || part.is_some() {
                return code(StatusCode::NOT_FOUND);
            }
            given["metadata"]["uid"] = json!(format!("uid {}", store.revision));
            return answer(StatusCode::CREATED, &store.write("ADDED", plural, name, given));
        };
        let version = known["metadata"]["resourceVersion"].clone();
        match (&call.method, part) {
            (&Method::GET, _) => return answer(StatusCode::OK, &known),
            (&Method::DELETE, _) => {
                let wanted = &given["preconditions"]["resourceVersion"];
                if !wanted.is_null() && *wanted != version {
                    return code(StatusCode::CONFLICT);
                }
                return answer(StatusCode::OK, &store.write("DELETED", plural, name, known));
            }
            (&Method::PUT, _) => known = given,
            (&Method::PATCH, Some("status")) => {
                if store.faults.get(plural) == Some(&Fault::Overtaken) {
                    store.faults.remove(plural);
                    store.fire(plural);
                    let mut changed = known.clone();
                    changed["spec"]["overtaken"] = json!(true);
                    store.write("MODIFIED", plural, name, changed);
                    return code(StatusCode::CONFLICT);
                }
                let mut patched = known.clone();
                json_patch::patch(
                    &mut patched,
                    &serde_json::from_value::<json_patch::Patch>(given).unwrap(),
                )
                .unwrap();
                known["status"] = patched["status"].take();
                known["metadata"]["resourceVersion"] = patched["metadata"]["resourceVersion"].take();
            }
            (&Method::PATCH, None) => json_patch::merge(&mut known, &given),
            _ => return code(StatusCode::METHOD_NOT_ALLOWED),
        }
        if known["metadata"]["resourceVersion"] != version {
            return code(StatusCode::CONFLICT);
        }
        answer(StatusCode::OK, &store.write("MODIFIED", plural, name, known))
    }
}

/// One watch.
struct Watch {
    server: Server,
    call: Call,
    namespace: String,
    /// All up to here was told.
    from: u64,
    /// Nothing up to here is still to be told.
    seen: u64,
    revisions: watch::Receiver<u64>,
    /// What comes after a last line: the end, or the end of the connection.
    end: Option<Option<&'static str>>,
}

impl Watch {
    async fn next(&mut self) -> Option<Result<Bytes, &'static str>> {
        loop {
            if let Some(end) = self.end {
                return end.map(Err);
            }
            // What comes after this look is announced.
            self.revisions.borrow_and_update();
            if let Some(line) = self.look(false) {
                return Some(Ok(line));
            }
            if timeout(BOOKMARKS, self.revisions.changed()).await.is_err()
                && let Some(line) = self.look(true)
            {
                return Some(Ok(line));
            }
        }
    }

    /// The next line. Where there is none, it may be a bookmark.
    fn look(&mut self, with_bookmark: bool) -> Option<Bytes> {
        let plural = &self.call.plural;
        let mut store = self.server.store();
        let fault = store.faults.get(plural).copied();
        if fault == Some(Fault::Silent) {
            store.fire(plural);
            return None;
        }
        if self.from < store.forgotten {
            store.fire(plural);
            self.end = Some(None);
            let status = json!({"kind": "Status", "code": 410, "reason": "Expired", "message": "too old resource version"});
            return Some(line("ERROR", &status));
        }
        // A watch of one kind among thousands of events of others looks at each once.
        let seen = self.from.max(self.seen);
        let first = store.events.partition_point(|event| event.revision <= seen);
        let next = store.events[first..]
            .iter()
            .find(|event| event.plural == *plural && is_selected(&self.call, &self.namespace, &event.object));
        let Some(event) = next.cloned() else {
            self.seen = store.revision;
            if !with_bookmark {
                return None;
            }
            self.from = store.revision;
            let bookmark = json!({"metadata": {"resourceVersion": store.revision.to_string()}});
            return Some(line("BOOKMARK", &bookmark));
        };
        self.from = event.revision;
        let line = line(event.r#type, &shown(&self.call, &event.object));
        match fault {
            Some(Fault::Cut) => {
                store.fire(plural);
                // By turns the answer ends as it should, and the connection breaks.
                self.end = Some((store.fired[plural].is_multiple_of(2)).then_some("cut"));
                Some(line.slice(..line.len() / 2))
            }
            Some(Fault::Short) => {
                store.fire(plural);
                self.end = Some(None);
                Some(line)
            }
            _ => Some(line),
        }
    }
}

fn is_selected(call: &Call, namespace: &str, object: &Value) -> bool {
    let selector = call
        .query
        .get("fieldSelector")
        .map(String::as_str)
        .unwrap_or_default();
    let is_met = |term: &str| match (term.split_once("!="), term.strip_prefix("metadata.name=")) {
        (Some((field, value)), _) => object[field] != value,
        (None, name) => name.is_none_or(|name| object["metadata"]["name"] == name),
    };
    selector.split(',').all(is_met) && (namespace.is_empty() || object["metadata"]["namespace"] == namespace)
}

/// `object` in the form that `call` asks for.
fn shown(call: &Call, object: &Value) -> Value {
    if call.is_metadata_only {
        return json!({"kind": "PartialObjectMetadata", "metadata": object["metadata"]});
    }
    object.clone()
}

fn line(r#type: &str, object: &Value) -> Bytes {
    format!("{}\n", json!({"type": r#type, "object": object})).into()
}

fn text(code: StatusCode, text: &str) -> Answer {
    let body = Full::new(Bytes::copy_from_slice(text.as_bytes())).map_err(|never| match never {});
    let mut answer = Response::new(body.boxed_unsync());
    *answer.status_mut() = code;
    answer
}

fn answer(code: StatusCode, body: &Value) -> Answer {
    text(code, &body.to_string())
}

fn code(code: StatusCode) -> Answer {
    answer(
        code,
        &json!({"kind": "Status", "code": code.as_u16(), "message": code.canonical_reason()}),
    )
}
