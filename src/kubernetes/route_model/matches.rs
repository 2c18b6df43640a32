//! The request matches of a rule, normalized so that equivalent matches are equal.

use std::collections::BTreeMap;

use weir_config::document::Item;
use weir_config::request::path::{EscapedSlashes, normalize};
use weir_config::{Origin, Pattern, required_prefix};

use crate::document::{put_unless_empty, section_of};
use crate::resources::spec::route::{GrpcMatch, HeaderOrQueryParam, HttpMatch};
use crate::resources::{Problem, is_alphanumeric_or, unsupported};

/// A set of conditions that a request must all meet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Match {
    pub(crate) path: Path,
    pub(crate) method: Option<String>,
    /// The header conditions, by lowercase name.
    pub(crate) headers: BTreeMap<String, ValueMatch>,
    pub(crate) query: BTreeMap<String, ValueMatch>,
    /// Whether only plain HTTP requests match.
    pub(crate) is_plain_http: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Path {
    Exact(String),
    /// Matches a prefix of whole path segments.
    Prefix(String),
    /// Matches a string prefix, regardless of segment boundaries.
    StartsWith(String),
    Regex(String),
}

impl Path {
    /// Returns an expression with `flags` for all paths that start like `path`, up to its first character with several spellings.
    pub(super) fn sharing_start_of(path: &str, flags: &str) -> Self {
        /// Keeps the expression small.
        const START_BYTES_MAX: usize = 64;
        let is_plain = |c: &char| c.is_ascii_alphanumeric() || "/-._~".contains(*c);
        let start: String = path.chars().take(START_BYTES_MAX).take_while(is_plain).collect();
        Self::Regex(format!("{flags}{}.*", start.replace('.', r"\.")))
    }

    /// Whether this is the exact path of an ACME HTTP-01 challenge, which must be served over plain HTTP (RFC 8555 §8.3).
    pub(crate) fn is_acme_challenge(&self) -> bool {
        let is_token = |token: &str| !token.is_empty() && is_alphanumeric_or(token, "-_");
        matches!(self, Self::Exact(path) if path.strip_prefix("/.well-known/acme-challenge/").is_some_and(is_token))
    }
}

/// A condition on the value of a header or query parameter.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum ValueMatch {
    Exact(String),
    Regex(String),
}

/// Omits the value, which may be a credential.
impl std::fmt::Debug for ValueMatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Exact(_) => "Exact",
            Self::Regex(_) => "Regex",
        })
    }
}

impl Default for Match {
    /// Returns a match for every request.
    fn default() -> Self {
        Self {
            path: Path::Prefix("/".to_owned()),
            method: None,
            headers: BTreeMap::new(),
            query: BTreeMap::new(),
            is_plain_http: false,
        }
    }
}

impl From<Path> for Match {
    fn from(path: Path) -> Self {
        Self {
            path,
            ..Self::default()
        }
    }
}

