//! The environment variables of envoyproxy/ratelimit (src/settings/settings.go), with its defaults. Does no I/O.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use weir_config::{ConfigError, Origin};

use super::config::loader::LoadOptions;
use crate::decision::state::ResponseOptions;
use crate::protocol::unit::MonthLength;
use crate::server::tls::{ClientTlsFiles, KeyPairFiles, ServerTlsFiles};

/// The prefixes of variables that have no effect in Weir: those of envoyproxy/ratelimit, of its libraries and of Go.
const IGNORED_PREFIXES: [&str; 27] = [
    "BACKEND_TYPE",
    "CACHE_KEY_PREFIX",
    "CONFIG_GRPC_XDS_SERVER_CONNECT_RETRY_INTERVAL",
    "DOG_STATSD_MOGRIFIER_",
    "EXPIRATION_JITTER_MAX_SECONDS",
    "GODEBUG",
    "GOGC",
    "GOMAXPROCS",
    "GOMEMLIMIT",
    "GOSTATS_",
    "GRPC_ENFORCE_ALPN_ENABLED",
    "GRPC_GO_",
    "GRPC_MAX_CONCURRENT_STREAMS",
    "GRPC_MAX_CONNECTION_AGE_GRACE",
    "LIMIT_PER_UNIT_HEADERS_ENABLED",
    "LIMIT_REQUEST_",
    "LOCAL_CACHE_SIZE_IN_BYTES",
    "MEMCACHE_",
    "OTEL_",
    "REDIS_",
    "SANITIZE_DESCRIPTOR_METRIC_DOTS",
    "TRACING_",
    "USE_CALENDAR_YEAR_RATE_LIMIT",
    "USE_DOG_STATSD_MOGRIFIERS",
    "WEEK_RATE_LIMIT_RESET_DAY",
    "XDS_CLIENT_",
    "YEAR_RATE_LIMIT_START_MONTH",
];

/// The cap on durations, so that adding one to the current time cannot overflow.
const DURATION_MAX: Duration = Duration::from_secs(3_650 * 86_400);

/// The settings of `weir ratelimit`.
#[non_exhaustive]
pub struct Environment {
    pub(crate) http_address: HostPort,
    pub(crate) debug_address: HostPort,
    pub(crate) grpc_address: HostPort,
    pub(crate) grpc_socket: Option<PathBuf>,
    pub(crate) connection_age_max: Duration,
    pub(crate) tls: Option<ServerTlsFiles>,
    pub(crate) config_source: ConfigSource,
    pub(crate) load_options: LoadOptions,
    /// Whether to start without waiting for the first configuration.
    pub force_start: bool,
    pub(crate) health_requires_domain: bool,
    pub(crate) response_options: ResponseOptions,
    pub(crate) near_limit_ratio: f32,
    pub(crate) statsd: Option<StatsdSettings>,
    pub(crate) prometheus: Option<PrometheusSettings>,
    /// `LOG_LEVEL`, as a log filter.
    pub log_filter: &'static str,
    /// Whether `LOG_FORMAT` is `json`.
    pub log_json: bool,
    /// Names of the variables that are set and have no effect.
    pub ignored: Vec<String>,
}

/// A host name or address, and a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HostPort {
    pub(crate) host: String,
    pub(crate) port: u16,
}

pub(crate) enum ConfigSource {
    Files(FileSettings),
    Xds(Box<XdsSettings>),
}

#[derive(Clone)]
pub(crate) struct FileSettings {
    pub(crate) runtime_root: PathBuf,
    pub(crate) config_directory: PathBuf,
    /// The parent directory and name prefix of additional configuration paths next to `directory`, such as `config.yaml` next
    /// to `config`. This matches envoyproxy/ratelimit: with `watch_root`, it loads every path whose dot-separated name starts
    /// with the value of `RUNTIME_APPDIRECTORY` and a dot.
    pub(crate) sibling_config_prefix: Option<(PathBuf, String)>,
    pub(crate) watch_root: bool,
    pub(crate) ignore_dotfiles: bool,
}

