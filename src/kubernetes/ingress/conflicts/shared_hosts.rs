//! Restricts the paths of newer namespaces on a host that an older namespace already uses.
//!
//! A newer namespace may serve the requests that no older namespace serves. It may also add more specific paths below an older
//! path, if the older path has no access control or limit. A newer path is dropped if an older path covers it entirely. The
//! router might still prefer a newer path, for example a regular expression. In that case, all paths of the newer namespace get
//! a lower precedence tier, and keep their relative order. If a newer Ingress does take requests from an older one, both get an
//! advisory Event.
//!
//! The exact path of an HTTP-01 challenge is an exception. A newer namespace may serve it even below a protected path, in a
//! sandbox.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use serde_json::json;
use weir_config::document::Item;

use super::draft::RouteDraft;
use super::path_set::PathSet;
use crate::gateway_api::HostSharingPolicy;
use crate::ingress::resource::Ingress;
use crate::ingress::routes::RouteSource;
use crate::kong::{RestrictingPluginLookup, Restriction};
use crate::limit_policy::LimitPolicies;
use crate::report::{Diagnostics, Warnings};
use crate::resources::{Hostname, Kind, Name, Objects};
use crate::route_model::{Match, Route};

const SHARED_HOST_REMEDY: &str =
    "if the namespaces trust each other, add the host to `kubernetes.shared_hosts`";

/// One match of a route on one host.
struct HostMatch<'d> {
    /// The position of the route, which orders regular expressions.
    route_index: usize,
    ingress: &'d Ingress<'d>,
    source: RouteSource,
    paths: PathSet<'d>,
    has_conditions: bool,
    /// Whether the route also has a match for plain HTTP only, which outranks other regular expressions.
    has_http_match: bool,
    is_rate_limited: bool,
    /// Whether this is the exact path of an HTTP-01 challenge, and has no plugin that could undo the effect of
    /// [`isolate_from_browser_origin`].
    is_acme_solver: bool,
    /// The precedence of the route's namespace on this host. A higher rank wins.
    namespace_rank: isize,
}

/// The state for ordering the routes of one host. Namespaces are added to it one by one, oldest first.
struct SharedHost<'d> {
    name: &'d Hostname,
    objects: &'d Objects,
    restrictions: &'d RestrictingPluginLookup,
    /// The paths on this host that `auth-url` annotations point to, each with its Ingress.
    auth_url_paths: &'d [(String, &'d Ingress<'d>)],
    /// The matches of the namespaces added so far, by path prefix.
    older_matches_by_prefix: BTreeMap<String, Vec<HostMatch<'d>>>,
    rank_range: (isize, isize),
}

/// A change to one route on one host.
enum RouteChange {
    Drop(String),
    /// Drops the host's 404 route, because a newer namespace matches all requests.
    Drop404Route,
    AddNote(String),
    SetPrecedenceTier(usize),
    /// Isolates the route from the host's browser origin; see [`isolate_from_browser_origin`].
    IsolateFromBrowserOrigin,
    /// Records that the route takes the requests for `path`, although the route at index `older` also matches them.
    ShadowsOlderRoute {
        path: String,
        older: usize,
    },
}

