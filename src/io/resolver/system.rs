//! The system's resolver files.

use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;

use hickory_resolver::config::ResolverOpts;
use hickory_resolver::proto::rr::Name;
use hickory_resolver::system_conf::parse_resolv_conf;

use super::hosts::Hosts;

const HOSTS_PATH: &str = "/etc/hosts";
const RESOLV_CONF_PATH: &str = "/etc/resolv.conf";
const DNS_PORT: u16 = 53;

/// The inode, size and change time of a file.
type FileVersion = Option<(u64, u64, i64, i64)>;

/// The content of `/etc/hosts` and `/etc/resolv.conf`.
#[derive(Debug)]
pub(super) struct SystemConfig {
    pub(super) hosts: Hosts,
    pub(super) resolv_conf: Result<ResolvConf, String>,
    file_versions: [FileVersion; 2],
}

/// The settings of resolv.conf(5).
#[derive(Clone, Debug, Default)]
pub(super) struct ResolvConf {
    pub(super) servers: Vec<SocketAddr>,
    pub(super) search_domains: Vec<Name>,
    pub(super) options: ResolverOpts,
}

impl SystemConfig {
    /// Reads both files. A missing file is treated as empty.
    pub(super) fn read() -> Self {
        let text = |path| String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned();
        // Taken before the content is read, so that no change is missed.
        let versions = read_file_versions();
        Self {
            file_versions: versions,
            ..Self::parse(&text(HOSTS_PATH), &text(RESOLV_CONF_PATH))
        }
    }

    pub(super) fn parse(hosts: &str, resolv_conf: &str) -> Self {
        // Without a name server, the C library asks the local host.
        let mut lines = resolv_conf.lines();
        let has_server = lines.any(|line| line.trim_start().starts_with("nameserver"));
        let default = if has_server { "" } else { "\nnameserver 127.0.0.1" };
        let dns = parse_resolv_conf([resolv_conf, default].concat()).map(|(config, options)| {
            let (domain, search, servers) = config.into_parts();
            let servers = servers.iter().map(|server| (server.ip, DNS_PORT).into());
            ResolvConf {
                servers: servers.collect(),
                // The host's domain is used only if no search domains are configured.
                search_domains: if search.is_empty() {
                    Vec::from_iter(domain)
                } else {
                    search
                },
                options,
            }
        });
        Self {
            hosts: Hosts::parse(hosts),
            resolv_conf: dns.map_err(|error| format!("{RESOLV_CONF_PATH}: {error}")),
            file_versions: [None; 2],
        }
    }

    pub(super) fn has_changed(&self) -> bool {
        self.file_versions != read_file_versions()
    }
}

fn read_file_versions() -> [FileVersion; 2] {
    [HOSTS_PATH, RESOLV_CONF_PATH].map(|path| {
        let file = std::fs::metadata(path).ok()?;
        Some((file.ino(), file.size(), file.ctime(), file.ctime_nsec()))
    })
}
