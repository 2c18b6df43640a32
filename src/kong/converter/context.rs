//! The model with its translated services and routes, and lookups in them.

use std::collections::HashMap;

use crate::input::Diagnostics;
use crate::model::{AUTH_PLUGINS, Model, Plugin};
use crate::routes::{RequestHandling, RouteDraft, build_route_drafts};
use crate::summary::RouteSummaryEntry;
use crate::upstreams::{ServiceTarget, convert_services};

/// The top-level sections that can affect every route with authentication.
const CONSUMER_SECTIONS: [&str; 6] = [
    "consumers",
    "consumer_groups",
    "keyauth_credentials",
    "basicauth_credentials",
    "jwt_secrets",
    "acls",
];

/// The Kong model with its translated services and routes, shared by all conversion steps.
pub(crate) struct Converter<'m, 'a> {
    pub(super) model: &'m Model<'a>,
    pub(super) diagnostics: &'m Diagnostics,
    /// The translated services, in the order of the model.
    pub(super) services: Vec<ServiceTarget>,
    pub(super) route_drafts: Vec<RouteDraft>,
}

impl<'m, 'a> Converter<'m, 'a> {
    pub(crate) fn new(model: &'m Model<'a>, notes: &'m Diagnostics) -> Self {
        let services = convert_services(model);
        let mut drafts = build_route_drafts(model, notes);
        drafts.retain(|draft| {
            let service = model.routes[draft.kong_route].service;
            !service.is_some_and(|service| matches!(services[service], ServiceTarget::Disabled))
        });
        Self {
            model,
            diagnostics: notes,
            services,
            route_drafts: drafts,
        }
    }

    /// Returns a summary entry for each enabled Kong route, with the key paths of the Kong records that configure the route.
    pub(crate) fn route_outlines(&self) -> Vec<RouteSummaryEntry> {
        let mut outlines: Vec<RouteSummaryEntry> = Vec::new();
        let mut by_route = HashMap::new();
        let is_not_https_redirect =
            |draft: &&RouteDraft| !matches!(draft.handling, RequestHandling::RedirectToHttps(_));
        for draft in self.route_drafts.iter().filter(is_not_https_redirect) {
            let closed_by = self.fail_closed_cause(draft).map(|closure| closure.remedy);
            let index = *by_route.entry(draft.kong_route).or_insert(outlines.len());
            match outlines.get_mut(index) {
                // A route that is closed for some requests is reported as closed.
                Some(outline) => outline.fail_closed_reason = outline.fail_closed_reason.take().or(closed_by),
                None => outlines.push(RouteSummaryEntry {
                    key_paths: self.route_key_paths(draft.kong_route),
                    fail_closed_reason: closed_by,
                }),
            }
        }
        // A skipped route has no draft, and a finding gives the reason.
        for (index, route) in self.model.routes.iter().enumerate() {
            let service = route.service.map(|service| &self.services[service]);
            if !by_route.contains_key(&index) && !matches!(service, Some(ServiceTarget::Disabled)) {
                outlines.push(RouteSummaryEntry {
                    key_paths: self.route_key_paths(index),
                    fail_closed_reason: None,
                });
            }
        }
        outlines
    }

    /// Returns the key paths of the route at index `route`, and of its service, upstream, plugins and consumers.
    fn route_key_paths(&self, route: usize) -> Vec<String> {
        let model = self.model;
        let mut keys = vec![model.routes[route].entity.record.location.path.to_string()];
        if let Some(service) = model.routes[route].service {
            let record = &model.services[service].record;
            keys.push(record.location.path.to_string());
            let host = self.services[service]
                .upstream()
                .map(|upstream| upstream.host.as_str());
            let host = host.or_else(|| record.text("host")).unwrap_or_default();
            let upstreams = model.upstreams.iter().filter(|upstream| upstream.name == host);
            keys.extend(upstreams.map(|upstream| upstream.record.location.path.to_string()));
        }
        if !self.auth_plugins(route).is_empty() {
            keys.extend(CONSUMER_SECTIONS.map(str::to_owned));
            let plugins = model.plugins.iter().filter(|Plugin { scope, .. }| {
                scope.is_consumer_scoped()
                    && scope.route.is_none_or(|only| only == route)
                    && (scope.service.is_none() || scope.service == model.routes[route].service)
            });
            keys.extend(plugins.map(|plugin| plugin.location.path.to_string()));
        }
        let plugins = model.route_plugins(route);
        keys.extend(plugins.map(|plugin| plugin.location.path.to_string()));
        keys
    }

    /// Returns the authentication plugins of the route at index `route`.
    pub(crate) fn auth_plugins(&self, route: usize) -> Vec<&'m Plugin<'a>> {
        let of_kind = |kind: &&str| self.model.plugin_for(kind, route);
        AUTH_PLUGINS.iter().filter_map(of_kind).collect()
    }

    /// Returns the `request-transformer` plugin of the route at index `route`.
    pub(crate) fn request_transformer_plugin(&self, route: usize) -> Option<&'m Plugin<'a>> {
        self.model.plugin_for("request-transformer", route)
    }
}
