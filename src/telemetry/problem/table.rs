//! Every problem, with its code, urgency, description and remedy. Does no I/O.
//!
//! Variant and field names are the wire format, so they never change. Nodes ignore variants that they do not know.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use weir_rules::SyncMode;

use super::burst_protection::Degradation;
use super::causes::{reload_remedy, upstream_remedy};
use super::discovery::{GossipMismatch, MissingNode, RETIRE_REMEDY, Silence};
use super::finding::Urgency::{Note, Now, Soon};
use super::finding::{Finding, format_duration, join_names};
use super::service::ServiceProblem;

/// A condition that needs an operator's attention. Lists of names are joined with [`join_names`](super::join_names).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "is", rename_all = "kebab-case")]
#[non_exhaustive]
#[expect(
    missing_docs,
    reason = "the row of each variant shows the meaning of its fields"
)]
pub enum Problem {
    // A node's view of its cluster.
    /// A peer stopped answering without leaving. `has_share` is set if it takes part in bounded mode.
    NodeSilent {
        node: String,
        address: Option<String>,
        silence_ms: Option<u64>,
        has_share: bool,
    },
    /// An unreachable peer was removed from the roster.
    NodeGivenUp { node: String },
    /// Discovery lists other nodes, but none is a live peer.
    Alone { silence: Silence },
    /// Discovery lists addresses at which no member answers. Without evidence of a `missing` node, this is only a note.
    SeedSilent {
        silence: Silence,
        missing: Option<MissingNode>,
    },
    /// These live `members` advertise the same address.
    AddressShared { members: String, address: String },
    /// Some of the discovered nodes are missing, and datagrams arrive that this node cannot decrypt.
    GossipRejected {
        senders: Option<String>,
        mismatch: Option<GossipMismatch>,
    },
    /// A newer process has this node's ID.
    DuplicateNodeId,
    /// Older processes at `addresses` still run with the ID of `node`.
    NodeIdReused { node: String, addresses: String },
    /// Peers have different rules or identity settings. Those in `other_secret` have another identity secret.
    ConfigurationDiffers {
        peers: Vec<String>,
        other_secret: Vec<String>,
    },
    /// Peers have different consumers or credentials.
    CredentialsDiffer { peers: String },
    /// These routes have other access rules on `peers`.
    AccessRulesDiffer { peers: String, routes: String },
    /// The clock of a peer is ahead, or behind if the offset is negative.
    ClocksDiffer { peer: String, offset_ms: i64 },
    /// Peers use a different sync mode than this node's `mode`. `is_one_local` is set if either side is in local mode.
    ModesDiffer {
        peers: String,
        mode: SyncMode,
        is_one_local: bool,
    },
    /// A discovery name does not resolve. `lacks_peers` is set if this node has no live peer, or knows fewer than it expects.
    NameNotFound {
        name: String,
        why: String,
        lacks_peers: bool,
    },
    /// Members of the roster are unreachable.
    MemberMissing { missing: u64, members: u64 },
    /// These bounded rules deny all requests, because no reachable node has an allowance for the current window.
    NoAllowance { rules: String },
    /// Like [`Problem::NoAllowance`], while the cluster's start waits for the nodes at these addresses.
    NoAllowanceUntilAllAnswer { rules: String, addresses: String },
    /// These bounded rules have denied clients below their limit, because part of the allowance is lost or unreachable.
    AllowanceLost { rules: String },
    /// The cluster has switched to bounded mode, but these rules have an earlier window, the last of which ends at `until`.
    BoundedModePending { rules: String, until: String },
    /// An operator has given up the guarantee of the current windows of these rules.
    GuaranteeSuspended { rules: String },
    /// The audit found that a rule exceeded its limit in the last completed window. That window had `window_mode`, and the
    /// rule now has `rule_mode`.
    LimitExceeded {
        rule: String,
        period: String,
        percent: u64,
        window_mode: SyncMode,
        rule_mode: SyncMode,
    },

