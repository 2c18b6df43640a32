//! An exchange ends when both directions have ended, whichever ends first.

use h2::SendStream;
use http::Response;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ServerBehavior {
    KeepAlive,
    AnnouncesClose,
    /// Delimits its response by closing its half of the connection.
    HalfClosesAfterResponse,
    Http2,
}

/// The server's handling of the request body after its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ServerBodyHandling {
    Reads,
    Disconnects,
    Stalls,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientFraming {
    ContentLength,
    Chunked,
    Http2,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    client_framing: ClientFraming,
    server_behavior: ServerBehavior,
    response_status: u16,
    body_handling: ServerBodyHandling,
    request_body_bytes: usize,
}

/// The byte that fills request bodies. It never occurs in HTTP framing.
const FILL_BYTE: u8 = b'~';

async fn serve_http1(mut peer: RawConnection, case: Case, received: UnboundedSender<usize>) {
    while let Some(request) = peer.read_head().await {
        if request.head.starts_with("GET") {
            peer.send(OK).await;
            continue;
        }
        let framing = match case.server_behavior {
            ServerBehavior::AnnouncesClose => "Connection: close\r\nContent-Length: 2\r\n",
            ServerBehavior::HalfClosesAfterResponse => "",
            _ => "Content-Length: 2\r\n",
        };
        peer.send(&format!(
            "HTTP/1.1 {} Early\r\n{framing}\r\nok",
            case.response_status
        ))
        .await;
        if case.server_behavior == ServerBehavior::HalfClosesAfterResponse {
            peer.stream.shutdown().await.unwrap();
        }
        match case.body_handling {
            ServerBodyHandling::Reads => {}
            // Closes gracefully, so that no reset overtakes the response.
            ServerBodyHandling::Disconnects => {
                let _ = peer.stream.shutdown().await;
                while !peer.read_buffer.contains(&FILL_BYTE) && peer.fill_read_buffer().await {}
                return;
            }
            ServerBodyHandling::Stalls => std::future::pending().await,
        }
        let mut bytes = 0;
        while bytes < case.request_body_bytes
            && (!peer.read_buffer.is_empty() || peer.fill_read_buffer().await)
        {
            // The next request may follow in the same read.
            let last = peer.read_buffer.iter().rposition(|byte| *byte == FILL_BYTE);
            let end = last.map_or(peer.read_buffer.len(), |last| last + 1);
            bytes += peer
                .read_buffer
                .drain(..end)
                .filter(|byte| *byte == FILL_BYTE)
                .count();
        }
        if request.header("transfer-encoding").is_some() {
            peer.read_until("0\r\n\r\n").await;
        }
        let _ = received.send(bytes);
        if case.server_behavior != ServerBehavior::KeepAlive {
            return;
        }
    }
}

async fn serve_http2(peer: RawConnection, case: Case, received: UnboundedSender<usize>) {
    let mut connection = h2::server::handshake(peer.stream).await.unwrap();
    while let Some(Ok((request, mut respond))) = connection.accept().await {
        let is_get = request.method() == "GET";
        let response = Response::builder().status(if is_get { 200 } else { case.response_status });
        let response = response.header("content-length", 2).body(()).unwrap();
        let mut stream = respond.send_response(response, false).unwrap();
        stream.send_data(Bytes::from("ok"), true).unwrap();
        let received = received.clone();
        tokio::spawn(async move {
            match case.body_handling {
                ServerBodyHandling::Reads if !is_get => {
                    let _ = received.send(read_frames(request.into_body()).await.concat().len());
                }
                ServerBodyHandling::Stalls => std::future::pending().await,
                _ => {}
            }
        });
    }
}

/// Returns a gateway in front of the server, and the sizes of the bodies that the server reads.
async fn start_gateway_and_server(case: Case, proxy: &str) -> (Gateway, UnboundedReceiver<usize>) {
    let (received, sizes) = unbounded_channel();
    let upstream = MockUpstream::spawn(move |peer, _| {
        let received = received.clone();
        async move {
            match case.server_behavior {
                ServerBehavior::Http2 => serve_http2(peer, case, received).await,
                _ => serve_http1(peer, case, received).await,
            }
        }
    })
    .await;
    let protocol = if case.server_behavior == ServerBehavior::Http2 {
        "protocol: h2"
    } else {
        ""
    };
    (start_gateway(&upstream, proxy, protocol), sizes)
}

