//! Makes the names of rate limit rules unique across objects and the configuration file.

use std::collections::BTreeMap;

use weir_config::document::Item;

use crate::document::text_at;
use crate::options::Options;
use crate::report::UnenforcedMessages;
use crate::resources::{Objects, origin_key, with_hash};

/// Makes the names of `rules` unique, and removes `one_of` from a rule that is the only member of its set.
///
/// Counters are keyed by rule name. If two names conflict, the rule from the configuration file keeps its name; between two
/// objects, the older one does. The other rule gets a suffix. A rule also gets a suffix if it conflicts with its runtime
/// override.
///
/// The result is sorted oldest first, so that only the newest rules are affected if there are too many.
pub(crate) fn make_unique(
    mut rules: Vec<Item>,
    objects: &Objects,
    options: &Options,
    unenforced: &mut UnenforcedMessages,
) -> Vec<Item> {
    rules.sort_by_cached_key(|rule| {
        let (kind, name) = origin_key(rule.origin())?;
        Some(objects.metadata(kind, &name)?.creation_timestamp)
    });
    let mut by_name = BTreeMap::<String, Vec<usize>>::new();
    let mut sets = BTreeMap::<String, usize>::new();
    for (index, rule) in rules.iter().enumerate() {
        let name = text_at(rule, "name").unwrap_or_default();
        by_name.entry(name.to_owned()).or_default().push(index);
        if let Some(set) = text_at(rule, "one_of") {
            *sets.entry(set.to_owned()).or_default() += 1;
        }
    }
    for (name, indexes) in by_name {
        let reserved = options.reserved_names.get("rules");
        let is_reserved = reserved.is_some_and(|names| names.contains(&name));
        let has_conflict = !is_reserved && options.conflicting_overrides.contains(&name);
        if has_conflict {
            let message = format!(
                "the runtime change of rule `{name}` conflicts with the rule and is not applied; remove it with `weir limits unset {name}`"
            );
            unenforced.extend(origin_key(rules[indexes[0]].origin()).map(|key| (key, message)));
        }
        let first_keeps_name = !is_reserved && !has_conflict;
        for index in indexes.into_iter().skip(first_keeps_name.into()) {
            let rule = &mut rules[index];
            rule.set("name", with_hash(&name, &format!("{} {name}", rule.origin())));
        }
    }
    for rule in &mut rules {
        if text_at(rule, "one_of").is_some_and(|set| sets.get(set) == Some(&1)) {
            rule.take("one_of");
        }
    }
    rules
}
