//! Collects the services, routes, upstreams, consumers and plugins of a Kong file, nested or top-level, and finds the plugins
//! of a route.

use std::collections::HashMap;

use weir_config::{KeyPath, Node, sanitize_for_message};

use super::plugin::{Plugin, Scope, report_execution_fields};
use super::plugin_kinds::{AUTH_PLUGINS, PluginSupport, classify_support, may_deny};
use super::schema::{
    CONSUMER_KEYS, GROUP_KEYS, LEGACY_FORMAT_VERSIONS, ROUTE_KEYS, SERVICE_KEYS, TARGET_KEYS,
    UNSUPPORTED_TOP_LEVEL_KEYS, UPSTREAM_KEYS, check_version,
};
use crate::input::{Defaults, Diagnostics, Record};

/// Pairs each `-advanced` plugin with the basic plugin whose configuration it extends.
const ADVANCED_TO_BASIC_PLUGINS: [(&str, &str); 2] = [
    ("request-transformer-advanced", "request-transformer"),
    ("response-transformer-advanced", "response-transformer"),
];

/// The key of WebAssembly filter chains, at the top level and in services and routes.
const FILTER_CHAINS: &str = "filter_chains";

/// Selects the field of a [`Scope`] for one kind of entity.
type ScopeFieldAccessor = fn(&mut Scope) -> &mut Option<usize>;

/// The entities of a Kong file, with their references resolved.
pub(crate) struct Model<'a> {
    /// Whether a path with special characters is a regular expression even without a leading `~` (Kong before 3.0).
    pub(crate) has_unprefixed_regex_paths: bool,
    /// Whether Kong exported the file, so that its passwords are hashed.
    pub(crate) has_hashed_passwords: bool,
    pub(crate) services: Vec<Entity<'a>>,
    pub(crate) routes: Vec<Route<'a>>,
    pub(crate) upstreams: Vec<Entity<'a>>,
    pub(crate) targets: Vec<Target<'a>>,
    pub(crate) consumers: Vec<Entity<'a>>,
    pub(crate) groups: Vec<Entity<'a>>,
    /// The top-level API keys (`keyauth_credentials`), which are not nested in a consumer.
    pub(crate) api_keys: Vec<Record<'a>>,
    /// The top-level passwords (`basicauth_credentials`).
    pub(crate) passwords: Vec<Record<'a>>,
    /// The top-level JWT issuers (`jwt_secrets`).
    pub(crate) jwt_issuers: Vec<Record<'a>>,
    /// The top-level group assignments for the `acl` plugin.
    pub(crate) acls: Vec<Record<'a>>,
    /// The consumer group memberships, as Kong exports them.
    pub(crate) group_memberships: Vec<Record<'a>>,
    pub(crate) plugins: Vec<Plugin<'a>>,
    /// The indexes of the plugins that are not scoped to consumers, by their route and service.
    plugins_by_scope: HashMap<(Option<usize>, Option<usize>), Vec<usize>>,
    /// Whether any plugin authenticates clients.
    pub(crate) has_authentication: bool,
}

/// A Kong entity that can be referenced by name or ID.
pub(crate) struct Entity<'a> {
    pub(crate) name: &'a str,
    id: Option<&'a str>,
    pub(crate) record: Record<'a>,
}

/// A Kong route and the index of its service.
pub(crate) struct Route<'a> {
    pub(crate) entity: Entity<'a>,
    pub(crate) service: Option<usize>,
}

/// A Kong target (a server) and the index of its upstream.
pub(crate) struct Target<'a> {
    pub(crate) record: Record<'a>,
    pub(crate) upstream: Option<usize>,
}

impl<'a> Entity<'a> {
    /// Creates an entity from a record whose known keys are `fields`. Its name is the first of `names` that is set, or else its
    /// ID.
    fn new(record: Record<'a>, fields: &[&'static str], names: &[&'static str]) -> Self {
        record.ignore_fields(fields);
        let id = record.text("id");
        let name = names.iter().find_map(|key| record.text(key));
        Self {
            // Trailing spaces are invisible, and header values cannot have them.
            name: name.or(id).unwrap_or_default().trim(),
            id,
            record,
        }
    }

