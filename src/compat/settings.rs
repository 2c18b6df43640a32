//! The opaque configuration, which accepts every setting.

use serde_json::Value;
use weir_config as current;

use super::Convert as _;
use crate::config::{Config, ConfigError, ConfigErrors, Layer, Surroundings};

/// A validated configuration with any setting of this release. Start a node from it with
/// [`Gateway::start_with`](crate::gateway::Gateway::start_with).
///
/// It has no public fields, so new settings do not break programs. To set a value in code, use [`Layer::set`] and
/// [`Settings::resolve`].
#[derive(Clone, Debug, PartialEq)]
pub struct Settings(pub(super) current::Config);

impl Settings {
    /// Parses and validates one YAML document. Errors refer to it as `name`.
    ///
    /// # Errors
    /// Those of [`Settings::resolve`] and [`Layer::from_yaml`].
    pub fn from_yaml(name: &str, text: &str) -> Result<Self, ConfigErrors> {
        current::Config::from_yaml(name, text).map(Self)
    }

    /// Parses and validates the merged settings of the file, environment and flags.
    ///
    /// # Errors
    /// Lists every unknown key, invalid value and contradiction.
    pub fn resolve(layer: Layer, surroundings: &Surroundings) -> Result<Self, ConfigErrors> {
        current::Config::resolve(layer, surroundings).map(Self)
    }

    /// Returns the settings that are valid but probably unintended, with their locations in `layer`.
    #[must_use]
    pub fn warnings(&self, layer: &Layer) -> Vec<ConfigError> {
        self.0.warnings(layer)
    }

    /// Returns all settings in the structure of the configuration file, with defaults and without secrets.
    #[must_use]
    pub fn to_json(&self) -> Value {
        self.0.to_json()
    }
}

/// Converts a [`Config`], using the default for each setting that it has no field for.
impl From<Config> for Settings {
    fn from(config: Config) -> Self {
        Self(config.convert())
    }
}
