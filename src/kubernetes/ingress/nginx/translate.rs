//! Applies the annotation table to one Ingress, and reports unknown and empty annotations.

use std::collections::BTreeMap;

use weir_config::Origin;

use super::annotations::{AccessScope, Annotations, PREFIX};
use super::config_map::Defaults;
use super::table::{AnnotationGroup, Handling, TABLE};
use super::{access, canary, directives, snippet};
use crate::ingress::settings::IngressOptions;
use crate::resources::{Objects, prefixed_annotations};

/// Annotation prefixes that resemble that of ingress-nginx: its previous prefix, and those of F5's controller.
const SIMILAR_PREFIXES: [&str; 3] = ["ingress.kubernetes.io/", "nginx.com/", "nginx.org/"];

/// Parts of the names of annotations that only older versions of ingress-nginx have.
const OBSOLETE_NAMES: [&str; 7] = [
    "base-url",
    "global-rate-limit",
    "grpc-backend",
    "influxdb",
    "lua-resty-waf",
    "opentracing",
    "secure-backends",
];

/// Applies `annotations` and the controller's `defaults` to `options`.
pub(crate) fn read(
    annotations: &BTreeMap<String, String>,
    defaults: Option<&Defaults>,
    (origin, namespace): (&Origin, &str),
    objects: &Objects,
    options: &mut IngressOptions,
) {
    let is_similar = |key: &&String| SIMILAR_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
    let similar_keys = annotations.keys().filter(is_similar);
    for key in similar_keys.filter(|_| defaults.is_some()) {
        options
            .advisories
            .push(format!("`{key}` is ignored, as in ingress-nginx"));
    }
    let is_empty = |name: &str| {
        annotations
            .get(&format!("{PREFIX}{name}"))
            .is_some_and(|value| value.trim().is_empty())
    };

    let annotations = Annotations {
        explicit: prefixed_annotations(annotations, PREFIX),
        defaults,
        origin,
        namespace,
        objects,
    };
    // ingress-nginx ignores the other annotations of a canary.
    if annotations.flag("canary") == Some(true) {
        return canary::read(&annotations, options);
    }
    annotations.check_empty_values(is_empty, options);
    options.has_own_access_rules = access::has_own_access_rules(&annotations);
    if let Some(defaults) = defaults {
        defaults.apply(options);
    }
    for row in TABLE {
        annotations.apply(row, options);
    }
    for name in annotations.explicit.keys() {
        if TABLE.iter().any(|row| row.names.contains(name)) {
            continue;
        }
        if OBSOLETE_NAMES.iter().any(|part| name.contains(part)) {
            options.warn_unsupported(
                &format!("{PREFIX}{name}"),
                "current versions of ingress-nginx ignore it too",
            );
        } else {
            options.advisories.push(format!(
                "`{PREFIX}{name}` is not an annotation of ingress-nginx; it is ignored"
            ));
        }
    }
}

impl Annotations<'_> {
    fn apply(&self, row: &AnnotationGroup, options: &mut IngressOptions) {
        let is_active = |value: &&str| !row.off_values.iter().any(|off| off.eq_ignore_ascii_case(value));
        let enabled_names = row.names.iter().filter(|name| !self.is_switched_off(name));
        for (name, value) in enabled_names.filter_map(|name| Some((name, self.get(name).filter(is_active)?)))
        {
            let (annotation, note) = (format!("{PREFIX}{name}"), row.note);
            match row.handling {
                Handling::Supported(translate) => return translate(self, options),
                Handling::NoEffect => {}
                Handling::Unenforced => options.warn_unenforced(&annotation, note),
                Handling::Ignored => options.warn_unsupported(&annotation, note),
                Handling::Snippet(scope) if snippet::apply(value, scope, &annotation, options) => {}
                Handling::Snippet(scope) if directives::is_harmless(value) => {
                    if matches!(scope, AccessScope::Ingress) {
                        directives::protect_headers(value, options);
                    }
                    options.warn_unsupported(&annotation, &format!("it is ignored; {note}"));
                }
                Handling::FailClosed(scope) | Handling::Snippet(scope) => {
                    let reason = format!("`{annotation}` is not supported and may restrict access");
                    options.fail_closed(&format!("{reason} ({note})"));
                    if matches!(scope, AccessScope::Host) {
                        options.host_closing_annotation.get_or_insert(annotation);
                    }
                }
            }
        }
    }

    /// Whether another annotation disables the access control `name`.
    fn is_switched_off(&self, name: &str) -> bool {
        match name {
            "auth-tls-secret" => self.explicit("auth-tls-verify-client") == Some("off"),
            "enable-owasp-core-rules" | "modsecurity-snippet" => {
                self.flag("enable-modsecurity") == Some(false)
            }
            _ => false,
        }
    }

    /// Makes the Ingress reject all requests if an access annotation is empty, and reports empty limits. An unset Helm value
    /// yields an empty annotation, which must not remove the protection unnoticed.
    fn check_empty_values(&self, is_empty: impl Fn(&str) -> bool, options: &mut IngressOptions) {
        let [allowlist, whitelist] = ["allowlist-source-range", "whitelist-source-range"];
        let has_list = self.explicit(allowlist).or(self.get(whitelist)).is_some();
        // ingress-nginx denies all clients in the first case, even if the ConfigMap has a list.
        if is_empty(allowlist) && self.explicit(whitelist).is_none() {
            options.fail_closed(&format!("`{allowlist}` has no address"));
        } else if !has_list && is_empty(whitelist) {
            options.fail_closed(&format!(
                "`{whitelist}` has no address; to admit all clients, remove it"
            ));
        } else if !has_list && self.defaults.is_some_and(|defaults| defaults.has_empty_allowlist) {
            options.fail_closed(&format!(
                "`{whitelist}` in the ConfigMap has no address; to admit all clients, remove it"
            ));
        }
        let has_global_auth = self.flag("enable-global-auth") != Some(false)
            && self.global_setting("global-auth-url").is_some();
        // ingress-nginx denies all clients for an empty denylist. It ignores the other three, but does not document that.
        for (name, is_harmless) in [
            ("denylist-source-range", false),
            ("auth-type", false),
            ("auth-url", has_global_auth),
            ("auth-tls-secret", self.is_switched_off("auth-tls-secret")),
        ] {
            if is_empty(name) && !is_harmless {
                options.fail_closed(&format!(
                    "`{PREFIX}{name}` is empty; set it, or remove it to lift the restriction"
                ));
                if name == "auth-tls-secret" {
                    options.host_closing_annotation = Some(format!("{PREFIX}{name}"));
                }
            }
        }
        for name in ["limit-connections", "limit-rpm", "limit-rps"] {
            if is_empty(name) {
                options.warn_unenforced(&format!("{PREFIX}{name}"), "it is empty, so set it or remove it");
            }
        }
    }
}
