//! Collects settings and validates them with the gateway's configuration reader.

use std::net::SocketAddr;
use std::sync::Arc;

use serde_json::{Value, json};
use weir_config::{
    CONSUMERS_FILE_BYTES_MAX, Config, ConfigError, ConfigErrors, HostInfo, Layer, Origin, SecretSources,
};

use crate::node::{Node, Topology};
use crate::{Error, RateLimiter};

/// The sections of a configuration file that apply to an embedded node.
const USED_SECTIONS: [&str; 3] = ["cluster", "limits", "rules"];

/// The response header in which a handler reports the cost of a request under a refundable rule.
const COST_HEADER: &str = "x-weir-cost";
/// A placeholder header name for a tier's `for` selector. The configuration requires a selector, but only gateway nodes
/// evaluate it.
const PLACEHOLDER_TIER_HEADER: &str = "x-weir-tier";
/// The placeholder gossip address of a local limiter, which is never bound. Validation uses it to detect whether the
/// application has set an address.
const LOCAL_ADDRESS: &str = "127.0.0.1:0";

/// Configures a [`RateLimiter`]. Settings have the defaults and bounds of the gateway's configuration file.
///
/// Nodes share a limit if they have the same cluster ID, gossip key and identity secret, and a rule with the same name, `by` and
/// window lengths.
#[derive(Clone)]
#[must_use]
pub struct Builder {
    config_overrides: Layer,
    rules: Vec<Value>,
    /// Each tier's rule name, and its entry in that rule's `overrides`.
    tiers_by_rule: Vec<(String, Value)>,
    refundable_rules: Vec<String>,
    used_rules: Vec<String>,
    config_yaml: Option<String>,
    topology: Topology,
}

impl RateLimiter {
    /// Returns a builder for the node `node_id`, which must be unique in the cluster and should be stable across restarts.
    pub fn builder(node_id: &str) -> Builder {
        Builder::new(node_id, Topology::Cluster)
    }

    /// Returns a builder for a limiter without peers, for tests and single processes. It opens no port and starts at once, and any
    /// number of them can run in one process.
    pub fn local() -> Builder {
        Builder::new("local", Topology::Local)
    }
}

/// Adds the consumers of a gateway's `consumers_file`, which rules may name. Returns the name of the file, if it was added.
fn add_consumers_file(layer: &mut Layer) -> Option<String> {
    let path = layer.consumers_file()?;
    let name = path.to_string_lossy().into_owned();
    let added =
        read_rule_file(&path, CONSUMERS_FILE_BYTES_MAX).and_then(|text| layer.add_consumers(&name, &text));
    // An embedded node authenticates nobody, so its host does not need the file unless a rule does.
    added
        .inspect_err(|error| weir_telemetry::log::warn!(%error, "ignoring `consumers_file`"))
        .ok()?;
    Some(name)
}

/// Reads a file that a gateway's configuration names. Its content is part of the digest that nodes compare.
fn read_rule_file(path: &std::path::Path, bytes_max: usize) -> Result<String, ConfigErrors> {
    let problem = match weir_node::secrets::read_file(path, bytes_max + 1) {
        Ok(bytes) if bytes.len() <= bytes_max => return Ok(String::from_utf8_lossy(&bytes).into_owned()),
        Ok(_) => format!("the file is larger than {bytes_max} bytes"),
        Err(cause) => format!("failed to read the file: {cause}"),
    };
    let origin = Origin::File {
        file: path.to_string_lossy().into(),
        line: 0,
        column: 0,
    };
    Err(ConfigError {
        origin,
        key: String::new(),
        problem,
        remedy: String::new(),
    }
    .into())
}

impl Builder {
    fn new(node_id: &str, topology: Topology) -> Self {
        let mut settings = Layer::default();
        let origin = Origin::Variable("RateLimiter::builder".into());
        settings.set(&["node_id"], origin, node_id);
        Self {
            config_overrides: settings,
            rules: Vec::new(),
            tiers_by_rule: Vec::new(),
            refundable_rules: Vec::new(),
            used_rules: Vec::new(),
            config_yaml: None,
            topology,
        }
    }

    /// Adds a rule that counts `by` a key, such as `ip`, `header:x-api-key`, `all`, or `consumer` for any text.
    ///
    /// | Entry of `windows` | Meaning |
    /// |---|---|
    /// | `100/minute` | A fixed window |
    /// | `10/second burst 50` | A token bucket |
    /// | `20 concurrent` | Requests in flight, for [`Request::acquire`](crate::Request::acquire) and layers |
    /// | `queue 200 for 1s` | Requests per key and node that wait for the other limits |
    /// | `ban 10m after 20/minute` | A ban after this many denials |
    ///
    /// The gateway's `--limit` flag creates a rule named `default`.
    pub fn rule(mut self, name: &str, by: &str, windows: impl IntoIterator<Item: Into<String>>) -> Self {
        let windows: Vec<String> = windows.into_iter().map(Into::into).collect();
        self.rules
            .push(json!({"name": name, "by": by, "windows": windows}));
        self
    }

