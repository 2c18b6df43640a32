//! Long-lived and concurrent traffic with default settings.

mod closing;
mod early_response;
mod full_listener;
mod isolation;
mod memory;
mod pools;
mod queued;
mod upstream_limit;

use bytes::Bytes;
use h2::RecvStream;
use h2::client::{ResponseFuture, SendRequest};
use http::Request;

use super::*;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;

const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// `:status: 200` (RFC 7541, appendix A).
const HPACK_STATUS_200: &[u8] = &[0x88];
const CANCEL_ERROR_CODE: &[u8] = &[0, 0, 0, 8];

/// The numbers of workers with which the limits of a node must be the same.
const WORKER_COUNTS: [usize; 2] = [1, 32];

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";

/// A gateway with default settings, except for `proxy` (indented lines) and `more` keys of the upstream.
fn start_gateway(upstream: &MockUpstream, proxy: &str, more: &str) -> Gateway {
    start_gateway_with_workers(1, upstream, proxy, more)
}

fn start_gateway_with_workers(workers: usize, upstream: &MockUpstream, proxy: &str, more: &str) -> Gateway {
    let address = upstream.address;
    // On a loaded machine, requests may wait longer than the default for a new connection.
    let more = format!("pending_timeout: 15s, {more}");
    let yaml = format!("proxy:\n{proxy}upstreams: [{{name: up, targets: ['http://{address}'], {more}}}]\n");
    start_workers(workers, &yaml)
}

fn start_workers(workers: usize, yaml: &str) -> Gateway {
    let yaml = with_workers(workers, yaml);
    Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))))
}

fn with_workers(workers: usize, yaml: &str) -> String {
    add_default_settings(yaml).replacen("workers: 1", &format!("workers: {workers}"), 1)
}

/// Sends `request` on each of `count` new connections, which the kernel spreads over the workers.
async fn send_from_new_clients(gateway: &Gateway, count: usize, request: &str) -> Vec<RawConnection> {
    let mut clients = Vec::new();
    for _ in 0..count {
        let mut client = gateway.connect().await;
        client.send(request).await;
        clients.push(client);
    }
    clients
}

async fn expect_ok_responses(clients: &mut [RawConnection]) {
    for client in clients {
        assert_eq!(client.read_message().await.status(), 200);
    }
}

struct Frame {
    kind: u8,
    flags: u8,
    stream_id: u32,
    payload: Vec<u8>,
}

fn encode_frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// HEADERS of a GET, or of a POST whose body follows.
fn request_headers_frame(method: &str, stream: u32, path: &str) -> Vec<u8> {
    let (method, end) = if method == "GET" {
        (0x82, END_STREAM)
    } else {
        (0x83, 0)
    };
    let fields = [
        method,
        0x86,
        0x01,
        1,
        b'a',
        0x04,
        u8::try_from(path.len()).unwrap(),
    ];
    encode_frame(
        HEADERS,
        END_HEADERS | end,
        stream,
        &[&fields, path.as_bytes()].concat(),
    )
}

/// Frame-level HTTP/2 helpers.
impl RawConnection {
    /// Creates a client whose streams have `window`, and whose connection window is effectively unlimited.
    async fn http2_client(stream: TcpStream, window: u32) -> Self {
        let mut client = Self::new(stream);
        client.stream.set_nodelay(true).unwrap();
        let settings = encode_frame(SETTINGS, 0, 0, &[&[0, 4][..], &window.to_be_bytes()].concat());
        let update = encode_frame(WINDOW_UPDATE, 0, 0, &(1_u32 << 30).to_be_bytes());
        client.write(&[PREFACE, &settings, &update].concat()).await;
        client.expect_frame(SETTINGS, 0).await;
        client
    }

    /// Becomes a server that allows 100 streams.
    async fn accept_http2(&mut self) {
        self.stream.set_nodelay(true).unwrap();
        assert_eq!(self.read_exact(PREFACE.len()).await, PREFACE);
        self.write(&encode_frame(SETTINGS, 0, 0, &[0, 3, 0, 0, 0, 100]))
            .await;
    }

    async fn write(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.unwrap();
    }

    /// The next frame, or `None` at the end. Acknowledges SETTINGS and PINGs.
    async fn read_frame(&mut self) -> Option<Frame> {
        loop {
            if let [a, b, c, kind, flags, s0, s1, s2, s3, ref rest @ ..] = self.read_buffer[..]
                && let Some(payload) = rest.get(..u32::from_be_bytes([0, a, b, c]) as usize)
            {
                let (stream, payload) = (u32::from_be_bytes([s0, s1, s2, s3]), payload.to_vec());
                self.read_buffer.drain(..9 + payload.len());
                if matches!(kind, SETTINGS | PING) && flags & ACK == 0 {
                    let echo = if kind == PING { &payload[..] } else { &[] };
                    let _ = self.stream.write_all(&encode_frame(kind, ACK, 0, echo)).await;
                }
                return Some(Frame {
                    kind,
                    flags,
                    stream_id: stream,
                    payload,
                });
            }
            if !self.fill_read_buffer().await {
                return None;
            }
        }
    }

    /// Skips to the next frame of `kind` on `stream`. Fails at any other GOAWAY or RST_STREAM.
    async fn expect_frame(&mut self, kind: u8, stream: u32) -> Frame {
        loop {
            let next = self.read_frame().await.expect("the connection closed");
            if (next.kind, next.stream_id) == (kind, stream) {
                return next;
            }
            let is_end = matches!(next.kind, GOAWAY | RST_STREAM);
            assert!(
                !is_end,
                "frame {} on {}: {:?}",
                next.kind, next.stream_id, next.payload
            );
        }
    }

    /// Returns once the peer has processed all frames written so far, with the connection window granted meanwhile.
    async fn ping_and_count_credit(&mut self) -> usize {
        self.write(&encode_frame(PING, 0, 0, &[0; 8])).await;
        let mut granted = 0;
        loop {
            let next = self.read_frame().await.expect("the connection closed");
            match (next.kind, next.stream_id) {
                (PING, _) if next.flags & ACK != 0 => return granted,
                (WINDOW_UPDATE, 0) => {
                    granted += u32::from_be_bytes(next.payload.try_into().unwrap()) as usize;
                }
                _ => {}
            }
        }
    }
}

async fn connect_raw_http2_client(gateway: &Gateway, window: u32) -> RawConnection {
    RawConnection::http2_client(gateway.connect().await.stream, window).await
}

/// A client of the h2 crate whose streams have `window`.
async fn connect_h2_client(gateway: &Gateway, window: u32) -> SendRequest<Bytes> {
    let stream = gateway.connect().await.stream;
    stream.set_nodelay(true).unwrap();
    let mut builder = h2::client::Builder::new();
    builder
        .initial_window_size(window)
        .initial_connection_window_size(1 << 30);
    let (client, connection) = builder.handshake(stream).await.unwrap();
    tokio::spawn(connection);
    client
}

fn send_get(client: &SendRequest<Bytes>, path: &str) -> ResponseFuture {
    let request = Request::get(format!("http://a{path}")).body(()).unwrap();
    client.clone().send_request(request, true).unwrap().0
}

/// Reads a body to its end, frame by frame.
async fn read_frames(mut body: RecvStream) -> Vec<Bytes> {
    let mut frames = Vec::new();
    while let Some(data) = body.data().await {
        let data = data.unwrap();
        body.flow_control().release_capacity(data.len()).unwrap();
        frames.push(data);
    }
    frames
}