pub(crate) struct XdsSettings {
    pub(crate) server: HostPort,
    /// A Unix socket that is used instead of a TCP connection to `server`.
    pub(crate) unix_socket_path: Option<PathBuf>,
    pub(crate) node_id: String,
    pub(crate) node_metadata: Vec<(String, String)>,
    pub(crate) headers: HeaderMap,
    pub(crate) tls: Option<ClientTlsFiles>,
}

pub(crate) struct StatsdSettings {
    pub(crate) server: HostPort,
    pub(crate) is_dogstatsd: bool,
    pub(crate) is_udp: bool,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) interval: Duration,
}

pub(crate) struct PrometheusSettings {
    pub(crate) address: HostPort,
    pub(crate) path: String,
    pub(crate) mapping_file_path: Option<PathBuf>,
    pub(crate) response_time_in_ms: bool,
}

impl Environment {
    /// Reads `variables`. Empty values count as unset.
    ///
    /// # Errors
    /// Every invalid variable.
    pub fn new(variables: impl IntoIterator<Item = (String, String)>) -> Result<Self, Vec<ConfigError>> {
        let variables = variables.into_iter().filter(|(_, value)| !value.is_empty());
        let mut reader = EnvReader {
            variables: variables.collect(),
            errors: Vec::new(),
        };
        let environment = reader.read_environment();
        let errors = reader.errors;
        errors.is_empty().then_some(environment).ok_or(errors)
    }

    /// Returns the conventional name of the Kubernetes Service in front of the replicas.
    #[must_use]
    pub fn service_name(&self) -> &str {
        match &self.config_source {
            ConfigSource::Xds(xds) if xds.node_id != "default" => &xds.node_id,
            _ => "ratelimit",
        }
    }
}

struct EnvReader {
    variables: BTreeMap<String, String>,
    errors: Vec<ConfigError>,
}

impl EnvReader {
    fn read_environment(&mut self) -> Environment {
        let has_stats = !self.read_bool("DISABLE_STATS", false);
        let statsd = self.read_statsd_settings().filter(|_| has_stats);
        let is_ignored = |name: &&String| {
            IGNORED_PREFIXES.iter().any(|start| name.starts_with(start))
                || (*name == "EXTRA_TAGS" && statsd.is_none())
        };
        let ignored = self.variables.keys().filter(is_ignored).cloned().collect();
        let month_length = match self.read_bool("USE_CALENDAR_MONTH_RATE_LIMIT", false) {
            true => MonthLength::Calendar,
            false => MonthLength::ThirtyDays,
        };
        Environment {
            ignored,
            http_address: self.read_host_port(("HOST", "0.0.0.0"), ("PORT", 8080)),
            debug_address: self.read_host_port(("DEBUG_HOST", "0.0.0.0"), ("DEBUG_PORT", 6070)),
            grpc_address: self.read_host_port(("GRPC_HOST", "0.0.0.0"), ("GRPC_PORT", 8081)),
            grpc_socket: self.read_path("GRPC_UDS"),
            connection_age_max: self.read_duration("GRPC_MAX_CONNECTION_AGE", 86_400),
            tls: self.read_server_tls(),
            config_source: self.read_config_source(),
            load_options: LoadOptions {
                merge_domains: self.read_bool("MERGE_DOMAIN_CONFIG", false),
                month_length,
            },
            force_start: self.read_bool("FORCE_START_WITHOUT_INITIAL_CONFIG", false),
            health_requires_domain: self.read_bool("HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED", false),
            response_options: self.read_response_options(month_length),
            near_limit_ratio: self.parse_or("NEAR_LIMIT_RATIO", "a number such as `0.8`", 0.8),
            statsd,
            prometheus: self.read_prometheus_settings().filter(|_| has_stats),
            log_filter: self
                .parse("LOG_LEVEL", "`debug`, `info`, `warn` or `error`", log_filter)
                .unwrap_or("warn"),
            log_json: self.text("LOG_FORMAT", "text").eq_ignore_ascii_case("json"),
        }
    }