    // Enforcement on one node.
    /// A burst can exceed a limit in gossip mode.
    BurstProtectionDegraded { reason: Degradation, peers: String },
    /// This node has recently stalled, so its peers lacked its newest counts.
    Stalled,
    /// This node has recently read its peers' datagrams late.
    Lagging,
    /// This node has recently continued without a `peer` that did not answer.
    Takeover { peer: String },
    /// These peers run version 0.3.0, whose leases can exceed the limit during a fault or a change in the number of arbiters.
    PeersHaveOldLeases { peers: String },
    /// An embedded node or the rate limit service uses rules with a concurrency limit.
    ConcurrencyNotEnforced { rules: String },
    /// A route of a forward auth listener has a limit that needs the request's body, response or connection.
    ForwardAuthIncomplete { why: String },
    /// Recent calls of the rate limit service lacked request data that a rule or a list needs.
    CheckIncomplete { why: String },
    /// Calls of `/v1/check` for `rule` recently had neither a key nor an address.
    CheckWithoutKey { rule: String },
    /// Successful responses recently had no readable usage or cost header.
    CostUnreadable { rules: String },
    /// These models have no configured price. Recent requests for them were charged the price of a matching name prefix, or the
    /// highest price.
    PriceMissing { models: String },
    /// Per-client limits that were set at runtime have no effect under these rules.
    ClientLimitsNotEnforced { rules: String },
    /// These peers run a version without per-client limits, operator bans and usage reports.
    PeersIgnoreClients { peers: String },

    // Capacity.
    /// Counters were recently evicted or not created. `largest_rule` is the rule with the most counters.
    TableFull { largest_rule: Option<String> },
    /// Evicted counts were recently merged, so new clients can inherit them.
    CountsMerged { largest_rule: Option<String> },
    /// A full table of `max_keys` counters exceeds the memory budget. A table of `fitting` counters would fit.
    TableExceedsMemory { max_keys: u32, fitting: u32 },
    /// Counters were recently not created because too many windows are in use.
    TooManyWindows,
    /// The hits and refunds of a key have reached the maximum count.
    CountSaturated,
    /// Counts were recently ignored because too many replicas are known.
    TooManyReplicas,
    /// Members were recently ignored because the member list is full.
    TooManyMembers,
    /// Replication frames were recently dropped.
    SendQueueFull,
    /// Bans were recently dropped because the counter table had no room.
    BansDropped,
    /// Requests were recently denied because there was no room for their bucket, slots or queue.
    KeysOverflow { rules: String },
    /// Levels of token buckets were recently dropped because there was no room for them.
    BucketsDropped,

    // Snapshots.
    /// The last snapshot write failed, or has not finished.
    SnapshotWriteFailed { why: String },
    /// A snapshot could not be loaded at startup, and is kept as `file`.
    SnapshotUnreadable { file: String, why: String },

    // Configuration.
    /// The last configuration reload failed.
    ReloadRefused { why: String },
    /// Clients can evade a limit or an access rule of the active configuration.
    RuleEvadable { why: String },
    /// A problem that is specific to `weir ratelimit`.
    Service {
        condition: ServiceProblem,
        detail: String,
    },
    /// A replica of `weir ratelimit` has no peers, and cannot find a Kubernetes Service that points to it.
    PeerServiceNotFound { why: String },

    // Kubernetes.
    /// Kubernetes resources have limits or access rules that are not enforced as written.
    PolicyNotEnforced { name: String, why: String },
    /// The node lacks permission to list or watch required Kubernetes resource types.
    KubernetesForbidden { name: String },
    /// Changes of Kubernetes routes have waited too long for a list of the policies.
    KubernetesStalled,

