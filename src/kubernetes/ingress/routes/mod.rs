//! Translates the paths of one Ingress to routes.
//!
//! - `paths`: lists the paths that are served.
//! - `builder`: builds the route of one path.
//! - `matching`: translates a path to a request match.
//! - `encoding`: adds percent-encoded spellings.
//! - `rewrites`: path rewrites.
//! - `redirects`: the redirects that precede a path.
//! - `snippets`: routes for the rewrites and locations of snippets.

mod builder;
mod encoding;
mod matching;
mod paths;
mod redirects;
mod rewrites;
mod snippets;

pub(super) use encoding::has_too_many_encodings;
pub(super) use paths::{PathEntry, RouteSource};
