//! The ConfigMap of the ingress-nginx controller, and the defaults that apply without it.

use std::collections::BTreeMap;

use super::directives;
use crate::gateway_api::{NGINX_SETTINGS_ANNOTATION, services};
use crate::ingress::settings::{HeaderChanges, IngressOptions};
use crate::options::{NginxConfigMap, Options};
use crate::report::Diagnostics;
use crate::resources::spec::core::SecretOrConfigMap;
use crate::resources::{Kind, Objects};

/// The ConfigMap keys that set the default of the annotation with the same name.
const ANNOTATION_DEFAULT_KEYS: &[&str] = &[
    "denylist-source-range",
    "force-ssl-redirect",
    "limit-rate",
    "proxy-body-size",
    "proxy-connect-timeout",
    "proxy-read-timeout",
    "proxy-send-timeout",
    "ssl-redirect",
    "whitelist-source-range",
];

/// The other ConfigMap keys that Weir supports. Each is either translated, or only makes ingress-nginx accept certain
/// annotations.
const SUPPORTED_KEYS: &[&str] = &[
    "allow-cross-namespace-resources",
    "allow-snippet-annotations",
    "annotations-risk-level",
    "block-cidrs",
    "global-auth-method",
    "global-auth-response-headers",
    "global-auth-signin",
    "global-auth-signin-redirect-param",
    "global-auth-snippet",
    "global-auth-url",
    "hsts",
    "hsts-include-subdomains",
    "hsts-max-age",
    "hsts-preload",
    "http-redirect-code",
];

/// The ConfigMap keys that set a global access control that Weir cannot enforce.
const UNSUPPORTED_ACCESS_KEYS: &[&str] = &[
    "block-referers",
    "block-user-agents",
    "enable-modsecurity",
    "enable-owasp-modsecurity-crs",
];

/// Snippets that nginx adds to every host or path.
const SNIPPET_KEYS: &[&str] = &["location-snippet", "server-snippet"];

/// The keys that determine the client address that allowlists check.
const CLIENT_IP_KEYS: &[&str] = &[
    "enable-real-ip",
    "proxy-real-ip-cidr",
    "use-forwarded-headers",
    "use-proxy-protocol",
];

/// The maximum size of the stored copy of the settings. All annotations of an object together are limited to 256 KiB.
const SETTINGS_BACKUP_BYTES_MAX: usize = 128 * 1024;

/// The placeholder for settings that are too large to copy.
const BACKUP_TOO_LARGE_MARKER: &str = "too large";

/// The settings that all Ingresses of ingress-nginx share.
pub(crate) struct ControllerDefaults {
    config_map_data: BTreeMap<String, String>,
    /// The reason why all Ingresses of ingress-nginx must reject every request, if there is one.
    fail_closed_reason: Option<String>,
    /// Whether the key `whitelist-source-range` is present but has no address.
    pub(crate) has_empty_allowlist: bool,
}

/// Returns a JSON backup of the ingress-nginx settings, for use if the standard ConfigMap is deleted. It holds the current
/// settings, or else the last known ones. A new pod reads the backup from the Service that all Ingresses share.
pub(crate) fn settings_backup_json(objects: &Objects, options: &Options) -> Option<String> {
    if options.nginx_config_map != NginxConfigMap::Standard || !options.take_over.contains("nginx") {
        return None;
    }
    let Some(SecretOrConfigMap { mut data, .. }) =
        objects.parse(Kind::ConfigMap, &options.nginx_config_map.name())
    else {
        return options.last_nginx_settings.clone().or_else(|| {
            let mut service = objects.metadata(Kind::Service, &services::ingress_service_name(options))?;
            service.annotations.remove(NGINX_SETTINGS_ANNOTATION)
        });
    };
    let effective = [
        ANNOTATION_DEFAULT_KEYS,
        SUPPORTED_KEYS,
        UNSUPPORTED_ACCESS_KEYS,
        SNIPPET_KEYS,
    ];
    data.retain(|key, _| effective.iter().any(|keys| keys.contains(&key.as_str())));
    let text = serde_json::to_string(&data).ok();
    let text = text.filter(|text| text.len() <= SETTINGS_BACKUP_BYTES_MAX);
    Some(text.unwrap_or_else(|| BACKUP_TOO_LARGE_MARKER.to_owned()))
}

/// Returns the data of the ConfigMap, or of its backup. Returns `None` if the data is unavailable and might contain access
/// restrictions.
fn load_config_map_data(
    objects: &Objects,
    options: &Options,
    diagnostics: &mut Diagnostics,
) -> Option<BTreeMap<String, String>> {
    let name = options.nginx_config_map.name();
    if let Some(found) = objects.parse::<SecretOrConfigMap>(Kind::ConfigMap, &name) {
        return Some(found.data);
    }
    let Some(copy) = settings_backup_json(objects, options) else {
        let is_optional = options.nginx_config_map == NginxConfigMap::Standard
            || objects.is_assumed_valid(Kind::ConfigMap, &name);
        return is_optional.then(BTreeMap::new);
    };
    let data: BTreeMap<String, String> = serde_json::from_str(&copy).ok()?;
    if !data.is_empty() {
        let service = services::ingress_service_name(options);
        let message = format!(
            "ConfigMap `{name}` was deleted; its last settings stay in force, from the annotation `{NGINX_SETTINGS_ANNOTATION}` of Service \
             `{service}`; create it again, or name another one in `kubernetes.nginx_config_map`"
        );
        diagnostics.warn((Kind::Service, service), &message);
        diagnostics.unenforced.add((Kind::ConfigMap, name), message);
    }
    Some(data)
}

