//! The reasons why nodes do not find each other, and their remedies. Does no I/O.

use serde::{Deserialize, Serialize};

use super::finding::{Finding, Urgency};

/// How to stop listing a node.
pub(super) const RETIRE_REMEDY: &str =
    "remove it from the records of `cluster.dns`, or from `cluster.seeds` and restart";

/// The listed addresses at which no node answers.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Silence {
    /// The addresses, each with the name of its seed.
    pub addresses: Vec<String>,
    /// The most likely cause.
    pub cause: SilenceCause,
}

/// What a node knows about the cause of a [`Silence`]. Each number is that node's own gossip port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SilenceCause {
    /// Nothing listens at the addresses, or a firewall drops the datagrams.
    #[default]
    Unknown,
    /// The node has neither seeds nor DNS names.
    NoSeeds,
    /// The node listens on loopback, and the addresses are on other hosts.
    Loopback(u16),
    /// The node listens only on IPv4, and the addresses are IPv6.
    Ipv4Only(u16),
    /// The addresses have another port than the node's own.
    OtherPort(u16),
    /// The node rejects datagrams from those addresses.
    Rejected(GossipMismatch),
}

/// The evidence that a silent address is not a spare or retired seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MissingNode {
    /// The cluster is smaller than `sync.min_replicas`.
    BelowMinimum {
        /// The number of live nodes.
        nodes: usize,
        /// The value of `sync.min_replicas`.
        nodes_min: usize,
    },
    /// A member at the address stopped answering without leaving.
    Lost,
}

/// The setting in which the sender of a rejected datagram differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GossipMismatch {
    /// The sender has another gossip key, or only one of the nodes has a key.
    Key,
    /// The sender has another `cluster.id`.
    ClusterId,
}

impl Silence {
    /// Returns the finding for `nodes` without any live peer.
    pub(super) fn alone_finding(&self, nodes: &str) -> Finding {
        let mut problem = format!("{nodes} has no live peers and counts separately");
        if self.cause == SilenceCause::NoSeeds {
            problem +=
                ": `sync.min_replicas` expects other nodes, but it has no seeds and gossips only on loopback";
        } else if !self.addresses.is_empty() {
            problem += &format!(": no node answers at {}", self.list());
        }
        Finding::new(Urgency::Now, "alone", problem, self.remedy(nodes))
    }

    /// Returns the finding for `nodes` that have other peers.
    pub(super) fn seed_finding(&self, nodes: &str, missing: Option<MissingNode>) -> Finding {
        let remedy = self.remedy(nodes);
        let (urgency, evidence, remedy) = match missing {
            None => (
                Urgency::Note,
                String::new(),
                format!(
                    "if the address is spare or retired, this note stays until you {RETIRE_REMEDY}; otherwise, {remedy}"
                ),
            ),
            Some(MissingNode::BelowMinimum { nodes, nodes_min }) => (
                Urgency::Now,
                format!(", and the cluster has only {nodes} of {nodes_min} nodes (`sync.min_replicas`)"),
                format!(
                    "{remedy}; if the cluster is meant to be smaller, lower `sync.min_replicas`, {RETIRE_REMEDY}"
                ),
            ),
            Some(MissingNode::Lost) => (
                Urgency::Now,
                ", where a member stopped answering without leaving".to_owned(),
                format!("{remedy}; if it is decommissioned, {RETIRE_REMEDY}"),
            ),
        };
        let problem = format!(
            "{nodes} gets no answer from {}{evidence}: a node that runs there counts separately",
            self.list()
        );
        Finding::new(urgency, "seed-silent", problem, remedy)
    }

    fn list(&self) -> String {
        // Name more than other findings do, because these addresses appear nowhere else.
        const ADDRESSES_MAX: usize = 32;
        super::finding::join_first(self.addresses.iter().cloned(), ADDRESSES_MAX)
    }

    fn remedy(&self, nodes: &str) -> String {
        const GENERAL: &str = "start each missing node, and run `weir status` there: if it shows another GOSSIP address, correct its \
            `cluster.gossip` or the seed; if not, allow UDP on that port in both directions, and use the same `cluster.id` and gossip key";
        match self.cause {
            SilenceCause::Unknown => GENERAL.to_owned(),
            SilenceCause::NoSeeds => {
                "give it the `cluster` section of the other nodes and restart it; for a single node, remove `sync.min_replicas`".to_owned()
            }
            SilenceCause::Loopback(port) => {
                format!("{nodes} gossips only on loopback: set `cluster.gossip` (--gossip) to 0.0.0.0:{port}, with a gossip key, and restart it")
            }
            SilenceCause::Ipv4Only(port) => format!("{nodes} gossips only over IPv4: set `cluster.gossip` (--gossip) to [::]:{port}, and restart it"),
            SilenceCause::OtherPort(port) => format!(
                "if all nodes gossip on port {port}, as {nodes} does, use that port in `cluster.seeds` or `cluster.dns`, and restart; otherwise, {GENERAL}"
            ),
            SilenceCause::Rejected(mismatch) => GossipMismatch::texts(Some(mismatch)).1.to_owned(),
        }
    }
}

impl GossipMismatch {
    /// Returns the finding for `nodes` that reject the datagrams of `senders`. Versions up to 0.7.0 report neither the senders nor
    /// the `mismatch`.
    pub(super) fn finding(mismatch: Option<Self>, nodes: &str, senders: Option<&str>) -> Finding {
        let (setting, remedy) = Self::texts(mismatch);
        let senders = senders.unwrap_or("other nodes");
        let problem = format!(
            "gossip from {senders} is rejected by {nodes}, because the {setting} differs: they count separately"
        );
        Finding::new(Urgency::Now, "gossip-rejected", problem, remedy)
    }

    /// Returns the setting and the remedy.
    fn texts(mismatch: Option<Self>) -> (&'static str, &'static str) {
        match mismatch {
            Some(Self::Key) => (
                "gossip key",
                "give all nodes the same gossip key (`cluster.key_file` or WEIR_GOSSIP_KEY); only new contents of the key file apply without a restart",
            ),
            Some(Self::ClusterId) => (
                "cluster ID",
                "give all nodes the same `cluster.id`, and restart those that you change",
            ),
            None => (
                "gossip key or cluster ID",
                "give all nodes the same gossip key and `cluster.id`",
            ),
        }
    }
}
