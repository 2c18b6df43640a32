//! The parts of a conversion put together: upstreams, rules, and routes with what plugins say of them.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use super::unsupported::{Closure, opener};
use crate::Policies;
use crate::consumers::credentials::consumers;
use crate::consumers::groups;
use crate::input::record::Notes;
use crate::model::entities::{Model, Plugin, Scope};
use crate::model::lua;
use crate::names::Names;
use crate::plugins::authentication::{auth, deciding};
use crate::plugins::rate_limiting::Rule;
use crate::plugins::route_options::{Part, may_bar, part};
use crate::plugins::transformers::path_template;
use crate::plugins::{authentication, rate_limiting, route_options, transformers};
use crate::routes::draft::{Draft, Way, drafts, stripping};
use crate::summary::Outline;
use crate::upstreams::services::{Service, services};
use weir_settings::config::{At, Origin};
use weir_settings::document::Item;

/// The requests that have a limit: of which consumers, and for which draft.
type Taken<'s> = HashSet<((Option<usize>, Option<usize>), &'s str)>;

/// What the parts share.
pub(crate) struct Converter<'m, 'a> {
    pub(crate) model: &'m Model<'a>,
    pub(crate) notes: &'m Notes,
    names: Names,
    /// In the order of the model.
    services: Vec<Service>,
    drafts: Vec<Draft>,
}

/// Adds what `plugins` limit of `drafts` to `taken`; `false` if that was all there. They are for the same consumers.
fn add<'s>(taken: &mut Taken<'s>, plugins: &[&Plugin<'_>], drafts: &[&'s Draft]) -> bool {
    let everybody = Scope::default().audience();
    let audience = plugins
        .first()
        .map_or(everybody, |plugin| plugin.scope.audience());
    let is_taken = |draft: &&Draft| {
        [everybody, audience]
            .iter()
            .any(|of| taken.contains(&(*of, &*draft.name)))
    };
    let has_new = !drafts.iter().all(is_taken);
    taken.extend(drafts.iter().map(|draft| (audience, &*draft.name)));
    has_new
}

impl<'m, 'a> Converter<'m, 'a> {
    pub(crate) fn new(model: &'m Model<'a>, notes: &'m Notes) -> Self {
        let mut names = Names::default();
        let services = services(model, &mut names, notes);
        let mut drafts = drafts(model, &mut names, notes);
        drafts.retain(|draft| {
            let service = model.routes[draft.route].service;
            !service.is_some_and(|service| matches!(services[service], Service::Disabled))
        });
        Self {
            model,
            notes,
            names,
            services,
            drafts,
        }
    }

    /// Each of Kong's routes that Weir takes over, with what says something of it.
    pub(crate) fn outlines(&self) -> Vec<Outline> {
        let mut outlines: Vec<Outline> = Vec::new();
        let mut by_route = HashMap::new();
        for draft in self
            .drafts
            .iter()
            .filter(|draft| !matches!(draft.way, Way::ToHttps(_)))
        {
            let closed_by = self.closure(draft).map(|closure| closure.opener);
            let index = *by_route.entry(draft.route).or_insert(outlines.len());
            match outlines.get_mut(index) {
                // One that is closed for some requests is one to look at.
                Some(outline) => outline.closed_by = outline.closed_by.take().or(closed_by),
                None => {
                    let places = self.places(draft.route);
                    outlines.push(Outline { places, closed_by });
                }
            }
        }
        outlines
    }

    /// The keys of what the file says of the route at `route`.
    fn places(&self, route: usize) -> Vec<String> {
        let model = self.model;
        let mut places = vec![model.routes[route].entity.record.at.key.to_string()];
        if let Some(service) = model.routes[route].service {
            let service = &model.services[service];
            places.push(service.record.at.key.to_string());
            let host = service.record.text("host").unwrap_or_default();
            let upstreams = model.upstreams.iter().filter(|upstream| upstream.name == host);
            places.extend(upstreams.map(|upstream| upstream.record.at.key.to_string()));
        }
        places.extend(model.plugins_at(route).map(|plugin| plugin.at.key.to_string()));
        places
    }

