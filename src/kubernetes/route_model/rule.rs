//! One rule of a route, and its action: forward, redirect or respond with an error.

use weir_config::Origin;
use weir_config::document::Item;

use super::filters::{Filters, RedirectTo};
use super::matches::Match;
use crate::backend::Upstream;
use crate::document::{section_of, text_at};
use crate::resources::{Problem, unsupported};
use crate::validation::dry_run;

pub(crate) const WEIGHT_MAX: u32 = 1_000_000;

/// One rule, as far as it could be followed.
#[derive(Clone, Debug)]
pub(crate) struct Rule {
    /// What tells it from the others of its route: its name, else its number.
    pub(crate) label: String,
    /// The label under which `by: route` counts it, if it is a variant of another rule.
    pub(crate) counted_as: Option<String>,
    /// Empty where it is left out.
    pub(crate) matches: Vec<Match>,
    pub(crate) action: Action,
    /// Which of Kong's plugins hold for it: see [`crate::kong::Terms`].
    pub(crate) class: usize,
    /// What of it cannot be done. Its requests are answered with an error then, or by other rules if it is left out.
    pub(crate) broken: Option<Problem>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Action {
    pub(crate) filters: Filters,
    /// Who shares the requests that go upstream.
    pub(crate) backends: Vec<Backend>,
    /// Who gets copies of them, and of which share.
    pub(crate) mirrors: Vec<(Upstream, String)>,
    /// The names of the `KongPlugin`s in its `ExtensionRef` filters.
    pub(crate) plugins: Vec<String>,
    /// The authentication service, and the `external_auth` section without its name.
    pub(crate) external_auth: Option<Box<(Upstream, Item)>>,
    /// The answer where there is no backend.
    pub(crate) failure: u16,
}

/// One of several that share the requests of a rule.
#[derive(Clone, Debug)]
pub(crate) struct Backend {
    /// Where they go; without, they are refused.
    pub(crate) upstream: Option<Upstream>,
    pub(crate) weight: u32,
    /// What changes in the header of what goes there.
    pub(crate) headers: Option<Item>,
}

impl Rule {
    pub(crate) fn new(label: String, matches: Vec<Match>, action: Action) -> Self {
        Self {
            label,
            counted_as: None,
            matches,
            action,
            class: 0,
            broken: None,
        }
    }

    /// Whether it only redirects or rejects the plain HTTP requests of an HTTPS-only rule.
    pub(crate) fn is_for_plain_http(&self) -> bool {
        !self.matches.is_empty() && self.matches.iter().all(|one| one.is_plain)
    }
    /// Takes it out of the table of routes, which is full.
    pub(crate) fn leave_out(&mut self) {
        self.matches.clear();
        let message = "the maximum number of routes, matches or backends has been reached";
        self.broken = Some(unsupported(message));
    }

    /// Answers its requests with an error, since `problem` keeps them from what they ask for.
    pub(crate) fn refuse(&mut self, problem: Problem) {
        self.action = Action::failing(self.action.failure);
        self.broken = Some(problem);
    }
}

impl Action {
    /// An answer of `status` to everybody.
    pub(crate) fn failing(status: u16) -> Self {
        Self {
            failure: status,
            ..Self::default()
        }
    }

    /// Sends everybody elsewhere.
    pub(crate) fn redirecting(item: Item) -> Self {
        let mut action = Self::failing(404);
        action.filters.redirect = Some(RedirectTo {
            item,
            has_listeners_port: false,
        });
        action
    }

    /// The upstreams that it needs.
    pub(crate) fn upstreams(&self) -> impl Iterator<Item = &Upstream> {
        let backends = self.backends.iter().filter_map(|one| one.upstream.as_ref());
        let mirrors = self.mirrors.iter().map(|(upstream, _)| upstream);
        backends.chain(mirrors).filter(|_| self.goes_upstream())
    }

    /// Its backends and mirrors.
    pub(crate) fn upstreams_mut(&mut self) -> impl Iterator<Item = &mut Upstream> {
        let backends = self.backends.iter_mut().filter_map(|one| one.upstream.as_mut());
        backends.chain(self.mirrors.iter_mut().map(|(upstream, _)| upstream))
    }

    /// Its upstreams with the authentication service, to which a Service's policies and plugins do not attach.
    pub(crate) fn all_upstreams(&self) -> impl Iterator<Item = &Upstream> {
        self.upstreams()
            .chain(self.external_auth.as_deref().map(|(service, _)| service))
    }

