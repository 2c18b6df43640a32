//! Reads the policies of a route, such as CORS and IP restrictions.

use http::{HeaderName, Method, StatusCode};

use super::{RouteReader, parse_off};
use crate::diagnostics::error::did_you_mean;
use crate::model::routes::basic_auth::BasicAuth;
use crate::model::routes::external_auth::ExternalAuth;
use crate::model::routes::policies::{
    CorrelationId, CorsConfig, IdGenerator, IpRestriction, OriginMatch, Origins, RoutePolicies, SessionCookie,
};
use crate::model::routes::user_agents::{AgentPattern, UserAgents};
use crate::schema::section_reader::{ListItem, Section, Spanned};
use crate::sections::routes::policy_settings as keys;
use crate::sections::routes::values::{
    parse_cors_origin, parse_error_status, parse_header_name, parse_method, parse_mutable_header_name,
    parse_regex, parse_single_line_message,
};
use crate::sections::syntax::parse_network;
use crate::text::scalars::{BadValue, fail, sanitize_for_message};

/// The methods that CORS allows by default: every method that Weir forwards.
const DEFAULT_CORS_METHODS: [Method; 7] = [
    Method::GET,
    Method::HEAD,
    Method::PUT,
    Method::PATCH,
    Method::POST,
    Method::DELETE,
    Method::OPTIONS,
];

