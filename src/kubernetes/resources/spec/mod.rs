//! The fields that Weir reads from each resource kind, as serde types.
//!
//! - `core`: Services, `EndpointSlice`s, Secrets and `ConfigMap`s.
//! - `gateway`: Gateways, their classes, grants and policies.
//! - `route`: `HTTPRoute` and `GRPCRoute`.
//! - `ingress`: `Ingress` and `IngressClass`.
//! - `kong`: Kong's plugins and consumers.
//! - `policy`: `LimitPolicy` and `RoutePolicy`.

pub(crate) mod core;
pub(crate) mod gateway;
pub(crate) mod ingress;
pub(crate) mod kong;
pub(crate) mod policy;
pub(crate) mod route;
