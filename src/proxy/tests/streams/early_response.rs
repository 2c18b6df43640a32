//! An exchange ends when both directions have ended, whichever ends first.

use h2::SendStream;
use http::Response;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Server {
    KeepAlive,
    AnnouncesClose,
    /// Delimits its response by closing its half of the connection.
    HalfCloses,
    Http2,
}

/// The server's handling of the request body after its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BodyHandling {
    Reads,
    Disconnects,
    Stalls,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Client {
    Length,
    Chunked,
    Http2,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    client: Client,
    server: Server,
    status: u16,
    body_handling: BodyHandling,
    bytes: usize,
}

/// Request bodies consist of this byte, which no framing contains.
const FILL_BYTE: u8 = b'~';

async fn serve_http1(mut peer: Peer, case: Case, received: UnboundedSender<usize>) {
    while let Some(request) = peer.head().await {
        if request.head.starts_with("GET") {
            peer.send(OK).await;
            continue;
        }
        let framing = match case.server {
            Server::AnnouncesClose => "Connection: close\r\nContent-Length: 2\r\n",
            Server::HalfCloses => "",
            _ => "Content-Length: 2\r\n",
        };
        peer.send(&format!("HTTP/1.1 {} Early\r\n{framing}\r\nok", case.status))
            .await;
        if case.server == Server::HalfCloses {
            peer.stream.shutdown().await.unwrap();
        }
        match case.body_handling {
            BodyHandling::Reads => {}
            // Gracefully, so that no reset overtakes the response.
            BodyHandling::Disconnects => {
                let _ = peer.stream.shutdown().await;
                while !peer.unread.contains(&FILL_BYTE) && peer.fill().await {}
                return;
            }
            BodyHandling::Stalls => std::future::pending().await,
        }
        let mut bytes = 0;
        while bytes < case.bytes && (!peer.unread.is_empty() || peer.fill().await) {
            // The next request may follow in the same read.
            let last = peer.unread.iter().rposition(|byte| *byte == FILL_BYTE);
            let end = last.map_or(peer.unread.len(), |last| last + 1);
            bytes += peer.unread.drain(..end).filter(|byte| *byte == FILL_BYTE).count();
        }
        if request.field("transfer-encoding").is_some() {
            peer.read_until("0\r\n\r\n").await;
        }
        let _ = received.send(bytes);
        if case.server != Server::KeepAlive {
            return;
        }
    }
}

async fn serve_http2(peer: Peer, case: Case, received: UnboundedSender<usize>) {
    let mut connection = h2::server::handshake(peer.stream).await.unwrap();
    while let Some(Ok((request, mut respond))) = connection.accept().await {
        let is_get = request.method() == "GET";
        let response = Response::builder().status(if is_get { 200 } else { case.status });
        let response = response.header("content-length", 2).body(()).unwrap();
        let mut stream = respond.send_response(response, false).unwrap();
        stream.send_data(Bytes::from("ok"), true).unwrap();
        let received = received.clone();
        tokio::spawn(async move {
            match case.body_handling {
                BodyHandling::Reads if !is_get => {
                    let _ = received.send(read_frames(request.into_body()).await.concat().len());
                }
                BodyHandling::Stalls => std::future::pending().await,
                _ => {}
            }
        });
    }
}

/// Returns a gateway in front of the server, and the sizes of the bodies that the server reads.
async fn start(case: Case, proxy: &str) -> (Gateway, UnboundedReceiver<usize>) {
    let (received, sizes) = unbounded_channel();
    let upstream = Upstream::spawn(move |peer, _| {
        let received = received.clone();
        async move {
            match case.server {
                Server::Http2 => serve_http2(peer, case, received).await,
                _ => serve_http1(peer, case, received).await,
            }
        }
    })
    .await;
    let protocol = if case.server == Server::Http2 {
        "protocol: h2"
    } else {
        ""
    };
    (gateway(&upstream, proxy, protocol), sizes)
}

