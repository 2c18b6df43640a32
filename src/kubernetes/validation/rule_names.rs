//! TODO: the job of this module.

use crate::options::Options;
use crate::report::unenforced::Gaps;
use crate::resources::names::hashed;
use crate::resources::objects::{Objects, key_of};
use crate::resources::parse;
use std::collections::BTreeMap;
use weir_settings::document::Item;

/// Makes the names of `rules` unique, and removes `one_of` from a rule that is alone in its set. Counters are keyed by rule name,
/// so the configuration file, and then the older object, keeps a contested name. The other rule gets a suffix, and so does one whose
/// runtime override conflicts with it. The result is sorted oldest first, so that an excess of rules affects only the newest.
pub(crate) fn settled(
    mut settled: Vec<Item>,
    objects: &Objects,
    options: &Options,
    gaps: &mut Gaps,
) -> Vec<Item> {
    let text = |rule: &Item, key| rule.get(key).and_then(Item::as_text).map(str::to_owned);
    settled.sort_by_cached_key(|rule| {
        let (kind, name) = key_of(rule.origin())?;
        Some(parse::metadata(objects.get(kind, &name)?)?.creation_timestamp)
    });
    let mut by_name = BTreeMap::<String, Vec<usize>>::new();
    let mut sets = BTreeMap::<String, usize>::new();
    for (index, rule) in settled.iter().enumerate() {
        by_name
            .entry(text(rule, "name").unwrap_or_default())
            .or_default()
            .push(index);
        if let Some(set) = text(rule, "one_of") {
            *sets.entry(set).or_default() += 1;
        }
    }
    for (name, indexes) in by_name {
        let is_reserved = options
            .reserved_names
            .get("rules")
            .is_some_and(|names| names.contains(&name));
        let has_conflict = !is_reserved && options.conflicting_overrides.contains(&name);
        if has_conflict {
            let message = format!(
                "the runtime override of rule `{name}` conflicts with the rule and is not applied; remove it with `weir limits unset {name}`"
            );
            gaps.extend(key_of(settled[indexes[0]].origin()).map(|key| (key, message)));
        }
        for index in indexes
            .into_iter()
            .skip(usize::from(!is_reserved && !has_conflict))
        {
            let rule = &mut settled[index];
            rule.set("name", hashed(&name, &format!("{} {name}", rule.origin())));
        }
    }
    for rule in &mut settled {
        if text(rule, "one_of").is_some_and(|set| sets.get(&set) == Some(&1)) {
            rule.take("one_of");
        }
    }
    settled
}
