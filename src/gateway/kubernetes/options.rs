//! Derives the options of the Kubernetes translation from the node's own configuration.

use std::collections::BTreeSet;

use serde_json::{Map, json};
use weir_config::Config;
use weir_config::request::path::EscapedSlashes;
use weir_kubernetes::{Name, NginxConfigMap, ReservedConfigNames};

/// Returns the options for translating Kubernetes resources. Gateways listen on the same IP address as the file's first
/// listener.
pub(crate) fn controller_options(node: &Config, namespace: &str) -> weir_kubernetes::ControllerOptions {
    let config = &node.kubernetes;
    let address = node.listen.first().map(|listener| listener.address.ip());
    let service = &config.service;
    let mut spec = Map::new();
    spec.insert("type".to_owned(), json!(service.kind));
    if service.kind != "ClusterIP" {
        let policy = json!(service.external_traffic_policy);
        spec.insert("externalTrafficPolicy".to_owned(), policy);
    }
    if service.kind == "LoadBalancer" {
        if let Some(class) = &service.load_balancer_class {
            spec.insert("loadBalancerClass".to_owned(), json!(class));
        }
        if !service.source_ranges.is_empty() {
            let ranges = service.source_ranges.iter().map(ToString::to_string);
            spec.insert("loadBalancerSourceRanges".to_owned(), ranges.collect());
        }
    }
    let default = weir_kubernetes::ControllerOptions::default();
    let named = |text: &Option<String>| {
        let (namespace, name) = text.as_deref()?.split_once('/')?;
        Some(Name::new(namespace, name))
    };
    weir_kubernetes::ControllerOptions {
        controller: config.controller.clone(),
        take_over: config.take_over.iter().cloned().collect(),
        mode: node.sync.mode.to_string(),
        allows_long_windows: node.bounded.allow_long_windows,
        namespace: namespace.to_owned(),
        instance: config.instance.clone(),
        allows_external_names: config.external_names,
        passes_escaped_slashes: node.routing.escaped_slashes == EscapedSlashes::Pass,
        nginx_config_map: named(&config.nginx_config_map)
            .map_or(NginxConfigMap::Standard, NginxConfigMap::Named),
        default_certificate: named(&config.default_certificate),
        is_trial: config.trial,
        pod_labels: config.pod_labels.clone(),
        service_spec: spec,
        service_annotations: service.annotations.clone(),
        gateway_keys: node.tenancy.gateway_keys.clone(),
        shared_hosts: node.tenancy.shared_hosts.clone(),
        has_exclusive_hosts: node.tenancy.has_one_namespace_per_host,
        address: address.unwrap_or(default.address),
        reserved_names: reserved_names(node),
        reserved_ports: reserved_ports(node),
        ..default
    }
}

/// Returns the names that `file` uses, which Kubernetes resources must not use.
fn reserved_names(file: &Config) -> ReservedConfigNames {
    let listeners = file.listen.iter().filter_map(|one| one.name.clone());
    let upstreams = file.upstreams.iter().map(|one| one.name.clone());
    let rules = file.limits.rules.iter().map(|one| one.name.clone());
    ReservedConfigNames::from([
        ("listen", listeners.collect()),
        ("upstreams", upstreams.collect()),
        ("routes", file.routes.iter().map(|one| one.name.clone()).collect()),
        ("rules", rules.collect()),
    ])
}

/// Returns the TCP ports that `file` uses, which Gateways must not use.
fn reserved_ports(file: &Config) -> BTreeSet<u16> {
    let listeners = file.listen.iter().map(|listener| listener.address);
    let all = listeners.chain([file.admin.listen]).chain(file.ratelimit.listen);
    all.map(|address| address.port()).collect()
}