/// Drops and reorders the paths of newer namespaces in `drafts`, which are in configuration order, and reports the changes.
/// Returns advisories about the requests that newer namespaces still take from older ones.
pub(crate) fn restrict_newer_paths(
    drafts: &mut [RouteDraft<'_, '_>],
    (tenancy, restrictions): (&HostSharingPolicy, &RestrictingPluginLookup),
    (limits, objects): (&LimitPolicies<'_>, &Objects),
    diagnostics: &mut Diagnostics,
) -> Warnings {
    let mut hosts = BTreeMap::<&Hostname, BTreeMap<&str, Vec<usize>>>::new();
    let mut auth_paths = BTreeMap::<Hostname, Vec<_>>::new();
    for (index, RouteDraft { ingress, route, .. }) in drafts.iter().enumerate() {
        for host in &route.hostnames {
            let tenant = tenancy.tenant_on_host(host, &route.name.namespace);
            let tenants = hosts.entry(host).or_default();
            tenants.entry(tenant).or_default().push(index);
            if let Some(auth) = &ingress.options.external_auth
                && let (name, path) = auth.url_host_and_path(&host.to_string())
                && let Some(name) = Hostname::parse(&name)
            {
                let paths = auth_paths.entry(name).or_default();
                paths.push((path.to_ascii_lowercase(), *ingress));
            }
        }
    }
    let (mut changes, mut advice) = (Vec::new(), Warnings::new());
    // With exclusive hosts, the routes of newer namespaces are removed later.
    let mut advise = |newer: &Name, older: &Name, requests: String| {
        let message = format!(
            "Ingress `{newer}` gets the requests for {requests}, which the older Ingress `{older}` of another namespace matches too; \
             set `kubernetes.exclusive_hosts` to forbid this, or add the host to `kubernetes.shared_hosts`"
        );
        let names = [newer, older].into_iter();
        let names = names.filter(|_| !tenancy.has_exclusive_hosts);
        advice.extend(names.map(|name| ((Kind::Ingress, name.clone()), message.clone())));
    };
    for (host, newer, older) in hosts_below_wildcards(&hosts, drafts) {
        advise(newer.object.name, older.object.name, format!("host `{host}`"));
    }
    for (name, tenants) in hosts.into_iter().filter(|(_, tenants)| tenants.len() > 1) {
        let host = SharedHost {
            name,
            objects,
            restrictions,
            auth_url_paths: auth_paths.get(name).map_or(&[], Vec::as_slice),
            older_matches_by_prefix: BTreeMap::new(),
            rank_range: (0, 0),
        };
        let host_changes = host.plan_changes(tenants.into_values().collect(), drafts, limits);
        for (index, change) in host_changes {
            changes.push((index, name.clone(), change));
        }
    }
    for (index, host, change) in changes {
        let RouteDraft { ingress, route, .. } = &mut drafts[index];

        let message = match change {
            RouteChange::ShadowsOlderRoute { path, older } => {
                let requests = format!("path `{path}` of host `{host}`");
                advise(ingress.object.name, drafts[older].route.name, requests);
                continue;
            }
            RouteChange::SetPrecedenceTier(tier) => {
                route.host_ranks.insert(host, tier);
                continue;
            }
            RouteChange::IsolateFromBrowserOrigin => {
                isolate_from_browser_origin(route);
                continue;
            }
            // With exclusive hosts, the newer namespace's routes are removed later, so the 404 route must stay.
            RouteChange::Drop404Route if tenancy.has_exclusive_hosts => continue,
            RouteChange::Drop404Route => {
                route.hostnames.retain(|other| *other != host);
                continue;
            }
            RouteChange::Drop(message) => {
                route.hostnames.retain(|other| *other != host);
                message
            }
            RouteChange::AddNote(message) => message,
        };
        ingress.warn_shadowed_path(message, diagnostics);
    }
    advice
}

/// Finds the hosts that are covered by an older wildcard host of another namespace. Returns tuples of the host, its oldest
/// Ingress, and the oldest Ingress of the nearest wildcard. `hosts` holds indexes into `drafts`, by host and tenant.
fn hosts_below_wildcards<'h, 'i, 'o>(
    hosts: &BTreeMap<&'h Hostname, BTreeMap<&str, Vec<usize>>>,
    drafts: &[RouteDraft<'i, 'o>],
) -> Vec<(&'h Hostname, &'i Ingress<'o>, &'i Ingress<'o>)> {
    let oldest = |(host, tenants): (&&'h Hostname, &BTreeMap<&str, Vec<usize>>)| {
        let named = tenants.iter().filter(|(tenant, _)| !tenant.is_empty());
        let indexes = named.flat_map(|(_, indexes)| indexes);
        let ingresses = indexes.map(|index| drafts[*index].ingress);
        Some((*host, ingresses.min_by_key(|ingress| ingress.age_rank)?))
    };
    let owners: BTreeMap<_, _> = hosts.iter().filter_map(oldest).collect();
    let below = owners.iter().filter_map(|(host, newer)| {
        let wildcards = host.covering_wildcards();
        let older = *wildcards.iter().find_map(|wildcard| owners.get(wildcard))?;
        let is_foreign = older.object.name.namespace != newer.object.name.namespace;
        (is_foreign && older.age_rank < newer.age_rank).then_some((*host, *newer, older))
    });
    below.collect()
}

