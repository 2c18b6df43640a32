//! Applies the annotation table to one Ingress, and reports unknown and empty annotations.

use std::collections::BTreeMap;

use weir_config::Origin;

use super::annotations::{AccessScope, Annotations, PREFIX};
use super::config_map::ControllerDefaults;
use super::table::{ANNOTATION_GROUPS, AnnotationGroup, AnnotationHandling};
use super::{access, canary, directives, snippet};
use crate::ingress::settings::IngressOptions;
use crate::resources::{Objects, prefixed_annotations};

/// Annotation prefixes that resemble that of ingress-nginx: its previous prefix, and those of F5's controller.
const SIMILAR_PREFIXES: [&str; 3] = ["ingress.kubernetes.io/", "nginx.com/", "nginx.org/"];

/// Substrings that identify annotations that exist only in older versions of ingress-nginx.
const OBSOLETE_ANNOTATIONS: [&str; 7] = [
    "base-url",
    "global-rate-limit",
    "grpc-backend",
    "influxdb",
    "lua-resty-waf",
    "opentracing",
    "secure-backends",
];

/// Applies `annotations` and the controller's `defaults` to `options`.
pub(crate) fn translate_annotations(
    annotations: &BTreeMap<String, String>,
    defaults: Option<&ControllerDefaults>,
    (origin, namespace): (&Origin, &str),
    objects: &Objects,
    options: &mut IngressOptions,
) {
    let is_similar = |key: &&String| SIMILAR_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
    let similar_keys = annotations.keys().filter(is_similar);
    for key in similar_keys.filter(|_| defaults.is_some()) {
        let advice = format!("`{key}` is ignored, as in ingress-nginx");
        options.advisories.push(advice);
    }
    let is_empty = |name: &str| {
        let value = annotations.get(&format!("{PREFIX}{name}"));
        value.is_some_and(|value| value.trim().is_empty())
    };

    let annotations = Annotations {
        set_on_ingress: prefixed_annotations(annotations, PREFIX),
        defaults,
        origin,
        namespace,
        cluster_objects: objects,
    };
    // ingress-nginx ignores the other annotations of a canary.
    if annotations.parse_bool("canary") == Some(true) {
        return canary::translate_canary(&annotations, options);
    }
    annotations.guard_against_empty_values(is_empty, options);
    options.has_own_access_rules = access::has_own_access_rules(&annotations);
    if let Some(defaults) = defaults {
        defaults.apply_global_settings(options);
    }
    for row in ANNOTATION_GROUPS {
        annotations.apply(row, options);
    }
    for name in annotations.set_on_ingress.keys() {
        if ANNOTATION_GROUPS.iter().any(|row| row.names.contains(name)) {
            continue;
        }
        if OBSOLETE_ANNOTATIONS.iter().any(|part| name.contains(part)) {
            let annotation = format!("{PREFIX}{name}");
            options.warn_unsupported(&annotation, "current versions of ingress-nginx ignore it too");
        } else {
            options.advisories.push(format!(
                "`{PREFIX}{name}` is not an annotation of ingress-nginx; it is ignored"
            ));
        }
    }
}

impl Annotations<'_> {
    fn apply(&self, row: &AnnotationGroup, options: &mut IngressOptions) {
        let is_active = |value: &&str| {
            let mut disabling_values = row.disabling_values.iter();
            !disabling_values.any(|off| off.eq_ignore_ascii_case(value))
        };
        let enabled_names = row.names.iter().filter(|name| !self.is_switched_off(name));
        for (name, value) in enabled_names.filter_map(|name| Some((name, self.get(name).filter(is_active)?)))
        {
            let (annotation, note) = (format!("{PREFIX}{name}"), row.note);
            match row.handling {
                AnnotationHandling::Supported(translate) => return translate(self, options),
                AnnotationHandling::NoEffect => {}
                AnnotationHandling::UnenforcedLimit => options.warn_unenforced(&annotation, note),
                AnnotationHandling::Ignored => options.warn_unsupported(&annotation, note),
                AnnotationHandling::Snippet(scope)
                    if snippet::translate_snippet(value, scope, &annotation, options) => {}
                AnnotationHandling::Snippet(scope) if directives::is_ignorable_snippet(value) => {
                    if matches!(scope, AccessScope::Ingress) {
                        directives::prevent_header_spoofing(value, options);
                    }
                    options.warn_unsupported(&annotation, &format!("it is ignored; {note}"));
                }
                AnnotationHandling::FailClosed(scope) | AnnotationHandling::Snippet(scope) => {
                    let reason = format!("`{annotation}` is not supported and may restrict access");
                    options.fail_closed(&format!("{reason} ({note})"));
                    if matches!(scope, AccessScope::Host) {
                        options.host_fail_closed_annotation.get_or_insert(annotation);
                    }
                }
            }
        }
    }

    /// Whether another annotation disables the access control `name`.
    fn is_switched_off(&self, name: &str) -> bool {
        match name {
            "auth-tls-secret" => self.set_on_ingress("auth-tls-verify-client") == Some("off"),
            "enable-owasp-core-rules" | "modsecurity-snippet" => {
                self.parse_bool("enable-modsecurity") == Some(false)
            }
            _ => false,
        }
    }

    /// Makes the Ingress reject all requests if an access annotation is empty, and reports empty limits. An unset Helm value
    /// yields an empty annotation, which must not remove the protection unnoticed.
    fn guard_against_empty_values(&self, is_empty: impl Fn(&str) -> bool, options: &mut IngressOptions) {
        let [allowlist, whitelist] = ["allowlist-source-range", "whitelist-source-range"];
        let has_list = self.set_on_ingress(allowlist).or(self.get(whitelist)).is_some();
        // ingress-nginx denies all clients if `allowlist-source-range` is empty, even if the ConfigMap has a list.
        if is_empty(allowlist) && self.set_on_ingress(whitelist).is_none() {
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
        let has_global_auth = self.parse_bool("enable-global-auth") != Some(false)
            && self.global_setting("global-auth-url").is_some();
        // ingress-nginx denies all clients for an empty denylist. It ignores empty `auth-*` annotations, but does not document
        // that.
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
                    options.host_fail_closed_annotation = Some(format!("{PREFIX}{name}"));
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
