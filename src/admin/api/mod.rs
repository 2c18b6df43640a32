//! The HTTP endpoints of the admin listener.
//!
//! - `router`: the table of endpoints, and dispatch.
//! - `auth`: the token and the checks against browser requests.
//! - `handlers`: one method for each endpoint.
//! - `request`, `response`: parse queries and bodies, and build responses and errors.

mod auth;
pub(crate) mod handlers;
mod request;
mod response;
pub(crate) mod router;

#[cfg(test)]
mod tests;