impl<'d> SharedHost<'d> {
    /// Computes the changes to the routes of all `tenants`. Each tenant is a list of indexes into `drafts`.
    fn plan_changes(
        mut self,
        mut tenants: Vec<Vec<usize>>,
        drafts: &'d [RouteDraft<'d, 'd>],
        limits: &LimitPolicies<'_>,
    ) -> Vec<(usize, RouteChange)> {
        tenants
            .sort_by_cached_key(|indexes| indexes.iter().map(|index| drafts[*index].ingress.age_rank).min());
        let (mut changes, mut ranks) = (Vec::new(), Vec::new());
        let current_tier = |index: usize| drafts[index].route.host_ranks.get(self.name).copied();
        let is_not_found = |index: &usize| drafts[*index].source == RouteSource::NotFound;
        let mut unmatched: Vec<_> = tenants.iter().flatten().copied().filter(is_not_found).collect();
        let has_tier = |index: &usize| current_tier(*index).is_some();
        let has_any_tier = tenants.iter().flatten().any(has_tier);
        let mut solvers = Vec::new();
        for indexes in tenants {
            let (mut entries, mut challenges, mut invalid) = (Vec::new(), Vec::new(), Vec::new());
            for index in indexes.iter().copied().filter(|index| !is_not_found(index)) {
                let route_entries = self.host_matches(index, &drafts[index], limits);
                match self.drop_reason(&route_entries) {
                    Some(message) => changes.push((index, RouteChange::Drop(message))),
                    // If the path is protected, it will close the requests of its own namespace, and needs that rank.
                    None if route_entries.is_empty() => invalid.push(index),
                    None if route_entries.iter().all(|one| self.is_allowed_challenge(one)) => {
                        challenges.extend(route_entries);
                    }
                    None => entries.extend(route_entries),
                }
            }
            changes.extend(self.shadowing_routes(&challenges, isize::MAX));
            solvers.extend(challenges.iter().map(|one| one.route_index));
            let exempt = entries.iter().chain(&challenges).filter(|newer| {
                let mut overlapping = self.overlapping(newer);
                newer.is_acme_solver && overlapping.any(|older| older.is_restricted_for(newer))
            });
            changes.extend(exempt.map(|newer| (newer.route_index, RouteChange::IsolateFromBrowserOrigin)));
            let takes_all = |one: &HostMatch<'_>| one.paths.matches_all() && !one.has_conditions;
            if entries.iter().any(takes_all) {
                let dropped = unmatched.drain(..);
                changes.extend(dropped.map(|index| (index, RouteChange::Drop404Route)));
            }
            let has_tiers = indexes.iter().any(has_tier);
            let layer = self.namespace_rank(&entries, has_tiers, &mut changes);
            self.rank_range = (self.rank_range.0.min(layer), self.rank_range.1.max(layer));
            changes.extend(self.shadowing_routes(&entries, layer));
            let claims =
                |one: &&HostMatch<'_>| one.source != RouteSource::DefaultBackend || one.is_restricted();
            let claiming: BTreeSet<_> = entries.iter().filter(claims).map(|one| one.route_index).collect();
            // Unrestricted default backends and the 404 route get no rank, so they only receive requests that match no path.
            let ranked = |index| (index, (layer, current_tier(index).unwrap_or(0)));
            ranks.extend(claiming.into_iter().chain(invalid).map(ranked));
            for mut entry in entries.into_iter().chain(challenges) {
                let matches = self.older_matches_by_prefix.entry(entry.paths.prefix.clone());
                entry.namespace_rank = layer;
                matches.or_default().push(entry);
            }
        }
        if self.rank_range != (0, 0) {
            let distinct: BTreeSet<_> = ranks.iter().map(|(_, rank)| *rank).collect();
            let tiers: BTreeMap<_, _> = distinct.into_iter().zip(1..).collect();
            for (index, rank) in &ranks {
                changes.push((*index, RouteChange::SetPrecedenceTier(tiers[rank])));
            }
        }
        // Without tiers, the exact path of a challenge already comes first. With tiers, it needs the top tier.
        if has_any_tier || self.rank_range != (0, 0) {
            let to_top_tier = |index| (index, RouteChange::SetPrecedenceTier(usize::MAX));
            changes.extend(solvers.into_iter().map(to_top_tier));
        }
        changes
    }

