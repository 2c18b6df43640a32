//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod session_cookie;
pub(crate) mod external_auth;
pub(crate) mod basic_auth;
pub(crate) mod llm;
pub(crate) mod passthrough;
pub(crate) mod conflicts;
mod json;
pub(crate) mod values;
pub(crate) mod reader;
pub(super) mod policy_settings;
pub(super) mod settings;

