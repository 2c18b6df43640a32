//! Completes an input that lacks some of a cluster's objects, and lists what was assumed.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use weir_config::Config;

use crate::backend::parse_target;
use crate::ingress::{DEFAULT_CLASS_ANNOTATION, REPLACEABLE_CONTROLLERS};
use crate::options::{CLASS_ANNOTATION, KONG_CONTROLLER, Options};
use crate::resources::{Kind, Name, Objects, WEIR_GROUP};

/// Adds the Ingress and Gateway classes that are referenced but missing from the input. Returns a message for each assumption
/// made.
pub(crate) fn add_missing_classes(objects: &mut Objects, options: &Options) -> Vec<String> {
    let mut assumptions = take_over_chart_classes(objects, options);
    let has_classes = objects.iter(Kind::IngressClass).next().is_some();
    let used = |kind, class: fn(&Value) -> Option<&str>| -> BTreeSet<Option<String>> {
        let all = objects.iter(kind);
        all.map(|(_, object)| class(&object.to_value()).map(str::to_owned))
            .collect()
    };
    let ingress_classes = used(Kind::Ingress, ingress_class);
    let gateway_classes = used(Kind::Gateway, |gateway| {
        gateway["spec"]["gatewayClassName"].as_str()
    });
    // If the input has IngressClasses, assume that the list is complete, except for the `weir` class that Weir's Helm chart
    // installs.
    let is_assumed = |class: &&Option<String>| !has_classes || class.as_deref() == Some("weir");
    for class in ingress_classes.iter().filter(is_assumed) {
        let name = class.as_deref().unwrap_or("nginx");
        let mut controllers = REPLACEABLE_CONTROLLERS
            .into_iter()
            .chain([("weir", &*options.controller)]);
        let Some((_, controller)) = controllers.find(|(word, _)| name.contains(word)) else {
            continue;
        };
        let is_default = ingress_classes.contains(&None) && name == "nginx";
        let object = json!({"metadata": {"annotations": {DEFAULT_CLASS_ANNOTATION: is_default.to_string()}}, "spec": {"controller": controller}});
        add_if_missing(objects, Kind::IngressClass, name, object);
        if class.is_none() {
            assumptions.push("`nginx` is the default IngressClass".to_owned());
        } else if !["kong", "nginx", "weir"].contains(&name) {
            assumptions.push(format!("IngressClass `{name}` has the controller `{controller}`"));
        }
    }
    for (name, controller) in [("kong", KONG_CONTROLLER), ("weir", &*options.controller)] {
        if gateway_classes.contains(&Some(name.to_owned())) {
            let object = json!({"metadata": {}, "spec": {"controllerName": controller}});
            add_if_missing(objects, Kind::GatewayClass, name, object);
        }
    }
    assumptions
}

/// Treats the classes of every release of Weir's Helm chart as belonging to this controller, although each release has a
/// different controller name. Does nothing if the configuration sets a controller name. Returns the assumptions made.
fn take_over_chart_classes(objects: &mut Objects, options: &Options) -> Vec<String> {
    let mut assumptions = Vec::new();
    if options.controller != Options::default().controller {
        return assumptions;
    }
    for (kind, key) in [
        (Kind::IngressClass, "controller"),
        (Kind::GatewayClass, "controllerName"),
    ] {
        let classes = objects
            .iter(kind)
            .map(|(name, class)| (name.clone(), class.to_value()));
        let classes: Vec<_> = classes.collect();
        for (name, mut class) in classes {
            let controller = class["spec"][key].as_str().unwrap_or_default();
            let domain = controller.split_once('/').map(|(domain, _)| domain);
            if controller != options.controller && domain == Some(WEIR_GROUP) {
                let word = kind.resource().kind;
                assumptions.push(format!(
                    "{word} `{name}`, with the controller `{controller}`, is served by this Weir"
                ));
                class["spec"][key] = json!(options.controller);
                objects.insert(kind, name, class.into());
            }
        }
    }
    assumptions
}

pub(crate) fn ingress_class(ingress: &Value) -> Option<&str> {
    let annotated = ingress["metadata"]["annotations"][CLASS_ANNOTATION].as_str();
    ingress["spec"]["ingressClassName"].as_str().or(annotated)
}

fn add_if_missing(objects: &mut Objects, kind: Kind, name: &str, object: Value) {
    let name = Name::new("", name);
    if objects.get(kind, &name).is_none() {
        objects.insert(kind, name, object.into());
    }
}

/// The referenced objects that the input lacks, each as `KIND NAMESPACE/NAME`.
pub(crate) fn missing_objects(objects: &Objects, options: &Options, config: Option<&Config>) -> Vec<String> {
    let mut referenced = crate::references(objects, options);
    if objects.iter(Kind::Ingress).next().is_none() {
        referenced.remove(&(Kind::ConfigMap, options.nginx_config_map.name()));
    }
    let upstreams = config.iter().flat_map(|config| &config.upstreams);
    let targets = upstreams.flat_map(|one| &one.targets);
    let services = targets.filter_map(|target| parse_target(target.service.as_deref()?));
    referenced.extend(services.map(|(name, _)| (Kind::Service, name)));
    referenced.retain(|(kind, name)| objects.get(*kind, name).is_none());
    let describe = |(kind, name): (Kind, Name)| format!("{} {name}", kind.resource().kind);
    referenced.into_iter().map(describe).collect()
}