impl RouteReader<'_> {
    /// Reads the policies in `section`, and takes absent ones from `defaults`.
    pub(super) fn read_policies(
        self,
        section: &mut Section<'_>,
        defaults: &RoutePolicies,
        upstreams: &mut Vec<Spanned<String>>,
    ) -> RoutePolicies {
        let external_auth = self.read_unless_off(section, "external_auth", |_, section| {
            ExternalAuth::read(section, upstreams)
        });
        let basic_auth = self.read_unless_off(section, "basic_auth", |_, section| BasicAuth::read(section));
        let cookie = self.read_unless_off(section, "session_cookie", |_, section| {
            SessionCookie::read(section)
        });
        let cors = self.read_unless_off(section, "cors", Self::read_cors);
        let restriction = self.read_unless_off(section, "ip_restriction", |reader, section| {
            reader.read_ip_restriction(section, defaults.ip_restriction.as_ref())
        });
        let correlation_id = self.read_unless_off(section, "correlation_id", Self::read_correlation_id);
        let user_agents = self.read_unless_off(section, "user_agents", Self::read_user_agent_filter);
        let bytes_max = section.read_optional_spanned(&keys::BODY_BYTES_MAX);
        RoutePolicies {
            cors: cors.unwrap_or_else(|| defaults.cors.clone()),
            ip_restriction: restriction.unwrap_or_else(|| defaults.ip_restriction.clone()),
            user_agents: user_agents.unwrap_or_else(|| defaults.user_agents.clone()),
            body_bytes_max: bytes_max.map_or(defaults.body_bytes_max, |found| found.value),
            correlation_id: correlation_id.unwrap_or_else(|| defaults.correlation_id.clone()),
            external_auth: external_auth.unwrap_or_else(|| defaults.external_auth.clone()),
            basic_auth: basic_auth.unwrap_or_else(|| defaults.basic_auth.clone()),
            session_cookie: cookie.unwrap_or_else(|| defaults.session_cookie.clone()),
            tls_passthrough: false,
        }
    }

    /// Reads the section under `key` with `read`. Returns `Some(None)` if the value is `off`, and `None` if the key is absent.
    fn read_unless_off<T>(
        self,
        section: &mut Section<'_>,
        key: &'static str,
        read: impl FnOnce(Self, &mut Section<'_>) -> Option<T>,
    ) -> Option<Option<T>> {
        if !section.is_section(key) {
            return section.value(key, parse_off).map(|_| None);
        }
        let mut inner = section.section(key);
        let found = read(self, &mut inner);
        inner.finish();
        Some(found)
    }

    fn read_cors(self, section: &mut Section<'_>) -> Option<CorsConfig> {
        let origins = self.read_cors_origins(section);
        let methods = section.values("methods", parse_method).map(Spanned::into_values);
        let headers = section.values("headers", parse_header_name);
        let exposed = section.list_of("exposed_headers", parse_header_name);
        let credentials = section.read_optional_spanned(&keys::CORS_ALLOW_CREDENTIALS);
        if let Some(credentials) = credentials.as_ref().filter(|found| found.value)
            && origins == Origins::Any
        {
            let problem = "CORS credentials cannot be allowed for all origins";
            let remedy = "list the allowed `origins`, or remove `credentials`";
            self.report.error(&credentials.at, problem, remedy);
        }
        Some(CorsConfig {
            origins,
            methods: methods.unwrap_or_else(|| DEFAULT_CORS_METHODS.to_vec()),
            headers: headers.map(Spanned::into_values),
            exposed_headers: exposed,
            credentials: credentials.is_some_and(|found| found.value),
            max_age: section.read_optional(&keys::CORS_MAX_AGE),
            private_network: section.read(&keys::CORS_PRIVATE_NETWORK),
            preflight_continue: section.read(&keys::PREFLIGHT_CONTINUE),
        })
    }

    /// Reads the allowed CORS origins, which default to `*`.
    fn read_cors_origins(self, section: &mut Section<'_>) -> Origins {
        let Some(elements) = section.values_or_sections("origins", parse_cors_origin) else {
            return Origins::Any;
        };
        let mut allowed = Vec::new();
        for element in elements {
            match element {
                ListItem::Value(Spanned { value: None, .. }) => return Origins::Any,
                ListItem::Value(Spanned {
                    value: Some(origin), ..
                }) => allowed.push(OriginMatch::Exact(origin)),
                ListItem::Section(mut section) => {
                    section.require("regex", "use an origin or `regex: …`");
                    let pattern = section.value("regex", parse_regex);
                    allowed.extend(pattern.map(|found| OriginMatch::Regex(found.value)));
                    section.finish();
                }
            }
        }
        Origins::These(allowed)
    }

    /// Reads the IP restriction of a route, or returns `None` for an empty denylist. `inherited` is the restriction from
    /// `all_routes`, which the route's restriction replaces.
    fn read_ip_restriction(
        self,
        section: &mut Section<'_>,
        inherited: Option<&IpRestriction>,
    ) -> Option<IpRestriction> {
        // `/v1/config` prints a denylist with all four keys and `allow: []`. That form is valid with a warning.
        let is_printed_denylist = section.peek("deny").is_some_and(|deny| !deny.is_empty())
            && section
                .peek("allow")
                .is_some_and(|allow| matches!(allow.value, crate::tree::Value::List(_)))
            && section.has("status")
            && section.has("message");
        if !is_printed_denylist {
            let remedy = "add a CIDR range, or remove the key to admit all addresses; `deny: [0.0.0.0/0, \"::/0\"]` admits none";
            section.reject_empty("allow", remedy);
        }
        if inherited.is_some() && !section.has("allow") {
            let remedy =
                "add a CIDR range, or set `ip_restriction: off` to lift the restriction of `all_routes`";
            section.reject_empty("deny", remedy);
        }
        let allow = section.list_of("allow", parse_network);
        let deny = section.list_of("deny", parse_network);
        if !section.has("allow") && !section.has("deny") {
            let remedy = "add CIDR ranges to `allow` or `deny`";
            self.report
                .error(&section.at, "the IP restriction is empty", remedy);
        }
        let restricts = !(allow.is_empty() && deny.is_empty());
        let default_message = "Your IP address is not allowed".to_owned();
        restricts.then_some(IpRestriction {
            allow,
            deny,
            status: section.value_or("status", parse_error_status, StatusCode::FORBIDDEN),
            message: section.value_or("message", parse_single_line_message, default_message),
        })
    }

    fn read_user_agent_filter(self, section: &mut Section<'_>) -> Option<UserAgents> {
        let allowed = |text: &str| match text {
            "" => fail("an empty pattern would allow every user agent", "remove it"),
            text => parse_user_agent_pattern(text),
        };
        let allow = section.list_of("allow", allowed);
        let deny = section.list_of("deny", parse_user_agent_pattern);
        let deny_robots = section.read(&keys::DENY_ROBOTS);
        if deny.is_empty() && !deny_robots {
            let remedy = "add patterns to `deny`, or set `deny_robots: true`";
            self.report
                .error(&section.at, "the user agent filter denies nothing", remedy);
        }
        Some(UserAgents {
            allow,
            deny,
            deny_robots,
        })
    }

    fn read_correlation_id(self, section: &mut Section<'_>) -> Option<CorrelationId> {
        let name = HeaderName::from_static("x-correlation-id");
        Some(CorrelationId {
            header: section.value_or("header", parse_mutable_header_name, name),
            generator: section.value_or("generator", parse_id_generator, IdGenerator::default()),
            echo: section.read(&keys::ECHO_CORRELATION_ID),
        })
    }
}

fn parse_user_agent_pattern(text: &str) -> Result<AgentPattern, BadValue> {
    AgentPattern::try_new(text).or_else(|error| {
        let shown = sanitize_for_message(text);
        let problem = format!("invalid regular expression `{shown}`: {error}");
        fail(problem, "")
    })
}

fn parse_id_generator(text: &str) -> Result<IdGenerator, BadValue> {
    let known = [IdGenerator::Uuid, IdGenerator::Counter];
    let found = known.into_iter().find(|generator| generator.name() == text);
    let name = sanitize_for_message(text);
    let problem = format!("invalid generator `{name}`: expected `uuid` or `counter`");
    found.map_or_else(|| fail(problem, did_you_mean(text, ["uuid", "counter"])), Ok)
}
