//! The string formats of settings, each with a pattern, examples and a redaction rule.

use weir_auth::pem;

/// How a text is written.
pub(crate) struct Form {
    /// For people, in Markdown; empty where the meaning of the key says it.
    pub(crate) says: &'static str,
    /// A regular expression that every such text matches; empty: none. What matches may still be wrong.
    pub(crate) pattern: &'static str,
    /// Texts that are right. If one is a number, it needs no quotes.
    pub(crate) fits: &'static [&'static str],
    /// Texts that the pattern refuses, and the readers too.
    pub(crate) misfits: &'static [&'static str],
    pub(crate) hides: Hides,
}

/// What of a text is shown to nobody, wherever the configuration in force is: `/v1/config`, `weir check`, a log.
#[derive(Clone, Copy)]
pub(crate) enum Hides {
    /// Nothing: it names something, or says how it behaves.
    Nothing,
    /// All of it: credentials are written there.
    All,
    /// What follows the beginning that this gives.
    Behind(fn(&str) -> &str),
}

/// Stands where a secret is.
pub(crate) const REDACTED: &str = "(redacted)";

const FILE_EXAMPLE: &str = "/etc/weir/file.pem";

/// Starts a form without examples, whose values are not redacted.
const fn form(says: &'static str, pattern: &'static str) -> Form {
    Form {
        says,
        pattern,
        fits: &[],
        misfits: &[],
        hides: Hides::Nothing,
    }
}

impl Form {
    const fn fits(self, fits: &'static [&'static str]) -> Self {
        Self { fits, ..self }
    }

    const fn misfits(self, misfits: &'static [&'static str]) -> Self {
        Self { misfits, ..self }
    }

    const fn hides(self, hides: Hides) -> Self {
        Self { hides, ..self }
    }

    /// `text` without what it hides.
    pub(crate) fn shown(&self, text: &str) -> String {
        match self.hides {
            Hides::Nothing => text.to_owned(),
            Hides::All => REDACTED.to_owned(),
            Hides::Behind(beginning) => match beginning(text) {
                all if all.len() == text.len() => text.to_owned(),
                beginning => format!("{beginning}{REDACTED}"),
            },
        }
    }
}

/// Of `header:NAME=VALUE` all but the value: whoever knows it is spared. Whom other texts name is no secret.
fn header_name(who: &str) -> &str {
    let is_header = who.starts_with("header:");
    let end = who.find('=').filter(|_| is_header);
    end.map_or(who, |end| &who[..=end])
}

fn without_query(path: &str) -> &str {
    path.find('?').map_or(path, |end| &path[..=end])
}

pub(crate) static ADDRESS: Form = form("`ADDRESS:PORT`", r"^([0-9.]*|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5}$")
    .fits(&["127.0.0.1:8443", "[::1]:8443"])
    .misfits(&["localhost:80", "127.0.0.1", "8000"]);

/// As [`ADDRESS`], and such that one can send to it.
pub(crate) static REACHABLE: Form = form(ADDRESS.says, ADDRESS.pattern)
    .fits(&["10.0.0.1:7946"])
    .misfits(ADDRESS.misfits);

pub(crate) static SEED: Form = form("`HOST:PORT`", r"^[^\s/]+:[0-9]{1,5}$")
    .fits(&["10.0.0.2:7946", "weir-0.weir:7946"])
    .misfits(&["10.0.0.2", "http://10.0.0.2:7946"]);

pub(crate) static SERVICE: Form = form("`NAME:PORT`", SEED.pattern)
    .fits(&["weir-peers:7946"])
    .misfits(&["weir-peers"]);

pub(crate) static NETWORK: Form = form("CIDR or IP address", "^[0-9A-Fa-f:.]+(/[0-9]{1,3})?$")
    .fits(&["10.0.0.0/8", "2001:db8::/32", "192.0.2.7"])
    .misfits(&["10.0.0.0/", "lan"]);

pub(crate) static SERVER: Form = form(
    "`http://HOST[:PORT][/PATH]`, `https://…` or `unix:/PATH`",
    r"^(https?://[^\s?#]+|unix:/.*)$",
)
.fits(&[
    "http://127.0.0.1:9000",
    "https://app.example.com/api",
    "unix:/run/app.sock",
])
.misfits(&["127.0.0.1:9000", "ftp://app", "unix:app.sock"]);

