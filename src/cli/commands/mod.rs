//! TODO: the job of this folder, and its modules in reading order.

pub mod check;
pub mod completions;
pub mod convert;
pub mod keygen;
pub mod limits;
pub mod man;
pub mod mode;
pub(crate) mod ratelimit;
pub mod roster;
pub mod run;
pub mod schema;
pub mod status;
pub(crate) mod usage;
