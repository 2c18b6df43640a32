//! `weir check --manifests`: runs the controller's translation on manifests instead of a cluster, and judges each object by the result.

mod admission;
mod assumptions;
mod input;
mod syntax;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::ingress::{Review, differences, review};
use crate::report::events::ADVISORY;
use crate::resources::objects::{Kind, Name, ObjectKey, Objects};
pub(crate) use crate::translate::outcomes::Outcomes;
use crate::translate::pipeline::{Answer, Options, answer_with_outcomes};
pub use input::MANIFEST_BYTES_MAX;

const NO_REQUESTS: &str = "it gets no requests: other routes with the same hosts and matches take precedence, or its listener is not served";

/// Sorts after every real `creationTimestamp`.
const NOT_YET_CREATED: &str = "9999-12-31T23:59:59Z";

/// Manifests from any number of files.
#[derive(Debug, Default)]
pub struct Manifests {
    objects: Objects,
    sources: BTreeMap<ObjectKey, String>,
    /// Objects that Weir cannot read.
    unsupported: Vec<CheckedObject>,
    warnings: Vec<String>,
    count: usize,
}

/// The result of a check.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct ManifestReport {
    /// The objects that configure a gateway, and others that have a problem.
    pub objects: Vec<CheckedObject>,
    /// Referenced objects that are not in the input. Services, TLS Secrets and htpasswd Secrets are assumed to be valid.
    pub unchecked: Vec<String>,
    /// Guesses about classes that are not in the input.
    pub assumptions: Vec<String>,
    /// Minor differences from ingress-nginx that apply to all of its Ingresses. Empty if there is no such Ingress.
    pub differences: Vec<String>,
    /// Problems that belong to no single object.
    pub warnings: Vec<String>,
}

/// The result for one object.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct CheckedObject {
    /// Its kind.
    pub kind: String,
    /// `NAMESPACE/NAME`, or `NAME`.
    pub name: String,
    /// The file that defines it.
    pub source: String,
    /// How Weir serves it.
    pub result: Verdict,
    /// Why it is not working.
    pub reasons: Vec<String>,
    /// Minor differences from ingress-nginx, which do not affect the result.
    pub differences: Vec<String>,
    /// Advice that does not affect the result.
    pub notes: Vec<String>,
}

/// How Weir serves an object, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Verdict {
    /// It belongs to another controller.
    Skipped,
    /// As it is written.
    Working,
    /// With differences.
    Different,
    /// Some or all of its requests are rejected, or it is not served at all.
    Closed,
}

impl Manifests {
    /// Adds the objects in `text`, which is YAML or JSON from `source`.
    ///
    /// # Errors
    /// The parts that cannot be parsed, each with `source` and its place. All other objects are added.
    pub fn add(&mut self, source: &str, text: &str) -> Result<(), Vec<String>> {
        let input = input::read(text);
        let located = |message: &String| format!("{source}: {message}");
        self.count += input.count;
        self.warnings.extend(input.warnings.iter().map(located));
        for document in input.documents {
            let name = document.name;
            match document.content {
                Ok((kind, mut object)) => {
                    if object["metadata"]["creationTimestamp"].is_null() {
                        object["metadata"]["creationTimestamp"] = self.creation_time(kind, &name).into();
                    }
                    let object = object.into();
                    let differs = self
                        .objects
                        .get(kind, &name)
                        .is_some_and(|known| *known != object);
                    let former = self.sources.insert((kind, name.clone()), source.to_owned());
                    if let Some(former) = former.filter(|_| differs) {
                        self.warnings.push(format!(
                            "{} {name} in {former} is not checked, because {source} defines it again",
                            document.kind
                        ));
                    }
                    self.objects.insert(kind, name, object);
                }
                Err(reason) => self.unsupported.push(CheckedObject {
                    kind: document.kind,
                    name: name.to_string(),
                    source: source.to_owned(),
                    result: Verdict::Closed,
                    reasons: vec![reason],
                    differences: Vec::new(),
                    notes: Vec::new(),
                }),
            }
        }
        match &input.errors[..] {
            [] => Ok(()),
            errors => Err(errors.iter().map(located).collect()),
        }
    }

