//! Authentication: `jwt`, `identity_providers`, `htpasswd`, `external` services, `forward_auth` and `failed_logins`.

pub(super) mod external;
mod failed_logins;
mod forward_auth;
mod htpasswd;
mod identity_providers;
pub(super) mod jwt;
