//! The `kubernetes` section: settings of the controller and of the Services that it creates.

use std::collections::BTreeMap;
use std::path::PathBuf;

use ipnet::IpNet;
use serde_json::json;

use crate::diagnostics::error::{ErrorCollector, did_you_mean_or};
use crate::model::kubernetes::{GatewayServiceConfig, KubernetesConfig, TenancyConfig};
use crate::schema::forms::{
    ANNOTATION_VALUE, FILE_PATH, GATEWAY_CONTROLLER_NAME, IP_NETWORK, LABEL_KEY, LABEL_KEY_PATTERN,
    LABEL_VALUE, NAMESPACE, OBJECT_REF, SHARED_HOST_PATTERN,
};
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{Boolean, Enum, List, MapOf, Object, Text};
use crate::sections::syntax::{parse_file_path, parse_network};
use crate::text::scalars::{BadValue, fail, invalid};

/// The maximum length of a label value or a namespace name.
const LABEL_BYTES_MAX: usize = 63;
/// The maximum length of a Service annotation value.
const ANNOTATION_BYTES_MAX: usize = 4096;

static ENABLED: Setting<bool> = key("enabled", Boolean)
    .doc("Load [Gateway API and Ingress resources](gateway-api.md) in addition to the file.")
    .default("false")
    .flag("--kubernetes", "BOOL")
    .help(
        "Load Gateway API and Ingress resources from the Kubernetes cluster (in-cluster configuration or \
         KUBECONFIG)",
    )
    .to_json(|config| json!(config.kubernetes.enabled))
    .into_typed_setting();

static CONTROLLER_NAME: Setting<String> = key("controller", Text(&GATEWAY_CONTROLLER_NAME))
    .doc("GatewayClass `controllerName` to handle.")
    .default("weir-gateway.github.io/gateway")
    .to_json(|config| json!(config.kubernetes.controller))
    .parse_with(parse_controller_name);

static TAKE_OVER_CONTROLLERS: Setting<String> = key("take_over", List(&Enum(&["kong", "nginx"])))
    .doc(
        "Also handle Kong's Gateways, Ingresses and consumers, or ingress-nginx's Ingresses. Stop that \
         controller, enable `trial` or disable `writes`.",
    )
    .flag("--kubernetes-take-over", "CONTROLLER")
    .help("Also handle the resources of another controller: kong, nginx; repeatable")
    .to_json(|config| json!(config.kubernetes.take_over))
    .parse_with(|text| parse_one_of(text, &["kong", "nginx"]));

static INSTANCE_NAME: Setting<String> = key("instance", Text(&LABEL_VALUE))
    .doc(
        "Installation name, unique per namespace. Labels created resources and names the leader election \
         Lease.",
    )
    .default("weir")
    .to_json(|config| json!(config.kubernetes.instance))
    .parse_with(parse_label_value);

static NAMESPACES: Setting<String> = key("namespaces", List(&Text(&NAMESPACE)))
    .doc("Namespaces to watch. Others need no RBAC permissions.")
    .default_doc("all")
    .to_json(|config| json!(config.kubernetes.namespaces))
    .parse_with(parse_namespace);

static API_WRITES_ENABLED: Setting<bool> = key("writes", Boolean)
    .doc(
        "Write resource status, Events and Gateway Services. If disabled, the pod writes nothing to Kubernetes.",
    )
    .default("true")
    .to_json(|config| json!(config.kubernetes.writes))
    .into_typed_setting();

static TRIAL_MODE: Setting<bool> = key("trial", Boolean)
    .doc("Evaluate Weir alongside another controller: create Services (by default load balancers) and Events, but write no status. Requires `writes`.")
    .default("false")
    .to_json(|config| json!(config.kubernetes.trial))
    .into_typed_setting();

static NGINX_CONFIG_MAP: Setting<String> = key("nginx_config_map", Text(&OBJECT_REF))
    .doc("[ConfigMap of ingress-nginx](from-ingress-nginx.md#controller-configmap). If set but missing, its Ingresses return 503.")
    .default_doc("`ingress-nginx/ingress-nginx-controller`, if present")
    .to_json(|config| json!(config.kubernetes.nginx_config_map))
    .parse_with(parse_object_ref);