    /// The `creationTimestamp` that an undated manifest gets when it is applied: that of the object it replaces, or else the latest.
    fn creation_time(&self, kind: Kind, name: &Name) -> String {
        let replaced = self
            .objects
            .get(kind, name)
            .and_then(crate::resources::parse::metadata);
        replaced.map_or_else(
            || NOT_YET_CREATED.to_owned(),
            |metadata| metadata.creation_timestamp,
        )
    }

    /// Whether no Kubernetes object of any kind was found.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Judges the objects as a controller with `options` would serve them.
    #[must_use]
    pub fn check(mut self, options: &Options) -> ManifestReport {
        self.objects.mark_partial();
        let used = options.nginx_config_map.name();
        for (kind, name) in self.sources.keys() {
            let is_of_controller = name.name.contains("nginx") && name.name.ends_with("controller");
            if *kind == Kind::ConfigMap && *name != used && is_of_controller {
                self.warnings.push(format!(
                    "ConfigMap {name} may restrict access but is not used; if it is that of ingress-nginx, set \
                     `kubernetes.nginx_config_map`"
                ));
            }
        }
        let assumptions = assumptions::classes(&mut self.objects, options);
        let options = &Options {
            is_trial: false,
            ..options.clone()
        };
        let (answer, outcomes) = answer_with_outcomes(&self.objects, options);
        let ingresses = review(&self.objects, options);
        let has_nginx = ingresses.values().any(|ingress| ingress.is_nginx);
        let mut findings = Findings::new(&answer, outcomes, ingresses);
        let judge = |(key, source): (&ObjectKey, &String)| findings.judge(key, source, &self.objects);
        let mut objects: Vec<_> = self.sources.iter().filter_map(judge).collect();
        objects.append(&mut self.unsupported);
        self.warnings
            .extend(findings.notes.into_iter().map(str::to_owned));
        ManifestReport {
            objects,
            unchecked: assumptions::unchecked(&self.objects, options, answer.configuration.as_ref()),
            assumptions,
            differences: differences::common()
                .filter(|_| has_nginx)
                .map(str::to_owned)
                .collect(),
            warnings: self.warnings,
        }
    }
}