    // The proxy.
    /// Changed certificate files cannot be used.
    CertificateRefused,
    /// The last requests to an upstream have all failed.
    UpstreamFails { name: String, why: String },
    /// No fetch of a token issuer's keys has succeeded.
    SigningKeysMissing { url: String, why: String },
    /// The last fetch of a token issuer's keys failed, so earlier keys are in use.
    SigningKeysStale { url: String, why: String },
    /// Requests recently passed with expired approvals, because an external authentication service failed.
    AuthStale,
    /// Requests or connections were recently shed to stay within the memory budget.
    MemoryPressure,
    /// A new client recently found `proxy.connections_max` connections open.
    ConnectionsFull,
    /// Requests recently had forwarding headers from an address that is not a trusted proxy.
    ProxyNotTrusted { address: String },
    /// Trusted proxies recently sent requests without a usable client address.
    ClientIpUnusable,
}

const UNIQUE_ID_REMEDY: &str =
    "give each process its own node ID (`node_id` or WEIR_NODE_ID), and restart it";
const SAME_MODE_REMEDY: &str = "mode changes propagate within seconds; if this persists, give all nodes the same `sync.mode` and \
    restart them, or run `weir mode MODE`";
const NAME_REMEDY: &str = "fix the DNS record, or correct `cluster.seeds` and `cluster.dns` and restart";
/// A reload cannot resize the table, and every node holds the counters of the whole cluster.
const LARGER_TABLE_REMEDY: &str =
    "raise `limits.max_keys` and the memory limit on all nodes, and restart them";

/// Builds a [`Finding`] whose description is a format string.
macro_rules! finding {
    ($urgency:expr, $code:literal, $problem:literal, $remedy:expr $(,)?) => {
        Finding::new($urgency, $code, format!($problem), $remedy)
    };
}