    fn read_response_options(&mut self, month_length: MonthLength) -> ResponseOptions {
        let headers = [
            self.text("LIMIT_LIMIT_HEADER", "RateLimit-Limit"),
            self.text("LIMIT_REMAINING_HEADER", "RateLimit-Remaining"),
            self.text("LIMIT_RESET_HEADER", "RateLimit-Reset"),
        ];
        let mut flag = |name| self.read_bool(name, false);
        ResponseOptions {
            month_length,
            shadow_mode: flag("SHADOW_MODE"),
            quota_mode: flag("QUOTA_MODE"),
            emits_dynamic_metadata: flag("RESPONSE_DYNAMIC_METADATA"),
            stop_increment_over_limit: flag("STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT"),
            rate_limit_header_names: flag("LIMIT_RESPONSE_HEADERS_ENABLED").then_some(headers),
        }
    }

    fn read_server_tls(&mut self) -> Option<ServerTlsFiles> {
        if !self.read_bool("GRPC_SERVER_USE_TLS", false) {
            return None;
        }
        let identity = self.read_key_pair_paths("GRPC_SERVER_TLS_CERT", "GRPC_SERVER_TLS_KEY");
        if identity.is_none() {
            let remedy = "set GRPC_SERVER_TLS_CERT and GRPC_SERVER_TLS_KEY";
            self.record_error("GRPC_SERVER_USE_TLS", "requires a certificate", remedy);
        }
        let client_ca = self.read_path("GRPC_CLIENT_TLS_CACERT");
        let client_name = self.get("GRPC_CLIENT_TLS_SAN");
        if client_ca.is_none() && client_name.is_some() {
            let problem = "cannot be enforced without a CA";
            let remedy = "set GRPC_CLIENT_TLS_CACERT, or remove it";
            self.record_error("GRPC_CLIENT_TLS_SAN", problem, remedy);
        }
        Some(ServerTlsFiles {
            identity: identity?,
            client_ca,
            client_name,
        })
    }

    fn read_config_source(&mut self) -> ConfigSource {
        let is_xds = self.parse("CONFIG_TYPE", "`FILE` or `GRPC_XDS_SOTW`", |text| match text {
            "FILE" => Some(false),
            "GRPC_XDS_SOTW" => Some(true),
            _ => None,
        });
        if is_xds == Some(true) {
            return ConfigSource::Xds(Box::new(self.read_xds_settings()));
        }
        let root = PathBuf::from(self.text("RUNTIME_ROOT", "/srv/runtime_data/current"));
        // Go's `filepath.Join` appends absolute paths too.
        let parent = root.join(self.text("RUNTIME_SUBDIRECTORY", "").trim_start_matches('/'));
        let name = self.text("RUNTIME_APPDIRECTORY", "config");
        let watch_root = self.read_bool("RUNTIME_WATCH_ROOT", true);
        ConfigSource::Files(FileSettings {
            runtime_root: root,
            config_directory: parent.join(name.trim_start_matches('/')),
            sibling_config_prefix: watch_root.then(|| (parent, format!("{name}."))),
            watch_root,
            ignore_dotfiles: self.read_bool("RUNTIME_IGNOREDOTFILES", false),
        })
    }

