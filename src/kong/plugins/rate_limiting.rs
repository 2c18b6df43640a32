//! Translates `rate-limiting` and `rate-limiting-advanced` into rules.

use weir_config::document::Item;
use weir_config::sanitize_for_message;
use weir_rules::CompositeKey;

use crate::consumers::groups;
use crate::input::Diagnostics;
use crate::model::{Model, Plugin};
use crate::names::UniqueNames;
use crate::section::SetIfPresent as _;

/// The periods of `rate-limiting`.
const PERIODS: [&str; 6] = ["second", "minute", "hour", "day", "month", "year"];

/// The maximum wait of a rule's `queue`, in seconds.
const QUEUE_WAIT_SECONDS_MAX: f64 = 300.0;
const QUEUE_REQUESTS_MAX: f64 = 65_536.0;

/// How the `policy` of Kong's rate limits maps to a sync mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncPolicyMapping {
    /// The policy selects the mode: `local` stays `local`; `redis` and `cluster` become `gossip`.
    Followed,
    /// The policy is ignored, and all limits use the cluster's sync mode.
    Replaced,
}

/// A converted rate limit rule, with the sync mode that corresponds to its Kong policy.
pub(crate) struct Rule {
    pub(crate) item: Item,
    pub(crate) mode: &'static str,
    name: String,
    /// The path of `limit_by: path`. Kong uses one counter for all requests to exactly this path, and counts other requests by
    /// IP address.
    limit_by_path: Option<String>,
    /// The plugin's `namespace`. Kong shares counters among all plugins in a namespace.
    pub(crate) namespace: Option<String>,
}

/// Converts `plugin` to a rule. The caller restricts it to the routes of the plugin's scope.
pub(crate) fn convert_to_rule(model: &Model<'_>, plugin: &Plugin<'_>, names: &mut UniqueNames) -> Rule {
    let (config, notes) = (&plugin.config, plugin.config.diagnostics);
    let mut item = Item::section(&plugin.location.origin);
    let name = names.allocate(&rule_name(model, plugin));
    item.set("name", &name);
    let scope = plugin.scope;
    let consumer = |at: usize| format!("consumer:{}", model.consumers[at].name);
    let group = |at| format!("group:{}", groups::consumer_group_name(model, at));
    item.set_if_some("for", scope.consumer.map(consumer).or(scope.group.map(group)));
    let is_advanced = plugin.kind == "rate-limiting-advanced";
    let by = match is_advanced {
        true if config.is_set("compound_identifier") => "compound_identifier",
        true => "identifier",
        false => "limit_by",
    };
    let path = put_count_by(model, plugin, &mut item, by);
    let mode = if is_advanced {
        put_advanced_settings(plugin, &mut item, notes)
    } else {
        put_windows(plugin, &mut item, notes);
        config.ignore_fields(&[
            "sync_rate",
            "redis",
            "redis_host",
            "redis_port",
            "redis_password",
            "redis_username",
            "redis_timeout",
            "redis_database",
            "redis_ssl",
            "redis_ssl_verify",
            "redis_server_name",
        ]);
        // Before Kong 3.0, the default policy was `cluster`.
        let is_legacy = model.has_unprefixed_regex_paths;
        let default = if is_legacy { "cluster" } else { "local" };
        let policy = config.text("policy").unwrap_or(default);
        if !["local", "cluster", "redis"].contains(&policy) {
            let problem = format!("unknown policy `{}`", sanitize_for_message(policy));
            config.report_error("policy", problem, "use `local`, `cluster` or `redis`");
        }
        sync_mode(policy)
    };
    put_denial_response(plugin, &mut item);
    let namespace = config.text("namespace").map(str::to_owned);
    config.reject_unknown_fields();
    Rule {
        item,
        mode,
        name,
        limit_by_path: path,
        namespace,
    }
}

/// Returns the sync mode for a Kong policy. Policies that share counters through Redis or the database become `gossip`.
fn sync_mode(policy: &str) -> &'static str {
    if policy == "local" { "local" } else { "gossip" }
}

fn rule_name(model: &Model<'_>, plugin: &Plugin<'_>) -> String {
    let scope = plugin.scope;
    let parts = [
        scope.route.map(|at| model.routes[at].entity.name),
        scope.service.map(|at| model.services[at].name),
        scope.consumer.map(|at| model.consumers[at].name),
        scope.group.map(|at| model.groups[at].name),
    ];
    let mut parts: Vec<&str> = parts.into_iter().flatten().collect();
    parts.retain(|part| !part.is_empty());
    if parts.is_empty() {
        parts.push("everything");
    }
    parts.join("-")
}

