//! Static analysis of the Lua code in `pre-function` and `post-function`: whether it can deny requests, and which headers it
//! sets.

use std::sync::LazyLock;

use regex::Regex;

use super::plugin::Plugin;
use crate::input::Record;

/// The plugins that run Lua functions.
pub(crate) const LUA_PLUGINS: [&str; 2] = ["pre-function", "post-function"];

/// The phases in which a function can run. `functions` is the key from before Kong had several phases.
const PHASES: [&str; 11] = [
    "access",
    "body_filter",
    "certificate",
    "functions",
    "header_filter",
    "log",
    "rewrite",
    "ws_client_frame",
    "ws_close",
    "ws_handshake",
    "ws_upstream_frame",
];

/// The prefixes of Lua identifiers that let a function respond to a request, or change more than the request's headers.
/// `require` and similar functions are included because they can run arbitrary code.
const RISKY_IDENTIFIER_PREFIXES: [&str; 24] = [
    "authenticate",
    "balancer",
    r"debug\.",
    "dofile",
    "error",
    "exec",
    "exit",
    "getfenv",
    "load",
    r"ngx\.print",
    r"ngx\.say",
    "redirect",
    "require",
    r"service\.set",
    "set_body",
    "set_method",
    "set_path",
    "set_query",
    "set_raw",
    "set_target",
    "set_upstream",
    "set_uri",
    "setfenv",
    "_G",
];

static RISKY_CODE_PATTERN: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(&format!(r"(?-u:\b)(?:{})", RISKY_IDENTIFIER_PREFIXES.join("|"))).expect("a valid pattern")
});

/// Matches a `require` of a module that only transforms data.
static SAFE_REQUIRE_PATTERN: LazyLock<Regex> = LazyLock::new(|| {
    let modules = r"cjson(?:\.safe)?|kong\.tools\.gzip|ngx\.base64|string\.buffer|table\.[a-z]+";
    Regex::new(&format!(r#"(?-u:\b)require *\(? *["'](?:{modules})["']"#)).expect("a valid pattern")
});

/// Matches a call that sets an `X-` request header, and captures the header name.
static SET_HEADER_PATTERN: LazyLock<Regex> = LazyLock::new(|| {
    let function = r"(?:service\.request\.(?:set|add)_header|req\.set_header)";
    Regex::new(&format!(r#"{function} *\( *["']([Xx]-[A-Za-z0-9_-]+)["']"#)).expect("a valid pattern")
});

/// Whether the functions of `plugin` may deny or respond to requests.
pub(crate) fn may_answer_requests(plugin: &Plugin<'_>) -> bool {
    let code = lua_snippets(&plugin.config);
    let is_risky = |code: &&str| RISKY_CODE_PATTERN.is_match(&SAFE_REQUIRE_PATTERN.replace_all(code, ""));
    code.is_empty() || code.iter().any(is_risky)
}

/// Returns the `X-` request headers that the Lua functions of `plugin` set. Upstreams trust these headers. Weir does not run
/// the functions, so it must prevent clients from supplying the headers.
pub(crate) fn headers_set_by<'a>(plugin: &Plugin<'a>) -> Vec<&'a str> {
    let code = lua_snippets(&plugin.config).into_iter();
    let names = code.flat_map(|code| SET_HEADER_PATTERN.captures_iter(code));
    names.filter_map(|found| Some(found.get(1)?.as_str())).collect()
}

fn lua_snippets<'a>(config: &Record<'a>) -> Vec<&'a str> {
    PHASES.into_iter().flat_map(|phase| config.texts(phase)).collect()
}