    /// The configuration, for a file called `name` that begins at `origin`.
    pub(crate) fn document(&mut self, (name, origin): (&str, &Origin), policies: Policies) -> Item {
        let mut document = Item::section(origin);
        let name = name.rsplit('/').next().unwrap_or(name);
        document.comment(format!(
            "Converted from the Kong declarative configuration {name}."
        ));
        if self.drafts.is_empty() {
            let at = At {
                origin: origin.clone(),
                key: "routes".into(),
            };
            let problem = "no route could be converted";
            self.notes
                .differs(&at, problem, "every request gets 404, as in Kong");
        }
        self.put_consumers(&mut document);
        self.put_rules(&mut document, policies);
        let upstreams = self.services.iter().filter_map(Service::upstream);
        let upstreams = Item::list(origin, upstreams.map(|upstream| upstream.item.clone()));
        if !upstreams.is_empty() {
            document.put("upstreams", upstreams);
        }
        let mut proxy = Item::section(origin);
        proxy.comment("Use Kong's header capitalization, such as `X-RateLimit-Limit-Minute`.");
        proxy.set("header_case", "title");
        document.put("proxy", proxy);
        let mut routing = Item::section(origin);
        routing.comment("Forward `%2F` undecoded, as Kong does.");
        routing.set("escaped_slashes", "pass");
        document.put("routing", routing);
        let all_routes = self.all_routes(origin);
        let routes = self.drafts.iter().map(|draft| self.route(draft, &all_routes));
        let mut routes: Vec<_> = routes.collect();
        if routes.is_empty() {
            routes.push(nowhere(origin, &all_routes));
        }
        let routes = Item::list(origin, routes);
        if !all_routes.is_empty() {
            document.put("all_routes", all_routes);
        }
        document.put("routes", routes);
        self.put_log(&mut document);
        self.report_plugins();
        document
    }

    fn put_rules(&mut self, document: &mut Item, policies: Policies) {
        let mut rules: Vec<Rule> = Vec::new();
        for kind in rate_limiting::KINDS {
            rules.extend(self.rules(kind));
        }
        let Some(first) = rules.first().map(|rule| rule.mode) else {
            return;
        };
        if policies == Policies::Followed && rules.iter().all(|rule| rule.mode == first) {
            let mut sync = Item::section(document.origin());
            sync.set("mode", first);
            document.put("sync", sync);
        } else {
            rules.iter_mut().for_each(|rule| rule.put_mode(policies));
        }
        let rules: Vec<_> = rules.into_iter().map(|rule| rule.item).collect();
        let rules = Item::list(document.origin(), rules);
        document.put("rules", rules);
    }