    /// Adds `external_auth` to `route`, with the name that `name` gives its service.
    fn put_external_auth(&self, route: &mut Item, name: impl FnOnce(&Upstream) -> String) {
        if let Some((service, settings)) = self.external_auth.as_deref() {
            let mut settings = settings.clone();
            settings.set("upstream", name(service));
            route.put("external_auth", settings);
        }
    }

    /// The regular expression by which it changes the path.
    pub(crate) fn path_pattern(&self) -> Option<&str> {
        let rewrite = self.filters.upstream.iter().find(|(key, _)| *key == "rewrite");
        let redirect = self.filters.redirect.as_ref().map(|redirect| &redirect.item);
        text_at(redirect.or(rewrite.map(|(_, item)| item))?, "regex")
    }

    /// Whether it answers all requests with a server error.
    pub(crate) fn is_server_error(&self) -> bool {
        self.filters.redirect.is_none() && !self.goes_upstream() && self.failure >= 500
    }

    fn goes_upstream(&self) -> bool {
        let takes = |backend: &Backend| backend.upstream.is_some() && backend.weight > 0;
        self.filters.redirect.is_none() && self.backends.iter().any(takes)
    }

    /// Adds to `route` what holds for every request, whoever answers it.
    pub(crate) fn put_always(&self, route: &mut Item) {
        for (key, item) in &self.filters.always {
            route.put(*key, item.clone());
        }
    }

    /// Adds to `route` what becomes of its requests. `port` is where clients of the listener connect.
    pub(crate) fn put_into(&self, route: &mut Item, port: Option<u16>) {
        let origin = route.origin().clone();
        self.put_always(route);
        if let Some(redirect) = &self.filters.redirect {
            let mut item = redirect.item.clone();
            if let Some(port) = port.filter(|_| redirect.has_listeners_port) {
                item.set("port", port);
            }
            route.put("redirect", item);
            return;
        }
        if !self.goes_upstream() {
            route.put("respond", section_of(&origin, &[("status", &self.failure)]));
            return;
        }
        self.put_external_auth(route, Upstream::name);
        for (key, item) in &self.filters.upstream {
            route.put(*key, item.clone());
        }
        if let [only] = &self.backends[..]
            && let (Some(upstream), None) = (&only.upstream, &only.headers)
        {
            route.set("upstream", upstream.name());
        } else {
            let backends = self.backends.iter().map(|one| one.to_item(self.failure, &origin));
            route.put("upstreams", Item::list(&origin, backends));
        }
        if !self.mirrors.is_empty() {
            let mirrors = self.mirrors.iter().map(|(upstream, share)| {
                section_of(&origin, &[("upstream", &upstream.name()), ("share", share)])
            });
            route.put("mirror", Item::list(&origin, mirrors));
        }
    }

    /// Routes with all in it that came from texts of the object, for [`dry_run::problems`]. What was worked out is right.
    pub(crate) fn judged(&self, matches: &[Match], origin: &Origin) -> Vec<Item> {
        let mut route = Item::section(origin);
        let matches = matches.iter().map(|one| one.to_item(origin, 0));
        route.put("matches", Item::list(origin, matches));
        self.put_always(&mut route);
        match &self.filters.redirect {
            Some(redirect) => {
                let mut item = redirect.item.clone();
                if redirect.has_listeners_port {
                    item.set("port", 80);
                }
                route.put("redirect", item);
            }
            None => {
                route.set("upstream", dry_run::UPSTREAM);
                self.put_external_auth(&mut route, |_| dry_run::UPSTREAM.to_owned());
                let texts = self.filters.upstream.iter();
                for (key, item) in texts.filter(|(key, _)| !key.ends_with("_timeout")) {
                    route.put(*key, item.clone());
                }
            }
        }
        let headers = self.backends.iter().filter_map(|one| one.headers.as_ref());
        let headers = headers.map(|headers| {
            let mut route = section_of(origin, &[("upstream", &dry_run::UPSTREAM)]);
            route.put("request_headers", headers.clone());
            route
        });

        [route].into_iter().chain(headers).collect()
    }
}

impl Backend {
    /// A backend with the default weight and without header changes.
    pub(crate) fn new(upstream: Option<Upstream>) -> Self {
        Self {
            upstream,
            weight: 1,
            headers: None,
        }
    }

    fn to_item(&self, failure: u16, origin: &Origin) -> Item {
        let mut item = section_of(origin, &[("weight", &self.weight)]);
        match &self.upstream {
            Some(upstream) => {
                item.set("name", upstream.name());
                if let Some(headers) = &self.headers {
                    item.put("request_headers", headers.clone());
                }
            }
            None => item.set("status", failure),
        }
        item
    }
}
