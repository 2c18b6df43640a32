//! Finds and migrates the bans and client limits of version 0.6.0, whose keys kept the accents and spaces of account names.
//!
//! Also finds those that versions up to 0.8.0 stored for one spelling of a host. They are not migrated, which would widen them.

use std::cmp::Reverse;
use std::sync::Arc;

use weir_admin::Node as _;
use weir_config::request::routing::normalize_host;
use weir_core::clients::{FormerRecord, KeyChange, Override, OverrideKind, family_id};
use weir_core::{ClientName, CountBy, Identity, IdentityHasher, KeyHash, KeyPart, PartOrder, Rule};
use weir_proxy::body_field::Folding;

use super::client_names::{folding_of, for_each_folded_identity};
use super::node::NodeParts;

const KINDS: [OverrideKind; 2] = [OverrideKind::Limits, OverrideKind::Ban];

impl NodeParts {
    /// Copies the records that this node has restored or received at its start to their current keys.
    pub(crate) async fn migrate_client_records(self: Arc<Self>) {
        self.wait_for_rules().await;
        let _ = self.cluster.wait_ready().await;
        let (rules, clients) = (self.limiter.rules(), self.limiter.clients());
        for (_, rule) in rules.iter().filter(|(_, rule)| rule.overrides.is_none()) {
            for kind in KINDS {
                for (keys, record) in self.records_with_two_keys(rule, kind) {
                    clients.migrate_record(kind, family_id(rule), (keys, &record.name), self.now());
                }
            }
        }
    }

    /// Implements [`weir_admin::ClientAdmin::former_records`].
    pub(super) fn list_former_records(
        &self,
        rule: &Rule,
        kind: OverrideKind,
    ) -> Vec<(Override, FormerRecord)> {
        let records = self.records_with_two_keys(rule, kind).into_iter();
        let originals = records.filter(|(keys, record)| record.client.key() == keys.former);
        let effect = |keys| {
            self.limiter
                .clients()
                .former_record(kind, family_id(rule), keys, self.now())
        };
        originals
            .filter_map(|(keys, record)| Some((record, effect(keys)?)))
            .collect()
    }

    /// Implements [`weir_admin::ClientAdmin::former_keys`].
    pub(super) fn find_former_keys(&self, rule: &Rule, key: KeyHash, name: Option<&str>) -> Vec<KeyHash> {
        let stored = KINDS
            .into_iter()
            .flat_map(|kind| self.records_with_two_keys(rule, kind));
        let named = name.into_iter().flat_map(|name| self.key_changes(rule, name));
        let all = named.chain(stored.map(|(keys, _)| keys));
        all.filter(|keys| keys.current == key)
            .map(|keys| keys.former)
            .collect()
    }

    /// Returns the key that counts the requests of the client `name`, whose current key is `key`.
    pub(super) fn find_counted_key(&self, rule: &Rule, key: KeyHash, name: &str) -> KeyHash {
        let is_used = |keys: &KeyChange| {
            let mut tiers = self.rule_and_its_tiers(rule).into_iter();
            keys.current == key
                && tiers.any(|(index, _)| self.limiter.clients().uses_former_key(index, *keys, self.now()))
        };
        self.key_changes(rule, name)
            .into_iter()
            .find(is_used)
            .map_or(key, |keys| keys.former)
    }

    /// Returns the active records of `rule` whose name has two keys, the latest first. A name that was cut or escaped has
    /// neither key.
    fn records_with_two_keys(&self, rule: &Rule, kind: OverrideKind) -> Vec<(KeyChange, Override)> {
        let (family, mut records) = (family_id(rule), Vec::new());
        if self.counts_accounts(rule) {
            let part_count = rule.count_by.key_parts().len();
            self.limiter.clients().for_each(kind, self.now(), |record| {
                let mut bytes = ClientName::new(&record.name)
                    .parts_up_to(part_count)
                    .flat_map(str::bytes);
                if record.client.rule_family() == family && !bytes.all(|it| it.is_ascii_graphic()) {
                    records.push(record.clone());
                }
            });
        }
        records.sort_by_key(|record| Reverse(record.written_at()));
        let with_keys = records.into_iter().filter_map(|record| {
            let mut changes = self.key_changes(rule, &record.name).into_iter();
            Some((
                changes.find(|keys| [keys.former, keys.current].contains(&record.client.key()))?,
                record,
            ))
        });
        with_keys.collect()
    }

    /// Returns the keys of each client that `name` can stand for, if they differ.
    fn key_changes(&self, rule: &Rule, name: &str) -> Vec<KeyChange> {
        let config = self.config.load();
        let hasher = IdentityHasher::new(config.identity_key());
        if matches!(&rule.count_by, CountBy::Header(header) if header == "host") {
            let hosts = [name, &normalize_host(name)];
            let [former, current] = hosts.map(|host| hasher.hash(&Identity::Header(host.as_bytes())));
            return Vec::from_iter((former != current).then_some(KeyChange { former, current }));
        }
        if !self.counts_accounts(rule) {
            return Vec::new();
        }
        let [former, current] = [Folding::Text, Folding::Account].map(|folding| {
            let mut keys = Vec::new();
            for order in [PartOrder::Sorted, PartOrder::Configured] {
                for_each_folded_identity(&config, rule, name, (order, folding), |it| {
                    keys.push(hasher.hash(it));
                });
            }
            keys
        });
        let pairs = former
            .into_iter()
            .zip(current)
            .filter(|(former, current)| former != current);
        pairs
            .map(|(former, current)| KeyChange { former, current })
            .collect()
    }

    fn counts_accounts(&self, rule: &Rule) -> bool {
        rule.count_by
            .key_parts()
            .iter()
            .any(|part| matches!(part, KeyPart::Body(_)))
            && folding_of(&self.config.load(), rule) == Folding::Account
    }
}
