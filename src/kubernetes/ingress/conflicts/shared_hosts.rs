//! Confines the guests of a host: the namespaces that came to it after another one, their senior.
//!
//! A guest may serve the requests that no senior serves, and add more specific paths below a senior's path that has no access control
//! or limit. A path that lies entirely in a senior's is dropped. If the router might still prefer a guest's path, as it does with
//! regular expressions, all paths of that guest get a lower tier, which keeps their order among each other. Where a guest does take
//! requests from a senior, both Ingresses get an advisory Event.
//!
//! The exception is the exact path of an HTTP-01 challenge, which a guest may serve below a protected path too, in a sandbox.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use serde_json::json;
use weir_config::document::Item;

use super::draft::Draft;
use super::path_set::Area;
use crate::gateway_api::Tenancy;
use crate::ingress::resource::Ingress;
use crate::ingress::routes::Role;
use crate::kong::Restrictions;
use crate::limit_policy::Limits;
use crate::report::{Diagnostics, Told};
use crate::resources::{Hostname, Kind, Name, Objects};
use crate::route_model::{Filters, Match, Route};

const REMEDY: &str = "if the namespaces trust each other, add the host to `kubernetes.shared_hosts`";

/// One match of a route on one host.
struct Entry<'d> {
    /// The position of the route, which orders regular expressions.
    index: usize,
    ingress: &'d Ingress<'d>,
    role: Role,
    area: Area<'d>,
    has_conditions: bool,
    /// The route also has a match with the scheme condition, which outranks other regular expressions.
    has_plain_match: bool,
    is_limited: bool,
    /// It is the exact path of an HTTP-01 challenge, and has no plugin that could undo the [`sandbox`].
    is_solver: bool,
    /// The layer of its namespace. A higher one takes precedence.
    layer: isize,
}

/// The routes of one host, while its namespaces are added oldest first.
struct SharedHost<'d> {
    name: &'d Hostname,
    objects: &'d Objects,
    restrictions: &'d Restrictions,
    /// The paths of the host that `auth-url`s name, each with its Ingress.
    auth_paths: &'d [(String, &'d Ingress<'d>)],
    /// The entries of the seniors, by prefix.
    seniors: BTreeMap<String, Vec<Entry<'d>>>,
    layers: (isize, isize),
}

/// What happens to one route on one host.
enum Change {
    Drop(String),
    /// Drops the 404 of a host, because a guest takes all requests.
    Replace,
    Note(String),
    Tier(usize),
    /// Applies the [`sandbox`].
    Sandbox,
    /// The route gets the requests for `path`, which the route at the index `senior` matches too.
    Takes {
        path: String,
        senior: usize,
    },
}

