//! Shorthands for building and reading the configuration document.

use std::fmt::Display;

use weir_config::Origin;
use weir_config::document::Item;

/// Returns a section with these scalar `entries`, in order.
pub(crate) fn section_of(origin: &Origin, entries: &[(&str, &dyn Display)]) -> Item {
    let mut section = Item::section(origin);
    entries.iter().for_each(|(key, value)| section.set(*key, value));
    section
}

/// Copies `entries` into `section`, replacing those with the same keys.
pub(crate) fn put_all<'e>(section: &mut Item, entries: impl Iterator<Item = (&'e str, &'e Item)>) {
    entries.for_each(|(key, item)| section.put(key, item.clone()));
}

/// Puts `item` into `section`, unless it is empty.
pub(crate) fn put_unless_empty(section: &mut Item, key: &str, item: Item) {
    if !item.is_empty() {
        section.put(key, item);
    }
}

/// Returns the scalar under `key`.
pub(crate) fn text_at<'i>(section: &'i Item, key: &str) -> Option<&'i str> {
    section.get(key)?.as_text()
}

/// Returns the elements of the list under `key`. A scalar counts as a list of one.
pub(crate) fn elements_at<'i>(section: &'i Item, key: &str) -> &'i [Item] {
    section.get(key).map_or(&[], Item::elements)
}

/// Returns the scalars of the list under `key`.
pub(crate) fn texts_at<'i>(section: &'i Item, key: &str) -> impl Iterator<Item = &'i str> + use<'i> {
    elements_at(section, key).iter().filter_map(Item::as_text)
}