    /// The rules that plugins of `kind` are. Kong runs one of them for each request; where some are for consumers, the
    /// order says which.
    fn rules(&mut self, kind: &'static str) -> Vec<Rule> {
        let model = self.model;
        let mut plugins: Vec<_> = model
            .plugins
            .iter()
            .filter(|plugin| plugin.kind == kind)
            .collect();
        let competes = plugins.iter().any(|plugin| plugin.scope.is_of_consumers());
        if competes {
            // Of a consumer's groups Kong asks in the order of their names.
            let group = |scope: Scope| scope.group.map(|at| model.groups[at].name);
            plugins.sort_by_key(|plugin| (Reverse(plugin.scope.precedence()), group(plugin.scope)));
        }
        let mut shared: Vec<(Rule, Vec<&Plugin<'a>>)> = Vec::new();
        let mut first_of = HashMap::new();
        for plugin in plugins {
            let rule = rate_limiting::rule(model, plugin, &mut self.names, self.notes);
            let first = rule
                .namespace()
                .map(|name| *first_of.entry(name.to_owned()).or_insert(shared.len()));
            match first.filter(|at| *at < shared.len()) {
                Some(at) if shared[at].0.says_the_same(&rule) => shared[at].1.push(plugin),
                other => {
                    if other.is_some() {
                        let problem = "Kong shares this counter with other plugins in the same namespace";
                        let instead = "it is counted separately because their settings differ";
                        self.notes.differs(&plugin.at, problem, instead);
                    }
                    shared.push((rule, vec![plugin]));
                }
            }
        }
        let mut taken = Taken::new();
        shared.retain_mut(|(rule, plugins)| self.put_scope(plugins, &mut taken, &mut rule.item));
        let excludes = competes || shared.iter().any(|(rule, _)| rule.is_two());
        let rules = shared.into_iter().map(|(rule, _)| rule);
        let mut rules: Vec<_> = rules.flat_map(|rule| rule.into_rules(&mut self.names)).collect();
        if excludes && rules.len() > 1 {
            rules.iter_mut().for_each(|rule| rule.item.set("one_of", kind));
        }
        rules
    }

    /// Whether the limit of `plugin` may be the one for requests of `draft`.
    fn holds(&self, plugin: &Plugin<'_>, draft: &Draft) -> bool {
        let scope = plugin.scope;
        // This runs for each pair of a plugin and a route, so the cheap checks come first.
        if scope.route.is_some_and(|route| route != draft.route)
            || scope.service.is_some() && scope.service != self.model.routes[draft.route].service
            || matches!(draft.way, Way::ToHttps(_))
        {
            return false;
        }
        if scope.is_of_consumers() {
            let mut plugins = self.model.plugins_at(draft.route);
            return plugins.any(|plugin| authentication::KINDS.contains(&plugin.kind));
        }
        let found = self.model.plugin_of(plugin.kind, draft.route);
        found.is_some_and(|found| found.at == plugin.at)
    }

    /// Says which requests the rule is for that `plugins` are; `false` if there are none, or nearer limits take them all.
    fn put_scope<'s>(&'s self, plugins: &[&Plugin<'_>], taken: &mut Taken<'s>, rule: &mut Item) -> bool {
        let is_held = |draft: &&Draft| plugins.iter().any(|plugin| self.holds(plugin, draft));
        let held: Vec<_> = self.drafts.iter().filter(is_held).collect();
        let problem = if held.is_empty() {
            Some("this limit applies to no converted route")
        } else if !add(taken, plugins, &held) {
            Some("more specific limits override this one for all requests")
        } else {
            None
        };
        if let Some(problem) = problem {
            for plugin in plugins {
                self.notes
                    .differs_beside(&plugin.at, problem, "the limit is skipped");
            }
            return false;
        }
        if held.len() == self.drafts.len() {
            return true;
        }
        let service = match plugins {
            [only] => only.scope.service,
            _ => None,
        };
        let of_service = |draft: &&Draft| self.model.routes[draft.route].service == service;
        if let Some(upstream) = service.and_then(|service| self.services[service].upstream())
            && held.iter().all(|draft| self.answer(draft).is_none())
            && held.len() == self.drafts.iter().filter(of_service).count()
        {
            rule.set("upstream", &upstream.name);
            return true;
        }
        match held.as_slice() {
            [only] => rule.set("route", &only.name),
            several => {
                let names = several.iter().map(|draft| &draft.name);
                let names = Item::texts(rule.origin(), names);
                rule.put("route", names);
            }
        }
        true
    }

    fn put_consumers(&self, document: &mut Item) {
        let origin = document.origin().clone();
        let consumers = consumers(self.model, self.notes);
        let groups = groups::declared(self.model);
        if !groups.is_empty() {
            document.put("consumer_groups", Item::texts(&origin, groups));
        }
        if !consumers.is_empty() {
            document.put("consumers", Item::list(&origin, consumers));
        }
    }

    /// What plugins say that are for everything.
    fn all_routes(&self, origin: &Origin) -> Item {
        let mut all = Item::section(origin);
        let plugins = self.model.plugins.iter();
        let global: Vec<_> = plugins.filter(|plugin| plugin.scope.is_global()).collect();
        let acl = global.iter().copied().find(|plugin| plugin.kind == "acl");
        if let Some(auth) = self.auth(global.iter().copied(), acl) {
            all.put("auth", auth);
        }
        for plugin in global {
            if let Part::Key(key, read) = part(plugin)
                && let Some(item) = read(plugin, self.notes)
            {
                all.put(key, item);
            }
            if plugin.kind == "request-transformer" {
                let keys = transformers::request(plugin, self.notes).into_iter();
                keys.filter(|(key, _)| *key != "rewrite")
                    .for_each(|(key, item)| all.put(key, item));
            }
        }
        all
    }

    /// The plugins that ask who calls the route at `route`.
    pub(crate) fn asking(&self, route: usize) -> Vec<&'m Plugin<'a>> {
        let of_kind = |kind: &&str| self.model.plugin_of(kind, route);
        authentication::KINDS.iter().filter_map(of_kind).collect()
    }

    /// The plugin that changes the requests of the route at `route`.
    pub(crate) fn transformer(&self, route: usize) -> Option<&'m Plugin<'a>> {
        self.model.plugin_of("request-transformer", route)
    }

    /// What those of `plugins` come to that ask who calls.
    fn auth<'p>(
        &self,
        plugins: impl Iterator<Item = &'p Plugin<'a>>,
        acl: Option<&Plugin<'a>>,
    ) -> Option<Item>
    where
        'a: 'p,
    {
        let asking = plugins.filter(|plugin| authentication::KINDS.contains(&plugin.kind));
        auth(self.model, &deciding(asking.collect()), acl, self.notes)
    }

