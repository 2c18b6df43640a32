//! Scenarios on clusters of real processes. They wait for conditions with generous deadlines and never depend on the speed of the
//! machine, so any number can run at once. They form one binary to save link time.
//!
//! - `limits`: one limit across a cluster.
//! - `bounded`: bounded mode.
//! - `gossip`: membership and transport.
//! - `hosts`: three hosts that find each other by name, and the mistakes in setting them up.
//! - `lifecycle`: shutdown, restarts and snapshots.
//! - `configuration`: configuration files and reloads.
//! - `admin`: the admin API and its commands.
//! - `findings`: the remedy of each finding of `weir status` works.
//! - `kubernetes`: DNS discovery, scaling and the controller.

mod admin;
mod bounded;
mod configuration;
mod findings;
mod gossip;
mod hosts;
mod kubernetes;
mod lifecycle;
mod limits;
