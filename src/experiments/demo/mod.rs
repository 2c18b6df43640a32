//! `weir demo`: one limit across several nodes, shown with real processes in a few seconds.
//!
//! It starts an upstream and N nodes as children of itself on free loopback ports, and sends the same requests once
//! for each sync mode: with the nodes counting alone, as Kong's `policy: local` does, counting together, and spending
//! shares of the limit; first from a client that waits for each answer, then all at the same moment. It judges by what
//! the upstream received, and leaves nothing behind.

mod client;
mod command;
mod report;
mod scenario;

use std::io::{self, Stdout};
use std::time::Duration;

use crate::args::DemoArgs;
use crate::local_cluster::Processes;
use crate::local_cluster::nodes::{Cluster, Gossip, Node, Setup, Upstream};
use crate::local_cluster::signals::interruption;
use anyhow::{bail, ensure};
use client::{Burst, NodeAnswer, RoundRobin};
pub use command::run;
use command::{DemoPlan, SENT_MAX};
use http::StatusCode;
use report::{ModeResult, Report};
use scenario::{MODES, Pattern, Scene, config};
use weir_core::limit::SyncMode;
use weir_io::clock::wall_clock;

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(nodes: u16, limit: &str) -> anyhow::Result<DemoPlan> {
        DemoPlan::new(&DemoArgs {
            nodes,
            limit: limit.parse().unwrap(),
            json: false,
        })
    }

    #[test]
    fn a_limit_that_does_not_fit_into_the_time_or_the_window_is_refused() {
        assert_eq!(plan(3, "1000/hour").unwrap().scenes[0].sent, SENT_MAX);
        assert!(plan(3, "1001/hour").is_err());
        assert!(plan(3, "5/second").is_ok());
        assert!(plan(3, "500/second").is_err());
    }

    #[test]
    fn limits_other_than_windows_are_refused() {
        for limit in [
            "5/minute burst 5",
            "5 concurrent",
            "queue 5 for 1m",
            "ban 1m after 5/minute",
        ] {
            let error = plan(3, limit).unwrap_err().to_string();
            assert!(error.contains("only windows"), "{error}");
        }
    }
}
