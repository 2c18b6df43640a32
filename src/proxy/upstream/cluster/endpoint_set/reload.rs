//! Carries the servers of an upstream over to its next configuration.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use weir_config::{Target, UpstreamConfig};

use super::{EndpointSet, Resolution};
use crate::upstream::cluster::endpoint::Endpoint;
use crate::upstream::cluster::health::SharedHealth;
use crate::upstream::cluster::outlier_detection::Ejection;

/// What becomes of the results of health checks at a reload.
#[derive(Clone, Copy, Debug)]
pub(crate) enum HealthTransfer {
    /// The checks are the same, and continue on schedule.
    Share,
    /// The checks differ. Each result holds until a new check, which starts at once.
    Recheck,
    /// Checks were added or removed.
    Reset,
}

impl EndpointSet {
    /// Returns the set for `config`. The targets that remain keep their servers, and the servers of new ones start slowly.
    pub(crate) fn reconfigured(
        &self,
        config: &Arc<UpstreamConfig>,
        health: HealthTransfer,
        now: Instant,
    ) -> Self {
        let mut next = Self::empty(config);
        let origins = match_targets(&self.config.targets, &config.targets);
        for (index, (target, origin)) in config.targets.iter().zip(origins).enumerate() {
            let Some(origin) = origin else {
                next.resolutions[index] = Resolution {
                    is_added_by_reload: true,
                    ..Resolution::default()
                };
                next.add_literal_target(index, next.slow_start_at(now));
                continue;
            };
            next.resolutions[index] = self.resolutions[origin].clone();
            let members = self.members[self.range_of_target(origin)].iter();
            next.members.extend(members.map(|known| {
                let health = match health {
                    HealthTransfer::Share => known.health.clone(),
                    HealthTransfer::Recheck => known.health.until_next_check(),
                    HealthTransfer::Reset => SharedHealth::default(),
                };
                let server = Arc::clone(&known.server);
                // A longer `slow_start` must not resume a ramp that has ended.
                let has_ended = |began_at: &mut Instant| *began_at + self.config.slow_start <= now;
                server.standing().slow_start_began_at.take_if(has_ended);
                Arc::new(Endpoint::new(
                    index,
                    target,
                    known.resolved_address,
                    server,
                    health,
                ))
            }));
        }
        next.rebuild_ring();
        next
    }

    /// Applies this configuration's `connections_max` to the servers that it has inherited.
    pub(crate) fn apply_connection_limit(&self) {
        for member in &self.members {
            member.server.connection_limit.resize(self.config.connections_max);
        }
    }

    /// Ends the ejections whose cause the edits since `previous` may have removed, and forgets the failures that led to them.
    pub(crate) fn forget_ejections(&self, previous: &UpstreamConfig, connects_alike: bool) {
        let config = &*self.config;
        let concerns_all = !connects_alike || previous.ejection != config.ejection;
        let has_longer_timeout = timeouts(config)
            .iter()
            .zip(timeouts(previous))
            .any(|(new, old)| *new > old);
        let urls: HashSet<_> = previous
            .targets
            .iter()
            .map(|target| target_key(target, true))
            .collect();
        let concerned = self.members.iter().filter(|member| {
            concerns_all
                || (has_longer_timeout && member.server.has_timed_out())
                || !urls.contains(&target_key(&config.targets[member.target_index], true))
        });
        for member in concerned {
            member.server.reset_failures();
            member.server.standing().ejection = Ejection::default();
        }
    }
}

fn timeouts(config: &UpstreamConfig) -> [Duration; 4] {
    let total = config.total_timeout.unwrap_or(Duration::MAX);
    [
        config.connect_timeout,
        config.response_timeout,
        config.idle_timeout,
        total,
    ]
}

/// Returns, for each target in `next`, the index of the target in `previous` that names the same servers, if any.
fn match_targets(previous: &[Target], next: &[Target]) -> Vec<Option<usize>> {
    let mut origins = vec![None; next.len()];
    let mut is_taken = vec![false; previous.len()];
    // Several targets may differ only in their base paths, so equal paths are paired first.
    for compares_paths in [true, false] {
        let key = |target| target_key(target, compares_paths);
        let mut unpaired = HashMap::<_, VecDeque<usize>>::new();
        for (index, target) in previous.iter().enumerate().filter(|(index, _)| !is_taken[*index]) {
            unpaired.entry(key(target)).or_default().push_back(index);
        }
        for (origin, target) in origins
            .iter_mut()
            .zip(next)
            .filter(|(origin, _)| origin.is_none())
        {
            *origin = unpaired.get_mut(&key(target)).and_then(VecDeque::pop_front);
            origin.iter().for_each(|index| is_taken[*index] = true);
        }
    }
    origins
}

fn target_key(target: &Target, includes_path: bool) -> impl Eq + std::hash::Hash {
    let path = includes_path.then_some(&target.base_path);
    (target.tls, &target.host, target.port, &target.service, path)
}
