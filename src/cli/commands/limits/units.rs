//! Formats hits in the unit of their rule.

use weir_admin::views::UnitsView;
use weir_client::admin::AdminClient;
use weir_core::MicroDollars;

/// The rules and tiers that count money.
#[derive(Default)]
pub(crate) struct RuleUnits(pub(super) Vec<String>);

impl RuleUnits {
    /// Fetches the units from `node`. Older versions report none.
    pub(crate) async fn fetch(node: &mut AdminClient) -> anyhow::Result<Self> {
        let view: Option<UnitsView> = node.get_if_supported("/v1/units").await?;
        Ok(Self(view.map(|view| view.money_rules).unwrap_or_default()))
    }

    pub(super) fn counts_money(&self, rule: &str) -> bool {
        self.0.iter().any(|name| name == rule)
    }

    /// Formats `number` in the unit of the limit that `rule` and `period` identify. Concurrency limits, queues and bans always
    /// count requests.
    pub(crate) fn format_number(&self, rule: &str, period: &str, number: u64) -> String {
        match self.counts_money(rule) && !matches!(period, "concurrent" | "queue" | "ban") {
            true => MicroDollars(number).to_string(),
            false => number.to_string(),
        }
    }

    /// Formats `limits` in the unit of `rule`, and joins them.
    pub(super) fn format_limits(&self, rule: &str, limits: &[String]) -> String {
        let in_unit = |text: &String| match text.parse() {
            Ok(limit) if self.counts_money(rule) => MicroDollars::format_limit_in_dollars(limit),
            _ => text.clone(),
        };
        limits.iter().map(in_unit).collect::<Vec<_>>().join(", ")
    }
}
