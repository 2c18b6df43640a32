//! Reads the annotations of canary Ingresses, which take a share of the requests of another Ingress's path and have no routes of
//! their own.

use super::annotations::{Annotations, PREFIX};
use crate::ingress::settings::{Canary, CanaryCondition, IngressOptions};
use crate::route_model::{ValueMatch, WEIGHT_MAX};

pub(crate) fn translate_canary(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    if annotations.parse_bool("canary") != Some(true) {
        let mut names = annotations.set_on_ingress.keys();
        if names.any(|name| name.starts_with("canary-")) {
            options.warnings.push(format!(
                "canary annotations are ignored without `{PREFIX}canary: \"true\"`"
            ));
        }
        return;
    }
    let mut conditions = Vec::new();
    let mut add = |header: &str, value, selects_canary| {
        conditions.push(CanaryCondition {
            header: header.to_ascii_lowercase(),
            value,
            selects_canary,
        });
    };
    let switches = [("always", true), ("never", false)];
    if let Some(header) = annotations.get("canary-by-header") {
        if let Some(value) = annotations.get("canary-by-header-value") {
            add(header, ValueMatch::Exact(value.to_owned()), true);
        } else if let Some(pattern) = annotations.get("canary-by-header-pattern") {
            add(header, ValueMatch::Regex(format!(".*(?:{pattern}).*")), true);
        } else {
            for (word, selects) in switches {
                add(header, ValueMatch::Exact(word.to_owned()), selects);
            }
        }
    }
    if let Some(cookie) = annotations.get("canary-by-cookie") {
        let name: String = cookie.bytes().map(|byte| format!(r"\x{byte:02x}")).collect();
        for (word, selects) in switches {
            let pattern = format!("(?:.*; *)?{name}={word}(?:;.*)?");
            add("cookie", ValueMatch::Regex(pattern), selects);
        }
    }
    let weight_total = annotations.number("canary-weight-total", options);
    let weight_total = weight_total.unwrap_or(0).clamp(100, WEIGHT_MAX);
    let weight = annotations.number("canary-weight", options).unwrap_or(0);
    options.canary = Some(Canary {
        conditions,
        weight: weight.min(weight_total),
        weight_total,
    });
}
