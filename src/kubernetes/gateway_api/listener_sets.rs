//! `ListenerSet`: listeners that other objects, often in other namespaces, add to a Gateway.
//!
//! They are appended to the Gateway's own listeners, oldest set first. A conflict rejects only the later listener, so a set cannot
//! disable a listener of the Gateway or of an older set.

use std::collections::BTreeMap;

use weir_config::maxima;

use super::gateways::Gateway;
use super::listeners::{AllowedNamespaces, Listener, read_listeners};
use crate::resources::spec::gateway::{GatewaySpec, ListenerSetSpec};
use crate::resources::{
    CertificateLoader, GATEWAY_API_GROUP, Kind, Lenient, Name, Objects, ParsedObject, Problem,
};

/// The maximum number of listeners of a Gateway, including those of its sets. Comparing their hostnames takes quadratic time.
const GATEWAY_LISTENERS_MAX: usize = 1_000;

/// A `ListenerSet` whose parent is one of Weir's Gateways.
#[derive(Debug)]
pub(crate) struct ListenerSet<'o> {
    pub(crate) object: ParsedObject<'o, ListenerSetSpec>,
    /// The reason why none of the set's listeners was added to the Gateway.
    pub(crate) rejection: Option<Problem>,
}

/// All sets by the name of their parent, in order of precedence.
pub(crate) type SetsByParent<'o> = BTreeMap<Name, Vec<ParsedObject<'o, ListenerSetSpec>>>;

pub(crate) fn sets_by_parent<'o>(objects: &'o Objects, notes: &mut Vec<String>) -> SetsByParent<'o> {
    let mut sets = objects.parse_all::<ListenerSetSpec>(Kind::ListenerSet, notes);
    sets.sort_by_cached_key(|set| (set.metadata.creation_timestamp.clone(), set.name.to_string()));
    let mut sets_by_parent = SetsByParent::new();
    for set in sets {
        let parent = &set.spec.parent_ref;
        if matches!(&*parent.group, "" | GATEWAY_API_GROUP)
            && parent.kind.as_deref().is_none_or(|kind| kind == "Gateway")
        {
            let parent = parent.target_name(&set.name.namespace);
            sets_by_parent.entry(parent).or_default().push(set);
        }
    }
    sets_by_parent
}

/// Whether `gateway` allows sets from `namespace`. By default it allows none.
pub(crate) fn is_allowed(
    gateway: &ParsedObject<'_, GatewaySpec>,
    namespace: &str,
    objects: &Objects,
) -> bool {
    let allowed = gateway.spec.allowed_listeners.as_ref();
    allowed.is_some_and(|allowed| {
        AllowedNamespaces::read(&allowed.namespaces, "None").allows(namespace, gateway.name, objects)
    })
}

/// Adds `sets` and their listeners to `gateway`.
pub(crate) fn attach_listener_sets<'o>(
    gateway: &mut Gateway<'o>,
    sets: Vec<ParsedObject<'o, ListenerSetSpec>>,
    keychain: CertificateLoader<'_>,
    notes: &mut Vec<String>,
) {
    for object in sets {
        let rejection = check_parent(gateway, &object, keychain.objects);
        if rejection.is_none() {
            let owner = (Kind::ListenerSet, object.name);
            let listeners = read_listeners(&object.spec.listeners, owner, &gateway.object, keychain, notes);
            for mut listener in listeners {
                listener.listener_set_index = Some(gateway.listener_sets.len());
                listener.conflict = conflict(&listener, &object.spec, &gateway.listeners);
                if exceeds_certificate_limit(&listener, &gateway.listeners) {
                    let maximum = maxima::CERTIFICATES_MAX;
                    let message = format!("a Gateway port supports at most {maximum} certificates");
                    listener.rejection = Some(Problem::new("TooManyListeners", message));
                }
                gateway.listeners.push(listener);
            }
        }
        gateway.listener_sets.push(ListenerSet { object, rejection });
    }
}

fn check_parent(
    gateway: &Gateway<'_>,
    set: &ParsedObject<'_, ListenerSetSpec>,
    objects: &Objects,
) -> Option<Problem> {
    let (parent, namespace) = (gateway.object.name, &set.name.namespace);
    if !is_allowed(&gateway.object, namespace, objects) {
        let message =
            format!("`allowedListeners` of Gateway `{parent}` does not include namespace `{namespace}`");
        return Some(Problem::new("NotAllowed", message));
    }
    if gateway.rejection.is_some() || !gateway.listeners_of(None).any(|(_, one)| one.is_accepted()) {
        let message = format!("Gateway `{parent}` is not accepted");
        return Some(Problem::new("ParentNotAccepted", message));
    }
    (gateway.listeners.len() + set.spec.listeners.len() > GATEWAY_LISTENERS_MAX).then(|| {
        let message =
            format!("a Gateway supports at most {GATEWAY_LISTENERS_MAX} listeners; use another Gateway");
        Problem::new("TooManyListeners", message)
    })
}

/// Returns a problem if `listener`, which belongs to `set`, conflicts with one of the `earlier` listeners. The message does not
/// name other tenants' objects.
fn conflict(listener: &Listener, set: &ListenerSetSpec, earlier: &[Listener]) -> Option<Problem> {
    let port = listener.port;
    let mut specs = set.listeners.iter().filter_map(Lenient::valid);
    if specs.any(|spec| spec.name == listener.name && spec.protocol == "UDP") {
        return None;
    }
    // A listener keeps its hostname while its certificate is missing, so that no later set can take it over.
    let holds_port = |other: &&Listener| {
        other.port == port
            && other.protocol.is_some()
            && (other.listener_set_index.is_none() || other.conflict.is_none())
    };
    let mut others = earlier.iter().filter(holds_port);
    if others.clone().any(|other| other.protocol != listener.protocol) {
        let message = format!("a listener with higher precedence uses a different protocol on port {port}");
        return Some(Problem::new("ProtocolConflict", message));
    }
    others.any(|other| other.hostname == listener.hostname).then(|| {
        let message = format!("a listener with higher precedence uses the same hostname on port {port}");
        Problem::new("HostnameConflict", message)
    })
}

fn exceeds_certificate_limit(listener: &Listener, earlier: &[Listener]) -> bool {
    let on_port = earlier.iter().filter(|other| other.port == listener.port);
    let served = on_port.filter(|other| other.is_programmed());
    let count: usize = served.map(|other| other.certificates.len()).sum();
    count + listener.certificates.len() > maxima::CERTIFICATES_MAX
}
