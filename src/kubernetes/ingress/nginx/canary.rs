//! Reads the annotations of canary Ingresses, which take a share of the requests of another Ingress's path and have no routes of
//! their own.

use super::annotations::{Annotations, PREFIX};
use crate::ingress::settings::{Canary, Condition, Ways};
use crate::route_model::{Compared, WEIGHT_MAX};

pub(crate) fn read(annotations: &Annotations<'_>, ways: &mut Ways) {
    if annotations.flag("canary") != Some(true) {
        if annotations.own.keys().any(|name| name.starts_with("canary-")) {
            ways.told.push(format!(
                "canary annotations are ignored without `{PREFIX}canary: \"true\"`"
            ));
        }
        return;
    }
    let mut conditions = Vec::new();
    let mut add = |header: &str, value, selects_canary| {
        conditions.push(Condition {
            header: header.to_ascii_lowercase(),
            value,
            selects_canary,
        });
    };
    let switches = [("always", true), ("never", false)];
    if let Some(header) = annotations.get("canary-by-header") {
        if let Some(value) = annotations.get("canary-by-header-value") {
            add(header, Compared::Exact(value.to_owned()), true);
        } else if let Some(pattern) = annotations.get("canary-by-header-pattern") {
            add(header, Compared::Regex(format!(".*(?:{pattern}).*")), true);
        } else {
            for (word, selects) in switches {
                add(header, Compared::Exact(word.to_owned()), selects);
            }
        }
    }
    if let Some(cookie) = annotations.get("canary-by-cookie") {
        let name: String = cookie.bytes().map(|byte| format!(r"\x{byte:02x}")).collect();
        for (word, selects) in switches {
            add(
                "cookie",
                Compared::Regex(format!("(?:.*; *)?{name}={word}(?:;.*)?")),
                selects,
            );
        }
    }
    let weight_total = annotations
        .number("canary-weight-total", ways)
        .unwrap_or(0)
        .clamp(100, WEIGHT_MAX);
    ways.canary = Some(Canary {
        conditions,
        weight: annotations
            .number("canary-weight", ways)
            .unwrap_or(0)
            .min(weight_total),
        weight_total,
    });
}
