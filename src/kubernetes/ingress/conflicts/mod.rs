//! Resolves overlapping paths of different Ingresses on one host, so that none bypasses the access control of another.
//!
//! - `draft`: a route before it is ordered.
//! - `path_set`: compares the paths of two matches.
//! - `precedence`: orders the paths of different classes.
//! - `shared_hosts`: orders the paths of different namespaces.

mod draft;
mod path_set;
pub(super) mod precedence;
pub(super) mod shared_hosts;

pub(super) use draft::RouteDraft;
pub(super) use precedence::PathPrecedence;
