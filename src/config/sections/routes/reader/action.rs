//! Reads the action of a route: forward, redirect or respond.

use http::{HeaderValue, StatusCode};

use super::traffic_split::SPLIT_UPSTREAMS_MAX;
use super::{RouteDefaults, RouteReader, check_count};
use crate::diagnostics::error::Location;
use crate::model::routes::changes::HeaderChanges;
use crate::model::routes::llm::LlmConfig;
use crate::model::routes::pattern::{Pattern, Replacement};
use crate::model::routes::route::{
    FixedResponse, Forward, PathChange, PathMatch, Redirect, RouteAction, RouteMatch, UpstreamHost,
};
use crate::schema::section_reader::{Section, Spanned};
use crate::sections::routes::settings as keys;
use crate::sections::routes::values::{
    exact_path_parser, parse_header_value, parse_redirect_host, parse_redirect_status, parse_regex,
    parse_response_body, parse_scheme, parse_status, parse_upstream_host, path_prefix_parser,
};
use crate::sections::syntax::parse_upstream_name;
use crate::text::scalars::fail;

/// The keys that are valid only on a route that forwards to an upstream.
const FORWARDING_KEYS: [&str; 10] = [
    "strip_prefix",
    "forwarded_prefix",
    "rewrite",
    "preserve_host",
    "request_headers",
    "request_query",
    "response_timeout",
    "idle_timeout",
    "total_timeout",
    "mirror",
];
/// The keys of the mutually exclusive actions.
const ACTION_KEYS: [&str; 4] = ["upstream", "upstreams", "redirect", "respond"];

