//! What Kong's file is about: services, routes, upstreams, consumers and plugins, wherever in the file they stand, and
//! which plugin holds for a route.

use std::collections::HashMap;

use crate::input::record::{Defaults, Notes, Record};
use crate::plugins::authentication;
use crate::plugins::route_options::may_bar;
use weir_settings::config::{At, KeyPath, Node, shown};

/// Versions of the format whose paths are regular expressions without a mark (Kong before 3.0).
const UNMARKED_PATTERNS: [&str; 2] = ["1.1", "2.1"];
const VERSIONS: [&str; 3] = ["1.1", "2.1", "3.0"];

/// The fields that Kong 3.9 knows of each kind of record, whether or not Weir reads them.
const OF_SERVICES: [&str; 18] = [
    "ca_certificates",
    "client_certificate",
    "connect_timeout",
    "enabled",
    "host",
    "name",
    "path",
    "plugins",
    "port",
    "protocol",
    "read_timeout",
    "retries",
    "routes",
    "tls_sans",
    "tls_verify",
    "tls_verify_depth",
    "url",
    "write_timeout",
];
const OF_ROUTES: [&str; 20] = [
    "destinations",
    "expression",
    "headers",
    "hosts",
    "https_redirect_status_code",
    "methods",
    "name",
    "path_handling",
    "paths",
    "plugins",
    "preserve_host",
    "priority",
    "protocols",
    "regex_priority",
    "request_buffering",
    "response_buffering",
    "service",
    "snis",
    "sources",
    "strip_path",
];
const OF_UPSTREAMS: [&str; 18] = [
    "algorithm",
    "client_certificate",
    "hash_fallback",
    "hash_fallback_header",
    "hash_fallback_query_arg",
    "hash_fallback_uri_capture",
    "hash_on",
    "hash_on_cookie",
    "hash_on_cookie_path",
    "hash_on_header",
    "hash_on_query_arg",
    "hash_on_uri_capture",
    "healthchecks",
    "host_header",
    "name",
    "slots",
    "targets",
    "use_srv_name",
];
const OF_CONSUMERS: [&str; 12] = [
    "acls",
    "basicauth_credentials",
    "custom_id",
    "groups",
    "hmacauth_credentials",
    "jwt_secrets",
    "keyauth_credentials",
    "keyauth_enc_credentials",
    "mtls_auth_credentials",
    "oauth2_credentials",
    "plugins",
    "username",
];
const OF_GROUPS: [&str; 3] = ["consumers", "name", "plugins"];
const OF_TARGETS: [&str; 4] = ["name", "target", "upstream", "weight"];

/// What a file may have beside the rest. Of credentials, those that they are for are refused.
const WITHOUT_EQUIVALENT: [&str; 22] = [
    "acme_storage",
    "ca_certificates",
    "certificates",
    "custom_entities",
    "degraphql_routes",
    "filter_chains",
    "graphql_ratelimiting_cost_decorations",
    "hmacauth_credentials",
    "key_sets",
    "keyauth_enc_credentials",
    "keys",
    "licenses",
    "mtls_auth_credentials",
    "oauth2_authorization_codes",
    "oauth2_credentials",
    "oauth2_tokens",
    "partials",
    "rbac_roles",
    "service_packages",
    "snis",
    "vaults",
    "workspaces",
];

/// Plugins that say what others do in the same words, and more.
const ADVANCED: [(&str, &str); 2] = [
    ("request-transformer-advanced", "request-transformer"),
    ("response-transformer-advanced", "response-transformer"),
];

/// The whole file.
pub(crate) struct Model<'a> {
    /// Whether a path is a regular expression when it has other characters than a plain one.
    pub(crate) has_unmarked_patterns: bool,
    /// Whether Kong has written the file, with passwords as it keeps them.
    pub(crate) has_hashed_passwords: bool,
    pub(crate) services: Vec<Entity<'a>>,
    pub(crate) routes: Vec<Route<'a>>,
    pub(crate) upstreams: Vec<Entity<'a>>,
    pub(crate) targets: Vec<Target<'a>>,
    pub(crate) consumers: Vec<Entity<'a>>,
    pub(crate) groups: Vec<Entity<'a>>,
    /// Keys that stand beside their consumer.
    pub(crate) keys: Vec<Record<'a>>,
    /// Passwords that stand beside their consumer.
    pub(crate) passwords: Vec<Record<'a>>,
    /// Issuers of tokens that stand beside their consumer.
    pub(crate) issuers: Vec<Record<'a>>,
    /// Groups of the plugin `acl` that stand beside their consumer.
    pub(crate) acls: Vec<Record<'a>>,
    /// Which consumer is in which group, as Kong exports it.
    pub(crate) memberships: Vec<Record<'a>>,
    pub(crate) plugins: Vec<Plugin<'a>>,
    /// The indexes of the plugins that are not scoped to consumers, by their route and service.
    by_scope: HashMap<(Option<usize>, Option<usize>), Vec<usize>>,
    /// Whether any plugin authenticates clients.
    pub(crate) has_authentication: bool,
}