/// Drops and reorders the paths of guests in `drafts`, which are in the order of the configuration, and reports that. Returns
/// advisories about the requests that guests still take.
pub(crate) fn confine(
    drafts: &mut [Draft<'_, '_>],
    (tenancy, restrictions): (&Tenancy, &Restrictions),
    (limits, objects): (&Limits<'_>, &Objects),
    diagnostics: &mut Diagnostics,
) -> Told {
    let mut hosts = BTreeMap::<&Hostname, BTreeMap<&str, Vec<usize>>>::new();
    let mut auth_paths = BTreeMap::<Hostname, Vec<_>>::new();
    for (index, Draft { ingress, route, .. }) in drafts.iter().enumerate() {
        for host in &route.hostnames {
            let tenant = tenancy.tenant(host, &route.name.namespace);
            let tenants = hosts.entry(host).or_default();
            tenants.entry(tenant).or_default().push(index);
            if let Some(auth) = &ingress.ways.auth
                && let (name, path) = auth.endpoint(&host.to_string())
                && let Some(name) = Hostname::read(&name)
            {
                auth_paths
                    .entry(name)
                    .or_default()
                    .push((path.to_ascii_lowercase(), *ingress));
            }
        }
    }
    let (mut changes, mut advice) = (Vec::new(), Told::new());
    // With exclusive hosts, the routes of guests are removed later.
    let mut advise = |guest: &Name, senior: &Name, requests: String| {
        let message = format!(
            "Ingress `{guest}` gets the requests for {requests}, which the older Ingress `{senior}` of another namespace matches too; \
             set `kubernetes.exclusive_hosts` to forbid this, or add the host to `kubernetes.shared_hosts`"
        );
        let names = [guest, senior].into_iter().filter(|_| !tenancy.is_exclusive);
        advice.extend(names.map(|name| ((Kind::Ingress, name.clone()), message.clone())));
    };
    for (host, guest, senior) in hosts_below_wildcards(&hosts, drafts) {
        advise(guest.object.name, senior.object.name, format!("host `{host}`"));
    }
    for (name, tenants) in hosts.into_iter().filter(|(_, tenants)| tenants.len() > 1) {
        let host = SharedHost {
            name,
            objects,
            restrictions,
            auth_paths: auth_paths.get(name).map_or(&[], Vec::as_slice),
            seniors: BTreeMap::new(),
            layers: (0, 0),
        };
        let of_host = host.arrange(tenants.into_values().collect(), drafts, limits);
        for (index, change) in of_host {
            changes.push((index, name.clone(), change));
        }
    }
    for (index, host, change) in changes {
        let Draft { ingress, route, .. } = &mut drafts[index];

        let message = match change {
            Change::Takes { path, senior } => {
                advise(
                    ingress.object.name,
                    drafts[senior].route.name,
                    format!("path `{path}` of host `{host}`"),
                );
                continue;
            }
            Change::Tier(tier) => {
                route.tiers.insert(host, tier);
                continue;
            }
            Change::Sandbox => {
                sandbox(route);
                continue;
            }
            // The guest that would take all requests loses its routes.
            Change::Replace if tenancy.is_exclusive => continue,
            Change::Replace => {
                route.hostnames.retain(|other| *other != host);
                continue;
            }
            Change::Drop(message) => {
                route.hostnames.retain(|other| *other != host);
                message
            }
            Change::Note(message) => message,
        };
        ingress.warn_of_lost_requests(message, diagnostics);
    }
    advice
}

/// Returns each host whose oldest Ingress is newer than that of the nearest wildcard above it, in another namespace, with both
/// Ingresses. `hosts` has indexes into `drafts`, by host and tenant.
fn hosts_below_wildcards<'h, 'i, 'o>(
    hosts: &BTreeMap<&'h Hostname, BTreeMap<&str, Vec<usize>>>,
    drafts: &[Draft<'i, 'o>],
) -> Vec<(&'h Hostname, &'i Ingress<'o>, &'i Ingress<'o>)> {
    let oldest = |(host, tenants): (&&'h Hostname, &BTreeMap<&str, Vec<usize>>)| {
        let indexes = tenants
            .iter()
            .filter(|(tenant, _)| !tenant.is_empty())
            .flat_map(|(_, indexes)| indexes);
        Some((
            *host,
            indexes
                .map(|index| drafts[*index].ingress)
                .min_by_key(|ingress| ingress.age)?,
        ))
    };
    let owners: BTreeMap<_, _> = hosts.iter().filter_map(oldest).collect();
    let below = owners.iter().filter_map(|(host, guest)| {
        let senior = host
            .wildcards()
            .iter()
            .find_map(|wildcard| owners.get(wildcard).copied())?;
        let is_foreign = senior.object.name.namespace != guest.object.name.namespace;
        (is_foreign && senior.age < guest.age).then_some((*host, *guest, senior))
    });
    below.collect()
}