impl Problem {
    /// Returns the stable name for scripts and metrics.
    #[must_use]
    pub fn code(&self) -> &'static str {
        self.finding("").code
    }

    /// Returns the finding for this problem. `nodes` names the affected nodes.
    #[must_use]
    pub fn finding(&self, nodes: &str) -> Finding {
        match self {
            Self::NodeSilent {
                node,
                address,
                silence_ms,
                has_share,
            } => node_silent(node, address.as_deref(), *silence_ms, *has_share),
            Self::NodeGivenUp { node } => finding!(
                Note,
                "node-given-up",
                "{node} is unreachable and was removed from the roster",
                format!(
                    "if it has stopped and is still listed, {RETIRE_REMEDY}; this finding clears within 10 minutes"
                ),
            ),
            Self::Alone { silence } => silence.alone_finding(nodes),
            Self::SeedSilent { silence, missing } => silence.seed_finding(nodes, *missing),
            Self::AddressShared { members, address } => finding!(
                Now,
                "burst-protection-unreachable",
                "limits are not enforced exactly: {members} advertise the same gossip address, {address}",
                "give each node its own `cluster.advertise` (WEIR_ADVERTISE), or remove it unless the node is behind NAT, and restart",
            ),
            Self::GossipRejected { senders, mismatch } => {
                GossipMismatch::finding(*mismatch, nodes, senders.as_deref())
            }
            Self::DuplicateNodeId => finding!(
                Now,
                "duplicate-node-id",
                "a newer process has the same node ID as {nodes}, so peers ignore the older one, which counts separately",
                UNIQUE_ID_REMEDY,
            ),
            Self::NodeIdReused { node, addresses } => finding!(
                Now,
                "duplicate-node-id",
                "the node ID {node} is also in use at {addresses}, and peers ignore all but the newest process: the others count separately",
                UNIQUE_ID_REMEDY,
            ),
            Self::ConfigurationDiffers { other_secret, .. } if !other_secret.is_empty() => Finding::new(
                Now,
                "configuration-differs",
                format!(
                    "the identity secret differs between {nodes} and {}, or is missing on one side: they count each client separately",
                    join_names(other_secret.iter().cloned())
                ),
                "give all nodes the same `cluster.identity_secret` (WEIR_IDENTITY_SECRET), and restart those that you change",
            ),
            Self::ConfigurationDiffers { peers, .. } => Finding::new(
                Now,
                "configuration-differs",
                format!(
                    "rules or identity settings differ between {nodes} and {}: each enforces its own limits, and may count separately",
                    join_names(peers.iter().cloned())
                ),
                "deploy the same configuration to all nodes and reload (SIGHUP), or restart for flags, environment variables and `bounded.skew`; `weir check --json` prints the digest that must match",
            ),
            Self::CredentialsDiffer { peers } => finding!(
                Now,
                "credentials-differ",
                "consumers or credentials differ between {nodes} and {peers}: a revoked key or password may still work on some nodes",
                "deploy the same configuration, consumers file and secrets to all nodes and reload each (SIGHUP); changed environment variables need a restart",
            ),
            Self::AccessRulesDiffer { peers, routes } => finding!(
                Now,
                "credentials-differ",
                "the access rules of route {routes} differ between {nodes} and {peers}: one node can serve a request that another rejects",
                "deploy the same routes to all nodes and reload each (SIGHUP); if the routes are meant to differ, give them different names",
            ),
            Self::ClocksDiffer { peer, offset_ms } => Finding::new(
                Soon,
                "clocks-differ",
                format!(
                    "the clock of {peer} is {} {} {nodes}: their windows start at different times",
                    format_duration(Duration::from_millis(offset_ms.unsigned_abs())),
                    if *offset_ms > 0 { "ahead of" } else { "behind" },
                ),
                "synchronize both clocks with NTP",
            ),
            Self::ModesDiffer {
                peers,
                mode,
                is_one_local: true,
            } => finding!(
                Now,
                "modes-differ",
                "the sync mode on {peers} is not {mode}: nodes in local mode count separately",
                SAME_MODE_REMEDY,
            ),
            Self::ModesDiffer { peers, mode, .. } => finding!(
                Soon,
                "modes-differ",
                "the sync mode on {peers} is not {mode}",
                SAME_MODE_REMEDY,
            ),
            Self::NameNotFound {
                name,
                why,
                lacks_peers: true,
            } => finding!(
                Now,
                "name-not-found",
                "failed to resolve peer discovery name {name}: {why}; any node behind that name counts separately",
                NAME_REMEDY,
            ),
            Self::NameNotFound { name, why, .. } => finding!(
                Soon,
                "name-not-found",
                "failed to resolve peer discovery name {name}: {why}",
                NAME_REMEDY,
            ),
            Self::MemberMissing { missing, members } => finding!(
                Now,
                "member-missing",
                "{missing} of {members} roster members are missing, so their share of bounded mode limits is unavailable",
                "list them with `weir roster`; start them, or remove them with `weir roster forget NODE` before restarting any other node",
            ),
            Self::NoAllowance { rules } => finding!(
                Now,
                "no-allowance",
                "bounded mode denies all requests under {rules}, because no reachable node has an allowance for the current window",
                "`weir roster` shows the cause; to give up the guarantee and serve clients, run `weir mode gossip --now`, or set `when_without_share: gossip` on a rule with its own `mode`",
            ),
            Self::NoAllowanceUntilAllAnswer { rules, addresses } => finding!(
                Now,
                "no-allowance",
                "bounded mode denies all requests under {rules}, because `bounded.min_roster: all` waits for listed nodes that have not answered: {addresses}",
                "start them, or repair DNS or the network; for a node that is not running, run `weir roster forget ADDRESS`",
            ),
            Self::AllowanceLost { rules } => finding!(
                Now,
                "allowance-lost",
                "bounded mode denies clients below their limit under {rules}, because part of the current window's allowance is unavailable, as after a crash, in a partition or while nodes have different limits",
                "check `weir roster` and wait for the next window; to give up the guarantee and serve clients, run `weir mode gossip --now`",
            ),
            Self::BoundedModePending { rules, until } => finding!(
                Note,
                "modes-differ",
                "bounded mode is not fully active until {until}: the current windows of rule {rules} finish in the previous mode, and can exceed their limits",
                "no action needed",
            ),
            Self::GuaranteeSuspended { rules } => finding!(
                Note,
                "guarantee-suspended",
                "the current windows of {rules} are in gossip mode, so a fault can exceed their limits, because of `weir mode gossip --now`",
                "no action needed; this finding clears when those windows end",
            ),
            Self::LimitExceeded {
                rule,
                period,
                percent,
                window_mode,
                rule_mode,
            } => finding!(
                Soon,
                "limit-exceeded",
                "rule {rule} exceeded its limit by {percent}% in the last completed window ({period})",
                format!(
                    "{}; this finding clears after the next window that keeps the limit",
                    excess_remedy(*window_mode, *rule_mode)
                ),
            ),

            Self::BurstProtectionDegraded { reason, peers } => reason.finding(nodes, peers),
            Self::Stalled => finding!(
                Note,
                "burst-protection-stalled",
                "bursts can exceed limits: {nodes} stalled within the last minute, while peers waited for an answer",
                "check for CPU throttling, swapping and virtual machine pauses",
            ),
            Self::Lagging => finding!(
                Note,
                "burst-protection-lagging",
                "bursts can exceed limits: {nodes} fell behind the gossip traffic within the last minute",
                "raise or remove the CPU limit",
            ),
            Self::Takeover { peer } => finding!(
                Note,
                "burst-protection-takeover",
                "limits may have been exceeded: {nodes} continued without {peer} within the last minute, because it did not answer",
                "if that node has not crashed or stalled, check the network between the nodes",
            ),
            Self::PeersHaveOldLeases { peers } => finding!(
                Note,
                "burst-protection-old-version",
                "version 0.3.0 runs on {peers}, so bursts can exceed limits while a node is slow or the cluster changes size",
                "finish the upgrade",
            ),
            Self::ClientLimitsNotEnforced { rules } => finding!(
                Now,
                "client-limits-not-enforced",
                "client limits of rule {rules} have no effect on {nodes}: the rule is in bounded mode, or no longer has a limit of that period",
                "list them with `weir limits clients`, and run `weir limits unset RULE --client CLIENT` for each; unless the rule is in bounded mode, you can set them again with one of its periods",
            ),
            Self::PeersIgnoreClients { peers } => finding!(
                Now,
                "peers-ignore-clients",
                "the version of {peers} ignores client limits, operator bans and usage reports",
                "finish the upgrade",
            ),
            Self::ConcurrencyNotEnforced { rules } => finding!(
                Now,
                "concurrency-not-enforced",
                "requests on {nodes} do not count toward the concurrency limit of rule {rules}: forward auth, the rate limit service and `check` of embedded nodes hold no slots",
                "remove `concurrent` from the rule and reload, or run `weir limits unset RULE` if it was set at runtime; if you give the application or calling proxy its own rule instead, this finding clears after 5 minutes",
            ),
            Self::ForwardAuthIncomplete { why } => finding!(
                Soon,
                "forward-auth-incomplete",
                "a limit on {nodes} is not enforced as written: {why}",
                "run `weir check` for all such limits, apply its remedies, and reload",
            ),
            Self::CheckIncomplete { why } => finding!(
                Soon,
                "check-incomplete",
                "the rate limit service on {nodes} cannot apply {why}",
                "send `ip`, `consumer`, `hits` or `queue` with the check, or use a `forward_auth` listener, which sees the whole request; for descriptors, run `weir check`; this finding clears 5 minutes after the last such check",
            ),
            Self::CheckWithoutKey { rule } => finding!(
                Now,
                "check-without-key",
                "checks of rule {rule} on {nodes} have no key and no `ip`, so their clients share one counter",
                "send `X-Weir-Key` and `ip`, set the rule's `missing` to `skip` or `deny`, or use a `forward_auth` listener; this finding clears 5 minutes after the last such check",
            ),
            Self::CostUnreadable { rules } => finding!(
                Soon,
                "cost-unreadable",
                "responses on {nodes} had no readable cost for rule {rules}, so their requests were charged an estimate",
                "see the reason in `weir_rule_cost_estimates_total`; set `llm: on` on the route, restrict `hits.usage` to inference routes, or send a whole number in `hits.response_header`; this finding clears 5 minutes after the last such response",
            ),
            Self::PriceMissing { models } => finding!(
                Soon,
                "price-missing",
                "model {models} has no price of its own on {nodes}, so it was charged the price of a prefix, or the highest price",
                "add the model to `hits.prices`, or end a prefix with `*` if it covers the model; `weir_rule_price_fallbacks_total` shows the rule; this finding clears 5 minutes after the last such response",
            ),

            Self::TableFull { largest_rule } => Finding::new(
                Now,
                "table-full",
                format!(
                    "the counter table on {nodes} is full, so limits are less exact{}",
                    largest_rule_suffix(largest_rule.as_deref())
                ),
                format!(
                    "{LARGER_TABLE_REMEDY}; otherwise, this finding clears 5 minutes after the last counter was evicted or rejected"
                ),
            ),
            Self::CountsMerged { largest_rule } => Finding::new(
                Now,
                "counts-merged",
                format!(
                    "the counter table on {nodes} is several times too small, so new clients can be denied early{}",
                    largest_rule_suffix(largest_rule.as_deref())
                ),
                format!(
                    "{LARGER_TABLE_REMEDY}, or count by a value that clients cannot invent; the effect ends with the window, and this finding clears 5 minutes after the last merged count"
                ),
            ),
            Self::TableExceedsMemory { max_keys, fitting } => finding!(
                Soon,
                "table-exceeds-memory",
                "{max_keys} counters (`limits.max_keys`) do not fit the memory budget of {nodes}, so a crowd of clients can exhaust its memory",
                format!(
                    "set `limits.max_keys` to {fitting} or raise the memory limit, and restart; if `proxy.memory_bytes_max` sets the budget, raise that too, and reload"
                ),
            ),
            Self::TooManyWindows => finding!(
                Now,
                "too-many-windows",
                "too many windows are in use on {nodes}, so requests were denied or counts of peers ignored",
                "use fewer rules with windows below ten seconds, or move rules to another cluster; this finding clears 5 minutes after the last rejected window",
            ),
            Self::CountSaturated => finding!(
                Now,
                "count-saturated",
                "a client is denied below its limit on {nodes}: its hits, including refunded ones, have reached 2^40",
                "reset the client with `weir limits reset`; count in larger units, or use a shorter window; this finding clears 5 minutes after the last such denial",
            ),
            Self::TooManyReplicas => finding!(
                Now,
                "too-many-replicas",
                "more than 30,720 former processes have counts in current windows, so {nodes} ignores some and clients can exceed their limits",
                "restart nodes less often, or use shorter windows; the effect ends with the longest window, and this finding clears 5 minutes after the last ignored count",
            ),
            Self::TooManyMembers => finding!(
                Now,
                "too-many-members",
                "the member list of {nodes} is full, so some nodes are ignored and count separately",
                "use fewer nodes or shorter node IDs, replace fewer nodes at once, or split the cluster; this finding clears 5 minutes after the last ignored member",
            ),
            Self::SendQueueFull => finding!(
                Now,
                "send-queue-full",
                "{nodes} cannot send counts as fast as they change, so peers learn of them late",
                "give the node more CPU or network bandwidth, or split the cluster; this finding clears 5 minutes after the last dropped frame",
            ),
            Self::BansDropped => finding!(
                Now,
                "bans-dropped",
                "some clients were not banned because the counter table on {nodes} has no room for more bans",
                format!(
                    "{LARGER_TABLE_REMEDY}; or shorten `ban.for` and reload, and this finding clears 5 minutes after the last dropped ban"
                ),
            ),
            Self::KeysOverflow { rules } => finding!(
                Now,
                "keys-overflow",
                "requests within the limits of rule {rules} were denied on {nodes}: there is no room for more keys",
                format!(
                    "{LARGER_TABLE_REMEDY}; otherwise, this finding clears 5 minutes after the last such denial"
                ),
            ),
            Self::BucketsDropped => finding!(
                Now,
                "buckets-dropped",
                "some token buckets may have refilled early because {nodes} had no room for their levels",
                format!(
                    "{LARGER_TABLE_REMEDY}; otherwise, this finding clears 5 minutes after the last dropped level"
                ),
            ),

            Self::ReloadRefused { why } => finding!(
                Soon,
                "reload-refused",
                "configuration reload failed on {nodes}; the previous configuration is still active: {why}",
                reload_remedy(why),
            ),
            Self::Service { condition, detail } => {
                let (effect, remedy) = condition.texts();
                let urgency = if condition.is_urgent() { Now } else { Soon };
                let problem = format!("{nodes}: {effect} ({detail})");
                Finding::new(urgency, condition.code(), problem, remedy)
            }
            Self::PeerServiceNotFound { why } => finding!(
                Now,
                "peer-service-not-found",
                "{nodes} cannot discover other replicas, so each counts separately and admits the whole limit ({why})",
                "set WEIR_PEER_SERVICE=NAME:PORT to the Service of the gRPC port, or WEIR_DNS to a headless Service; for a single \
                 replica, set WEIR_PEER_SERVICE=off",
            ),

            Self::SnapshotWriteFailed { why } => finding!(
                Soon,
                "snapshot-write-failed",
                "{nodes} cannot write snapshots, so a stop of all nodes would lose quotas, usage and bans: {why}",
                "check the free space and the permissions of the directory of `limits.snapshot.path`; this finding clears with the next write, within `limits.snapshot.interval`",
            ),
            Self::SnapshotUnreadable { file, why } => finding!(
                Soon,
                "snapshot-unreadable",
                "{nodes} started without the quotas, usage or bans in {file}: {why}",
                "if `cluster.id` or the identity secret is wrong, correct it and restart, which loads the file; after that, or if \
                 the file is damaged, remove the `*.unreadable-*` files; this finding clears with the next snapshot",
            ),

            Self::PolicyNotEnforced { name, why } => finding!(
                Soon,
                "policy-not-enforced",
                "a limit or access rule is not enforced as written in {name}: {why}",
                "fix the resource; `kubectl describe` shows its problems, and the log lists all affected resources",
            ),
            Self::KubernetesForbidden { name } => finding!(
                Now,
                "kubernetes-forbidden",
                "{nodes} may not list or watch {name}: changes are not applied, and new pods stay unready or close the affected routes",
                "grant the service account the RBAC verbs `list` and `watch` on these resources",
            ),
            Self::KubernetesStalled => finding!(
                Now,
                "kubernetes-stalled",
                "changes of Kubernetes routes are waiting for a current list of the policies on {nodes}: the previous routes are \
                 served, and deleted or exposed ones return 503",
                "check that the API server answers lists of limitpolicies and routepolicies; the node's log names the namespaces \
                 and shows the errors",
            ),

            Self::CertificateRefused => finding!(
                Soon,
                "certificate-refused",
                "certificate reload failed on {nodes}; the previous certificates are still active",
                "run `weir check` on the affected nodes to see the error, and fix the files; they are reloaded without a restart",
            ),
            Self::UpstreamFails { name, why } => finding!(
                Now,
                "upstream-fails",
                "upstream {name} fails on {nodes}: {why}",
                upstream_remedy(why),
            ),
            Self::SigningKeysMissing { url, why } => finding!(
                Now,
                "signing-keys-missing",
                "tokens get 503 on {nodes}, because the signing keys at {url} cannot be fetched: {why}",
                "check the URL, its CA and `HTTPS_PROXY`; do not restart nodes that still have the keys; Weir tries again within a minute",
            ),
            Self::SigningKeysStale { url, why } => finding!(
                Soon,
                "signing-keys-stale",
                "the signing keys at {url} cannot be refreshed on {nodes}: {why}",
                "check the issuer; cached keys remain in use until the node restarts, and Weir tries again within a minute",
            ),
            Self::AuthStale => finding!(
                Soon,
                "auth-stale",
                "the authentication service failed on {nodes}, so expired approvals were used, and revocations may not apply",
                "restore the service before `stale_if_error` ends, and do not restart nodes; this finding clears 5 minutes after the last such request",
            ),
            Self::RuleEvadable { why } => finding!(
                Note,
                "rule-evadable",
                "a limit or access rule on {nodes} may not work as intended: {why}",
                "run `weir check` for all warnings, apply its remedies, and reload",
            ),
            Self::ProxyNotTrusted { address } => finding!(
                Soon,
                "proxy-not-trusted",
                "{address} forwards requests to {nodes} but is not a trusted proxy, so IP limits and allowlists treat all of its clients as one",
                "if it is your load balancer or CDN, add its address range to `proxy.trusted_proxies` (--trusted-proxy) and reload, or restart if it keeps its connections open; otherwise, this finding clears 5 minutes after the last such request",
            ),
            Self::ClientIpUnusable => finding!(
                Soon,
                "client-ip-unusable",
                "trusted proxies send no usable client address to {nodes}, so IP limits, exemptions and allowlists apply to the proxy's address",
                "make the proxies set `X-Forwarded-For`, and this finding clears after 5 minutes; or name their header in `proxy.client_ip_header` and reload, or restart if they keep their connections open",
            ),
            Self::ConnectionsFull => finding!(
                Now,
                "connections-full",
                "`proxy.connections_max` was reached on {nodes}, so idle connections are closed early, and new clients wait if none is idle",
                "raise `proxy.connections_max` and restart, or add nodes; this finding clears 5 minutes after the limit was last reached",
            ),
            Self::MemoryPressure => finding!(
                Now,
                "memory-pressure",
                "requests were rejected or connections closed on {nodes} to stay within the memory budget",
                "raise the memory limit or `proxy.memory_bytes_max`, or add nodes; this finding clears 5 minutes after the last rejection",
            ),
        }
    }
}