fn put_windows(plugin: &Plugin<'_>, item: &mut Item, notes: &Diagnostics) {
    let config = &plugin.config;
    let mut windows = Vec::new();
    let mut shorter: Option<(u64, &str)> = None;
    for period in PERIODS {
        let Some(text) = config.text(period).map(strip_zero_fraction) else {
            continue;
        };
        let Some(limit) = text.parse().ok().filter(|limit| *limit > 0) else {
            let problem = format!("invalid limit `{}`", sanitize_for_message(text));
            config.report_error(period, problem, "use a positive integer");
            continue;
        };
        // Kong rejects this too.
        if let Some((shorter_limit, unit)) = shorter.filter(|(shorter_limit, _)| *shorter_limit > limit) {
            let problem =
                format!("the limit of {limit} makes the limit of {shorter_limit} per {unit} unreachable");
            config.report_error(period, problem, "use higher limits for longer periods");
        }
        shorter = Some((limit, period));
        windows.push(format!("{limit}/{period}"));
    }
    if PERIODS.iter().all(|period| config.text(period).is_none()) {
        let remedy = format!("set at least one of {}", PERIODS.join(", "));
        notes.error(&config.location, "the plugin has no limit", remedy);
    }
    item.put("windows", Item::texts(&config.location.origin, windows));
}

/// Strips a trailing `.0`, because Kong may write integers as `5.0`.
fn strip_zero_fraction(number: &str) -> &str {
    number.strip_suffix(".0").unwrap_or(number)
}

/// Sets the rule's `by` key. If the plugin has `limit_by: path` and the path needs a separate rule, returns that path for
/// [`Rule::limit_by_path`].
fn put_count_by(
    model: &Model<'_>,
    plugin: &Plugin<'_>,
    item: &mut Item,
    key: &'static str,
) -> Option<String> {
    let config = &plugin.config;
    let path = config.text("path");
    config.ignore_fields(&["header_name"]);
    let identifiers = match key {
        "compound_identifier" => config.texts(key),
        _ => vec![config.text(key).unwrap_or("consumer")],
    };
    // A `for` key selects either consumers or a path, not both.
    if identifiers == ["path"] && path.is_some() && !plugin.scope.is_consumer_scoped() {
        item.set("by", "ip");
        return path.map(str::to_owned);
    }
    let mut parts = Vec::new();
    for identifier in identifiers {
        let part = convert_identifier(model, plugin, key, identifier);
        if !parts.contains(&part) {
            parts.push(part);
        }
    }
    if parts.len() > CompositeKey::PARTS_MAX {
        parts.truncate(CompositeKey::PARTS_MAX);
        let problem = format!("more than {} identifiers are not supported", parts.len());
        config.warn(key, problem, "the later ones are ignored");
    }
    item.set("by", parts.join("+"));
    None
}

/// Returns the part of a rule's `by` for one `identifier` of the field `key`.
fn convert_identifier(model: &Model<'_>, plugin: &Plugin<'_>, key: &str, identifier: &str) -> String {
    let config = &plugin.config;
    match identifier {
        // Without authentication, all clients are counted by IP address.
        by @ ("consumer" | "credential") if model.has_authentication => by.to_owned(),
        "ip" | "consumer" | "credential" => "ip".to_owned(),
        "route" => {
            let instead = "a route that is converted to several routes has a counter for each";
            config.warn(key, "counting by `route` may differ", instead);
            "route".to_owned()
        }
        "service" => "upstream".to_owned(),
        "header" => {
            if !config.is_set("header_name") {
                let remedy = "set the name of the header to count by";
                config.report_error("header_name", "missing", remedy);
            }
            format!("header:{}", config.text("header_name").unwrap_or_default())
        }
        other => {
            let subject = config.text("path").map_or(sanitize_for_message(other), |path| {
                format!("{} {}", sanitize_for_message(other), sanitize_for_message(path))
            });
            let problem = format!("counting by `{subject}` is not supported");
            config.warn(key, problem, "requests are counted by IP address");
            "ip".to_owned()
        }
    }
}

