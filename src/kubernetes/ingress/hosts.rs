//! The settings that Ingresses with the same host share, because ingress-nginx merges them into one server.
//!
//! Between namespaces, settings are inherited in one direction only: from the namespaces that used a host first to the later
//! ones.

use std::collections::{BTreeMap, BTreeSet};

use weir_config::document::Item;

use super::passthrough::HostTlsPassthrough;
use super::resource::{Ingress, is_root_path};
use crate::gateway_api::HostSharingPolicy;
use crate::resources::spec::ingress::IngressPath;
use crate::resources::{Hostname, Name};

/// Identifies a group of Ingresses whose settings for one host are merged. Normally a group is one namespace. On a shared host,
/// all Ingresses of ingress-nginx form one group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct MergeGroup<'i> {
    is_nginx: bool,
    namespace: &'i str,
}

type HostSettingsByGroup<'i> = BTreeMap<MergeGroup<'i>, HostSettings<'i>>;

/// All hosts of the Ingresses, by name.
pub(crate) struct Hosts<'i> {
    by_name: BTreeMap<&'i str, HostSettingsByGroup<'i>>,
    tenancy: &'i HostSharingPolicy,
}

/// The merged settings of one host, for one group of Ingresses.
#[derive(Default)]
pub(crate) struct HostSettings<'i> {
    /// The age rank of the host's oldest Ingress, and of its oldest one with TLS. Lower is older.
    age_rank: Option<usize>,
    oldest_tls_ingress_rank: Option<usize>,
    tenant: &'i str,
    /// The oldest Ingress of another namespace that used the host first.
    pub(crate) older_ingress: Option<&'i Name>,
    /// Whether a namespace that used the host earlier has `tls` for it.
    pub(crate) older_has_tls: bool,
    /// The Ingress that receives the host's TLS connections by passthrough, if it is in a namespace that used the host earlier.
    pub(crate) passthrough_owner: Option<&'i Name>,
    /// Whether all paths of the host are regular expressions.
    pub(crate) has_regex_paths: bool,
    pub(crate) has_tls: bool,
    /// Whether some paths of the host may redirect to HTTPS.
    pub(crate) may_redirect: bool,
    /// The reason why all paths of the host reject every request.
    pub(crate) fail_closed_reason: Option<String>,
    pub(crate) aliases: Vec<Hostname>,
    /// The redirect of `app-root`.
    pub(crate) app_root_redirect: Option<&'i Item>,
    pub(crate) passthrough: HostTlsPassthrough<'i>,
    /// The host's paths as written, with their lengths, which order regular expressions.
    paths: BTreeSet<(usize, &'i str)>,
    /// The oldest Ingress with each path, by [`path_owner_key`].
    path_owners: BTreeMap<(&'i str, bool), (&'i Ingress<'i>, &'i IngressPath)>,
    default_backend_owner: Option<&'i Name>,
    /// The oldest Ingress, whose annotations apply to requests that match no path.
    oldest_ingress: Option<&'i Name>,
    /// Whether a path, a default backend or another group handles all otherwise unmatched requests.
    has_catch_all: bool,
    /// The oldest canary Ingress and its path entry, by path and path type.
    canaries: BTreeMap<(&'i str, &'i str), (&'i Ingress<'i>, &'i IngressPath)>,
}

impl<'i> Hosts<'i> {
    /// Merges `ingresses`, which are sorted oldest first.
    pub(crate) fn new(ingresses: &'i [Ingress<'i>], tenancy: &'i HostSharingPolicy) -> Self {
        let mut hosts = Self {
            by_name: BTreeMap::new(),
            tenancy,
        };
        for ingress in ingresses {
            for rule in &ingress.object.spec.rules {
                let host = hosts.entry(ingress, &rule.host);
                host.add_ingress(ingress, &rule.host, &rule.http.paths);
            }
            if ingress.object.spec.default_backend.is_some() {
                for (_, name) in ingress.default_backend_hosts() {
                    hosts.entry(ingress, name).add_ingress(ingress, name, &[]);
                }
            }
        }
        hosts.inherit_wildcard_tls();
        hosts.share_access_controls(ingresses);
        hosts.drop_taken_aliases();
        for (name, groups) in hosts.by_name.iter_mut().filter(|(_, groups)| groups.len() > 1) {
            inherit_from_older_groups(name, groups);
            assign_unmatched_requests(groups);
        }
        hosts
    }

    /// Whether another Ingress serves the host `name`. If so, `ingress` does not redirect the requests for that host. Newer
    /// Ingresses of other namespaces do not count.
    pub(crate) fn is_redirect_source_taken(&self, ingress: &Ingress<'_>, name: &str) -> bool {
        let namespace = &ingress.object.name.namespace;
        let tenant = self.tenancy.tenant_on_host_name(name, namespace);
        let mut hosts = self.by_name.get(name).into_iter().flat_map(BTreeMap::values);
        hosts.any(|host| host.tenant == tenant || host.age_rank.is_some_and(|age| age < ingress.age_rank))
    }

    /// Returns the settings of the host `name` for the group of `ingress`.
    pub(crate) fn get(&self, ingress: &'i Ingress<'i>, name: &str) -> Option<&HostSettings<'i>> {
        self.by_name.get(name)?.get(&self.merge_group(ingress, name))
    }

    fn merge_group(&self, ingress: &'i Ingress<'i>, name: &str) -> MergeGroup<'i> {
        let (is_nginx, namespace) = (ingress.options.is_nginx_class, &*ingress.object.name.namespace);
        let namespace = if is_nginx {
            self.tenancy.tenant_on_host_name(name, namespace)
        } else {
            namespace
        };
        MergeGroup { is_nginx, namespace }
    }

    fn entry(&mut self, ingress: &'i Ingress<'i>, name: &'i str) -> &mut HostSettings<'i> {
        let group = self.merge_group(ingress, name);
        let namespace = &ingress.object.name.namespace;
        let tenant = self.tenancy.tenant_on_host_name(name, namespace);
        let host = self.by_name.entry(name).or_default().entry(group).or_default();
        host.tenant = tenant;
        host
    }

    /// Enables TLS on hosts that a wildcard host with TLS covers, unless the wildcard is newer and from another namespace.
    fn inherit_wildcard_tls(&mut self) {
        let mut covered = Vec::new();
        for (name, groups) in &self.by_name {
            let wildcard = name.split_once('.').map(|(_, parent)| format!("*.{parent}"));
            let Some(wildcards) = wildcard.and_then(|wildcard| self.by_name.get(&*wildcard)) else {
                continue;
            };
            for (group, host) in groups {
                let applies = |(other, wildcard): (&MergeGroup<'_>, &HostSettings<'_>)| {
                    let is_trusted =
                        host.tenant.is_empty() || wildcard.oldest_tls_ingress_rank < host.age_rank;
                    wildcard.has_tls && (other == group || (group.is_nginx && other.is_nginx && is_trusted))
                };
                covered.extend(wildcards.iter().any(applies).then_some((*name, *group)));
            }
        }
        for (name, group) in covered {
            let groups = self.by_name.get_mut(name);
            if let Some(host) = groups.and_then(|groups| groups.get_mut(&group)) {
                (host.has_tls, host.may_redirect) = (true, true);
            }
        }
    }

    /// Keeps access controls effective on hosts where one tenant has Ingresses of several groups.
    fn share_access_controls(&mut self, ingresses: &'i [Ingress<'i>]) {
        for ingress in ingresses {
            let namespace = &*ingress.object.name.namespace;
            for rule in &ingress.object.spec.rules {
                let local = self.merge_group(ingress, &rule.host);
                let tenant = self.tenancy.tenant_on_host_name(&rule.host, namespace);
                let Some(groups) = self.by_name.get_mut(&*rule.host) else {
                    continue;
                };
                if ingress.may_restrict_access() {
                    let others = groups.iter_mut().filter(|(group, _)| **group != local);
                    let others = others.filter(|(_, host)| host.tenant == tenant);
                    others.for_each(|(_, host)| host.passthrough.add_protected_ingress(ingress));
                }
                // A namespace that moves an Ingress from ingress-nginx to another class keeps the settings of the host.
                let is_nginx = false;
                let keys = [local, MergeGroup { is_nginx, namespace }];
                if let (true, Some(nginx), Some(other)) =
                    (local.is_nginx, groups.get(&keys[0]), groups.get(&keys[1]))
                {
                    let has_patterns = nginx.has_regex_paths || other.has_regex_paths;
                    let closed = nginx.fail_closed_reason.clone();
                    let closed = closed.or_else(|| other.fail_closed_reason.clone());
                    for key in keys {
                        groups.entry(key).and_modify(|host| {
                            host.has_regex_paths = has_patterns;
                            host.fail_closed_reason.clone_from(&closed);
                        });
                    }
                }
            }
        }
    }

    /// Drops each host alias that an Ingress already uses as its host, as ingress-nginx does. The alias is kept if that Ingress
    /// is newer and in another namespace.
    fn drop_taken_aliases(&mut self) {
        let mut users = BTreeMap::<Hostname, Vec<_>>::new();
        for (name, groups) in &self.by_name {
            let claims = groups.values().map(|host| (host.tenant, host.age_rank));
            let hostname = Hostname::parse(name).unwrap_or(Hostname::Any);
            users.entry(hostname).or_default().extend(claims);
        }
        for host in self.by_name.values_mut().flat_map(BTreeMap::values_mut) {
            let takes = |(tenant, age): &(&str, Option<usize>)| {
                tenant.is_empty() || *tenant == host.tenant || (age.is_some() && *age < host.age_rank)
            };
            host.aliases
                .retain(|alias| !users.get(alias).is_some_and(|users| users.iter().any(takes)));
        }
    }
}

