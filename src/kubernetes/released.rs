//! The options that the released `Manifests::check` takes. This struct never gains a field.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde_json::{Map, Value};

use crate::{ControllerOptions, Name, NginxConfigMap, ReservedNames};

/// The fields of [`ControllerOptions`] that Weir 0.3.0 has.
#[derive(Clone, Debug)]
pub struct Options {
    /// See [`ControllerOptions::controller`].
    pub controller: String,
    /// See [`ControllerOptions::take_over`].
    pub take_over: BTreeSet<String>,
    /// See [`ControllerOptions::mode`].
    pub mode: String,
    /// See [`ControllerOptions::allows_long_windows`].
    pub allows_long_windows: bool,
    /// See [`ControllerOptions::allows_external_names`].
    pub allows_external_names: bool,
    /// See [`ControllerOptions::passes_escaped_slashes`].
    pub passes_escaped_slashes: bool,
    /// See [`ControllerOptions::nginx_config_map`].
    pub nginx_config_map: NginxConfigMap,
    /// See [`ControllerOptions::default_certificate`].
    pub default_certificate: Option<Name>,
    /// See [`ControllerOptions::namespace`].
    pub namespace: String,
    /// See [`ControllerOptions::instance`].
    pub instance: String,
    /// See [`ControllerOptions::is_trial`].
    pub is_trial: bool,
    /// See [`ControllerOptions::pod_labels`].
    pub pod_labels: BTreeMap<String, String>,
    /// See [`ControllerOptions::service_spec`].
    pub service_spec: Map<String, Value>,
    /// See [`ControllerOptions::service_annotations`].
    pub service_annotations: BTreeMap<String, String>,
    /// See [`ControllerOptions::address`].
    pub address: IpAddr,
    /// See [`ControllerOptions::reserved_names`].
    pub reserved_names: ReservedNames,
    /// See [`ControllerOptions::reserved_ports`].
    pub reserved_ports: BTreeSet<u16>,
    /// See [`ControllerOptions::has_system_roots`].
    pub has_system_roots: bool,
    /// See [`ControllerOptions::conflicting_overrides`].
    pub conflicting_overrides: BTreeSet<String>,
    /// See [`ControllerOptions::now`].
    pub now: String,
}

impl Default for Options {
    fn default() -> Self {
        let current = ControllerOptions::default();
        Self {
            controller: current.controller,
            take_over: current.take_over,
            mode: current.mode,
            allows_long_windows: current.allows_long_windows,
            allows_external_names: current.allows_external_names,
            passes_escaped_slashes: current.passes_escaped_slashes,
            nginx_config_map: current.nginx_config_map,
            default_certificate: current.default_certificate,
            namespace: current.namespace,
            instance: current.instance,
            is_trial: current.is_trial,
            pod_labels: current.pod_labels,
            service_spec: current.service_spec,
            service_annotations: current.service_annotations,
            address: current.address,
            reserved_names: current.reserved_names,
            reserved_ports: current.reserved_ports,
            has_system_roots: current.has_system_roots,
            conflicting_overrides: current.conflicting_overrides,
            now: current.now,
        }
    }
}

impl Options {
    /// See [`ControllerOptions::service_labels`].
    #[must_use]
    pub fn service_labels(&self) -> BTreeMap<String, String> {
        ControllerOptions::from(self.clone()).service_labels()
    }
}

impl From<Options> for ControllerOptions {
    fn from(released: Options) -> Self {
        Self {
            controller: released.controller,
            take_over: released.take_over,
            mode: released.mode,
            allows_long_windows: released.allows_long_windows,
            allows_external_names: released.allows_external_names,
            passes_escaped_slashes: released.passes_escaped_slashes,
            nginx_config_map: released.nginx_config_map,
            default_certificate: released.default_certificate,
            namespace: released.namespace,
            instance: released.instance,
            is_trial: released.is_trial,
            pod_labels: released.pod_labels,
            service_spec: released.service_spec,
            service_annotations: released.service_annotations,
            address: released.address,
            reserved_names: released.reserved_names,
            reserved_ports: released.reserved_ports,
            has_system_roots: released.has_system_roots,
            conflicting_overrides: released.conflicting_overrides,
            now: released.now,
            ..Self::default()
        }
    }
}
