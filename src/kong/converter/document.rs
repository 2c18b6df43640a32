//! The parts of a conversion put together: upstreams, rules, and routes with what plugins say of them.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use super::context::Converter;
use super::routes::nowhere;
use crate::Policies;
use crate::consumers::credentials::consumers;
use crate::consumers::groups;
use crate::plugins::authentication;
use crate::upstreams::services::Service;
use weir_settings::config::{At, Origin};
use weir_settings::document::Item;

impl<'m, 'a> Converter<'m, 'a> {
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
}
