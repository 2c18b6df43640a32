//! Peer discovery as in Kubernetes, through a headless Service.
//!
//! - [`hosts`]: the manual's three hosts.
//! - [`pods`]: the nodes of one Deployment.
//! - [`dns_server`]: a real DNS server that lists them.
//! - `dns_cache`: a cache like that of CoreDNS.

mod dns_cache;
pub mod dns_server;
pub mod hosts;
pub mod pods;