    /// One route, beside what is said of `all`.
    fn route(&self, draft: &Draft, all: &Item) -> Item {
        let mut item = draft.to_item();
        if let Way::ToHttps(status) = draft.way {
            put_redirect(&mut item, status);
            pass_plugins(&mut item, all);
            return item;
        }
        let redirect = self.model.plugin_of("redirect", draft.route);
        let redirect = redirect.filter(|_| self.closure(draft).is_none());
        if let Some(redirect) = redirect.and_then(|plugin| route_options::redirect(plugin, self.notes)) {
            item.put("redirect", redirect);
        } else if let Some(answer) = self.answer(draft) {
            item.put("respond", answer);
        } else {
            self.put_upstream(draft, all, &mut item);
        }
        let (asking, acl) = (self.asking(draft.route), self.model.plugin_of("acl", draft.route));
        if !asking.iter().chain(&acl).all(|plugin| plugin.scope.is_global())
            && let Some(auth) = self.auth(asking.into_iter(), acl)
        {
            item.put("auth", auth);
        }
        for (kind, key, read) in route_options::KEYS {
            let Some(plugin) = self
                .model
                .plugin_of(kind, draft.route)
                .filter(|plugin| !plugin.scope.is_global())
            else {
                continue;
            };
            match read(plugin, self.notes) {
                Some(value) => item.put(key, value),
                None => item.set(key, off(key)),
            }
        }
        item
    }

    /// What the route answers by itself.
    fn answer(&self, draft: &Draft) -> Option<Item> {
        if let Some(Closure { origin, why, .. }) = self.closure(draft) {
            let mut answer = unavailable(origin, "This route is closed");
            answer.comment(format!("Closed: {why}."));
            return Some(answer);
        }
        // Nobody asks, so nobody is in a group.
        let acl = self.model.plugin_of("acl", draft.route);
        if let Some(acl) = acl.filter(|_| self.asking(draft.route).is_empty()) {
            let problem = "the route has no authentication plugin, so no request belongs to an ACL group";
            self.notes
                .differs(&acl.at, problem, "requests get 401, as in Kong");
            return Some(refusal(&acl.at.origin, 401, "Unauthorized"));
        }
        let termination = self.model.plugin_of("request-termination", draft.route);
        if let Some(answer) = termination.and_then(|plugin| route_options::respond(plugin, self.notes)) {
            return Some(answer);
        }
        // In Kong's words.
        let route = &self.model.routes[draft.route];
        let message = match route.service.map(|service| &self.services[service]) {
            Some(Service::Forwards(_)) => return None,
            Some(_) => "failure to get a peer from the ring-balancer",
            None => "no Service found with those values",
        };
        Some(unavailable(&route.entity.record.at.origin, message))
    }

