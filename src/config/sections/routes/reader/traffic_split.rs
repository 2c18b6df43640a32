//! Reads weighted upstreams and mirrors.

use super::{Reader, check_count};
use crate::model::routes::route::{Forward, Mirror, PartAction, RouteAction, RoutePart};
use crate::schema::section_reader::{Element, Found, Section};
use crate::sections::routes::settings as keys;
use crate::sections::routes::values::error_status;
use crate::text::scalars::plain_name;

/// Most upstreams that share the requests of a route: four times what Gateway API allows. Each is looked at for each request.
pub(super) const PARTS_MAX: usize = 64;
/// Most upstreams that get copies of them: what Gateway API allows.
const MIRRORS_MAX: usize = 16;

impl Reader<'_> {
    /// What the key `upstreams` says, if it is there; requests go to each as `forward` says. The names come to `upstreams`.
    pub(super) fn parts(
        self,
        section: &mut Section<'_>,
        forward: &Forward,
        upstreams: &mut Vec<Found<String>>,
    ) -> Option<RouteAction> {
        let elements = section.values_or_sections("upstreams", plain_name)?;
        let at = section.at_of("upstreams");
        check_count(self.report, &at, elements.len(), PARTS_MAX, "upstreams");
        let elements = elements.into_iter().take(PARTS_MAX);
        let mut parts: Vec<_> = elements
            .filter_map(|element| self.part(element, forward, upstreams))
            .collect();
        Some(match parts.pop() {
            // It has all to itself.
            Some(RoutePart {
                weight: 1..,
                action: PartAction::Forward(forward),
            }) if parts.is_empty() => RouteAction::Forward(forward),
            last => {
                parts.extend(last);
                RouteAction::Split(parts)
            }
        })
    }

    fn part(
        self,
        element: Element<'_, String>,
        forward: &Forward,
        upstreams: &mut Vec<Found<String>>,
    ) -> Option<RoutePart> {
        let to = |name: &Found<String>| Forward {
            upstream: name.value.clone(),
            ..forward.clone()
        };
        let mut section = match element {
            Element::Value(name) => {
                let action = PartAction::Forward(to(&name));
                upstreams.push(name);
                return Some(RoutePart { weight: 1, action });
            }
            Element::Section(section) => section,
        };
        let name = section.value("name", plain_name);
        let weight = section.read(&keys::PART_WEIGHT);
        let status = section.value("status", error_status);
        let headers = self.header_changes(&mut section, "request_headers");
        self.at_most_one(&section, &["name", "status"], "an `upstreams` entry");
        if !section.has("status") {
            section.require("name", "set it to the name of an upstream, or set `status`");
        } else if section.has("request_headers") {
            let at = section.at_of("request_headers");
            self.report.wrong(
                &at,
                "cannot be combined with `status`, which forwards nothing",
                "remove it",
            );
        }
        section.finish();
        upstreams.extend(name.clone());
        let action = match (name, status) {
            (Some(name), _) => PartAction::Forward(Forward {
                own_headers: headers.unwrap_or_default(),
                ..to(&name)
            }),
            (None, status) => PartAction::Refuse(status?.value),
        };
        Some(RoutePart { weight, action })
    }

    /// Who gets copies of the requests. The names come to `upstreams`.
    pub(super) fn mirrors(
        self,
        section: &mut Section<'_>,
        upstreams: &mut Vec<Found<String>>,
    ) -> Vec<Mirror> {
        let elements = section
            .values_or_sections("mirror", plain_name)
            .unwrap_or_default();
        let at = section.at_of("mirror");
        check_count(self.report, &at, elements.len(), MIRRORS_MAX, "mirrors");
        let mirror = |element| {
            let (upstream, share_permille) = match element {
                Element::Value(name) => (name, 1000),
                Element::Section(mut section) => {
                    section.require("upstream", "set it to the name of an upstream");
                    let upstream = section.value("upstream", plain_name);
                    let share = section.read(&keys::MIRROR_SHARE);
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
        elements
            .into_iter()
            .take(MIRRORS_MAX)
            .filter_map(mirror)
            .collect()
    }
}