static DEFAULT_CERTIFICATE: Setting<String> = key("default_certificate", Text(&OBJECT_REF))
    .doc("TLS Secret for Ingress hosts without their own, like `--default-ssl-certificate`.")
    .to_json(|config| json!(config.kubernetes.default_certificate))
    .parse_with(parse_object_ref);

static ALLOW_EXTERNAL_NAMES: Setting<bool> = key("external_names", Boolean)
    .doc("Allow ExternalName Services as backends. Anyone who can create a Service and a route can then reach any host that Weir can, including its admin API.")
    .default("false")
    .to_json(|config| json!(config.kubernetes.external_names))
    .into_typed_setting();

static RESERVE_HOSTS_PER_NAMESPACE: Setting<bool> = key("exclusive_hosts", Boolean)
    .doc("Reserve each host for the namespace with its oldest Ingress or route; see [tenants](kubernetes-policies.md#hosts).")
    .default("false")
    .to_json(|config| json!(config.tenancy.has_one_namespace_per_host))
    .into_typed_setting();

static SHARED_HOSTS: Setting<String> = key("shared_hosts", List(&Text(&SHARED_HOST_PATTERN)))
    .doc("Hosts on which namespaces trust each other, so that their Ingresses merge as in ingress-nginx.")
    .to_json(|config| json!(config.tenancy.shared_hosts))
    .parse_with(parse_shared_host);

static GATEWAY_METADATA_KEYS: Setting<String> = key("gateway_keys", List(&Text(&LABEL_KEY_PATTERN)))
    .doc("The only annotations and labels that a Gateway may set on its Service. These also override `annotations`.")
    .default_doc("all but those in `annotations`")
    .to_json(|config| json!(Some(&config.tenancy.gateway_keys).filter(|keys| !keys.is_empty())))
    .parse_with(parse_label_key_pattern);

static OBJECT_CACHE_FILE: Setting<PathBuf> = key("copy", Text(&FILE_PATH))
    .doc(
        "Resource cache for starting during an API server outage. Contains Secrets: use a memory-backed \
         volume.",
    )
    .flag("--kubernetes-copy", "FILE")
    .help("Resource cache file for starting while the Kubernetes API server is unavailable; contains Secrets")
    .to_json(|config| json!(config.kubernetes.copy))
    .parse_with(parse_file_path);

static SERVICE_TYPE: Setting<String> = key("type", Enum(&["LoadBalancer", "NodePort", "ClusterIP"]))
    .doc("Service type.")
    .default("LoadBalancer")
    .to_json(|config| json!(config.kubernetes.service.kind))
    .parse_with(|text| parse_one_of(text, &["LoadBalancer", "NodePort", "ClusterIP"]));

static EXTERNAL_TRAFFIC_POLICY: Setting<String> = key("external_traffic_policy", Enum(&["Local", "Cluster"]))
    .doc("`Local` preserves client IP addresses for rate limiting.")
    .default("Local")
    .to_json(|config| json!(config.kubernetes.service.external_traffic_policy))
    .parse_with(|text| parse_one_of(text, &["Local", "Cluster"]));

static LOAD_BALANCER_CLASS: Setting<String> = key("load_balancer_class", Text(&LABEL_KEY))
    .doc("`loadBalancerClass`.")
    .default_doc("cluster default")
    .to_json(|config| json!(config.kubernetes.service.load_balancer_class))
    .parse_with(parse_label_key);

static SOURCE_RANGES: Setting<IpNet> = key("source_ranges", List(&Text(&IP_NETWORK)))
    .doc("`loadBalancerSourceRanges`.")
    .default_doc("all")
    .to_json(|config| json!(config.kubernetes.service.source_ranges))
    .parse_with(parse_network);

static GATEWAY_SERVICE_SECTION: Settings = section(
    "gateway_service",
    &[
        SERVICE_TYPE.key,
        EXTERNAL_TRAFFIC_POLICY.key,
        LOAD_BALANCER_CLASS.key,
        SOURCE_RANGES.key,
        GATEWAY_METADATA_KEYS.key,
        key("annotations", MapOf(&Text(&ANNOTATION_VALUE)))
            .doc("Service annotations.")
            .to_json(|config| json!(config.kubernetes.service.annotations)),
    ],
);