    fn put_upstream(&self, draft: &Draft, all: &Item, item: &mut Item) {
        let route = &self.model.routes[draft.route];
        let upstream = route
            .service
            .and_then(|service| self.services[service].upstream());
        let Some(upstream) = upstream else { return };
        item.set("upstream", &upstream.name);
        let record = &route.entity.record;
        let transformer = self.transformer(draft.route);
        let mut rewrite = Item::section(&record.at.origin);
        if let Way::StripPatterns(patterns) = &draft.way {
            rewrite = stripping(&record.at, patterns);
        }
        let mut strips = draft.way == Way::Strip;
        for (key, changes) in
            transformer.map_or(Vec::new(), |plugin| transformers::request(plugin, self.notes))
        {
            if key != "rewrite" {
                if transformer.is_some_and(|plugin| !plugin.scope.is_global()) {
                    item.put(key, changes);
                }
                continue;
            }
            if let Some(path) = changes.get("path") {
                strips = false;
                rewrite = Item::section(&record.at.origin);
                rewrite.put("path", path.clone());
                if upstream.has_path {
                    let instead = "Weir keeps the service path as a prefix";
                    self.notes.differs(
                        &record.at,
                        "`replace.uri` replaces the whole path in Kong",
                        instead,
                    );
                }
            }
            if let Some(host) = changes.get("host") {
                rewrite.put("host", host.clone());
            }
        }
        let template = transformer.and_then(|plugin| path_template(plugin, draft).ok()?);
        let has_path_template = template.is_some();
        if let Some(template) = template {
            strips = false;
            let host = rewrite.get("host").cloned();
            rewrite = template;
            host.into_iter().for_each(|host| rewrite.put("host", host));
        }
        // It takes the place of the one for everything, whatever that changes.
        if transformer.is_some_and(|plugin| !plugin.scope.is_global()) {
            for key in ["request_headers", "request_query"] {
                if all.get(key).is_some() && item.get(key).is_none() {
                    item.set(key, "off");
                }
            }
        }
        let functions = self.model.plugins_at(draft.route);
        let functions = functions.filter(|plugin| lua::KINDS.contains(&plugin.kind));
        let fields: Vec<_> = functions.flat_map(lua::fields).collect();
        if !fields.is_empty() {
            let own = item
                .get("request_headers")
                .filter(|own| own.keys().next().is_some());
            let common = all
                .get("request_headers")
                .filter(|_| item.get("request_headers").is_none());
            let changes = own.or(common).cloned();
            let changes = changes.unwrap_or_else(|| Item::section(&record.at.origin));
            let changes = transformers::without_fields(changes, &fields);
            if !changes.is_empty() {
                item.put("request_headers", changes);
            }
        }
        if strips {
            item.set("strip_prefix", true);
        }
        let strips_pattern = rewrite.get("regex").is_some() && !has_path_template;
        if strips || strips_pattern {
            item.set("forwarded_prefix", true);
        }
        let preserves = record.flag("preserve_host", false);
        if let (Some(host), false, None) = (&upstream.host, preserves, rewrite.get("host")) {
            rewrite.set("host", host);
        }
        if !preserves && rewrite.get("host").is_none() {
            item.set("preserve_host", false);
        }
        if !rewrite.is_empty() {
            item.put("rewrite", rewrite);
        }
    }

    /// Kong's log is a plugin of routes and services, Weir's is one for all requests.
    fn put_log(&self, document: &mut Item) {
        let Some(plugin) = self.model.plugins.iter().find(|plugin| plugin.kind == "file-log") else {
            return;
        };
        let config = &plugin.config;
        config.pass_over(&["custom_fields_by_lua", "reopen"]);
        let mut log = Item::section(&config.at.origin);
        log.set("format", "json");
        log.set(
            "path",
            match config.text("path") {
                None | Some("/dev/stdout") => "stdout",
                Some("/dev/stderr") => "stderr",
                Some(path) => path,
            },
        );
        config.finish();
        let instead = "Weir logs all requests with different fields, see docs/access-log.md";
        self.notes
            .differs_beside(&plugin.at, "the `file-log` format is not supported", instead);
        document.put("access_log", log);
    }

