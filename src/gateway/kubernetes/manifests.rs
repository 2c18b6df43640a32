//! Checks Kubernetes manifests with the options that a node derives from its configuration.

use weir_config::Config;
use weir_kubernetes::{ManifestReport, Manifests};

/// Checks how a node with `config` would serve `manifests`. Unless `kubernetes.take_over` is set, the check assumes that Weir
/// takes over the objects of both ingress-nginx and Kong.
#[must_use]
pub fn check_manifests(manifests: Manifests, config: &Config) -> ManifestReport {
    let mut options = crate::kubernetes::controller_options(config, "weir");
    options.node_config = Some(config.clone().into());
    if options.take_over.is_empty() {
        options.take_over = ["kong", "nginx"].map(str::to_owned).into();
    }
    manifests.check(&options)
}