    fn host_matches(
        &self,
        index: usize,
        draft: &'d RouteDraft<'d, 'd>,
        limits: &LimitPolicies<'_>,
    ) -> Vec<HostMatch<'d>> {
        let matches = || draft.route.rules.iter().flat_map(|rule| &rule.matches);
        let has_http_match = matches().any(|one| one.is_plain_http);
        let (options, mut services) = (&draft.ingress.options, draft.route.referenced_services.iter());
        let has_plugins = options.restriction > Restriction::None
            || services.any(|name| self.restrictions.of_service(name, self.objects) > Restriction::None);
        let is_limited = has_plugins || options.is_rate_limited() || limits.has_policy_for(&draft.route);
        let entry = |one: &'d Match| HostMatch {
            route_index: index,
            ingress: draft.ingress,
            source: draft.source,
            paths: PathSet::new(&one.path),
            has_conditions: one.has_non_path_conditions(),
            has_http_match,
            is_rate_limited: is_limited,
            is_acme_solver: draft.source == RouteSource::Path && one.path.is_acme_challenge() && !has_plugins,
            namespace_rank: 0,
        };
        matches().filter(|one| !one.is_plain_http).map(entry).collect()
    }

    /// Returns the matches of older namespaces that may overlap `newer`.
    fn overlapping<'s>(&'s self, newer: &'s HostMatch<'d>) -> impl Iterator<Item = &'s HostMatch<'d>> {
        let prefix = &*newer.paths.prefix;
        let above =
            (1..prefix.len()).filter_map(|length| self.older_matches_by_prefix.get(prefix.get(..length)?));
        let from_prefix = (Bound::Included(prefix), Bound::Unbounded);
        let later = self.older_matches_by_prefix.range::<str, _>(from_prefix);
        let below = later.take_while(move |(other, _)| other.starts_with(prefix));
        let candidates = above.chain(below.map(|(_, entries)| entries)).flatten();
        candidates.filter(|older| older.paths.overlaps(&newer.paths))
    }

    /// Whether `newer` is an ACME challenge that may precede all older matches, regardless of its namespace's rank.
    fn is_allowed_challenge(&self, newer: &HostMatch<'d>) -> bool {
        let mut overlapping = self.overlapping(newer);
        newer.is_acme_solver && overlapping.all(|older| self.may_precede(newer, older))
    }

    /// Returns the reason to drop the route with the matches `entries`, if older namespaces take all of its requests.
    fn drop_reason(&self, entries: &[HostMatch<'d>]) -> Option<String> {
        let owners = entries.iter().map(|newer| {
            let takes_all = |older: &&HostMatch<'d>| {
                !older.has_conditions && older.paths.covers(&newer.paths) && !self.may_precede(newer, older)
            };
            Some((newer, self.overlapping(newer).find(takes_all)?))
        });
        let owners: Vec<_> = owners.collect::<Option<_>>()?;
        let (newer, older) = owners.first()?;
        Some(format!(
            "path `{}` of host `{}` is not served, because the older Ingress `{}` has `{}` in another namespace; {SHARED_HOST_REMEDY}",
            newer.paths.prefix, self.name, older.ingress.object.name, older.paths.prefix
        ))
    }

    /// Returns the precedence rank for one namespace, whose matches are `entries`. Returns 0, which keeps the router's order,
    /// whenever that is safe.
    fn namespace_rank(
        &self,
        entries: &[HostMatch<'d>],
        has_tiers: bool,
        changes: &mut Vec<(usize, RouteChange)>,
    ) -> isize {
        let (mut is_hidden, mut has_conflict, mut yielding) = (false, false, BTreeMap::new());
        for newer in entries {
            for older in self.overlapping(newer) {
                if self.may_precede(newer, older) {
                    is_hidden |= newer.ingress.may_restrict_access()
                        && older.paths.is_regex()
                        && !newer.paths.is_regex();
                    continue;
                }
                has_conflict = true;
                if older.namespace_rank < 0
                    || (older.namespace_rank == 0 && (has_tiers || newer.may_outrank(older)))
                {
                    yielding.entry(newer.route_index).or_insert((newer, older));
                }
            }
        }
        if yielding.is_empty() {
            let needs_layer = is_hidden && !has_conflict;
            return if needs_layer { self.rank_range.1 + 1 } else { 0 };
        }
        for (index, (newer, older)) in yielding {
            let message = format!(
                "the paths of this namespace on `{}` only get requests that match no path of an older namespace, because one at `{}` \
                 could take those of Ingress `{}`; {SHARED_HOST_REMEDY}",
                self.name, newer.paths.prefix, older.ingress.object.name
            );
            changes.push((index, RouteChange::AddNote(message)));
        }
        self.rank_range.0 - 1
    }

    /// Returns the routes in `entries` that would take requests from an older namespace if their rank were `layer`. Skips
    /// routes that the older namespace uses for authentication.
    fn shadowing_routes(&self, entries: &[HostMatch<'d>], layer: isize) -> BTreeMap<usize, RouteChange> {
        let mut taken = BTreeMap::new();
        for newer in entries {
            let loses = |older: &&HostMatch<'d>| {
                let is_fallback = older.source == RouteSource::DefaultBackend && !older.is_restricted();
                let is_first = is_fallback
                    || layer > older.namespace_rank
                    || (layer == older.namespace_rank && newer.may_outrank(older));
                is_first && self.may_precede(newer, older) && !self.delegates_auth(older, newer)
            };
            let candidates = self.overlapping(newer).filter(loses);
            if let Some(older) = candidates.max_by_key(|older| older.paths.prefix.len()) {
                let (path, older) = (newer.paths.prefix.clone(), older.route_index);
                let change = RouteChange::ShadowsOlderRoute { path, older };
                taken.entry(newer.route_index).or_insert(change);
            }
        }
        taken
    }

    /// Whether `newer` may get requests that `older` matches too.
    fn may_precede(&self, newer: &HostMatch<'d>, older: &HostMatch<'d>) -> bool {
        let is_new = match older.source {
            RouteSource::DefaultBackend => newer.source != RouteSource::DefaultBackend,
            _ => !newer.paths.is_same_path(&older.paths),
        };
        let is_below = is_new && newer.paths.prefix.starts_with(&older.paths.prefix);
        let is_exempt = newer.is_acme_solver && !older.paths.is_acme_challenge();
        let is_open = is_exempt || !older.is_restricted_for(newer);
        is_below && (self.delegates_auth(older, newer) || (is_open && !self.would_intercept_auth(newer)))
    }

    /// Whether `older` relies on `newer` for authentication. That is the case if the `auth-url` of `older` points to a Service
    /// in the namespace of `newer`. It is also the case if the path of `newer` matches that URL or the sign-in page. The
    /// documented setups of authentik and oauth2-proxy need this.
    fn delegates_auth(&self, older: &HostMatch<'d>, newer: &HostMatch<'d>) -> bool {
        let auth = older.ingress.options.external_auth.as_ref();
        let Some(auth) = auth.filter(|_| newer.paths.prefix != "/") else {
            return false;
        };
        if let Some((service, _)) = auth.kubernetes_service_and_port(self.objects) {
            return service.namespace == newer.ingress.object.name.namespace;
        }
        let host = self.name.to_string();
        let (auth_host, auth_path) = auth.url_host_and_path(&host);
        let own_path = (auth_host == host).then_some(auth_path);
        let mut auth_paths = own_path.into_iter().chain(auth.sign_in_path(&host));
        auth_paths.any(|path| newer.paths.may_contain(&path.to_ascii_lowercase()))
    }

    /// Whether `newer` would answer the authentication requests of an older Ingress in another namespace.
    fn would_intercept_auth(&self, newer: &HostMatch<'d>) -> bool {
        self.auth_url_paths.iter().any(|(path, ingress)| {
            let is_foreign = ingress.object.name.namespace != newer.ingress.object.name.namespace;
            is_foreign && ingress.age_rank < newer.ingress.age_rank && newer.paths.may_contain(path)
        })
    }
}

