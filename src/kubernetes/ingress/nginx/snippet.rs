//! Decides whether an nginx snippet can be applied, or ignored without opening anything. Unknown directives count as access controls.

use super::headers::apply_snippet;
use crate::ingress::ways::Ways;

/// Directives that cannot deny a request or keep it from its backend. A final `*` matches any ending.
const HARMLESS: &[&str] = &[
    "access_log",
    "add_header",
    "brotli*",
    "charset",
    "chunked_transfer_encoding",
    "client_body_buffer_size",
    "client_body_timeout",
    "client_header_buffer_size",
    "client_header_timeout",
    "error_log",
    "etag",
    "expires",
    "grpc_read_timeout",
    "grpc_send_timeout",
    "gzip*",
    "if",
    "keepalive_*",
    "large_client_header_buffers",
    "more_clear_headers",
    "more_set_headers",
    "proxy_buffer*",
    "proxy_busy_buffers_size",
    "proxy_cache*",
    "proxy_connect_timeout",
    "proxy_cookie_*",
    "proxy_hide_header",
    "proxy_http_version",
    "proxy_read_timeout",
    "proxy_redirect",
    "proxy_request_buffering",
    "proxy_send_timeout",
    "proxy_set_header",
    "send_timeout",
    "server_tokens",
    "set",
    "sub_filter*",
    "underscores_in_headers",
];

/// Applies a snippet that only changes headers, and returns whether it is one.
pub(super) fn apply(snippet: &str, ways: &mut Ways) -> bool {
    directives(snippet).is_some_and(|directives| apply_snippet(&directives, ways).is_some())
}

/// Keeps clients from forging the request headers that an ignored snippet sets.
pub(super) fn protect_headers(snippet: &str, ways: &mut Ways) {
    for words in directives(snippet).unwrap_or_default() {
        if let [directive, name, value] = &words[..]
            && directive == "proxy_set_header"
        {
            ways.request_headers.set_or_remove(name, value);
        }
    }
}

pub(super) fn is_harmless(snippet: &str) -> bool {
    directives(snippet).is_some_and(|directives| directives.iter().all(|words| is_harmless_directive(words)))
}

fn is_harmless_directive(words: &[String]) -> bool {
    let Some((name, arguments)) = words.split_first() else {
        return true;
    };
    let is_named = |known: &&str| {
        known
            .strip_suffix('*')
            .map_or(known == name, |start| name.starts_with(start))
    };
    match (&**name, arguments) {
        // These keep clients from forging a header that the backend trusts.
        ("proxy_set_header", [header, value]) if !header.eq_ignore_ascii_case("connection") => {
            !(value.is_empty() || value.contains("$ssl_client"))
        }
        // This one selects the backend.
        ("set", [variable, ..]) => variable != "$proxy_upstream_name",
        _ => HARMLESS.iter().any(is_named),
    }
}

/// Splits a snippet into the words of each directive; `None` if a quote is not closed.
fn directives(snippet: &str) -> Option<Vec<Vec<String>>> {
    let (mut all, mut words) = (Vec::new(), Vec::new());
    let mut chars = snippet.chars().peekable();
    while let Some(first) = chars.next() {
        let mut word = String::new();
        match first {
            ';' | '{' | '}' => all.push(std::mem::take(&mut words)),
            '#' => while chars.next_if(|c| *c != '\n').is_some() {},
            '"' | '\'' => {
                loop {
                    match chars.next()? {
                        '\\' => word.push(chars.next()?),
                        c if c == first => break,
                        c => word.push(c),
                    }
                }
                words.push(word);
            }
            c if c.is_whitespace() => {}
            c => {
                word.push(c);
                word.extend(std::iter::from_fn(|| {
                    chars.next_if(|c| !c.is_whitespace() && !";{".contains(*c))
                }));
                words.push(word);
            }
        }
    }
    all.push(words);
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_directives_are_harmless() {
        for snippet in [
            "more_set_headers \"Content-Security-Policy: default-src 'self'; deny all\";",
            "# deny all;\ngzip_types text/css;",
            "if ($request_uri ~* css) { expires 1d; }",
            "proxy_set_header Connection \"\"; proxy_set_header X-Return $request_uri;",
        ] {
            assert!(is_harmless(snippet), "{snippet}");
        }
        for snippet in [
            "gzip on;deny all;",
            "if ($http_x = a){return 403;}",
            "location /metrics { }",
            "internal;",
            "rewrite ^/admin / redirect;",
            "add_header X a#b; limit_except GET { }",
            "proxy_set_header X-User \"\";",
            "add_header X \"unclosed; deny all;",
        ] {
            assert!(!is_harmless(snippet), "{snippet}");
        }
    }
}