/// Something that others refer to by its name or its id.
pub(crate) struct Entity<'a> {
    pub(crate) name: &'a str,
    id: Option<&'a str>,
    pub(crate) record: Record<'a>,
}

/// A route, and the place of its service among all.
pub(crate) struct Route<'a> {
    pub(crate) entity: Entity<'a>,
    pub(crate) service: Option<usize>,
}

/// A server, and the place of its upstream among all.
pub(crate) struct Target<'a> {
    pub(crate) record: Record<'a>,
    pub(crate) upstream: Option<usize>,
}

/// A plugin, and the places of what it is for.
pub(crate) struct Plugin<'a> {
    pub(crate) kind: &'a str,
    pub(crate) at: At,
    pub(crate) config: Record<'a>,
    pub(crate) scope: Scope,
}

/// What a plugin is for; for everything that is not named.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    pub(crate) service: Option<usize>,
    pub(crate) route: Option<usize>,
    pub(crate) consumer: Option<usize>,
    pub(crate) group: Option<usize>,
}

impl Scope {
    /// It is for some consumers only.
    pub(crate) fn is_of_consumers(self) -> bool {
        self.consumer.is_some() || self.group.is_some()
    }

    /// The consumers that it is for; the same for all that are for everybody.
    pub(crate) fn audience(self) -> (Option<usize>, Option<usize>) {
        (self.consumer, self.group)
    }

    /// How early Kong takes it, of several plugins of a kind that are for a request.
    pub(crate) fn precedence(self) -> u8 {
        let has = |place: Option<usize>| place.is_some();
        match (
            has(self.consumer),
            has(self.group),
            has(self.route),
            has(self.service),
        ) {
            (true, _, true, true) => 12,
            (_, true, true, true) => 11,
            (true, _, true, _) => 10,
            (true, _, _, true) => 9,
            (_, true, true, _) => 8,
            (_, true, _, true) => 7,
            (_, _, true, true) => 6,
            (true, ..) => 5,
            (_, true, ..) => 4,
            (_, _, true, _) => 3,
            (_, _, _, true) => 2,
            _ => 1,
        }
    }

    /// For all requests.
    pub(crate) fn is_global(self) -> bool {
        self == Self::default()
    }
}

impl<'a> Entity<'a> {
    /// A record with these `fields`, and no others.
    fn new(record: Record<'a>, fields: &[&'static str], names: &[&'static str]) -> Self {
        record.pass_over(fields);
        let id = record.text("id");
        let name = names.iter().find_map(|key| record.text(key));
        Self {
            // Nobody sees a space at its end, and no header field can have one.
            name: name.or(id).unwrap_or_default().trim(),
            id,
            record,
        }
    }

    fn with(self, defaults: &Defaults<'a>) -> Self {
        Self {
            record: self.record.with(defaults),
            ..self
        }
    }

    /// Whether `reference` is its name or its id.
    pub(crate) fn is(&self, reference: &str) -> bool {
        self.name == reference.trim() || self.id == Some(reference)
    }
}

