//! The declaration, reader and JSON form of every setting, grouped by subject.
//!
//! - `root`: the top-level keys.
//! - `server`: listeners, proxy, admin API and other node settings.
//! - `replication`: membership and counter replication.
//! - `observability`: logs and traces.
//! - `limiter`: global limits and the rate limit service.
//! - `traffic`: reads the following four, which refer to each other.
//! - `consumers`: identities and credentials.
//! - `upstreams`: backends.
//! - `routes`: matches, actions and policies.
//! - `rules`: rate limit rules.
//! - `names`: defined and referenced names.
//! - `syntax`: parsers that several sections share.
//!
//! To add a setting, add a field to its type in `model`, declare it here, list it in its section, and read it in the section's
//! reader. End the declaration with `into_typed_setting()` for a number, boolean or duration, and with `parse_with(…)` for any
//! other value. The environment variable, `/v1/config` and the JSON Schema follow from the declaration; `scripts/reference`
//! updates the documentation. A flag also needs a line in the arguments of `weir run`, which places it in the help.

pub(crate) mod consumers;
pub(crate) mod limiter;
pub(crate) mod names;
pub(crate) mod observability;
pub(crate) mod replication;
pub(crate) mod root;
pub(crate) mod routes;
pub(crate) mod rules;
pub(crate) mod server;
pub(crate) mod syntax;
pub(crate) mod traffic;
pub(crate) mod upstreams;
