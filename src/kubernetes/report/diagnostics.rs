//! Collects warnings about objects during the translation.

use super::unenforced::UnenforcedMessages;
use crate::resources::ObjectKey;

/// Event messages, each with its object.
pub(crate) type Warnings = Vec<(ObjectKey, String)>;

/// The messages about objects that a translation collects.
#[derive(Default)]
pub(crate) struct Diagnostics {
    /// The warnings, each of which becomes an Event.
    pub(crate) warnings: Warnings,
    /// The limits and access rules that are not enforced as written.
    pub(crate) unenforced: UnenforcedMessages,
}

impl Diagnostics {
    /// Adds a warning Event to the object `key`.
    pub(crate) fn warn(&mut self, key: ObjectKey, message: impl Into<String>) {
        self.warnings.push((key, message.into()));
    }

    /// Adds a warning Event to the object `key`, and reports it as not enforced as written.
    pub(crate) fn warn_unenforced(&mut self, key: ObjectKey, message: String) {
        self.unenforced.add(key.clone(), message.clone());
        self.warn(key, message);
    }
}
