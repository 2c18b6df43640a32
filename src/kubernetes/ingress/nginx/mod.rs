//! Translates the annotations of ingress-nginx, as [`table`] specifies.

mod access;
mod affinity;
mod canary;
mod config_map;
mod htpasswd;
mod limits;
mod locations;
mod routing;
mod snippet;
mod table;
mod upstream;

use std::collections::BTreeMap;

use super::settings::annotations::Ways;
use crate::resources::objects::{Name, Objects};
use table::{Handling, Row, Scope, TABLE};
use weir_settings::config::Origin;

pub(crate) use super::settings::headers::{Headers, Variables, expand};
pub(crate) use access::AuthService;
pub(crate) use affinity::Cookie;
pub(crate) use canary::Canary;
pub use config_map::NginxConfigMap;
pub(crate) use config_map::{Defaults, nginx_settings};
pub(crate) use locations::{Location, Reply, Rewrite, SnippetRoutes};
pub(crate) use upstream::ProxyTls;

pub(crate) const PREFIX: &str = "nginx.ingress.kubernetes.io/";

/// Prefixes that look like that of ingress-nginx: its former one, and those of F5's controller.
const SIMILAR_PREFIXES: [&str; 3] = ["ingress.kubernetes.io/", "nginx.com/", "nginx.org/"];

/// Parts of the names of annotations that only older versions of ingress-nginx have.
const RETIRED: [&str; 7] = [
    "base-url",
    "global-rate-limit",
    "grpc-backend",
    "influxdb",
    "lua-resty-waf",
    "opentracing",
    "secure-backends",
];

/// The annotations of one Ingress, without their prefix and without empty ones.
pub(super) struct Annotations<'a> {
    own: BTreeMap<&'a str, &'a str>,
    /// Only for Ingresses that are taken over from ingress-nginx.
    defaults: Option<&'a Defaults>,
    origin: &'a Origin,
    namespace: &'a str,
    objects: &'a Objects,
}

/// Adds the effects of `annotations` and of the controller's `defaults` to `ways`.
pub(crate) fn read(
    annotations: &BTreeMap<String, String>,
    defaults: Option<&Defaults>,
    (origin, namespace): (&Origin, &str),
    objects: &Objects,
    ways: &mut Ways,
) {
    let is_similar = |key: &&String| SIMILAR_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
    for key in annotations
        .keys()
        .filter(is_similar)
        .filter(|_| defaults.is_some())
    {
        ways.advice
            .push(format!("`{key}` is ignored, as in ingress-nginx"));
    }
    let is_empty = |name: &str| {
        annotations
            .get(&format!("{PREFIX}{name}"))
            .is_some_and(|value| value.trim().is_empty())
    };
    let own = annotations
        .iter()
        .filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?, value.trim())));
    let annotations = Annotations {
        own: own.filter(|(_, value)| !value.is_empty()).collect(),
        defaults,
        origin,
        namespace,
        objects,
    };
    // ingress-nginx ignores the other annotations of a canary.
    if annotations.flag("canary") == Some(true) {
        return canary::read(&annotations, ways);
    }
    annotations.check_empty_values(is_empty, ways);
    ways.has_own_access_rules = access::has_own_rules(&annotations);
    if let Some(defaults) = defaults {
        defaults.apply(ways);
    }
    for row in TABLE {
        annotations.apply(row, ways);
    }
    for name in annotations.own.keys() {
        if TABLE.iter().any(|row| row.names.contains(name)) {
            continue;
        }
        if RETIRED.iter().any(|part| name.contains(part)) {
            ways.lack(
                &format!("{PREFIX}{name}"),
                "current versions of ingress-nginx ignore it too",
            );
        } else {
            ways.advice.push(format!(
                "`{PREFIX}{name}` is not an annotation of ingress-nginx; it is ignored"
            ));
        }
    }
}

impl<'a> Annotations<'a> {
    fn apply(&self, row: &Row, ways: &mut Ways) {
        let is_active = |value: &&str| {
            !row.neutral
                .iter()
                .any(|neutral| neutral.eq_ignore_ascii_case(value))
        };
        for (name, value) in row
            .names
            .iter()
            .filter(|name| !self.is_switched_off(name))
            .filter_map(|name| Some((name, self.get(name).filter(is_active)?)))
        {
            let (annotation, note) = (format!("{PREFIX}{name}"), row.note);
            match row.handling {
                Handling::Supported(translate) => return translate(self, ways),
                Handling::NoEffect => {}
                Handling::Unenforced => ways.lack_limit(&annotation, note),
                Handling::Ignored => ways.lack(&annotation, note),
                Handling::Snippet(scope) if snippet::apply(value, scope, &annotation, ways) => {}
                Handling::Snippet(scope) if snippet::is_harmless(value) => {
                    if matches!(scope, Scope::Ingress) {
                        snippet::protect_headers(value, ways);
                    }
                    ways.lack(&annotation, &format!("it is ignored; {note}"));
                }
                Handling::Closes(scope) | Handling::Snippet(scope) => {
                    let reason = format!("`{annotation}` is not supported and may restrict access");
                    ways.close_because(&format!("{reason} ({note})"));
                    if matches!(scope, Scope::Host) {
                        ways.closes_host.get_or_insert(annotation);
                    }
                }
            }
        }
    }

