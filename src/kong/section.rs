//! Helpers for writing optional keys into a section of Weir's configuration.

use weir_config::document::Item;

/// Writes keys that are omitted when they have no value.
pub(crate) trait SetIfPresent {
    /// Puts a list or a section under `key`, unless it is empty.
    fn set_if_nonempty(&mut self, key: &str, item: Item);

    /// Puts a list of `texts` under `key`, unless it is empty.
    fn set_texts(&mut self, key: &str, texts: impl IntoIterator<Item: ToString>);

    /// Sets `key` if there is a `value`.
    fn set_if_some(&mut self, key: &str, value: Option<impl ToString>);

    /// Sets `key` to `true` if `is_on`. Otherwise omits the key, whose default is `false`.
    fn set_if_true(&mut self, key: &str, is_on: bool) {
        self.set_if_some(key, is_on.then_some(true));
    }
}

impl SetIfPresent for Item {
    fn set_if_nonempty(&mut self, key: &str, item: Item) {
        if !item.is_empty() {
            self.put(key, item);
        }
    }

    fn set_texts(&mut self, key: &str, texts: impl IntoIterator<Item: ToString>) {
        self.set_if_nonempty(key, Item::texts(self.origin(), texts));
    }

    fn set_if_some(&mut self, key: &str, value: Option<impl ToString>) {
        if let Some(value) = value {
            self.set(key, value);
        }
    }
}
