//! The demo's scenarios, one for each sync mode and traffic pattern, and the configuration that serves all of them on one cluster.

use std::fmt::Write as _;
use std::time::Duration;

use serde::Serialize;
use weir_core::{Limit, Period, SyncMode, UnixMillis, WindowLimit};

use crate::echo::CLIENT_HEADER;

/// The modes, in the order in which they are shown.
pub(super) const MODES: [SyncMode; 3] = [SyncMode::Local, SyncMode::Gossip, SyncMode::Bounded];

/// The longest window whose start the demo waits for.
const WINDOW_MAX: Duration = Duration::from_secs(10);

/// The highest rate limit that a burst scenario uses.
///
/// Each request of a burst needs its own connection, so the limit is lowered to keep the burst within `REQUESTS_PER_BURST`
/// requests. It is never lowered below `BURST_SCENARIO_LIMIT_MIN`.
const BURST_SCENARIO_LIMIT_MAX: u64 = 100;
const BURST_SCENARIO_LIMIT_MIN: u64 = 10;
const REQUESTS_PER_BURST: u64 = 400;

/// The limit during the partition. Its window is short, because the second cluster waits for its first shares again.
const PARTITION_SCENARIO_LIMIT: u64 = 5;
const PARTITION_SCENARIO_WINDOW: Duration = Duration::from_secs(3);

/// The time budget per request. A scenario's total budget also includes `BASE_TIME_BUDGET`, and is several times what the
/// scenario needs. That total must fit into the remainder of a window.
const TIME_BUDGET_PER_REQUEST: Duration = Duration::from_millis(2);
const BASE_TIME_BUDGET: Duration = Duration::from_millis(200);

/// The timing of a scenario's requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Pattern {
    /// One request at a time, round-robin across the nodes.
    Sequential,
    /// All requests at once, across all nodes.
    Burst,
    /// Like `Sequential`, while the two halves of the cluster cannot reach each other.
    Partitioned,
}

/// A demo scenario: one sync mode with one traffic pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Scenario {
    /// The sync mode of the scenario's rule.
    pub(super) mode: SyncMode,
    /// The traffic pattern.
    pub(super) pattern: Pattern,
    /// The limit, for each client.
    pub(super) limit: WindowLimit,
    /// The number of requests to send: (nodes + 1) times the limit, so that even local mode denies some.
    pub(super) request_count: u64,
}

impl Scenario {
    /// Creates a scenario for `nodes` nodes. `limit` applies to sequential traffic.
    ///
    /// In bounded mode, a node gets its share when a window starts, so a long window would delay the demo. Windows therefore
    /// last at most ten seconds in bounded mode, and also for bursts, which need a larger limit anyway.
    pub(super) fn new(mode: SyncMode, pattern: Pattern, nodes: u16, limit: WindowLimit) -> Self {
        let copies = u64::from(nodes) + 1;
        let short = match limit.period.nominal() {
            long if long > WINDOW_MAX => Period::try_every(WINDOW_MAX).expect("ten seconds are a period"),
            _ => limit.period,
        };
        let limit = match (pattern, mode) {
            (Pattern::Burst, _) => {
                let hits =
                    (REQUESTS_PER_BURST / copies).clamp(BURST_SCENARIO_LIMIT_MIN, BURST_SCENARIO_LIMIT_MAX);
                WindowLimit {
                    limit: Limit::try_new(hits).expect("at least ten"),
                    period: Period::try_every(WINDOW_MAX).expect("ten seconds are a period"),
                }
            }
            (Pattern::Partitioned, _) => WindowLimit {
                limit: Limit::try_new(PARTITION_SCENARIO_LIMIT).expect("above zero"),
                period: Period::try_every(PARTITION_SCENARIO_WINDOW).expect("whole seconds are a period"),
            },
            (Pattern::Sequential, SyncMode::Bounded) => WindowLimit {
                period: short,
                ..limit
            },
            (Pattern::Sequential, SyncMode::Local | SyncMode::Gossip) => limit,
        };
        Self {
            mode,
            pattern,
            limit,
            request_count: copies.saturating_mul(limit.limit.hits()),
        }
    }

    /// Returns the name of the scenario's path, route and rule.
    pub(super) fn name(self) -> String {
        let pattern = match self.pattern {
            Pattern::Sequential => "sequential",
            Pattern::Burst => "burst",
            Pattern::Partitioned => "partitioned",
        };
        format!("{pattern}-{}", self.mode)
    }

    /// Returns the time budget for sending all requests.
    pub(super) fn time_budget(self) -> Duration {
        BASE_TIME_BUDGET + TIME_BUDGET_PER_REQUEST * u32::try_from(self.request_count).unwrap_or(u32::MAX)
    }

