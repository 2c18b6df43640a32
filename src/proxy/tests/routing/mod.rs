//! Routes: `actions`, `policies`, `weighted_split`, `session_cookie` and `mirroring`; ambiguous paths in `escaped_slashes`
//! and `path_parameters`.

mod actions;
mod escaped_slashes;
mod mirroring;
mod path_parameters;
mod policies;
mod session_cookie;
mod weighted_split;