pub(crate) static COLLECTOR: Form = form("`http://HOST[:PORT]`", r"^http://[^\s?#]+$")
    .fits(&["http://127.0.0.1:4318", "http://collector"])
    .misfits(&["127.0.0.1:4318", "https://collector"]);

pub(crate) static NAME: Form = form(
    "1 to 512 letters, digits, `-`, `_`, `.`",
    "^[A-Za-z0-9._-]{1,512}$",
)
.fits(&["app", "7"])
.misfits(&["", "two words"]);

pub(crate) static NODE_NAME: Form = form("1 to 64 letters, digits, `-`, `_`, `.`", "^[A-Za-z0-9._-]{1,64}$")
    .fits(NAME.fits)
    .misfits(NAME.misfits);

/// A name that is somewhere else as well.
pub(crate) static REFERENCE: Form = form("name", NAME.pattern).fits(&["app"]).misfits(NAME.misfits);

/// What a label of Kubernetes may say.
pub(crate) static LABEL: Form = form(
    "up to 63 letters, digits, `-`, `_`, `.`",
    "^[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$",
)
.fits(&["weir", "7"])
.misfits(&["", "-a", "two words"]);

pub(crate) static LABEL_KEY: Form = form(
    "`NAME` or `DOMAIN/NAME`",
    "^([A-Za-z0-9.-]+/)?[A-Za-z0-9._-]{1,63}$",
)
.fits(&["app", "service.k8s.aws/nlb"])
.misfits(&["", "two words"]);

pub(crate) static KEY_PATTERN: Form = form("`KEY`, `PREFIX*`", r"^([A-Za-z0-9./_-]+\*?|\*)$")
    .fits(&["team", "example.com/*", "*"])
    .misfits(&["", "two words"]);

pub(crate) static SHARED_HOST: Form = form("`NAME`, `*.NAME`, `*`", r"^((\*\.)?[A-Za-z0-9.-]+|\*)$")
    .fits(&["example.com", "*.example.com", "*"])
    .misfits(&["http://example.com", "example.com:80", "example.*"]);

pub(crate) static LISTENER_NAME: Form = form(
    "1 to 253 letters, digits, `-`, `_`, `.`",
    "^[A-Za-z0-9._-]{1,253}$",
)
.fits(&["app", "7"])
.misfits(&["", "two words"]);

pub(crate) static ANNOTATION: Form = form("string", "").fits(&["nlb", "3600"]);

pub(crate) static NAMESPACE: Form = form(
    "up to 63 lowercase letters, digits, `-`",
    "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$",
)
.fits(&["shop"])
.misfits(&["", "Shop", "a.b"]);

pub(crate) static OBJECT: Form = form("`NAMESPACE/NAME`", "^[a-z0-9-]+/[a-z0-9.-]+$")
    .fits(&["shop/wildcard"])
    .misfits(&["", "wildcard", "a/b/c"]);

pub(crate) static CONTROLLER: Form = form("`DOMAIN/PATH`", "^[A-Za-z0-9.-]+/.+$")
    .fits(&["example.com/gateway"])
    .misfits(&["gateway"]);

/// The same, where a listener has it.
pub(crate) static LISTENER: Form = form(REFERENCE.says, LISTENER_NAME.pattern)
    .fits(REFERENCE.fits)
    .misfits(LISTENER_NAME.misfits);

pub(crate) static CLUSTER_ID: Form = form("1 to 64 bytes", "^.{1,64}$")
    .fits(&["shop", "7"])
    .misfits(&[""]);

pub(crate) static FILE: Form = form("file path", "^.+$").fits(&[FILE_EXAMPLE]).misfits(&[""]);

/// Certificates or a key.
pub(crate) static PEM: Form = form("file path or PEM", r"^(\s*-----BEGIN|[^\r\n]+$)")
    .fits(&[
        FILE_EXAMPLE,
        "-----BEGIN PRIVATE KEY-----\nYSBrZXkgdGhhdCBvcGVucyBub3RoaW5n\n-----END PRIVATE KEY-----\n",
    ])
    .misfits(&["", "two\nlines"])
    .hides(Hides::Behind(pem::shown_part));

