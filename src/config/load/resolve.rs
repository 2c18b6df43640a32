//! Parses the merged settings of the file, environment and flags into a configuration, or returns all errors.

use std::borrow::Borrow;

use super::layer::Layer;
use crate::diagnostics::error::{ConfigErrors, ErrorCollector};
use crate::diagnostics::key_path::KeyPath;
use crate::model::counter_names::CounterNames;
use crate::model::proxy::DownstreamConfig;
use crate::model::surroundings::HostInfo;
use crate::operations::generated;
use crate::schema::section_reader::Section;
use crate::sections::limiter::{limits, ratelimit, snapshot};
use crate::sections::names::NameRegistry;
use crate::sections::observability::{access_log, log, tracing};
use crate::sections::replication::{bounded, cluster, sync};
use crate::sections::server::{admin, kubernetes, listeners, node_id, proxy, reload};
use crate::sections::syntax::parse_file_path;
use crate::sections::traffic;
use crate::{Config, load};

/// Parses and validates a whole configuration.
pub(crate) fn resolve(
    layer: &Layer,
    surroundings: &HostInfo,
    mut names: NameRegistry,
) -> Result<Config, ConfigErrors> {
    let report = ErrorCollector::default();
    let mut root = Section::open(&layer.root, KeyPath::default(), &report);
    let node_id = node_id::read(&mut root, surroundings, &report);
    let (listen, forward_auth) = listeners::read(&mut root, &mut names.listener_locations, &report);
    names.is_forward_auth_only = !listen.is_empty() && forward_auth.len() == listen.len();
    let admin = admin::read(&mut root, &listen, &report);
    let cluster = cluster::read(&mut root, surroundings, &report);
    let sync = sync::read(&mut root);
    let bounded = bounded::read(&mut root, &cluster, &sync, &report);
    let (mut limits, global_selectors, table_size_origin) =
        limits::read(&mut root, &layer.rule_files, &report);
    let addresses = listen.iter().map(|found| found.value.address).collect();
    let used_addresses = [("the proxy", addresses), ("the admin API", vec![admin.listen])];
    let ratelimit = ratelimit::read(&mut root, &used_addresses, (sync.mode, &bounded), &report);
    let (kubernetes, tenancy) = kubernetes::read(&mut root, &report);
    // A node needs no routes if it only serves the rate limit service, or takes its routes from Kubernetes objects.
    let may_forward_nothing = root.is_section("ratelimit") || kubernetes.enabled;
    if kubernetes.enabled {
        names.extensions.default_access_keys = generated::default_access_keys(layer);
    }
    let modes = (sync.mode, &bounded);
    let traffic = traffic::read(
        &mut root,
        names,
        modes,
        global_selectors,
        may_forward_nothing,
        surroundings,
        &report,
    );
    limits.exempt = traffic.exempt;
    limits.deny = traffic.deny;
    limits.rules = traffic.rules;
    limits.rules.extend(ratelimit.rules().map(Into::into));
    let snapshot_at = root.locate("limits").child("snapshot");
    snapshot::check_snapshot_restorable(&snapshot_at, &limits, &sync, &report);
    let consumers_file = root.optional_value("consumers_file", parse_file_path);
    let (proxy, downstream) = proxy::read(&mut root, surroundings);
    let access_log = access_log::read(&mut root);
    let tracing = tracing::read(&mut root);
    listeners::check_trusted_proxies_set(&listen, &forward_auth, &proxy, &report);
    let log = log::read(&mut root);
    let reload = reload::read(&mut root);
    root.finish();
    report.add_load_errors(layer.errors.clone(), layer.warnings.clone());
    if let Some(errors) = report.into_errors() {
        return Err(errors);
    }
    Ok(Config {
        node_id: node_id.expect("a missing node id was reported"),
        listen: listen.into_iter().map(|found| found.value).collect(),
        admin,
        cluster,
        sync,
        bounded,
        limits,
        consumer_groups: traffic.consumer_groups,
        consumers: traffic.consumers.into(),
        consumers_file,
        ratelimit,
        dns: traffic.dns,
        upstreams: traffic.upstreams,
        routing: traffic.routing,
        routes: traffic.routes.into(),
        proxy,
        downstream: DownstreamConfig {
            forward_auth_listeners: forward_auth,
            ..downstream
        },
        access_log,
        tracing,
        log,
        reload,
        kubernetes,
        tenancy,
        counter_names: CounterNames::default(),
        extensions: traffic.extensions,
        secret_files: layer.secret_files.clone(),
        table_size_origin,
    })
}

impl Config {
    /// Parses and validates the merged settings of the file, environment and flags.
    ///
    /// # Errors
    /// Lists every unknown key, value out of range, unknown name and contradiction.
    pub fn resolve(layer: impl Borrow<Layer>, surroundings: &HostInfo) -> Result<Self, ConfigErrors> {
        let layer: &Layer = layer.borrow();
        load::resolve::resolve(layer, surroundings, NameRegistry::new(layer.rule_files.clone()))
    }

    /// Parses and validates one YAML document. Errors refer to it as `name`.
    ///
    /// # Errors
    /// Those of [`Config::resolve`] and [`Layer::from_yaml`].
    pub fn from_yaml(name: &str, text: &str) -> Result<Self, ConfigErrors> {
        Self::resolve(Layer::from_yaml(name, text)?, &HostInfo::default())
    }
}
