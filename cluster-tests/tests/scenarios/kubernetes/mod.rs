//! Weir as a Kubernetes Deployment, with a real DNS server and a fake API server.
//!
//! - `dns`: peer discovery through a headless Service.
//! - `scaling`: scaling and rolling updates.
//! - `controller`: routes from Kubernetes resources.
//! - `released_cache`: the object cache of a released version.

mod controller;
mod dns;
mod released_cache;
mod scaling;
