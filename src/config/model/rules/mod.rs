//! The types of rate limit rules.
//!
//! - `definition`: a rule with all its settings.
//! - `selector`: the entries of `for`, `exempt` and `deny`.
//! - `selection`: finds the rules that count a request.
//! - `headers`: the request headers that rules read.

pub(crate) mod definition;
pub(crate) mod headers;
pub(crate) mod selection;
pub(crate) mod selector;
