//! `weir limits`: what is limited, by how much, who has used it up, and how to change that while the cluster runs.

mod bans;
mod client_overrides;
mod command;
mod format;
mod lookup;
mod peers;
mod rules;
mod top;
mod units;

use std::fmt::Write as _;
use std::time::Duration;

pub use command::run;
use format::amount;
use format::path_of;
use format::reset_of;
use format::show;
use format::show_change;
use format::used;
use http::Method;
use lookup::of_client;
use rules::after_change;
use rules::after_reset;
use rules::change;
use rules::forecast;
use rules::listing;
use serde::Serialize;

use crate::args::{ClientArgs, LimitsArgs, LimitsCommand};
use crate::output::{complain, print, print_json};
use crate::terminal;
use crate::terminal::{table, text};
use weir_admin::status::lasting;
use weir_admin::views::{
    ClientReport, ClientWindowView, LimitView, LimitsView, OverrideRequest, PreviewView, ResetRequest,
    ResetView, RuleSource, RuleView, WindowsRequest,
};
use weir_client::admin::AdminClient;
use weir_core::limit::{LimitKind, SyncMode, WindowLimit};
use weir_core::text::plain;

pub(crate) use units::Units;

#[cfg(test)]
mod tests {
    use super::*;
    use weir_admin::views::{ChangeView, ResetWindowView};

    fn rule() -> RuleView {
        RuleView {
            name: "per-client".to_owned(),
            by: "ip".to_owned(),
            scope: Some("route api".to_owned()),
            mode: SyncMode::Gossip,
            windows: vec!["10/minute".to_owned(), "50/hour".to_owned()],
            source: RuleSource::Configuration,
            since: Some("2026-01-05T12:00:00Z".to_owned()),
            from: None,
            change: None,
            unaware: Vec::new(),
            shadow: false,
            until: None,
        }
    }

    fn words(text: &str) -> Vec<String> {
        let lines = text
            .lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        lines.collect()
    }

    #[test]
    fn a_listing_says_where_limits_come_from_and_who_does_not_know_them() {
        let mut changed = rule();
        changed.source = RuleSource::Live;
        changed.change = Some(ChangeView {
            version: 3,
            by_node: "a".to_owned(),
            configured: vec!["5/minute".to_owned()],
        });
        changed.from = Some("T".to_owned());
        changed.unaware = vec!["b".to_owned()];
        assert_eq!(
            words(&listing(&[rule(), changed], &Units::default())),
            [
                "RULE BY LIMITS MODE SOURCE",
                "per-client ip, route api 10/minute, 50/hour gossip configuration",
                "per-client ip, route api 10/minute, 50/hour gossip override set on a at 2026-01-05T12:00:00Z; \
                 configured: 5/minute; for windows that start after T; not yet acknowledged by b",
            ]
        );
    }

    #[test]
    fn a_change_says_when_it_holds_and_a_reset_what_is_left() {
        let mut view = rule();
        assert_eq!(
            after_change(&view, &Units::default()),
            "per-client: 10/minute, 50/hour as configured, active\n"
        );
        view.source = RuleSource::Live;
        view.from = Some("2026-01-05T12:00:05Z".to_owned());
        assert_eq!(
            after_change(&view, &Units::default()),
            "per-client: 10/minute, 50/hour, active for windows that start after 2026-01-05T12:00:05Z\n"
        );
        (view.from, view.mode, view.unaware) = (None, SyncMode::Bounded, vec!["b".to_owned()]);
        assert_eq!(
            after_change(&view, &Units::default()),
            "per-client: 10/minute, 50/hour, active once all live nodes acknowledge it; until then, new windows \
             use the lower limit\n"
        );
        let window = ResetWindowView {
            period: "minute".to_owned(),
            window_end: String::new(),
            limit: 10,
            remaining: 10,
        };
        let reset = ResetView {
            rule: "r".to_owned(),
            key: String::new(),
            is_counted: true,
            windows: vec![window],
        };
        assert_eq!(
            after_reset(&reset, &Units::default()),
            "r: reset; 10 of 10/minute remaining\n"
        );
    }

    #[test]
    fn the_name_of_a_rule_is_encoded_in_its_path() {
        assert_eq!(path_of("a b/c%+"), "/v1/limits/a%20b%2Fc%25%2B");
    }
}
