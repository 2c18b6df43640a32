//! Collects settings and validates them with the gateway's configuration reader.

use std::net::SocketAddr;

use serde_json::{Value, json};
use weir_settings::config::{Config, ConfigErrors, Layer, Origin, SecretSources, Surroundings};

use crate::{Error, RateLimiter};

/// Configures a [`RateLimiter`]. Settings have the defaults and bounds of the gateway's configuration file.
///
/// Nodes share a limit if they have the same cluster ID, gossip key and identity secret, and a rule with the same name, `by` and
/// window lengths.
#[derive(Clone)]
#[must_use]
pub struct Builder {
    settings: Layer,
    rules: Vec<Value>,
    file: Option<String>,
}

impl RateLimiter {
    /// Returns a builder for the node `node_id`, which must be unique in the cluster and should be stable across restarts.
    pub fn builder(node_id: &str) -> Builder {
        Builder::new(node_id)
    }
}

impl Builder {
    fn new(node_id: &str) -> Self {
        let builder = Self {
            settings: Layer::default(),
            rules: Vec::new(),
            file: None,
        };
        builder.set("RateLimiter::builder", &["node_id"], node_id)
    }

    /// Adds a rule that counts `by` a key, such as `ip`, `header:x-api-key` or `all`, in `windows` such as `100/minute`.
    ///
    /// The gateway's `--limit` flag creates a rule named `default`.
    pub fn rule(mut self, name: &str, by: &str, windows: impl IntoIterator<Item: Into<String>>) -> Self {
        let windows: Vec<String> = windows.into_iter().map(Into::into).collect();
        self.rules
            .push(json!({"name": name, "by": by, "windows": windows}));
        self
    }

    /// Reads rules and other settings from the text of a gateway configuration file. The other methods override it, but rules
    /// must come either from here or from [`Builder::rule`].
    ///
    /// Uses `rules`, `cluster`, `dns`, `sync`, `bounded` and `limits`, except `limits.snapshot`. Other sections are only validated.
    /// Secrets can be written as `${NAME}` or `${file:PATH}`; those of unused sections need not be available.
    pub fn config(mut self, yaml: impl Into<String>) -> Self {
        self.file = Some(yaml.into());
        self
    }

    /// Sets the UDP address for gossip (default: `127.0.0.1:7946`). An address other than loopback requires a [key](Self::key).
    pub fn gossip(self, address: SocketAddr) -> Self {
        self.set("Builder::gossip", &["cluster", "gossip"], &address.to_string())
    }

    /// Sets the gossip address that is announced to peers, for use behind NAT. For a wildcard address, the default is `POD_IP`
    /// or the interface that routes to peers.
    pub fn advertise(self, address: SocketAddr) -> Self {
        self.set(
            "Builder::advertise",
            &["cluster", "advertise"],
            &address.to_string(),
        )
    }

    /// Sets the `HOST:PORT` gossip addresses of nodes to join. The list may include this node.
    pub fn seeds(self, seeds: impl IntoIterator<Item: ToString>) -> Self {
        self.set_list("Builder::seeds", &["cluster", "seeds"], seeds)
    }

    /// Sets the `NAME:PORT` DNS names that list the nodes, such as a Kubernetes headless Service.
    pub fn dns(self, names: impl IntoIterator<Item: ToString>) -> Self {
        self.set_list("Builder::dns", &["cluster", "dns"], names)
    }

    /// Sets the gossip encryption keys, in the format of `weir keygen`.
    pub fn key(self, keys: &str) -> Self {
        self.set("Builder::key", &["cluster", "key"], keys)
    }

    /// Sets the cluster ID (default: `weir`). Nodes with another ID are rejected.
    pub fn cluster_id(self, id: &str) -> Self {
        self.set("Builder::cluster_id", &["cluster", "id"], id)
    }

    /// Sets the secret with which client keys are hashed before they are replicated.
    pub fn identity_secret(self, secret: &str) -> Self {
        self.set(
            "Builder::identity_secret",
            &["cluster", "identity_secret"],
            secret,
        )
    }

    /// Joins the cluster. Returns once this node has the counts of a peer, or after `cluster.join_grace` if it reaches none.
    ///
    /// Requires a tokio runtime with timers enabled. Gossip runs on a thread of its own.
    ///
    /// # Errors
    /// [`Error::Config`] for invalid settings, and [`Error::Cluster`] if the address cannot be bound or the keys are invalid.
    pub async fn start(self) -> Result<RateLimiter, Error> {
        RateLimiter::start(self.resolve()?).await
    }

    fn resolve(self) -> Result<Config, ConfigErrors> {
        // With a `ratelimit` section, a configuration is valid without upstreams.
        let mut layer = Layer::from_yaml("Builder", "ratelimit: {}")?;
        if let Some(yaml) = &self.file {
            layer = Layer::from_yaml("Builder::config", yaml)?.over(layer);
        }
        if !self.rules.is_empty() {
            let rules = json!({"rules": self.rules}).to_string();
            layer = Layer::from_yaml("Builder::rule", &rules)?.over(layer);
        }
        let surroundings = Surroundings {
            pod_ip: std::env::var("POD_IP").ok().and_then(|text| text.parse().ok()),
            ..Surroundings::default()
        };
        let mut layer = self.settings.over(layer);
        let sources = SecretSources {
            variable: &weir_io::secrets::variable,
            file: &weir_io::secrets::file,
        };
        // An application that shares the gateway's file does not need the gateway's other secrets.
        let is_unused = |key: &str| {
            !["cluster", "limits", "rules"]
                .iter()
                .any(|used| key.starts_with(used))
        };
        layer.expand_secrets(&["Builder::config"], sources, is_unused);
        Config::resolve(layer, &surroundings)
    }

    fn set(mut self, method: &'static str, path: &[&str], value: &str) -> Self {
        self.settings.set(path, Origin::Variable(method.into()), value);
        self
    }

    fn set_list(
        mut self,
        method: &'static str,
        path: &[&str],
        values: impl IntoIterator<Item: ToString>,
    ) -> Self {
        let values: Vec<_> = values.into_iter().map(|value| value.to_string()).collect();
        self.settings
            .set_list(path, &Origin::Variable(method.into()), &values);
        self
    }
}

/// Omits the settings, which may contain secrets.
impl std::fmt::Debug for Builder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Builder").finish_non_exhaustive()
    }
}
