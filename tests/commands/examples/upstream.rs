//! Upstream servers for the example tests.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::thread;

/// Starts a server that responds with its `name`. The status is the value of the request's `X-Status` header, or 200 by
/// default. The server runs until the test process exits.
pub(crate) fn start(name: &'static str) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let mut fields = head.iter().filter_map(|line| line.split_once(": "));
            let status = fields.find(|(field, _)| field.eq_ignore_ascii_case("x-status"));
            let status = status.map_or("200", |(_, status)| status);
            let length = name.len();
            // Ignore write errors, because the gateway may have been killed.
            let _ = write!(
                stream,
                "HTTP/1.1 {status} Status\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{name}"
            );
        }
    });
    address
}
