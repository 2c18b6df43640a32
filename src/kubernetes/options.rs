//! The inputs of the translation other than the objects.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use serde_json::{Map, Value};
use weir_config::document::Item;
use weir_config::{Config, Origin};

use crate::document::section_of;
use crate::resources::Name;

/// The label that assigns a Service to an installation of Weir.
const INSTANCE_LABEL: &str = "weir-gateway.github.io/instance";

/// The inputs of the translation other than the objects.
#[derive(Clone, Debug)]
pub struct Options {
    /// The `controllerName` of the GatewayClasses that Weir manages.
    pub controller: String,
    /// The other controllers whose objects Weir also manages: `kong`, `nginx`.
    pub take_over: BTreeSet<String>,
    /// The cluster's sync mode, which restricts the valid rules.
    pub mode: String,
    /// Whether rules in bounded mode may have windows longer than an hour.
    pub allows_long_windows: bool,
    /// Whether routes may forward to Services of type `ExternalName`.
    pub allows_external_names: bool,
    /// Whether `routing.escaped_slashes` is `pass`.
    pub passes_escaped_slashes: bool,
    /// The ConfigMap with the defaults of Ingresses that are taken over from ingress-nginx.
    pub nginx_config_map: NginxConfigMap,
    /// The TLS Secret for Ingress hosts that have no certificate of their own.
    pub default_certificate: Option<Name>,
    /// The namespace of Weir's pods and of the Gateways' Services.
    pub namespace: String,
    /// The name of this installation within the namespace; a valid label value.
    pub instance: String,
    /// Whether Weir runs alongside another controller that still serves the objects. If so, Weir writes no statuses. It also
    /// omits the requested addresses and annotations from the Gateways' Services, because those settings could move DNS
    /// records.
    pub is_trial: bool,
    /// The labels that select exactly Weir's pods.
    pub pod_labels: BTreeMap<String, String>,
    /// The `spec` fields of each Gateway's Service other than selector and ports, such as `externalTrafficPolicy`.
    pub service_spec: Map<String, Value>,
    /// The annotations of each Gateway's Service.
    pub service_annotations: BTreeMap<String, String>,
    /// The annotation and label keys that a Gateway may set on its Service; a final `*` is a wildcard. If empty, all keys
    /// except those in `service_annotations` are allowed.
    pub gateway_keys: Vec<String>,
    /// The hosts on which namespaces trust each other: `NAME`, `*.NAME` or `*`.
    pub shared_hosts: Vec<String>,
    /// Whether each host outside `shared_hosts` is reserved for the namespace that has its oldest route.
    pub has_exclusive_hosts: bool,
    /// The [`crate::Translation::nginx_settings_backup`] of the previous translation.
    pub last_nginx_settings: Option<String>,
    /// The address that the listeners bind.
    pub address: IpAddr,
    /// The node's own configuration, whose consumers policies can name.
    pub node_config: Option<Arc<Config>>,
    /// Names that the node's configuration file uses.
    pub reserved_names: ReservedConfigNames,
    /// Ports that the node's configuration file or another process uses.
    pub reserved_ports: BTreeSet<u16>,
    /// Whether the node has system CA certificates. If not, routes reject all requests for backends that need those
    /// certificates.
    pub has_system_roots: bool,
    /// The names of the rules that conflict with a limit change made at runtime. Each is enforced as configured, but under
    /// another name.
    pub conflicting_overrides: BTreeSet<String>,
    /// The current time in RFC 3339, for the `lastTransitionTime` of conditions.
    pub now: String,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            controller: "weir-gateway.github.io/gateway".to_owned(),
            take_over: BTreeSet::new(),
            mode: "gossip".to_owned(),
            allows_long_windows: false,
            allows_external_names: false,
            passes_escaped_slashes: false,
            nginx_config_map: NginxConfigMap::default(),
            default_certificate: None,
            namespace: "weir".to_owned(),
            instance: "weir".to_owned(),
            is_trial: false,
            pod_labels: [("app.kubernetes.io/name".to_owned(), "weir".to_owned())].into(),
            service_spec: Map::new(),
            service_annotations: BTreeMap::new(),
            gateway_keys: Vec::new(),
            shared_hosts: Vec::new(),
            has_exclusive_hosts: false,
            last_nginx_settings: None,
            address: Ipv4Addr::UNSPECIFIED.into(),
            node_config: None,
            reserved_names: ReservedConfigNames::new(),
            reserved_ports: BTreeSet::new(),
            has_system_roots: true,
            conflicting_overrides: BTreeSet::new(),
            now: "1970-01-01T00:00:00Z".to_owned(),
        }
    }
}

/// The `controllerName` of Kong's GatewayClass.
pub(crate) const KONG_CONTROLLER: &str = "konghq.com/kic-gateway-controller";

/// The class annotation, for objects without a class in their `spec`.
pub(crate) const CLASS_ANNOTATION: &str = "kubernetes.io/ingress.class";

impl Options {
    /// Returns the `controllerName`s of the GatewayClasses that Weir manages.
    pub(crate) fn controllers(&self) -> impl Iterator<Item = &str> {
        let kong = self.take_over.contains("kong").then_some(KONG_CONTROLLER);
        std::iter::once(&*self.controller).chain(kong)
    }

    /// Returns the configuration sections that rule validation depends on.
    pub(crate) fn config_for_rule_validation(&self) -> Item {
        let sync = section_of(&Origin::Nowhere, &[("mode", &self.mode)]);
        let mut bounded = Item::section(&Origin::Nowhere);
        bounded.set("allow_long_windows", self.allows_long_windows);
        let mut modes = Item::section(&Origin::Nowhere);
        modes.put("sync", sync);
        modes.put("bounded", bounded);
        modes
    }

    /// Whether Weir manages an object with these `annotations`: the object has no class, or one of Weir's.
    pub(crate) fn manages_ingress_class(&self, annotations: &BTreeMap<String, String>) -> bool {
        let is_known = |class: &String| class == "weir" || self.take_over.contains(class);
        annotations.get(CLASS_ANNOTATION).is_none_or(is_known)
    }

    /// Returns the labels that identify the Services of [`crate::Translation::gateway_services`].
    #[must_use]
    pub fn service_labels(&self) -> BTreeMap<String, String> {
        [(INSTANCE_LABEL.to_owned(), self.instance.clone())].into()
    }
}

/// The location of the ConfigMap of ingress-nginx.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum NginxConfigMap {
    /// `ingress-nginx/ingress-nginx-controller`, if it exists. If it is deleted, its last settings still apply.
    #[default]
    Standard,
    /// The named ConfigMap, which must exist.
    Named(Name),
}

impl NginxConfigMap {
    pub(crate) fn name(&self) -> Name {
        match self {
            Self::Standard => Name::new("ingress-nginx", "ingress-nginx-controller"),
            Self::Named(name) => name.clone(),
        }
    }
}

/// Names that the node's configuration file uses, by list: `listen`, `upstreams`, `routes` or `rules`.
pub type ReservedConfigNames = BTreeMap<&'static str, BTreeSet<String>>;
