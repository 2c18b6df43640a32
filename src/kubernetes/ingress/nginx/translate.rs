//! Applies the annotation table to one Ingress, and reports unknown and empty annotations.

use std::collections::BTreeMap;

use weir_config::Origin;

use super::annotations::{Annotations, PREFIX, Scope};
use super::config_map::Defaults;
use super::table::{Handling, Row, TABLE};
use super::{access, canary, directives, snippet};
use crate::ingress::settings::Ways;
use crate::resources::{Objects, with_prefix};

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

    let annotations = Annotations {
        own: with_prefix(annotations, PREFIX),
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

impl Annotations<'_> {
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
                Handling::Snippet(scope) if directives::is_harmless(value) => {
                    if matches!(scope, Scope::Ingress) {
                        directives::protect_headers(value, ways);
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
        let has_global_auth =
            self.flag("enable-global-auth") != Some(false) && self.global("global-auth-url").is_some();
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
}