impl Match {
    /// Converts an HTTP match. An unsupported condition is added to `problems`, and replaced with a wider one.
    pub(crate) fn from_http(spec: &HttpMatch, problems: &mut Vec<Problem>) -> Self {
        let value = spec.path.value.as_deref().unwrap_or("/");
        let path = match spec.path.r#type.as_deref().unwrap_or("PathPrefix") {
            "Exact" => normalize_path(value).map(Path::Exact),
            "PathPrefix" => normalize_path(trim_trailing_slash(value)).map(Path::Prefix),
            "RegularExpression" => Ok(Path::Regex(value.to_owned())),
            other => Err(unknown_match_type("path", other)),
        };
        Self {
            path: path.unwrap_or_else(|problem| {
                problems.push(problem);
                Path::sharing_start_of(value, "")
            }),
            method: spec.method.clone(),
            headers: value_matches(&spec.headers, str::to_ascii_lowercase, problems),
            query: value_matches(&spec.query_params, str::to_owned, problems),
            is_plain_http: false,
        }
    }

    /// Like [`Self::from_http`], for a gRPC match. gRPC calls are requests for `/SERVICE/METHOD`.
    pub(crate) fn from_grpc(spec: &GrpcMatch, problems: &mut Vec<Problem>) -> Self {
        let (service, method) = (&*spec.method.service, &*spec.method.method);
        let or_any = |text: &str| match text {
            "" => "[^/]+".to_owned(),
            text => format!("(?:{text})"),
        };
        let path = match (spec.method.r#type.as_deref().unwrap_or("Exact"), service, method) {
            (_, "", "") => Ok(Path::Prefix("/".to_owned())),
            ("Exact", service, "") => normalize_path(&format!("/{service}")).map(Path::Prefix),
            ("Exact", "", method) => Ok(Path::Regex(format!("/[^/]+/{method}"))),
            ("Exact", service, method) => normalize_path(&format!("/{service}/{method}")).map(Path::Exact),
            ("RegularExpression", service, method) => {
                let pattern = format!("/{}/{}", or_any(service), or_any(method));
                let compiled = Pattern::try_new(&pattern);
                let problem = |error| unsupported(format!("invalid regular expression: {error}"));
                compiled.map(|_| Path::Regex(pattern)).map_err(problem)
            }
            (other, ..) => Err(unknown_match_type("method", other)),
        };
        Self {
            path: path.unwrap_or_else(|problem| {
                problems.push(problem);
                Path::sharing_start_of(&format!("/{}", required_prefix(service)), "")
            }),
            headers: value_matches(&spec.headers, str::to_ascii_lowercase, problems),
            ..Self::default()
        }
    }

    /// Returns the regular expressions in the path, header and query conditions.
    pub(crate) fn regex_patterns(&self) -> impl Iterator<Item = &str> {
        let conditions = self.headers.values().chain(self.query.values());
        let values = conditions.filter_map(|one| match one {
            ValueMatch::Regex(pattern) => Some(&**pattern),
            ValueMatch::Exact(_) => None,
        });
        values.chain(match &self.path {
            Path::Regex(pattern) => Some(&**pattern),
            _ => None,
        })
    }

    /// Returns a copy that matches only plain HTTP requests.
    pub(crate) fn for_plain_http(&self) -> Self {
        Self {
            is_plain_http: true,
            ..self.clone()
        }
    }

    /// Whether the match has a condition on the method, a header or a query parameter.
    pub(crate) fn has_non_path_conditions(&self) -> bool {
        self.method.is_some() || !self.headers.is_empty() || !self.query.is_empty()
    }

    /// Converts the match to an element of a route's `matches`.
    pub(crate) fn to_item(&self, origin: &Origin, priority: u16) -> Item {
        let mut item = Item::section(origin);
        match &self.path {
            Path::Exact(path) => item.set("path", path),
            Path::Prefix(path) => item.set("path_prefix", path),
            Path::StartsWith(path) => item.set("path_starts_with", path),
            Path::Regex(pattern) => item.set("path_regex", pattern),
        }
        if let Some(method) = &self.method {
            item.set("methods", method);
        }
        for (key, conditions) in [("headers", &self.headers), ("query", &self.query)] {
            let mut section = Item::section(origin);
            for (name, value) in conditions {
                section.put(name, value.to_item(origin));
            }
            put_unless_empty(&mut item, key, section);
        }
        if self.is_plain_http {
            item.set("scheme", "http");
        }
        if priority > 0 {
            item.set("priority", priority);
        }
        item
    }
}

impl ValueMatch {
    /// Returns a condition that every value meets.
    pub(crate) fn any() -> Self {
        Self::Regex("(?s).*".to_owned())
    }

    fn to_item(&self, origin: &Origin) -> Item {
        match self {
            Self::Exact(text) => Item::text(origin, text),
            Self::Regex(pattern) => section_of(origin, &[("regex", pattern)]),
        }
    }
}

/// Converts header or query matches to conditions by name. If a name repeats, the first match is used.
fn value_matches(
    values: &[HeaderOrQueryParam],
    name: impl Fn(&str) -> String,
    problems: &mut Vec<Problem>,
) -> BTreeMap<String, ValueMatch> {
    let mut conditions = BTreeMap::new();
    for one in values {
        let value = match one.r#type.as_deref().unwrap_or("Exact") {
            "Exact" => ValueMatch::Exact(one.value.clone()),
            "RegularExpression" => ValueMatch::Regex(one.value.clone()),
            other => {
                problems.push(unknown_match_type("header or query parameter", other));
                ValueMatch::any()
            }
        };
        conditions.entry(name(&one.name)).or_insert(value);
    }
    conditions
}

/// Normalizes `path` in the same way as request paths.
pub(crate) fn normalize_path(path: &str) -> Result<String, Problem> {
    let result = normalize(path, EscapedSlashes::Refuse);
    result.map(String::from).map_err(|error| {
        let reason = error.message();
        unsupported(format!("invalid path `{path}`: {reason}"))
    })
}

/// Removes the insignificant trailing slash from a path prefix other than `/`.
pub(crate) fn trim_trailing_slash(prefix: &str) -> &str {
    match prefix.strip_suffix('/') {
        Some(shorter) if !shorter.is_empty() => shorter,
        _ => prefix,
    }
}

fn unknown_match_type(subject: &str, match_type: &str) -> Problem {
    unsupported(format!("{subject} match type `{match_type}` is not supported"))
}
