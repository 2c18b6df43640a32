//! Kong's annotations on Services, which specify how a backend is called.
//!
//! Each annotation is either applied or reported in a Kubernetes Event. If an annotation that secures the connection cannot be
//! applied, no requests are sent to the Service.

use std::collections::BTreeMap;
use std::time::Duration;

use weir_config::document::Item;

use super::timeouts::{DEFAULT_TIMEOUT, TIMEOUT_MAX};
use super::tls_policy::BackendTls;
use crate::document::section_of;
use crate::resources::{
    CertificateLoader, Kind, Name, ObjectReference, Problem, prefixed_annotations, split_list, unsupported,
};

pub(crate) const ANNOTATION_PREFIX: &str = "konghq.com/";

/// The maximum `connect_timeout` of an upstream, in milliseconds.
const CONNECT_TIMEOUT_MS_MAX: u64 = 5 * 60 * 1000;
const READ_TIMEOUT_MS_MAX: u64 = TIMEOUT_MAX.as_secs() * 1000;
const RETRIES_MAX: u64 = 9;

/// The settings from Kong's annotations on one Service.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ServiceSettings {
    pub(crate) is_http2: bool,
    pub(crate) tls: Option<BackendTls>,
    /// The prefix for every request path, without a trailing slash.
    pub(crate) path_prefix: String,
    pub(crate) host_header: Option<String>,
    connect_timeout_ms: Option<u64>,
    read_timeout_ms: Option<u64>,
    retries: Option<u64>,
    /// Messages about annotations that do not work exactly as in Kong.
    pub(crate) notes: Vec<String>,
}

impl ServiceSettings {
    /// Reads the `annotations` of `service`; `None` if it has none of Kong's.
    pub(crate) fn read(
        service: &Name,
        annotations: &BTreeMap<String, String>,
        keychain: CertificateLoader<'_>,
    ) -> Result<Option<Box<Self>>, Problem> {
        let kong = prefixed_annotations(annotations, ANNOTATION_PREFIX);
        let mut settings = Self::default();
        for (key, value) in &kong {
            settings.apply_annotation(key, value);
        }
        let protocol = kong.get("protocol").unwrap_or(&"http").to_ascii_lowercase();
        settings.is_http2 = protocol.starts_with("grpc");
        match &*protocol {
            "http" | "ws" | "grpc" => {}
            "https" | "wss" | "grpcs" => settings.tls = Some(tls(service, annotations, keychain)?),
            _ => {
                let message = format!(
                    "`{ANNOTATION_PREFIX}protocol: {protocol}` of Service `{service}` is not supported"
                );
                return Err(Problem::new("UnsupportedProtocol", message));
            }
        }
        Ok((settings != Self::default()).then(|| Box::new(settings)))
    }

    fn apply_annotation(&mut self, key: &str, value: &str) {
        let exceeds_default = |millis| Duration::from_millis(millis) > DEFAULT_TIMEOUT;
        match key {
            "path" if value.starts_with('/') => value.trim_end_matches('/').clone_into(&mut self.path_prefix),
            "host-header" => self.host_header = Some(value.to_owned()),
            "connect-timeout" => {
                self.connect_timeout_ms = self.parse_number(key, value, 1, CONNECT_TIMEOUT_MS_MAX);
            }
            "read-timeout" => self.read_timeout_ms = self.parse_number(key, value, 1, READ_TIMEOUT_MS_MAX),
            // Weir has one timeout for reads and writes. Without `read-timeout`, which is processed first, raise that timeout
            // to `write-timeout` if the default is shorter.
            "write-timeout" if self.read_timeout_ms.is_none() && value.parse().is_ok_and(exceeds_default) => {
                self.read_timeout_ms = self.parse_number(key, value, 1, READ_TIMEOUT_MS_MAX);
            }
            "retries" => self.retries = self.parse_number(key, value, 0, RETRIES_MAX),
            "plugins"
            | "tags"
            | "protocol"
            | "client-cert"
            | "tls-verify"
            | "ca-certificates-secrets"
            | "ca-certificates-configmaps" => {}
            "path" => self.notes.push(format!(
                "`{ANNOTATION_PREFIX}path` must start with `/`; it is ignored"
            )),
            _ => self.notes.push(format!(
                "`{ANNOTATION_PREFIX}{key}` is not supported; it is ignored"
            )),
        }
    }

