//! `weir check --manifests`: runs the controller's translation on manifests instead of a cluster, and judges each object by the result.

mod assume;
mod input;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use weir_settings::config::RouteAction;

use crate::answer::{Answer, Options, answer};
use crate::events::ADVISORY;
use crate::objects::{Kind, Name, ObjectKey, Objects};
pub use input::MANIFEST_BYTES_MAX;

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
    /// The text cannot be parsed. None of its objects is added then.
    pub fn add(&mut self, source: &str, text: &str) -> Result<(), String> {
        let (documents, count) = input::read(text)?;
        self.count += count;
        for document in documents {
            let name = document.name;
            match document.content {
                Ok((kind, object)) => {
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
                    notes: Vec::new(),
                }),
            }
        }
        Ok(())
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
        let assumptions = assume::classes(&mut self.objects, options);
        let options = &Options {
            is_trial: false,
            ..options.clone()
        };
        let answer = answer(&self.objects, options);
        let mut findings = Findings::new(&answer, crate::ingress::adopted(&self.objects, options));
        let judge = |(key, source): (&ObjectKey, &String)| findings.judge(key, source, &self.objects);
        let mut objects: Vec<_> = self.sources.iter().filter_map(judge).collect();
        objects.append(&mut self.unsupported);
        self.warnings
            .extend(findings.notes.into_iter().map(str::to_owned));
        ManifestReport {
            objects,
            unchecked: assume::unchecked(&self.objects, options, answer.configuration.as_ref()),
            assumptions,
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
    /// The Ingresses of Weir's classes, and whether each is a canary, which has no routes.
    ingresses: BTreeMap<&'a Name, bool>,
    /// The objects with routes, and whether any of those answers with a server error.
    routed: BTreeMap<ObjectKey, bool>,
    /// The notes that no object has claimed yet.
    notes: BTreeSet<&'a str>,
}

impl<'a> Findings<'a> {
    fn new(answer: &'a Answer, ingresses: BTreeMap<&'a Name, bool>) -> Self {
        let mut findings = Self {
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
        for route in answer.configuration.iter().flat_map(|config| &config.routes) {
            let fails =
                matches!(&route.action, RouteAction::Respond(response) if response.status.is_server_error());
            if let Some(key) = source_of(&route.name) {
                *findings.routed.entry(key).or_default() |= fails;
            }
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
        let (mut reasons, notes) = (texts(&self.problems), texts(&self.advice));
        let is_route = matches!(kind, Kind::HttpRoute | Kind::GrpcRoute)
            || self.ingresses.get(name) == Some(&false) && kind == Kind::Ingress;
        let result = if let Some(error) = self.take_parse_error(key) {
            reasons.push(format!("invalid object: {error}"));
            Verdict::Closed
        } else if let Some((result, reason)) = self.foreign(key, objects) {
            reasons.push(reason);
            result
        } else if self.routed.get(key) == Some(&true) {
            if reasons.is_empty() {
                reasons.push("a plugin or policy of this route rejects its requests".to_owned());
            }
            Verdict::Closed
        } else if reasons.is_empty() {
            is_reported(kind).then_some(Verdict::Working)?
        } else if is_route && !self.routed.contains_key(key) {
            Verdict::Closed
        } else {
            Verdict::Different
        };
        Some(CheckedObject {
            kind: kind.resource().kind.to_owned(),
            name: name.to_string(),
            source: source.to_owned(),
            result,
            reasons,
            notes,
        })
    }

    fn take_parse_error(&mut self, (kind, name): &ObjectKey) -> Option<&'a str> {
        let prefix = crate::types::invalid(*kind, name);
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
    match assume::ingress_class(ingress) {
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

/// The object of a proxy route called `KIND_NAMESPACE_NAME_…`. Kubernetes names have no underscores.
fn source_of(route: &str) -> Option<ObjectKey> {
    let mut parts = route.split('_');
    let kind = match parts.next()? {
        "grpc" => Kind::GrpcRoute,
        "http" => Kind::HttpRoute,
        "ingress" => Kind::Ingress,
        _ => return None,
    };
    Some((kind, Name::new(parts.next()?, parts.next()?)))
}
