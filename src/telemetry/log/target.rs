//! Derives the log target of a module at compile time: `weir_cluster::clock` logs as `weir::cluster::clock`.

/// The modules that have moved since their log target was released, as pairs of current and former path. Both paths omit the
/// prefix `weir_`.
const MOVED_MODULES: &[(&str, &str)] = &[
    ("admin::api::router", "admin::api"),
    ("admin::limits::client_overrides", "admin::overrides"),
    ("admin::server", "admin"),
    ("cli::commands::ratelimit", "cli::ratelimit"),
    ("cli::commands::run", "cli::run"),
    ("cluster::crypto::key_file", "cluster::keys"),
    ("cluster::discovery::advertise", "cluster::advertise"),
    ("cluster::discovery::task", "cluster::discovery"),
    ("cluster::driver::event_loop", "cluster::driver"),
    (
        "cluster::membership::chitchat_transport",
        "cluster::gossip_socket",
    ),
    ("cluster::membership::node_states", "cluster::membership"),
    ("cluster::membership::record_cache", "cluster::records"),
    ("cluster::membership::task", "cluster::membership"),
    ("cluster::snapshot::writer", "cluster::snapshot::keeper"),
    ("cluster::start", "cluster"),
    ("cluster::transport::socket", "cluster::transport"),
    ("controller::controller", "apiserver::attend"),
    ("controller::leader_election::elector", "apiserver::lease"),
    ("controller::metrics", "apiserver::metrics"),
    ("controller::reconciler", "apiserver::keeper"),
    ("controller::reflector::fetcher", "apiserver::fetch"),
    ("controller::reflector::publisher", "apiserver::keeper"),
    ("controller::reflector::watcher", "apiserver::follow"),
    ("controller::status_writer::writer", "apiserver::writer"),
    ("experiments::compare::measurement", "experiments::compare::run"),
    ("gateway::admin::clients", "gateway::clients"),
    ("gateway::admin::snapshots", "gateway::snapshots"),
    ("gateway::kubernetes", "gateway::objects"),
    ("gateway::lifecycle", "gateway"),
    ("gateway::standalone::key_rotation", "gateway::standalone::keys"),
    ("node::counts::ban_log", "node::counts::bans"),
    ("proxy::downstream::handshake", "proxy::downstream::transport"),
    ("proxy::runtime::memory_budget", "proxy::memory"),
    ("proxy::server::accept", "proxy::downstream::listener"),
    ("proxy::server::listener_manager", "proxy::downstream::reception"),
    ("proxy::server::reload", "proxy::reload"),
    ("proxy::server::worker_thread", "proxy::downstream::run"),
    ("proxy::state::jwks", "proxy::issuers"),
    ("proxy::telemetry::trace", "proxy::trace"),
    ("proxy::transport::tls::reload_status", "proxy::tls::renewal"),
    ("proxy::transport::tls::watcher", "proxy::tls::watch"),
    (
        "proxy::upstream::client::http2::driver",
        "proxy::upstream::http2::driver",
    ),
    ("proxy::upstream::cluster::state", "proxy::upstream::state"),
    ("proxy::upstream::discovery::dns", "proxy::upstream::resolve"),
    (
        "proxy::upstream::discovery::services",
        "proxy::upstream::services",
    ),
    ("proxy::upstream::load_balancer::worker", "proxy::upstream::local"),
    (
        "proxy::upstream::maintenance::health_check",
        "proxy::upstream::check",
    ),
    ("proxy::upstream::maintenance::thread", "proxy::upstream::attend"),
    ("ratelimit_service::server::listener", "ratelimit::server"),
    ("ratelimit_service::server::tls", "ratelimit::standalone::tls"),
    ("ratelimit_service::service", "ratelimit"),
    (
        "ratelimit_service::standalone::lifecycle",
        "ratelimit::standalone",
    ),
    (
        "ratelimit_service::standalone::peer_discovery",
        "ratelimit::standalone::peers",
    ),
    (
        "ratelimit_service::standalone::statsd",
        "ratelimit::standalone::statsd",
    ),
    ("telemetry::output::writer", "io::output::writer"),
];

/// Returns the module path to use in the log target of `module`: its original path, without the prefix `weir_`.
#[must_use]
pub const fn stable_module_path(module: &'static str) -> &'static str {
    let (_, module) = module.split_at("weir_".len());
    let mut index = 0;
    while index < MOVED_MODULES.len() {
        // `==` on strings is not available in a constant.
        if MOVED_MODULES[index].0.eq_ignore_ascii_case(module) {
            return MOVED_MODULES[index].1;
        }
        index += 1;
    }
    module
}

/// Returns the bytes of `weir::` and `module`. `N` is their total length.
#[must_use]
pub const fn with_weir_prefix<const N: usize>(module: &str) -> [u8; N] {
    let mut bytes = [0; N];
    let (prefix, rest) = bytes.split_at_mut("weir::".len());
    prefix.copy_from_slice(b"weir::");
    rest.copy_from_slice(module.as_bytes());
    bytes
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{MOVED_MODULES, stable_module_path, with_weir_prefix};

    #[test]
    fn a_target_names_the_module_of_the_released_library() {
        assert_eq!(
            &with_weir_prefix(stable_module_path("weir_cluster::a_b")),
            b"weir::cluster::a_b"
        );
        assert_eq!(
            &with_weir_prefix(stable_module_path("weir_admin::server")),
            b"weir::admin"
        );
    }

    #[test]
    fn each_moved_module_exists() {
        for (module, _) in MOVED_MODULES {
            let (name, path) = module.split_once("::").unwrap();
            let folder = Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(name.replace('_', "-"));
            let path = folder.join(path.replace("::", "/"));
            assert!(path.is_dir() || path.with_extension("rs").is_file(), "{module}");
        }
    }
}
