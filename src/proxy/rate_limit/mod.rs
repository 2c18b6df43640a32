//! The inputs of rate limiting: the rules, keys and costs of a request. `exchange::admission` passes them to the limiter.
//!
//! - `charge`: selects the rules and keys.
//! - `templates`: renders the headers and denials that rules define.
//! - `body`: reads fields of JSON and form bodies.
//! - `metering`: settles the costs that responses report.
//! - `usage`: parses the requests and responses of LLM APIs.

pub mod body;
pub(crate) mod charge;
pub(crate) mod metering;
pub(crate) mod templates;
pub mod usage;
