//! The section `bounded`: timing and failure policy of the bounded mode.

use std::time::Duration;

use serde_json::json;
use weir_rules::{NoSharePolicy, token_wait_timeout};

use crate::diagnostics::error::{ErrorCollector, did_you_mean};
use crate::model::replication::{BoundedConfig, ClusterConfig, SyncConfig};
use crate::schema::section_reader::Section;
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::{AnyOf, Boolean, Duration as Between, Enum, Integer};
use crate::text::format::{duration_json_or, text};
use crate::text::scalars::{BadValue, fail, sanitize_for_message};

impl BoundedConfig {
    /// Returns whether `min_roster` is `all`.
    #[doc(hidden)]
    #[must_use]
    pub fn requires_all_nodes(&self) -> bool {
        self.min_roster == ALL_NODES
    }

    /// Returns the maximum wait for tokens, given the round-trip time to the slowest peer.
    #[must_use]
    pub fn wait_at(&self, round_trip: Duration) -> Duration {
        if self.wait_follows_round_trip {
            token_wait_timeout(self.wait, round_trip)
        } else {
            self.wait
        }
    }
}

static ASSUMED_CLOCK_SKEW_MAX: Setting<Duration> = key("skew", Between("1ms", "1h"))
    .doc(
        "Maximum clock skew that the guarantee assumes; at most `sync.max_clock_skew`. A starting node \
         waits this long for its first allowance.",
    )
    .default_doc("`1s`, capped at `sync.max_clock_skew`")
    .to_json(|config| text(config.bounded.skew).into())
    .into_typed_setting();

/// The default tolerated clock skew, which is many times the error of NTP. A starting node waits this long before it gets its
/// first share of tokens.
const DEFAULT_CLOCK_SKEW: Duration = Duration::from_secs(1);

static TOKEN_WAIT_MAX: Setting<Option<Duration>> = key("wait", AnyOf(&[Enum(&["auto"]), Between("0s", "10s")]))
    .doc(
        "Maximum wait for allowance from peers; `0s` disables waiting. `auto` is 20 ms plus four round trips to the \
         slowest peer, at most 2 s. Ends early if no node has any. The queue holds 256 requests per counter, \
         4,096 in total; more are denied.",
    )
    .default("auto")
    .to_json(|config| {
        let bounded = &config.bounded;
        duration_json_or((!bounded.wait_follows_round_trip).then_some(bounded.wait), "auto")
    })
    .into_typed_setting();

/// The base wait for tokens. It covers scheduling delays and a retransmission, and is short compared with upstream latency.
const TOKEN_WAIT_BASE: Duration = Duration::from_millis(20);

static MIN_ROSTER_SIZE: Setting<Option<u32>> = key("min_roster", AnyOf(&[Enum(&["all"]), Integer(1, 1000)]))
    .doc(
        "Nodes required to [start a cluster](bounded-mode.md#start-a-cluster). `all` waits for every node in \
         `cluster.seeds` and `cluster.dns`. With fewer, a restart during a partition can exceed the limit. A roster \
         holds at most 256.",
    )
    .default_doc("majority of this node, `cluster.seeds` and `cluster.dns` results")
    // Older versions reject `all` in a file, but ignore the variable. The chart and the manifests also run those versions.
    .env_var("WEIR_MIN_ROSTER")
    .to_json(|config| match &config.bounded {
        bounded if bounded.requires_all_nodes() => json!("all"),
        // If the value depends on DNS results, it is not known yet.
        bounded => json!((!bounded.min_roster_by_dns).then_some(bounded.min_roster)),
    })
    .into_typed_setting();

/// The value of [`BoundedConfig::min_roster`] for `all`. The released struct cannot gain a field.
const ALL_NODES: u32 = u32::MAX;

static FORGET_MEMBER_AFTER: Setting<Option<Duration>> = key(
    "forget_after",
    AnyOf(&[Enum(&["never"]), Between("1m", "30days")]),
)
.doc(
    "Time until an unreachable member and its share are removed. The guarantee then assumes that no \
     partition lasts longer.",
)
.default("never")
.to_json(|config| duration_json_or(config.bounded.forget_after, "never"))
.into_typed_setting();

static FIRST_NODE_AWAITS_WINDOW: Setting<bool> = key("strict_start", Boolean)
    .doc(
        "Make a node that starts alone wait for the next window. Otherwise it may reuse allowance spent before a \
         crash. Implied by `min_roster: all` with `cluster.dns`.",
    )
    .default("false")
    .to_json(|config| json!(config.bounded.strict_start))
    .into_typed_setting();

