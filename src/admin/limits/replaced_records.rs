//! The bans and client limits that lists omit, because their client has a record under a newer key.

use std::collections::HashSet;

use weir_core::KeyHash;
use weir_core::clients::{FormerRecord, OverrideKind};

use crate::Node;

/// The records of one kind that no longer decide any request.
#[derive(Default)]
pub(crate) struct ReplacedRecords {
    /// The rule index and the key of each.
    pub(crate) keys: HashSet<(usize, KeyHash)>,
    /// A warning for each whose effect has changed.
    pub(crate) warnings: Vec<String>,
}

impl ReplacedRecords {
    /// Scans the records of `node`, and keeps up to `warnings_max` warnings.
    pub(crate) fn find(node: &dyn Node, kind: OverrideKind, warnings_max: usize) -> Self {
        let (rules, mut found) = (node.limiter().rules(), Self::default());
        let Some(admin) = node.client_admin() else {
            return found;
        };
        let (what, command) = match kind {
            OverrideKind::Limits => ("client limit", "unset"),
            OverrideKind::Ban => ("ban", "unban"),
        };
        for (index, rule) in rules.iter().filter(|(_, rule)| rule.overrides.is_none()) {
            for (record, effect) in admin.former_records(rule, kind) {
                let key = record.client.key();
                found
                    .keys
                    .extend((effect != FormerRecord::Applies).then_some((index, key)));
                if effect == FormerRecord::Inactive && found.warnings.len() < warnings_max {
                    let name = node
                        .limiter()
                        .clients()
                        .name(key)
                        .unwrap_or_else(|| format!("key:{key}"));
                    found.warnings.push(format!(
                        "an earlier {what} of \"{name}\" is inactive, because a later change applies to all spellings of that \
                         name; remove it with `weir limits {command} {} --key {key}`",
                        rule.name
                    ));
                }
            }
        }
        found
    }
}