    /// Adds the tier `name` to a `rule` of [`Builder::rule`]. Its `limits` replace the rule's for the requests that select it, with
    /// separate counters. It inherits the rule's queue and ban settings, but a ban applies only in the tier that issued it.
    pub fn tier(mut self, rule: &str, name: &str, limits: impl IntoIterator<Item: Into<String>>) -> Self {
        let limits: Vec<String> = limits.into_iter().map(Into::into).collect();
        let tier = json!({"name": name, "for": [format!("header:{PLACEHOLDER_TIER_HEADER}={name}")], "windows": limits});
        self.tiers_by_rule.push((rule.to_owned(), tier));
        self
    }

    /// Allows the cost of a request under `rule` to be corrected after admission. The rule must come from [`Builder::rule`].
    ///
    /// Correct the cost with [`Permit::settle`](crate::Permit::settle) or, in a layer, with the response header `x-weir-cost`.
    /// Clients do not see that header.
    ///
    /// Each key then needs up to three counters per window. Bounded mode does not support refundable rules.
    pub fn refundable(mut self, rule: &str) -> Self {
        self.refundable_rules.push(rule.to_owned());
        self
    }

    /// Declares the rules that the application uses, for a configuration that is shared with gateway nodes. [`Builder::start`]
    /// fails if a declared rule is missing or cannot be enforced. Other rules need not be enforceable.
    pub fn uses(mut self, rules: impl IntoIterator<Item: Into<String>>) -> Self {
        self.used_rules.extend(rules.into_iter().map(Into::into));
        self
    }

    /// Reads rules and other settings from the text of a gateway configuration file. Other builder methods override these
    /// settings. Rules must come either from this file or from [`Builder::rule`], not from both.
    ///
    /// The limiter uses `rules`, `cluster`, `dns`, `sync`, `bounded` and `limits`, except `limits.snapshot`. Other sections are
    /// validated but not used. Their password hashes, JWT keys and log filter are not validated.
    ///
    /// Secrets can be written as `${NAME}` or `${file:PATH}`. The secrets of unused sections need not be available.
    pub fn config(mut self, yaml: impl Into<String>) -> Self {
        self.config_yaml = Some(yaml.into());
        self
    }

    /// Sets the UDP address for gossip (default: `127.0.0.1:7946`). An address other than loopback requires a [key](Self::key).
    pub fn gossip(self, address: SocketAddr) -> Self {
        self.set_cluster_setting("Builder::gossip", "gossip", &address.to_string())
    }

    /// Sets the gossip address that is announced to peers, for use behind NAT. For a wildcard address, the default is `POD_IP`
    /// or the interface that routes to peers.
    pub fn advertise(self, address: SocketAddr) -> Self {
        self.set_cluster_setting("Builder::advertise", "advertise", &address.to_string())
    }

    /// Sets the `HOST:PORT` gossip addresses of nodes to join. The list may include this node.
    pub fn seeds(self, seeds: impl IntoIterator<Item: ToString>) -> Self {
        self.set_list("Builder::seeds", "seeds", seeds)
    }

    /// Sets the `NAME:PORT` DNS names that list the nodes, such as a Kubernetes headless Service.
    pub fn dns(self, names: impl IntoIterator<Item: ToString>) -> Self {
        self.set_list("Builder::dns", "dns", names)
    }

    /// Sets the gossip encryption keys, in the format of `weir keygen`.
    pub fn key(self, keys: &str) -> Self {
        self.set_cluster_setting("Builder::key", "key", keys)
    }

    /// Sets the cluster ID (default: `weir`). Nodes with another ID are rejected.
    pub fn cluster_id(self, id: &str) -> Self {
        self.set_cluster_setting("Builder::cluster_id", "id", id)
    }

    /// Sets the secret with which client keys are hashed before they are replicated.
    pub fn identity_secret(self, secret: &str) -> Self {
        self.set_cluster_setting("Builder::identity_secret", "identity_secret", secret)
    }

    /// Joins the cluster. Returns once this node has the counts of a peer, or after `cluster.join_grace` if it reaches none.
    ///
    /// Requires a tokio runtime with timers enabled. Gossip runs on a thread of its own.
    ///
    /// # Errors
    /// [`Error::Config`] for invalid settings, and [`Error::Cluster`] if the address cannot be bound or the keys are invalid.
    ///
    /// [`Error::UnsupportedRule`] for a rule that only the gateway can enforce. A cluster node can share the gateway's rules, so it
    /// fails only if the rule is listed in [`Builder::uses`] or no other rule works, and logs a warning otherwise.
    pub async fn start(mut self) -> Result<RateLimiter, Error> {
        let (topology, used) = (self.topology, std::mem::take(&mut self.used_rules));
        let config = self.build_config()?;
        validate_discovery(&config, topology)?;
        let node = Arc::new(Node::start(config, topology, &used).await?);
        Ok(RateLimiter { node })
    }

