//! TODO: the job of this folder, and its modules in reading order.

pub(super) mod external;
mod failed_logins;
mod forward_auth;
mod htpasswd;
mod identity_providers;
pub(super) mod jwt;