/// What tokens are signed with, where both sides know it.
pub(crate) static TOKEN_SECRET: Form = form("string or `base64:DATA`", "^.+$")
    .fits(&["a-long-random-text", "base64:c2VjcmV0"])
    .misfits(&[""])
    .hides(Hides::All);

pub(crate) static PUBLIC_KEY: Form = form("PEM", r"^\s*-----BEGIN ")
    .fits(&[
        "-----BEGIN PUBLIC KEY-----\nMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEMqJFo2vpH0xf5Vig739/n5erzJfb\nk10V4FTaqAPe1iMhBLUNjepVbBw4ou9sPIvF2aRLCBJKiyGEXM6tghvpEQ==\n-----END PUBLIC KEY-----\n",
    ])
    .misfits(&["", "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE"]);

pub(crate) static CLAIM_VALUE: Form = form("1 to 512 bytes", "^.{1,512}$").fits(&["app"]).misfits(&[""]);

pub(crate) static HTPASSWD_LINE: Form = form("`NAME:HASH`", "^[^:]+:[${]")
    .fits(&["ann:{PLAIN}correct-horse-battery"])
    .misfits(&["", "ann", "ann:password"])
    .hides(Hides::All);

pub(crate) static COOKIE_ATTRIBUTES: Form = form(HEADER_VALUE.says, HEADER_VALUE.pattern)
    .fits(&["Path=/app; Max-Age=3600"])
    .misfits(HEADER_VALUE.misfits);

pub(crate) static SIGN_IN_URL: Form = form(
    "URL or path with optional `{method}`, `{scheme}`, `{host}`, `{uri}`",
    r"^(/|(https?|\{scheme\})://)[^\s$]*$",
)
.fits(&["/login", "https://id.example.com/start?rd={scheme}://{host}{uri}"])
.misfits(&["", "login", "https://$host/start"]);

pub(crate) static KEYS_URL: Form = form("`https://HOST[:PORT]/PATH`", r"^https?://[^\s@]+$")
    .fits(&["https://id.example.com/.well-known/jwks.json"])
    .misfits(&["id.example.com/keys", "ftp://id.example.com/keys"]);

/// A consumer or a group.
pub(crate) static CALLER: Form = form("`consumer:NAME`, `group:NAME`", "^(consumer|group):.+$")
    .fits(&["consumer:app"])
    .misfits(&["app", "group:", "10.0.0.0/8"]);

pub(crate) static SECRET: Form = form("visible ASCII", "^[!-~]{1,4096}$")
    .fits(&["a-long-random-text", "7"])
    .misfits(&["", "two words"])
    .hides(Hides::All);

pub(crate) static WINDOW: Form = form("`HITS/PERIOD`", r"^ *([0-9][0-9_,]*[kKM]?|\$[0-9][0-9_,.]*[kKM]?) *(r|reqs?|requests?|hits?)? *(/| [Pp]er ) *([Ss](ec(ond)?)?s?|[Mm]in(ute)?s?|[Hh](r|our)?s?|([Dd](ay)?s?|[Ww](k|eek)?s?|[Mm]on(th)?s?(-from-(0?[1-9]|[12][0-9]|3[01]))?|[Yy](r|ear)?s?)(@[A-Za-z][A-Za-z0-9_/+-]*)?|[0-9][0-9 a-zµ]*) *$|^[0-9]+r/m$")
    .fits(&[
        "5/minute",
        "100/10s",
        "1_000_000/month",
        "100/week",
        "5 per day@America/New_York",
        "1k/month-from-31@Etc/GMT+5",
        "5 per hour",
        "10r/s",
        "1k/min",
    ])
    .misfits(&["5", "5/minit", "x/minute", "5/m"]);

pub(crate) static PERIOD: Form = form("a period, such as `month`", r"^(([Ss](ec(ond)?)?|[Mm]in(ute)?|[Hh](r|our)?)s?|([Dd](ay)?s?|[Ww](k|eek)?s?|[Mm]on(th)?s?(-from-(0?[1-9]|[12][0-9]|3[01]))?|[Yy](r|ear)?s?)(@[A-Za-z][A-Za-z0-9_/+-]*)?|[0-9][0-9 a-zµ]*[a-z])$")
    .fits(&["month", "month-from-15@Europe/Berlin", "10s"])
    .misfits(&["monthly", "5/month"]);

