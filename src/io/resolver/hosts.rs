//! The static host table, hosts(5). Does no I/O.
//!
//! The DNS library's table is not used: it drops names with underscores, which containers have.

use std::collections::HashMap;
use std::net::IpAddr;

/// The addresses of each name, in the order of the file.
#[derive(Debug, Default)]
pub(super) struct Hosts(HashMap<String, Vec<IpAddr>>);

impl Hosts {
    /// Parses a hosts file, and skips invalid lines.
    pub(super) fn parse(text: &str) -> Self {
        let mut hosts = Self::default();
        for line in text.lines() {
            let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
            if let Some(Ok(address)) = words.next().map(str::parse) {
                words.for_each(|name| hosts.0.entry(normalize(name)).or_default().push(address));
            }
        }
        hosts
    }

    pub(super) fn addresses(&self, name: &str) -> Option<&[IpAddr]> {
        self.0.get(&normalize(name)).map(Vec::as_slice)
    }
}

fn normalize(name: &str) -> String {
    name.trim_end_matches('.').to_ascii_lowercase()
}
