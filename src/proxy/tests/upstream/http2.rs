//! HTTP/2 to upstreams: shared connections, trailers, cancelled streams, servers that go away.

use std::convert::Infallible;
use std::pin::pin;

use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::service::service_fn;
use tokio::sync::{Barrier, Notify, Semaphore, mpsc};

use crate::tests::*;

const GET: &str = "GET /a?b HTTP/1.1\r\nHost: shop.test\r\n\r\n";

type Body = http_body_util::combinators::BoxBody<Bytes, Infallible>;

/// An HTTP/2 server, by prior knowledge.
struct Http2Server {
    address: SocketAddr,
    connection_count: Arc<AtomicUsize>,
    /// Makes all connections send GOAWAY, and finish their requests in flight.
    goaway_trigger: Arc<Notify>,
}

impl Http2Server {
    async fn start<S, F>(streams_max: u32, answer: S) -> Self
    where
        S: Fn(Request<Incoming>) -> F + Clone + Send + 'static,
        F: Future<Output = Response<Body>> + Send + 'static,
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self {
            address: listener.local_addr().unwrap(),
            connection_count: Arc::new(AtomicUsize::new(0)),
            goaway_trigger: Arc::new(Notify::new()),
        };
        let (connections, go_away) = (
            Arc::clone(&server.connection_count),
            Arc::clone(&server.goaway_trigger),
        );
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                connections.fetch_add(1, SeqCst);
                let (answer, go_away) = (answer.clone(), Arc::clone(&go_away));
                let service = service_fn(move |request| {
                    let answered = answer(request);
                    async move { Ok::<_, Infallible>(answered.await) }
                });
                tokio::spawn(async move {
                    let mut builder = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
                    builder.max_concurrent_streams(streams_max);
                    let mut serving = pin!(builder.serve_connection(TokioIo::new(stream), service));
                    tokio::select! {
                        _ = serving.as_mut() => return,
                        () = go_away.notified() => serving.as_mut().graceful_shutdown(),
                    }
                    let _ = serving.await;
                });
            }
        });
        server
    }

    fn start_gateway(&self, more: &str) -> Gateway {
        let target = format!("http://{}", self.address);
        Gateway::start_with_defaults(
            &format!("upstreams:\n  - name: up\n    protocol: h2\n    targets: ['{target}']\n{more}"),
            Arc::new(|| Box::pin(std::future::ready(()))),
        )
    }

    fn connection_count(&self) -> usize {
        self.connection_count.load(SeqCst)
    }
}

fn text_response(text: String) -> Response<Body> {
    Response::new(Full::from(text).boxed())
}

#[tokio::test]
async fn many_requests_share_a_connection_and_are_addressed_as_http2_has_it() {
    let together = Arc::new(Barrier::new(30));
    let barrier = Arc::clone(&together);
    let server = Http2Server::start(100, move |request| {
        let barrier = Arc::clone(&barrier);
        async move {
            // All are in flight at once.
            barrier.wait().await;
            assert!(!request.headers().contains_key("host") && !request.headers().contains_key("connection"));
            text_response(request.uri().to_string())
        }
    })
    .await;
    let gateway = server.start_gateway("");
    with_timeout(async {
        let mut asking = tokio::task::JoinSet::new();
        for _ in 0..30 {
            let mut client = gateway.connect().await;
            asking.spawn(async move {
                client.send(GET).await;
                client.read_message().await
            });
        }
        while let Some(response) = asking.join_next().await {
            let response = response.unwrap();
            assert_eq!(response.body_text(), "http://shop.test/a?b");
            assert_eq!(response.header("via").as_deref(), Some("2 weir"));
        }
    })
    .await;
    assert_eq!(server.connection_count(), 1);
    assert_eq!(gateway.metrics().upstreams[0].in_flight, 0);
}

