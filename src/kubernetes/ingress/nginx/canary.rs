//! Canary Ingresses, which take a share of the requests of another Ingress's path and have no routes of their own.

use super::{Annotations, PREFIX};
use crate::ingress::settings::annotations::Ways;
use crate::route_model::matches::{Compared, Match};
use crate::route_model::rule::{Action, Backend, Rule, WEIGHT_MAX};

/// Which requests a canary gets.
pub(crate) struct Canary {
    /// In order of precedence.
    conditions: Vec<Condition>,
    weight: u32,
    weight_total: u32,
}

struct Condition {
    header: String,
    value: Compared,
    selects_canary: bool,
}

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

impl Canary {
    pub(crate) fn has_conditions(&self) -> bool {
        !self.conditions.is_empty()
    }

    pub(crate) fn has_weight(&self) -> bool {
        self.weight > 0
    }

    /// The rules for requests that select `backend` or the main one by header or cookie. They keep the filters of `main`.
    pub(crate) fn conditional_rules(&self, main: &Rule, backend: &Backend) -> Vec<Rule> {
        let rule = |(index, condition): (usize, &Condition)| {
            let matches = main.matches.iter().map(|one| Match {
                headers: [(condition.header.clone(), condition.value.clone())].into(),
                ..one.clone()
            });
            let mut action = main.action.clone();
            if condition.selects_canary {
                action.backends = vec![backend.clone()];
            }
            Rule::new(
                format!("{}-canary-{index}", main.label),
                matches.collect(),
                action,
            )
        };
        self.conditions.iter().enumerate().map(rule).collect()
    }

    /// Gives `backend` its weight of the remaining requests.
    pub(crate) fn split(&self, main: &mut Action, backend: Backend) {
        if let Some(first) = main.backends.first_mut().filter(|_| self.weight > 0) {
            first.weight = self.weight_total - self.weight;
            main.backends.push(Backend {
                weight: self.weight,
                ..backend
            });
        }
    }
}
