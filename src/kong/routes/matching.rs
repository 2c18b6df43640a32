//! Reads the match conditions of a Kong route, and computes its rank.
//!
//! A public route with an unsupported condition is skipped, so other routes may receive its requests. If the route has a plugin
//! that may deny access, skipping it would bypass that plugin. All requests that could match such a route are rejected instead.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::Regex;
use weir_config::document::InterpolatedString;
use weir_config::{Location, Pattern, required_prefix, sanitize_for_message};

use super::expression;
use super::path_regex::percent_encode_pattern;
use super::priority::{Host, Matcher, Path};
use crate::input::{Diagnostics, LiteralEncoding, Record};

/// The rank bits that put routes with an expression before all others, ordered by their priority.
const EXPRESSION_RANK_BITS: u64 = 0xff << 56;
/// The rank bit that puts regex paths before plain paths, ordered by their priority.
const REGEX_RANK_BIT: u64 = 1 << 51;
const EXACT_HOSTS_RANK_BIT: u64 = 1 << 60;

/// The match conditions of a Kong route.
pub(crate) struct MatchConditions {
    hosts: Vec<Host>,
    paths: Vec<Path>,
    /// The literal prefixes of the regex paths that Weir cannot match. All requests under them are rejected.
    fail_closed_prefixes: Vec<Path>,
    /// Whether the route has a condition that Weir does not support. If so, all requests that meet the supported conditions are
    /// rejected.
    has_unsupported_condition: bool,
    methods: Vec<String>,
    headers: Vec<(String, InterpolatedString)>,
    /// Whether the route lists paths. Otherwise it matches all paths, and Kong ranks it below `/`.
    has_explicit_paths: bool,
    /// The number of kinds of conditions that the route has.
    condition_count: u64,
    regex_priority: u64,
    /// The rank of a route with an expression, which precedes all other routes.
    expression_rank: Option<u64>,
}

/// The paths, hosts and methods of a route, from its lists or from an equivalent expression.
#[derive(Default)]
struct MatchLists {
    paths: Vec<String>,
    hosts: Vec<String>,
    methods: Vec<String>,
}

impl MatchLists {
    /// Converts an expression to lists. Returns `None` if lists cannot express it.
    fn from_expression(text: &str) -> Option<Self> {
        let mut lists = Self::default();
        for any in expression::parse_conjunction(text)? {
            let kind = &any.first()?.field;
            let list = match kind.as_str() {
                "http.path" => &mut lists.paths,
                "http.host" => &mut lists.hosts,
                "http.method" => &mut lists.methods,
                _ => return None,
            };
            // A list cannot require two conditions on the same field.
            if !list.is_empty() {
                return None;
            }
            for comparison in any {
                let value = comparison.value;
                list.push(match (comparison.field.as_str(), comparison.operator.as_str()) {
                    ("http.path", "==") => format!("~{}$", regex::escape(&value)),
                    ("http.path", "^=") | ("http.host" | "http.method", "==") => value,
                    ("http.path", "~") => match value.strip_prefix('^') {
                        Some(pattern) => format!("~{pattern}"),
                        None => format!("~.*{value}"),
                    },
                    ("http.host", "=^") => format!("*{value}"),
                    ("http.host", "^=") => format!("{value}*"),
                    _ => return None,
                });
            }
        }
        Some(lists)
    }
}

impl MatchConditions {
    /// Returns the matches to serve and the matches to reject: one per path, with Kong's rank.
    pub(crate) fn served_and_rejected_matchers(&self) -> (Vec<Matcher>, Vec<Matcher>) {
        let pattern = Path::Regex(String::new());
        let open = self.paths.iter().map(|path| self.build_matcher(path, path));
        // Each rejected prefix replaces an unsupported regex path, so it gets the rank of a regex path.
        let rejected_paths = self.fail_closed_prefixes.iter();
        let closed = rejected_paths.map(|path| self.build_matcher(path, &pattern));
        if self.has_unsupported_condition {
            (Vec::new(), open.chain(closed).collect())
        } else {
            (open.collect(), closed.collect())
        }
    }