/// A client that has its complete response and has sent none of its body.
enum AnsweredClient {
    Http1 { peer: Peer, is_keep_alive: bool },
    Http2(SendRequest<Bytes>, SendStream<Bytes>),
}

impl AnsweredClient {
    async fn new(gateway: &Gateway, case: Case) -> Self {
        let framing = match case.client {
            Client::Length => format!("Content-Length: {}", case.bytes),
            Client::Chunked => format!("Transfer-Encoding: chunked\r\n\r\n{:x}", case.bytes),
            Client::Http2 => {
                let mut client = h2_client(gateway, 65_535).await;
                let request = Request::post("http://a/").header("content-length", case.bytes);
                let (response, body) = client.send_request(request.body(()).unwrap(), false).unwrap();
                let response = response.await.unwrap();
                assert_eq!(response.status(), case.status, "{case:?}");
                assert_eq!(
                    read_frames(response.into_body()).await.concat(),
                    b"ok",
                    "{case:?}"
                );
                return Self::Http2(client, body);
            }
        };
        let mut peer = gateway.connect().await;
        let end = if case.client == Client::Length {
            "\r\n\r\n"
        } else {
            "\r\n"
        };
        peer.send(&format!("POST / HTTP/1.1\r\nHost: a\r\n{framing}{end}"))
            .await;
        let response = peer.receive().await;
        assert_eq!(
            (response.status(), response.text()),
            (case.status, "ok"),
            "{case:?}"
        );
        if response.field("transfer-encoding").is_some() {
            peer.read_exact(2).await;
        }
        let is_keep_alive = response.field("connection").is_none();
        // Clients stop sending when a response announces the close (RFC 9112 §9.5).
        assert!(is_keep_alive || case.status >= 300, "{case:?}");
        Self::Http1 { peer, is_keep_alive }
    }

    /// Sends the body, and then another request if the connection was promised to stay open.
    async fn finish(self, case: Case) -> Self {
        let body = vec![FILL_BYTE; case.bytes];
        match self {
            Self::Http1 {
                mut peer,
                is_keep_alive,
            } => {
                let end = if case.client == Client::Chunked {
                    "\r\n0\r\n\r\n"
                } else {
                    ""
                };
                let sent = peer.stream.write_all(&[&body, end.as_bytes()].concat()).await;
                sent.unwrap_or_else(|error| panic!("{case:?}: {error}"));
                if is_keep_alive {
                    peer.send(GET).await;
                    assert_eq!(peer.head().await.map(|head| head.status()), Some(200), "{case:?}");
                } else {
                    assert!(peer.is_at_end().await, "{case:?}");
                }
                Self::Http1 { peer, is_keep_alive }
            }
            Self::Http2(client, mut stream) => {
                stream.send_data(body.into(), true).unwrap();
                assert_eq!(get(&client, "/").await.unwrap().status(), 200, "{case:?}");
                Self::Http2(client, stream)
            }
        }
    }
}

async fn check(case: Case) {
    let (gateway, mut sizes) = start(case, "").await;
    let answered = timeout(TEST_TIMEOUT, AnsweredClient::new(&gateway, case)).await;
    let answered = answered.unwrap_or_else(|_| panic!("no response: {case:?}"));
    let finished = timeout(TEST_TIMEOUT, answered.finish(case)).await;
    assert!(finished.is_ok(), "the client hangs: {case:?}");
    if case.body_handling == BodyHandling::Reads {
        assert_eq!(
            timeout(TEST_TIMEOUT, sizes.recv()).await,
            Ok(Some(case.bytes)),
            "{case:?}"
        );
    }
}

