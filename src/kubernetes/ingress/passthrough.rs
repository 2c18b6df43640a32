//! Decides for each host whether `ssl-passthrough` applies. It never does if it would bypass an access control.

use super::resource::{ACME_PREFIX, Ingress, is_root_path};
use crate::resources::Name;
use crate::resources::spec::ingress::IngressPath;

/// The TLS passthrough settings of all Ingresses of one host.
#[derive(Default)]
pub(crate) struct HostTlsPassthrough<'i> {
    is_requested: bool,
    /// An older Ingress of another namespace that has the same host.
    pub(crate) older_foreign_ingress: Option<&'i Name>,
    /// The oldest Ingress with the path `/`, whose backend gets the connections.
    connection_owner: Option<&'i Name>,
    /// The oldest Ingress with a default backend. It gets the connections if no Ingress has the path `/`.
    default_backend_ingress: Option<&'i Name>,
    ingresses: Vec<&'i Ingress<'i>>,
}

impl<'i> HostTlsPassthrough<'i> {
    pub(crate) fn add_ingress(&mut self, ingress: &'i Ingress<'i>, paths: &[IngressPath]) {
        // cert-manager's temporary solver Ingress must not affect whether Weir or the backend terminates TLS.
        if !paths.is_empty() && paths.iter().all(|one| one.path.starts_with(ACME_PREFIX)) {
            return;
        }
        let name = ingress.object.name;
        self.is_requested |= ingress.options.is_passthrough;
        let with_root_path = paths.iter().any(is_root_path).then_some(name);
        self.connection_owner = self.connection_owner.or(with_root_path);
        let with_default_backend = ingress.object.spec.default_backend.as_ref().map(|_| name);
        self.default_backend_ingress = self.default_backend_ingress.or(with_default_backend);
        self.ingresses.push(ingress);
    }

    /// Adds a protected Ingress of another class or namespace, which passthrough must not bypass.
    pub(crate) fn add_protected_ingress(&mut self, ingress: &'i Ingress<'i>) {
        self.ingresses.push(ingress);
    }

    /// Returns the Ingress whose backend gets the TLS connections of `host`, if passthrough is requested.
    ///
    /// # Errors
    /// Returns the reason why TLS is terminated despite the request.
    pub(crate) fn connection_owner(&self, host: &str) -> Result<Option<&'i Name>, String> {
        // ingress-nginx compares the server name literally.
        if !self.is_requested || host.is_empty() || host.starts_with('*') {
            return Ok(None);
        }
        if let Some(prior_owner) = self.older_foreign_ingress {
            return Err(format!(
                "the older Ingress `{prior_owner}` shares the host from another namespace"
            ));
        }
        let owner = self.connection_owner.or(self.default_backend_ingress);
        let owner = owner.ok_or("the host has no path `/`")?;
        for ingress in &self.ingresses {
            let name = ingress.object.name;
            if name.namespace != owner.namespace {
                return Err(format!("Ingress `{name}` shares the host from another namespace"));
            }
            // The owner's address lists are applied to the connection.
            let has_locations = !ingress.options.snippet_routes.locations.is_empty();
            if ingress.options.authenticates()
                || has_locations
                || (name != owner && ingress.may_restrict_access())
            {
                return Err(format!("it would bypass the access control of Ingress `{name}`"));
            }
        }
        Ok(Some(owner))
    }
}