static NO_SHARE_POLICY: Setting<NoSharePolicy> = key("when_without_share", Enum(NO_SHARE_POLICIES))
    .doc(
        "Behavior when the node has no share of a window and gets no allowance from peers. `gossip` and \
         `local` fail open, suspending the guarantee.",
    )
    .default("deny")
    .to_json(|config| config.bounded.when_without_share.to_string().into())
    .parse_with(parse_no_share_policy);

static ALLOW_LONG_WINDOWS: Setting<bool> = key("allow_long_windows", Boolean)
    .doc("Allow windows over one hour. A crashed node's allowance is lost until the window ends.")
    .default("false")
    .to_json(|config| json!(config.bounded.allow_long_windows))
    .into_typed_setting();

static RETIRE_ON_RESTART: Setting<bool> = key("retire_on_restart", Boolean)
    .doc(
        "Assume that the previous process has stopped when a node ID reappears at a different gossip \
         address. Safe only if the platform guarantees it, as StatefulSets do.",
    )
    .default("false")
    .to_json(|config| json!(config.bounded.retire_on_restart))
    .into_typed_setting();

pub(crate) static BOUNDED_MODE_SECTION: Settings = section(
    "bounded",
    &[
        ASSUMED_CLOCK_SKEW_MAX.key,
        TOKEN_WAIT_MAX.key,
        MIN_ROSTER_SIZE.key,
        FORGET_MEMBER_AFTER.key,
        FIRST_NODE_AWAITS_WINDOW.key,
        NO_SHARE_POLICY.key,
        ALLOW_LONG_WINDOWS.key,
        RETIRE_ON_RESTART.key,
    ],
);

/// Reads the section `bounded`.
pub(crate) fn read(
    root: &mut Section<'_>,
    cluster: &ClusterConfig,
    sync: &SyncConfig,
    report: &ErrorCollector,
) -> BoundedConfig {
    let mut section = root.section("bounded");
    let skew = section.read_optional_spanned(&ASSUMED_CLOCK_SKEW_MAX);
    if let Some(found) = skew.as_ref().filter(|found| found.value > sync.max_clock_skew) {
        let problem = format!(
            "`{}` exceeds `sync.max_clock_skew` ({}), beyond which counter updates are rejected",
            text(found.value),
            text(sync.max_clock_skew)
        );
        report.error(&found.at, problem, "lower it, or raise `sync.max_clock_skew`");
    }
    let wait = section.read(&TOKEN_WAIT_MAX);
    let min_roster = section.read_optional_spanned(&MIN_ROSTER_SIZE);
    let bounded = BoundedConfig {
        skew: skew.map_or(DEFAULT_CLOCK_SKEW.min(sync.max_clock_skew), |found| found.value),
        wait: wait.unwrap_or(TOKEN_WAIT_BASE),
        wait_follows_round_trip: wait.is_none(),
        min_roster_by_dns: min_roster.is_none() && !cluster.dns.is_empty(),
        min_roster: min_roster.map_or_else(
            || seed_majority(cluster),
            |found| found.value.unwrap_or(ALL_NODES),
        ),
        forget_after: section.read(&FORGET_MEMBER_AFTER),
        strict_start: section.read(&FIRST_NODE_AWAITS_WINDOW),
        when_without_share: section.read(&NO_SHARE_POLICY),
        allow_long_windows: section.read(&ALLOW_LONG_WINDOWS),
        retire_on_restart: section.read(&RETIRE_ON_RESTART),
    };
    section.finish();
    bounded
}

/// Returns the size of a majority of this node and its seeds. The node is counted once even if it is a seed.
fn seed_majority(cluster: &ClusterConfig) -> u32 {
    let own = cluster.advertise.unwrap_or(cluster.gossip).to_string();
    let others = cluster.seeds.iter().filter(|seed| **seed != own).count();
    let members = u32::try_from(others + 1).unwrap_or(u32::MAX);
    members / 2 + 1
}

/// The allowed values of the policy for a node without a share of tokens, both globally and per rule.
pub(crate) const NO_SHARE_POLICIES: &[&str] = &["deny", "gossip", "local"];

/// Parses the policy for a node without a share of tokens.
pub(crate) fn parse_no_share_policy(text: &str) -> Result<NoSharePolicy, BadValue> {
    let known = [NoSharePolicy::Deny, NoSharePolicy::Gossip, NoSharePolicy::Local];
    if let Some(policy) = known.into_iter().find(|known| known.to_string() == text) {
        return Ok(policy);
    }
    let shown = sanitize_for_message(text);
    let problem = format!("invalid value `{shown}`: expected `deny`, `gossip` or `local`");
    fail(problem, did_you_mean(text, NO_SHARE_POLICIES.iter().copied()))
}
