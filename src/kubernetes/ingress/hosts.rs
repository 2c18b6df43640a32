//! What Ingresses with the same host share, because ingress-nginx merges them into one server.

use std::collections::{BTreeMap, BTreeSet};

use weir_settings::document::Item;

use super::Ingress;
use super::passthrough::Passthrough;
use super::path::is_root;
use crate::hostname::Hostname;
use crate::objects::Name;
use crate::types::ingress::IngressPath;

/// The Ingresses that can affect each other: all those of ingress-nginx (`None`), or else those of one namespace.
type Group<'i> = Option<&'i str>;

/// All hosts of the Ingresses.
pub(super) struct Hosts<'i>(BTreeMap<(Group<'i>, &'i str), Host<'i>>);

/// The settings of one host.
#[derive(Default)]
pub(super) struct Host<'i> {
    /// All of its paths are regular expressions.
    pub(super) has_patterns: bool,
    pub(super) has_tls: bool,
    /// Some of its paths may redirect to HTTPS.
    pub(super) may_redirect: bool,
    /// Why all of its paths are closed.
    pub(super) closed: Option<String>,
    pub(super) aliases: Vec<Hostname>,
    /// The redirect of `app-root`.
    pub(super) app_root: Option<&'i Item>,
    pub(super) passthrough: Passthrough<'i>,
    /// Its paths as they are written, with their lengths, which order regular expressions.
    paths: BTreeSet<(usize, &'i str)>,
    /// The oldest Ingress with each path and path type, and with a default backend.
    owners: BTreeMap<(&'i str, &'i str), &'i Name>,
    default_owner: Option<&'i Name>,
    /// The oldest Ingress, whose annotations apply to requests that match no path.
    first: Option<&'i Name>,
    /// Some path or default backend takes all requests, or an Ingress of another class shares the host.
    is_covered: bool,
    /// The oldest canary by path and path type, and that path in it.
    canaries: BTreeMap<(&'i str, &'i str), (&'i Ingress<'i>, &'i IngressPath)>,
}

impl<'i> Hosts<'i> {
    /// Merges `ingresses`, which are sorted oldest first.
    pub(super) fn new(ingresses: &'i [Ingress<'i>]) -> Self {
        let mut hosts = BTreeMap::<_, Host<'_>>::new();
        for ingress in ingresses {
            for rule in &ingress.object.spec.rules {
                hosts.entry((group(ingress), &*rule.host)).or_default().add(
                    ingress,
                    &rule.host,
                    &rule.http.paths,
                );
            }
            if ingress.object.spec.default_backend.is_some() {
                let defaults = ingress.default_hosts().into_iter();
                defaults.for_each(|(_, name)| {
                    hosts
                        .entry((group(ingress), name))
                        .or_default()
                        .add(ingress, name, &[]);
                });
            }
        }
        // A host also uses the certificate of the wildcard host above it.
        let has_wildcard_tls = |(group, name): &&(Group<'i>, &'i str)| {
            let wildcard = name.split_once('.').map(|(_, parent)| format!("*.{parent}"));
            wildcard.is_some_and(|wildcard| hosts.get(&(*group, &*wildcard)).is_some_and(|host| host.has_tls))
        };
        let covered: Vec<_> = hosts.keys().filter(has_wildcard_tls).copied().collect();
        for key in covered {
            hosts
                .entry(key)
                .and_modify(|host| (host.has_tls, host.may_redirect) = (true, true));
        }
        let shared: Vec<_> = hosts
            .keys()
            .filter(|(group, _)| group.is_some())
            .map(|(_, name)| (None, *name))
            .collect();
        for key in shared {
            hosts.entry(key).and_modify(|host| host.is_covered = true);
        }
        share_protection(&mut hosts, ingresses);
        // ingress-nginx drops an alias that is the host of an Ingress.
        let names: BTreeSet<Hostname> = hosts
            .keys()
            .filter_map(|(_, name)| Hostname::read(name))
            .collect();
        for host in hosts.values_mut() {
            host.aliases.retain(|alias| !names.contains(alias));
        }
        Self(hosts)
    }

    /// The names of all hosts.
    pub(super) fn names(&self) -> BTreeSet<&'i str> {
        self.0.keys().map(|(_, name)| *name).collect()
    }

    /// The settings of a host that `ingress` has.
    pub(super) fn get(&self, ingress: &'i Ingress<'i>, name: &'i str) -> Option<&Host<'i>> {
        self.0.get(&(group(ingress), name))
    }
}

