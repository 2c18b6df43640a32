//! Reads and validates `RoutePolicy` objects, and reports on them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use weir_config::document::Item;
use weir_config::{route_from_object, sanitize_for_message};

use super::filter_refs::FilterRefs;
use super::merge::is_off;
use super::recorded_targets::RecordedTargets;
use super::schema::SETTING_KEYS;
use crate::backend::{BackendResolver, Upstream};
use crate::document::{section_of, text_at, texts_at};
use crate::options::Options;
use crate::policy::{
    KnownConsumers, PolicyWarnings, StatusContext, TargetIndex, missing_section_message,
    report_invalid_targets, target_key,
};
use crate::report::{StatusUpdate, UnenforcedMessages};
use crate::resources::spec::policy::RoutePolicySpec;
use crate::resources::spec::route::BackendRef;
use crate::resources::{Kind, Name, ObjectKey, Objects, ParsedObject, is_alphanumeric_or, origin};
use crate::route_model::{Route, Rule};
use crate::route_table::PolicyTargetId;
use crate::validation::dry_run::{self, STUB_UPSTREAM};

/// The settings that authenticate requests.
const AUTH_KEYS: [&str; 2] = ["auth", "external_auth"];

/// All `RoutePolicy` objects, oldest first.
pub(crate) struct RoutePolicies<'o> {
    pub(super) policies: Vec<Policy<'o>>,
    pub(crate) targets: TargetIndex,
    pub(super) filter_refs: FilterRefs,
    /// The conflicts and ignored settings of each policy target, which do not affect the policy's other targets.
    pub(super) target_problems: BTreeMap<PolicyTargetId, BTreeSet<String>>,
    /// Whether this node could not list the policies.
    pub(super) may_lack_policies: bool,
    /// The policy targets that at least one route uses.
    pub(super) used_targets: BTreeSet<PolicyTargetId>,
    /// The targets of the policies that this node could not list.
    pub(super) unlisted: RecordedTargets,
}

/// One parsed `RoutePolicy`.
pub(super) struct Policy<'o> {
    pub(super) object: ParsedObject<'o, RoutePolicySpec>,
    /// The number of targets from `targetRefs`. The routes that name the policy in a filter follow them in `object`.
    pub(super) written_target_count: usize,
    /// The valid settings. Closed routes keep them too, so that the rules that depend on them stay valid.
    pub(super) settings: BTreeMap<&'static str, Item>,
    /// The upstream of `external_auth`.
    pub(super) auth_service: Option<Upstream>,
    /// The reasons why the policy closes its targets.
    pub(super) errors: Vec<String>,
}

