//! The `proxy-ssl-*` settings for TLS connections to the backend.

use super::headers::{NginxVariableValues, expand_variables};
use crate::backend::{BackendTls, Upstream};
use crate::resources::{CertificateLoader, Hostname, Name, Problem, unsupported};

/// The `proxy-ssl-*` annotations.
#[derive(Default)]
pub(crate) struct ProxyTls {
    pub(crate) server_name: Option<String>,
    /// The Secret with the CA certificates and an optional client certificate.
    pub(crate) secret: Option<Name>,
    pub(crate) verifies_server: bool,
}

impl ProxyTls {
    /// Returns the TLS settings for `upstream`, for requests to `host`. The settings of a BackendTLSPolicy take precedence.
    pub(crate) fn resolve(
        &self,
        upstream: &Upstream,
        (host, variables): (&str, NginxVariableValues<'_>),
        keychain: CertificateLoader<'_>,
    ) -> Result<BackendTls, Problem> {
        let tls = upstream.tls.clone();
        let mut tls = tls.unwrap_or_else(|| BackendTls::insecure(&upstream.service));
        let secret = self.secret.as_ref().map(|name| keychain.proxy_ssl_secret(name));
        let secret = secret.transpose()?;
        let (authorities, client) = secret.unwrap_or_default();
        tls.client_cert = client.or(tls.client_cert);
        if !tls.is_insecure {
            return Ok(tls);
        }
        if let Some(written) = &self.server_name {
            let name = expand_variables(written, variables);
            let name = name.replace("$host", host).replace("$http_host", host);
            let Some(Hostname::Exact(name)) = Hostname::parse(&name) else {
                let message = format!("`proxy-ssl-name: {written}` is not a hostname");
                return Err(unsupported(message));
            };
            tls.server_name = name;
        }
        if self.verifies_server {
            let service = &upstream.service;
            let message = format!(
                "`proxy-ssl-verify` requires `ca.crt` in `proxy-ssl-secret`, or a BackendTLSPolicy for Service `{service}`"
            );
            tls.ca_bundle = Some(authorities.ok_or_else(|| unsupported(message))?);
            tls.is_insecure = false;
        }
        Ok(tls)
    }
}