impl<'i> Host<'i> {
    fn add(&mut self, ingress: &'i Ingress<'i>, name: &str, paths: &'i [IngressPath]) {
        let ways = &ingress.ways;
        if let Some(annotation) = &ways.closes_host {
            let owner = ingress.object.name;
            let reason =
                || format!("`{annotation}` of Ingress `{owner}` may restrict access to the whole host");
            self.closed.get_or_insert_with(reason);
        }
        if ways.canary.is_some() {
            for path in paths {
                self.canaries
                    .entry((&path.path, &path.path_type))
                    .or_insert((ingress, path));
            }
            return;
        }
        for path in paths {
            self.owners
                .entry((&path.path, &path.path_type))
                .or_insert(ingress.object.name);
        }
        if ingress.object.spec.default_backend.is_some() {
            self.default_owner.get_or_insert(ingress.object.name);
        }
        self.first = self.first.or(Some(ingress.object.name));
        self.app_root = self.app_root.or(ways.root.as_ref());
        self.paths
            .extend(paths.iter().map(|one| (one.path.len(), &*one.path)));
        self.is_covered |= ingress.object.spec.default_backend.is_some()
            || paths.iter().any(|one| is_root(one) && one.path_type != "Exact");
        self.passthrough.add(ingress, paths);
        self.has_patterns |= ways.has_patterns || paths.iter().any(|path| ways.target_for(path).is_some());
        self.has_tls |= ingress.has_tls_for(name);
        self.may_redirect |= self.has_tls || ways.is_https_forced;
        if self.aliases.is_empty() {
            self.aliases.clone_from(&ways.aliases);
        }
    }

    /// The other Ingress that takes all requests of `path`, or of the default backend. ingress-nginx then drops it, along with
    /// its redirects.
    pub(super) fn shadowed_by(
        &self,
        ingress: &Ingress<'_>,
        path: Option<&'i IngressPath>,
    ) -> Option<&'i Name> {
        let mut owners = self.owners.iter();
        let owner = match path {
            Some(path) => self.owners.get(&(&*path.path, &*path.path_type)),
            None => {
                let root = owners.find(|((path, kind), _)| matches!(*path, "" | "/") && *kind != "Exact");
                root.map(|(_, owner)| owner).or(self.default_owner.as_ref())
            }
        };
        owner
            .copied()
            .filter(|owner| ingress.ways.is_nginx && *owner != ingress.object.name)
    }

    /// ingress-nginx turns the plain Prefix path `/a` into `/a/` and `/a`. Among regular expressions, the first is longer and so
    /// ranks higher. Returns whether any other path ranks between the two.
    pub(super) fn needs_slash_variant(&self, ingress: &Ingress<'_>, one: &IngressPath) -> bool {
        let (ways, path) = (&ingress.ways, &*one.path);
        let is_plain = one.path_type == "Prefix" && !ways.has_patterns && ways.target_for(one).is_none();
        if !(ways.is_nginx && self.has_patterns && is_plain) || path.ends_with('/') {
            return false;
        }
        let longer = format!("{path}/");
        let between = (path.len(), path)..=(longer.len(), &*longer);
        self.paths.range(between).any(|(_, other)| *other != path)
    }

    pub(super) fn has_path(&self, path: &str) -> bool {
        self.paths.contains(&(path.len(), path))
    }

    /// Whether `ingress` must answer the requests that match no path. nginx never passes them on to a wildcard or catch-all host.
    pub(super) fn leaves_rest_to(&self, ingress: &Ingress<'_>, name: &str) -> bool {
        let is_needed = !name.is_empty() || self.app_root.is_some() || ingress.ways.redirect.is_some();
        ingress.ways.is_nginx && is_needed && !self.is_covered && self.first == Some(ingress.object.name)
    }

    /// The canary of `path`, and its own entry for that path.
    pub(super) fn canary(&self, path: &'i IngressPath) -> Option<(&'i Ingress<'i>, &'i IngressPath)> {
        self.canaries.get(&(&*path.path, &*path.path_type)).copied()
    }
}

/// Lets access controls hold on hosts with Ingresses of several classes or namespaces.
fn share_protection<'i>(hosts: &mut BTreeMap<(Group<'i>, &'i str), Host<'i>>, ingresses: &'i [Ingress<'i>]) {
    let mut passthrough_groups = BTreeMap::<_, Vec<_>>::new();
    for ((group, name), _) in hosts.iter().filter(|(_, host)| host.passthrough.is_requested) {
        passthrough_groups.entry(*name).or_default().push(*group);
    }
    for ingress in ingresses {
        let namespace = Some(&*ingress.object.name.namespace);
        for rule in &ingress.object.spec.rules {
            let others = passthrough_groups.get(&*rule.host).into_iter().flatten();
            for other in others.filter(|other| **other != group(ingress) && ingress.may_restrict_access()) {
                hosts
                    .entry((*other, &*rule.host))
                    .and_modify(|host| host.passthrough.guard(ingress));
            }
            // A namespace that moves an Ingress from ingress-nginx to another class keeps the settings of the host.
            let keys = [(None, &*rule.host), (namespace, &*rule.host)];
            if ingress.ways.is_nginx
                && let (Some(nginx), Some(own)) = (hosts.get(&keys[0]), hosts.get(&keys[1]))
            {
                let has_patterns = nginx.has_patterns || own.has_patterns;
                let closed = nginx.closed.clone().or_else(|| own.closed.clone());
                for key in keys {
                    hosts.entry(key).and_modify(|host| {
                        host.has_patterns = has_patterns;
                        host.closed.clone_from(&closed);
                    });
                }
            }
        }
    }
}

fn group<'i>(ingress: &Ingress<'i>) -> Group<'i> {
    Some(&*ingress.object.name.namespace).filter(|_| !ingress.ways.is_nginx)
}