#[tokio::test]
async fn a_server_that_allows_few_streams_gets_more_connections_up_to_the_bound() {
    let (release, arrived) = (Arc::new(Semaphore::new(0)), Arc::new(AtomicUsize::new(0)));
    let (held, counter) = (Arc::clone(&release), Arc::clone(&arrived));
    let server = Http2Server::start(2, move |_| {
        let (held, counter) = (Arc::clone(&held), Arc::clone(&counter));
        async move {
            if counter.fetch_add(1, SeqCst) > 0 {
                held.acquire().await.unwrap().forget();
            }
            text_response("ok".to_owned())
        }
    })
    .await;
    let gateway = server.start_gateway("    connections_max: 2\n    pending_timeout: 1m\n");
    with_timeout(async {
        // The first request lets the gateway learn how many streams the server allows.
        assert_eq!(gateway.send_request(GET).await.status(), 200);
        let mut clients = Vec::new();
        for _ in 0..5 {
            let mut client = gateway.connect().await;
            client.send(GET).await;
            clients.push(client);
        }
        while arrived.load(SeqCst) < 5 || gateway.metrics().in_flight < 5 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        // The fifth waits for a stream.
        assert_eq!((server.connection_count(), arrived.load(SeqCst)), (2, 5));
        release.add_permits(5);
        for client in &mut clients {
            assert_eq!(client.read_message().await.status(), 200);
        }
    })
    .await;
}

#[tokio::test]
async fn grpc_passes_with_its_trailers_both_over_http2() {
    let server = Http2Server::start(100, |request: Request<Incoming>| async move {
        assert_eq!(request.headers()["te"], "trailers");
        assert_eq!(request.headers()["content-type"], "application/grpc");
        let sent = request.into_body().collect().await.unwrap().to_bytes();
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", "0".parse().unwrap());
        let body = Full::from(sent).with_trailers(async move { Some(Ok(trailers)) });
        Response::new(body.boxed())
    })
    .await;
    let gateway = server.start_gateway("");
    with_timeout(async {
        let mut sender = gateway.connect_http2().await;
        let request = Request::post("http://shop.test/pkg.Service/Method")
            .header("te", "trailers")
            .header("content-type", "application/grpc")
            .body(Full::<Bytes>::from("\0\0\0\0\x02hi"))
            .unwrap();
        let response = sender.send_request(request).await.unwrap();
        let collected = response.into_body().collect().await.unwrap();
        assert_eq!(collected.trailers().unwrap()["grpc-status"], "0");
        assert_eq!(collected.to_bytes(), "\0\0\0\0\x02hi");
    })
    .await;
}

#[tokio::test]
async fn trailers_of_an_http2_server_reach_clients_of_http1() {
    let server = Http2Server::start(100, |_| async {
        let mut trailers = HeaderMap::new();
        trailers.insert("x-sum", "42".parse().unwrap());
        let frames = [Frame::data(Bytes::from_static(b"hi")), Frame::trailers(trailers)];
        let body = StreamBody::new(futures_util::stream::iter(frames.map(Ok)));
        let mut response = Response::new(body.boxed());
        response.headers_mut().insert("trailer", "x-sum".parse().unwrap());
        response
    })
    .await;
    let gateway = server.start_gateway("");
    crate::tests::forwarding::messages::assert_client_receives_trailers(&gateway).await;
}

#[tokio::test]
async fn health_is_asked_for_over_http2_where_the_upstream_speaks_it() {
    let is_well = Arc::new(AtomicUsize::new(1));
    let well = Arc::clone(&is_well);
    let server = Http2Server::start(100, move |request: Request<Incoming>| {
        let is_well = request.uri().path() != "/health" || well.load(SeqCst) == 1;
        async move {
            let mut response = text_response(String::new());
            *response.status_mut() = if is_well {
                http::StatusCode::OK
            } else {
                http::StatusCode::FORBIDDEN
            };
            response
        }
    })
    .await;
    let gateway = server.start_gateway("    health: {path: /health, interval: 20ms, unhealthy_after: 1}\n");
    let is_healthy = || gateway.metrics().upstreams[0].endpoints[0].is_healthy;
    for expected in [1, 0, 1] {
        is_well.store(expected, SeqCst);
        eventually("its health is known", async || is_healthy() == (expected == 1)).await;
    }
}

