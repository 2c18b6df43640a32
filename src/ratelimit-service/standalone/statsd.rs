//! Pushes the statistics to statsd over TCP or UDP, or to DogStatsD over UDP.

use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpStream, UdpSocket};

use super::environment::StatsdSettings;
use crate::envoy_stats::{EnvoyStats, RESPONSE_TIME_STAT};

const SEND_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends the increase of each statistic since the previous flush.
pub(crate) struct StatsdSink<'a> {
    settings: &'a StatsdSettings,
    last_flushed_counters: HashMap<String, u64>,
    last_response_times: Vec<u64>,
    is_failing: bool,
}

impl<'a> StatsdSink<'a> {
    pub(crate) fn new(settings: &'a StatsdSettings) -> Self {
        Self {
            settings,
            last_flushed_counters: HashMap::new(),
            last_response_times: Vec::new(),
            is_failing: false,
        }
    }

    /// Sends `counters` and the response times of `stats`. They are dropped if the server is unreachable.
    pub(crate) async fn flush(&mut self, counters: Vec<(String, u64)>, stats: &EnvoyStats) {
        let lines = self.format_delta_lines(counters, stats.response_times().0);
        if lines.is_empty() {
            return;
        }
        let sent = tokio::time::timeout(SEND_TIMEOUT, self.send(&lines)).await;
        let error = sent.unwrap_or_else(|elapsed| Err(elapsed.into())).err();
        if let Some(error) = error.as_ref().filter(|_| !self.is_failing) {
            let server = &self.settings.server;
            weir_telemetry::log::warn!(%server, %error, "failed to send statistics; set USE_STATSD=false if there is no statsd");
        }
        self.is_failing = error.is_some();
    }

    fn format_delta_lines(&mut self, counters: Vec<(String, u64)>, response_times: Vec<u64>) -> Vec<String> {
        let mut lines = Vec::new();
        // A removed counter starts at zero if it returns.
        let previous = std::mem::take(&mut self.last_flushed_counters);
        for (name, count) in counters {
            let increase = count.saturating_sub(previous.get(&name).copied().unwrap_or_default());
            if increase > 0 {
                lines.push(self.format_line(&name, &format!("{increase}|c")));
            }
            self.last_flushed_counters.insert(name, count);
        }
        for (millis, count) in response_times.iter().enumerate() {
            // With a sample rate, one line stands for all calls that took this long.
            match count - self.last_response_times.get(millis).copied().unwrap_or_default() {
                0 => {}
                1 => lines.push(self.format_line(RESPONSE_TIME_STAT, &format!("{millis}|ms"))),
                calls => {
                    let timing = format!("{millis}|ms|@{}", 1.0 / calls as f64);
                    lines.push(self.format_line(RESPONSE_TIME_STAT, &timing));
                }
            }
        }
        self.last_response_times = response_times;
        lines
    }

    fn format_line(&self, name: &str, value: &str) -> String {
        let tags = self.settings.tags.iter();
        if self.settings.is_dogstatsd && tags.len() > 0 {
            let tags: Vec<_> = tags.map(|(key, value)| format!("{key}:{value}")).collect();
            return format!("{name}:{value}|#{}\n", tags.join(","));
        }
        // The tag syntax of lyft/gostats.
        let tags = tags.map(|(key, value)| format!(".__{key}={}", value.replace(['.', ':', '|'], "_")));
        format!("{name}{}:{value}\n", tags.collect::<String>())
    }

    async fn send(&self, lines: &[String]) -> io::Result<()> {
        let server = self.settings.server.as_tuple();
        if !self.settings.is_udp {
            let mut stream = TcpStream::connect(server).await?;
            return stream.write_all(lines.concat().as_bytes()).await;
        }
        // The Datadog agent listens on IPv4 by default.
        let addresses = tokio::net::lookup_host(server).await?;
        let address = addresses.min_by_key(SocketAddr::is_ipv6);
        let address = address.ok_or(io::ErrorKind::NotFound)?;
        let socket = match address {
            SocketAddr::V4(_) => UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?,
            SocketAddr::V6(_) => UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).await?,
        };
        for line in lines {
            socket.send_to(line.as_bytes(), address).await?;
        }
        Ok(())
    }
}
