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
struct RecordingUpstream {
    upstream: MockUpstream,
    received_bytes: Arc<Mutex<Vec<u8>>>,
}

impl RecordingUpstream {
    async fn new() -> Self {
        let bytes = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&bytes);
        let upstream = MockUpstream::spawn(move |peer, _| record_and_respond(peer, Arc::clone(&log))).await;
        Self {
            upstream,
            received_bytes: bytes,
        }
    }

    /// Returns the bytes received since the last call.
    fn take_received_bytes(&self) -> Vec<u8> {
        std::mem::take(&mut self.received_bytes.lock().unwrap())
    }
}

async fn record_and_respond(mut peer: RawConnection, log: Arc<Mutex<Vec<u8>>>) {
    let mut logged = 0;
    while peer.fill_read_buffer().await {
        log.lock().unwrap().extend_from_slice(&peer.read_buffer[logged..]);
        logged = peer.read_buffer.len();
        while let Some(length) = first_request_length(&peer.read_buffer) {
            peer.read_buffer.drain(..length);
            logged = peer.read_buffer.len();
            peer.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").await;
        }
    }
}

/// The length of the first whole request in `bytes`, as Weir writes them.
fn first_request_length(bytes: &[u8]) -> Option<usize> {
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