pub(crate) static KUBERNETES: Settings = section(
    "kubernetes",
    &[
        ENABLED.key,
        CONTROLLER_NAME.key,
        TAKE_OVER_CONTROLLERS.key,
        INSTANCE_NAME.key,
        NAMESPACES.key,
        API_WRITES_ENABLED.key,
        TRIAL_MODE.key,
        ALLOW_EXTERNAL_NAMES.key,
        RESERVE_HOSTS_PER_NAMESPACE.key,
        SHARED_HOSTS.key,
        NGINX_CONFIG_MAP.key,
        DEFAULT_CERTIFICATE.key,
        OBJECT_CACHE_FILE.key,
        key("pod_labels", MapOf(&Text(&LABEL_VALUE)))
            .doc("Selector of Gateway Services. Must match only this installation's pods.")
            .default_doc("`app.kubernetes.io/name: weir`")
            .to_json(|config| json!(config.kubernetes.pod_labels)),
        key("service", Object(&GATEWAY_SERVICE_SECTION)).doc("Services created for Gateways."),
    ],
);

/// Reads the `kubernetes` section.
pub(crate) fn read(root: &mut Section<'_>, report: &ErrorCollector) -> (KubernetesConfig, TenancyConfig) {
    let mut section = root.section("kubernetes");
    let mut pod_labels = read_string_map(&mut section, "pod_labels", parse_label_value, report);
    if pod_labels.is_empty() {
        pod_labels.insert("app.kubernetes.io/name".to_owned(), "weir".to_owned());
    }
    let mut service = section.section("service");
    let config = KubernetesConfig {
        enabled: section.read(&ENABLED),
        controller: section.read(&CONTROLLER_NAME),
        take_over: section.read_list(&TAKE_OVER_CONTROLLERS),
        instance: section.read(&INSTANCE_NAME),
        namespaces: section.read_list(&NAMESPACES),
        writes: section.read(&API_WRITES_ENABLED),
        trial: section.read(&TRIAL_MODE),
        external_names: section.read(&ALLOW_EXTERNAL_NAMES),
        nginx_config_map: section.read_optional(&NGINX_CONFIG_MAP),
        default_certificate: section.read_optional(&DEFAULT_CERTIFICATE),
        copy: section.read_optional(&OBJECT_CACHE_FILE),
        pod_labels,
        service: GatewayServiceConfig {
            kind: service.read(&SERVICE_TYPE),
            external_traffic_policy: service.read(&EXTERNAL_TRAFFIC_POLICY),
            load_balancer_class: service.read_optional(&LOAD_BALANCER_CLASS),
            source_ranges: service.read_list(&SOURCE_RANGES),
            annotations: read_string_map(&mut service, "annotations", parse_annotation_value, report),
        },
    };
    let tenancy = TenancyConfig {
        has_one_namespace_per_host: section.read(&RESERVE_HOSTS_PER_NAMESPACE),
        shared_hosts: section.read_list(&SHARED_HOSTS),
        gateway_keys: service.read_list(&GATEWAY_METADATA_KEYS),
    };
    if config.enabled {
        // The Helm chart writes `namespaces: []` for all namespaces.
        section.reject_null(&["namespaces"]);
        let remedy = "add a key; without this setting, Gateways may set any key";
        service.reject_empty("gateway_keys", remedy);
        service.reject_null(&["source_ranges"]);
    }
    service.finish();
    section.finish();
    (config, tenancy)
}

/// Reads a map of labels or annotations.
fn read_string_map(
    section: &mut Section<'_>,
    key: &'static str,
    read: fn(&str) -> Result<String, BadValue>,
    report: &ErrorCollector,
) -> BTreeMap<String, String> {
    let mut section = section.section(key);
    let mut map = BTreeMap::new();
    for name in section.keys() {
        let at = section.locate(name);
        let value = section.value(name, read);
        match parse_label_key(name) {
            Ok(name) => map.extend(value.map(|found| (name, found.value))),
            Err(BadValue { problem, remedy }) => report.error(&at, problem, remedy),
        }
    }
    map
}

fn parse_one_of(text: &str, words: &[&str]) -> Result<String, BadValue> {
    if words.contains(&text) {
        return Ok(text.to_owned());
    }
    let remedy = did_you_mean_or(text, words, &format!("use {}", words.join(" or ")));
    invalid("value", text, remedy)
}