/// A client that has its complete response and has sent none of its body.
enum EarlyAnsweredClient {
    Http1 {
        peer: RawConnection,
        is_keep_alive: bool,
    },
    Http2(SendRequest<Bytes>, SendStream<Bytes>),
}

impl EarlyAnsweredClient {
    async fn new(gateway: &Gateway, case: Case) -> Self {
        let framing = match case.client_framing {
            ClientFraming::ContentLength => format!("Content-Length: {}", case.request_body_bytes),
            ClientFraming::Chunked => {
                format!("Transfer-Encoding: chunked\r\n\r\n{:x}", case.request_body_bytes)
            }
            ClientFraming::Http2 => {
                let mut client = connect_h2_client(gateway, 65_535).await;
                let request = Request::post("http://a/").header("content-length", case.request_body_bytes);
                let (response, body) = client.send_request(request.body(()).unwrap(), false).unwrap();
                let response = response.await.unwrap();
                assert_eq!(response.status(), case.response_status, "{case:?}");
                assert_eq!(
                    read_frames(response.into_body()).await.concat(),
                    b"ok",
                    "{case:?}"
                );
                return Self::Http2(client, body);
            }
        };
        let mut peer = gateway.connect().await;
        let end = if case.client_framing == ClientFraming::ContentLength {
            "\r\n\r\n"
        } else {
            "\r\n"
        };
        peer.send(&format!("POST / HTTP/1.1\r\nHost: a\r\n{framing}{end}"))
            .await;
        let response = peer.read_message().await;
        assert_eq!(
            (response.status(), response.body_text()),
            (case.response_status, "ok"),
            "{case:?}"
        );
        if response.header("transfer-encoding").is_some() {
            peer.read_exact(2).await;
        }
        let is_keep_alive = response.header("connection").is_none();
        // Clients stop sending when a response announces the close (RFC 9112 §9.5).
        assert!(is_keep_alive || case.response_status >= 300, "{case:?}");
        Self::Http1 { peer, is_keep_alive }
    }

    /// Sends the body, and then another request if the connection was promised to stay open.
    async fn finish_upload(self, case: Case) -> Self {
        let body = vec![FILL_BYTE; case.request_body_bytes];
        match self {
            Self::Http1 {
                mut peer,
                is_keep_alive,
            } => {
                let end = if case.client_framing == ClientFraming::Chunked {
                    "\r\n0\r\n\r\n"
                } else {
                    ""
                };
                let sent = peer.stream.write_all(&[&body, end.as_bytes()].concat()).await;
                sent.unwrap_or_else(|error| panic!("{case:?}: {error}"));
                if is_keep_alive {
                    peer.send(GET).await;
                    assert_eq!(
                        peer.read_head().await.map(|head| head.status()),
                        Some(200),
                        "{case:?}"
                    );
                } else {
                    assert!(peer.is_at_eof().await, "{case:?}");
                }
                Self::Http1 { peer, is_keep_alive }
            }
            Self::Http2(client, mut stream) => {
                stream.send_data(body.into(), true).unwrap();
                assert_eq!(send_get(&client, "/").await.unwrap().status(), 200, "{case:?}");
                Self::Http2(client, stream)
            }
        }
    }
}

async fn check_case(case: Case) {
    let (gateway, mut sizes) = start_gateway_and_server(case, "").await;
    let answered = timeout(TEST_TIMEOUT, EarlyAnsweredClient::new(&gateway, case)).await;
    let answered = answered.unwrap_or_else(|_| panic!("no response: {case:?}"));
    let finished = timeout(TEST_TIMEOUT, answered.finish_upload(case)).await;
    assert!(finished.is_ok(), "the client hangs: {case:?}");
    if case.body_handling == ServerBodyHandling::Reads {
        assert_eq!(
            timeout(TEST_TIMEOUT, sizes.recv()).await,
            Ok(Some(case.request_body_bytes)),
            "{case:?}"
        );
    }
}

#[tokio::test]
async fn an_early_response_cuts_no_upload_and_closes_no_connection_unannounced() {
    for client in [
        ClientFraming::ContentLength,
        ClientFraming::Chunked,
        ClientFraming::Http2,
    ] {
        for server in [
            ServerBehavior::KeepAlive,
            ServerBehavior::AnnouncesClose,
            ServerBehavior::HalfClosesAfterResponse,
            ServerBehavior::Http2,
        ] {
            let mut cases = JoinSet::new();
            for (status, bytes) in [(202, 2000), (202, 600_000), (401, 2000), (401, 600_000)] {
                for then in [ServerBodyHandling::Reads, ServerBodyHandling::Disconnects] {
                    cases.spawn(check_case(Case {
                        client_framing: client,
                        server_behavior: server,
                        response_status: status,
                        body_handling: then,
                        request_body_bytes: bytes,
                    }));
                }
            }
            cases.join_all().await;
        }
    }
}

