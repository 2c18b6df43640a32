//! Translates the match conditions and path handling of Kong's routes.
//!
//! - `expression`: parses the expressions router's language.
//! - `path_regex`: adapts regular expressions for paths.
//! - `path_template`: turns a templated `replace.uri` into a rewrite.
//! - `priority`: reproduces Kong's order of precedence.
//! - `matching`: reads the conditions of a route.
//! - `draft`: splits a Kong route into Weir routes.

mod draft;
mod expression;
mod matching;
mod path_regex;
mod path_template;
mod priority;

pub(crate) use draft::{RequestHandling, RouteDraft, build_route_drafts};
pub use path_regex::allow_any_suffix;
pub(crate) use path_regex::strip_prefix_rewrite;
pub(crate) use path_template::{has_template, path_template};