impl<'d> SharedHost<'d> {
    /// Decides about the routes of all `tenants`, which are indexes into `drafts`.
    fn arrange(
        mut self,
        mut tenants: Vec<Vec<usize>>,
        drafts: &'d [Draft<'d, 'd>],
        limits: &Limits<'_>,
    ) -> Vec<(usize, Change)> {
        tenants.sort_by_cached_key(|indexes| indexes.iter().map(|index| drafts[*index].ingress.age).min());
        let (mut changes, mut ranks) = (Vec::new(), Vec::new());
        let own_tier = |index: usize| drafts[index].route.tiers.get(self.name).copied();
        let is_not_found = |index: &usize| drafts[*index].role == Role::NotFound;
        let mut unmatched: Vec<_> = tenants.iter().flatten().copied().filter(is_not_found).collect();
        let has_any_tier = tenants.iter().flatten().any(|index| own_tier(*index).is_some());
        let mut solvers = Vec::new();
        for indexes in tenants {
            let (mut entries, mut challenges) = (Vec::new(), Vec::new());
            for index in indexes.iter().copied().filter(|index| !is_not_found(index)) {
                let of_route = self.entries(index, &drafts[index], limits);
                match self.drop_reason(&of_route) {
                    Some(message) => changes.push((index, Change::Drop(message))),
                    None if of_route.iter().all(|one| self.is_free_challenge(one)) => {
                        challenges.extend(of_route);
                    }
                    None => entries.extend(of_route),
                }
            }
            changes.extend(self.taken_paths(&challenges, isize::MAX));
            solvers.extend(challenges.iter().map(|one| one.index));
            let exempt = entries.iter().chain(&challenges).filter(|guest| {
                guest.is_solver
                    && self
                        .overlapping(guest)
                        .any(|senior| senior.is_guarded_against(guest))
            });
            changes.extend(exempt.map(|guest| (guest.index, Change::Sandbox)));
            if entries
                .iter()
                .any(|one| one.area.is_everything() && !one.has_conditions)
            {
                changes.extend(unmatched.drain(..).map(|index| (index, Change::Replace)));
            }
            let has_tiers = indexes.iter().any(|index| own_tier(*index).is_some());
            let layer = self.layer(&entries, has_tiers, &mut changes);
            self.layers = (self.layers.0.min(layer), self.layers.1.max(layer));
            changes.extend(self.taken_paths(&entries, layer));
            let claiming: BTreeSet<_> = entries
                .iter()
                .filter(|one| one.role != Role::DefaultBackend || one.is_guarded())
                .map(|one| one.index)
                .collect();
            // Open default backends and the 404 only get what no path of any namespace matches.
            ranks.extend(
                claiming
                    .into_iter()
                    .map(|index| (index, (layer, own_tier(index).unwrap_or(0)))),
            );
            for entry in entries.into_iter().chain(challenges) {
                self.seniors
                    .entry(entry.area.prefix.clone())
                    .or_default()
                    .push(Entry { layer, ..entry });
            }
        }
        if self.layers != (0, 0) {
            let distinct: BTreeSet<_> = ranks.iter().map(|(_, rank)| *rank).collect();
            let tiers: BTreeMap<_, _> = distinct.into_iter().zip(1..).collect();
            changes.extend(
                ranks
                    .iter()
                    .map(|(index, rank)| (*index, Change::Tier(tiers[rank]))),
            );
        }
        // Within one tier, an exact path comes first anyway.
        if has_any_tier || self.layers != (0, 0) {
            changes.extend(solvers.into_iter().map(|index| (index, Change::Tier(usize::MAX))));
        }
        changes
    }