/// It has no sample, because it is valid only in some rules.
pub(crate) static DOLLARS: Form = form(
    "dollars, such as `$0.05`, with `usage: cost`",
    r"^\$[0-9][0-9_,]*([kKM]|\.[0-9]{1,6})?$",
)
.misfits(&["$"]);

pub(crate) static COUNT_BY: Form = form("`header:NAME`, `cookie:NAME`, `query:NAME`, `claim:NAME`; join up to four with `+`", r"^((ip|path|method|route|upstream|consumer|credential|group|client_cert|model|(header|cookie|query|claim):[^+]+)(\+|$)){1,4}$")
    .fits(&["header:x-api-key", "claim:sub", "consumer+path"])
    .misfits(&["header:", "ip+", "heather:x"]);

pub(crate) static WHO: Form = form("IP address, CIDR, `private`, `consumer:NAME`, `group:NAME`, `header:NAME=VALUE`, `path:PATH`; in rules also `claim:NAME=VALUE`, `client_cert:NAME`, `model:NAME`", "^(private|(consumer|group|client_cert|model):.+|(header|claim):[^=]+=.+|path:/.*|[0-9A-Fa-f:.]+(/[0-9]{1,3})?)$")
    .fits(&[
        "192.0.2.7",
        "10.0.0.0/8",
        "private",
        "header:x-probe=secret",
        "path:/healthz",
    ])
    .misfits(&["lan", "path:", "header:x-probe", "10.0.0.0/"])
    .hides(Hides::Behind(header_name));

pub(crate) static CONSUMER: Form = form("1 to 128 bytes", "^.{1,128}$").fits(&["app"]).misfits(&[""]);

pub(crate) static CREDENTIAL: Form = form(
    "`sha256:` and 64 hex digits, or [`plain:${NAME}`](secrets.md)",
    "^(sha256:[0-9A-Fa-f]{64}|plain:.+)$",
)
.fits(&[
    "sha256:36e2ae9bbf84da6f3a5db617e8fe54b0c8486474616059d76d5e7ff1cd26a6b3",
    "plain:a-long-random-text",
])
.misfits(&["sha256:", "plain:", "alice-paid-key"])
.hides(Hides::All);

pub(crate) static TIMESTAMP: Form = form(
    "RFC 3339 time, such as `2030-01-31T00:00:00Z`",
    r"^[0-9]{4}-[0-9]{2}-[0-9]{2}[Tt ][0-9:.]+([Zz]|[+-][0-9:]+)$",
)
.fits(&["2030-01-31T00:00:00Z", "2030-01-31T00:00:00.5+01:00"])
.misfits(&["2030-01-31", "2030-01-31T00:00:00", "30d"]);

pub(crate) static CREDENTIAL_PLACE: Form = form(
    "`header:NAME`, `query:NAME`, `jwt:header:NAME`, `jwt:cookie:NAME`, `jwt:query:NAME`",
    "^((jwt:)?(header|query)|jwt:cookie):.+$",
)
.fits(&["header:x-key", "query:api_key", "jwt:cookie:session"])
.misfits(&["header:", "x-api-key", "cookie:session"]);

pub(crate) static HASH_BY: Form = form(
    "`hash:` and `path`, `consumer`, `header:NAME`, `cookie:NAME`, `query:NAME`; join fallbacks with \
         `/`",
    "^hash:((ip|path|consumer|(header|cookie|query):[^ /]+)(/|$)){1,4}$",
)
.fits(&["hash:cookie:session", "hash:header:x-user/ip"])
.misfits(&["hash:cookie:", "hash:x", "hash:ip/"]);

pub(crate) static LOG_FILTER: Form = form("log filter", "").fits(&["info", "info,weir=debug"]);

pub(crate) static SERVED_HOST: Form = form("`NAME`, `*.NAME`", r"^(\*\.)?[A-Za-z0-9._-]+$")
    .fits(&["example.com", "*.example.com"])
    .misfits(&["http://example.com", "example.com:80", "example.*"]);

pub(crate) static HOST: Form = form(
    "`NAME`, `*.NAME`, `?.NAME`, `NAME.*`",
    r"^([*?]\.)?[A-Za-z0-9._-]+(\.\*)?$|^\[[0-9A-Fa-f:.]+\]$",
)
.fits(&["example.com", "*.example.com", "?.example.com", "example.*"])
.misfits(&["http://example.com", "example.com:80", "a.*.com"]);

