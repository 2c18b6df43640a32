//! HTTP/1 conformance: sends raw bytes, and checks the statuses and every byte that reaches the upstream.

mod bodies;
mod downgrade;
mod floods;
mod requests;
mod responses;
mod slow_clients;
mod uploads;

use std::sync::Mutex;

use super::*;

/// An upstream that records every byte it receives, and responds to each complete request.
struct Recorder {
    upstream: Upstream,
    bytes: Arc<Mutex<Vec<u8>>>,
}

impl Recorder {
    async fn new() -> Self {
        let bytes = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&bytes);
        let upstream = Upstream::spawn(move |peer, _| record(peer, Arc::clone(&log))).await;
        Self { upstream, bytes }
    }

    /// Returns the bytes received since the last call.
    fn take(&self) -> Vec<u8> {
        std::mem::take(&mut self.bytes.lock().unwrap())
    }
}

async fn record(mut peer: Peer, log: Arc<Mutex<Vec<u8>>>) {
    let mut logged = 0;
    while peer.fill().await {
        log.lock().unwrap().extend_from_slice(&peer.unread[logged..]);
        logged = peer.unread.len();
        while let Some(length) = message_length(&peer.unread) {
            peer.unread.drain(..length);
            logged = peer.unread.len();
            peer.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").await;
        }
    }
}

/// The length of the first whole request in `bytes`, as Weir writes them.
fn message_length(bytes: &[u8]) -> Option<usize> {
    let find = |from: usize, what: &[u8]| {
        let rest = bytes.get(from..)?;
        let at = rest.windows(what.len()).position(|window| window == what)?;
        Some(from + at + what.len())
    };
    let head = find(0, b"\r\n\r\n")?;
    let text = String::from_utf8_lossy(&bytes[..head]).to_ascii_lowercase();
    if text.contains("\r\ntransfer-encoding: chunked\r\n") {
        let mut chunk = head;
        loop {
            let data = find(chunk, b"\r\n")?;
            let size = std::str::from_utf8(&bytes[chunk..data - 2]).unwrap();
            match usize::from_str_radix(size, 16).unwrap() {
                0 => return find(data - 2, b"\r\n\r\n"),
                size => chunk = data + size + 2,
            }
        }
    }
    let length = text.split_once("\r\ncontent-length: ").map_or(0, |(_, rest)| {
        rest.split("\r\n").next().unwrap().parse::<usize>().unwrap()
    });
    (bytes.len() >= head + length).then_some(head + length)
}