impl<'a> Model<'a> {
    /// Reads what `root` holds.
    pub(crate) fn read(root: &'a Node, notes: &'a Notes) -> Self {
        let root = Record::open(root, KeyPath::default(), notes);
        let version = root.text("_format_version");
        check_version(&root, version, notes);
        let named = |key, fields: &[&'static str], names: &[&'static str]| -> Vec<Entity<'a>> {
            let records = root.records(key).into_iter();
            records.map(|record| Entity::new(record, fields, names)).collect()
        };
        // What decK puts before Kong's own defaults.
        let defaults = root.record("_info").record("defaults");
        let [of_services, of_routes, of_upstreams, of_targets] =
            ["service", "route", "upstream", "target"].map(|key| defaults.record(key).to_defaults());
        defaults.finish();
        let with = |entities: Vec<Entity<'a>>, defaults: &Defaults<'a>| -> Vec<Entity<'a>> {
            let entities = entities.into_iter();
            entities.map(|entity| entity.with(defaults)).collect()
        };
        let mut model = Self {
            has_unmarked_patterns: version.is_some_and(|version| UNMARKED_PATTERNS.contains(&version)),
            has_hashed_passwords: !root.flag("_transform", true),
            services: with(named("services", &OF_SERVICES, &["name"]), &of_services),
            routes: Vec::new(),
            upstreams: with(named("upstreams", &OF_UPSTREAMS, &["name"]), &of_upstreams),
            targets: Vec::new(),
            consumers: named("consumers", &OF_CONSUMERS, &["username", "custom_id"]),
            groups: named("consumer_groups", &OF_GROUPS, &["name"]),
            keys: root.records("keyauth_credentials"),
            passwords: root.records("basicauth_credentials"),
            issuers: root.records("jwt_secrets"),
            acls: root.records("acls"),
            memberships: root.records("consumer_group_consumers"),
            plugins: Vec::new(),
            by_scope: HashMap::new(),
            has_authentication: false,
        };
        model.read_routes(&root, &of_routes, notes);
        model.read_targets(&root, &of_targets, notes);
        model.read_plugins(&root, notes);
        root.lacks(&WITHOUT_EQUIVALENT);
        root.pass_over_anchors();
        root.finish();
        let routes = model.routes.iter().map(|route| &route.entity);
        let others = [&model.services, &model.upstreams, &model.consumers, &model.groups];
        let entities = others.into_iter().flatten().chain(routes);
        entities.for_each(|entity| entity.record.finish());
        model.targets.iter().for_each(|target| target.record.finish());
        model
    }

    fn read_routes(&mut self, root: &Record<'a>, defaults: &Defaults<'a>, notes: &Notes) {
        for service in 0..self.services.len() {
            for record in self.services[service].record.records("routes") {
                let entity = Entity::new(record, &OF_ROUTES, &["name"]).with(defaults);
                let service = Some(service);
                self.routes.push(Route { entity, service });
            }
        }
        for record in root.records("routes") {
            let service = place(&self.services, &record, "service", notes);
            let entity = Entity::new(record, &OF_ROUTES, &["name"]).with(defaults);
            self.routes.push(Route { entity, service });
        }
    }

    fn read_targets(&mut self, root: &Record<'a>, defaults: &Defaults<'a>, notes: &Notes) {
        for (at, upstream) in self.upstreams.iter().enumerate() {
            for record in upstream.record.records("targets") {
                record.pass_over(&OF_TARGETS);
                self.targets.push(Target {
                    record: record.with(defaults),
                    upstream: Some(at),
                });
            }
        }
        for record in root.records("targets") {
            record.pass_over(&OF_TARGETS);
            self.targets.push(Target {
                upstream: place(&self.upstreams, &record, "upstream", notes),
                record: record.with(defaults),
            });
        }
    }

    fn read_plugins(&mut self, root: &Record<'a>, notes: &Notes) {
        let mut plugins = Vec::new();
        let scope = Scope::default();
        let shared = root.record("_plugin_configs");
        let mut add = |record: &Record<'a>, scope: Scope| {
            let found = record.records("plugins").into_iter();
            plugins.extend(found.filter_map(|record| self.plugin(record, scope, &shared, notes)));
        };
        add(root, scope);
        for (at, service) in self.services.iter().enumerate() {
            let service_scope = Scope {
                service: Some(at),
                ..scope
            };
            add(&service.record, service_scope);
        }
        for (at, route) in self.routes.iter().enumerate() {
            add(
                &route.entity.record,
                Scope {
                    route: Some(at),
                    ..scope
                },
            );
        }
        for (at, consumer) in self.consumers.iter().enumerate() {
            add(
                &consumer.record,
                Scope {
                    consumer: Some(at),
                    ..scope
                },
            );
        }
        for (at, group) in self.groups.iter().enumerate() {
            add(
                &group.record,
                Scope {
                    group: Some(at),
                    ..scope
                },
            );
        }
        // As Kong exports the limits of groups.
        let of_groups = root.records("consumer_group_plugins").into_iter();
        plugins.extend(of_groups.filter_map(|record| self.plugin(record, scope, &shared, notes)));
        for (advanced, plain) in ADVANCED {
            // Kong makes the changes of both where a request has both.
            if !plugins.iter().any(|plugin| plugin.kind == plain) {
                let advanced = plugins.iter_mut().filter(|plugin| plugin.kind == advanced);
                advanced.for_each(|plugin| plugin.kind = plain);
            }
        }
        for (index, Plugin { kind, scope, .. }) in plugins.iter().enumerate() {
            self.has_authentication |= authentication::KINDS.contains(kind);
            if !scope.is_of_consumers() {
                self.by_scope
                    .entry((scope.route, scope.service))
                    .or_default()
                    .push(index);
            }
        }
        self.plugins = plugins;
    }

    /// `None` for one that is not in force.
    fn plugin(
        &self,
        record: Record<'a>,
        within: Scope,
        shared: &Record<'a>,
        notes: &Notes,
    ) -> Option<Plugin<'a>> {
        let Some(kind) = record.text("name") else {
            notes.wrong(&record.at, "the plugin has no name", "set `name`");
            return None;
        };
        let route = self.routes.iter().map(|route| &route.entity);
        let scope = Scope {
            service: within
                .service
                .or(place(&self.services, &record, "service", notes)),
            route: within.route.or(place(route, &record, "route", notes)),
            consumer: within
                .consumer
                .or(place(&self.consumers, &record, "consumer", notes)),
            group: within
                .group
                .or(place(&self.groups, &record, "consumer_group", notes)),
        };
        record.pass_over(&["protocols", "run_on", "ordering", "partials", "condition"]);
        let is_in_force = record.flag("enabled", true);
        let mut config = record.record("config");
        if let Some(name) = record.text("_config") {
            match shared.shared(name) {
                Some(defaults) => config = config.with(&defaults),
                None => {
                    let problem = format!("`{}` is not defined in `_plugin_configs`", shown(name));
                    notes.wrong(
                        &record.at_of("_config"),
                        problem,
                        "define it, or correct the name",
                    );
                }
            }
        }
        record.finish();
        is_in_force.then_some(Plugin {
            kind,
            at: record.at,
            config,
            scope,
        })
    }

    /// The plugin of `kind` that is for no consumer in particular, and holds for the route at `route`: the one of the
    /// route, else that of its service, else that for all.
    pub(crate) fn plugin_of(&self, kind: &str, route: usize) -> Option<&Plugin<'a>> {
        let found = self.plugins_at(route).filter(|plugin| plugin.kind == kind);
        found.max_by_key(|plugin| (plugin.scope.route.is_some(), plugin.scope.service.is_some()))
    }

    /// All plugins that are for no consumer in particular, and for requests of the route at `route`.
    pub(crate) fn plugins_at(&self, route: usize) -> impl Iterator<Item = &Plugin<'a>> {
        let service = self.routes[route].service;
        let scopes = [
            (None, None),
            (None, service),
            (Some(route), None),
            (Some(route), service),
        ];
        let found = scopes.iter().filter_map(|scope| self.by_scope.get(scope));
        let mut indexes: Vec<usize> = found.flatten().copied().collect();
        indexes.sort_unstable();
        // Without a service, the scopes coincide.
        indexes.dedup();
        indexes.into_iter().map(|index| &self.plugins[index])
    }

    /// A plugin that may keep callers out of the route at `route`.
    pub(crate) fn barrier_of(&self, route: usize) -> Option<&Plugin<'a>> {
        self.plugins_at(route).find(|plugin| may_bar(plugin))
    }
}

fn check_version(root: &Record<'_>, version: Option<&str>, notes: &Notes) {
    let at = root.at_of("_format_version");
    let Some(version) = version else {
        let remedy = "use the output of `deck gateway dump` or `kong config db_export`";
        notes.wrong(
            &at,
            "missing, so the file is not a Kong declarative configuration",
            remedy,
        );
        return;
    };
    if !VERSIONS.contains(&version) {
        let problem = format!("unsupported format version `{}`", shown(version));
        notes.wrong(&at, problem, format!("use one of {}", VERSIONS.join(", ")));
    }
}

/// The place among `entities` of what `key` refers to.
fn place<'e, 'a: 'e>(
    entities: impl IntoIterator<Item = &'e Entity<'a>>,
    record: &Record<'_>,
    key: &'static str,
    notes: &Notes,
) -> Option<usize> {
    let reference = record.reference(key)?;
    let found = entities.into_iter().position(|entity| entity.is(reference));
    if found.is_none() {
        let problem = format!("unknown {} `{}`", key.replace('_', " "), shown(reference));
        let remedy = "correct the name or add the entity, and merge partial files first";
        notes.wrong(&record.at_of(key), problem, remedy);
    }
    found
}