/// Returns whether `text` has only letters, digits and the bytes in `extra`, and starts and ends with a letter or digit.
fn is_dns_like(text: &str, extra: &[u8]) -> bool {
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric();
    text.bytes().all(|byte| is_plain(&byte) || extra.contains(&byte))
        && text.as_bytes().first().is_some_and(is_plain)
        && text.as_bytes().last().is_some_and(is_plain)
}

fn parse_label_value(text: &str) -> Result<String, BadValue> {
    if text.len() <= LABEL_BYTES_MAX && is_dns_like(text, b"-_.") {
        return Ok(text.to_owned());
    }
    let remedy =
        "use at most 63 letters, digits, `-`, `_` or `.`, starting and ending with a letter or digit";
    invalid("label value", text, remedy)
}

/// Parses a label or annotation key: a name with an optional `DOMAIN/` prefix.
fn parse_label_key(text: &str) -> Result<String, BadValue> {
    let (domain, name) = text.rsplit_once('/').unwrap_or(("a", text));
    let is_domain = domain.len() <= 253 && is_dns_like(domain, b"-.");
    if is_domain && name.len() <= LABEL_BYTES_MAX && is_dns_like(name, b"-_.") {
        return Ok(text.to_owned());
    }
    let remedy = "use NAME or DOMAIN/NAME, such as `app.kubernetes.io/name`";
    invalid("label key", text, remedy)
}

/// Parses a label or annotation key, or a key prefix followed by `*`.
fn parse_label_key_pattern(text: &str) -> Result<String, BadValue> {
    let start = text.strip_suffix('*');
    let example = start.map_or(text.to_owned(), |start| format!("{start}a"));
    if parse_label_key(&example).is_ok() {
        return Ok(text.to_owned());
    }
    let remedy = "use a key or its start, such as `external-dns.alpha.kubernetes.io/*`";
    invalid("key", text, remedy)
}

fn parse_shared_host(text: &str) -> Result<String, BadValue> {
    let name = text.strip_prefix("*.").unwrap_or(text);
    let is_label = |label: &str| label.len() <= LABEL_BYTES_MAX && is_dns_like(label, b"-");
    let is_address = name.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    if text == "*" || (name.len() <= 253 && !is_address && name.split('.').all(is_label)) {
        return Ok(text.to_owned());
    }
    invalid("host", text, "use NAME, `*.NAME` or `*`")
}

fn parse_namespace(text: &str) -> Result<String, BadValue> {
    let is_lower = !text.bytes().any(|byte| byte.is_ascii_uppercase());
    if text.len() <= LABEL_BYTES_MAX && is_lower && is_dns_like(text, b"-") {
        return Ok(text.to_owned());
    }
    let remedy = "use at most 63 lowercase letters, digits or `-`";
    invalid("namespace", text, remedy)
}

fn parse_object_ref(text: &str) -> Result<String, BadValue> {
    let is_name =
        |name: &str| name.len() <= 253 && is_dns_like(name, b"-.") && name == name.to_ascii_lowercase();
    match text.split_once('/') {
        Some((space, name)) if parse_namespace(space).is_ok() && is_name(name) => Ok(text.to_owned()),
        _ => invalid("object reference", text, "use NAMESPACE/NAME"),
    }
}

pub(crate) fn parse_controller_name(text: &str) -> Result<String, BadValue> {
    let parts = text.split_once('/').filter(|_| text.len() <= 253);
    let is_valid = parts.is_some_and(|(domain, path)| {
        is_dns_like(domain, b"-.") && !path.is_empty() && path.bytes().all(|byte| byte.is_ascii_graphic())
    });
    if is_valid {
        return Ok(text.to_owned());
    }
    let remedy = "use DOMAIN/PATH, such as `example.com/gateway`";
    invalid("controller name", text, remedy)
}

fn parse_annotation_value(text: &str) -> Result<String, BadValue> {
    if text.len() <= ANNOTATION_BYTES_MAX {
        return Ok(text.to_owned());
    }
    let problem = "the annotation is too long";
    fail(problem, format!("use at most {ANNOTATION_BYTES_MAX} bytes"))
}