impl<'o> RoutePolicies<'o> {
    pub(crate) fn read(
        objects: &'o Objects,
        routes: &[Route<'_>],
        backends: BackendResolver<'_>,
        options: &Options,
        notes: &mut Vec<String>,
    ) -> Self {
        let mut parsed = objects.parse_all::<RoutePolicySpec>(Kind::RoutePolicy, notes);
        parsed.sort_by(|one, other| {
            one.metadata
                .creation_timestamp
                .cmp(&other.metadata.creation_timestamp)
        });
        let mut policies: Vec<_> = parsed
            .iter()
            .map(|object| Policy::new(object.clone(), backends))
            .collect();
        // Renaming a listener or rule must not remove its protection, so a missing section closes the whole target.
        for (object, policy) in parsed.iter_mut().zip(&mut policies) {
            for target in &mut object.spec.target_refs {
                if let Some(problem) = missing_section_message(target, &object.name.namespace, objects) {
                    policy.reject(&problem);
                    target.section_name = None;
                }
            }
        }
        let targets = TargetIndex::new(Kind::RoutePolicy, &parsed);
        remove_invalid_settings(&mut policies);
        Self {
            unlisted: RecordedTargets::of_unlisted_policies(objects, options),
            filter_refs: FilterRefs::resolve(routes, &mut policies),
            target_problems: BTreeMap::new(),
            may_lack_policies: objects.may_lack_route_policies,
            policies,
            targets,
            used_targets: BTreeSet::new(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.policies.is_empty()
    }

    /// Whether a policy that targets `route` or its `rule` restricts access, or may do so but cannot be listed.
    pub(crate) fn protects(&self, route: &Route<'_>, rule: &Rule) -> bool {
        let sections = [None, Some(&*rule.label)].into_iter();
        let mut targets =
            sections.flat_map(|section| self.targets.for_target(route.kind, route.name, section));
        targets.any(|(policy, _)| self.policies[policy].rejects_anonymous_requests())
            || self.unlisted.contains(route.kind, route.name)
    }

    /// Returns the names of the policies that admit anonymous requests.
    pub(crate) fn open_policy_names(&self) -> BTreeSet<&'o Name> {
        let open = self
            .policies
            .iter()
            .filter(|policy| !policy.rejects_anonymous_requests());
        open.map(|policy| policy.object.name).collect()
    }

    /// Rejects each policy whose `auth.anonymous` names a customer. Its route would spend that customer's quota without a key.
    pub(crate) fn check_anonymous_consumers(&mut self, consumers: &KnownConsumers<'_>) {
        for policy in &mut self.policies {
            let anonymous = policy
                .settings
                .get("auth")
                .and_then(|auth| text_at(auth, "anonymous"));
            if anonymous.is_some_and(|name| consumers.has_credentials(name)) {
                // A closed route still authenticates and counts its requests.
                if let Some(auth) = policy.settings.get_mut("auth") {
                    auth.take("anonymous");
                }
                policy.reject("auth.anonymous: name a consumer without credentials");
            }
        }
    }

    /// Warns about the policies that accept JWTs, if no consumer has an issuer.
    pub(crate) fn warn_of_missing_issuers(
        &self,
        consumers: &KnownConsumers<'_>,
        warnings: &mut PolicyWarnings,
    ) {
        if self.is_empty() || consumers.has_issuers() {
            return;
        }
        for policy in &self.policies {
            if let Some(auth) = policy.settings.get("auth")
                && texts_at(auth, "from").any(|source| source.starts_with("jwt"))
            {
                let message =
                    "every JWT is rejected, because no consumer has an issuer; add `tokens` to a consumer";
                warnings.entry(policy.key()).or_default().push(message.to_owned());
            }
        }
    }

    /// Reports the errors and the unknown consumers of the policies that apply to a route.
    pub(crate) fn report_problems(
        &self,
        consumers: &KnownConsumers<'_>,
        unenforced: &mut UnenforcedMessages,
    ) {
        let used: BTreeSet<_> = self.used_targets.iter().map(|(policy, _)| *policy).collect();
        for policy in used.into_iter().map(|index| &self.policies[index]) {
            let auth = policy.settings.get("auth").into_iter();
            let messages = auth.flat_map(|auth| consumers.unknown_in(auth));
            unenforced.extend(
                policy
                    .errors
                    .iter()
                    .cloned()
                    .chain(messages)
                    .map(|message| (policy.key(), message)),
            );
        }
    }

    /// Reports the targets that do not exist, are not supported or have a problem, and the policies without a target.
    pub(crate) fn report_invalid_targets(&self, objects: &Objects, unenforced: &mut UnenforcedMessages) {
        for policy in &self.policies {
            report_invalid_targets(Kind::RoutePolicy, &policy.object, objects, unenforced);
        }
        for ((policy, _), problems) in &self.target_problems {
            let key = self.policies[*policy].key();
            unenforced.extend(problems.iter().map(|problem| (key.clone(), problem.clone())));
        }
    }

    pub(crate) fn statuses(&self, context: &StatusContext<'_>) -> impl Iterator<Item = StatusUpdate<Value>> {
        self.policies.iter().enumerate().filter_map(|(index, policy)| {
            context.status(
                Kind::RoutePolicy,
                &policy.object,
                &policy.errors,
                policy.errors.is_empty(),
                |target| {
                    let problems = self.target_problems.get(&(index, target));
                    (
                        self.used_targets.contains(&(index, target)),
                        problems.and_then(BTreeSet::first),
                    )
                },
            )
        })
    }

    /// Records the targets in use on the first of the desired `services`.
    pub(crate) fn record_targets(&self, services: &mut [Value]) {
        let mut recorded = self.unlisted.clone();
        for (policy, target) in &self.used_targets {
            let Policy {
                object,
                written_target_count,
                ..
            } = &self.policies[*policy];
            // A rule that names its policy is closed without a record.
            if target < written_target_count
                && let Some(key) = target_key(&object.spec.target_refs[*target], object.name)
            {
                recorded.insert(&key, object.name);
            }
        }
        recorded.annotate(services);
    }
}

impl<'o> Policy<'o> {
    fn new(object: ParsedObject<'o, RoutePolicySpec>, backends: BackendResolver<'_>) -> Self {
        let mut written = settings_of(&object);
        let mut policy = Self {
            settings: SETTING_KEYS
                .into_iter()
                .filter_map(|key| Some((key, written.take(key)?)))
                .collect(),
            written_target_count: object.spec.target_refs.len(),
            auth_service: None,
            errors: Vec::new(),
            object,
        };
        if let Some(key) = written.keys().next() {
            policy.reject(&format!("unknown key `{}`", sanitize_for_message(key)));
        }
        // As in the file, an empty `allow` must not admit all consumers.
        if let Some(key) = find_null(&policy.object.spec.settings) {
            policy.reject(&format!(
                "`{}` has no value; set one, or remove the key",
                sanitize_for_message(key)
            ));
        }
        if let Err(problem) = policy.resolve_auth_service(backends) {
            policy.settings.remove("external_auth");
            policy.reject(&format!("external_auth.upstream: {problem}"));
        }
        policy
    }

    pub(super) fn key(&self) -> ObjectKey {
        (Kind::RoutePolicy, self.object.name.clone())
    }

    /// Whether the policy requires authentication, or closes its targets.
    pub(super) fn rejects_anonymous_requests(&self) -> bool {
        let mut checks = AUTH_KEYS.iter().filter_map(|key| self.settings.get(key));
        !self.errors.is_empty() || !checks.all(is_off)
    }

    fn reject(&mut self, problem: &str) {
        self.errors
            .push(format!("{problem} (requests are rejected with 503)"));
    }

    /// Replaces the `SERVICE:PORT` in `external_auth.upstream` with the name of its upstream.
    fn resolve_auth_service(&mut self, backends: BackendResolver<'_>) -> Result<(), String> {
        let Some(section) = self
            .settings
            .get_mut("external_auth")
            .filter(|section| !is_off(section))
        else {
            return Ok(());
        };
        let reference = text_at(section, "upstream")
            .and_then(|text| text.split_once(':'))
            .filter(|(name, _)| is_alphanumeric_or(name, "-"))
            .and_then(|(name, port)| Some(BackendRef::for_service(name, Some(port.parse().ok()?))))
            .ok_or(
                "expected a Service in the policy's namespace and its port number, such as `login:8080`",
            )?;
        let upstream = backends
            .resolve_upstream(&reference, (Kind::RoutePolicy, &self.object.name.namespace))
            .map_err(|problem| problem.message)?;
        section.set("upstream", upstream.name());
        self.auth_service = Some(upstream);
        Ok(())
    }
}

/// Returns the Ingresses on which a policy requires authentication.
pub(crate) fn protected_ingresses(objects: &Objects) -> BTreeSet<ObjectKey> {
    let mut protected = BTreeSet::new();
    for policy in objects.parse_each::<RoutePolicySpec>(Kind::RoutePolicy, &mut Vec::new()) {
        let settings = settings_of(&policy);
        if !AUTH_KEYS.iter().filter_map(|key| settings.get(key)).all(is_off) {
            let targets = policy
                .spec
                .target_refs
                .iter()
                .filter_map(|target| target_key(target, policy.name));
            protected.extend(targets.filter(|(kind, _)| *kind == Kind::Ingress));
        }
    }
    protected
}

fn settings_of(policy: &ParsedObject<'_, RoutePolicySpec>) -> Item {
    route_from_object(
        &origin(Kind::RoutePolicy, policy.name),
        &policy.spec.settings.clone().into(),
    )
}

/// Returns the first key without a value, at any depth.
fn find_null(fields: &serde_json::Map<String, Value>) -> Option<&str> {
    fields.iter().find_map(|(key, value)| match value {
        Value::Null => Some(key.as_str()),
        _ => find_null(value.as_object()?),
    })
}

/// Validates each setting with the reader of the configuration file.
fn remove_invalid_settings(policies: &mut [Policy<'_>]) {
    let mut owners = Vec::new();
    let mut routes = Vec::new();
    for (index, policy) in policies.iter().enumerate() {
        for (key, setting) in &policy.settings {
            owners.push((index, *key));
            routes.push(dry_run_route(key, setting.clone()));
        }
    }
    for ((index, key), error) in owners.into_iter().zip(dry_run::find_route_errors(&routes)) {
        if let Some(error) = error {
            policies[index].settings.remove(key);
            policies[index].reject(&error);
        }
    }
}

/// Returns a route with only this setting. Its upstreams are Services, which are resolved separately.
fn dry_run_route(key: &str, mut setting: Item) -> Item {
    if setting.get("upstream").is_some() {
        setting.set("upstream", STUB_UPSTREAM);
    }
    if let Some(written) = setting.get("models") {
        let mut models = written.clone();
        written.keys().for_each(|model| models.set(model, STUB_UPSTREAM));
        setting.put("models", models);
    }
    let mut route = section_of(setting.origin(), &[("upstream", &STUB_UPSTREAM)]);
    route.put(key, setting);
    route
}
