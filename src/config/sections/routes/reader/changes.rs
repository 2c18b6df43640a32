//! Reads header and query modifications.

use std::collections::HashMap;

use super::{ReadName, Reader, off};
use crate::model::routes::changes::{Changes, HeaderChanges, QueryChanges, ResponseChanges};
use crate::schema::section_reader::{Found, Section};
use crate::sections::routes::policy_settings::ALWAYS;
use crate::sections::routes::values::{
    changed_header, changed_request_header, compared_text, header_value, requested_text, requested_value,
};
use crate::text::scalars::Wrong;

/// A name, how it is spelt, and the values under it.
type Named<N, V> = (Found<N>, String, Vec<Found<V>>);

impl Reader<'_> {
    /// `None` where nothing is said.
    pub(super) fn header_changes(
        self,
        section: &mut Section<'_>,
        key: &'static str,
    ) -> Option<HeaderChanges> {
        let mut changes = self.open(section, key)?;
        let read = self.changes(&mut changes, changed_request_header, requested_value);
        changes.finish();
        Some(read)
    }

    /// `None` where nothing is said.
    pub(super) fn query_changes(self, section: &mut Section<'_>, key: &'static str) -> Option<QueryChanges> {
        let mut changes = self.open(section, key)?;
        let read = self.changes(&mut changes, compared_text, requested_text);
        changes.finish();
        Some(read)
    }

    /// `None` where nothing is said.
    pub(super) fn response_changes(self, section: &mut Section<'_>) -> Option<ResponseChanges> {
        let mut changes = self.open(section, "response_headers")?;
        let always = changes.read(&ALWAYS);
        let headers = self.changes(&mut changes, changed_header, header_value);
        changes.finish();
        Some(ResponseChanges { headers, always })
    }

    /// The section under `key`, if there is one; an empty one where it is `off`.
    fn open<'a>(self, section: &mut Section<'a>, key: &'static str) -> Option<Section<'a>> {
        if section.is_section(key) {
            return Some(section.section(key));
        }
        section.value(key, off)?;
        Some(section.section_of_none(key))
    }

    fn changes<N: ReadName, V: Clone>(
        self,
        section: &mut Section<'_>,
        name: fn(&str) -> Result<N, Wrong>,
        value: fn(&str) -> Result<V, Wrong>,
    ) -> Changes<N, V> {
        let remove = section.items("remove", name);
        let mut named = |key| self.named(section, key, name, value);
        let [replace, default, set, add] = ["replace", "default", "set", "add"].map(&mut named);
        let rename = self.named(section, "rename", name, name);
        let mut all: Vec<(&'static str, &Found<N>)> = Vec::new();
        for (kind, changes) in [
            ("replace", &replace),
            ("default", &default),
            ("set", &set),
            ("add", &add),
        ] {
            all.extend(changes.iter().map(|(found, ..)| (kind, found)));
        }
        all.extend(rename.iter().map(|(found, ..)| ("rename", found)));
        all.extend(remove.iter().map(|found| ("remove", found)));
        self.report_doubly_changed(&all);
        let mut remove: Vec<N> = remove.into_iter().map(|found| found.value).collect();
        remove.sort_by(|a, b| a.as_ref().cmp(b.as_ref()));
        let valued = [&replace, &default, &set, &add].into_iter().flatten();
        let spellings = valued.flat_map(|(_, spelling, values)| vec![spelling.clone(); values.len()]);
        let mut spellings: Vec<_> = spellings.collect();
        spellings.sort();
        Changes {
            spellings,
            remove,
            rename: pairs(rename),
            replace: pairs(replace),
            default: pairs(default),
            set: pairs(set),
            add: pairs(add),
        }
    }

    /// What stands under `key` by name, in the order of the names. Only `add` gives one name several values.
    fn named<N: ReadName, V>(
        self,
        section: &mut Section<'_>,
        key: &'static str,
        name: fn(&str) -> Result<N, Wrong>,
        value: fn(&str) -> Result<V, Wrong>,
    ) -> Vec<Named<N, V>> {
        let mut fields = section.section(key);
        let mut changes = Vec::new();
        for (name, written) in self.names(&mut fields, name) {
            let at = fields.at_of(written);
            fields.require_elements(written, "set a value, or remove the entry");
            let Some(values) = fields.values(written, value) else {
                continue;
            };
            if values.value.len() > 1 && key != "add" {
                let problem = "expected a single value";
                self.report.wrong(&at, problem, "use `add` for multiple values");
            }
            changes.push((Found { value: name, at }, written.to_owned(), values.value));
        }
        fields.finish();
        changes.sort_by(|(a, ..), (b, ..)| a.value.as_ref().cmp(b.value.as_ref()));
        changes
    }

    /// What two changes of a name come to would be hard to see.
    fn report_doubly_changed<N: ReadName>(self, all: &[(&'static str, &Found<N>)]) {
        let mut seen = HashMap::new();
        for (kind, found) in all {
            let Some((first_kind, first)) = seen.insert(&found.value, (*kind, &found.at)) else {
                continue;
            };
            // Whatever there was, one of these two applies.
            if (first_kind, *kind) != ("replace", "default") {
                let problem = format!("`{}` is also modified by {}", found.value.as_ref(), first.key);
                self.report.wrong(&found.at, problem, "remove one of them");
            }
        }
    }
}

/// Each name with each of its values.
fn pairs<N: Clone, V>(named: Vec<Named<N, V>>) -> Vec<(N, V)> {
    let single = |(name, _, values): Named<N, V>| {
        let values = values.into_iter().map(|found| found.value);
        values.map(move |value| (name.value.clone(), value))
    };
    named.into_iter().flat_map(single).collect()
}
