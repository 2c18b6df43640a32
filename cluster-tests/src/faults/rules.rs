//! The rate limit rules under test: one for each sync mode, and one with a window of an hour.

/// A rule of the cluster. Its name is the path that it limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TestRule {
    /// Each node counts alone.
    Local,
    /// One limit, by what nodes tell each other.
    Gossip,
    /// One limit, by rights.
    Bounded,
    /// One limit for an hour, in gossip mode. Each round has a client of its own here, so that all rounds of the hour are in
    /// what a node has to know.
    Quota,
}

impl TestRule {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Local, Self::Gossip, Self::Bounded, Self::Quota];

    /// The name of the rule.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::Gossip => "gossip",
            Self::Bounded => "bounded",
            Self::Quota => "quota",
        }
    }

    /// Most hits of a client in a window.
    #[must_use]
    pub fn limit(self) -> u64 {
        match self {
            Self::Local => 10,
            Self::Gossip | Self::Bounded => 20,
            Self::Quota => 100,
        }
    }

    /// How long a window lasts, in milliseconds.
    #[must_use]
    pub fn window_ms(self) -> u64 {
        match self {
            Self::Quota => 3_600_000,
            _ => 4_000,
        }
    }

    /// The start of the window in which `instant` is.
    #[must_use]
    pub fn window_start(self, instant: u64) -> u64 {
        instant / self.window_ms() * self.window_ms()
    }

    /// Its route and its rule.
    pub(super) fn yaml(self) -> (String, String) {
        let (name, limit, seconds) = (self.name(), self.limit(), self.window_ms() / 1_000);
        let mode = if self == Self::Quota { "gossip" } else { name };
        (
            format!("- {{name: {name}, path_prefix: /{name}, upstream: default}}\n"),
            format!(
                "- {{name: {name}, mode: {mode}, by: 'header:x-client', route: {name}, windows: [{limit}/{seconds}s]}}\n"
            ),
        )
    }
}
