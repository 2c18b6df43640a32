//! What is to be done for the objects.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use serde_json::{Map, Value};

use weir_settings::config::{Layer, Origin};
use weir_settings::document::Item;

use crate::attachment;
use crate::backends::Backends;
use crate::certificates::Keychain;
use crate::events::{Event, News};
use crate::gateways::{self, Gateway};
use crate::grants::Grants;
use crate::ingress::{Ingresses, Told};
use crate::judge;
use crate::kong;
use crate::limits::{self, Limits};
use crate::manifest::Json;
use crate::objects::{Kind, Name, Objects, key_of};
use crate::policies::Policies;
use crate::routes;
use crate::services;
use crate::statuses;
use crate::table::{self, ProxyRoute};

/// What the Gateway is called that all Ingresses share. No object can be called so.
const INGRESSES: &str = "ingress_";

/// The label of Weir's Services that says which instance they are of.
const INSTANCE: &str = "weir-gateway.github.io/instance";

/// What is known beside the objects.
#[derive(Clone, Debug)]
pub struct Options {
    /// The `controllerName` of the classes whose Gateways are Weir's.
    pub controller: String,
    /// The names of other controllers whose objects are Weir's as well: `kong`, `nginx`.
    pub take_over: BTreeSet<String>,
    /// The cluster's sync mode, which not every rule goes with.
    pub mode: String,
    /// Whether rules in bounded mode may have windows above an hour.
    pub allows_long_windows: bool,
    /// The namespace of Weir's pods, in which the Gateways' Services are.
    pub namespace: String,
    /// What tells this installation of Weir from others in the namespace; fits into a label.
    pub instance: String,
    /// The labels that Weir's pods have and no others.
    pub pod_labels: BTreeMap<String, String>,
    /// What the `spec` of each Service says beside its selector and ports, such as `externalTrafficPolicy`.
    pub service_spec: Map<String, Value>,
    /// The annotations of each Service.
    pub service_annotations: BTreeMap<String, String>,
    /// The address of the pods that clients are listened for on.
    pub address: IpAddr,
    /// The time, in RFC 3339: that of conditions that change.
    pub now: String,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            controller: "weir-gateway.github.io/gateway".to_owned(),
            take_over: BTreeSet::new(),
            mode: "gossip".to_owned(),
            allows_long_windows: false,
            namespace: "weir".to_owned(),
            instance: "weir".to_owned(),
            pod_labels: [("app.kubernetes.io/name".to_owned(), "weir".to_owned())].into(),
            service_spec: Map::new(),
            service_annotations: BTreeMap::new(),
            address: Ipv4Addr::UNSPECIFIED.into(),
            now: "1970-01-01T00:00:00Z".to_owned(),
        }
    }
}

/// The controller of Kong's own GatewayClass.
const KONG_CONTROLLER: &str = "konghq.com/kic-gateway-controller";

/// What says whose an object is that has no class in its `spec`.
pub(crate) const CLASS: &str = "kubernetes.io/ingress.class";

impl Options {
    /// The controllers of the classes whose Gateways are Weir's.
    pub(crate) fn controllers(&self) -> impl Iterator<Item = &str> {
        let kong = Some(KONG_CONTROLLER).filter(|_| self.take_over.contains("kong"));
        std::iter::once(&*self.controller).chain(kong)
    }

    /// What rules are judged by, as sections of the configuration.
    fn modes(&self) -> Item {
        let mut sync = Item::section(&Origin::Nowhere);
        sync.set("mode", &self.mode);
        let mut bounded = Item::section(&Origin::Nowhere);
        bounded.set("allow_long_windows", self.allows_long_windows);
        let mut modes = Item::section(&Origin::Nowhere);
        modes.put("sync", sync);
        modes.put("bounded", bounded);
        modes
    }

    /// Whether what has `annotations` is Weir's: it says so, or says nothing.
    pub(crate) fn is_own(&self, annotations: &BTreeMap<String, String>) -> bool {
        let is_known = |class: &String| class == "weir" || self.take_over.contains(class);
        annotations.get(CLASS).is_none_or(is_known)
    }

    /// The labels by which the Services of [`Answer::services`] are told from all others.
    #[must_use]
    pub fn service_labels(&self) -> BTreeMap<String, String> {
        [(INSTANCE.to_owned(), self.instance.clone())].into()
    }
}

/// What all objects together come to.
#[derive(Clone, Debug, Default)]
pub struct Answer {
    /// Listeners, routes, upstreams and rules, to be laid over what the node's own configuration says of other things.
    pub configuration: Layer,
    /// The status that objects are to have, where it is another than they have.
    pub statuses: Vec<Status>,
    /// The Services by which clients reach the Gateways, as they are to be. Others with the same labels are to go.
    pub services: Vec<Value>,
    /// What is to be told of objects.
    pub events: Vec<Event>,
    /// What was left out since nothing could be made of it, a line each.
    pub notes: Vec<String>,
}

