//! What Weir makes of its Gateways: which of their listeners it can serve, and why not the others.

use std::collections::{BTreeMap, BTreeSet};

use super::listener_sets;
use super::listener_sets::ListenerSet;
use crate::report::conditions::Problem;
use crate::resources::certificates::{Certificate, Keychain};
use crate::resources::hostname::Hostname;
use crate::resources::objects::{GATEWAY_API, Kind, Name, Objects, origin};
use crate::resources::parse;
use crate::resources::parse::{Object, Part};
use crate::resources::spec::gateway;
use crate::resources::spec::gateway::{ClientValidation, GatewayClassSpec, GatewaySpec, LabelSelector};
use crate::translate::pipeline::Options;

/// The kinds of routes that can be attached.
pub(crate) const ROUTES: [Kind; 2] = [Kind::HttpRoute, Kind::GrpcRoute];

/// The label that holds the name of a namespace.
const NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// A Gateway of a class of Weir's.
#[derive(Debug)]
pub(crate) struct Gateway<'o> {
    pub(crate) object: Object<'o, GatewaySpec>,
    /// The `controllerName` of its class.
    pub(crate) controller: String,
    /// Its own, followed by those of its `sets`.
    pub(crate) listeners: Vec<Listener>,
    pub(crate) sets: Vec<ListenerSet<'o>>,
    /// The certificate that it presents to TLS backends, if it specifies one.
    pub(crate) client_certificate: Option<Result<Certificate, Problem>>,
    /// What keeps it from being accepted, beside its listeners.
    pub(crate) problem: Option<Problem>,
}

/// One of its listeners.
#[derive(Debug)]
pub(crate) struct Listener {
    pub(crate) name: String,
    /// The index of its `ListenerSet` in the Gateway; `None` for the Gateway's own.
    pub(crate) set: Option<usize>,
    pub(crate) port: u16,
    /// `None` is one that Weir does not speak.
    pub(crate) protocol: Option<Protocol>,
    pub(crate) hostname: Hostname,
    /// The kinds of routes that it takes.
    pub(crate) kinds: Vec<Kind>,
    pub(crate) certificates: Vec<Certificate>,
    /// The authorities of clients' certificates, as PEM; clients need none without.
    pub(crate) client_ca: Option<String>,
    /// What keeps it from being accepted.
    pub(crate) refused: Option<Problem>,
    /// What it refers to in vain.
    pub(crate) unresolved: Option<Problem>,
    /// Another listener that it cannot be told from.
    pub(crate) conflict: Option<Problem>,
    /// Whether a connection made for it may be used for a host of another.
    pub(crate) overlaps: bool,
    namespaces: Namespaces,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protocol {
    Http,
    Https,
}

/// The namespaces from which routes or `ListenerSet`s may attach to an object.
#[derive(Debug)]
pub(crate) enum Namespaces {
    All,
    /// The object's own.
    Same,
    Selected(LabelSelector),
    None,
}

/// The classes that are Weir's.
pub(crate) fn classes<'o>(
    objects: &'o Objects,
    options: &Options,
    notes: &mut Vec<String>,
) -> Vec<Object<'o, GatewayClassSpec>> {
    let mut classes = parse::all::<GatewayClassSpec>(objects, Kind::GatewayClass, notes);
    classes.retain(|class| options.controllers().any(|own| own == class.spec.controller_name));
    classes
}

/// The Gateways of `classes`.
pub(crate) fn read<'o>(
    keychain: Keychain<'o>,
    classes: &[Object<'_, GatewayClassSpec>],
    notes: &mut Vec<String>,
) -> Vec<Gateway<'o>> {
    let usable = classes.iter().filter(|class| class.spec.parameters_ref.is_none());
    let usable: BTreeSet<_> = usable.map(|class| class.name.name.as_str()).collect();
    let mut gateways = parse::all::<GatewaySpec>(keychain.objects, Kind::Gateway, notes);
    // If listeners or ports run out, the older Gateways keep theirs.
    gateways.sort_by(|a, b| a.metadata.creation_timestamp.cmp(&b.metadata.creation_timestamp));
    let own = gateways
        .into_iter()
        .filter(|object| usable.contains(object.spec.gateway_class_name.as_str()));
    let controller = |name: &str| {
        let class = classes.iter().find(|class| class.name.name == name);
        class.map_or_else(String::new, |class| class.spec.controller_name.clone())
    };
    let mut sets = listener_sets::by_parent(keychain.objects, notes);
    own.map(|object| {
        let owner = (Kind::Gateway, object.name);
        let mut listeners = listeners(&object.spec.listeners, owner, &object, keychain, notes);
        tell_apart(&mut listeners);
        let reference = object.spec.tls.backend.client_certificate_ref.as_ref();
        let from = (Kind::Gateway, &*object.name.namespace);
        let sets = sets.remove(object.name).unwrap_or_default();
        let mut gateway = Gateway {
            problem: problem(&object.spec),
            controller: controller(&object.spec.gateway_class_name),
            client_certificate: reference
                .map(|reference| keychain.certificate_for(reference, from, "InvalidClientCertificateRef")),
            listeners,
            sets: Vec::new(),
            object,
        };
        listener_sets::attach(&mut gateway, sets, keychain, notes);
        mark_overlaps(&mut gateway.listeners);
        gateway
    })
    .collect()
}