    fn entries(&self, index: usize, draft: &'d Draft<'d, 'd>, limits: &Limits<'_>) -> Vec<Entry<'d>> {
        let matches = || draft.route.rules.iter().flat_map(|rule| &rule.matches);
        let has_plain_match = matches().any(|one| one.is_plain);
        let (ways, mut services) = (&draft.ingress.ways, draft.route.services.iter());
        let has_plugins = ways.has_restricting_plugins
            || services.any(|name| self.restrictions.apply_to_service(name, self.objects));
        let is_limited = has_plugins || ways.is_limited() || limits.has_policy_for(&draft.route);
        let entry = |one: &'d Match| Entry {
            index,
            ingress: draft.ingress,
            role: draft.role,
            area: Area::of(&one.path),
            has_conditions: one.has_conditions(),
            has_plain_match,
            is_limited,
            is_solver: draft.role == Role::Path && one.path.is_acme_challenge() && !has_plugins,
            layer: 0,
        };
        matches().filter(|one| !one.is_plain).map(entry).collect()
    }

    /// The entries of seniors that may match a request of `guest`.
    fn overlapping<'s>(&'s self, guest: &'s Entry<'d>) -> impl Iterator<Item = &'s Entry<'d>> {
        let prefix = &*guest.area.prefix;
        let above = (1..prefix.len()).filter_map(|length| self.seniors.get(prefix.get(..length)?));
        let below = self
            .seniors
            .range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        let below = below
            .take_while(move |(other, _)| other.starts_with(prefix))
            .map(|(_, entries)| entries);
        above
            .chain(below)
            .flatten()
            .filter(|senior| senior.area.overlaps(&guest.area))
    }

    /// Whether `guest` is a challenge that may precede all seniors, whatever the layer of its namespace.
    fn is_free_challenge(&self, guest: &Entry<'d>) -> bool {
        guest.is_solver
            && self
                .overlapping(guest)
                .all(|senior| self.may_precede(guest, senior))
    }

    /// Why the route with these `entries` would get no requests.
    fn drop_reason(&self, entries: &[Entry<'d>]) -> Option<String> {
        let owners = entries.iter().map(|guest| {
            let takes_all = |senior: &&Entry<'d>| {
                !senior.has_conditions && senior.area.covers(&guest.area) && !self.may_precede(guest, senior)
            };
            Some((guest, self.overlapping(guest).find(takes_all)?))
        });
        let owners: Vec<_> = owners.collect::<Option<_>>()?;
        let (guest, senior) = owners.first()?;
        Some(format!(
            "path `{}` of host `{}` is not served, because the older Ingress `{}` has `{}` in another namespace; {REMEDY}",
            guest.area.prefix, self.name, senior.ingress.object.name, senior.area.prefix
        ))
    }

    /// The layer for the `entries` of one guest: the router's own order if that is safe.
    fn layer(&self, entries: &[Entry<'d>], has_tiers: bool, changes: &mut Vec<(usize, Change)>) -> isize {
        let (mut is_hidden, mut has_conflict, mut yielding) = (false, false, BTreeMap::new());
        for guest in entries {
            for senior in self.overlapping(guest) {
                if self.may_precede(guest, senior) {
                    is_hidden |= guest.ingress.may_restrict_access()
                        && senior.area.is_regex()
                        && !guest.area.is_regex();
                    continue;
                }
                has_conflict = true;
                if senior.layer < 0 || (senior.layer == 0 && (has_tiers || guest.may_outrank(senior))) {
                    yielding.entry(guest.index).or_insert((guest, senior));
                }
            }
        }
        if yielding.is_empty() {
            return if is_hidden && !has_conflict {
                self.layers.1 + 1
            } else {
                0
            };
        }
        for (index, (guest, senior)) in yielding {
            let message = format!(
                "the paths of this namespace on `{}` only get requests that match no path of an older namespace, because one at `{}` \
                 could take those of Ingress `{}`; {REMEDY}",
                self.name, guest.area.prefix, senior.ingress.object.name
            );
            changes.push((index, Change::Note(message)));
        }
        self.layers.0 - 1
    }

    /// The routes with these `entries` that take requests from a senior in `layer`, unless the senior relies on them.
    fn taken_paths(&self, entries: &[Entry<'d>], layer: isize) -> BTreeMap<usize, Change> {
        let mut taken = BTreeMap::new();
        for guest in entries {
            let loses = |senior: &&Entry<'d>| {
                let is_fallback = senior.role == Role::DefaultBackend && !senior.is_guarded();
                let is_first = is_fallback
                    || layer > senior.layer
                    || (layer == senior.layer && guest.may_outrank(senior));
                is_first && self.may_precede(guest, senior) && !self.delegates(senior, guest)
            };
            let seniors = self.overlapping(guest).filter(loses);
            if let Some(senior) = seniors.max_by_key(|senior| senior.area.prefix.len()) {
                taken.entry(guest.index).or_insert_with(|| Change::Takes {
                    path: guest.area.prefix.clone(),
                    senior: senior.index,
                });
            }
        }
        taken
    }

    /// Whether `guest` may get requests that `senior` matches too.
    fn may_precede(&self, guest: &Entry<'d>, senior: &Entry<'d>) -> bool {
        let is_new = match senior.role {
            Role::DefaultBackend => guest.role != Role::DefaultBackend,
            _ => !guest.area.is_same_path(&senior.area),
        };
        let is_below = is_new && guest.area.prefix.starts_with(&senior.area.prefix);
        let is_exempt = guest.is_solver && !senior.area.names_acme_challenges();
        let is_open = is_exempt || !senior.is_guarded_against(guest);
        is_below && (self.delegates(senior, guest) || (is_open && !self.would_take_authentication(guest)))
    }

    /// Whether `senior` relies on `guest` for its logins: the guest's namespace has the Service of `auth-url`, or its path has that
    /// URL or the sign-in page. The documented setups of authentik and oauth2-proxy need this.
    fn delegates(&self, senior: &Entry<'d>, guest: &Entry<'d>) -> bool {
        let auth = senior.ingress.ways.auth.as_ref();
        let Some(auth) = auth.filter(|_| guest.area.prefix != "/") else {
            return false;
        };
        if let Some((service, _)) = auth.service(self.objects) {
            return service.namespace == guest.ingress.object.name.namespace;
        }
        let host = self.name.to_string();
        let (auth_host, auth_path) = auth.endpoint(&host);
        let mut paths = (auth_host == host)
            .then_some(auth_path)
            .into_iter()
            .chain(auth.sign_in_path(&host));
        paths.any(|path| guest.area.may_contain(&path.to_ascii_lowercase()))
    }

    /// Whether `guest` would answer the authentication requests of an older Ingress in another namespace.
    fn would_take_authentication(&self, guest: &Entry<'d>) -> bool {
        self.auth_paths.iter().any(|(path, ingress)| {
            let is_foreign = ingress.object.name.namespace != guest.ingress.object.name.namespace;
            is_foreign && ingress.age < guest.ingress.age && guest.area.may_contain(path)
        })
    }
}

