//! One limit across a cluster in the `local` and `gossip` modes.
//!
//! - `windows`: fixed windows.
//! - `kinds`: token buckets, concurrency limits, queues and bans.
//! - `entry_points`: the gateway, forward auth and `/v1/check`.
//! - `spellings`: equivalent spellings of a request at each entry point.
//! - `burst_protection`: reports of degraded burst protection.
//! - `overshoot_audit`: the overshoot that nodes report.
//! - `stalls_and_clocks`: paused processes and clock steps.

mod burst_protection;
mod entry_points;
mod kinds;
mod overshoot_audit;
mod spellings;
mod stalls_and_clocks;
mod windows;