/// What is to be written at the `status` of an object.
#[derive(Clone, Debug, PartialEq)]
pub struct Status<S = Json> {
    /// What the object is.
    pub kind: Kind,
    /// Which one it is.
    pub name: Name,
    /// The `metadata.resourceVersion` that this follows from. Where there is a newer one, it is worked out anew.
    pub resource_version: String,
    /// The whole of it, with what other controllers have written.
    pub status: S,
}

/// Works out what `objects` come to. The same objects and options have the same answer.
#[must_use]
pub fn answer(objects: &Objects, options: &Options) -> Answer {
    let (document, answer) = worked_out(objects, options);
    Answer {
        configuration: document.into_layer(),
        ..answer
    }
}

/// The same, with the configuration as a tree that can be written out.
pub(crate) fn worked_out(objects: &Objects, options: &Options) -> (Item, Answer) {
    let mut notes = Vec::new();
    let grants = Grants::read(objects, &mut notes);
    let keychain = Keychain {
        objects,
        grants: &grants,
    };
    let mut told = Told::new();
    let ingresses = Ingresses::read(objects, options, &mut told, &mut notes);
    let shared = Name::new(&*options.namespace, INGRESSES);
    let classes = gateways::classes(objects, options, &mut notes);
    let mut gateways = gateways::read(keychain, &classes, &mut notes);
    if !ingresses.is_empty() {
        let certificates = ingresses.certificates(keychain, &mut told);
        gateways.push(Gateway::of_ingresses(&shared, certificates));
    }
    let entrances = services::entrances(&gateways, objects, options);
    let policies = Policies::read(keychain, &mut notes);
    let mut routes = routes::read(keychain, &policies, &mut notes);
    let backends = Backends {
        keychain,
        policies: &policies,
    };
    routes.extend(ingresses.routes(backends, &shared, &mut told));
    let terms = kong::read(objects, &grants, &mut routes, options, &mut notes);
    notes.extend(terms.trouble.clone());
    told.extend(terms.differences.iter().cloned());
    let attachments = attachment::all(&routes, &gateways, objects);
    let mut limits = Limits::read(objects, &mut notes);
    let table = table::build(&gateways, &entrances, &routes, &attachments, &limits);
    let mut document = table.to_document(&gateways, &terms, options);
    let mut common = options.modes();
    for (key, item) in common.entries() {
        document.put(key, item.clone());
    }
    for (key, item) in &terms.common {
        document.put(*key, item.clone());
        if *key != "all_routes" {
            common.put(*key, item.clone());
        }
    }
    let is_guarded = |route: &ProxyRoute<'_>| terms.is_guarded(route.class);
    let (mut rules, reached) = limits.rules(&table, &routes, &common, &is_guarded);
    let mut others = terms.to_rules(&table.names_by_class());
    others.extend(ingresses.limits(&table.names_by_ingress(&routes)));
    rules.extend(judge::sound(others, &common, |origin, problem| {
        told.extend(key_of(origin).map(|key| (key, problem)));
    }));
    let rules = limits::settled(rules, &mut notes);
    document.put("rules", Item::list(&Origin::Nowhere, rules));
    for (route, rule) in table.left_out {
        routes[route].rules[rule].leave_out();
    }
    let mut news = News::new(objects, options);
    news.extend(classes.iter().map(|class| statuses::class(class, options)));
    for (index, (gateway, entrance)) in gateways.iter().zip(&entrances).enumerate() {
        if *gateway.object.name == shared {
            news.extend(ingresses.statuses(entrance));
            continue;
        }
        let attached = attachment::counts(index, gateway, &routes, &attachments);
        news.extend([statuses::gateway(gateway, entrance, &attached, options)]);
    }
    for (route, parents) in routes.iter().zip(&attachments) {
        if route.kind == Kind::Ingress {
            told.extend(
                route
                    .troubles()
                    .map(|text| ((route.kind, route.name.clone()), text)),
            );
            continue;
        }
        news.extend(statuses::route(route, parents, &gateways, options));
    }
    news.extend(policies.statuses(&routes, &attachments, &gateways, options));
    news.extend(limits.statuses(&reached, &gateways, objects, options));
    news.extend(statuses::kong(&terms.told, objects, options));
    let (statuses, events) = news.finish(told);
    let services = gateways.iter().zip(&entrances);
    let services = services.filter_map(|(gateway, entrance)| services::service(gateway, entrance, options));
    let answer = Answer {
        configuration: Layer::default(),
        statuses,
        services: services.collect(),
        events,
        notes,
    };
    (document, answer)
}
