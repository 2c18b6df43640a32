//! The limiter and its replication in simulated clusters. `differential` has the scenarios that compare a cluster with one node.

mod algorithms;
mod bounded;
mod bursts;
mod capacity;
mod changes;
mod logins;
mod pools;
mod repairs;
mod schedules;
mod sliding;
mod time;