/// Copies the settings of each namespace to the namespaces that started to use the host `name` later.
fn inherit_from_older_groups<'i>(name: &str, groups: &mut HostSettingsByGroup<'i>) {
    let mut by_tenant = BTreeMap::<_, Vec<_>>::new();
    for (group, host) in groups.iter_mut().filter(|(_, host)| host.age_rank.is_some()) {
        let hosts = by_tenant.entry(host.tenant).or_default();
        hosts.push((group.is_nginx, host));
    }
    let mut tenants: Vec<_> = by_tenant.into_values().collect();
    tenants.sort_by_key(|hosts| hosts.iter().map(|(_, host)| host.age_rank).min());
    let mut older = HostSettings::<'i>::default();
    for mut hosts in tenants {
        for (is_nginx, host) in &mut hosts {
            (host.older_ingress, host.older_has_tls, host.passthrough_owner) =
                (older.older_ingress, older.older_has_tls, older.passthrough_owner);
            host.passthrough.older_foreign_ingress = older.older_ingress;
            if *is_nginx {
                host.inherit(&older);
            }
        }
        for (is_nginx, host) in hosts {
            older.older_ingress = older.older_ingress.or(host.oldest_ingress);
            older.older_has_tls |= host.has_tls;
            let relay = host.passthrough.connection_owner(name).ok().flatten();
            older.passthrough_owner = older.passthrough_owner.or(relay);
            if is_nginx {
                older.inherit(host);
            }
        }
    }
}

