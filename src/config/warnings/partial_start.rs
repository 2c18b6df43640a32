//! Warns if bounded mode can start without all nodes. Nodes that restart while another is cut off then divide the limit again.

use std::net::SocketAddr;

use super::Warnings;
use crate::Config;

const KEY: &str = "bounded.min_roster";
const REMEDY: &str = "write `min_roster: all` under `bounded` on every node, and restart them one at a time";

pub(super) fn check(config: &Config, warnings: &mut Warnings<'_>) {
    if let Some(problem) = config
        .partial_start_problem(0)
        .filter(|_| config.has_bounded_rules())
    {
        warnings.add(KEY, problem, REMEDY);
    }
}

impl Config {
    /// Returns the warning and its remedy, if a roster of `members` nodes, or of the listed nodes, can start without all of them.
    #[doc(hidden)]
    #[must_use]
    pub fn partial_start_warning(&self, members: usize) -> Option<String> {
        let problem = self.partial_start_problem(members)?;
        Some(format!("{KEY}: {problem}; {REMEDY}"))
    }

    fn partial_start_problem(&self, members: usize) -> Option<String> {
        const EFFECT: &str = "nodes that restart while another is cut off can exceed the limit";
        let needed = self.bounded.min_roster as usize;
        let (own, seeds) = (
            self.cluster.advertise.unwrap_or(self.cluster.gossip),
            &self.cluster.seeds,
        );
        // Behind a wildcard address, this node can have any IP address.
        let may_be_own = |seed: &String| {
            let has_own_port = seed
                .parse::<SocketAddr>()
                .is_ok_and(|seed| seed.port() == own.port());
            self.is_own_seed(seed) || own.ip().is_unspecified() && has_own_port
        };
        let listed = seeds.len() + usize::from(!seeds.iter().any(may_be_own));
        let may_be_larger = !self.cluster.dns.is_empty() || members.max(listed) > needed;
        if self.bounded.requires_all_nodes() || !may_be_larger {
            None
        } else if self.bounded.min_roster_by_dns {
            Some(format!(
                "a majority of the nodes can start the cluster, so {EFFECT}"
            ))
        } else {
            Some(format!(
                "if the cluster has more nodes than the {needed} that can start it, {EFFECT}"
            ))
        }
    }

    /// Returns whether `seed` is known to be this node without asking DNS or the host.
    #[doc(hidden)]
    #[must_use]
    pub fn is_own_seed(&self, seed: &str) -> bool {
        let own = self.cluster.advertise.unwrap_or(self.cluster.gossip);
        if let Ok(address) = seed.parse::<SocketAddr>() {
            return address == own;
        }
        let host = seed.strip_suffix(&format!(":{}", own.port()));
        let rest = host.and_then(|host| host.strip_prefix(self.node_id.as_str()));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }
}
