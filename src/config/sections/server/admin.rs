//! The section `admin`: the listener of the admin API.

use std::net::SocketAddr;

use serde_json::json;

use crate::diagnostics::error::ErrorCollector;
use crate::model::listeners::{ListenerConfig, addresses_conflict};
use crate::model::server::AdminConfig;
use crate::schema::forms::{ADDRESS, SECRET};
use crate::schema::section_reader::{Section, Spanned};
use crate::schema::setting::{Setting, Settings, key, section};
use crate::schema::values::ValueType::Text;
use crate::text::scalars::{parse_secret, parse_socket_addr};

static LISTEN: Setting<SocketAddr> = key("listen", Text(&ADDRESS))
    .doc("Admin API address. Requires `token` unless loopback.")
    // The default port is the proxy's port plus one. The address is loopback, because the admin API can switch the sync mode
    // of the whole cluster.
    .default("127.0.0.1:8001")
    .flag("--admin", "ADDR:PORT")
    .help("Admin API address; requires --admin-token unless it is a loopback address")
    .to_json(|config| json!(config.admin.listen))
    .parse_with(parse_socket_addr);

static BEARER_TOKEN: Setting<String> = key("token", Text(&SECRET))
    .doc("Admin token for `/v1/`. Prefer the variable: other users can read process arguments.")
    .flag("--admin-token", "TOKEN")
    .help(
        "Admin token, which the admin API requires as a bearer token. Prefer the environment variable: other users can read process \
         arguments",
    )
    .to_json(|config| json!(config.admin.token))
    .parse_with(parse_secret);

pub(crate) static ADMIN: Settings = section("admin", &[LISTEN.key, BEARER_TOKEN.key]);

/// Reads the `admin` section, and checks that its address does not conflict with a proxy listener.
pub(crate) fn read(
    root: &mut Section<'_>,
    listeners: &[Spanned<ListenerConfig>],
    report: &ErrorCollector,
) -> AdminConfig {
    let mut section = root.section("admin");
    let address = section.read_optional_spanned(&LISTEN);
    let token = section.read_optional(&BEARER_TOKEN);
    if let Some(address) = &address
        && !address.value.ip().is_loopback()
        && !section.has("token")
    {
        let exposed = &address.value;
        let problem =
            format!("the admin API listens on non-loopback address `{exposed}` without an admin token");
        let remedy = "set `admin.token` (WEIR_ADMIN_TOKEN), or listen on 127.0.0.1";
        report.error(&address.at, problem, remedy);
    }
    let configured = address.as_ref().map(|found| found.value);
    let listen = configured.unwrap_or_else(|| LISTEN.default());
    let mut listeners = listeners.iter();
    if let Some(client) = listeners.find(|found| addresses_conflict(found.value.address, listen)) {
        let at = address.as_ref().map_or(&client.at, |found| &found.at);
        let problem = format!(
            "the proxy and the admin API both listen on port {}",
            listen.port()
        );
        report.error(at, problem, "use different ports");
    }
    section.finish();
    AdminConfig { listen, token }
}
