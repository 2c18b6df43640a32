//! Lists the paths and default backends of an Ingress that are served, and reports those that another Ingress shadows.

use crate::ingress::hosts::{HostSettings, Hosts};
use crate::ingress::resource::Ingress;
use crate::report::Diagnostics;
use crate::resources::spec::ingress::{IngressBackend, IngressPath};
use crate::route_model::Path;

/// One path of an Ingress, or its default backend for one host.
pub(crate) struct PathEntry<'p> {
    pub(crate) label: String,
    pub(crate) host_name: &'p str,
    pub(crate) host: &'p HostSettings<'p>,
    pub(crate) path: Option<&'p IngressPath>,
    /// Whether this entry is the variant of `path` with a trailing slash; see [`HostSettings::needs_trailing_slash_variant`].
    pub(crate) is_trailing_slash_variant: bool,
    /// The backend, or `None` for the entry that returns 404 when no path of the host matches.
    pub(crate) backend: Option<&'p IngressBackend>,
}

impl PathEntry<'_> {
    pub(crate) fn source(&self) -> RouteSource {
        match (self.path, self.backend) {
            (Some(_), _) => RouteSource::Path,
            (None, Some(_)) => RouteSource::DefaultBackend,
            (None, None) => RouteSource::NotFound,
        }
    }

    /// Whether this is the path of a single ACME HTTP-01 challenge, with a path type that cert-manager uses.
    pub(super) fn is_acme_solver(&self) -> bool {
        self.path
            .is_some_and(|one| one.path_type != "Prefix" && Path::Exact(one.path.clone()).is_acme_challenge())
    }

    /// Returns the reason if a host-wide access control rejects all requests to this path. ACME challenges are exempt.
    pub(crate) fn host_fail_closed_reason(&self) -> Option<&str> {
        let reason = self.host.fail_closed_reason.as_deref();
        reason.filter(|_| !self.is_acme_solver())
    }

    /// Returns the path as written, with any appended slash; `None` for a default backend.
    pub(crate) fn path_text(&self) -> Option<String> {
        let slash = if self.is_trailing_slash_variant { "/" } else { "" };
        Some(format!("{}{slash}", self.path?.path))
    }
}

/// The part of an Ingress that a route is generated from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RouteSource {
    Path,
    /// A rewrite or location of a snippet.
    Snippet,
    DefaultBackend,
    /// The 404 for the requests of a host that match no path.
    NotFound,
}

impl Ingress<'_> {
    /// Returns the sort key of a path; higher goes first. Paths sort by length, and for ingress-nginx then in reverse
    /// alphabetical order.
    pub(crate) fn path_sort_key(&self, entry: &PathEntry<'_>) -> (usize, String) {
        let path = entry.path_text().unwrap_or_default();
        match self.options.is_nginx_class {
            true => (path.len(), path),
            false => (path.len(), String::new()),
        }
    }

    /// Returns the served paths, followed by the default backend or a 404 entry for each host. Also returns a message for each
    /// path that another Ingress shadows.
    pub(crate) fn served_paths<'p>(&'p self, hosts: &'p Hosts<'p>) -> (Vec<PathEntry<'p>>, Vec<String>) {
        let spec = &self.object.spec;
        let (mut paths, mut shadowed) = (Vec::new(), Vec::new());
        let mut add = |label: String, host_name, path: Option<&'p IngressPath>, backend: Option<_>| {
            let Some(host) = hosts.get(self, host_name) else {
                return;
            };
            if let Some(owner) = host.shadowed_by(self, path) {
                let subject = path.map(|one| format!("path `{}`", one.path));
                let subject = subject.as_deref().unwrap_or("the default backend");
                let host_name = if host_name.is_empty() { "*" } else { host_name };
                return shadowed.extend(backend.map(|_| {
                    format!("{subject} of host `{host_name}` is not served: as in ingress-nginx, Ingress `{owner}` takes precedence")
                }));
            }
            let entry = |label, appends_slash| PathEntry {
                label,
                host_name,
                host,
                path,
                is_trailing_slash_variant: appends_slash,
                backend,
            };
            if path.is_some_and(|path| host.needs_trailing_slash_variant(self, path)) {
                paths.push(entry(format!("{label}-below"), true));
            }
            paths.push(entry(label, false));
        };
        for (number, rule) in spec.rules.iter().enumerate() {
            for (index, path) in rule.http.paths.iter().enumerate() {
                let label = format!("{number}-{index}");
                add(label, &*rule.host, Some(path), Some(&path.backend));
            }
        }
        for (label, host_name) in self.default_backend_hosts() {
            let answers_rest = |host: &HostSettings<'_>| host.handles_unmatched_requests(self, host_name);
            if spec.default_backend.is_some() || hosts.get(self, host_name).is_some_and(answers_rest) {
                add(label, host_name, None, spec.default_backend.as_ref());
            }
        }
        (paths, shadowed)
    }

    /// Returns messages about access controls that do not apply as written. `paths` and `shadowed` come from [`Self::served_paths`].
    pub(crate) fn unenforced_messages(&self, paths: &[PathEntry<'_>], shadowed: &[String]) -> Vec<String> {
        let shadowed = shadowed.iter().filter(|_| self.options.has_access_control());
        let shadowed = shadowed
            .map(|message| format!("{message}, so the access control of this Ingress does not apply to it"));
        let of_hosts = paths.iter().filter_map(|entry| match &self.options.host_fail_closed_annotation {
            None => Some(format!("{}; requests are rejected with 503", entry.host_fail_closed_reason()?)),
            Some(annotation) => Some(format!(
                "`{annotation}` does not protect the older Ingress `{}`, which has the same host in another namespace",
                entry.host.older_ingress?
            )),
        });
        shadowed.chain(of_hosts).collect()
    }

    /// Warns if TLS passthrough on the path's host differs from ingress-nginx, or bypasses a rate limit.
    pub(crate) fn report_passthrough(&self, entry: &PathEntry<'_>, diagnostics: &mut Diagnostics) {
        let host = entry.host_name;
        if let Some(relay) = entry.host.passthrough_owner {
            let message = format!(
                "it gets no HTTPS requests for `{host}`: TLS is passed through to the older Ingress `{relay}`"
            );
            self.warn_shadowed_path(message, diagnostics);
        }
        match entry.host.passthrough.connection_owner(host) {
            Err(reason) if self.options.is_passthrough => {
                let message = format!(
                    "TLS for `{host}` is not passed through, and so needs a certificate, because {reason}"
                );
                diagnostics.warn(self.key(), message);
            }
            Ok(Some(owner)) => {
                if owner == self.object.name && self.options.restricts_client_ips() {
                    let message = "unlike in ingress-nginx, the source ranges also apply to TLS passthrough connections";
                    diagnostics.warn(self.key(), message);
                }
                if !self.options.rate_limit_rules.is_empty() {
                    let message =
                        format!("limits do not apply to the TLS passthrough connections of `{host}`");
                    diagnostics.warn_unenforced(self.key(), message);
                }
            }
            Ok(None) | Err(_) => {}
        }
    }
}
