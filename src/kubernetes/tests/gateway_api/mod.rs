//! TODO: the job of this folder, and its modules in reading order.

mod client_certificates;
mod gateway_conformance;
mod listener_sets;
mod route_conformance;
mod routes;
mod services;