    /// Returns the time until the next window if too little of the current one remains, and otherwise zero.
    pub(super) fn start_delay(self, now: UnixMillis) -> Duration {
        let left = self.limit.period.window_at(now).end.since(now);
        let must_wait = left < self.time_budget();
        if must_wait { left } else { Duration::ZERO }
    }
}

/// Returns the configuration file of every node: one route and one rule per scenario, and a single upstream.
pub(super) fn node_config_yaml(scenarios: &[Scenario], upstream: &str, nodes: u16) -> String {
    // `skew` delays the first share of tokens after startup. It can be small here, because the nodes use the same clock.
    // `min_roster` withholds shares until all nodes have joined.
    let mut yaml = format!(
        "bounded: {{skew: 500ms, min_roster: {nodes}}}\nupstreams: [{{name: echo, targets: [\"http://{upstream}\"]}}]\n"
    );
    yaml.push_str("routes:\n");
    for name in scenarios.iter().map(|scenario| scenario.name()) {
        let _ = writeln!(yaml, "  - {{name: {name}, path_prefix: /{name}, upstream: echo}}");
    }
    yaml.push_str("rules:\n");
    for scenario in scenarios {
        let (name, mode, limit) = (scenario.name(), scenario.mode, scenario.limit);
        let _ = writeln!(
            yaml,
            "  - {{name: {name}, route: {name}, by: \"header:{CLIENT_HEADER}\", mode: {mode}, windows: [{limit}]}}"
        );
    }
    yaml
}

#[cfg(test)]
mod tests {
    use weir_config::Config;

    use super::*;

    fn scenario(mode: SyncMode, pattern: Pattern, nodes: u16, limit: &str) -> Scenario {
        Scenario::new(mode, pattern, nodes, limit.parse().unwrap())
    }

    #[test]
    fn enough_is_sent_to_see_every_mode_deny() {
        assert_eq!(
            scenario(SyncMode::Local, Pattern::Sequential, 3, "5/minute").request_count,
            20
        );
        assert_eq!(
            scenario(SyncMode::Local, Pattern::Sequential, 1, "5/minute").request_count,
            10
        );
        assert_eq!(
            scenario(SyncMode::Local, Pattern::Burst, 3, "5/minute").request_count,
            400
        );
    }

    #[test]
    fn a_burst_needs_no_more_connections_than_a_process_may_have() {
        for nodes in 1..=50 {
            let burst = scenario(SyncMode::Local, Pattern::Burst, nodes, "5/minute");
            assert!(
                burst.request_count <= 510,
                "{nodes} nodes: {}",
                burst.request_count
            );
            assert!(burst.limit.limit.hits() >= 7, "{nodes} nodes: {}", burst.limit);
        }
    }

    #[test]
    fn only_windows_that_are_waited_for_are_short() {
        let limit = |mode, limit| scenario(mode, Pattern::Sequential, 3, limit).limit.to_string();
        assert_eq!(limit(SyncMode::Gossip, "5/hour"), "5/hour");
        assert_eq!(limit(SyncMode::Bounded, "5/hour"), "5/10s");
        assert_eq!(limit(SyncMode::Bounded, "5/second"), "5/second");
    }

    #[test]
    fn requests_begin_at_once_unless_the_window_ends_before_they_are_done() {
        let scenario = scenario(SyncMode::Local, Pattern::Sequential, 3, "5/minute");
        assert_eq!(scenario.start_delay(UnixMillis(30_000)), Duration::ZERO);
        assert_eq!(
            scenario.start_delay(UnixMillis(59_760)),
            Duration::ZERO,
            "just what is needed is left"
        );
        assert_eq!(
            scenario.start_delay(UnixMillis(59_761)),
            Duration::from_millis(239)
        );
    }

    #[test]
    fn the_configuration_gives_each_scene_a_rule_of_its_own() {
        let scenarios = [Pattern::Sequential, Pattern::Burst]
            .map(|pattern| MODES.map(|mode| scenario(mode, pattern, 3, "5/minute")))
            .concat();
        let yaml = format!(
            "node_id: a\n{}",
            node_config_yaml(&scenarios, "127.0.0.1:9000", 3)
        );
        let config = Config::from_yaml("demo.yaml", &yaml).unwrap();
        let modes: Vec<_> = config
            .limits
            .rules
            .iter()
            .map(|rule| rule.mode.unwrap())
            .collect();
        assert_eq!(modes, [MODES, MODES].concat());
        assert!(config.limits.rules.iter().all(|rule| rule.windows.len() == 1));
    }
}
