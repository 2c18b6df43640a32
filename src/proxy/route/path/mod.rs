//! Guards against paths that Weir and an upstream could interpret differently.
//!
//! - `escaped_slashes`: encoded separators.
//! - `dot_segments`: `.` and `..`.
//! - `parameters`: path parameters after a semicolon.

pub(crate) mod dot_segments;
pub(crate) mod escaped_slashes;
pub(crate) mod parameters;
