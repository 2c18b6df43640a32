//! The types of rate limit rules.
//!
//! - `definition`: a rule with all its settings.
//! - `selector`: the entries of `for`, `exempt` and `deny`.
//! - `address_file`: the file of an `addresses:` selector.
//! - `template`: the templates of headers and denials.
//! - `selection`: finds the rules that count a request.
//! - `headers`: the request headers that rules read.

pub(crate) mod address_file;
pub(crate) mod definition;
pub(crate) mod headers;
pub(crate) mod selection;
pub(crate) mod selector;
pub(crate) mod template;