impl ControllerDefaults {
    /// Reads the ConfigMap, and reports its unsupported keys as Events on it.
    pub(crate) fn read(objects: &Objects, options: &Options, diagnostics: &mut Diagnostics) -> Self {
        let name = options.nginx_config_map.name();
        let found = load_config_map_data(objects, options, diagnostics);
        let mut closed = found
            .is_none()
            .then(|| format!("ConfigMap `{name}` was not found and may restrict access"));
        let mut data = found.unwrap_or_default();
        let is_blank = |key: &str| data.get(key).is_some_and(|value| value.trim().is_empty());
        let has_empty_allowlist = is_blank("whitelist-source-range");
        // The empty string is the documented default of this key, so the Ingresses stay open.
        if is_blank("global-auth-url") {
            let message =
                "`global-auth-url` is empty, so no global authentication applies; set it or remove it";
            diagnostics.warn_unenforced((Kind::ConfigMap, name.clone()), message.to_owned());
        }
        data.retain(|_, value| !value.trim().is_empty());
        let mut ignored = Vec::new();
        let known_keys = [ANNOTATION_DEFAULT_KEYS, SUPPORTED_KEYS, UNSUPPORTED_ACCESS_KEYS];
        for (key, value) in &data {
            let (key, is_on) = (key.as_str(), parse_bool(value.trim()) != Some(false));
            if (UNSUPPORTED_ACCESS_KEYS.contains(&key) && is_on)
                || (SNIPPET_KEYS.contains(&key) && !directives::is_ignorable_snippet(value))
                || (key == "global-auth-snippet" && !directives::is_redundant_snippet(value))
            {
                closed = Some(format!(
                    "`{key}` in ConfigMap `{name}` is not supported and may restrict access"
                ));
            } else if CLIENT_IP_KEYS.contains(&key) && is_on {
                let message = format!(
                    "`{key}` is ignored; configure `proxy.trusted_proxies`, or allowlists and limits see the load balancer's address"
                );
                diagnostics.warn((Kind::ConfigMap, name.clone()), message);
            } else if !known_keys.iter().any(|known| known.contains(&key)) && !CLIENT_IP_KEYS.contains(&key) {
                ignored.push(format!("`{key}`"));
            }
        }
        if !ignored.is_empty() {
            let message = format!("Weir ignores {}", ignored.join(", "));
            diagnostics.warn((Kind::ConfigMap, name), message);
        }
        Self {
            config_map_data: data,
            fail_closed_reason: closed,
            has_empty_allowlist,
        }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.config_map_data.get(key).map(|value| value.trim())
    }

    /// Returns the default of the annotation `name`, for Ingresses that do not set it.
    pub(crate) fn annotation_default(&self, name: &str) -> Option<&str> {
        match name {
            "proxy-body-size" => self.get(name).or(Some("1m")),
            // These two global settings act as annotation defaults, so that the annotation table handles them for every
            // Ingress.
            "denylist-source-range" => self.get(name).or(self.get("block-cidrs")),
            "enable-global-auth" => self.get("global-auth-url").and(Some("true")),
            _ => self.get(name).filter(|_| ANNOTATION_DEFAULT_KEYS.contains(&name)),
        }
    }

    /// Applies the settings that have no annotation.
    pub(crate) fn apply_global_settings(&self, options: &mut IngressOptions) {
        if let Some(reason) = &self.fail_closed_reason {
            options.fail_closed(reason);
        }
        let status = self.get("http-redirect-code").and_then(|code| code.parse().ok());
        options.https_redirect_status = status
            .filter(|status| matches!(status, 301 | 302 | 307 | 308))
            .or(options.https_redirect_status);
        options.hsts_header_value = self.hsts_header_value();
        options.request_headers = HeaderChanges::nginx_forwarding_headers();
        if let Some(snippet) = self.get("location-snippet") {
            directives::prevent_header_spoofing(snippet, options);
        }
    }

    fn hsts_header_value(&self) -> Option<String> {
        let flag = |key| self.get(key).and_then(parse_bool);
        let max_age = self.get("hsts-max-age");
        let seconds = max_age.and_then(|seconds| seconds.parse::<u64>().ok());
        let mut value = format!("max-age={}", seconds.unwrap_or(365 * 24 * 60 * 60));
        if flag("hsts-include-subdomains") != Some(false) {
            value.push_str("; includeSubDomains");
        }
        if flag("hsts-preload") == Some(true) {
            value.push_str("; preload");
        }
        (flag("hsts") != Some(false)).then_some(value)
    }
}

/// Parses a boolean like Go's `strconv.ParseBool`.
pub(super) fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}