    /// Builds the match for `path`, with the rank that the path `ranked_as` would have.
    fn build_matcher(&self, path: &Path, ranked_as: &Path) -> Matcher {
        let is_plain = |host: &Host| matches!(host, Host::Exact(_));
        let hosts =
            u64::from(!self.hosts.is_empty() && self.hosts.iter().all(is_plain)) * EXACT_HOSTS_RANK_BIT;
        let headers = (self.headers.len() as u64).min(255) << 52;
        let path_rank = match ranked_as {
            Path::Regex(_) => REGEX_RANK_BIT | (self.regex_priority & 0xffff_ffff) << 19,
            Path::Prefix(_) if !self.has_explicit_paths => 0,
            Path::Prefix(start) => start.len() as u64 & 0x7_ffff,
        };
        let rank = self.condition_count << 61 | hosts | headers | path_rank;
        Matcher {
            kong_rank: self.expression_rank.unwrap_or(rank),
            hosts: self.hosts.clone(),
            path: path.clone(),
            methods: self.methods.clone(),
            headers: self.headers.clone(),
            is_http_only: false,
        }
    }
}

/// Reads the match conditions of a Kong route.
#[derive(Clone, Copy)]
pub(crate) struct MatchReader<'n> {
    /// Whether a path with special characters is a regular expression even without a leading `~` (Kong before 3.0).
    pub(crate) has_unprefixed_regex_paths: bool,
    /// Whether a plugin may deny access to the route.
    pub(crate) has_access_control: bool,
    pub(crate) diagnostics: &'n Diagnostics,
}

