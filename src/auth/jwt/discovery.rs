//! OpenID Connect Discovery 1.0: from an issuer to the URL of its JWKS.

use serde_json::Value;
use thiserror::Error;

use super::jwks::JwksUrl;

/// The reason why an OIDC discovery document is unusable.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DiscoveryError {
    /// The document is not JSON, or lacks a valid `issuer` or `jwks_uri`.
    #[error("the discovery document has no valid `issuer` and `jwks_uri`")]
    Invalid,
    /// The document describes a different issuer than the configured one. The field holds the issuer from the document.
    #[error("the discovery document is for issuer {0:?}; `issuer` must match exactly")]
    OtherIssuer(String),
    /// The document was fetched over HTTPS, but points to plain HTTP.
    #[error("the discovery document has a `jwks_uri` without HTTPS")]
    Insecure,
}

/// The standard location of an issuer's document (§4.1), if its name is a URL.
pub fn discovery_url(issuer: &str) -> Option<JwksUrl> {
    let base = Some(issuer.trim_end_matches('/')).filter(|base| !base.contains(['?', '#', '{']))?;
    format!("{base}/.well-known/openid-configuration").parse().ok()
}

/// Returns the JWKS URL in `document`, which was fetched from `source` and must describe `issuer` (§4.3).
pub(crate) fn jwks_url(document: &[u8], source: &JwksUrl, issuer: &str) -> Result<JwksUrl, DiscoveryError> {
    let document: Value = serde_json::from_slice(document).map_err(|_| DiscoveryError::Invalid)?;
    let text = |name: &str| document[name].as_str().ok_or(DiscoveryError::Invalid);
    let named = text("issuer")?;
    if named != issuer {
        return Err(DiscoveryError::OtherIssuer(named.chars().take(200).collect()));
    }
    let url: JwksUrl = text("jwks_uri")?.parse().map_err(|_| DiscoveryError::Invalid)?;
    if source.tls && !url.tls {
        return Err(DiscoveryError::Insecure);
    }
    Ok(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_must_name_the_issuer_and_keep_https() {
        let issuer = "https://id.example/shop/";
        let source = discovery_url(issuer).unwrap();
        assert_eq!(
            source.to_string(),
            "https://id.example/shop/.well-known/openid-configuration"
        );
        assert_eq!(
            [discovery_url("app"), discovery_url("https://a/{tenantid}")],
            [None, None]
        );
        let read = |named: &str, url: &str| {
            let document = serde_json::json!({ "issuer": named, "jwks_uri": url }).to_string();
            jwks_url(document.as_bytes(), &source, issuer).map(|url| url.to_string())
        };
        assert_eq!(
            read(issuer, "https://keys.example/k").unwrap(),
            "https://keys.example/k"
        );
        assert_eq!(
            read(issuer, "http://keys.example/k"),
            Err(DiscoveryError::Insecure)
        );
        assert_eq!(read(issuer, "/k"), Err(DiscoveryError::Invalid));
        let other = "https://id.example/shop";
        assert_eq!(
            read(other, "https://a/"),
            Err(DiscoveryError::OtherIssuer(other.to_owned()))
        );
    }
}