impl HostMatch<'_> {
    /// Whether the match has a limit or access control of its own.
    fn is_restricted(&self) -> bool {
        let options = &self.ingress.options;
        self.is_rate_limited
            || self.source == RouteSource::Snippet
            || options.fail_closed_reason.is_some()
            || (options.has_access_control() && options.has_own_access_rules)
    }

    /// Whether the match has a restriction that `newer` could bypass. An access control from the ConfigMap of ingress-nginx
    /// counts only if `newer` does not inherit it unchanged.
    fn is_restricted_for(&self, newer: &Self) -> bool {
        let newer_options = &newer.ingress.options;
        self.is_restricted()
            || (self.ingress.options.has_access_control()
                && (newer_options.has_own_access_rules || !newer_options.is_nginx_class))
    }

    /// Whether the router may prefer this match to `other` within one tier.
    fn may_outrank(&self, other: &Self) -> bool {
        if self.paths.is_exact() || other.paths.is_exact() {
            return self.paths.is_exact();
        }
        match (self.paths.is_regex(), other.paths.is_regex()) {
            (true, true) => {
                self.has_conditions
                    || (self.has_http_match && !other.has_http_match)
                    || self.route_index < other.route_index
            }
            (false, false) => self.paths.prefix.len() >= other.paths.prefix.len(),
            (is_regex, _) => is_regex,
        }
    }
}

/// Isolates `route` from the browser origin of a protected host. The route then receives no credentials, and its responses
/// cannot set cookies or run scripts.
fn isolate_from_browser_origin(route: &mut Route<'_>) {
    let origin = route.origin();
    let request = Item::of_json(&origin, &json!({"remove": ["Authorization", "Cookie"]}));
    let response = json!({"set": {"Content-Security-Policy": "sandbox"}, "remove": ["Set-Cookie"]});
    let response = Item::of_json(&origin, &response);
    for rule in &mut route.rules {
        let filters = &mut rule.action.filters;
        let (forward, common) = (&mut filters.forwarding_settings, &mut filters.common_settings);
        forward.retain(|(key, _)| !matches!(*key, "request_headers" | "session_cookie"));
        forward.push(("request_headers", request.clone()));
        common.retain(|(key, _)| *key != "response_headers");
        common.push(("response_headers", response.clone()));
    }
}
