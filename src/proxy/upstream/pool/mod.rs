//! One worker's connection pools. A request that reuses a connection takes no lock, unless its endpoint is near its limit.
//!
//! - `endpoint_pool`: the connections to one endpoint.
//! - `permit_wait`: a request's wait for the connections of other workers.
//! - `connect`: opens a connection.
//! - `lease`: a connection in use by one request.
//! - `pinned`: connections that belong to one client.
//! - `restart`: notices when the server of an ejected endpoint is back.

pub(super) mod connect;
pub(crate) mod endpoint_pool;
pub(super) mod lease;
pub(super) mod permit_wait;
pub(crate) mod pinned;
mod restart;
