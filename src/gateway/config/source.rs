//! The function that loads the configuration of a node, and the file that it reads.

use std::sync::Arc;

use weir_config::{Config, ConfigErrors};

use crate::config::file_watch::FileDigests;

/// Reads the configuration again. May block.
pub type ConfigLoader = Arc<dyn Fn() -> Result<Config, ConfigErrors> + Send + Sync>;

/// Where the configuration of a node comes from.
#[derive(Clone)]
pub struct ConfigSource {
    /// Reads it anew, from all of its sources.
    pub load: ConfigLoader,
    /// Its file, if it has one, as it was before it was read for the start.
    pub file: FileDigests,
}