    fn read_xds_settings(&mut self) -> XdsSettings {
        let expected = "HOST:PORT or unix:PATH";
        let target = self.parse("CONFIG_GRPC_XDS_SERVER_URL", expected, parse_grpc_target);
        let (server, socket) = target.unwrap_or_else(|| (HostPort::new("localhost", 18_000), None));
        let metadata = self.text("CONFIG_GRPC_XDS_NODE_METADATA", "");
        let metadata = metadata.split(',').filter_map(|pair| pair.split_once('='));
        let header = |(name, value): (String, String)| {
            let name = HeaderName::try_from(name).ok()?;
            Some((name, HeaderValue::from_bytes(value.as_bytes()).ok()?))
        };
        let variable = "CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS";
        let headers = self.parse(variable, "NAME:VALUE,NAME:VALUE", |text| {
            parse_key_value_pairs(text)?.into_iter().map(header).collect()
        });
        let uses_tls = self.read_bool("CONFIG_GRPC_XDS_SERVER_USE_TLS", false);
        let tls = uses_tls.then(|| ClientTlsFiles {
            identity: self.read_key_pair_paths(
                "CONFIG_GRPC_XDS_CLIENT_TLS_CERT",
                "CONFIG_GRPC_XDS_CLIENT_TLS_KEY",
            ),
            ca: self.read_path("CONFIG_GRPC_XDS_SERVER_TLS_CACERT"),
            server_name: self.get("CONFIG_GRPC_XDS_SERVER_TLS_SAN"),
        });
        let metadata = metadata.map(|(key, value)| (key.to_owned(), value.to_owned()));
        XdsSettings {
            server,
            unix_socket_path: socket,
            node_id: self.text("CONFIG_GRPC_XDS_NODE_ID", "default"),
            node_metadata: metadata.collect(),
            headers: headers.unwrap_or_default(),
            tls,
        }
    }

    fn read_statsd_settings(&mut self) -> Option<StatsdSettings> {
        let is_dogstatsd = self.read_bool("USE_DOG_STATSD", false);
        (self.read_bool("USE_STATSD", true) || is_dogstatsd).then(|| StatsdSettings {
            server: self.read_host_port(("STATSD_HOST", "localhost"), ("STATSD_PORT", 8125)),
            is_dogstatsd,
            is_udp: is_dogstatsd || self.text("STATSD_PROTOCOL", "tcp").starts_with("udp"),
            tags: self
                .parse("EXTRA_TAGS", "KEY:VALUE,KEY:VALUE", parse_key_value_pairs)
                .unwrap_or_default(),
            interval: self.read_duration("STATS_FLUSH_INTERVAL", 10),
        })
    }

    fn read_prometheus_settings(&mut self) -> Option<PrometheusSettings> {
        let is_enabled = self.read_bool("USE_PROMETHEUS", false);
        is_enabled.then(|| PrometheusSettings {
            address: self.parse_or("PROMETHEUS_ADDR", "HOST:PORT or :PORT", HostPort::new("", 9090)),
            path: self.text("PROMETHEUS_PATH", "/metrics"),
            mapping_file_path: self.read_path("PROMETHEUS_MAPPER_YAML"),
            response_time_in_ms: self.read_bool("PROMETHEUS_RESPONSE_TIME_AS_MILLISECONDS", false),
        })
    }

    fn get(&self, name: &str) -> Option<String> {
        self.variables.get(name).cloned()
    }

    fn text(&self, name: &str, default: &str) -> String {
        self.get(name).unwrap_or_else(|| default.to_owned())
    }

    fn read_path(&self, name: &str) -> Option<PathBuf> {
        self.get(name).map(PathBuf::from)
    }

    fn read_key_pair_paths(&self, cert: &str, key: &str) -> Option<KeyPairFiles> {
        Some(KeyPairFiles {
            cert: self.read_path(cert)?,
            key: self.read_path(key)?,
        })
    }

    /// Reads a boolean variable, in any spelling that Go's `strconv.ParseBool` accepts.
    fn read_bool(&mut self, name: &'static str, default: bool) -> bool {
        let flag = self.parse(name, "`true` or `false`", |text| match text {
            "1" | "t" | "T" | "true" | "True" | "TRUE" => Some(true),
            "0" | "f" | "F" | "false" | "False" | "FALSE" => Some(false),
            _ => None,
        });
        flag.unwrap_or(default)
    }

