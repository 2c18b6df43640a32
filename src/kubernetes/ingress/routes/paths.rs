//! TODO: the job of this module.

use crate::ingress::Role;
use crate::ingress::hosts::{Host, Hosts};
use crate::ingress::resource::Ingress;
use crate::report::diagnostics::Told;
use crate::report::unenforced::Gaps;
use crate::resources::kind::Kind;
use crate::resources::spec::ingress::{IngressBackend, IngressClassSpec, IngressPath};
use crate::route_model::matches::Path;

/// One path of an Ingress, or its default backend for one host.
pub(crate) struct PathOf<'p> {
    pub(crate) label: String,
    pub(crate) host_name: &'p str,
    pub(crate) host: &'p Host<'p>,
    pub(crate) path: Option<&'p IngressPath>,
    /// It stands for `path` with a trailing slash; see [`Host::needs_slash_variant`].
    pub(crate) has_slash: bool,
    /// `None` for the requests of a host that match no path.
    pub(crate) backend: Option<&'p IngressBackend>,
}

impl PathOf<'_> {
    pub(crate) fn role(&self) -> Role {
        match (self.path, self.backend) {
            (Some(_), _) => Role::Path,
            (None, Some(_)) => Role::DefaultBackend,
            (None, None) => Role::NotFound,
        }
    }

    /// Whether it is the path of a single HTTP-01 challenge, with a path type that cert-manager uses.
    fn is_solver(&self) -> bool {
        self.path
            .is_some_and(|one| one.path_type != "Prefix" && Path::Exact(one.path.clone()).is_acme_challenge())
    }

    /// Why an access control of the whole host closes it. Like authentication, that does not apply to a challenge.
    pub(crate) fn closed_by_host(&self) -> Option<&str> {
        self.host.closed.as_deref().filter(|_| !self.is_solver())
    }

    /// The text of the path; `None` for a default backend.
    pub(crate) fn written(&self) -> Option<String> {
        Some(format!(
            "{}{}",
            self.path?.path,
            if self.has_slash { "/" } else { "" }
        ))
    }
}

/// The source of a route within its Ingress.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Path,
    /// A rewrite or location of a snippet.
    Snippet,
    DefaultBackend,
    /// The 404 for the requests of a host that match no path.
    NotFound,
}

impl Ingress<'_> {
    /// Paths with a higher rank come first. Among equally long ones, ingress-nginx starts at the end of the alphabet.
    fn rank(&self, of: &PathOf<'_>) -> (usize, String) {
        let path = of.written().unwrap_or_default();
        (path.len(), if self.ways.is_nginx { path } else { String::new() })
    }

    /// Its paths, followed by its default backend or a 404 for each host; and a sentence for each one that another Ingress takes.
    fn paths<'p>(&'p self, hosts: &'p Hosts<'p>) -> (Vec<PathOf<'p>>, Vec<String>) {
        let spec = &self.object.spec;
        let (mut paths, mut shadowed) = (Vec::new(), Vec::new());
        let mut add = |label: String, host_name, path: Option<&'p IngressPath>, backend: Option<_>| {
            let Some(host) = hosts.get(self, host_name) else {
                return;
            };
            if let Some(owner) = host.shadowed_by(self, path) {
                let what = path.map_or("the default backend".to_owned(), |one| {
                    format!("path `{}`", one.path)
                });
                let host_name = if host_name.is_empty() { "*" } else { host_name };
                return shadowed.extend(backend.map(|_| {
                    format!("{what} of host `{host_name}` is not served: as in ingress-nginx, Ingress `{owner}` takes precedence")
                }));
            }
            let of = |label, has_slash| PathOf {
                label,
                host_name,
                host,
                path,
                has_slash,
                backend,
            };
            if path.is_some_and(|path| host.needs_slash_variant(self, path)) {
                paths.push(of(format!("{label}-below"), true));
            }
            paths.push(of(label, false));
        };
        for (number, rule) in spec.rules.iter().enumerate() {
            for (index, path) in rule.http.paths.iter().enumerate() {
                add(
                    format!("{number}-{index}"),
                    &*rule.host,
                    Some(path),
                    Some(&path.backend),
                );
            }
        }
        if let Some(backend) = &spec.default_backend {
            for (label, host_name) in self.default_hosts() {
                add(label, host_name, None, Some(backend));
            }
        } else {
            for (label, host_name) in self.default_hosts() {
                if hosts
                    .get(self, host_name)
                    .is_some_and(|host| host.leaves_rest_to(self, host_name))
                {
                    add(label, host_name, None, None);
                }
            }
        }
        (paths, shadowed)
    }

    /// Messages about its access controls that do not apply as written. `paths` and `shadowed` come from [`Self::paths`].
    fn unenforced(&self, paths: &[PathOf<'_>], shadowed: &[String]) -> Vec<String> {
        let shadowed = shadowed.iter().filter(|_| self.ways.is_protected());
        let shadowed = shadowed
            .map(|message| format!("{message}, so the access control of this Ingress does not apply to it"));
        let of_hosts = paths.iter().filter_map(|of| match &self.ways.closes_host {
            None => Some(format!("{}; requests are rejected with 503", of.closed_by_host()?)),
            Some(annotation) => Some(format!(
                "`{annotation}` does not protect the older Ingress `{}`, which has the same host in another namespace",
                of.host.senior?
            )),
        });
        shadowed.chain(of_hosts).collect()
    }
}

impl Ingress<'_> {
    /// Reports where passthrough for the host of a path differs from ingress-nginx, or defeats a limit.
    pub(crate) fn report_passthrough(&self, of: &PathOf<'_>, told: &mut Told, gaps: &mut Gaps) {
        let (key, host) = ((Kind::Ingress, self.object.name.clone()), of.host_name);
        if let Some(relay) = of.host.relayed_by {
            let message = format!(
                "it gets no HTTPS requests for `{host}`: TLS is passed through to the older Ingress `{relay}`"
            );
            told.push((key.clone(), message.clone()));
            gaps.extend(self.may_restrict_access().then(|| (key.clone(), message)));
        }
        match of.host.passthrough.owner(host) {
            Err(reason) if self.ways.is_passthrough => {
                told.push((
                    key,
                    format!(
                        "TLS for `{host}` is not passed through, and so needs a certificate, because {reason}"
                    ),
                ));
            }
            Ok(Some(owner)) => {
                if owner == self.object.name && self.ways.restricts_addresses() {
                    let message = "unlike in ingress-nginx, the source ranges also apply to TLS passthrough connections";
                    told.push((key.clone(), message.to_owned()));
                }
                if !self.ways.limits.is_empty() {
                    let message =
                        format!("limits do not apply to the TLS passthrough connections of `{host}`");
                    told.push((key.clone(), message.clone()));
                    gaps.add(key, message);
                }
            }
            Ok(None) | Err(_) => {}
        }
    }
}
