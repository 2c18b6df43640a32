//! How the texts of a configuration are written.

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

impl Form {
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

pub(crate) static ADDRESS: Form = Form {
    says: "`ADDRESS:PORT`",
    pattern: r"^([0-9.]*|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5}$",
    fits: &["127.0.0.1:8443", "[::1]:8443"],
    misfits: &["localhost:80", "127.0.0.1", "8000"],
    hides: Hides::Nothing,
};

/// As [`ADDRESS`], and such that one can send to it.
pub(crate) static REACHABLE: Form = Form {
    says: ADDRESS.says,
    pattern: ADDRESS.pattern,
    fits: &["10.0.0.1:7946"],
    misfits: ADDRESS.misfits,
    hides: Hides::Nothing,
};

pub(crate) static SEED: Form = Form {
    says: "`HOST:PORT`",
    pattern: r"^[^\s/]+:[0-9]{1,5}$",
    fits: &["10.0.0.2:7946", "weir-0.weir:7946"],
    misfits: &["10.0.0.2", "http://10.0.0.2:7946"],
    hides: Hides::Nothing,
};

pub(crate) static SERVICE: Form = Form {
    says: "`NAME:PORT`",
    pattern: SEED.pattern,
    fits: &["weir-peers:7946"],
    misfits: &["weir-peers"],
    hides: Hides::Nothing,
};

pub(crate) static NETWORK: Form = Form {
    says: "CIDR or IP address",
    pattern: "^[0-9A-Fa-f:.]+(/[0-9]{1,3})?$",
    fits: &["10.0.0.0/8", "2001:db8::/32", "192.0.2.7"],
    misfits: &["10.0.0.0/", "lan"],
    hides: Hides::Nothing,
};

pub(crate) static SERVER: Form = Form {
    says: "`http://HOST[:PORT][/PATH]`, `https://…` or `unix:/PATH`",
    pattern: r"^(https?://[^\s?#]+|unix:/.*)$",
    fits: &[
        "http://127.0.0.1:9000",
        "https://app.example.com/api",
        "unix:/run/app.sock",
    ],
    misfits: &["127.0.0.1:9000", "ftp://app", "unix:app.sock"],
    hides: Hides::Nothing,
};

pub(crate) static COLLECTOR: Form = Form {
    says: "`http://HOST[:PORT]`",
    pattern: r"^http://[^\s?#]+$",
    fits: &["http://127.0.0.1:4318", "http://collector"],
    misfits: &["127.0.0.1:4318", "https://collector"],
    hides: Hides::Nothing,
};

pub(crate) static NAME: Form = Form {
    says: "1 to 512 letters, digits, `-`, `_`, `.`",
    pattern: "^[A-Za-z0-9._-]{1,512}$",
    fits: &["app", "7"],
    misfits: &["", "two words"],
    hides: Hides::Nothing,
};

pub(crate) static NODE_NAME: Form = Form {
    says: "1 to 64 letters, digits, `-`, `_`, `.`",
    pattern: "^[A-Za-z0-9._-]{1,64}$",
    fits: NAME.fits,
    misfits: NAME.misfits,
    hides: Hides::Nothing,
};

/// A name that is somewhere else as well.
pub(crate) static REFERENCE: Form = Form {
    says: "name",
    pattern: NAME.pattern,
    fits: &["app"],
    misfits: NAME.misfits,
    hides: Hides::Nothing,
};

/// What a label of Kubernetes may say.
pub(crate) static LABEL: Form = Form {
    says: "up to 63 letters, digits, `-`, `_`, `.`",
    pattern: "^[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$",
    fits: &["weir", "7"],
    misfits: &["", "-a", "two words"],
    hides: Hides::Nothing,
};

pub(crate) static LABEL_KEY: Form = Form {
    says: "`NAME` or `DOMAIN/NAME`",
    pattern: "^([A-Za-z0-9.-]+/)?[A-Za-z0-9._-]{1,63}$",
    fits: &["app", "service.k8s.aws/nlb"],
    misfits: &["", "two words"],
    hides: Hides::Nothing,
};

pub(crate) static KEY_PATTERN: Form = Form {
    says: "`KEY`, `PREFIX*`",
    pattern: r"^([A-Za-z0-9./_-]+\*?|\*)$",
    fits: &["team", "example.com/*", "*"],
    misfits: &["", "two words"],
    hides: Hides::Nothing,
};

pub(crate) static SHARED_HOST: Form = Form {
    says: "`NAME`, `*.NAME`, `*`",
    pattern: r"^((\*\.)?[A-Za-z0-9.-]+|\*)$",
    fits: &["example.com", "*.example.com", "*"],
    misfits: &["http://example.com", "example.com:80", "example.*"],
    hides: Hides::Nothing,
};

pub(crate) static LISTENER_NAME: Form = Form {
    says: "1 to 253 letters, digits, `-`, `_`, `.`",
    pattern: "^[A-Za-z0-9._-]{1,253}$",
    fits: &["app", "7"],
    misfits: &["", "two words"],
    hides: Hides::Nothing,
};

pub(crate) static ANNOTATION: Form = Form {
    says: "string",
    pattern: "",
    fits: &["nlb", "3600"],
    misfits: &[],
    hides: Hides::Nothing,
};

pub(crate) static NAMESPACE: Form = Form {
    says: "up to 63 lowercase letters, digits, `-`",
    pattern: "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$",
    fits: &["shop"],
    misfits: &["", "Shop", "a.b"],
    hides: Hides::Nothing,
};

pub(crate) static OBJECT: Form = Form {
    says: "`NAMESPACE/NAME`",
    pattern: "^[a-z0-9-]+/[a-z0-9.-]+$",
    fits: &["shop/wildcard"],
    misfits: &["", "wildcard", "a/b/c"],
    hides: Hides::Nothing,
};

pub(crate) static CONTROLLER: Form = Form {
    says: "`DOMAIN/PATH`",
    pattern: "^[A-Za-z0-9.-]+/.+$",
    fits: &["example.com/gateway"],
    misfits: &["gateway"],
    hides: Hides::Nothing,
};

/// The same, where a listener has it.
pub(crate) static LISTENER: Form = Form {
    says: REFERENCE.says,
    pattern: LISTENER_NAME.pattern,
    fits: REFERENCE.fits,
    misfits: LISTENER_NAME.misfits,
    hides: Hides::Nothing,
};

pub(crate) static CLUSTER_ID: Form = Form {
    says: "1 to 64 bytes",
    pattern: "^.{1,64}$",
    fits: &["shop", "7"],
    misfits: &[""],
    hides: Hides::Nothing,
};

pub(crate) static FILE: Form = Form {
    says: "file path",
    pattern: "^.+$",
    fits: &["/etc/weir/file.pem"],
    misfits: &[""],
    hides: Hides::Nothing,
};

/// Certificates or a key.
pub(crate) static PEM: Form = Form {
    says: "file path or PEM",
    pattern: r"^(\s*-----BEGIN|[^\r\n]+$)",
    fits: &[
        FILE.fits[0],
        "-----BEGIN PRIVATE KEY-----\nYSBrZXkgdGhhdCBvcGVucyBub3RoaW5n\n-----END PRIVATE KEY-----\n",
    ],
    misfits: &["", "two\nlines"],
    hides: Hides::Behind(pem::shown_part),
};

/// What tokens are signed with, where both sides know it.
pub(crate) static TOKEN_SECRET: Form = Form {
    says: "string or `base64:DATA`",
    pattern: "^.+$",
    fits: &["a-long-random-text", "base64:c2VjcmV0"],
    misfits: &[""],
    hides: Hides::All,
};

pub(crate) static PUBLIC_KEY: Form = Form {
    says: "PEM",
    pattern: r"^\s*-----BEGIN ",
    fits: &[
        "-----BEGIN PUBLIC KEY-----\nMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEMqJFo2vpH0xf5Vig739/n5erzJfb\nk10V4FTaqAPe1iMhBLUNjepVbBw4ou9sPIvF2aRLCBJKiyGEXM6tghvpEQ==\n-----END PUBLIC KEY-----\n",
    ],
    misfits: &["", "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE"],
    hides: Hides::Nothing,
};

pub(crate) static CLAIM_VALUE: Form = Form {
    says: "1 to 512 bytes",
    pattern: "^.{1,512}$",
    fits: &["app"],
    misfits: &[""],
    hides: Hides::Nothing,
};

pub(crate) static HTPASSWD_LINE: Form = Form {
    says: "`NAME:HASH`",
    pattern: "^[^:]+:[${]",
    fits: &["ann:{PLAIN}correct-horse-battery"],
    misfits: &["", "ann", "ann:password"],
    hides: Hides::All,
};

pub(crate) static COOKIE_ATTRIBUTES: Form = Form {
    says: HEADER_VALUE.says,
    pattern: HEADER_VALUE.pattern,
    fits: &["Path=/app; Max-Age=3600"],
    misfits: HEADER_VALUE.misfits,
    hides: Hides::Nothing,
};

pub(crate) static SIGN_IN_URL: Form = Form {
    says: "URL or path with optional `{method}`, `{scheme}`, `{host}`, `{uri}`",
    pattern: r"^(/|(https?|\{scheme\})://)[^\s$]*$",
    fits: &["/login", "https://id.example.com/start?rd={scheme}://{host}{uri}"],
    misfits: &["", "login", "https://$host/start"],
    hides: Hides::Nothing,
};

pub(crate) static KEYS_URL: Form = Form {
    says: "`https://HOST[:PORT]/PATH`",
    pattern: r"^https?://[^\s@]+$",
    fits: &["https://id.example.com/.well-known/jwks.json"],
    misfits: &["id.example.com/keys", "ftp://id.example.com/keys"],
    hides: Hides::Nothing,
};

/// A consumer or a group.
pub(crate) static CALLER: Form = Form {
    says: "`consumer:NAME`, `group:NAME`",
    pattern: "^(consumer|group):.+$",
    fits: &["consumer:app"],
    misfits: &["app", "group:", "10.0.0.0/8"],
    hides: Hides::Nothing,
};

pub(crate) static SECRET: Form = Form {
    says: "visible ASCII",
    pattern: "^[!-~]{1,4096}$",
    fits: &["a-long-random-text", "7"],
    misfits: &["", "two words"],
    hides: Hides::All,
};

pub(crate) static WINDOW: Form = Form {
    says: "`HITS/PERIOD`",
    pattern: r"^ *([0-9][0-9_,]*[kKM]?|\$[0-9][0-9_,.]*[kKM]?) *(r|reqs?|requests?|hits?)? *(/| [Pp]er ) *([Ss](ec(ond)?)?s?|[Mm]in(ute)?s?|[Hh](r|our)?s?|([Dd](ay)?s?|[Ww](k|eek)?s?|[Mm]on(th)?s?(-from-(0?[1-9]|[12][0-9]|3[01]))?|[Yy](r|ear)?s?)(@[A-Za-z][A-Za-z0-9_/+-]*)?|[0-9][0-9 a-zµ]*) *$|^[0-9]+r/m$",
    fits: &[
        "5/minute",
        "100/10s",
        "1_000_000/month",
        "100/week",
        "5 per day@America/New_York",
        "1k/month-from-31@Etc/GMT+5",
        "5 per hour",
        "10r/s",
        "1k/min",
    ],
    misfits: &["5", "5/minit", "x/minute", "5/m"],
    hides: Hides::Nothing,
};

pub(crate) static PERIOD: Form = Form {
    says: "a period, such as `month`",
    pattern: r"^(([Ss](ec(ond)?)?|[Mm]in(ute)?|[Hh](r|our)?)s?|([Dd](ay)?s?|[Ww](k|eek)?s?|[Mm]on(th)?s?(-from-(0?[1-9]|[12][0-9]|3[01]))?|[Yy](r|ear)?s?)(@[A-Za-z][A-Za-z0-9_/+-]*)?|[0-9][0-9 a-zµ]*[a-z])$",
    fits: &["month", "month-from-15@Europe/Berlin", "10s"],
    misfits: &["monthly", "5/month"],
    hides: Hides::Nothing,
};

/// It has no sample, because it is valid only in some rules.
pub(crate) static DOLLARS: Form = Form {
    says: "dollars, such as `$0.05`, with `usage: cost`",
    pattern: r"^\$[0-9][0-9_,]*([kKM]|\.[0-9]{1,6})?$",
    fits: &[],
    misfits: &["$"],
    hides: Hides::Nothing,
};

pub(crate) static COUNT_BY: Form = Form {
    says: "`header:NAME`, `cookie:NAME`, `query:NAME`, `claim:NAME`; join up to four with `+`",
    pattern: r"^((ip|path|method|route|upstream|consumer|credential|group|client_cert|model|(header|cookie|query|claim):[^+]+)(\+|$)){1,4}$",
    fits: &["header:x-api-key", "claim:sub", "consumer+path"],
    misfits: &["header:", "ip+", "heather:x"],
    hides: Hides::Nothing,
};

pub(crate) static WHO: Form = Form {
    says: "IP address, CIDR, `private`, `consumer:NAME`, `group:NAME`, `header:NAME=VALUE`, `path:PATH`; in rules also `claim:NAME=VALUE`, `client_cert:NAME`, `model:NAME`",
    pattern: "^(private|(consumer|group|client_cert|model):.+|(header|claim):[^=]+=.+|path:/.*|[0-9A-Fa-f:.]+(/[0-9]{1,3})?)$",
    fits: &[
        "192.0.2.7",
        "10.0.0.0/8",
        "private",
        "header:x-probe=secret",
        "path:/healthz",
    ],
    misfits: &["lan", "path:", "header:x-probe", "10.0.0.0/"],
    hides: Hides::Behind(header_name),
};

pub(crate) static CONSUMER: Form = Form {
    says: "1 to 128 bytes",
    pattern: "^.{1,128}$",
    fits: &["app"],
    misfits: &[""],
    hides: Hides::Nothing,
};

pub(crate) static CREDENTIAL: Form = Form {
    says: "`sha256:` and 64 hex digits, or [`plain:${NAME}`](secrets.md)",
    pattern: "^(sha256:[0-9A-Fa-f]{64}|plain:.+)$",
    fits: &[
        "sha256:36e2ae9bbf84da6f3a5db617e8fe54b0c8486474616059d76d5e7ff1cd26a6b3",
        "plain:a-long-random-text",
    ],
    misfits: &["sha256:", "plain:", "alice-paid-key"],
    hides: Hides::All,
};

pub(crate) static TIMESTAMP: Form = Form {
    says: "RFC 3339 time, such as `2030-01-31T00:00:00Z`",
    pattern: r"^[0-9]{4}-[0-9]{2}-[0-9]{2}[Tt ][0-9:.]+([Zz]|[+-][0-9:]+)$",
    fits: &["2030-01-31T00:00:00Z", "2030-01-31T00:00:00.5+01:00"],
    misfits: &["2030-01-31", "2030-01-31T00:00:00", "30d"],
    hides: Hides::Nothing,
};

pub(crate) static CREDENTIAL_PLACE: Form = Form {
    says: "`header:NAME`, `query:NAME`, `jwt:header:NAME`, `jwt:cookie:NAME`, `jwt:query:NAME`",
    pattern: "^((jwt:)?(header|query)|jwt:cookie):.+$",
    fits: &["header:x-key", "query:api_key", "jwt:cookie:session"],
    misfits: &["header:", "x-api-key", "cookie:session"],
    hides: Hides::Nothing,
};

pub(crate) static HASH_BY: Form = Form {
    says: "`hash:` and `path`, `consumer`, `header:NAME`, `cookie:NAME`, `query:NAME`; join fallbacks with \
         `/`",
    pattern: "^hash:((ip|path|consumer|(header|cookie|query):[^ /]+)(/|$)){1,4}$",
    fits: &["hash:cookie:session", "hash:header:x-user/ip"],
    misfits: &["hash:cookie:", "hash:x", "hash:ip/"],
    hides: Hides::Nothing,
};

pub(crate) static LOG_FILTER: Form = Form {
    says: "log filter",
    pattern: "",
    fits: &["info", "info,weir=debug"],
    misfits: &[],
    hides: Hides::Nothing,
};

pub(crate) static SERVED_HOST: Form = Form {
    says: "`NAME`, `*.NAME`",
    pattern: r"^(\*\.)?[A-Za-z0-9._-]+$",
    fits: &["example.com", "*.example.com"],
    misfits: &["http://example.com", "example.com:80", "example.*"],
    hides: Hides::Nothing,
};

pub(crate) static HOST: Form = Form {
    says: "`NAME`, `*.NAME`, `?.NAME`, `NAME.*`",
    pattern: r"^([*?]\.)?[A-Za-z0-9._-]+(\.\*)?$|^\[[0-9A-Fa-f:.]+\]$",
    fits: &["example.com", "*.example.com", "?.example.com", "example.*"],
    misfits: &["http://example.com", "example.com:80", "a.*.com"],
    hides: Hides::Nothing,
};

pub(crate) static HOST_NAME: Form = Form {
    says: "hostname",
    pattern: r"^[A-Za-z0-9._-]+$|^\[?[0-9A-Fa-f:.]+\]?$",
    fits: &["app.example.com"],
    misfits: &["http://example.com", "*.example.com"],
    hides: Hides::Nothing,
};

pub(crate) static HOST_AND_PORT: Form = Form {
    says: "`HOST[:PORT]`",
    pattern: r"^([A-Za-z0-9._-]+|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?$",
    fits: &["app.internal", "app.internal:8080"],
    misfits: &["http://example.com", "*.example.com"],
    hides: Hides::Nothing,
};

pub(crate) static PATH: Form = Form {
    says: "path",
    pattern: r"^/[^\s?#]*$",
    fits: &["/api", "/"],
    misfits: &["api", "/api?x=1", ""],
    hides: Hides::Nothing,
};

pub(crate) static PATH_AND_QUERY: Form = Form {
    says: "path with optional query",
    pattern: r"^/[^\s#]*$",
    fits: &["/healthz", "/healthz?full=1"],
    misfits: &["healthz", ""],
    hides: Hides::Behind(without_query),
};

pub(crate) static PATTERN: Form = Form {
    says: "[regex](routing.md#match-requests)",
    pattern: "",
    fits: &["/v[0-9]+/.*"],
    misfits: &[],
    hides: Hides::Nothing,
};

/// One that values are compared with.
pub(crate) static VALUE_PATTERN: Form = Form {
    says: PATTERN.says,
    pattern: PATTERN.pattern,
    fits: PATTERN.fits,
    misfits: PATTERN.misfits,
    hides: Hides::All,
};

pub(crate) static REPLACEMENT: Form = Form {
    says: "path; `$1` is the first capture group",
    pattern: "^[/$][^?#]*$",
    fits: &["/v2/x", "$0"],
    misfits: &["v2", "/v2?x"],
    hides: Hides::Nothing,
};

pub(crate) static METHOD: Form = Form {
    says: "uppercase method",
    pattern: "^[^a-z ]+$",
    fits: &["GET"],
    misfits: &["get", ""],
    hides: Hides::Nothing,
};

pub(crate) static HEADER_NAME: Form = Form {
    says: "name",
    pattern: "^[!#$%&'*+.^_`|~0-9A-Za-z-]+$",
    fits: &["x-internal"],
    misfits: &["", "two words"],
    hides: Hides::Nothing,
};

pub(crate) static HEADER_VALUE: Form = Form {
    says: "printable ASCII",
    pattern: "^([!-~]([ -~]*[!-~])?)?$",
    fits: &["injected by weir", "1"],
    misfits: &[" x", "é"],
    hides: Hides::All,
};

/// What a field or parameter has or gets, or a response says.
pub(crate) static VALUE: Form = Form {
    says: "string",
    pattern: "",
    fits: &["beta", "1"],
    misfits: &[],
    hides: Hides::All,
};

/// The name of a field or parameter.
pub(crate) static FIELD: Form = Form {
    says: VALUE.says,
    pattern: VALUE.pattern,
    fits: VALUE.fits,
    misfits: VALUE.misfits,
    hides: Hides::Nothing,
};

/// What a body is.
pub(crate) static CONTENT_TYPE: Form = Form {
    says: HEADER_VALUE.says,
    pattern: HEADER_VALUE.pattern,
    fits: HEADER_VALUE.fits,
    misfits: HEADER_VALUE.misfits,
    hides: Hides::Nothing,
};

pub(crate) static LINE: Form = Form {
    says: "single line",
    pattern: "^.+$",
    fits: &["Not from here."],
    misfits: &[""],
    hides: Hides::Nothing,
};

pub(crate) static ORIGIN: Form = Form {
    says: "`*`, `https://HOST[:PORT]`",
    pattern: r"^(\*|null|[A-Za-z][A-Za-z0-9+.-]*://[^\s/]+)$",
    fits: &["*", "https://www.example.com"],
    misfits: &["www.example.com", "https://www.example.com/", ""],
    hides: Hides::Nothing,
};

pub(crate) static STATUSES: Form = Form {
    says: "status range",
    pattern: "^[2-5][0-9]{2}-[2-5][0-9]{2}$",
    fits: &["200-299"],
    misfits: &["2xx", "100-199"],
    hides: Hides::Nothing,
};

pub(crate) static COUNTED_STATUSES: Form = Form {
    says: "`401`, `4xx`, `400-404`",
    pattern: "^[2-5]([0-9]{2}|xx)$|^[2-5][0-9]{2}-[2-5][0-9]{2}$",
    fits: &["401", "4xx", "400-404"],
    misfits: &["", "6xx", "4x"],
    hides: Hides::Nothing,
};

pub(crate) static MEDIA_TYPE: Form = Form {
    says: "media type",
    pattern: "^[^/,; ]+/[^,; ]+ *(;.*)?$",
    fits: &["application/problem+json", "text/plain; charset=utf-8"],
    misfits: &["", "json"],
    hides: Hides::Nothing,
};

pub(crate) static DESCRIPTOR_TEXT: Form = Form {
    says: "1 to 256 bytes",
    pattern: "^.{1,256}$",
    fits: &["remote_address", "7"],
    misfits: &[""],
    hides: Hides::Nothing,
};
