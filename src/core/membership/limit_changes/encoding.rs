//! The JSON text in which a node publishes its limit changes.

use serde::{Deserialize, Serialize};
use weir_rules::{UnixMillis, WindowLimit, WindowLimits};

use crate::membership::limit_changes::{CHANGES_MAX, LimitChange, LimitChanges, RULE_NAME_BYTES_MAX};
use crate::membership::mode::ModeVersion;
use crate::replica::NodeId;

/// The longest published text that is parsed: twice the size that the bounds on changes and names allow.
pub(super) const ENCODED_CHANGES_BYTES_MAX: usize = 32 << 10;

/// The most windows of a rule, the same bound as in the configuration.
const WINDOWS_PER_RULE_MAX: usize = 12;

/// The JSON form of one change. Unknown fields from later versions are ignored.
#[derive(Serialize, Deserialize)]
struct EncodedChange {
    rule: String,
    version: u64,
    windows: Option<Vec<String>>,
    from: Option<u64>,
    at: u64,
    by: NodeId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until: Option<u64>,
}

impl LimitChanges {
    /// Returns the changes as the JSON text that nodes publish.
    #[must_use]
    pub fn to_text(&self) -> String {
        let encoded = self.0.iter().map(|(rule, change)| EncodedChange {
            rule: rule.clone(),
            version: change.version,
            windows: change
                .windows
                .as_ref()
                .map(|windows| windows.iter().map(WindowLimit::to_string).collect()),
            from: change.from.map(|from| from.0),
            at: change.at.0,
            by: change.by.clone(),
            until: change.until.map(|until| until.0),
        });
        serde_json::to_string(&encoded.collect::<Vec<_>>()).expect("texts and numbers are JSON")
    }

    /// Parses the output of [`LimitChanges::to_text`], skipping changes that this version does not understand.
    ///
    /// # Errors
    /// The text is too long, or is not a JSON array.
    pub fn from_text(text: &str) -> Result<Self, String> {
        if text.len() > ENCODED_CHANGES_BYTES_MAX {
            return Err(format!(
                "runtime changes of {} bytes exceed the maximum size",
                text.len()
            ));
        }
        let encoded: Vec<serde_json::Value> =
            serde_json::from_str(text).map_err(|error| error.to_string())?;
        let changes = encoded.into_iter().take(CHANGES_MAX);
        let changes = changes.filter_map(|encoded| serde_json::from_value(encoded).ok());
        Ok(Self(changes.filter_map(EncodedChange::decode).collect()))
    }
}

impl EncodedChange {
    fn decode(self) -> Option<(String, LimitChange)> {
        let read = |texts: Vec<String>| -> Option<WindowLimits> {
            let is_valid = (1..=WINDOWS_PER_RULE_MAX).contains(&texts.len());
            is_valid.then(|| texts.iter().map(|text| text.parse().ok()).collect())?
        };
        let windows = match self.windows {
            Some(texts) => Some(read(texts)?),
            None => None,
        };
        let is_in_range = self.rule.len() <= RULE_NAME_BYTES_MAX && self.version <= ModeVersion::VERSION_MAX;
        let change = LimitChange {
            version: self.version,
            windows,
            from: self.from.map(UnixMillis),
            at: UnixMillis(self.at),
            by: self.by,
            until: self.until.map(UnixMillis),
        };
        is_in_range.then_some((self.rule, change))
    }
}
