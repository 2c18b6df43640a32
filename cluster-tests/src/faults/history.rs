//! The responses that clients saw and the requests that the upstream received, by window.

use std::collections::BTreeMap;

use super::rules::TestRule;

/// A window of one client.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WindowKey {
    /// By which rule.
    pub rule: TestRule,
    /// Whose.
    pub client: String,
    /// The start of the window, as the node said it, in Unix milliseconds.
    pub window: u64,
}

/// A request that reached the upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Admission {
    /// When it did, in Unix milliseconds.
    pub arrived: u64,
    /// When the client sent it.
    pub sent: u64,
    /// Through which node.
    pub node: usize,
}

/// What was seen since the last look.
#[derive(Debug, Default)]
pub struct History {
    windows: BTreeMap<WindowKey, Vec<Admission>>,
    /// Requests that were denied.
    pub denied: u64,
    /// Requests that got no answer, or one that says neither yes nor no.
    pub failed: u64,
    /// Requests that reached the upstream and got no answer, of which nobody knows the window.
    pub unknown_window: u64,
    /// What can not be, whatever goes wrong.
    pub contradictions: Vec<String>,
}

impl History {
    /// Notes a request that reached the upstream and was counted in `place`.
    pub fn record(&mut self, key: WindowKey, admission: Admission) {
        self.windows.entry(key).or_default().push(admission);
    }

    /// Notes a request that reached the upstream through a node that did not live to say in which window it was counted.
    /// Nobody needs to be told, if no other has begun meanwhile.
    pub fn record_unanswered(&mut self, rule: TestRule, client: &str, admission: Admission) {
        let window = rule.window_start(admission.sent);
        if window == rule.window_start(admission.arrived) {
            let client = client.to_owned();
            self.record(
                WindowKey {
                    rule,
                    client,
                    window,
                },
                admission,
            );
        } else {
            self.unknown_window += 1;
        }
    }

    /// Takes out the windows that are over at `now`, and all of which is known, in order of their admissions. Those of
    /// [`TestRule::Quota`] are over when their client is.
    pub fn take_completed(&mut self, now: u64) -> Vec<(WindowKey, Vec<Admission>)> {
        let is_over =
            |key: &WindowKey| key.rule == TestRule::Quota || key.window + key.rule.window_ms() <= now;
        let (closed, open) = std::mem::take(&mut self.windows)
            .into_iter()
            .partition::<BTreeMap<_, _>, _>(|(key, _)| is_over(key));
        self.windows = open;
        let sorted = |(key, mut admissions): (WindowKey, Vec<Admission>)| {
            admissions.sort_unstable();
            (key, admissions)
        };
        closed.into_iter().map(sorted).collect()
    }

    /// How many requests of `client` were admitted that are not taken out yet.
    #[must_use]
    pub fn admitted(&self, rule: TestRule, client: &str) -> usize {
        let of_client = |key: &WindowKey| key.rule == rule && key.client == client;
        let windows = self.windows.iter().filter(|(key, _)| of_client(key));
        windows.map(|(_, admissions)| admissions.len()).sum()
    }
}