/// Reads the listeners of `owner`, which is `gateway` or one of its `ListenerSet`s.
pub(crate) fn listeners(
    specs: &[Part<gateway::Listener>],
    owner: (Kind, &Name),
    gateway: &Object<'_, GatewaySpec>,
    keychain: Keychain<'_>,
    notes: &mut Vec<String>,
) -> Vec<Listener> {
    let mut listeners = Vec::new();
    for part in specs {
        match part {
            Part::Known(spec) => {
                listeners.push(listener(spec, (owner.0, &owner.1.namespace), gateway, keychain));
            }
            Part::Unknown(why) => {
                notes.push(format!(
                    "ignoring an invalid listener of {}: {why}",
                    origin(owner.0, owner.1)
                ));
            }
        }
    }
    listeners
}

/// What of a Gateway nothing can be made of.
fn problem(spec: &GatewaySpec) -> Option<Problem> {
    if spec.infrastructure.parameters_ref.is_some() {
        let message = "Gateway parameters are not supported; remove `infrastructure.parametersRef`";
        return Some(Problem::new("InvalidParameters", message));
    }
    let is_address = |r#type: &str| r#type == "IPAddress";
    let mut types = spec.addresses.iter().filter_map(|one| one.r#type.as_deref());
    let unknown = types.find(|r#type| !is_address(r#type));
    unknown.map(|r#type| {
        let message = format!("address type {type} is not supported; use IPAddress");
        Problem::new("UnsupportedAddress", message)
    })
}

fn listener(
    spec: &gateway::Listener,
    owner: (Kind, &str),
    of: &Object<'_, GatewaySpec>,
    keychain: Keychain<'_>,
) -> Listener {
    let protocol = match spec.protocol.as_str() {
        "HTTP" => Some(Protocol::Http),
        "HTTPS" => Some(Protocol::Https),
        _ => None,
    };
    let hostname = match spec.hostname.as_str() {
        "" => Some(Hostname::Any),
        text => Hostname::read(text),
    };
    let mut refused = None;
    if protocol.is_none() {
        let message = format!("protocol {} is not supported; use HTTP or HTTPS", spec.protocol);
        refused = Some(Problem::new("UnsupportedProtocol", message));
    } else if hostname.is_none() {
        let message = format!("invalid hostname `{}`", spec.hostname);
        refused = Some(Problem::new("UnsupportedValue", message));
    }
    let (kinds, mut unresolved) = kinds(&spec.allowed_routes.kinds, protocol);
    let mut listener = Listener {
        name: spec.name.clone(),
        set: None,
        port: spec.port,
        protocol,
        hostname: hostname.unwrap_or(Hostname::Any),
        kinds,
        certificates: Vec::new(),
        client_ca: None,
        refused,
        unresolved: None,
        conflict: None,
        overlaps: false,
        namespaces: Namespaces::read(&spec.allowed_routes.namespaces, "Same"),
    };
    if protocol == Some(Protocol::Https) {
        let namespace = &of.name.namespace;
        let found = certificates(&spec.tls, owner, keychain, &mut unresolved);
        listener.certificates = found;
        if spec.tls.mode.as_deref().is_some_and(|mode| mode != "Terminate") {
            let message = "HTTPS listeners require TLS termination; set `tls.mode: Terminate`";
            listener.refused = Some(Problem::new("UnsupportedValue", message));
        }
        if let Some(validation) = validation(&of.spec, spec.port) {
            match client_ca(validation, namespace, keychain, &mut unresolved) {
                Ok(ca) => listener.client_ca = Some(ca),
                Err(problem) => listener.refused = Some(problem),
            }
        }
    }
    listener.unresolved = unresolved;
    listener
}

/// The kinds of routes that a listener takes, and what is wrong with those that it names.
fn kinds(named: &[gateway::GroupKind], protocol: Option<Protocol>) -> (Vec<Kind>, Option<Problem>) {
    if protocol.is_none() {
        return (Vec::new(), None);
    }
    if named.is_empty() {
        return (ROUTES.to_vec(), None);
    }
    let mut kinds = Vec::new();
    let mut problem = None;
    for one in named {
        let group = one.group.as_deref().unwrap_or(GATEWAY_API);
        let is_named = |kind: &Kind| group == GATEWAY_API && kind.resource().kind == one.kind;
        match ROUTES.into_iter().find(is_named) {
            Some(kind) => kinds.push(kind),
            None => {
                let message = format!(
                    "route kind {} in group `{group}` is not supported by this listener",
                    one.kind
                );
                problem.get_or_insert(Problem::new("InvalidRouteKinds", message));
            }
        }
    }
    (kinds, problem)
}

fn certificates(
    tls: &gateway::ListenerTls,
    owner: (Kind, &str),
    keychain: Keychain<'_>,
    unresolved: &mut Option<Problem>,
) -> Vec<Certificate> {
    if tls.certificate_refs.is_empty() {
        let message = "HTTPS listeners require a certificate; reference a Secret in `tls.certificateRefs`";
        unresolved.get_or_insert(Problem::new("InvalidCertificateRef", message));
    }
    let mut certificates = Vec::new();
    for reference in &tls.certificate_refs {
        match keychain.certificate_for(reference, owner, "InvalidCertificateRef") {
            Ok(certificate) => certificates.push(certificate),
            Err(problem) => drop(unresolved.get_or_insert(problem)),
        }
    }
    certificates
}

/// What clients that connect to `port` have to show.
fn validation(spec: &GatewaySpec, port: u16) -> Option<&ClientValidation> {
    let frontend = &spec.tls.frontend;
    let of_port = frontend.per_port.iter().find(|one| one.port == port);
    of_port
        .map_or(&frontend.default, |one| &one.tls)
        .validation
        .as_ref()
}

/// The authorities that `validation` names.
///
/// # Errors
/// What keeps the listener from being accepted: without them it would take everybody, or nobody.
fn client_ca(
    validation: &ClientValidation,
    namespace: &str,
    keychain: Keychain<'_>,
    unresolved: &mut Option<Problem>,
) -> Result<String, Problem> {
    const REASONS: [&str; 2] = ["InvalidCACertificateRef", "InvalidCACertificateKind"];
    let mode = validation.mode.as_deref().unwrap_or("AllowValidOnly");
    if mode != "AllowValidOnly" {
        let message =
            format!("client certificate validation mode {mode} is not supported; use AllowValidOnly");
        return Err(Problem::new("UnsupportedValue", message));
    }
    let mut bundle = String::new();
    for reference in &validation.ca_certificate_refs {
        match keychain.authorities(reference, namespace, REASONS) {
            Ok(pem) => {
                bundle.push_str(pem.trim_end());
                bundle.push('\n');
            }
            Err(problem) => drop(unresolved.get_or_insert(problem)),
        }
    }
    if bundle.is_empty() {
        let message = "no valid CA certificate is available to verify client certificates";
        return Err(Problem::new("NoValidCACertificate", message));
    }
    Ok(bundle)
}

/// Finds listeners of one port that no request could be told to be for.
fn tell_apart(listeners: &mut [Listener]) {
    let mut protocols = BTreeMap::<_, BTreeSet<_>>::new();
    let mut same = BTreeMap::<_, usize>::new();
    for listener in listeners.iter() {
        let Some(protocol) = listener.protocol else {
            continue;
        };
        protocols.entry(listener.port).or_default().insert(protocol);
        *same
            .entry((listener.port, listener.hostname.clone()))
            .or_default() += 1;
    }
    for listener in listeners.iter_mut().filter(|one| one.protocol.is_some()) {
        let (port, hostname) = (listener.port, &listener.hostname);
        if protocols[&port].len() > 1 {
            let message = format!("another listener uses a different protocol on port {port}");
            listener.conflict = Some(Problem::new("ProtocolConflict", message));
        } else if same[&(port, hostname.clone())] > 1 {
            let message = format!("another listener uses the same hostname on port {port}");
            listener.conflict = Some(Problem::new("HostnameConflict", message));
        }
    }
}

/// Marks the HTTPS listeners that share a port and some hosts with another one.
fn mark_overlaps(listeners: &mut [Listener]) {
    let is_secure = |one: &Listener| one.protocol == Some(Protocol::Https);
    for index in 0..listeners.len() {
        let listener = &listeners[index];
        let mut others = listeners.iter().enumerate().filter(|(other, _)| *other != index);
        listeners[index].overlaps = is_secure(listener)
            && others.any(|(_, other)| {
                is_secure(other)
                    && other.port == listener.port
                    && other.hostname.shared(&listener.hostname).is_some()
            });
    }
}

impl<'o> Gateway<'o> {
    /// The one that all Ingresses share, with their `certificates`.
    pub(crate) fn of_ingresses(
        name: &'o Name,
        certificates: Vec<Certificate>,
        has_passthrough: bool,
    ) -> Self {
        let listener = |name: &str, port, protocol, certificates| Listener {
            name: name.to_owned(),
            set: None,
            port,
            protocol: Some(protocol),
            hostname: Hostname::Any,
            kinds: vec![Kind::Ingress],
            certificates,
            client_ca: None,
            refused: None,
            unresolved: None,
            conflict: None,
            overlaps: false,
            namespaces: Namespaces::All,
        };
        let mut listeners = vec![listener("http", 80, Protocol::Http, Vec::new())];
        if !certificates.is_empty() {
            listeners.push(listener("https", 443, Protocol::Https, certificates));
        } else if has_passthrough {
            // Passthrough needs the port, but no certificate.
            listeners.push(listener("https", 443, Protocol::Http, Vec::new()));
        }
        Self {
            object: Object::new(name, GatewaySpec::default()),
            controller: String::new(),
            listeners,
            sets: Vec::new(),
            client_certificate: None,
            problem: None,
        }
    }

    /// The listeners of one of its sets, or its own, with their indexes.
    pub(crate) fn listeners_of(&self, set: Option<usize>) -> impl Iterator<Item = (usize, &Listener)> {
        self.listeners
            .iter()
            .enumerate()
            .filter(move |(_, one)| one.set == set)
    }

    /// The kind and name of one of its sets, or its own.
    pub(crate) fn owner(&self, set: Option<usize>) -> (Kind, &'o Name) {
        set.map_or((Kind::Gateway, self.object.name), |set| {
            (Kind::ListenerSet, self.sets[set].object.name)
        })
    }
}

impl Listener {
    pub(crate) fn is_accepted(&self) -> bool {
        self.refused.is_none() && self.conflict.is_none()
    }

    /// Whether Weir serves it.
    pub(crate) fn is_programmed(&self) -> bool {
        let has_certificate = self.protocol != Some(Protocol::Https) || !self.certificates.is_empty();
        self.is_accepted() && has_certificate && !self.kinds.is_empty()
    }

    /// Whether routes of `namespace` may be attached to it, a listener of `owner`.
    pub(crate) fn admits(&self, namespace: &str, owner: &Name, objects: &Objects) -> bool {
        self.namespaces.include(namespace, owner, objects)
    }
}

/// The labels of a namespace. Its name is one of them, whoever may read the others.
fn labels(namespace: &str, objects: &Objects) -> BTreeMap<String, String> {
    let object = objects.get(Kind::Namespace, &Name::new("", namespace));
    let metadata = object.and_then(parse::metadata);
    let mut labels = metadata.unwrap_or_default().labels;
    labels.insert(NAME_LABEL.to_owned(), namespace.to_owned());
    labels
}

impl Namespaces {
    /// Whether objects in `namespace` may attach to `owner`.
    pub(crate) fn include(&self, namespace: &str, owner: &Name, objects: &Objects) -> bool {
        match self {
            Self::All => true,
            Self::Same => owner.namespace == namespace,
            Self::Selected(selector) => {
                // If the Namespace cannot be read, the absence of a label proves nothing.
                let is_known = objects.get(Kind::Namespace, &Name::new("", namespace)).is_some();
                let mut expressions = selector.match_expressions.iter();
                (is_known || expressions.all(|one| one.key == NAME_LABEL))
                    && selector.selects(&labels(namespace, objects))
            }
            Self::None => false,
        }
    }

    pub(crate) fn read(spec: &gateway::RouteNamespaces, default: &str) -> Self {
        match (spec.from.as_deref().unwrap_or(default), &spec.selector) {
            ("All", _) => Self::All,
            ("Same", _) => Self::Same,
            ("Selector", Some(selector)) => Self::Selected(selector.clone()),
            _ => Self::None,
        }
    }
}