    fn build_config(mut self) -> Result<Config, Error> {
        // With a `ratelimit` section, a configuration is valid without upstreams.
        let mut layer = Layer::from_yaml("Builder", "ratelimit: {}")?;
        if self.topology == Topology::Local {
            layer.set(&["cluster", "gossip"], Origin::Nowhere, LOCAL_ADDRESS);
        }
        if let Some(yaml) = &self.config_yaml {
            layer = Layer::from_yaml("Builder::config", yaml)?.over(layer);
        }
        self.apply_tiers_and_refunds()?;
        if !self.rules.is_empty() {
            let rules = json!({"rules": self.rules}).to_string();
            layer = Layer::from_yaml("Builder::rule", &rules)?.over(layer);
        }
        let surroundings = HostInfo {
            pod_ip: std::env::var("POD_IP").ok().and_then(|text| text.parse().ok()),
            ..HostInfo::default()
        };
        let mut layer = self.config_overrides.over(layer);
        let sources = SecretSources {
            env_lookup: &weir_node::secrets::read_env,
            file_reader: &weir_node::secrets::read_file,
        };
        // An application that shares the gateway's file does not need the gateway's other secrets.
        let is_unused = |key: &str| !USED_SECTIONS.iter().any(|used| key.starts_with(used));
        let consumers_file = add_consumers_file(&mut layer);
        let files = Vec::from_iter(["Builder::config"].into_iter().chain(consumers_file.as_deref()));
        layer.expand_secrets(&files, sources, is_unused);
        layer.load_rule_files(read_rule_file)?;
        Ok(Config::resolve(layer, &surroundings)?)
    }

    /// Adds the tiers and the cost header to their rules.
    fn apply_tiers_and_refunds(&mut self) -> Result<(), Error> {
        for (name, tier) in std::mem::take(&mut self.tiers_by_rule) {
            match &mut self.rule_named(&name, "Builder::tier", "`overrides`")?["overrides"] {
                Value::Array(tiers) => tiers.push(tier),
                none => *none = json!([tier]),
            }
        }
        for name in std::mem::take(&mut self.refundable_rules) {
            self.rule_named(&name, "Builder::refundable", "`hits.response_header`")?["hits"] =
                json!({"response_header": COST_HEADER, "hide_response_header": true});
        }
        Ok(())
    }

    /// Returns the rule `name`, so that the builder method `method` can modify it. If there is no such rule, the error suggests
    /// setting `key` in the configuration instead.
    fn rule_named(&mut self, name: &str, method: &'static str, key: &str) -> Result<&mut Value, Error> {
        let found = self.rules.iter_mut().find(|rule| rule["name"] == name);
        found.ok_or_else(|| {
            let remedy = format!("add it with `Builder::rule`, or set {key} in the configuration");
            Error::invalid_argument(method, format!("unknown rule `{name}`"), &remedy)
        })
    }

    /// Sets `cluster.KEY`. Errors in the value name `method` as their origin.
    fn set_cluster_setting(mut self, method: &'static str, key: &str, value: &str) -> Self {
        let origin = Origin::Variable(method.into());
        self.config_overrides.set(&["cluster", key], origin, value);
        self
    }

    fn set_list(mut self, method: &'static str, key: &str, list: impl IntoIterator<Item: ToString>) -> Self {
        let origin = Origin::Variable(method.into());
        let values: Vec<_> = list.into_iter().map(|value| value.to_string()).collect();
        self.config_overrides
            .set_list(&["cluster", key], &origin, &values);
        self
    }
}

/// Returns an error if peer discovery settings are present but would have no effect.
fn validate_discovery(config: &Config, topology: Topology) -> Result<(), Error> {
    let cluster = &config.cluster;
    let names = || cluster.seeds.iter().chain(&cluster.dns);
    let has_address = cluster.advertise.is_some() || cluster.gossip.to_string() != LOCAL_ADDRESS;
    if topology == Topology::Local && (has_address || names().next().is_some()) {
        let remedy = "remove the gossip address, seeds and DNS names, or use `RateLimiter::builder`";
        let problem = "a local limiter has no peers";
        return Err(Error::invalid_argument("RateLimiter::local", problem, remedy));
    }
    if cfg!(not(feature = "dns")) {
        if !config.dns.servers.is_empty() && names().any(|name| name.parse::<SocketAddr>().is_err()) {
            let problem = "`dns.servers` requires the Cargo feature `dns` of weir-embed";
            let remedy = "enable it, or remove the key";
            return Err(Error::invalid_argument("Builder::config", problem, remedy));
        }
        if !cluster.dns.is_empty() {
            weir_telemetry::log::warn!(
                "SRV records are not used without the Cargo feature `dns` of weir-embed; all peers must gossip on the port in \
                 `cluster.dns`"
            );
        }
    }
    Ok(())
}

/// Omits the settings, which may contain secrets.
impl std::fmt::Debug for Builder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Builder").finish_non_exhaustive()
    }
}