#[tokio::test]
async fn a_server_that_ignores_a_rejected_body_does_not_block_the_client() {
    // The body is larger than all socket buffers between the client and the server.
    let case = |server| Case {
        client_framing: ClientFraming::ContentLength,
        server_behavior: server,
        response_status: 413,
        body_handling: ServerBodyHandling::Stalls,
        request_body_bytes: 24 << 20,
    };
    with_timeout(async {
        tokio::join!(
            check_case(case(ServerBehavior::KeepAlive)),
            check_case(case(ServerBehavior::Http2))
        )
    })
    .await;
}

#[tokio::test]
async fn an_upload_after_its_response_is_not_an_idle_connection() {
    let outlast = async |client, server| {
        let case = Case {
            client_framing: client,
            server_behavior: server,
            response_status: 202,
            body_handling: ServerBodyHandling::Reads,
            request_body_bytes: 2000,
        };
        let (gateway, mut sizes) =
            start_gateway_and_server(case, "  header_read_timeout: 1s\n  keep_alive_timeout: 1s\n").await;
        let client = EarlyAnsweredClient::new(&gateway, case).await;
        // Each iteration waits for a silent connection to time out.
        for _ in 0..3 {
            assert!(gateway.connect().await.is_at_eof().await);
        }
        let _client = client.finish_upload(case).await;
        assert_eq!(sizes.recv().await, Some(case.request_body_bytes), "{case:?}");
    };
    let both = async {
        tokio::join!(
            outlast(ClientFraming::ContentLength, ServerBehavior::Http2),
            outlast(ClientFraming::Http2, ServerBehavior::KeepAlive)
        )
    };
    with_timeout(both).await;
}

#[tokio::test]
async fn an_abandoned_body_is_discarded_only_for_the_discard_timeout() {
    let case = Case {
        client_framing: ClientFraming::ContentLength,
        server_behavior: ServerBehavior::KeepAlive,
        response_status: 202,
        body_handling: ServerBodyHandling::Disconnects,
        request_body_bytes: 1 << 40,
    };
    let (gateway, _) = start_gateway_and_server(case, "  discard_timeout: 200ms\n").await;
    with_timeout(async {
        let EarlyAnsweredClient::Http1 { mut peer, .. } = EarlyAnsweredClient::new(&gateway, case).await
        else {
            unreachable!()
        };
        while peer.stream.write_all(&[FILL_BYTE; 4096]).await.is_ok() {}
    })
    .await;
}

#[tokio::test]
async fn a_response_that_is_complete_by_its_length_is_not_canceled_before_its_stream_ends() {
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        peer.accept_http2().await;
        // The response has `content-length: 2`. Its `END_STREAM` is delayed until the next request arrives, so any reset from
        // the gateway would be seen first.
        let head = [HPACK_STATUS_200, &[0x0f, 0x0d, 1, b'2']].concat();
        for stream in [1, 3, 5] {
            peer.expect_frame(HEADERS, stream).await;
            if stream > 1 {
                peer.write(&encode_frame(DATA, END_STREAM, stream - 2, b"")).await;
            }
            peer.write(&encode_frame(HEADERS, END_HEADERS, stream, &head))
                .await;
            if stream != 3 {
                peer.write(&encode_frame(DATA, 0, stream, b"ok")).await;
            }
        }
        while peer.fill_read_buffer().await {}
    })
    .await;
    let gateway = start_gateway(&upstream, "", "protocol: h2");
    with_timeout(async {
        let mut client = gateway.connect().await;
        for (method, body) in [("GET", "ok"), ("HEAD", ""), ("GET", "ok")] {
            client
                .send(&format!("{method} / HTTP/1.1\r\nHost: a\r\n\r\n"))
                .await;
            assert_eq!(client.read_head().await.unwrap().status(), 200);
            assert_eq!(client.read_exact(body.len()).await, body.as_bytes());
        }
    })
    .await;
    assert_eq!(upstream.connection_count(), 1);
}
