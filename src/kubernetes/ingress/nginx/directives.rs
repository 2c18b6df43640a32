//! Parses nginx snippets, and decides whether one can be ignored without weakening access control. Unknown directives count as
//! access controls.

use crate::ingress::settings::IngressOptions;
use crate::resources::matches_wildcard;

/// Directives that cannot deny a request or keep it from its backend. A final `*` matches any ending.
const IGNORABLE_DIRECTIVES: &[&str] = &[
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
    "log_not_found",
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

/// The maximum nesting depth of blocks.
const BLOCK_DEPTH_MAX: usize = 16;

/// One directive of a snippet.
#[derive(Default)]
pub(crate) struct Directive {
    pub(super) words: Vec<String>,
    /// The directives nested in this one's braces.
    pub(crate) block: Vec<Directive>,
}

impl Directive {
    /// Returns the directive's name and arguments.
    pub(crate) fn words(&self) -> Vec<&str> {
        self.words.iter().map(String::as_str).collect()
    }

    /// Whether neither the directive nor its block can deny a request or keep it from its backend.
    pub(crate) fn is_ignorable(&self) -> bool {
        is_ignorable_directive(&self.words) && self.block.iter().all(Self::is_ignorable)
    }

    /// Keeps clients from forging the request headers that the directive would set.
    fn prevent_header_spoofing(&self, options: &mut IngressOptions) {
        if let ["proxy_set_header", name, value] = self.words()[..] {
            options.request_headers.set_or_remove(name, value);
        }
        self.block
            .iter()
            .for_each(|directive| directive.prevent_header_spoofing(options));
    }
}

/// Keeps clients from forging the request headers that an ignored snippet sets.
pub(crate) fn prevent_header_spoofing(snippet: &str, options: &mut IngressOptions) {
    for directive in parse(snippet).unwrap_or_default() {
        directive.prevent_header_spoofing(options);
    }
}

pub(crate) fn is_ignorable_snippet(snippet: &str) -> bool {
    parse(snippet).is_some_and(|directives| directives.iter().all(Directive::is_ignorable))
}

fn is_ignorable_directive(words: &[String]) -> bool {
    let Some((name, arguments)) = words.split_first() else {
        return true;
    };

    match (&**name, arguments) {
        // Clearing a header, or setting it from the client certificate, prevents forgery and so cannot be ignored.
        ("proxy_set_header", [header, value]) if !header.eq_ignore_ascii_case("connection") => {
            !(value.is_empty() || value.contains("$ssl_client"))
        }
        // This variable selects the backend.
        ("set", [variable, ..]) => variable != "$proxy_upstream_name",
        _ => IGNORABLE_DIRECTIVES
            .iter()
            .any(|known| matches_wildcard(known, name)),
    }
}

/// Parses a snippet into directives. Returns `None` if its quotes or braces do not match.
pub(crate) fn parse(snippet: &str) -> Option<Vec<Directive>> {
    // The stack of directives with open blocks. The first entry represents the snippet itself.
    let mut open = vec![Directive::default()];
    let mut words = Vec::new();
    // The last directive may lack its semicolon.
    let mut chars = snippet.chars().chain("\n;".chars()).peekable();
    while let Some(first) = chars.next() {
        match first {
            '{' if words.is_empty() || open.len() > BLOCK_DEPTH_MAX => return None,
            '{' => open.push(Directive {
                words: std::mem::take(&mut words),
                block: Vec::new(),
            }),
            ';' | '}' => {
                if !words.is_empty() {
                    open.last_mut()?.block.push(Directive {
                        words: std::mem::take(&mut words),
                        block: Vec::new(),
                    });
                }
                if first == '}' {
                    let closed = open.pop()?;
                    open.last_mut()?.block.push(closed);
                }
            }
            '#' => while chars.next_if(|c| *c != '\n').is_some() {},
            '"' | '\'' => words.push(parse_quoted(&mut chars, first)?),
            c if c.is_whitespace() => {}
            c => {
                let rest = std::iter::from_fn(|| chars.next_if(|c| !c.is_whitespace() && !";{".contains(*c)));
                words.push(std::iter::once(c).chain(rest).collect());
            }
        }
    }
    open.pop().filter(|_| open.is_empty()).map(|root| root.block)
}

/// Reads the text up to the closing `quote`. As in nginx, a backslash is preserved unless it escapes a quote or a backslash, as
/// in `"\.php$"`.
fn parse_quoted(chars: &mut impl Iterator<Item = char>, quote: char) -> Option<String> {
    let mut word = String::new();
    loop {
        match chars.next()? {
            '\\' => match chars.next()? {
                escaped @ ('"' | '\'' | '\\') => word.push(escaped),
                other => word.extend(['\\', other]),
            },
            c if c == quote => return Some(word),
            c => word.push(c),
        }
    }
}

/// The headers that Weir sends in every authentication subrequest, with the nginx variables that have the same value.
const AUTH_SUBREQUEST_HEADERS: [(&str, &[&str]); 10] = [
    ("x-auth-request-redirect", &["$request_uri"]),
    ("x-forwarded-for", &["$remote_addr", "$proxy_add_x_forwarded_for"]),
    ("x-forwarded-host", &["$best_http_host", "$host", "$http_host"]),
    ("x-forwarded-method", &["$request_method"]),
    ("x-forwarded-proto", &["$pass_access_scheme", "$scheme"]),
    ("x-forwarded-uri", &["$request_uri"]),
    ("x-original-method", &["$request_method"]),
    ("x-original-uri", &["$request_uri"]),
    (
        "x-original-url",
        &["$scheme://$host$request_uri", "$scheme://$http_host$request_uri"],
    ),
    ("x-real-ip", &["$remote_addr"]),
];

/// Whether an `auth-snippet` is redundant: it only tunes buffers, or sets headers that Weir sends anyway. The snippets of
/// authentik and Authelia are examples.
pub(crate) fn is_redundant_snippet(text: &str) -> bool {
    let is_redundant = |directive: &Directive| match directive.words()[..] {
        ["proxy_set_header", name, value] => AUTH_SUBREQUEST_HEADERS
            .iter()
            .any(|(known, values)| known.eq_ignore_ascii_case(name) && values.contains(&value)),
        [name, ..] => name.starts_with("proxy_buffer") || name == "proxy_busy_buffers_size",
        [] => false,
    };
    parse(text).is_some_and(|directives| directives.iter().all(is_redundant))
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
            assert!(is_ignorable_snippet(snippet), "{snippet}");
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
            assert!(!is_ignorable_snippet(snippet), "{snippet}");
        }
    }
}