    /// Whether another annotation disables the access control `name`.
    fn is_switched_off(&self, name: &str) -> bool {
        match name {
            "auth-tls-secret" => self.own("auth-tls-verify-client") == Some("off"),
            "enable-owasp-core-rules" | "modsecurity-snippet" => {
                self.flag("enable-modsecurity") == Some(false)
            }
            _ => false,
        }
    }

    /// An unset Helm value yields an empty access rule, which must not open the Ingress unnoticed.
    fn check_empty_values(&self, is_empty: impl Fn(&str) -> bool, ways: &mut Ways) {
        let [allowlist, whitelist] = ["allowlist-source-range", "whitelist-source-range"];
        let has_list = self.own(allowlist).or(self.get(whitelist)).is_some();
        // ingress-nginx denies all clients in the first case, even if the ConfigMap has a list.
        if is_empty(allowlist) && self.own(whitelist).is_none() {
            ways.close_because(&format!("`{allowlist}` has no address"));
        } else if !has_list && is_empty(whitelist) {
            ways.close_because(&format!(
                "`{whitelist}` has no address; to admit all clients, remove it"
            ));
        } else if !has_list && self.defaults.is_some_and(|defaults| defaults.has_empty_allowlist) {
            ways.close_because(&format!(
                "`{whitelist}` in the ConfigMap has no address; to admit all clients, remove it"
            ));
        }
        let has_global_auth = self.flag("enable-global-auth") != Some(false)
            && self
                .defaults
                .is_some_and(|defaults| defaults.get("global-auth-url").is_some());
        // ingress-nginx denies all clients for an empty denylist. It ignores the other three, but does not document that.
        for (name, is_harmless) in [
            ("denylist-source-range", false),
            ("auth-type", false),
            ("auth-url", has_global_auth),
            ("auth-tls-secret", self.is_switched_off("auth-tls-secret")),
        ] {
            if is_empty(name) && !is_harmless {
                ways.close_because(&format!(
                    "`{PREFIX}{name}` is empty; set it, or remove it to lift the restriction"
                ));
                if name == "auth-tls-secret" {
                    ways.closes_host = Some(format!("{PREFIX}{name}"));
                }
            }
        }
        for name in ["limit-connections", "limit-rpm", "limit-rps"] {
            if is_empty(name) {
                ways.lack_limit(&format!("{PREFIX}{name}"), "it is empty, so set it or remove it");
            }
        }
    }

    /// The Secret that the annotation value `written` names, as `NAME` or `NAMESPACE/NAME`.
    fn secret(&self, written: &str) -> Result<Name, String> {
        let (namespace, name) = written.split_once('/').unwrap_or((self.namespace, written));
        let may_cross = self
            .defaults
            .and_then(|defaults| defaults.get("allow-cross-namespace-resources"));
        if namespace != self.namespace && may_cross.and_then(boolean) != Some(true) {
            return Err(format!(
                "Secret `{written}` is in another namespace, which requires `allow-cross-namespace-resources` in the ConfigMap"
            ));
        }
        Ok(Name::new(namespace, name))
    }

    /// The Ingress's value, or else the controller's.
    fn get(&self, name: &str) -> Option<&'a str> {
        self.own(name).or_else(|| self.defaults?.annotation(name))
    }

    fn own(&self, name: &str) -> Option<&'a str> {
        self.own.get(name).copied()
    }

    /// As in ingress-nginx, an invalid boolean counts as absent.
    fn flag(&self, name: &str) -> Option<bool> {
        self.own(name)
            .and_then(boolean)
            .or_else(|| boolean(self.defaults?.annotation(name)?))
    }

    /// Reports an invalid number, which then counts as absent.
    fn number(&self, name: &str, ways: &mut Ways) -> Option<u32> {
        let number = self.get(name)?.parse().ok();
        if number.is_none() {
            ways.told
                .push(format!("`{PREFIX}{name}` is not a whole number; it is ignored"));
        }
        number
    }
}

/// The spellings that Go's `strconv.ParseBool` accepts.
fn boolean(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
        "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
        _ => None,
    }
}