/// Decides which group of Ingresses answers the requests that match no path. Only the oldest tenant may, and only if all of its
/// Ingresses belong to ingress-nginx.
fn assign_unmatched_requests(groups: &mut HostSettingsByGroup<'_>) {
    let mut oldest = groups.iter().filter(|(_, host)| host.older_ingress.is_none());
    let has_other_class = oldest.any(|(group, host)| host.age_rank.is_some() && !group.is_nginx);
    for host in groups.values_mut() {
        host.has_catch_all |= has_other_class || host.older_ingress.is_some();
    }
}

impl<'i> HostSettings<'i> {
    fn add_ingress(&mut self, ingress: &'i Ingress<'i>, name: &str, paths: &'i [IngressPath]) {
        let options = &ingress.options;
        if let Some(annotation) = &options.host_fail_closed_annotation {
            let owner = ingress.object.name;
            let reason =
                || format!("`{annotation}` of Ingress `{owner}` may restrict access to the whole host");
            self.fail_closed_reason.get_or_insert_with(reason);
        }
        if options.canary.is_some() {
            for path in paths {
                let key = (&*path.path, &*path.path_type);
                self.canaries.entry(key).or_insert((ingress, path));
            }
            return;
        }
        self.age_rank.get_or_insert(ingress.age_rank);
        for path in paths {
            let key = path_owner_key(path);
            self.path_owners.entry(key).or_insert((ingress, path));
        }
        if ingress.object.spec.default_backend.is_some() {
            self.default_backend_owner.get_or_insert(ingress.object.name);
        }
        self.oldest_ingress = self.oldest_ingress.or(Some(ingress.object.name));
        self.app_root_redirect = self.app_root_redirect.or(options.app_root_redirect.as_ref());
        self.paths
            .extend(paths.iter().map(|one| (one.path.len(), &*one.path)));
        let matches_all = |one: &IngressPath| is_root_path(one) && one.path_type != "Exact";
        self.has_catch_all |= ingress.object.spec.default_backend.is_some() || paths.iter().any(matches_all);
        self.passthrough.add_ingress(ingress, paths);
        let is_rewritten = |path: &IngressPath| options.rewrite_target_for(path).is_some();
        self.has_regex_paths |= options.uses_regex || paths.iter().any(is_rewritten);
        self.has_tls |= ingress.has_tls_for(name);
        let tls_rank = self.has_tls.then_some(ingress.age_rank);
        self.oldest_tls_ingress_rank = self.oldest_tls_ingress_rank.or(tls_rank);
        self.may_redirect |= self.has_tls || options.is_https_forced;
        if self.aliases.is_empty() {
            self.aliases.clone_from(&options.host_aliases);
        }
    }

