//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod basic_auth;
pub(crate) mod conflicts;
pub(crate) mod external_auth;
mod json;
pub(crate) mod llm;
pub(crate) mod passthrough;
pub(super) mod policy_settings;
pub(crate) mod reader;
pub(crate) mod session_cookie;
pub(super) mod settings;
pub(crate) mod values;
