//! Three ordinary hosts become one cluster, or `weir status` says why not.
//!
//! - `addresses`: each node advertises an address that its peers can reach.
//! - `seeds`: listed nodes that do not answer.
//! - `unreachable`: a peer that cannot be reached costs the others nothing.
//! - `mistakes`: each common mistake has a diagnosis, and a remedy that works.
//! - `names`: the same for DNS names. These tests need the feature `slow`.

mod addresses;
mod mistakes;
#[cfg(feature = "slow")]
mod names;
mod seeds;
#[cfg(target_os = "linux")]
mod unreachable;

const ALL: &[usize] = cluster_tests::Hosts::ALL;
const FIRST_TWO: &[usize] = &[0, 1];
const THIRD: &[usize] = &[2];
const CLIENT: &str = "192.0.2.7";
const SEEDS: &str = "seeds: [weir-1:7946, weir-2:7946, weir-3:7946]";
const BLOCK_GOSSIP: &str = "iptables --wait --append INPUT --protocol udp --dport 7946 --jump DROP";
const ALLOW_GOSSIP: &str = "iptables --wait --insert INPUT --protocol udp --dport 7946 --jump ACCEPT";
