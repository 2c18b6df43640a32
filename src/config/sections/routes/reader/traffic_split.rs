//! Reads weighted upstreams and mirrors.

use super::{RouteReader, check_count};
use crate::model::routes::route::{Forward, Mirror, RouteAction, SplitAction, WeightedAction};
use crate::schema::section_reader::{ListItem, Section, Spanned};
use crate::sections::routes::settings as keys;
use crate::sections::routes::values::parse_error_status;
use crate::sections::syntax::parse_upstream_name;

/// The maximum number of upstreams in a traffic split, four times the limit of Gateway API. Each request scans all of them.
pub(super) const SPLIT_UPSTREAMS_MAX: usize = 64;
/// The maximum number of mirrors per route, which is the limit of Gateway API.
const MIRRORS_MAX: usize = 16;

impl RouteReader<'_> {
    /// Reads the traffic split under the key `upstreams`, if present. Each entry uses the settings in `forward`, and its name
    /// is added to `upstreams`.
    pub(super) fn read_traffic_split(
        self,
        section: &mut Section<'_>,
        forward: &Forward,
        upstreams: &mut Vec<Spanned<String>>,
    ) -> Option<RouteAction> {
        let elements = section.values_or_sections("upstreams", parse_upstream_name)?;
        let at = section.locate("upstreams");
        check_count(self.report, &at, elements.len(), SPLIT_UPSTREAMS_MAX, "upstreams");
        let elements = elements.into_iter().take(SPLIT_UPSTREAMS_MAX);
        let mut parts: Vec<_> = elements
            .filter_map(|element| self.read_split_entry(element, forward, upstreams))
            .collect();
        Some(match parts.pop() {
            // A single upstream receives all traffic, so no split is needed.
            Some(WeightedAction {
                weight: 1..,
                action: SplitAction::Forward(forward),
            }) if parts.is_empty() => RouteAction::Forward(forward),
            last => {
                parts.extend(last);
                RouteAction::Split(parts)
            }
        })
    }

    fn read_split_entry(
        self,
        element: ListItem<'_, String>,
        forward: &Forward,
        upstreams: &mut Vec<Spanned<String>>,
    ) -> Option<WeightedAction> {
        let to = |name: &Spanned<String>| Forward {
            upstream: name.value.clone(),
            ..forward.clone()
        };
        let mut section = match element {
            ListItem::Value(name) => {
                let action = SplitAction::Forward(to(&name));
                upstreams.push(name);
                return Some(WeightedAction { weight: 1, action });
            }
            ListItem::Section(section) => section,
        };
        let name = section.value("name", parse_upstream_name);
        let weight = section.read(&keys::SPLIT_WEIGHT);
        let status = section.value("status", parse_error_status);
        let headers = self.read_header_changes(&mut section, "request_headers");
        self.check_mutually_exclusive_keys(&section, &["name", "status"], "an `upstreams` entry");
        if !section.has("status") {
            section.require("name", "set it to the name of an upstream, or set `status`");
        } else if section.has("request_headers") {
            let problem = "cannot be combined with `status`, which forwards nothing";
            section.reject("request_headers", problem, "remove it");
        }
        section.finish();
        upstreams.extend(name.clone());
        let action = match (name, status) {
            (Some(name), _) => SplitAction::Forward(Forward {
                own_headers: headers.unwrap_or_default(),
                ..to(&name)
            }),
            (None, status) => SplitAction::Refuse(status?.value),
        };
        Some(WeightedAction { weight, action })
    }

    /// Reads the upstreams that receive copies of requests, and adds their names to `upstreams`.
    pub(super) fn read_mirrors(
        self,
        section: &mut Section<'_>,
        upstreams: &mut Vec<Spanned<String>>,
    ) -> Vec<Mirror> {
        let elements = section.values_or_sections("mirror", parse_upstream_name);
        let elements = elements.unwrap_or_default();
        let at = section.locate("mirror");
        check_count(self.report, &at, elements.len(), MIRRORS_MAX, "mirrors");
        let mirror = |element| {
            let (upstream, share_permille) = match element {
                ListItem::Value(name) => (name, 1000),
                ListItem::Section(mut section) => {
                    section.require("upstream", "set it to the name of an upstream");
                    let upstream = section.value("upstream", parse_upstream_name);
                    let share = section.read(&keys::MIRROR_FRACTION);
                    section.finish();
                    (upstream?, share)
                }
            };
            upstreams.push(upstream.clone());
            Some(Mirror {
                upstream: upstream.value,
                share_permille,
            })
        };
        let elements = elements.into_iter().take(MIRRORS_MAX);
        elements.filter_map(mirror).collect()
    }
}
