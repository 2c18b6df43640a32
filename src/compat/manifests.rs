//! The `Manifests` type of the public API and the options of its `check`, kept for backward compatibility.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde_json::{Map, Value};
use weir_kubernetes as current;
use weir_kubernetes::{ControllerOptions, ManifestReport, Name, NginxConfigMap, ReservedConfigNames};

use super::Convert;

/// Kubernetes manifests from any number of files.
#[derive(Debug, Default)]
pub struct Manifests(pub(super) current::Manifests);

impl Manifests {
    /// Adds the objects in `text`, which is YAML or JSON from `source`.
    ///
    /// # Errors
    /// The parts that cannot be parsed. All other objects are added.
    pub fn add(&mut self, source: &str, text: &str) -> Result<(), Vec<String>> {
        self.0.add(source, text)
    }

    /// Whether no Kubernetes object of any kind was found.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns how a controller with `options` would serve the objects.
    #[must_use]
    pub fn check(self, options: &ManifestOptions) -> ManifestReport {
        self.0.check(&options.clone().convert())
    }
}

released_struct! {
    /// The options of the Kubernetes controller.
    #[derive(Clone, Debug)]
    pub struct ManifestOptions as ControllerOptions {
        pub controller: String,
        pub take_over: BTreeSet<String>,
        pub mode: String,
        pub allows_long_windows: bool,
        pub allows_external_names: bool,
        pub passes_escaped_slashes: bool,
        pub nginx_config_map: NginxConfigMap,
        pub default_certificate: Option<Name>,
        pub namespace: String,
        pub instance: String,
        pub is_trial: bool,
        pub pod_labels: BTreeMap<String, String>,
        pub service_spec: Map<String, Value>,
        pub service_annotations: BTreeMap<String, String>,
        pub address: IpAddr,
        pub reserved_names: ReservedConfigNames,
        pub reserved_ports: BTreeSet<u16>,
        pub has_system_roots: bool,
        pub conflicting_overrides: BTreeSet<String>,
        pub now: String,
    }
    added {
        gateway_keys: Vec::new(),
        shared_hosts: Vec::new(),
        has_exclusive_hosts: false,
        node_config: None,
        last_nginx_settings: None,
    }
}

impl Default for ManifestOptions {
    fn default() -> Self {
        ControllerOptions::default().convert()
    }
}

impl ManifestOptions {
    /// Returns the labels that identify the Services of this installation.
    #[must_use]
    pub fn service_labels(&self) -> BTreeMap<String, String> {
        Convert::<ControllerOptions>::convert(self.clone()).service_labels()
    }
}
