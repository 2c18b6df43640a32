//! The responses that clients saw and the requests that the upstream received, by window.

use std::collections::BTreeMap;

use super::rules::TestRule;

/// Identifies one window of one client under one rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WindowKey {
    /// The rule that counts the requests.
    pub rule: TestRule,
    /// The identity of the client.
    pub client: String,
    /// The start of the window as reported by the node, in Unix milliseconds.
    pub start_ms: u64,
}

/// A request that reached the upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Admission {
    /// The time of arrival at the upstream, in Unix milliseconds.
    pub upstream_arrival_ms: u64,
    /// The time at which the client sent the request, in Unix milliseconds.
    pub sent_at_ms: u64,
    /// The index of the node that forwarded the request.
    pub node_index: usize,
}

/// The request outcomes observed since the last check.
#[derive(Debug, Default)]
pub struct History {
    admissions_by_window: BTreeMap<WindowKey, Vec<Admission>>,
    /// The number of denied requests.
    pub denied_count: u64,
    /// The number of requests that got no response, or one that neither admits nor denies them.
    pub failed_request_count: u64,
    /// The number of requests that reached the upstream but got no response, and whose window is unknown.
    pub unknown_window_hits: u64,
    /// Descriptions of outcomes that no fault can explain, such as a denied request that reached the upstream.
    pub impossible_outcomes: Vec<String>,
}

impl History {
    /// Records a request that reached the upstream and was counted in the window `key`.
    pub fn record(&mut self, key: WindowKey, admission: Admission) {
        self.admissions_by_window.entry(key).or_default().push(admission);
    }

    /// Records a request that reached the upstream through a node that died before reporting its window. The window is inferred
    /// if the request was sent and arrived within the same one.
    pub fn record_unanswered(&mut self, rule: TestRule, client: &str, admission: Admission) {
        let window = rule.window_start(admission.sent_at_ms);
        if window == rule.window_start(admission.upstream_arrival_ms) {
            let client = client.to_owned();
            self.record(
                WindowKey {
                    rule,
                    client,
                    start_ms: window,
                },
                admission,
            );
        } else {
            self.unknown_window_hits += 1;
        }
    }

    /// Removes and returns the windows that have ended at `now`, each with its sorted admissions. Windows of
    /// [`TestRule::HourlyQuota`] are always returned, because their client lasts only one round.
    pub fn take_completed_windows(&mut self, now: u64) -> Vec<(WindowKey, Vec<Admission>)> {
        let is_over =
            |key: &WindowKey| key.rule == TestRule::HourlyQuota || key.start_ms + key.rule.window_ms() <= now;
        let (closed, open) = std::mem::take(&mut self.admissions_by_window)
            .into_iter()
            .partition::<BTreeMap<_, _>, _>(|(key, _)| is_over(key));
        self.admissions_by_window = open;
        let sorted = |(key, mut admissions): (WindowKey, Vec<Admission>)| {
            admissions.sort_unstable();
            (key, admissions)
        };
        closed.into_iter().map(sorted).collect()
    }

    /// Returns the number of admitted requests of `client` in the windows that have not been removed yet.
    #[must_use]
    pub fn admitted_count(&self, rule: TestRule, client: &str) -> usize {
        let of_client = |key: &WindowKey| key.rule == rule && key.client == client;
        let windows = self.admissions_by_window.iter().filter(|(key, _)| of_client(key));
        windows.map(|(_, admissions)| admissions.len()).sum()
    }
}
