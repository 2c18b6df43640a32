//! The key `matches` of rules and plans.

use crate::diagnostics::error::ErrorCollector;
use crate::maxima::{LARGE_REGEXES_MAX, REGEXES_MAX};
use crate::model::routes::route::{RouteMatch, RoutingConfig};
use crate::schema::section_reader::Section;
use crate::sections::names::NameRegistry;
use crate::sections::routes::conflicts::match_regexes;
use crate::sections::routes::reader::read_rule_matches;

/// Reads `matches`. All rules together can have as many regular expressions as all routes.
pub(super) fn read(
    section: &mut Section<'_>,
    names: &mut NameRegistry,
    routing: RoutingConfig,
    report: &ErrorCollector,
) -> Vec<RouteMatch> {
    let matches = read_rule_matches(section, routing, report);
    let exceeds_maximum = match_regexes(&matches).into_iter().any(|pattern| {
        if names.rule_regexes.contains(pattern.as_str()) {
            return false;
        }
        let large = names.large_rule_regexes + usize::from(pattern.is_large());
        if names.rule_regexes.len() == REGEXES_MAX || large > LARGE_REGEXES_MAX {
            return true;
        }
        names.rule_regexes.insert(pattern.as_str().to_owned());
        names.large_rule_regexes = large;
        false
    });
    if exceeds_maximum {
        let remedy = format!("the maximum is {REGEXES_MAX}, of which {LARGE_REGEXES_MAX} can be large");
        section.reject("matches", "the rules have too many regular expressions", remedy);
    }
    matches
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{KeyPath, Layer};

    #[test]
    fn only_a_new_regular_expression_beyond_the_maximum_is_rejected() {
        let mut names = NameRegistry::default();
        names
            .rule_regexes
            .extend((1..REGEXES_MAX).map(|number| number.to_string()));
        for (regex, is_valid) in [("/a", true), ("/b", false), ("/a", true)] {
            let layer = Layer::from_yaml("rule", &format!("matches: [{{path_regex: {regex}}}]")).unwrap();
            let report = ErrorCollector::default();
            let mut section = Section::open(&layer.root, KeyPath::default(), &report);
            read(&mut section, &mut names, RoutingConfig::default(), &report);
            assert_eq!(report.into_errors().is_none(), is_valid, "{regex}");
        }
    }
}