impl RouteReader<'_> {
    pub(super) fn read_action(
        self,
        section: &mut Section<'_>,
        matches: &[RouteMatch],
        (all, llm): (&RouteDefaults, Option<&LlmConfig>),
        upstreams: &mut Vec<Spanned<String>>,
    ) -> Option<RouteAction> {
        self.check_mutually_exclusive_keys(section, &ACTION_KEYS, "a route");
        let llm = llm.filter(|llm| !llm.upstreams_by_model.is_empty());
        if llm.is_none() && !ACTION_KEYS.iter().any(|action| section.has(action)) {
            let remedy = "set `upstream`, `upstreams`, `redirect` or `respond`";
            section.require("upstream", remedy);
        }
        // Read every action, whichever the route has, so that all their keys are marked as known.
        let upstream = section.value("upstream", parse_upstream_name);
        upstreams.extend(upstream.clone());
        let mirrors = self.read_mirrors(section, upstreams);
        let forward = Forward {
            mirrors,
            ..self.read_forward(section, matches, all)
        };
        let parts = self.read_traffic_split(section, &forward, upstreams);
        let redirect = self.read_redirect(section, matches);
        let respond = self.read_fixed_response(section);
        if section.has("redirect") || section.has("respond") {
            for key in FORWARDING_KEYS.iter().filter(|key| section.has(key)) {
                let problem = "only valid on routes that forward to an upstream";
                section.reject(key, problem, "remove it");
            }
        }
        if section.has("redirect") {
            return redirect.map(RouteAction::Redirect);
        }
        if section.has("respond") {
            return respond.map(RouteAction::Respond);
        }
        let only = |upstream| {
            RouteAction::Forward(Forward {
                upstream,
                ..forward.clone()
            })
        };
        let action = parts.or_else(|| Some(only(upstream?.value)));
        let Some(llm) = llm else {
            return action;
        };
        let action = llm.add_upstreams(action, &forward)?;
        let (at, count) = (section.locate("llm"), action.forwards().count());
        check_count(self.report, &at, count, SPLIT_UPSTREAMS_MAX, "upstreams");
        Some(action)
    }

    /// Reads the forwarding settings, except for the upstream name and the mirrors.
    fn read_forward(self, section: &mut Section<'_>, matches: &[RouteMatch], all: &RouteDefaults) -> Forward {
        let strip = section.read_optional_spanned(&keys::STRIP_PREFIX);
        let strip = strip.filter(|found| found.value);
        let preserve = section.read_optional_spanned(&keys::PRESERVE_HOST);
        let headers = self.read_header_changes(section, "request_headers");
        let query = self.query_changes(section, "request_query");
        let mut rewrite = section.section("rewrite");
        let mut path = self.read_path_change(&mut rewrite, matches);
        let host = rewrite.value("host", parse_upstream_host);
        if section.is_section("rewrite") && rewrite.keys().is_empty() {
            let remedy = "set `prefix`, `path`, `regex` or `host`";
            self.report.error(&rewrite.at, "empty rewrite", remedy);
        }
        rewrite.finish();
        if let Some(strip) = strip {
            if path.is_some() {
                let problem = "`strip_prefix` and `rewrite` both change the path";
                self.report.error(&strip.at, problem, "remove one of them");
            }
            self.require_prefix_match(&strip.at, matches);
            path = Some(PathChange::Prefix(String::new()));
        }
        let forwarded_prefix = section.read(&keys::SEND_FORWARDED_PREFIX);
        if forwarded_prefix && !path.as_ref().is_some_and(PathChange::removes_prefix) {
            let remedy = "set `strip_prefix`, `rewrite.prefix`, or `rewrite.regex` with a group named `rest`";
            let problem = "`forwarded_prefix` is set, but the route removes no prefix";
            self.report.error(&section.at, problem, remedy);
        }
        if let (Some(preserve), Some(_)) = (&preserve, &host) {
            let problem = "`preserve_host` and `rewrite.host` are mutually exclusive";
            self.report.error(&preserve.at, problem, "remove one of them");
        }
        let host = match (host, preserve) {
            (Some(host), _) => UpstreamHost::Fixed(host.value),
            (None, Some(Spanned { value: false, .. })) => UpstreamHost::Target,
            (None, _) => UpstreamHost::Preserved,
        };
        Forward {
            upstream: String::new(),
            path,
            forwarded_prefix,
            host,
            headers: headers
                .or_else(|| all.request_headers.clone())
                .unwrap_or_default(),
            own_headers: HeaderChanges::default(),
            query: query.or_else(|| all.request_query.clone()).unwrap_or_default(),
            response_timeout: section.read_optional(&keys::RESPONSE_TIMEOUT),
            total_timeout: section.read_optional(&keys::TOTAL_TIMEOUT),
            mirrors: Vec::new(),
        }
    }

    /// Reads a path rewrite: `prefix`, `path`, or `regex` with `replacement`.
    fn read_path_change(self, section: &mut Section<'_>, matches: &[RouteMatch]) -> Option<PathChange> {
        let slashes = self.routing.escaped_slashes;
        let prefix = section.value("prefix", path_prefix_parser(slashes));
        let full = section.value("path", exact_path_parser(slashes));
        let regex = section.value("regex", parse_regex);
        self.check_mutually_exclusive_keys(section, &["prefix", "path", "regex"], "a rewrite");
        let replacement = self.replacement(section, regex.as_ref());
        if let Some(prefix) = prefix {
            self.require_prefix_match(&prefix.at, matches);
            let prefix = prefix.value.trim_end_matches('/').to_owned();
            return Some(PathChange::Prefix(prefix));
        }
        if let Some(full) = full {
            return Some(PathChange::Full(full.value));
        }
        Some(PathChange::Regex(regex?.value, replacement?))
    }

    fn replacement(self, section: &mut Section<'_>, regex: Option<&Spanned<Pattern>>) -> Option<Replacement> {
        if let Some(regex) = regex {
            section.require("replacement", "set the replacement for the `regex` match");
            let read = |text: &str| {
                // The replacement may also start with a capture group. A missing leading slash is then added to the result.
                if !text.starts_with(['/', '$']) || text.contains(['?', '#']) {
                    let problem = "the replacement must start with `/` and must not contain `?` or `#`";
                    return fail(problem, "use a path such as `/v2/$1`");
                }
                Replacement::try_new(text, &regex.value).or_else(|error| fail(error.to_string(), ""))
            };
            return section.optional_value("replacement", read);
        }
        section.allow_key("replacement");
        if section.has("replacement") && !section.has("regex") {
            let problem = "`replacement` requires `regex`";
            section.reject("replacement", problem, "set `regex`, or use `path`");
        }
        None
    }

    /// Reports an error unless all `matches` are prefix matches, because only those have a prefix to replace.
    fn require_prefix_match(self, at: &Location, matches: &[RouteMatch]) {
        let has_prefix = |one: &RouteMatch| matches!(one.path, PathMatch::Prefix(_) | PathMatch::Start(_));
        if !matches.iter().all(has_prefix) {
            let problem = "routes that match by `path` or `path_regex` have no prefix to change";
            let remedy = "match by `path_prefix`, or rewrite with `path` or `regex`";
            self.report.error(at, problem, remedy);
        }
    }

    fn read_redirect(self, section: &mut Section<'_>, matches: &[RouteMatch]) -> Option<Redirect> {
        if !section.has("redirect") {
            section.allow_key("redirect");
            return None;
        }
        let mut section = section.section("redirect");
        let redirect = Redirect {
            status: section.value_or("status", parse_redirect_status, StatusCode::FOUND),
            scheme: section.optional_value("scheme", parse_scheme),
            host: section.optional_value("host", parse_redirect_host),
            port: section.read_optional(&keys::REDIRECT_PORT),
            path: self.read_path_change(&mut section, matches),
        };
        if !section.keys().iter().any(|key| *key != "status") {
            let problem = "the redirect points to the original URL";
            let remedy = "set `scheme`, `host`, `port`, `path`, `prefix` or `regex`";
            self.report.error(&section.at, problem, remedy);
        }
        section.finish();
        Some(redirect)
    }

    fn read_fixed_response(self, section: &mut Section<'_>) -> Option<FixedResponse> {
        if !section.has("respond") {
            section.allow_key("respond");
            return None;
        }
        let mut section = section.section("respond");
        // The module `traffic` reads this key, because `FixedResponse` has no field for it.
        section.allow_key("quota");
        let status = section.value_or("status", parse_status, StatusCode::OK);
        let body = section.value("body", parse_response_body);
        let plain = HeaderValue::from_static("text/plain; charset=utf-8");
        let content_type = section.value_or("content_type", parse_header_value, plain);
        // RFC 9110 §15.3.5, §15.3.6, §15.4.5: these have no content.
        let forbids_body = matches!(status.as_u16(), 204 | 205 | 304);
        if let Some(body) = &body
            && forbids_body
            && !body.value.is_empty()
        {
            let problem = format!("a response with status {} cannot have a body", status.as_u16());
            self.report.error(&body.at, problem, "remove it");
        }
        section.finish();
        Some(FixedResponse {
            status,
            body: body.map_or(String::new(), |found| found.value),
            content_type,
        })
    }
}
