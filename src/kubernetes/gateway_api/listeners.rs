//! Validates the listeners of a Gateway: protocols, certificates, allowed routes and conflicts.

use std::collections::{BTreeMap, BTreeSet};

use crate::resources::spec::gateway::{self, ClientCertValidation, GatewaySpec, LabelSelector};
use crate::resources::{
    Certificate, CertificateLoader, GATEWAY_API_GROUP, Hostname, Kind, Lenient, Name, Objects, ParsedObject,
    Problem, origin, unsupported,
};

/// The kinds of routes that can be attached.
const ROUTE_KINDS: [Kind; 2] = [Kind::HttpRoute, Kind::GrpcRoute];

/// The label that holds the name of a namespace.
const NAMESPACE_NAME_LABEL: &str = "kubernetes.io/metadata.name";

/// A validated listener of a Gateway or `ListenerSet`.
#[derive(Debug, Default)]
pub(crate) struct Listener {
    pub(crate) name: String,
    /// The index of the listener's `ListenerSet` in the Gateway; `None` for the Gateway's own listeners.
    pub(crate) listener_set_index: Option<usize>,
    pub(crate) port: u16,
    /// The protocol, or `None` if Weir does not support it.
    pub(crate) protocol: Option<Protocol>,
    pub(crate) hostname: Hostname,
    /// The kinds of routes that may attach.
    pub(crate) route_kinds: Vec<Kind>,
    pub(crate) certificates: Vec<Certificate>,
    /// The CA certificates that verify client certificates, as PEM. If `None`, clients need no certificate.
    pub(crate) client_ca: Option<String>,
    /// The reason why the listener is not accepted.
    pub(crate) rejection: Option<Problem>,
    /// The problem with a reference that cannot be resolved.
    pub(crate) unresolved_ref: Option<Problem>,
    /// The protocol or hostname conflict with another listener on the same port.
    pub(crate) conflict: Option<Problem>,
    /// Whether the hostname overlaps that of another HTTPS listener on the port, so that clients may reuse a connection for
    /// both.
    pub(crate) has_host_overlap: bool,
    pub(crate) allowed_namespaces: AllowedNamespaces,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protocol {
    Http,
    Https,
}

/// The namespaces from which routes or `ListenerSet`s may attach to an object.
#[derive(Debug, Default)]
pub(crate) enum AllowedNamespaces {
    All,
    /// Only the object's own namespace.
    Same,
    Selected(LabelSelector),
    #[default]
    None,
}

/// Reads the listeners of `owner`, which is `gateway` or one of its `ListenerSet`s.
pub(crate) fn read_listeners(
    specs: &[Lenient<gateway::Listener>],
    owner: (Kind, &Name),
    gateway: &ParsedObject<'_, GatewaySpec>,
    keychain: CertificateLoader<'_>,
    notes: &mut Vec<String>,
) -> Vec<Listener> {
    let mut listeners = Vec::new();
    for part in specs {
        match part {
            Lenient::Valid(spec) => {
                listeners.push(listener(spec, (owner.0, &owner.1.namespace), gateway, keychain));
            }
            Lenient::Invalid(error) => {
                let owner = origin(owner.0, owner.1);
                notes.push(format!("ignoring an invalid listener of {owner}: {error}"));
            }
        }
    }
    listeners
}

fn listener(
    spec: &gateway::Listener,
    owner: (Kind, &str),
    parent: &ParsedObject<'_, GatewaySpec>,
    keychain: CertificateLoader<'_>,
) -> Listener {
    let protocol = match spec.protocol.as_str() {
        "HTTP" => Some(Protocol::Http),
        "HTTPS" => Some(Protocol::Https),
        _ => None,
    };
    let hostname = match spec.hostname.as_str() {
        "" => Some(Hostname::Any),
        text => Hostname::parse(text),
    };
    let mut rejection = None;
    if protocol.is_none() {
        let message = format!("protocol {} is not supported; use HTTP or HTTPS", spec.protocol);
        rejection = Some(Problem::new("UnsupportedProtocol", message));
    } else if hostname.is_none() {
        let message = format!("invalid hostname `{}`", spec.hostname);
        rejection = Some(unsupported(message));
    }
    let (kinds, mut unresolved) = kinds(&spec.allowed_routes.kinds, protocol);
    let mut listener = Listener {
        name: spec.name.clone(),
        port: spec.port,
        protocol,
        hostname: hostname.unwrap_or_default(),
        route_kinds: kinds,
        rejection,
        allowed_namespaces: AllowedNamespaces::read(&spec.allowed_routes.namespaces, "Same"),
        ..Listener::default()
    };
    if protocol == Some(Protocol::Https) {
        let namespace = &parent.name.namespace;
        listener.certificates = load_certificates(&spec.tls, owner, keychain, &mut unresolved);
        if spec.tls.mode.as_deref().is_some_and(|mode| mode != "Terminate") {
            let message = "HTTPS listeners require TLS termination; set `tls.mode: Terminate`";
            listener.rejection = Some(unsupported(message));
        }
        if let Some(validation) = client_validation(&parent.spec, spec.port) {
            match client_ca(validation, namespace, keychain, &mut unresolved) {
                Ok(ca) => listener.client_ca = Some(ca),
                Err(problem) => listener.rejection = Some(problem),
            }
        }
    }
    listener.unresolved_ref = unresolved;
    listener
}

/// Returns the route kinds that a listener accepts, and a problem if `named` has an unsupported kind.
fn kinds(named: &[gateway::GroupKind], protocol: Option<Protocol>) -> (Vec<Kind>, Option<Problem>) {
    if protocol.is_none() {
        return (Vec::new(), None);
    }
    if named.is_empty() {
        return (ROUTE_KINDS.to_vec(), None);
    }
    let mut kinds = Vec::new();
    let mut problem = None;
    for one in named {
        let group = one.group.as_deref().unwrap_or(GATEWAY_API_GROUP);
        let is_named = |kind: &Kind| group == GATEWAY_API_GROUP && kind.resource().kind == one.kind;
        match ROUTE_KINDS.into_iter().find(is_named) {
            Some(kind) => kinds.push(kind),
            None => {
                let kind = &one.kind;
                let message =
                    format!("route kind {kind} in group `{group}` is not supported by this listener");
                problem.get_or_insert(Problem::new("InvalidRouteKinds", message));
            }
        }
    }
    (kinds, problem)
}

fn load_certificates(
    tls: &gateway::ListenerTls,
    owner: (Kind, &str),
    keychain: CertificateLoader<'_>,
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

/// Returns the client certificate validation for `port`, if any.
fn client_validation(spec: &GatewaySpec, port: u16) -> Option<&ClientCertValidation> {
    let frontend = &spec.tls.frontend;
    let per_port = frontend.per_port.iter().find(|one| one.port == port);
    let tls = per_port.map_or(&frontend.default, |one| &one.tls);
    tls.validation.as_ref()
}

/// Returns the CA certificates that `validation` references, as PEM.
///
/// # Errors
/// Fails if the validation mode is unsupported or no CA certificate is valid. The listener is then not accepted, because it
/// would admit either all clients or none.
fn client_ca(
    validation: &ClientCertValidation,
    namespace: &str,
    keychain: CertificateLoader<'_>,
    unresolved: &mut Option<Problem>,
) -> Result<String, Problem> {
    let mode = validation.mode.as_deref().unwrap_or("AllowValidOnly");
    if mode != "AllowValidOnly" {
        let message =
            format!("client certificate validation mode {mode} is not supported; use AllowValidOnly");
        return Err(unsupported(message));
    }
    let references = &validation.ca_certificate_refs;
    let bundle = keychain.ca_bundle(references, namespace, "InvalidCACertificateKind", unresolved);
    let message = "no valid CA certificate is available to verify client certificates";
    bundle.ok_or_else(|| Problem::new("NoValidCACertificate", message))
}

/// Marks the listeners that share a port and have different protocols or the same hostname.
pub(super) fn mark_conflicts(listeners: &mut [Listener]) {
    let mut protocols = BTreeMap::<_, BTreeSet<_>>::new();
    let mut same = BTreeMap::<_, usize>::new();
    for listener in listeners.iter() {
        let Some(protocol) = listener.protocol else {
            continue;
        };
        protocols.entry(listener.port).or_default().insert(protocol);
        let key = (listener.port, listener.hostname.clone());
        *same.entry(key).or_default() += 1;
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

/// Marks each HTTPS listener whose hostname overlaps that of another HTTPS listener on the same port.
pub(super) fn mark_host_overlaps(listeners: &mut [Listener]) {
    let is_secure = |one: &Listener| one.protocol == Some(Protocol::Https);
    for index in 0..listeners.len() {
        let listener = &listeners[index];
        let mut others = listeners.iter().enumerate().filter(|(other, _)| *other != index);
        listeners[index].has_host_overlap = is_secure(listener)
            && others.any(|(_, other)| {
                is_secure(other)
                    && other.port == listener.port
                    && other.hostname.intersection(&listener.hostname).is_some()
            });
    }
}

impl Listener {
    pub(crate) fn is_accepted(&self) -> bool {
        self.rejection.is_none() && self.conflict.is_none()
    }

    /// Whether Weir serves the listener.
    pub(crate) fn is_programmed(&self) -> bool {
        let has_certificate = self.protocol != Some(Protocol::Https) || !self.certificates.is_empty();
        self.is_accepted() && has_certificate && !self.route_kinds.is_empty()
    }
}

/// Returns the labels of a namespace. They include its name label even if the Namespace object cannot be read.
fn namespace_labels(namespace: &str, objects: &Objects) -> BTreeMap<String, String> {
    let metadata = objects.metadata(Kind::Namespace, &Name::new("", namespace));
    let mut labels = metadata.unwrap_or_default().labels;
    labels.insert(NAMESPACE_NAME_LABEL.to_owned(), namespace.to_owned());
    labels
}

impl AllowedNamespaces {
    /// Whether objects in `namespace` may attach to `owner`.
    pub(crate) fn allows(&self, namespace: &str, owner: &Name, objects: &Objects) -> bool {
        match self {
            Self::All => true,
            Self::Same => owner.namespace == namespace,
            Self::Selected(selector) => {
                // If the Namespace cannot be read, its labels are unknown and must not be treated as absent.
                let is_known = objects.get(Kind::Namespace, &Name::new("", namespace)).is_some();
                let mut expressions = selector.match_expressions.iter();
                (is_known || expressions.all(|one| one.key == NAMESPACE_NAME_LABEL))
                    && selector.selects(&namespace_labels(namespace, objects))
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
