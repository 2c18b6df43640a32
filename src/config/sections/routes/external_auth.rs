//! The key `external_auth`: an HTTP service that decides whether a request may pass.

use http::Method;
use http::uri::PathAndQuery;

use super::policy_settings::EXTERNAL_AUTH_TIMEOUT;
use super::values::{parse_method, parse_mutable_header_name};
use crate::model::routes::external_auth::ExternalAuth;
use crate::schema::section_reader::{Section, Spanned};
use crate::text::scalars::{BadValue, fail, parse_name};

/// The placeholders of [`ExternalAuth::sign_in`].
const SIGN_IN_PLACEHOLDERS: [&str; 4] = ["{method}", "{scheme}", "{host}", "{uri}"];

/// The maximum length of a URL. Browsers and proxies accept at least this many bytes.
const URL_BYTES_MAX: usize = 2048;

impl ExternalAuth {
    /// Reads the section `external_auth`, and adds its upstream to the references in `upstreams`.
    pub(crate) fn read(section: &mut Section<'_>, upstreams: &mut Vec<Spanned<String>>) -> Option<Self> {
        section.require("upstream", "name the upstream of the authentication service");
        let upstream = section.value("upstream", parse_name);
        upstreams.extend(upstream.clone());
        section.reject_null(&["copy_headers"]);
        let copy_headers = section.list_of("copy_headers", parse_mutable_header_name);
        Some(Self {
            path: section.value_or("path", parse_path, PathAndQuery::from_static("/")),
            method: section.value_or("method", parse_method, Method::GET),
            timeout: section.read(&EXTERNAL_AUTH_TIMEOUT),
            copy_headers,
            sign_in: section.optional_value("sign_in", parse_sign_in_url),
            upstream: upstream?.value,
        })
    }
}

fn is_valid_url_text(text: &str) -> bool {
    text.len() <= URL_BYTES_MAX && text.bytes().all(|byte| byte.is_ascii_graphic())
}

pub(crate) fn parse_path(text: &str) -> Result<PathAndQuery, BadValue> {
    match text.parse() {
        Ok(path) if text.starts_with('/') && !text.contains('#') && is_valid_url_text(text) => Ok(path),
        _ => fail("invalid path", "use a path such as `/oauth2/auth`"),
    }
}

pub(crate) fn parse_sign_in_url(text: &str) -> Result<String, BadValue> {
    let rest = SIGN_IN_PLACEHOLDERS
        .iter()
        .fold(text.to_owned(), |rest, placeholder| rest.replace(placeholder, ""));
    let url_starts = ["/", "http://", "https://", "{scheme}://"];
    let is_url = url_starts.iter().any(|start| text.starts_with(start));
    if is_url && is_valid_url_text(text) && !rest.contains(['{', '}', '$']) {
        return Ok(text.to_owned());
    }
    let remedy = "use a URL or path; the placeholders are `{method}`, `{scheme}`, `{host}` and `{uri}`";
    fail("invalid sign-in URL", remedy)
}