    fn with_defaults(self, defaults: &Defaults<'a>) -> Self {
        Self {
            record: self.record.with_defaults(defaults),
            ..self
        }
    }

    /// Whether `reference` is the entity's name or ID.
    pub(crate) fn matches(&self, reference: &str) -> bool {
        self.name == reference.trim() || self.id == Some(reference)
    }
}

impl<'a> Model<'a> {
    /// Reads all entities from the document `root`.
    pub(crate) fn read(root: &'a Node, notes: &'a Diagnostics) -> Self {
        let root = Record::new(root, KeyPath::default(), notes);
        let version = root.text("_format_version");
        check_version(&root, version);
        let named = |key, fields: &[&'static str], names: &[&'static str]| -> Vec<Entity<'a>> {
            let records = root.records(key).into_iter();
            records.map(|record| Entity::new(record, fields, names)).collect()
        };
        // decK's defaults take precedence over Kong's.
        let defaults = root.read_record("_info").read_record("defaults");
        let [of_services, of_routes, of_upstreams, of_targets] =
            ["service", "route", "upstream", "target"].map(|key| defaults.read_record(key).to_defaults());
        defaults.reject_unknown_fields();
        let with = |entities: Vec<Entity<'a>>, defaults: &Defaults<'a>| -> Vec<Entity<'a>> {
            let entities = entities.into_iter();
            entities.map(|entity| entity.with_defaults(defaults)).collect()
        };
        let mut model = Self {
            has_unprefixed_regex_paths: version
                .is_some_and(|version| LEGACY_FORMAT_VERSIONS.contains(&version)),
            has_hashed_passwords: !root.read_flag("_transform", true),
            services: with(named("services", &SERVICE_KEYS, &["name"]), &of_services),
            routes: Vec::new(),
            upstreams: with(named("upstreams", &UPSTREAM_KEYS, &["name"]), &of_upstreams),
            targets: Vec::new(),
            consumers: named("consumers", &CONSUMER_KEYS, &["username", "custom_id"]),
            groups: named("consumer_groups", &GROUP_KEYS, &["name"]),
            api_keys: root.records("keyauth_credentials"),
            passwords: root.records("basicauth_credentials"),
            jwt_issuers: root.records("jwt_secrets"),
            acls: root.records("acls"),
            group_memberships: root.records("consumer_group_consumers"),
            plugins: Vec::new(),
            plugins_by_scope: HashMap::new(),
            has_authentication: false,
        };
        model.read_routes(&root, &of_routes);
        model.read_targets(&root, &of_targets);
        model.read_plugins(&root);
        root.warn_unsupported(&UNSUPPORTED_TOP_LEVEL_KEYS);
        root.ignore_yaml_anchors();
        root.reject_unknown_fields();
        let routes = model.routes.iter().map(|route| &route.entity);
        let others = [&model.services, &model.upstreams, &model.consumers, &model.groups];
        let entities = others.into_iter().flatten().chain(routes);
        entities.for_each(|entity| entity.record.reject_unknown_fields());
        for target in &model.targets {
            target.record.reject_unknown_fields();
        }
        model
    }

    fn read_routes(&mut self, root: &Record<'a>, defaults: &Defaults<'a>) {
        for service in 0..self.services.len() {
            for record in self.services[service].record.records("routes") {
                let entity = Entity::new(record, &ROUTE_KEYS, &["name"]).with_defaults(defaults);
                let service = Some(service);
                self.routes.push(Route { entity, service });
            }
        }
        for record in root.records("routes") {
            let service = resolve_entity_index(&self.services, &record, "service");
            let entity = Entity::new(record, &ROUTE_KEYS, &["name"]).with_defaults(defaults);
            self.routes.push(Route { entity, service });
        }
    }

    fn read_targets(&mut self, root: &Record<'a>, defaults: &Defaults<'a>) {
        for (index, upstream) in self.upstreams.iter().enumerate() {
            for record in upstream.record.records("targets") {
                record.ignore_fields(&TARGET_KEYS);
                let (record, upstream) = (record.with_defaults(defaults), Some(index));
                self.targets.push(Target { record, upstream });
            }
        }
        for record in root.records("targets") {
            record.ignore_fields(&TARGET_KEYS);
            let upstream = resolve_entity_index(&self.upstreams, &record, "upstream");
            let record = record.with_defaults(defaults);
            self.targets.push(Target { record, upstream });
        }
    }

    fn read_plugins(&mut self, root: &Record<'a>) {
        let mut plugins = Vec::new();
        let shared = root.read_record("_plugin_configs").to_defaults();
        let mut add = |record: &Record<'a>, key: &'static str, scope: Scope| {
            let found = record.records(key).into_iter();
            plugins.extend(found.filter_map(|record| match key {
                FILTER_CHAINS => self.read_filter_chain(&record, scope),
                _ => self.read_plugin(&record, scope, &shared),
            }));
        };
        add(root, "plugins", Scope::default());
        add(root, FILTER_CHAINS, Scope::default());
        let routes = self.routes.iter().map(|route| &route.entity);
        let owners: [(Vec<&Entity<'a>>, ScopeFieldAccessor); 4] = [
            (self.services.iter().collect(), |scope| &mut scope.service),
            (routes.collect(), |scope| &mut scope.route),
            (self.consumers.iter().collect(), |scope| &mut scope.consumer),
            (self.groups.iter().collect(), |scope| &mut scope.group),
        ];
        for (entities, field) in owners {
            for (position, entity) in entities.into_iter().enumerate() {
                let mut scope = Scope::default();
                *field(&mut scope) = Some(position);
                add(&entity.record, "plugins", scope);
                if !scope.is_consumer_scoped() {
                    add(&entity.record, FILTER_CHAINS, scope);
                }
            }
        }
        // Kong exports the limits of consumer groups under this key.
        add(root, "consumer_group_plugins", Scope::default());
        for (advanced, plain) in ADVANCED_TO_BASIC_PLUGINS {
            // Treat the advanced plugin as the basic one only if the file has no basic one, because Kong runs both if both
            // apply to a request.
            if !plugins.iter().any(|plugin| plugin.kind == plain) {
                let advanced = plugins.iter_mut().filter(|plugin| plugin.kind == advanced);
                advanced.for_each(|plugin| plugin.kind = plain);
            }
        }
        for (index, Plugin { kind, scope, .. }) in plugins.iter().enumerate() {
            self.has_authentication |= AUTH_PLUGINS.contains(kind);
            if !scope.is_consumer_scoped() {
                let key = (scope.route, scope.service);
                self.plugins_by_scope.entry(key).or_default().push(index);
            }
        }
        self.plugins = plugins;
    }

    /// Returns the scope `parent`, narrowed by the entities that `record` references.
    fn read_scope(&self, record: &Record<'a>, parent: Scope) -> Scope {
        let routes = self.routes.iter().map(|route| &route.entity);
        let resolve = |entities: &[Entity<'a>], key| resolve_entity_index(entities, record, key);
        Scope {
            service: parent.service.or(resolve(&self.services, "service")),
            route: parent.route.or(resolve_entity_index(routes, record, "route")),
            consumer: parent.consumer.or(resolve(&self.consumers, "consumer")),
            group: parent.group.or(resolve(&self.groups, "consumer_group")),
        }
    }

    /// Reads a chain of WebAssembly filters as an unknown plugin, because it may control access. Returns `None` if no filter runs.
    fn read_filter_chain(&self, record: &Record<'a>, parent: Scope) -> Option<Plugin<'a>> {
        let scope = self.read_scope(record, parent);
        let filters = record.records("filters");
        let has_filter = filters.iter().any(|filter| filter.read_flag("enabled", true));
        (has_filter && record.read_flag("enabled", true)).then(|| Plugin {
            kind: FILTER_CHAINS,
            location: record.location.clone(),
            config: record.read_record("config"),
            scope,
            is_conditional: false,
        })
    }

    /// Reads a plugin that is nested in the scope `parent`. Returns `None` if it is disabled or has no name.
    fn read_plugin(&self, record: &Record<'a>, parent: Scope, shared: &Defaults<'a>) -> Option<Plugin<'a>> {
        let Some(kind) = record.text("name") else {
            let problem = "the plugin has no name";
            record.diagnostics.error(&record.location, problem, "set `name`");
            return None;
        };
        let scope = self.read_scope(record, parent);
        // In a converted plugin, `partials` holds only Redis settings. The other fields are read below, if they matter.
        record.ignore_fields(&[
            "partials",
            "protocols",
            "run_on",
            "ordering",
            "condition",
            "expressions",
        ]);
        let is_enabled = record.read_flag("enabled", true);
        let mut config = record.read_record("config");
        if let Some(name) = record.text("_config") {
            match shared.child(name) {
                Some(defaults) => config = config.with_defaults(&defaults),
                None => {
                    let shown_name = sanitize_for_message(name);
                    let problem = format!("`{shown_name}` is not defined in `_plugin_configs`");
                    record.report_error("_config", problem, "define it, or correct the name");
                }
            }
        }
        record.reject_unknown_fields();
        let plugin = is_enabled.then_some(Plugin {
            kind,
            location: record.location.clone(),
            config,
            scope,
            is_conditional: !record.scalars("condition").is_empty(),
        })?;
        if !matches!(classify_support(&plugin), PluginSupport::UnconvertedObservability) {
            report_execution_fields(record);
        }
        Some(plugin)
    }

    /// Returns the most specific plugin of `kind` for the route with index `route`: the route's, else its service's, else the
    /// global one. Ignores plugins that are scoped to consumers.
    pub(crate) fn plugin_for(&self, kind: &str, route: usize) -> Option<&Plugin<'a>> {
        let found = self.route_plugins(route).filter(|plugin| plugin.kind == kind);
        found.max_by_key(|plugin| (plugin.scope.route.is_some(), plugin.scope.service.is_some()))
    }

    /// Returns all plugins that apply to the route with index `route`, except those scoped to consumers.
    pub(crate) fn route_plugins(&self, route: usize) -> impl Iterator<Item = &Plugin<'a>> {
        let service = self.routes[route].service;
        let scopes = [
            (None, None),
            (None, service),
            (Some(route), None),
            (Some(route), service),
        ];
        let found = scopes.iter().filter_map(|scope| self.plugins_by_scope.get(scope));
        let mut indexes: Vec<usize> = found.flatten().copied().collect();
        indexes.sort_unstable();
        // For a route without a service, the scopes above contain duplicates.
        indexes.dedup();
        indexes.into_iter().map(|index| &self.plugins[index])
    }

    /// Returns a plugin that may deny access to the route with index `route`.
    pub(crate) fn access_control_plugin(&self, route: usize) -> Option<&Plugin<'a>> {
        self.route_plugins(route).find(|plugin| may_deny(plugin))
    }
}

/// Returns the index of the entity that the field `key` of `record` references. Reports an unknown reference.
pub(super) fn resolve_entity_index<'e, 'a: 'e>(
    entities: impl IntoIterator<Item = &'e Entity<'a>>,
    record: &Record<'_>,
    key: &'static str,
) -> Option<usize> {
    let reference = record.read_reference(key)?;
    let found = entities.into_iter().position(|entity| entity.matches(reference));
    if found.is_none() {
        let kind = key.replace('_', " ");
        let problem = format!("unknown {kind} `{}`", sanitize_for_message(reference));
        let remedy = "correct the name or add the entity, and merge partial files first";
        record.report_error(key, problem, remedy);
    }
    found
}