    /// Says of every plugin that is not converted what that means.
    fn report_plugins(&self) {
        let is_in_force = |scope: Scope| {
            let of_route = scope.route.and_then(|route| self.model.routes[route].service);
            let mut services = [scope.service, of_route].into_iter().flatten();
            !services.any(|service| matches!(self.services[service], Service::Disabled))
        };
        for plugin in self
            .model
            .plugins
            .iter()
            .filter(|plugin| is_in_force(plugin.scope))
        {
            let kind = plugin.kind;
            let (problem, instead) = match part(plugin) {
                Part::Guard => (
                    format!("the access control plugin `{kind}` is not supported"),
                    format!("its routes return 503; {}", opener(kind)),
                ),
                Part::Answer => (
                    format!("the plugin `{kind}` responds instead of the service and is not supported"),
                    format!("its routes return 503; {}", opener(kind)),
                ),
                Part::Nothing => (
                    format!("the plugin `{kind}` is not supported"),
                    "requests are forwarded without it".to_owned(),
                ),
                Part::Watch => {
                    let instead = match kind {
                        "prometheus" => "Weir exposes differently named metrics at /metrics on the admin API",
                        "acme" => "configure certificates on the listener, see docs/tls.md",
                        "tls-metadata-headers" => {
                            "upstreams receive `X-Forwarded-Client-Cert`, see docs/tls.md"
                        }
                        _ => "no data is exported, see docs/access-log.md",
                    };
                    let problem = format!("the plugin `{kind}` is not supported");
                    self.notes.differs_beside(&plugin.at, problem, instead);
                    continue;
                }
                _ if plugin.scope.is_of_consumers() && may_bar(plugin) => continue,
                _ if plugin.scope.is_of_consumers() && !rate_limiting::KINDS.contains(&kind) => (
                    format!("`{kind}` is not supported per consumer"),
                    "the plugin is skipped".to_owned(),
                ),
                _ => continue,
            };
            self.notes.differs(&plugin.at, problem, instead);
        }
    }
}

/// Turns off what `all` routes have: Kong answers this before any plugin looks at a request.
fn pass_plugins(item: &mut Item, all: &Item) {
    for key in ["auth", "cors", "ip_restriction", "body_bytes_max"] {
        if all.get(key).is_some() {
            item.set(key, off(key));
        }
    }
}

/// The route of a file that has none.
fn nowhere(origin: &Origin, all: &Item) -> Item {
    let mut item = Item::section(origin);
    item.set("name", "none");
    item.put(
        "respond",
        refusal(origin, 404, "no Route matched with those values"),
    );
    pass_plugins(&mut item, all);
    item
}

/// What a route says where it has nothing of `key`, whatever all routes have.
fn off(key: &str) -> &'static str {
    if key == "body_bytes_max" {
        "unlimited"
    } else {
        "off"
    }
}

fn unavailable(origin: &Origin, message: &str) -> Item {
    refusal(origin, 503, message)
}

fn refusal(origin: &Origin, status: u16, message: &str) -> Item {
    let mut answer = Item::section(origin);
    answer.set("status", status);
    answer.set("body", serde_json::json!({ "message": message }));
    answer.set("content_type", "application/json; charset=utf-8");
    answer
}

fn put_redirect(item: &mut Item, status: u16) {
    let mut answer = Item::section(item.origin());
    answer.set("status", status);
    if status == 426 {
        answer.set("body", "{\"message\":\"Please use HTTPS protocol\"}");
        answer.set("content_type", "application/json; charset=utf-8");
        item.put("respond", answer);
    } else {
        answer.set("scheme", "https");
        item.put("redirect", answer);
    }
}
