//! Translates Kong's plugins and consumers.
//!
//! Routes with the same plugins share a *plugin set*, whose index is called their *class*. The objects are converted to a Kong
//! declarative configuration (a "Kong file") with one route per plugin set. The Kong file converter then reads that file. The
//! origin of each error identifies the invalid object. That object is omitted, and the conversion is repeated. If the object
//! may restrict access, its routes reject all requests instead.
//!
//! Limits use the cluster's sync mode and ignore `policy`, which is often `local` only because there was no Redis.
//!
//! - `route_annotations`: Kong's annotations on routes.
//! - `service_annotations`: applies a Service's `path` and `host-header` to a rule.
//! - `plugins`: `KongPlugin` and `KongClusterPlugin`.
//! - `consumers`: `KongConsumer` and `KongConsumerGroup`.
//! - `plugin_set`: the plugins of one route rule.
//! - `translate`: the entry point, which assigns each rule its plugin set.
//! - `declarative_config`: builds the Kong file.
//! - `conversion`: converts that file to route settings and limits.
//! - `merge`: merges those settings into a proxy route.
//! - `status`: the statuses of plugins and consumers.

mod consumers;
mod conversion;
mod declarative_config;
mod merge;
mod plugin_set;
mod plugins;
mod route_annotations;
mod service_annotations;
mod status;
mod translate;

pub(crate) use conversion::KongConfig;
pub(crate) use merge::merge_plugin_settings;
pub(crate) use plugins::{PLUGINS_ANNOTATION, RestrictingPluginLookup, Restriction};
pub(crate) use route_annotations::apply_route_annotations as apply_annotations;
pub(crate) use status::build_status_updates;
pub(crate) use translate::translate;