impl MatchReader<'_> {
    /// Reads the conditions. Returns `None` if the route matches no HTTP request, or is skipped because a condition is
    /// unsupported.
    pub(crate) fn read_conditions(self, record: &Record<'_>) -> Option<MatchConditions> {
        let notes = self.diagnostics;
        if record.text("path_handling") == Some("v1") {
            let instead = "paths are joined as in `v0`, the default since Kong 3.0";
            let at = record.location_of("path_handling");
            notes.warn(&at, "`v1` is not supported", instead);
        }
        let protocols = record.texts("protocols");
        let is_http =
            |protocol: &&str| matches!(*protocol, "http" | "https" | "grpc" | "grpcs" | "ws" | "wss");
        if !protocols.is_empty() && !protocols.iter().all(is_http) {
            let problem = format!("unsupported protocols: {}", protocols.join(", "));
            record.warn("protocols", problem, "the route is skipped");
            return None;
        }
        let mut is_closed = false;
        for key in ["sources", "destinations"] {
            if record.is_set(key) {
                self.report_unsupported(record, key, "this match condition is not supported");
                is_closed = true;
            }
        }
        let texts = |key: &'static str| record.texts(key).into_iter().map(str::to_owned).collect();
        let expression = record.text("expression");
        let lists = match expression.map(MatchLists::from_expression) {
            None => MatchLists {
                paths: texts("paths"),
                hosts: texts("hosts"),
                methods: texts("methods"),
            },
            Some(Some(lists)) => lists,
            Some(None) if self.has_access_control => {
                let problem = "the expression is not supported, and the route may be protected by a plugin";
                let remedy = "rewrite it with `paths`, `hosts` and `methods`";
                record.report_error("expression", problem, remedy);
                return None;
            }
            Some(None) => {
                self.report_unsupported(record, "expression", "the expression is not supported");
                return None;
            }
        };
        let has_server_names = record.is_set("snis");
        if has_server_names {
            let problem = "matching by SNI is not supported";
            let instead = "the route matches any server name, use `hosts` to restrict it";
            record.warn("snis", problem, instead);
        }
        let hosts = parse_hosts(&lists.hosts, &record.location_of("hosts"), notes);
        let (paths, closed) =
            self.parse_served_and_rejected_paths(&lists.paths, &record.location_of("paths"));
        let mut methods = lists.methods;
        let has_methods = !methods.is_empty();
        methods.retain(|method| !matches!(method.as_str(), "TRACE" | "CONNECT"));
        if has_methods && methods.is_empty() {
            let problem = "TRACE and CONNECT are not supported";
            record.warn("methods", problem, "the route is skipped");
            return None;
        }
        let headers = record.read_text_map("headers").into_iter();
        let headers: Vec<_> = headers.map(|one| header(one, self.diagnostics)).collect();
        let has_headers = !headers.is_empty();
        let is_known = |(_, pattern): &(String, InterpolatedString)| Pattern::try_new(&pattern.text).is_ok();
        let (mut headers, unknown): (Vec<_>, Vec<_>) = headers.into_iter().partition(is_known);
        for (name, _) in &unknown {
            let shown_name = sanitize_for_message(name);
            let problem = format!("unsupported regular expression for header `{shown_name}`");
            self.report_unsupported(record, "headers", problem);
            is_closed = true;
        }
        headers.sort_by(|a, b| (&a.0, &a.1.text).cmp(&(&b.0, &b.1.text)));
        let has_paths = !lists.paths.is_empty();
        let has_hosts = !hosts.is_empty();
        let kinds = [has_methods, has_hosts, has_headers, has_paths, has_server_names];
        let is_known = (!is_closed || self.has_access_control) && !(paths.is_empty() && closed.is_empty());
        is_known.then(|| MatchConditions {
            hosts,
            paths,
            fail_closed_prefixes: closed,
            has_unsupported_condition: is_closed,
            methods,
            headers,
            has_explicit_paths: has_paths,
            condition_count: kinds.into_iter().map(u64::from).sum(),
            regex_priority: record.parse("regex_priority", "integer").unwrap_or(0),
            expression_rank: expression.map(|_| {
                let priority = record.parse::<u64>("priority", "integer").unwrap_or(0);
                EXPRESSION_RANK_BITS | priority
            }),
        })
    }

    /// Reports an unsupported match condition and its consequence.
    fn report_unsupported(self, record: &Record<'_>, key: &str, problem: impl Into<String>) {
        let instead = if self.has_access_control {
            "the route may be protected by a plugin, so all requests that match its other conditions get \
             503"
        } else {
            "the route is skipped, so its requests match other routes or get 404"
        };
        record.warn(key, problem, instead);
    }

    /// Returns the route's paths (`/` if it lists none), and the path prefixes to reject in place of unsupported regular
    /// expressions.
    fn parse_served_and_rejected_paths(self, written: &[String], at: &Location) -> (Vec<Path>, Vec<Path>) {
        if written.is_empty() {
            return (vec![Path::Prefix("/".to_owned())], Vec::new());
        }
        let is_plain = |b: u8| b.is_ascii_alphanumeric() || b"-._~/%".contains(&b);
        let (mut paths, mut closed) = (Vec::new(), Vec::new());
        for text in written {
            let marked = text.strip_prefix('~');
            let unmarked = Some(text.as_str())
                .filter(|text| self.has_unprefixed_regex_paths && !text.bytes().all(is_plain));
            let Some(pattern) = marked.or(unmarked) else {
                if text.starts_with('/') && text.contains(['?', '<', '[', '{', '\\', '|', '^']) {
                    let problem = format!("invalid path `{}`", sanitize_for_message(text));
                    let pattern = template_to_regex(text);
                    let pattern = sanitize_for_message(&pattern);
                    let remedy = format!("regular expressions must start with `~`: use `~{pattern}`");
                    self.diagnostics.error(at, problem, remedy);
                    continue;
                }
                push_unique(&mut paths, Path::Prefix(text.clone()));
                continue;
            };
            let pattern = &percent_encode_pattern(pattern.trim_start_matches('^'));
            let Err(error) = Pattern::try_new(pattern) else {
                push_unique(&mut paths, Path::Regex(pattern.clone()));
                continue;
            };
            let shown_text = sanitize_for_message(text);
            let problem = format!("unsupported regular expression `{shown_text}`: {error}");
            let instead = if self.has_access_control {
                let beginning = literal_prefix(pattern);
                let instead = format!(
                    "the route may be protected by a plugin, so all paths that start with `{}` get 503",
                    sanitize_for_message(&beginning)
                );
                push_unique(&mut closed, Path::Prefix(beginning));
                instead
            } else {
                "the route does not match this path".to_owned()
            };
            self.diagnostics.warn(at, problem, instead);
        }
        (paths, closed)
    }
}