pub(crate) static HOST_NAME: Form = form("hostname", r"^[A-Za-z0-9._-]+$|^\[?[0-9A-Fa-f:.]+\]?$")
    .fits(&["app.example.com"])
    .misfits(&["http://example.com", "*.example.com"]);

pub(crate) static HOST_AND_PORT: Form = form(
    "`HOST[:PORT]`",
    r"^([A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?$",
)
.fits(&["app.internal", "app.internal:8080"])
.misfits(&["http://example.com", "*.example.com"]);

pub(crate) static PATH: Form = form("path", r"^/[^\s?#]*$")
    .fits(&["/api", "/"])
    .misfits(&["api", "/api?x=1", ""]);

pub(crate) static PATH_AND_QUERY: Form = form("path with optional query", r"^/[^\s#]*$")
    .fits(&["/healthz", "/healthz?full=1"])
    .misfits(&["healthz", ""])
    .hides(Hides::Behind(without_query));

pub(crate) static PATTERN: Form = form("[regex](routing.md#match-requests)", "").fits(&["/v[0-9]+/.*"]);

/// One that values are compared with.
pub(crate) static VALUE_PATTERN: Form = form(PATTERN.says, PATTERN.pattern)
    .fits(PATTERN.fits)
    .misfits(PATTERN.misfits)
    .hides(Hides::All);

pub(crate) static REPLACEMENT: Form = form("path; `$1` is the first capture group", "^[/$][^?#]*$")
    .fits(&["/v2/x", "$0"])
    .misfits(&["v2", "/v2?x"]);

pub(crate) static METHOD: Form = form("uppercase method", "^[^a-z ]+$")
    .fits(&["GET"])
    .misfits(&["get", ""]);

pub(crate) static HEADER_NAME: Form = form("name", "^[!#$%&'*+.^_`|~0-9A-Za-z-]+$")
    .fits(&["x-internal"])
    .misfits(&["", "two words"]);

pub(crate) static HEADER_VALUE: Form = form("printable ASCII", "^([!-~]([ -~]*[!-~])?)?$")
    .fits(&["injected by weir", "1"])
    .misfits(&[" x", "é"])
    .hides(Hides::All);

/// What a field or parameter has or gets, or a response says.
pub(crate) static VALUE: Form = form("string", "").fits(&["beta", "1"]).hides(Hides::All);

/// The name of a field or parameter.
pub(crate) static FIELD: Form = form(VALUE.says, VALUE.pattern)
    .fits(VALUE.fits)
    .misfits(VALUE.misfits);

/// What a body is.
pub(crate) static CONTENT_TYPE: Form = form(HEADER_VALUE.says, HEADER_VALUE.pattern)
    .fits(HEADER_VALUE.fits)
    .misfits(HEADER_VALUE.misfits);

pub(crate) static LINE: Form = form("single line", "^.+$")
    .fits(&["Not from here."])
    .misfits(&[""]);

pub(crate) static ORIGIN: Form = form(
    "`*`, `https://HOST[:PORT]`",
    r"^(\*|null|[A-Za-z][A-Za-z0-9+.-]*://[^\s/]+)$",
)
.fits(&["*", "https://www.example.com"])
.misfits(&["www.example.com", "https://www.example.com/", ""]);

pub(crate) static STATUSES: Form = form("status range", "^[2-5][0-9]{2}-[2-5][0-9]{2}$")
    .fits(&["200-299"])
    .misfits(&["2xx", "100-199"]);

pub(crate) static COUNTED_STATUSES: Form = form(
    "`401`, `4xx`, `400-404`",
    "^[2-5]([0-9]{2}|xx)$|^[2-5][0-9]{2}-[2-5][0-9]{2}$",
)
.fits(&["401", "4xx", "400-404"])
.misfits(&["", "6xx", "4x"]);

pub(crate) static MEDIA_TYPE: Form = form("media type", "^[^/,; ]+/[^,; ]+ *(;.*)?$")
    .fits(&["application/problem+json", "text/plain; charset=utf-8"])
    .misfits(&["", "json"]);

pub(crate) static DESCRIPTOR_TEXT: Form = form("1 to 256 bytes", "^.{1,256}$")
    .fits(&["remote_address", "7"])
    .misfits(&[""]);
