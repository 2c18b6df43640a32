//! Which requests a rule applies to: `route`, `upstream`.

use crate::diagnostics::error::Report;
use crate::maxima;
use crate::schema::section_reader::Section;
use crate::sections::names::Names;
use crate::text::scalars::plain_name;
use weir_rules::RuleScope;

/// Reads the keys.
pub(crate) fn read(section: &mut Section<'_>, names: &mut Names, report: &Report) -> RuleScope {
    let routes = section.values_up_to("route", maxima::ROUTES, plain_name);
    let upstream = section.value("upstream", plain_name);
    if let (Some(_), Some(upstream)) = (&routes, &upstream) {
        let problem = "`route` and `upstream` are mutually exclusive";
        report.wrong(&upstream.at, problem, "remove one of them");
    }
    section.reject_empty_list("route", "add a route name, or remove the key");
    let routes = routes.map(|list| list.value);
    names.routes_wanted.extend(routes.iter().flatten().cloned());
    names.upstreams_wanted.extend(upstream.clone());
    match (routes, upstream) {
        (Some(routes), _) => RuleScope::Routes(routes.into_iter().map(|found| found.value).collect()),
        (None, Some(upstream)) => RuleScope::Upstream(upstream.value),
        (None, None) => RuleScope::Everything,
    }
}