/// Adds the settings of `rate-limiting-advanced`, which has limits and window sizes in two lists. Returns the sync mode.
fn put_advanced_settings(plugin: &Plugin<'_>, item: &mut Item, notes: &Diagnostics) -> &'static str {
    let config = &plugin.config;
    let (limits, sizes) = (config.texts("limit"), config.texts("window_size"));
    if limits.len() != sizes.len() || limits.is_empty() {
        let problem = "`limit` and `window_size` must be non-empty lists of equal length";
        notes.error(&config.location, problem, "set one window size per limit");
    }
    let period = |size: &str| match strip_zero_fraction(size) {
        "1" => "second".to_owned(),
        "60" => "minute".to_owned(),
        "3600" => "hour".to_owned(),
        "86400" => "day".to_owned(),
        other => format!("{other}s"),
    };
    let pairs = limits.iter().zip(&sizes);
    let windows = pairs.map(|(limit, size)| format!("{}/{}", strip_zero_fraction(limit), period(size)));
    item.put("windows", Item::texts(&config.location.origin, windows));
    let has_no_penalty = config.read_flag("disable_penalty", false);
    if config.text("window_type").unwrap_or("sliding") == "sliding" {
        item.set("algorithm", "sliding");
        if !has_no_penalty {
            let problem = "Kong also counts denied requests, which penalizes clients that keep retrying";
            let instead = "Weir counts only admitted requests";
            config.warn("disable_penalty", problem, instead);
        }
    }
    put_throttling(plugin, item, notes);
    config.ignore_fields(&["sync_rate", "redis", "dictionary_name", "lock_dictionary_name"]);
    // `compound_identifier` overrides the first, and only `enforce_consumer_groups` uses the second.
    config.ignore_fields(&["identifier", "consumer_groups"]);
    config.warn_unless_default("counter_key", "consumer.id", "each consumer has its own counter");
    config.warn_unless_default("custom_key", "", "requests are counted by their identifier");
    config.warn_unless_default("retry_after_jitter_max", "0", "`Retry-After` has no jitter");
    config.warn_unless_default(
        "enforce_consumer_groups",
        "false",
        "the limits of all consumer groups apply",
    );
    let sync_rate = config.parse::<f64>("sync_rate", "number");
    let is_local = sync_rate.is_some_and(|rate| rate < 0.0);
    let strategy = config.text("strategy").unwrap_or("local");
    sync_mode(if is_local { "local" } else { strategy })
}

/// Converts `throttling` (Kong 3.12) to a queue. Kong retries a request `retry_times` times, `interval` seconds apart.
fn put_throttling(plugin: &Plugin<'_>, item: &mut Item, notes: &Diagnostics) {
    let throttling = plugin.config.read_record("throttling");
    let number = |key, default: f64| match throttling.parse::<f64>(key, "number") {
        Some(number) if !(1.0..=1e6).contains(&number) => {
            let problem = format!("invalid number `{number}`");
            throttling.report_error(key, problem, "use 1 to 1000000");
            default
        }
        number => number.unwrap_or(default),
    };
    let seconds = number("interval", 5.0) * number("retry_times", 3.0).floor();
    let requests = number("queue_limit", 5.0).floor();
    let is_enabled = throttling.read_flag("enabled", false);
    throttling.reject_unknown_fields();
    if !is_enabled {
        return;
    }
    if seconds > QUEUE_WAIT_SECONDS_MAX {
        let problem = format!("a wait of {seconds} s (`interval` times `retry_times`) is not supported");
        let instead = format!("requests wait at most {QUEUE_WAIT_SECONDS_MAX} s");
        notes.warn(&throttling.location, problem, instead);
    }
    if requests > QUEUE_REQUESTS_MAX {
        let problem = format!("a queue of {requests} requests is not supported");
        let instead = format!("at most {QUEUE_REQUESTS_MAX} requests wait per key on each node");
        throttling.warn("queue_limit", problem, instead);
    }
    let mut queue = Item::section(&throttling.location.origin);
    queue.set("wait", format!("{}s", seconds.min(QUEUE_WAIT_SECONDS_MAX).ceil()));
    queue.set("requests_max", requests.min(QUEUE_REQUESTS_MAX));
    item.put("queue", queue);
}

/// Adds the response for denied requests, and whether clients get rate limit headers.
fn put_denial_response(plugin: &Plugin<'_>, item: &mut Item) {
    let config = &plugin.config;
    let mut denied = Item::section(&config.location.origin);
    match config.parse::<u16>("error_code", "status") {
        None | Some(429) => {}
        Some(status @ 400..=599) => denied.set("status", status),
        Some(status) => {
            let problem = format!("invalid error status {status}");
            config.warn("error_code", problem, "denied requests get 429");
        }
    }
    denied.set_if_some("message", config.text("error_message"));
    item.set_if_nonempty("denied", denied);
    if config.read_flag("hide_client_headers", false) {
        item.set("headers", "none");
    }
    // Weir has no external store that could fail.
    config.ignore_fields(&["fault_tolerant"]);
}

impl Rule {
    /// Whether the two rules differ only in their names and in the routes that they apply to.
    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        let normalized = |rule: &Self| {
            let mut item = rule.item.clone();
            item.set("name", "");
            item.to_yaml()
        };
        self.mode == other.mode
            && self.limit_by_path == other.limit_by_path
            && normalized(self) == normalized(other)
    }

    /// Returns whether the plugin needs two rules: one for its `limit_by` path, and one for all other requests.
    pub(crate) fn needs_separate_path_rule(&self) -> bool {
        self.limit_by_path.is_some()
    }

    /// Returns the rule for the `limit_by` path, if there is one, followed by the rule for all other requests.
    pub(crate) fn split_by_path(self, names: &mut UniqueNames) -> Vec<Self> {
        let path_rule = self.limit_by_path.as_ref().map(|path| {
            let name = names.allocate(&format!("{}-path", self.name));
            let mut item = self.item.clone();
            item.set("name", &name);
            item.set("for", format!("path:{path}"));
            item.set("by", "all");
            Self {
                item,
                name,
                limit_by_path: None,
                namespace: None,
                ..self
            }
        });
        path_rule.into_iter().chain([self]).collect()
    }
}