#[tokio::test]
async fn the_example_of_protocols_takes_grpc_websocket_and_plain_http_at_one_address() {
    const EXAMPLE: &str = include_str!("../../../../docs/examples/protocols.yaml");
    let greeter = Http2Server::start(100, |request: Request<Incoming>| async move {
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", "0".parse().unwrap());
        let body = Full::from(request.uri().path().to_owned());
        Response::new(body.with_trailers(async move { Some(Ok(trailers)) }).boxed())
    })
    .await;
    let app = MockUpstream::spawn(|mut peer, _| async move {
        let Some(request) = peer.read_head().await else {
            return;
        };
        if request.header("upgrade").is_none() {
            return peer
                .send("HTTP/1.0 200 OK\r\nContent-Length: 5\r\n\r\nplain")
                .await;
        }
        peer.send("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
            .await;
        while peer.fill_read_buffer().await {
            let text = String::from_utf8(std::mem::take(&mut peer.read_buffer)).unwrap();
            peer.send(&text.to_uppercase()).await;
        }
    })
    .await;
    let yaml = EXAMPLE
        .replace("127.0.0.1:8000", "127.0.0.1:0")
        .replace("127.0.0.1:9000", &app.address.to_string())
        .replace("127.0.0.1:50051", &greeter.address.to_string())
        .replace("100/minute", "1/year")
        .replace("10/minute", "1/year");
    let gateway = Gateway::start_from_yaml(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
    with_timeout(async {
        let mut sender = gateway.connect_http2().await;
        let mut call = async || {
            let request = Request::post("http://a.test/helloworld.Greeter/SayHello")
                .header("te", "trailers")
                .header("content-type", "application/grpc")
                .body(Full::<Bytes>::from("\0\0\0\0\0"))
                .unwrap();
            let response = sender.send_request(request).await.unwrap();
            let refused = response.headers().get("grpc-status").cloned();
            let collected = response.into_body().collect().await.unwrap();
            let status = collected.trailers().and_then(|it| it.get("grpc-status")).cloned();
            (refused.or(status).unwrap(), collected.to_bytes())
        };
        let (status, body) = call().await;
        assert_eq!(
            (&status, &body[..]),
            (&"0".parse().unwrap(), &b"/helloworld.Greeter/SayHello"[..])
        );
        assert_eq!(call().await.0, "8", "RESOURCE_EXHAUSTED");

        let open = "GET /chat HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
        let mut socket = gateway.connect().await;
        socket.send(open).await;
        assert_eq!(socket.read_head().await.unwrap().status(), 101);
        socket.send("hello").await;
        assert_eq!(socket.read_exact(5).await, b"HELLO");
        assert_eq!(gateway.send_request(open).await.status(), 429);

        let plain = gateway.send_request("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
        assert_eq!((plain.status(), plain.body_text()), (200, "plain"));
    })
    .await;
}

/// Sends a message when it is dropped.
struct DropSignal(mpsc::UnboundedSender<&'static str>);

impl Drop for DropSignal {
    fn drop(&mut self) {
        let _ = self.0.send("cancelled");
    }
}

#[tokio::test]
async fn a_client_that_leaves_cancels_its_stream_and_no_other() {
    let (tell, mut told) = mpsc::unbounded_channel();
    let server = Http2Server::start(100, move |request| {
        let tell = tell.clone();
        async move {
            if request.uri().path() == "/hang" {
                tell.send("asked").unwrap();
                let _told = DropSignal(tell);
                std::future::pending::<()>().await;
            }
            text_response("ok".to_owned())
        }
    })
    .await;
    let gateway = server.start_gateway("");
    with_timeout(async {
        let mut client = gateway.connect().await;
        client.send("GET /hang HTTP/1.1\r\nHost: a\r\n\r\n").await;
        assert_eq!(told.recv().await, Some("asked"));
        drop(client);
        assert_eq!(told.recv().await, Some("cancelled"));
        assert_eq!(gateway.send_request(GET).await.body_text(), "ok");
    })
    .await;
    assert_eq!(server.connection_count(), 1);
}

#[tokio::test]
async fn a_server_that_goes_away_finishes_what_it_has_and_gets_no_more_on_that_connection() {
    let (release, arrived) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (held, tell) = (Arc::clone(&release), Arc::clone(&arrived));
    let server = Http2Server::start(100, move |request| {
        let (held, tell) = (Arc::clone(&held), Arc::clone(&tell));
        async move {
            if request.uri().path() == "/hang" {
                tell.notify_one();
                held.notified().await;
            }
            text_response(request.uri().authority().unwrap().to_string())
        }
    })
    .await;
    let gateway = server.start_gateway("");
    with_timeout(async {
        let mut slow = gateway.connect().await;
        slow.send("GET /hang HTTP/1.1\r\nHost: a\r\n\r\n").await;
        arrived.notified().await;
        server.goaway_trigger.notify_waiters();
        // While the connection drains, no request is lost or forwarded with a different host, not even a POST.
        while server.connection_count() < 2 {
            let post = "POST / HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 2\r\n\r\nhi";
            let response = gateway.send_request(post).await;
            assert_eq!((response.status(), response.body_text()), (200, "shop.test"));
        }
        release.notify_one();
        assert_eq!(slow.read_message().await.body_text(), "a");
    })
    .await;
}

#[tokio::test]
async fn a_connection_that_went_silent_gets_no_more_requests_until_it_is_heard_again() {
    let release = Arc::new(Notify::new());
    let held = Arc::clone(&release);
    let server = Http2Server::start(100, move |request: Request<Incoming>| {
        let held = Arc::clone(&held);
        async move {
            match request.uri().path() {
                "/hang" => std::future::pending().await,
                "/stream" => {
                    let late = async move {
                        held.notified().await;
                        Ok(Frame::data(Bytes::from("late")))
                    };
                    Response::new(StreamBody::new(futures_util::stream::once(late)).boxed())
                }
                _ => text_response("ok".to_owned()),
            }
        }
    })
    .await;
    let gateway = server.start_gateway("    response_timeout: 1s\n    idle_timeout: 1m\n");
    with_timeout(async {
        let hang = "GET /hang HTTP/1.1\r\nHost: a\r\n\r\n";
        // The first request completes the initial exchange of frames on the connection.
        assert_eq!(gateway.send_request(GET).await.body_text(), "ok");
        assert_eq!(gateway.send_request(hang).await.status(), 504);
        assert_eq!(
            (
                gateway.send_request(GET).await.body_text(),
                server.connection_count()
            ),
            ("ok", 2)
        );

        let mut client = gateway.connect().await;
        client.send("GET /stream HTTP/1.1\r\nHost: a\r\n\r\n").await;
        assert_eq!(client.read_head().await.unwrap().status(), 200);
        assert_eq!(gateway.send_request(hang).await.status(), 504);
        release.notify_one();
        assert_eq!(client.read_chunk().await.as_deref(), Some(&b"late"[..]));
        assert_eq!(
            (
                gateway.send_request(GET).await.body_text(),
                server.connection_count()
            ),
            ("ok", 2)
        );
    })
    .await;
}

/// A server's reaction to a request that it has read.
#[derive(Clone, Copy)]
enum ServerAction {
    /// Answers 200 with the body of the request.
    Echo,
    /// Answers 500.
    Respond500,
    /// Resets the request's stream with this reason.
    ResetStream(h2::Reason),
    /// Sends a GOAWAY that marks the request as unprocessed.
    GoAway,
    /// Sends a GOAWAY that marks the request as possibly processed, and closes the connection.
    GoAwayAndClose(h2::Reason),
    /// Closes the connection without a GOAWAY.
    CloseConnection,
    /// Responds with 408.
    Respond408,
}

/// Reads one raw HTTP/2 frame. The tests use raw frames, because a real server cannot be made to refuse a request that it has
/// read.
async fn read_frame(peer: &mut RawConnection) -> Option<(u8, u8, u32, Vec<u8>)> {
    while peer.read_buffer.len() < 9 {
        peer.fill_read_buffer().await.then_some(())?;
    }
    let head = peer.read_exact(9).await;
    let number = |bytes: &[u8]| bytes.iter().fold(0, |sum, byte| sum << 8 | u32::from(*byte));
    let payload = peer.read_exact(number(&head[..3]) as usize).await;
    Some((head[3], head[4], number(&head[5..]), payload))
}

async fn send_frame(peer: &mut RawConnection, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    let mut frame = length[1..].to_vec();
    frame.extend([kind, flags]);
    frame.extend(stream.to_be_bytes());
    frame.extend(payload);
    peer.stream.write_all(&frame).await.unwrap();
}

/// Starts a server that applies one action to each request, in order, and echoes later requests. Also returns its request
/// count.
async fn scripted_server(actions: &'static [ServerAction]) -> (MockUpstream, Arc<AtomicUsize>) {
    const DATA: u8 = 0;
    const HEADERS: u8 = 1;
    const RST_STREAM: u8 = 3;
    const SETTINGS: u8 = 4;
    const GO_AWAY: u8 = 7;
    let requests = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&requests);
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let counter = Arc::clone(&counter);
        async move {
            peer.read_until("SM\r\n\r\n").await;
            send_frame(&mut peer, SETTINGS, 0, 0, &[]).await;
            let mut body = Vec::new();
            while let Some((kind, flags, stream, payload)) = read_frame(&mut peer).await {
                match kind {
                    SETTINGS if flags == 0 => send_frame(&mut peer, SETTINGS, 1, 0, &[]).await,
                    DATA => body.extend(payload),
                    _ => {}
                }
                if !(matches!(kind, DATA | HEADERS) && flags & 1 == 1) {
                    continue;
                }
                let body = std::mem::take(&mut body);
                let action = actions.get(counter.fetch_add(1, SeqCst)).copied();
                match action.unwrap_or(ServerAction::Echo) {
                    ServerAction::Echo => {
                        // `:status: 200` is the eighth entry of the static table (RFC 7541, appendix A).
                        send_frame(&mut peer, HEADERS, 4, stream, &[0x88]).await;
                        send_frame(&mut peer, DATA, 1, stream, &body).await;
                    }
                    ServerAction::Respond500 => send_frame(&mut peer, HEADERS, 5, stream, &[0x8e]).await,
                    ServerAction::ResetStream(reason) => {
                        send_frame(&mut peer, RST_STREAM, 0, stream, &u32::from(reason).to_be_bytes()).await;
                    }
                    ServerAction::GoAway => {
                        let last = u64::from(stream - 2) << 32;
                        send_frame(&mut peer, GO_AWAY, 0, 0, &last.to_be_bytes()).await;
                    }
                    ServerAction::CloseConnection => return,
                    ServerAction::Respond408 => {
                        send_frame(&mut peer, HEADERS, 5, stream, b"\x08\x03408").await;
                    }
                    ServerAction::GoAwayAndClose(reason) => {
                        let last = u64::from(stream) << 32 | u64::from(u32::from(reason));
                        send_frame(&mut peer, GO_AWAY, 0, 0, &last.to_be_bytes()).await;
                        return;
                    }
                }
            }
        }
    })
    .await;
    (upstream, requests)
}

#[tokio::test]
async fn a_post_is_sent_again_only_if_the_server_says_that_it_did_not_begin_with_it() {
    const REFUSE: ServerAction = ServerAction::ResetStream(h2::Reason::REFUSED_STREAM);
    // The status, how often the server read the request, and over how many connections.
    type Seen = (u16, usize, usize);
    let table: [(&[ServerAction], &str, Seen); 14] = [
        (&[ServerAction::Echo, ServerAction::GoAway], "", (200, 2, 2)),
        (
            &[ServerAction::Echo, ServerAction::GoAway],
            "{tries: 1, on: []}",
            (200, 2, 2),
        ),
        (
            &[ServerAction::Echo, ServerAction::GoAway],
            "{body_bytes_max: 1}",
            (502, 1, 1),
        ),
        (
            &[
                ServerAction::Echo,
                ServerAction::GoAwayAndClose(h2::Reason::NO_ERROR),
            ],
            "",
            (502, 1, 1),
        ),
        (
            &[
                ServerAction::Echo,
                ServerAction::GoAwayAndClose(h2::Reason::INTERNAL_ERROR),
            ],
            "",
            (502, 1, 1),
        ),
        (
            &[
                ServerAction::Echo,
                ServerAction::GoAwayAndClose(h2::Reason::REFUSED_STREAM),
            ],
            "",
            (502, 1, 1),
        ),
        (
            &[ServerAction::Echo, ServerAction::CloseConnection],
            "",
            (502, 1, 1),
        ),
        (&[ServerAction::Echo, ServerAction::Respond408], "", (408, 1, 1)),
        (&[ServerAction::Echo, REFUSE], "", (200, 2, 1)),
        (&[ServerAction::Echo, REFUSE], "{on: []}", (502, 1, 1)),
        (
            &[ServerAction::Echo, REFUSE, REFUSE, REFUSE],
            "{tries: 3}",
            (502, 3, 1),
        ),
        (&[ServerAction::Echo, REFUSE], "{body_bytes_max: 1}", (502, 1, 1)),
        (
            &[ServerAction::Echo, ServerAction::ResetStream(h2::Reason::CANCEL)],
            "",
            (502, 1, 1),
        ),
        (
            &[ServerAction::Echo, ServerAction::Respond500],
            "{on: [500]}",
            (500, 1, 1),
        ),
    ];
    for (at, (actions, retries, expected)) in table.into_iter().enumerate() {
        let (upstream, requests) = scripted_server(actions).await;
        let retries = if retries.is_empty() { "{}" } else { retries };
        let yaml = format!(
            "upstreams:\n  - name: up\n    protocol: h2\n    targets: ['http://{}']\n    retries: {retries}\n",
            upstream.address
        );
        let gateway = Gateway::start_with_defaults(&yaml, Arc::new(|| Box::pin(std::future::ready(()))));
        with_timeout(async {
            assert_eq!(gateway.send_request(GET).await.status(), 200);
            let post = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nhi";
            let response = gateway.send_request(post).await;
            let seen = (
                response.status(),
                requests.load(SeqCst) - 1,
                upstream.connection_count(),
            );
            assert_eq!(seen, expected, "{at}");
            assert!(response.status() != 200 || response.body_text() == "hi");
        })
        .await;
    }
}

#[tokio::test]
async fn responses_that_their_clients_do_not_take_stop_no_others_of_the_same_connection() {
    const SLOW: usize = 12;
    let server = Http2Server::start(100, |request: Request<Incoming>| async move {
        let bytes = if request.uri().path() == "/large" {
            16 << 20
        } else {
            2
        };
        Response::new(Full::from(vec![b'x'; bytes]).boxed())
    })
    .await;
    let gateway = server.start_gateway("");
    with_timeout(async {
        let mut slow = Vec::new();
        for _ in 0..SLOW {
            let mut client = gateway.connect().await;
            client.send("GET /large HTTP/1.1\r\nHost: a\r\n\r\n").await;
            assert_eq!(client.read_head().await.unwrap().status(), 200);
            slow.push(client);
        }
        for _ in 0..20 {
            assert_eq!(gateway.send_request(GET).await.body_text(), "xx");
        }
    })
    .await;
    assert_eq!(server.connection_count(), 1);
}
