//! Collects the objects of manifest files, and checks them together.

use std::collections::BTreeMap;

use super::findings::Findings;
use super::policy_targets::report_unreached_targets;
use super::report::{CheckResult, CheckedObject, ManifestReport};
use super::{assumptions, input};
use crate::ingress::{differences, review_ingresses};
use crate::options::Options;
use crate::resources::{Kind, Name, ObjectKey, Objects};
use crate::translate::translate_with_outcomes;

/// A placeholder that sorts after every real `creationTimestamp`.
const LATEST_TIMESTAMP: &str = "9999-12-31T23:59:59Z";

/// Manifests from any number of files.
#[derive(Debug, Default)]
pub struct Manifests {
    objects: Objects,
    sources: BTreeMap<ObjectKey, String>,
    /// Objects that Weir cannot read.
    unsupported_objects: Vec<CheckedObject>,
    /// The targets of the policies of other gateways, by index in `unsupported_objects`.
    foreign_targets: Vec<(usize, Vec<(String, String)>)>,
    warnings: Vec<String>,
    object_count: usize,
}

impl Manifests {
    /// Adds the objects in `text`, which is YAML or JSON from `source`.
    ///
    /// # Errors
    /// Returns a message with `source` and the location for each part that cannot be parsed. All other objects are added.
    pub fn add(&mut self, source: &str, text: &str) -> Result<(), Vec<String>> {
        let input = input::read_manifest_file(text);
        let located = |message: &String| format!("{source}: {message}");
        self.object_count += input.object_count;
        self.warnings.extend(input.warnings.iter().map(located));
        for document in input.documents {
            let name = document.name;
            self.foreign_targets.extend(
                document
                    .foreign_targets
                    .map(|targets| (self.unsupported_objects.len(), targets)),
            );
            match document.content {
                Ok((kind, mut object)) => {
                    if object["metadata"]["creationTimestamp"].is_null() {
                        object["metadata"]["creationTimestamp"] =
                            self.default_creation_timestamp(kind, &name).into();
                    }
                    let object = object.into();
                    let existing = self.objects.get(kind, &name);
                    let differs = existing.is_some_and(|known| *known != object);
                    let previous = self.sources.insert((kind, name.clone()), source.to_owned());
                    if let Some(previous) = previous.filter(|_| differs) {
                        self.warnings.push(format!(
                            "{} {name} in {previous} is not checked, because {source} defines it again",
                            document.kind
                        ));
                    }
                    self.objects.insert(kind, name, object);
                }
                Err(reason) => self.unsupported_objects.push(CheckedObject {
                    kind: document.kind,
                    name: name.to_string(),
                    source: source.to_owned(),
                    result: CheckResult::Closed,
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

    /// Returns the `creationTimestamp` for an object that has none. If the object replaces an earlier one with the same kind
    /// and name, the earlier timestamp is used. Otherwise the latest possible timestamp is used.
    fn default_creation_timestamp(&self, kind: Kind, name: &Name) -> String {
        let replaced = self.objects.metadata(kind, name);
        replaced.map_or_else(|| LATEST_TIMESTAMP.to_owned(), |one| one.creation_timestamp)
    }

    /// Whether no Kubernetes object of any kind was found.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.object_count == 0
    }

    /// Reports how a controller with `options` would serve the objects.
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
        let assumptions = assumptions::add_missing_classes(&mut self.objects, options);
        let options = &Options {
            is_trial: false,
            ..options.clone()
        };
        let (translation, outcomes) = translate_with_outcomes(&self.objects, options);
        let ingresses = review_ingresses(&self.objects, options);
        let has_nginx = ingresses.values().any(|ingress| ingress.is_nginx_class);
        let mut findings = Findings::new(&translation, outcomes, ingresses);
        let evaluate =
            |(key, source): (&ObjectKey, &String)| findings.check_object(key, source, &self.objects);
        let mut objects: Vec<_> = self.sources.iter().filter_map(evaluate).collect();
        report_unreached_targets(&translation.statuses, &mut objects);
        for (index, targets) in &self.foreign_targets {
            rate_foreign_policy(&mut self.unsupported_objects[*index], targets, &mut objects);
        }
        objects.append(&mut self.unsupported_objects);
        self.warnings
            .extend(findings.notes.into_iter().map(str::to_owned));
        let config = translation.configuration.as_ref();
        let differences = differences::common_differences().filter(|_| has_nginx);
        ManifestReport {
            objects,
            unchecked: assumptions::missing_objects(&self.objects, options, config),
            assumptions,
            differences: differences.map(str::to_owned).collect(),
            warnings: self.warnings,
        }
    }
}

/// Reports the ignored `policy` on each of its `targets` that Weir serves. Skips it if all of them belong to another controller.
fn rate_foreign_policy(
    policy: &mut CheckedObject,
    targets: &[(String, String)],
    objects: &mut [CheckedObject],
) {
    let mut is_skipped = !targets.is_empty();
    for (kind, name) in targets {
        let target = objects
            .iter_mut()
            .find(|one| one.name == *name && one.kind == *kind);
        is_skipped &= target
            .as_ref()
            .is_some_and(|one| one.result == CheckResult::Skipped);
        if let Some(target) = target.filter(|one| one.result != CheckResult::Skipped) {
            target.result = target.result.max(CheckResult::Different);
            target.reasons.push(format!(
                "{} `{}` of Envoy Gateway does not apply",
                policy.kind, policy.name
            ));
        }
    }
    if is_skipped {
        policy.result = CheckResult::Skipped;
        policy.reasons = vec!["its targets are not Weir's".to_owned()];
    }
}
