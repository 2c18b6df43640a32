//! The commands of `weir`, each run as a process, and the captured frames of released versions. They share one test binary, because
//! each binary is linked and run separately.

mod check;
mod debug_log;
mod examples;
mod frames;
mod generated;
mod keygen;
mod node;
mod operations;
mod sim;
mod yaml_bounds;
