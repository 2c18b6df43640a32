//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod credentials;
pub(crate) mod groups;
mod jwt_issuers;
