//! Builds the proxy's route table from the rules that are attached to each listener.
//!
//! The Gateway listeners of one port become one proxy listener, and route hosts distinguish them. Only the most specific listener for
//! a host serves it: unmatched requests get 404. If two rules have the same match, the second is omitted, because the proxy would
//! reject it.
//!
//! - `table`: the table, and its conversion to a configuration.
//! - `builder`: builds it from the attached routes.
//! - `host_precedence`: orders the routes of each host.
//! - `capacity`: enforces the size limits.

mod builder;
mod capacity;
mod host_precedence;
mod table;

pub(crate) use builder::build;
pub(crate) use table::{PolicyTargetId, ProxyRoute, RouteTable};