#[tokio::test]
async fn an_early_response_cuts_no_upload_and_closes_no_connection_unannounced() {
    for client in [Client::Length, Client::Chunked, Client::Http2] {
        for server in [
            Server::KeepAlive,
            Server::AnnouncesClose,
            Server::HalfCloses,
            Server::Http2,
        ] {
            let mut cases = JoinSet::new();
            for (status, bytes) in [(202, 2000), (202, 600_000), (401, 2000), (401, 600_000)] {
                for then in [BodyHandling::Reads, BodyHandling::Disconnects] {
                    cases.spawn(check(Case {
                        client,
                        server,
                        status,
                        body_handling: then,
                        bytes,
                    }));
                }
            }
            cases.join_all().await;
        }
    }
}

#[tokio::test]
async fn a_server_that_ignores_a_rejected_body_does_not_block_the_client() {
    // More than the socket buffers on the way hold.
    let case = |server| Case {
        client: Client::Length,
        server,
        status: 413,
        body_handling: BodyHandling::Stalls,
        bytes: 24 << 20,
    };
    with_timeout(async { tokio::join!(check(case(Server::KeepAlive)), check(case(Server::Http2))) }).await;
}

#[tokio::test]
async fn an_upload_after_its_response_is_not_an_idle_connection() {
    let outlast = async |client, server| {
        let case = Case {
            client,
            server,
            status: 202,
            body_handling: BodyHandling::Reads,
            bytes: 2000,
        };
        let (gateway, mut sizes) = start(case, "  header_read_timeout: 1s\n  keep_alive_timeout: 1s\n").await;
        let client = AnsweredClient::new(&gateway, case).await;
        // Each of these takes one timeout.
        for _ in 0..3 {
            assert!(gateway.connect().await.is_at_end().await);
        }
        let _client = client.finish(case).await;
        assert_eq!(sizes.recv().await, Some(case.bytes), "{case:?}");
    };
    let both = async {
        tokio::join!(
            outlast(Client::Length, Server::Http2),
            outlast(Client::Http2, Server::KeepAlive)
        )
    };
    with_timeout(both).await;
}

#[tokio::test]
async fn an_abandoned_body_is_discarded_only_for_the_discard_timeout() {
    let case = Case {
        client: Client::Length,
        server: Server::KeepAlive,
        status: 202,
        body_handling: BodyHandling::Disconnects,
        bytes: 1 << 40,
    };
    let (gateway, _) = start(case, "  discard_timeout: 200ms\n").await;
    with_timeout(async {
        let AnsweredClient::Http1 { mut peer, .. } = AnsweredClient::new(&gateway, case).await else {
            unreachable!()
        };
        while peer.stream.write_all(&[FILL_BYTE; 4096]).await.is_ok() {}
    })
    .await;
}

#[tokio::test]
async fn a_response_that_is_complete_by_its_length_is_not_canceled_before_its_stream_ends() {
    let upstream = Upstream::spawn(|mut peer, _| async move {
        peer.accept_http2().await;
        // `content-length: 2`, and no END_STREAM until the next request, which any reset would precede.
        let head = [STATUS_200, &[0x0f, 0x0d, 1, b'2']].concat();
        for stream in [1, 3, 5] {
            peer.expect(HEADERS, stream).await;
            if stream > 1 {
                peer.write(&frame(DATA, END_STREAM, stream - 2, b"")).await;
            }
            peer.write(&frame(HEADERS, END_HEADERS, stream, &head)).await;
            if stream != 3 {
                peer.write(&frame(DATA, 0, stream, b"ok")).await;
            }
        }
        while peer.fill().await {}
    })
    .await;
    let gateway = gateway(&upstream, "", "protocol: h2");
    with_timeout(async {
        let mut client = gateway.connect().await;
        for (method, body) in [("GET", "ok"), ("HEAD", ""), ("GET", "ok")] {
            client
                .send(&format!("{method} / HTTP/1.1\r\nHost: a\r\n\r\n"))
                .await;
            assert_eq!(client.head().await.unwrap().status(), 200);
            assert_eq!(client.read_exact(body.len()).await, body.as_bytes());
        }
    })
    .await;
    assert_eq!(upstream.connections(), 1);
}
