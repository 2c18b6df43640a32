//! Warnings about valid settings that cannot do what they appear to do.
//!
//! They are not errors, because each can be intended and earlier versions accepted it.

mod authentication;
mod connections;
mod paths;
mod routes;
mod rules;

use super::{Config, ConfigError, Layer};

/// More warnings than this would bury the log at every reload.
const WARNINGS_MAX: usize = 100;

impl Config {
    /// Returns up to 100 warnings about settings that are valid but ineffective. `layer` is the source of this configuration,
    /// and provides their positions.
    #[must_use]
    pub fn warnings(&self, layer: &Layer) -> Vec<ConfigError> {
        let mut warnings = Warnings {
            layer,
            found: Vec::new(),
        };
        routes::check(self, &mut warnings);
        connections::check(self, &mut warnings);
        rules::check(self, &mut warnings);
        authentication::check(self, &mut warnings);
        if let Some(size) = self
            .proxy
            .memory_bytes_max
            .and_then(|budget| self.smaller_table_size(budget))
        {
            warnings.add(
                "limits.max_keys",
                "a full counter table does not fit `proxy.memory_bytes_max`",
                &format!("set it to {size}, or raise the budget"),
            );
        }
        let kubernetes = &self.kubernetes;
        if kubernetes.take_over.iter().any(|name| name == "nginx") && kubernetes.nginx_config_map.is_none() {
            let problem = "the controller's global access rules are lost unless its ConfigMap is `ingress-nginx/ingress-nginx-controller`";
            warnings.add(
                "kubernetes.take_over",
                problem,
                "set `kubernetes.nginx_config_map`",
            );
        }
        warnings.found
    }
}

struct Warnings<'l> {
    layer: &'l Layer,
    found: Vec<ConfigError>,
}

impl Warnings<'_> {
    fn add(&mut self, key: &str, problem: impl Into<String>, remedy: &str) {
        if self.found.len() >= WARNINGS_MAX {
            return;
        }
        let warning = ConfigError {
            origin: self.layer.origin_of(key),
            key: key.to_owned(),
            problem: problem.into(),
            remedy: remedy.to_owned(),
        };
        // Overrides repeat the settings of their rule.
        if !self.found.contains(&warning) {
            self.found.push(warning);
        }
    }
}
