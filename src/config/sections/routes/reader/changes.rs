//! Reads header and query modifications.

use std::collections::HashMap;

use super::{FieldName, RouteReader, parse_off};
use crate::model::routes::changes::{Changes, HeaderChanges, QueryChanges, ResponseChanges};
use crate::schema::section_reader::{Section, Spanned};
use crate::sections::routes::policy_settings::MODIFY_ERROR_RESPONSES;
use crate::sections::routes::values::{
    parse_field_text, parse_header_template, parse_header_value, parse_mutable_header_name,
    parse_mutable_request_header, parse_query_template,
};
use crate::text::scalars::BadValue;

/// A header or parameter name, its original spelling, and its values.
type NamedValues<N, V> = (Spanned<N>, String, Vec<Spanned<V>>);

impl RouteReader<'_> {
    /// Reads the request header changes under `key`. Returns `None` if the key is absent.
    pub(super) fn read_header_changes(
        self,
        section: &mut Section<'_>,
        key: &'static str,
    ) -> Option<HeaderChanges> {
        let mut changes = self.open_section(section, key)?;
        let read = self.read_field_changes(&mut changes, parse_mutable_request_header, parse_header_template);
        changes.finish();
        Some(read)
    }

    /// Reads the query parameter changes under `key`. Returns `None` if the key is absent.
    pub(super) fn query_changes(self, section: &mut Section<'_>, key: &'static str) -> Option<QueryChanges> {
        let mut changes = self.open_section(section, key)?;
        let read = self.read_field_changes(&mut changes, parse_field_text, parse_query_template);
        changes.finish();
        Some(read)
    }

    /// Reads the response header changes. Returns `None` if the key is absent.
    pub(super) fn read_response_changes(self, section: &mut Section<'_>) -> Option<ResponseChanges> {
        let mut changes = self.open_section(section, "response_headers")?;
        let always = changes.read(&MODIFY_ERROR_RESPONSES);
        let headers = self.read_field_changes(&mut changes, parse_mutable_header_name, parse_header_value);
        changes.finish();
        Some(ResponseChanges { headers, always })
    }

    /// Returns the section under `key`, an empty section if the value is `off`, or `None` if the key is absent.
    fn open_section<'a>(self, section: &mut Section<'a>, key: &'static str) -> Option<Section<'a>> {
        if section.is_section(key) {
            return Some(section.section(key));
        }
        section.value(key, parse_off)?;
        Some(section.empty_section(key))
    }

    fn read_field_changes<N: FieldName, V: Clone>(
        self,
        section: &mut Section<'_>,
        name: fn(&str) -> Result<N, BadValue>,
        value: fn(&str) -> Result<V, BadValue>,
    ) -> Changes<N, V> {
        let remove = section.read_spanned_list("remove", name);
        let mut named = |key| self.read_named_values(section, key, name, value);
        let [replace, default, set, add] = ["replace", "default", "set", "add"].map(&mut named);
        let rename = self.read_named_values(section, "rename", name, name);
        let mut all: Vec<(&'static str, &Spanned<N>)> = Vec::new();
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
        self.report_conflicting_changes(&all);
        let mut remove: Vec<N> = remove.into_iter().map(|found| found.value).collect();
        remove.sort_by(|a, b| a.as_ref().cmp(b.as_ref()));
        let valued = [&replace, &default, &set, &add].into_iter().flatten();
        let spellings = valued.flat_map(|(_, spelling, values)| vec![spelling.clone(); values.len()]);
        let mut spellings: Vec<_> = spellings.collect();
        spellings.sort();
        Changes {
            spellings,
            remove,
            rename: flatten_pairs(rename),
            replace: flatten_pairs(replace),
            default: flatten_pairs(default),
            set: flatten_pairs(set),
            add: flatten_pairs(add),
        }
    }

    /// Reads the map of names to values under `key`, sorted by name. Only `add` allows several values per name.
    fn read_named_values<N: FieldName, V>(
        self,
        section: &mut Section<'_>,
        key: &'static str,
        name: fn(&str) -> Result<N, BadValue>,
        value: fn(&str) -> Result<V, BadValue>,
    ) -> Vec<NamedValues<N, V>> {
        let mut fields = section.section(key);
        let mut changes = Vec::new();
        for (name, written) in self.parse_field_names(&mut fields, name) {
            let at = fields.locate(written);
            fields.require_elements(written, "set a value, or remove the entry");
            let Some(values) = fields.values(written, value) else {
                continue;
            };
            if values.value.len() > 1 && key != "add" {
                let problem = "expected a single value";
                self.report.error(&at, problem, "use `add` for multiple values");
            }
            changes.push((Spanned { value: name, at }, written.to_owned(), values.value));
        }
        fields.finish();
        changes.sort_by(|(a, ..), (b, ..)| a.value.as_ref().cmp(b.value.as_ref()));
        changes
    }

    /// Reports names that two operations modify, because the combined effect would be unclear.
    fn report_conflicting_changes<N: FieldName>(self, all: &[(&'static str, &Spanned<N>)]) {
        let mut seen = HashMap::new();
        for (kind, found) in all {
            let Some((first_kind, first)) = seen.insert(&found.value, (*kind, &found.at)) else {
                continue;
            };
            // This pair is allowed, because exactly one of the two applies to any message.
            if (first_kind, *kind) != ("replace", "default") {
                let problem = format!("`{}` is also modified by {}", found.value.as_ref(), first.path);
                self.report.error(&found.at, problem, "remove one of them");
            }
        }
    }
}

/// Returns one pair for each value of each name.
fn flatten_pairs<N: Clone, V>(named: Vec<NamedValues<N, V>>) -> Vec<(N, V)> {
    let single = |(name, _, values): NamedValues<N, V>| {
        let values = values.into_iter().map(|found| found.value);
        values.map(move |value| (name.value.clone(), value))
    };
    named.into_iter().flat_map(single).collect()
}