/// Converts an OpenAPI-style `path` to a regular expression in which each `{NAME}` matches one segment.
fn template_to_regex(path: &str) -> Cow<'_, str> {
    static PATH_PARAMETER_PATTERN: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\{([A-Za-z_][A-Za-z0-9_]*)\}").expect("a valid pattern"));
    PATH_PARAMETER_PATTERN.replace_all(path, "(?<$1>[^/]+)")
}

/// Appends `value` unless `values` has it.
fn push_unique<T: PartialEq>(values: &mut Vec<T>, value: T) {
    if !values.contains(&value) {
        values.push(value);
    }
}

/// Returns a prefix of all paths that `pattern` matches.
fn literal_prefix(pattern: &str) -> String {
    let plain = required_prefix(pattern);
    // The prefix must not end inside a percent-encoded character or in a dot segment.
    let whole = plain.split('%').next().unwrap_or_default().trim_end_matches('.');
    let is_rooted = whole.starts_with('/');
    if is_rooted { whole } else { "/" }.to_owned()
}

fn parse_hosts(written: &[String], at: &Location, notes: &Diagnostics) -> Vec<Host> {
    let read = |text: &String| {
        let text = text.to_ascii_lowercase();
        let is_at_an_end = !text.trim_start_matches('*').trim_end_matches('*').contains('*');
        if !is_at_an_end {
            let shown_text = sanitize_for_message(&text);
            let problem = format!("host `{shown_text}` has a wildcard in the middle");
            let remedy = "put the wildcard at the start or end, as Kong requires";
            notes.error(at, problem, remedy);
        }
        let (host, port) = match text.split_once(':') {
            Some((host, port)) => (host.to_owned(), Some(port)),
            None => (text.clone(), None),
        };
        if let Some(port) = port {
            let shown_port = sanitize_for_message(port);
            let problem = format!("matching by port ({shown_port}) is not supported");
            notes.warn(at, problem, "the route matches the host on any port");
        }
        if let Some(end) = host.strip_prefix('*') {
            Host::Suffix(end.to_owned())
        } else if let Some(start) = host.strip_suffix('*') {
            Host::Prefix(start.to_owned())
        } else {
            Host::Exact(host)
        }
    };
    if written.iter().any(|host| host == "*") {
        return Vec::new();
    }
    let mut hosts: Vec<Host> = Vec::new();
    for host in written.iter().map(read) {
        push_unique(&mut hosts, host);
    }
    hosts
}

/// Returns a header's name and the pattern that one of its values must match. Kong compares case-insensitively.
fn header((name, values): (&str, Vec<&str>), notes: &Diagnostics) -> (String, InterpolatedString) {
    let mut pattern = InterpolatedString::literal("(?i)");
    for (index, value) in values.into_iter().enumerate() {
        let (before, value, encoding, after) = match value.strip_prefix("~*") {
            Some(pattern) => (".*(?:", pattern, LiteralEncoding::Plain, ").*"),
            None => ("", value, LiteralEncoding::Regex, ""),
        };
        pattern.text.extend([if index == 0 { "" } else { "|" }, before]);
        pattern = pattern.concat(notes.substitutions.secret(value, encoding));
        pattern.text.push_str(after);
    }
    (name.to_ascii_lowercase(), pattern)
}
