//! Derives the result for each object from the Events, statuses and routes of the translation.

use std::collections::{BTreeMap, BTreeSet};

use super::assumptions;
use super::report::{CheckResult, CheckedObject};
use crate::ingress::{IngressReview, NGINX_PREFIX};
use crate::report::ADVISORY_REASON;
use crate::resources::{Kind, Name, ObjectKey, Objects, parse_error_prefix};
use crate::translate::{RouteOutcomes, Translation};

const UNREACHABLE_ROUTE_MESSAGE: &str = "it gets no requests: other routes with the same hosts and matches take precedence, or its listener is not served";

/// The translation's result by object.
#[derive(Default)]
pub(super) struct Findings<'a> {
    problems: BTreeMap<(Kind, &'a Name), Vec<&'a str>>,
    advice: BTreeMap<(Kind, &'a Name), Vec<&'a str>>,
    /// The objects with a status from Weir.
    objects_with_status: BTreeSet<(Kind, &'a Name)>,
    /// The Ingresses of Weir's classes.
    ingress_reviews: BTreeMap<&'a Name, IngressReview>,
    route_outcomes: RouteOutcomes,
    /// The translation's notes that are not yet attributed to an object.
    pub(super) notes: BTreeSet<&'a str>,
}

impl<'a> Findings<'a> {
    pub(super) fn new(
        translation: &'a Translation,
        route_outcomes: RouteOutcomes,
        ingress_reviews: BTreeMap<&'a Name, IngressReview>,
    ) -> Self {
        let statuses = translation.statuses.iter();
        let mut findings = Self {
            route_outcomes,
            ingress_reviews,
            objects_with_status: statuses.map(|one| (one.kind, &one.name)).collect(),
            notes: translation.notes.iter().map(String::as_str).collect(),
            ..Self::default()
        };
        for event in &translation.events {
            let list = match &*event.reason {
                ADVISORY_REASON => &mut findings.advice,
                _ => &mut findings.problems,
            };
            // Several conditions can have the same cause.
            let messages = list.entry((event.kind, &event.name)).or_default();
            if !messages.contains(&&*event.message) {
                messages.push(&event.message);
            }
        }
        for gap in &translation.unenforced_objects {
            // Add this message only if no Event has reported a problem for the object, to avoid duplicates.
            let problems = findings.problems.entry((gap.kind, &gap.name));
            problems.or_insert_with(|| vec![&gap.message]);
        }
        findings
    }

    /// Returns the result for one object, or `None` for a supporting object, such as a Secret, that has no problem.
    pub(super) fn check_object(
        &mut self,
        key: &ObjectKey,
        source: &str,
        objects: &Objects,
    ) -> Option<CheckedObject> {
        let (kind, name) = (key.0, &key.1);
        let texts = |lists: &BTreeMap<(Kind, &Name), Vec<&str>>| -> Vec<String> {
            let list = lists.get(&(kind, name)).into_iter().flatten();
            list.map(|text| (*text).to_owned()).collect()
        };
        let (mut reasons, mut notes) = (texts(&self.problems), texts(&self.advice));
        let ingress = self.ingress_reviews.get(name).filter(|_| kind == Kind::Ingress);
        let needs_routes = matches!(kind, Kind::HttpRoute | Kind::GrpcRoute)
            || ingress.is_some_and(|one| one.should_produce_routes);
        let differences = ingress.iter().flat_map(|one| &one.nginx_differences);
        let differences = differences.map(|text| (*text).to_owned()).collect();
        let mut shadowed = ingress.map(|one| one.shadowed_paths.clone()).unwrap_or_default();
        // For a protected Ingress, Events already report the shadowed paths.
        shadowed.retain(|text| !reasons.iter().any(|reason| reason.starts_with(text)));
        let outcome = self.route_outcomes.take(key);
        let result = if let Some(error) = self.take_parse_error(key) {
            reasons.push(format!("invalid object: {error}"));
            CheckResult::Closed
        } else if let Some((result, reason)) = self.skip_reason(key, objects) {
            reasons.push(reason);
            result
        } else if outcome.responds_with_server_error {
            let mut causes = outcome.error_causes;
            causes.retain(|cause| !reasons.contains(cause));
            reasons.extend(causes);
            CheckResult::Closed
        } else if needs_routes && !outcome.has_proxy_routes {
            reasons.append(&mut shadowed);
            if outcome.is_accepted {
                reasons.push(UNREACHABLE_ROUTE_MESSAGE.to_owned());
            } else if reasons.is_empty() {
                reasons.push("it has no rule that can be served; see the warnings".to_owned());
            }
            CheckResult::Closed
        } else if reasons.is_empty() {
            is_always_reported(kind).then_some(CheckResult::Working)?
        } else {
            CheckResult::Different
        };
        notes.append(&mut shadowed);
        Some(CheckedObject {
            kind: kind.resource().kind.to_owned(),
            name: name.to_string(),
            source: source.to_owned(),
            result,
            reasons,
            differences,
            notes,
        })
    }

    fn take_parse_error(&mut self, (kind, name): &ObjectKey) -> Option<&'a str> {
        let prefix = parse_error_prefix(*kind, name);
        let note = *self.notes.iter().find(|note| note.starts_with(&prefix))?;
        self.notes.remove(note);
        note.strip_prefix(&prefix)
    }

    /// The result and the reason for an object that Weir does not adopt.
    fn skip_reason(&self, (kind, name): &ObjectKey, objects: &Objects) -> Option<(CheckResult, String)> {
        let reason = match kind {
            Kind::Ingress if self.ingress_reviews.contains_key(name) => return None,
            Kind::Ingress => return Some(unmanaged_ingress_result(&objects.get(*kind, name)?.to_value())),
            _ if self.objects_with_status.contains(&(*kind, name)) => return None,
            Kind::Gateway => "its GatewayClass is not Weir's, or is not in the input",
            Kind::HttpRoute | Kind::GrpcRoute | Kind::ListenerSet => {
                "its Gateway is not Weir's, or is not in the input"
            }
            _ => return None,
        };
        Some((CheckResult::Skipped, reason.to_owned()))
    }
}

/// Returns the result and reason for an Ingress that Weir does not adopt. If the Ingress appears to be written for
/// ingress-nginx, the result is `Closed`, because no controller would serve it after the migration.
fn unmanaged_ingress_result(ingress: &serde_json::Value) -> (CheckResult, String) {
    let annotations = ingress["metadata"]["annotations"].as_object();
    let mut annotations = annotations.into_iter().flatten();
    let has_annotations = annotations.any(|(key, _)| key.starts_with(NGINX_PREFIX));
    let (is_for_nginx, reason) = match assumptions::ingress_class(ingress) {
        None => (
            has_annotations,
            "it has no class, and no default IngressClass is Weir's; set `ingressClassName`".to_owned(),
        ),
        Some(class) => (
            class.contains("nginx"),
            format!("Weir does not adopt the class `{class}`; see `kubernetes.take_over`"),
        ),
    };
    match is_for_nginx {
        true => (CheckResult::Closed, reason),
        false => (CheckResult::Skipped, reason),
    }
}

/// Whether objects of this kind are listed even without a problem.
fn is_always_reported(kind: Kind) -> bool {
    !matches!(
        kind,
        Kind::ConfigMap
            | Kind::EndpointSlice
            | Kind::GatewayClass
            | Kind::IngressClass
            | Kind::Namespace
            | Kind::ReferenceGrant
            | Kind::Secret
            | Kind::Service
    )
}
