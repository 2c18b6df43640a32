//! One rule of a route, and its action: forward, redirect or respond with an error.

use weir_config::Origin;
use weir_config::document::Item;

use super::filters::{Filters, RedirectAction};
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
    pub(crate) counter_label: Option<String>,
    /// Empty where it is left out.
    pub(crate) matches: Vec<Match>,
    pub(crate) action: Action,
    /// Which of Kong's plugins hold for it: see [`crate::kong::KongConfig`].
    pub(crate) plugin_set: usize,
    /// What of it cannot be done. Its requests are answered with an error then, or by other rules if it is left out.
    pub(crate) problem: Option<Problem>,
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
    pub(crate) error_status: u16,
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
            counter_label: None,
            matches,
            action,
            plugin_set: 0,
            problem: None,
        }
    }

    /// Whether it only redirects or rejects the plain HTTP requests of an HTTPS-only rule.
    pub(crate) fn is_for_plain_http(&self) -> bool {
        !self.matches.is_empty() && self.matches.iter().all(|one| one.is_plain_http)
    }
    /// Takes it out of the table of routes, which is full.
    pub(crate) fn omit(&mut self) {
        self.matches.clear();
        let message = "the maximum number of routes, matches or backends has been reached";
        self.problem = Some(unsupported(message));
    }

    /// Answers its requests with an error, since `problem` keeps them from what they ask for.
    pub(crate) fn reject(&mut self, problem: Problem) {
        self.action = Action::error(self.action.error_status);
        self.problem = Some(problem);
    }
}

impl Action {
    /// An answer of `status` to everybody.
    pub(crate) fn error(status: u16) -> Self {
        Self {
            error_status: status,
            ..Self::default()
        }
    }

    /// Sends everybody elsewhere.
    pub(crate) fn redirect(item: Item) -> Self {
        let mut action = Self::error(404);
        action.filters.redirect = Some(RedirectAction {
            item,
            uses_listener_port: false,
        });
        action
    }

    /// The upstreams that it needs.
    pub(crate) fn upstreams(&self) -> impl Iterator<Item = &Upstream> {
        let backends = self.backends.iter().filter_map(|one| one.upstream.as_ref());
        let mirrors = self.mirrors.iter().map(|(upstream, _)| upstream);
        backends.chain(mirrors).filter(|_| self.forwards())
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
        let rewrite = self.filters.forward.iter().find(|(key, _)| *key == "rewrite");
        let redirect = self.filters.redirect.as_ref().map(|redirect| &redirect.item);
        text_at(redirect.or(rewrite.map(|(_, item)| item))?, "regex")
    }

    /// Whether it answers all requests with a server error.
    pub(crate) fn is_server_error(&self) -> bool {
        self.filters.redirect.is_none() && !self.forwards() && self.error_status >= 500
    }

    fn forwards(&self) -> bool {
        let takes = |backend: &Backend| backend.upstream.is_some() && backend.weight > 0;
        self.filters.redirect.is_none() && self.backends.iter().any(takes)
    }

    /// Adds to `route` what holds for every request, whoever answers it.
    pub(crate) fn put_common(&self, route: &mut Item) {
        for (key, item) in &self.filters.common {
            route.put(*key, item.clone());
        }
    }

    /// Adds to `route` what becomes of its requests. `port` is where clients of the listener connect.
    pub(crate) fn put_into(&self, route: &mut Item, port: Option<u16>) {
        let origin = route.origin().clone();
        self.put_common(route);
        if let Some(redirect) = &self.filters.redirect {
            let mut item = redirect.item.clone();
            if let Some(port) = port.filter(|_| redirect.uses_listener_port) {
                item.set("port", port);
            }
            route.put("redirect", item);
            return;
        }
        if !self.forwards() {
            route.put("respond", section_of(&origin, &[("status", &self.error_status)]));
            return;
        }
        self.put_external_auth(route, Upstream::name);
        for (key, item) in &self.filters.forward {
            route.put(*key, item.clone());
        }
        if let [only] = &self.backends[..]
            && let (Some(upstream), None) = (&only.upstream, &only.headers)
        {
            route.set("upstream", upstream.name());
        } else {
            let backends = self.backends.iter().map(|one| one.to_item(self.error_status, &origin));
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
    pub(crate) fn dry_run_routes(&self, matches: &[Match], origin: &Origin) -> Vec<Item> {
        let mut route = Item::section(origin);
        let matches = matches.iter().map(|one| one.to_item(origin, 0));
        route.put("matches", Item::list(origin, matches));
        self.put_common(&mut route);
        match &self.filters.redirect {
            Some(redirect) => {
                let mut item = redirect.item.clone();
                if redirect.uses_listener_port {
                    item.set("port", 80);
                }
                route.put("redirect", item);
            }
            None => {
                route.set("upstream", dry_run::UPSTREAM);
                self.put_external_auth(&mut route, |_| dry_run::UPSTREAM.to_owned());
                let texts = self.filters.forward.iter();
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

    fn to_item(&self, error_status: u16, origin: &Origin) -> Item {
        let mut item = section_of(origin, &[("weight", &self.weight)]);
        match &self.upstream {
            Some(upstream) => {
                item.set("name", upstream.name());
                if let Some(headers) = &self.headers {
                    item.put("request_headers", headers.clone());
                }
            }
            None => item.set("status", error_status),
        }
        item
    }
}
