//! Anti-entropy: finds the rows that a node lacks.
//!
//! - `digest`: the comparison of log versions.
//! - `catch_up`: the condition under which a new node has caught up.
//! - `flow_control`: the pace of long repairs.

pub(super) mod catch_up;
pub(super) mod digest;
pub(super) mod flow_control;
