//! Tests of Gateways, their listeners and Services, and routes.

mod backends;
mod client_certificates;
mod gateway_conformance;
mod listener_sets;
mod route_conformance;
mod routes;
mod services;
