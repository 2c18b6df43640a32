//! TODO: the job of this module.

use crate::input::diagnostics::Notes;
use crate::model::entities::Model;
use crate::model::plugin::Plugin;
use crate::names::Names;
use crate::plugins::authentication;
use crate::routes::draft::{Draft, Way, drafts};
use crate::summary::Outline;
use crate::upstreams::services::{Service, services};
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

/// What the parts share.
pub(crate) struct Converter<'m, 'a> {
    pub(crate) model: &'m Model<'a>,
    pub(crate) notes: &'m Notes,
    names: Names,
    /// In the order of the model.
    services: Vec<Service>,
    drafts: Vec<Draft>,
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
