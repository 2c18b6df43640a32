//! The model with its translated services and routes, and lookups in them.

use std::collections::HashMap;

use crate::input::Notes;
use crate::model::{AUTHENTICATING, Model, Plugin};
use crate::routes::{Draft, Way, drafts};
use crate::summary::Outline;
use crate::upstreams::{Service, services};

/// What the parts share.
pub(crate) struct Converter<'m, 'a> {
    pub(super) model: &'m Model<'a>,
    pub(super) notes: &'m Notes,
    /// In the order of the model.
    pub(super) services: Vec<Service>,
    pub(super) drafts: Vec<Draft>,
}

impl<'m, 'a> Converter<'m, 'a> {
    pub(crate) fn new(model: &'m Model<'a>, notes: &'m Notes) -> Self {
        let services = services(model, notes);
        let mut drafts = drafts(model, notes);
        drafts.retain(|draft| {
            let service = model.routes[draft.route].service;
            !service.is_some_and(|service| matches!(services[service], Service::Disabled))
        });
        Self {
            model,
            notes,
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

    /// The plugins that ask who calls the route at `route`.
    pub(crate) fn asking(&self, route: usize) -> Vec<&'m Plugin<'a>> {
        let of_kind = |kind: &&str| self.model.plugin_of(kind, route);
        AUTHENTICATING.iter().filter_map(of_kind).collect()
    }

    /// The plugin that changes the requests of the route at `route`.
    pub(crate) fn transformer(&self, route: usize) -> Option<&'m Plugin<'a>> {
        self.model.plugin_of("request-transformer", route)
    }
}