    /// Returns the other Ingress that takes all requests for `path`, if any. A `path` of `None` stands for the default backend.
    /// ingress-nginx drops such a shadowed path along with its redirects.
    pub(crate) fn shadowed_by(
        &self,
        ingress: &Ingress<'_>,
        path: Option<&'i IngressPath>,
    ) -> Option<&'i Name> {
        let owner = match path {
            Some(path) => {
                let (owner, owner_path) = self.path_owners.get(&path_owner_key(path))?;
                // In other classes, the route table resolves equal paths, which may differ in their conditions.
                let would_expose = owner_path.path_type != path.path_type && owner.may_restrict_access();
                (ingress.options.is_nginx_class || would_expose).then_some(owner.object.name)
            }
            None => {
                let root = self.path_owners.get(&("/", false));
                let root = root.map(|(owner, _)| owner.object.name);
                root.or(self.default_backend_owner)
                    .filter(|_| ingress.options.is_nginx_class)
            }
        };
        owner.filter(|owner| *owner != ingress.object.name)
    }

    /// Merges the host-wide settings of `other` into these.
    fn inherit(&mut self, other: &Self) {
        self.has_regex_paths |= other.has_regex_paths;
        self.has_tls |= other.has_tls;
        self.may_redirect |= other.may_redirect;
        let own_reason = self.fail_closed_reason.take();
        self.fail_closed_reason = own_reason.or_else(|| other.fail_closed_reason.clone());
        self.app_root_redirect = other.app_root_redirect.or(self.app_root_redirect);
        if self.aliases.is_empty() {
            self.aliases.clone_from(&other.aliases);
        }
    }

    /// Whether the Prefix path `one` needs a separate route with a trailing slash.
    ///
    /// ingress-nginx turns the plain Prefix path `/a` into `/a/` and `/a`. On a host with regular expressions, `/a/` ranks
    /// higher because it is longer. The separate route is needed if another path ranks between the two.
    pub(crate) fn needs_trailing_slash_variant(&self, ingress: &Ingress<'_>, one: &IngressPath) -> bool {
        let (options, path) = (&ingress.options, &*one.path);
        let is_plain =
            one.path_type == "Prefix" && !options.uses_regex && options.rewrite_target_for(one).is_none();
        if !(options.is_nginx_class && self.has_regex_paths && is_plain) || path.ends_with('/') {
            return false;
        }
        let longer = format!("{path}/");
        let between = (path.len(), path)..=(longer.len(), &*longer);
        self.older_ingress.is_some() || self.paths.range(between).any(|(_, other)| *other != path)
    }

    /// Returns the host's paths, each with the Ingress that owns it.
    pub(crate) fn owned_paths(&self) -> impl Iterator<Item = (&'i Ingress<'i>, &'i IngressPath)> {
        self.path_owners.values().copied()
    }

    pub(crate) fn has_path(&self, path: &str) -> bool {
        self.paths.contains(&(path.len(), path))
    }

    /// Whether `ingress` must answer the requests that match no path. nginx never passes them on to a wildcard or catch-all host.
    pub(crate) fn handles_unmatched_requests(&self, ingress: &Ingress<'_>, name: &str) -> bool {
        let is_needed =
            !name.is_empty() || self.app_root_redirect.is_some() || ingress.options.redirect.is_some();
        ingress.options.is_nginx_class
            && is_needed
            && !self.has_catch_all
            && self.oldest_ingress == Some(ingress.object.name)
    }

    /// Returns the canary Ingress for `path`, with its entry for that path.
    pub(crate) fn canary(&self, path: &'i IngressPath) -> Option<(&'i Ingress<'i>, &'i IngressPath)> {
        self.canaries.get(&(&*path.path, &*path.path_type)).copied()
    }
}

/// Returns the key that identifies duplicate paths: the text of `path`, and whether its type is Exact. The types Prefix and
/// ImplementationSpecific share a key, because they compete for the same requests.
fn path_owner_key(path: &IngressPath) -> (&str, bool) {
    let text = if is_root_path(path) { "/" } else { &path.path };
    (text, path.path_type == "Exact")
}