fn excess_remedy(window_mode: SyncMode, rule_mode: SyncMode) -> &'static str {
    match (window_mode, rule_mode) {
        (SyncMode::Bounded, _) => {
            "bounded mode keeps a limit only if `when_without_share` and `overflow` are `deny`, `bounded.min_roster` is `all`, \
             clocks agree and no running node is forgotten: correct these, and restart after a change of `bounded`"
        }
        (_, SyncMode::Bounded) => {
            "no action needed: that window did not have the guarantee of bounded mode, which the rule now uses"
        }
        _ => {
            "check for network partitions; use bounded mode for the rule if its limit must never be exceeded"
        }
    }
}

fn largest_rule_suffix(rule: Option<&str>) -> String {
    rule.map(|rule| format!("; rule {rule} has the most counters"))
        .unwrap_or_default()
}

fn node_silent(node: &str, address: Option<&str>, silence_ms: Option<u64>, has_share: bool) -> Finding {
    let (effect, if_gone) = match has_share {
        false => (
            "counting separately",
            format!("{RETIRE_REMEDY}, and this finding clears within 10 minutes"),
        ),
        true => (
            "using only its own allowance",
            format!("run `weir roster forget {node}`"),
        ),
    };
    let silence = silence_ms.map(|ms| format!(" for {}", format_duration(Duration::from_millis(ms))));
    let (silence, address) = (silence.unwrap_or_default(), address.unwrap_or("its gossip port"));
    finding!(
        Now,
        "node-silent",
        "{node} has been unreachable{silence}: it is down, or partitioned from this node and {effect}",
        format!(
            "start it, allow UDP traffic to {address}, or set its `cluster.advertise` if that address is wrong; if it is decommissioned, {if_gone}"
        ),
    )
}
