//! TODO: the job of this folder, and its modules in reading order.

mod actions;
mod escaped_slashes;
mod mirroring;
mod path_parameters;
mod policies;
mod session_cookie;
mod weighted_split;
