//! TODO: the job of this folder, and its modules in reading order.

pub(crate) mod basic_auth;
pub(crate) mod changes;
pub(crate) mod external_auth;
pub(crate) mod llm;
pub(crate) mod pattern;
pub(crate) mod policies;
pub(crate) mod route;
pub(crate) mod template;
pub(crate) mod user_agents;