/// The translation's result by object.
#[derive(Default)]
struct Findings<'a> {
    problems: BTreeMap<(Kind, &'a Name), Vec<&'a str>>,
    advice: BTreeMap<(Kind, &'a Name), Vec<&'a str>>,
    /// The objects with a status from Weir.
    accepted: BTreeSet<(Kind, &'a Name)>,
    /// The Ingresses of Weir's classes.
    ingresses: BTreeMap<&'a Name, Review>,
    outcomes: Outcomes,
    /// The notes that no object has claimed yet.
    notes: BTreeSet<&'a str>,
}

impl<'a> Findings<'a> {
    fn new(answer: &'a Answer, outcomes: Outcomes, ingresses: BTreeMap<&'a Name, Review>) -> Self {
        let mut findings = Self {
            outcomes,
            ingresses,
            accepted: answer.statuses.iter().map(|one| (one.kind, &one.name)).collect(),
            notes: answer.notes.iter().map(String::as_str).collect(),
            ..Self::default()
        };
        for event in &answer.events {
            let list = match &*event.reason {
                ADVISORY => &mut findings.advice,
                _ => &mut findings.problems,
            };
            list.entry((event.kind, &event.name))
                .or_default()
                .push(&event.message);
        }
        for gap in &answer.unenforced {
            // Events usually repeat these.
            findings
                .problems
                .entry((gap.kind, &gap.name))
                .or_insert_with(|| vec![&gap.message]);
        }
        findings
    }

    /// `None` for an object that only supports others, and has no problem.
    fn judge(&mut self, key: &ObjectKey, source: &str, objects: &Objects) -> Option<CheckedObject> {
        let (kind, name) = (key.0, &key.1);
        let texts = |lists: &BTreeMap<(Kind, &Name), Vec<&str>>| -> Vec<String> {
            let list = lists.get(&(kind, name)).into_iter().flatten();
            list.map(|text| (*text).to_owned()).collect()
        };
        let (mut reasons, mut notes) = (texts(&self.problems), texts(&self.advice));
        let ingress = self.ingresses.get(name).filter(|_| kind == Kind::Ingress);
        let needs_routes =
            matches!(kind, Kind::HttpRoute | Kind::GrpcRoute) || ingress.is_some_and(|one| one.needs_routes);
        let differences = ingress.iter().flat_map(|one| &one.differences);
        let differences = differences.map(|text| (*text).to_owned()).collect();
        let mut shadowed = ingress.map(|one| one.shadowed.clone()).unwrap_or_default();
        // Those of a protected Ingress have Events.
        shadowed.retain(|text| !reasons.iter().any(|reason| reason.starts_with(text)));
        let outcome = self.outcomes.take(key);
        let result = if let Some(error) = self.take_parse_error(key) {
            reasons.push(format!("invalid object: {error}"));
            Verdict::Closed
        } else if let Some((result, reason)) = self.foreign(key, objects) {
            reasons.push(reason);
            result
        } else if outcome.fails {
            let causes = outcome
                .causes
                .into_iter()
                .filter(|cause| !reasons.contains(cause));
            reasons.extend(causes.collect::<Vec<_>>());
            Verdict::Closed
        } else if needs_routes && !outcome.has_routes {
            reasons.append(&mut shadowed);
            if outcome.is_accepted {
                reasons.push(NO_REQUESTS.to_owned());
            } else if reasons.is_empty() {
                reasons.push("it has no rule that can be served; see the warnings".to_owned());
            }
            Verdict::Closed
        } else if reasons.is_empty() {
            is_reported(kind).then_some(Verdict::Working)?
        } else {
            Verdict::Different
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
        let prefix = crate::resources::parse::invalid(*kind, name);
        let note = self
            .notes
            .iter()
            .copied()
            .find(|note| note.starts_with(&prefix))?;
        self.notes.remove(note);
        note.strip_prefix(&prefix)
    }

    /// The result and the reason for an object that Weir does not adopt.
    fn foreign(&self, (kind, name): &ObjectKey, objects: &Objects) -> Option<(Verdict, String)> {
        let reason = match kind {
            Kind::Ingress if self.ingresses.contains_key(name) => return None,
            Kind::Ingress => return Some(foreign_ingress(&objects.get(*kind, name)?.to_value())),
            _ if self.accepted.contains(&(*kind, name)) => return None,
            Kind::Gateway => "its GatewayClass is not Weir's, or is not in the input",
            Kind::HttpRoute | Kind::GrpcRoute | Kind::ListenerSet => {
                "its Gateway is not Weir's, or is not in the input"
            }
            _ => return None,
        };
        Some((Verdict::Skipped, reason.to_owned()))
    }
}

/// An Ingress that seems to be written for ingress-nginx would lose its controller.
fn foreign_ingress(ingress: &serde_json::Value) -> (Verdict, String) {
    let mut annotations = ingress["metadata"]["annotations"]
        .as_object()
        .into_iter()
        .flatten();
    let has_annotations = annotations.any(|(key, _)| key.starts_with(crate::ingress::NGINX_PREFIX));
    match assumptions::ingress_class(ingress) {
        None => (
            if has_annotations {
                Verdict::Closed
            } else {
                Verdict::Skipped
            },
            "it has no class, and no default IngressClass is Weir's; set `ingressClassName`".to_owned(),
        ),
        Some(class) => (
            if class.contains("nginx") {
                Verdict::Closed
            } else {
                Verdict::Skipped
            },
            format!("Weir does not adopt the class `{class}`; see `kubernetes.take_over`"),
        ),
    }
}

/// Whether objects of this kind are listed even without a problem.
fn is_reported(kind: Kind) -> bool {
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
