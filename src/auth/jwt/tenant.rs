//! Multi-tenant issuers, as Microsoft Entra ID defines them: `{tenantid}` in the issuer name stands for the `tid` claim.

use super::token::Token;

/// The part of an issuer name that stands for the tenant.
pub const TENANT_PLACEHOLDER: &str = "{tenantid}";

/// The tenant that a token claims to belong to.
#[derive(Clone, Copy)]
pub(crate) struct Tenant<'t> {
    id: &'t str,
    issuer: &'t str,
}

impl<'t> Tenant<'t> {
    /// Returns the tenant of a token from `issuer`, if `tid` is a GUID.
    pub(crate) fn from_token(token: &'t Token<'_>, issuer: &'t str) -> Option<Self> {
        let id = token.string_claim("tid")?;
        let is_guid = id.split('-').map(str::len).eq([8, 4, 4, 4, 12])
            && id.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit());
        is_guid.then_some(Self { id, issuer })
    }

    /// The issuer name with the placeholder in place of the tenant ID.
    pub(crate) fn issuer_template(self) -> String {
        self.issuer.replace(self.id, TENANT_PLACEHOLDER)
    }

    /// Returns whether a key that is published for `issuer` may sign tokens for this tenant. The check is needed because the
    /// shared JWKS also lists keys that are restricted to one tenant.
    pub(crate) fn accepts_key_issuer(self, issuer: &str) -> bool {
        issuer.replace(TENANT_PLACEHOLDER, self.id) == self.issuer
    }
}
