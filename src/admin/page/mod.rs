//! The admin page, `page.html`: one file without external resources.
//!
//! It contains no data, so it needs no token. It queries `/v1/` like any other client.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{
    CONTENT_SECURITY_POLICY, HeaderMap, HeaderValue, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use sha2::{Digest as _, Sha256};

/// The page.
pub(super) const PAGE: &str = include_str!("page.html");

/// Its media type.
pub(super) const CONTENT_TYPE: &str = "text/html; charset=utf-8";

/// What the browser has to keep to: it runs the script of the page and no other, which talks to this node alone. No other page
/// has it in a frame, where somebody could be made to click on what he does not see.
static CSP: LazyLock<HeaderValue> = LazyLock::new(|| {
    let [script, style] = ["script", "style"].map(|element| hash_source(element_text(PAGE, element)));
    let policy = format!(
        "default-src 'none'; script-src '{script}'; style-src '{style}'; connect-src 'self'; img-src data:; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'"
    );
    HeaderValue::try_from(policy).expect("a policy is ASCII")
});

/// Adds what keeps the page from harm.
pub(super) fn add_security_headers(headers: &mut HeaderMap) {
    headers.insert(CONTENT_SECURITY_POLICY, CSP.clone());
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
}

/// What stands in the first `element` of `page`.
fn element_text<'p>(page: &'p str, element: &str) -> &'p str {
    let begin = page.split_once(&format!("<{element}>"));
    let content = begin.and_then(|(_, rest)| rest.split_once(&format!("</{element}>")));
    content.map_or("", |(content, _)| content)
}

/// As a policy names what may run (CSP level 3, "hash-source").
fn hash_source(text: &str) -> String {
    format!("sha256-{}", STANDARD.encode(Sha256::digest(text)))
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert!(!PAGE.contains(outside), "{outside}");
        }
        assert_eq!(
            [PAGE.matches("<script>").count(), PAGE.matches("<style>").count()],
            [1, 1]
        );
        let policy = CSP.to_str().unwrap();
        for element in ["script", "style"] {
            let text = element_text(PAGE, element);
            assert!(text.len() > 1_000 && policy.contains(&hash_source(text)), "{element}");
        }
    }
}