impl Entry<'_> {
    /// Whether it has a limit or access control of its own.
    fn is_guarded(&self) -> bool {
        let ways = &self.ingress.ways;
        self.is_limited
            || self.role == Role::Snippet
            || ways.closed.is_some()
            || (ways.is_protected() && ways.has_own_access_rules)
    }

    /// An access control from the ConfigMap of ingress-nginx counts only against a guest that does not inherit it as it is.
    fn is_guarded_against(&self, guest: &Self) -> bool {
        let theirs = &guest.ingress.ways;
        self.is_guarded()
            || (self.ingress.ways.is_protected() && (theirs.has_own_access_rules || !theirs.is_nginx))
    }

    /// Whether the router may prefer it to `other` within one tier.
    fn may_outrank(&self, other: &Self) -> bool {
        if self.area.is_exact() || other.area.is_exact() {
            return self.area.is_exact();
        }
        match (self.area.is_regex(), other.area.is_regex()) {
            (true, true) => {
                self.has_conditions
                    || (self.has_plain_match && !other.has_plain_match)
                    || self.index < other.index
            }
            (false, false) => self.area.prefix.len() >= other.area.prefix.len(),
            (is_regex, _) => is_regex,
        }
    }
}

/// Keeps `route` from acting in the browser origin of a protected host: it gets no credentials, sets no cookies and runs no scripts.
fn sandbox(route: &mut Route<'_>) {
    let origin = route.origin();
    let request = Item::of_json(&origin, &json!({"remove": ["Authorization", "Cookie"]}));
    let response = json!({"set": {"Content-Security-Policy": "sandbox"}, "remove": ["Set-Cookie"]});
    let response = Item::of_json(&origin, &response);
    for rule in &mut route.rules {
        let Filters { upstream, always, .. } = &mut rule.action.filters;
        upstream.retain(|(key, _)| !matches!(*key, "request_headers" | "session_cookie"));
        upstream.push(("request_headers", request.clone()));
        always.retain(|(key, _)| *key != "response_headers");
        always.push(("response_headers", response.clone()));
    }
}