    fn parse_number(&mut self, key: &str, value: &str, min: u64, max: u64) -> Option<u64> {
        let written = value.parse::<u64>().ok();
        let number = written.map(|number| number.clamp(min, max));
        if number.is_none() || number != written {
            let effect = number.map_or("it is ignored".to_owned(), |number| format!("using {number}"));
            self.notes.push(format!(
                "`{ANNOTATION_PREFIX}{key}` must be an integer from {min} to {max}; {effect}"
            ));
        }
        number
    }

    /// Adds the timeouts and retries to an element of `upstreams`.
    pub(crate) fn apply_to(&self, upstream: &mut Item) {
        let read = self.read_timeout_ms;
        for (key, millis) in [
            ("connect_timeout", self.connect_timeout_ms),
            ("response_timeout", read),
            ("idle_timeout", read),
        ] {
            if let Some(millis) = millis {
                upstream.set(key, format!("{millis}ms"));
            }
        }
        if let Some(retries) = self.retries {
            let section = section_of(upstream.origin(), &[("tries", &(retries + 1))]);
            upstream.put("retries", section);
        }
    }
}

/// Returns the client and CA certificates that a Service's `annotations` reference, each as annotation, kind and name.
pub(crate) fn certificate_refs(
    annotations: &BTreeMap<String, String>,
) -> impl Iterator<Item = (&'static str, Kind, &str)> {
    let keys = [
        (CLIENT_CERT_ANNOTATION, Kind::Secret),
        ("konghq.com/ca-certificates-secrets", Kind::Secret),
        ("konghq.com/ca-certificates-configmaps", Kind::ConfigMap),
    ];
    keys.into_iter().flat_map(|(key, kind)| {
        let names = annotations.get(key).into_iter().flat_map(|text| split_list(text));
        names.map(move |name| (key, kind, name))
    })
}

const CLIENT_CERT_ANNOTATION: &str = "konghq.com/client-cert";

/// Reads the TLS settings of `service`. As in Kong, the backend's certificate is verified only with `tls-verify`.
fn tls(
    service: &Name,
    annotations: &BTreeMap<String, String>,
    keychain: CertificateLoader<'_>,
) -> Result<BackendTls, Problem> {
    let get = |key: &str| Some(annotations.get(&format!("{ANNOTATION_PREFIX}{key}"))?.trim());
    let mut tls = BackendTls::insecure(service);
    tls.is_insecure = get("tls-verify").is_none_or(|value| value.eq_ignore_ascii_case("false"));
    if let Some(host) = get("host-header").and_then(|host| host.split(':').next()) {
        host.clone_into(&mut tls.server_name);
    }
    for (key, kind, name) in certificate_refs(annotations) {
        let reference = ObjectReference::named(name);
        let target = reference.target_name(&service.namespace);
        let invalid =
            |problem: Problem| unsupported(format!("`{key}` of Service `{service}`: {}", problem.message));
        if key == CLIENT_CERT_ANNOTATION {
            tls.client_cert = Some(keychain.load_from_secret(&target).map_err(invalid)?);
        } else if !tls.is_insecure {
            let pem = match kind {
                Kind::Secret => keychain.kong_ca_certificates(&target),
                _ => keychain.ca_certificates(&reference, &service.namespace, ["InvalidCACertificateRef"; 2]),
            };
            let bundle = tls.ca_bundle.get_or_insert_default();
            bundle.push_str(pem.map_err(invalid)?.trim_end());
            bundle.push('\n');
        }
    }
    Ok(tls)
}
