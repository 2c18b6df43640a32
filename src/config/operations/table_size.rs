//! Fits the counter table to the memory budget. Does no I/O.

use crate::Config;
use crate::sections::limiter::limits::TRACKED_KEYS_MAX;

/// The minimum memory per counter in a full table, in bytes. It is the size measured in a three-node cluster, plus the memory
/// for the counts of evicted keys.
const COUNTER_BYTES_MIN: u64 = 300;
/// Above this percentage of the budget, a node is under memory pressure.
const MEMORY_PRESSURE_PERCENT: u64 = 70;
/// The bytes of memory budget per counter, which determine the default table size. In a three-node cluster, a full table then
/// uses less than half of the budget. If ten nodes count every key, it still stays below [`MEMORY_PRESSURE_PERCENT`].
const BUDGET_BYTES_PER_COUNTER: u64 = 1_024;
/// The smallest valid `limits.max_keys`.
const TABLE_SIZE_MIN: u32 = 1_024;

impl Config {
    /// Returns the size of the counter table under a memory budget of `budget_bytes`.
    #[doc(hidden)]
    #[must_use]
    pub fn table_size(&self, budget_bytes: u64) -> u32 {
        // An embedding program may have set the field directly.
        if !self.table_size_origin.is_explicit && self.limits.max_keys == TRACKED_KEYS_MAX.default() {
            self.limits.max_keys.min(recommended_table_size(budget_bytes))
        } else {
            self.limits.max_keys
        }
    }

    /// Returns a recommended size if a full table of `limits.max_keys` counters does not fit in `budget_bytes`.
    #[doc(hidden)]
    #[must_use]
    pub fn recommended_size_if_oversized(&self, budget_bytes: u64) -> Option<u32> {
        let table_bytes = u64::from(self.table_size(budget_bytes)) * COUNTER_BYTES_MIN;
        (table_bytes > budget_bytes / 100 * MEMORY_PRESSURE_PERCENT)
            .then(|| recommended_table_size(budget_bytes))
    }
}

fn recommended_table_size(budget_bytes: u64) -> u32 {
    let counters = u32::try_from(budget_bytes / BUDGET_BYTES_PER_COUNTER);
    counters.unwrap_or(u32::MAX).max(TABLE_SIZE_MIN)
}

#[cfg(test)]
mod tests {
    use crate::Config;
    use crate::load::layer::Layer;

    fn config_yaml_with(settings: &str) -> String {
        format!("node_id: a\nroutes: [{{name: all, respond: {{status: 200}}}}]\n{settings}")
    }

    #[test]
    fn the_default_follows_the_budget_up_to_a_million() {
        let config = Config::from_yaml("w.yaml", &config_yaml_with("")).unwrap();
        for (budget, size) in [
            (0, 1_024),
            (54 << 20, 55_296),
            (1 << 30, 1_000_000),
            (u64::MAX, 1_000_000),
        ] {
            assert_eq!(config.table_size(budget), size);
        }
        assert_eq!(config.recommended_size_if_oversized(16 << 20), None);
    }

    #[test]
    fn an_explicit_size_is_kept_and_causes_a_warning_if_it_does_not_fit() {
        for (max_keys, warnings) in [(140_000, 0), (140_001, 1), (1_000_000, 1)] {
            let text = config_yaml_with(&format!(
                "limits: {{max_keys: {max_keys}}}\nproxy: {{memory_bytes_max: 60000000}}"
            ));
            let config = Config::from_yaml("w.yaml", &text).unwrap();
            assert_eq!(config.table_size(60_000_000), max_keys);
            let found = config.warnings(&Layer::from_yaml("w.yaml", &text).unwrap());
            assert_eq!(
                found
                    .iter()
                    .filter(|found| found.key == "limits.max_keys")
                    .count(),
                warnings
            );
        }
    }
}
