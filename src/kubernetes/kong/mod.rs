//! Translates Kong's plugins and consumers.
//!
//! Routes with the same plugins form a *class*. The objects are converted to a Kong file with one route per class, and read by the
//! Kong file converter. An error is attributed to its object by its origin. That object is omitted, or closes its routes if it may
//! restrict access, and the conversion is repeated.
//!
//! Limits use the cluster's sync mode and ignore `policy`, which is often `local` only because there was no Redis.

mod consumers;
pub(crate) mod conversion;
mod declarative_config;
mod merge;
mod plugin_set;
mod plugins;
mod route_annotations;
mod service_annotations;
pub(crate) mod status;
pub(crate) mod translate;

use std::collections::{BTreeMap, BTreeSet};

use crate::options::Options;
use crate::resources::names::hashed;
use crate::resources::objects::{Name, ObjectKey, Objects, key_of};
use crate::resources::problem::Problem;
use crate::resources::reference_grants::Grants;
use crate::route_model::route::Route;
use crate::validation::dry_run::told;
use consumers::Callers;
use conversion::Terms;
use conversion::number;
use declarative_config::Levels;
use declarative_config::Reading;
use plugin_set::Class;
use plugin_set::Level;
use plugins::UNREADABLE;
use plugins::{Plugins, Reference};
use weir_kong::{Converted, Policies, convert_tree};
use weir_settings::config::{ConfigError, ConfigErrors, Origin};
use weir_settings::document::Item;

pub(crate) use merge::add_terms;
pub(crate) use plugins::Restrictions;
pub(crate) use route_annotations::apply as apply_annotations;