    /// Reads a duration variable. Zero means unlimited, as in gRPC's keepalive parameters.
    fn read_duration(&mut self, name: &'static str, default_seconds: u64) -> Duration {
        let parse = |text: &str| humantime::parse_duration(text).ok();
        match self.parse(name, "a duration such as `30s`", parse) {
            None => Duration::from_secs(default_seconds),
            Some(Duration::ZERO) => DURATION_MAX,
            Some(duration) => duration.min(DURATION_MAX),
        }
    }

    fn read_host_port(&mut self, host: (&str, &str), port: (&'static str, u16)) -> HostPort {
        let number = self.parse_or(port.0, "a port number", port.1);
        HostPort::new(&self.text(host.0, host.1), number)
    }

    /// Parses the variable `name` with `FromStr`. Returns `default` if it is unset or invalid.
    fn parse_or<T: FromStr>(&mut self, name: &'static str, expected: &str, default: T) -> T {
        let value = self.parse(name, expected, |text| text.parse().ok());
        value.unwrap_or(default)
    }

    /// Parses the variable `name`, and records an error if it is invalid. The error omits the value, which may be a secret.
    fn parse<T>(
        &mut self,
        name: &'static str,
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Option<T> {
        let value = parse(self.variables.get(name)?);
        if value.is_none() {
            self.record_error(name, "invalid value", &format!("use {expected}"));
        }
        value
    }

    fn record_error(&mut self, name: &'static str, problem: &str, remedy: &str) {
        self.errors.push(ConfigError {
            origin: Origin::Variable(name.into()),
            key: String::new(),
            problem: problem.to_owned(),
            remedy: remedy.to_owned(),
        });
    }
}

/// Parses a gRPC target (doc/naming.md of grpc/grpc) into the authority, and the path of a Unix socket.
fn parse_grpc_target(text: &str) -> Option<(HostPort, Option<PathBuf>)> {
    const DEFAULT_PORT: u16 = 443;
    let path = text.strip_prefix("unix://");
    if let Some(path) = path.or_else(|| text.strip_prefix("unix:")) {
        return Some((HostPort::new("localhost", DEFAULT_PORT), Some(path.into())));
    }
    let address = text.strip_prefix("dns:///");
    let address = address.or_else(|| text.strip_prefix("passthrough:///"));
    match address.unwrap_or(text) {
        host if !host.contains([':', '/']) => Some((HostPort::new(host, DEFAULT_PORT), None)),
        address => Some((address.parse().ok()?, None)),
    }
}

fn parse_key_value_pairs(text: &str) -> Option<BTreeMap<String, String>> {
    let to_owned = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
    let pairs = text.split(',').map(|pair| pair.split_once(':').map(to_owned));
    pairs.collect()
}

fn log_filter(level: &str) -> Option<&'static str> {
    match level.to_ascii_lowercase().as_str() {
        // Enable debug logs only for Weir, because libraries would log every HTTP/2 frame.
        "trace" | "debug" => Some("info,weir=debug"),
        "info" => Some("info"),
        "warn" | "warning" => Some("warn"),
        "error" | "fatal" | "panic" => Some("error"),
        _ => None,
    }
}

impl HostPort {
    pub(crate) fn new(host: &str, port: u16) -> Self {
        let host = host.trim_matches(['[', ']']).to_owned();
        Self { host, port }
    }

    /// Returns the host and port as a tuple, for DNS resolution.
    pub(crate) fn as_tuple(&self) -> (&str, u16) {
        (&self.host, self.port)
    }
}

impl FromStr for HostPort {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (host, port) = text.rsplit_once(':').filter(|_| !text.contains('/')).ok_or(())?;
        Ok(Self::new(host, port.parse().map_err(drop)?))
    }
}

impl Display for HostPort {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}
