//! The rate limit rules under test: one for each sync mode, and one with a window of an hour.

/// A rate limit rule under test. Its name is also the path that it limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TestRule {
    /// A limit that each node enforces independently.
    Local,
    /// A cluster-wide limit in gossip mode.
    Gossip,
    /// A cluster-wide limit in bounded mode.
    Bounded,
    /// An hourly limit in gossip mode. Each round uses a new client, so the nodes must retain the counts of all rounds in the
    /// hour.
    HourlyQuota,
}

impl TestRule {
    /// All rules under test.
    pub const ALL: [Self; 4] = [Self::Local, Self::Gossip, Self::Bounded, Self::HourlyQuota];

    /// The name of the rule.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::Gossip => "gossip",
            Self::Bounded => "bounded",
            Self::HourlyQuota => "quota",
        }
    }

    /// Returns the maximum hits per client and window.
    #[must_use]
    pub fn limit(self) -> u64 {
        match self {
            Self::Local => 10,
            Self::Gossip | Self::Bounded => 20,
            Self::HourlyQuota => 100,
        }
    }

    /// Returns the length of a window, in milliseconds.
    #[must_use]
    pub fn window_ms(self) -> u64 {
        match self {
            Self::HourlyQuota => 3_600_000,
            _ => 4_000,
        }
    }

    /// Returns the start of the window that contains `instant`, in Unix milliseconds.
    #[must_use]
    pub fn window_start(self, instant: u64) -> u64 {
        instant / self.window_ms() * self.window_ms()
    }

    /// Returns the YAML list items for the route and the rule.
    pub(super) fn route_and_rule_yaml(self) -> (String, String) {
        let (name, limit, seconds) = (self.name(), self.limit(), self.window_ms() / 1_000);
        let mode = if self == Self::HourlyQuota { "gossip" } else { name };
        (
            format!("- {{name: {name}, path_prefix: /{name}, upstream: default}}\n"),
            format!(
                "- {{name: {name}, mode: {mode}, by: 'header:x-client', route: {name}, windows: [{limit}/{seconds}s]}}\n"
            ),
        )
    }
}
