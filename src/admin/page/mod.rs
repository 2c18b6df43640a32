//! The admin page: `page.html`, its style sheet and its scripts, served as one document without external resources.
//!
//! It contains no data, so it needs no token. It queries `/v1/` like any other client, and shows what the API computed.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{
    CONTENT_SECURITY_POLICY, HeaderMap, HeaderValue, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use sha2::{Digest as _, Sha256};

/// The HTML of the admin page.
pub(super) static PAGE_HTML: LazyLock<String> = LazyLock::new(|| {
    include_str!("page.html")
        .replace("<style>", concat!("<style>", include_str!("page.css")))
        .replace("<script>", &format!("<script>{SCRIPT}"))
});

/// The shared functions, one file for each view, and the code that starts the page.
const SCRIPT: &str = concat!(
    include_str!("common.js"),
    include_str!("overview.js"),
    include_str!("clients.js"),
    include_str!("rules.js"),
    include_str!("cluster.js"),
    include_str!("main.js"),
);

/// The media type of the admin page.
pub(super) const CONTENT_TYPE: &str = "text/html; charset=utf-8";

/// The Content Security Policy. It allows only the page's own script, which may connect only to this node. It also forbids
/// framing, to prevent clickjacking.
static CSP: LazyLock<HeaderValue> = LazyLock::new(|| {
    let [script, style] =
        ["script", "style"].map(|element| csp_hash_source(element_text(&PAGE_HTML, element)));
    let policy = format!(
        "default-src 'none'; script-src '{script}'; style-src '{style}'; connect-src 'self'; img-src data:; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'"
    );
    HeaderValue::try_from(policy).expect("a policy is ASCII")
});

/// Adds the Content Security Policy and the other security headers of the admin page.
pub(super) fn add_security_headers(headers: &mut HeaderMap) {
    headers.insert(CONTENT_SECURITY_POLICY, CSP.clone());
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
}

/// Returns the content of the first `element` in `page`.
fn element_text<'p>(page: &'p str, element: &str) -> &'p str {
    let begin = page.split_once(&format!("<{element}>"));
    let content = begin.and_then(|(_, rest)| rest.split_once(&format!("</{element}>")));
    content.map_or("", |(content, _)| content)
}

/// Returns the hash by which a policy allows the inline `text` (CSP level 3, "hash-source").
fn csp_hash_source(text: &str) -> String {
    format!("sha256-{}", STANDARD.encode(Sha256::digest(text)))
}

#[cfg(test)]
mod tests {
    use weir_telemetry::problem::Split;

    use super::*;

    #[test]
    fn the_page_knows_every_finding_that_hides_nodes() {
        let (_, rest) = SCRIPT.split_once("const SPLIT_CODES = [").unwrap();
        let (list, _) = rest.split_once(']').unwrap();
        let hiding = Split::ALL.iter().filter(|split| split.hides_nodes);
        assert_eq!(
            Vec::from_iter(list.split('"').skip(1).step_by(2)),
            Vec::from_iter(hiding.map(|split| split.code))
        );
    }

    #[test]
    fn the_page_has_no_outside_parts_and_its_own_are_allowed() {
        for outside in [
            "src=",
            "href=\"http",
            "@import",
            "url(",
            "innerHTML",
            " style=\"",
            " onclick=",
        ] {
            assert!(!PAGE_HTML.contains(outside), "{outside}");
        }
        assert_eq!(
            [
                PAGE_HTML.matches("<script>").count(),
                PAGE_HTML.matches("<style>").count()
            ],
            [1, 1]
        );
        let policy = CSP.to_str().unwrap();
        for element in ["script", "style"] {
            let text = element_text(&PAGE_HTML, element);
            assert!(
                text.len() > 1_000 && policy.contains(&csp_hash_source(text)),
                "{element}"
            );
        }
    }
}
