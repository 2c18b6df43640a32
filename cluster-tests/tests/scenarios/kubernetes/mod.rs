//! Weir as a Kubernetes Deployment, with a real DNS server and a fake API server.
//!
//! - `dns`: peer discovery through a headless Service.
//! - `scaling`: scaling and rolling updates.
//! - `controller`: routes from Kubernetes resources.

mod controller;
mod dns;
mod scaling;
