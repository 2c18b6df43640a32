//! The format versions and the fields of Kong's declarative configuration.

use weir_config::sanitize_for_message;

use crate::input::Record;

/// The format versions in which regex paths need no leading `~` (Kong before 3.0).
pub(super) const LEGACY_FORMAT_VERSIONS: [&str; 2] = ["1.1", "2.1"];

const FORMAT_VERSIONS: [&str; 3] = ["1.1", "2.1", "3.0"];

/// The fields that Kong 3.15 and decK accept in each kind of record, whether or not Weir reads them.
pub(super) const SERVICE_KEYS: [&str; 18] = [
    "ca_certificates",
    "client_certificate",
    "connect_timeout",
    "enabled",
    "host",
    "name",
    "path",
    "plugins",
    "port",
    "protocol",
    "read_timeout",
    "retries",
    "routes",
    "tls_sans",
    "tls_verify",
    "tls_verify_depth",
    "url",
    "write_timeout",
];

pub(super) const ROUTE_KEYS: [&str; 20] = [
    "destinations",
    "expression",
    "headers",
    "hosts",
    "https_redirect_status_code",
    "methods",
    "name",
    "path_handling",
    "paths",
    "plugins",
    "preserve_host",
    "priority",
    "protocols",
    "regex_priority",
    "request_buffering",
    "response_buffering",
    "service",
    "snis",
    "sources",
    "strip_path",
];

pub(super) const UPSTREAM_KEYS: [&str; 20] = [
    "algorithm",
    "client_certificate",
    "hash_fallback",
    "hash_fallback_header",
    "hash_fallback_query_arg",
    "hash_fallback_uri_capture",
    "hash_on",
    "hash_on_cookie",
    "hash_on_cookie_path",
    "hash_on_header",
    "hash_on_query_arg",
    "hash_on_uri_capture",
    "healthchecks",
    "host_header",
    "name",
    "slots",
    "sticky_sessions_cookie",
    "sticky_sessions_cookie_path",
    "targets",
    "use_srv_name",
];

pub(super) const CONSUMER_KEYS: [&str; 12] = [
    "acls",
    "basicauth_credentials",
    "custom_id",
    "groups",
    "hmacauth_credentials",
    "jwt_secrets",
    "keyauth_credentials",
    "keyauth_enc_credentials",
    "mtls_auth_credentials",
    "oauth2_credentials",
    "plugins",
    "username",
];

pub(super) const GROUP_KEYS: [&str; 3] = ["consumers", "name", "plugins"];

pub(super) const TARGET_KEYS: [&str; 5] = ["failover", "name", "target", "upstream", "weight"];

/// The top-level keys that have no equivalent in Weir. Clients that use credentials of these kinds are rejected, and routes that
/// use a cloned or custom plugin are closed, as for any unknown plugin.
pub(super) const UNSUPPORTED_TOP_LEVEL_KEYS: [&str; 23] = [
    "acme_storage",
    "ca_certificates",
    "certificates",
    "cloned_plugins",
    "custom_entities",
    "custom_plugins",
    "degraphql_routes",
    "graphql_ratelimiting_cost_decorations",
    "hmacauth_credentials",
    "key_sets",
    "keyauth_enc_credentials",
    "keys",
    "licenses",
    "mtls_auth_credentials",
    "oauth2_authorization_codes",
    "oauth2_credentials",
    "oauth2_tokens",
    "partials",
    "rbac_roles",
    "service_packages",
    "snis",
    "vaults",
    "workspaces",
];

pub(super) fn check_version(root: &Record<'_>, version: Option<&str>) {
    let (problem, remedy) = match version {
        Some(version) if FORMAT_VERSIONS.contains(&version) => return,
        Some(version) => (
            format!("unsupported format version `{}`", sanitize_for_message(version)),
            format!("use one of {}", FORMAT_VERSIONS.join(", ")),
        ),
        None => (
            "missing, so the file is not a Kong declarative configuration".to_owned(),
            "use the output of `deck gateway dump` or `kong config db_export`".to_owned(),
        ),
    };
    root.report_error("_format_version", problem, remedy);
}
