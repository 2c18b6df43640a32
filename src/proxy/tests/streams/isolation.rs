//! Legitimate HTTP/2 traffic trips no flood guard, and no stream ends another. `conformance::floods` has the abuse.

use super::*;

/// `count` messages of eight bytes, each with its number.
fn messages(count: u64) -> impl Iterator<Item = [u8; 8]> {
    (0..count).map(u64::to_be_bytes)
}

fn message_frames(stream: u32, count: u64) -> Vec<u8> {
    messages(count)
        .flat_map(|message| frame(DATA, 0, stream, &message))
        .collect()
}

/// Starts a server on which `/echo` returns a chunked request body, `/first` sends one event, `/burst` sends 3,000, `/file`
/// never ends, and `/silent` sends nothing.
async fn event_server() -> Upstream {
    Upstream::spawn(|mut peer, _| async move {
        let Some(request) = peer.head().await else { return };
        let path = request.head.split(' ').nth(1).unwrap();
        let response = match path {
            "/silent" => String::new(),
            "/first" => format!("{CHUNKED}1\r\nx\r\n"),
            "/burst" => format!("{CHUNKED}{}", "1\r\nx\r\n".repeat(3000)),
            _ => CHUNKED.to_owned(),
        };
        let _ = peer.stream.write_all(response.as_bytes()).await;
        let chunk = format!("4000\r\n{}\r\n", "x".repeat(0x4000));
        while path == "/file" && peer.stream.write_all(chunk.as_bytes()).await.is_ok() {}
        while peer.fill().await {
            let echo = std::mem::take(&mut peer.unread);
            let _ = peer.stream.write_all(&echo).await;
        }
    })
    .await
}

/// A raw client whose stream 1 is an echo.
async fn client_with_echo(gateway: &Gateway) -> Peer {
    let mut client = raw_client(gateway, 65_535).await;
    client.write(&request("POST", 1, "/echo")).await;
    client.expect(HEADERS, 1).await;
    client
}

/// Opens `streams` at once, and waits for the response headers of all.
async fn open_all(client: &mut Peer, streams: &[u32], path: &str) {
    let requests = streams.iter().flat_map(|stream| request("GET", *stream, path));
    client.write(&requests.collect::<Vec<_>>()).await;
    let mut left = streams.len();
    while left > 0 {
        let next = client.frame().await.expect("the connection closed");
        assert!(!matches!(next.kind, GOAWAY | RST_STREAM), "{:?}", next.payload);
        left -= usize::from(next.kind == HEADERS);
    }
}

async fn assert_echoes(client: &mut Peer) {
    client.write(&frame(DATA, 0, 1, b"alive")).await;
    assert_eq!(client.expect(DATA, 1).await.payload, b"alive");
}

#[tokio::test]
async fn unread_small_messages_from_an_upstream_are_merged_and_its_connection_stays_open() {
    const MESSAGES: u64 = 9500;
    let upstream = Upstream::spawn(|mut peer, _| async move {
        peer.accept_http2().await;
        while let Some(Frame { kind, stream, .. }) = peer.frame().await {
            if kind == HEADERS {
                let head = frame(HEADERS, END_HEADERS, stream, STATUS_200);
                let end = frame(DATA, END_STREAM, stream, b"");
                peer.write(&[head, message_frames(stream, MESSAGES), end].concat())
                    .await;
            }
        }
    })
    .await;
    let gateway = gateway(&upstream, "", "protocol: h2");
    with_timeout(async {
        let client = h2_client(&gateway, 2000).await;
        let mut unread = Vec::new();
        // Each response follows all messages of the previous one on the upstream connection.
        for _ in 0..4 {
            unread.push(get(&client, "/").await.unwrap().into_body());
        }
        let frames = read_frames(unread.remove(0)).await;
        assert!(frames.concat() == messages(MESSAGES).flatten().collect::<Vec<_>>());
        assert!(frames.len() < 5000, "{} frames", frames.len());
    })
    .await;
    assert_eq!(upstream.connections(), 1);
}

#[tokio::test]
async fn unread_small_messages_from_a_client_leave_its_connection_open() {
    // Never opens its window, and answers only GET requests.
    let upstream = Upstream::spawn(|mut peer, _| async move {
        peer.accept_http2().await;
        while let Some(next) = peer.frame().await {
            if next.kind == HEADERS && next.flags & END_STREAM != 0 {
                peer.write(&frame(HEADERS, END_HEADERS | END_STREAM, next.stream, STATUS_200))
                    .await;
            }
        }
    })
    .await;
    let gateway = gateway(&upstream, "", "protocol: h2");
    with_timeout(async {
        let mut client = raw_client(&gateway, 65_535).await;
        for stream in [1, 3] {
            client.write(&request("POST", stream, "/")).await;
            client.write(&message_frames(stream, 10_000)).await;
        }
        client.write(&request("GET", 5, "/")).await;
        assert_eq!(client.expect(HEADERS, 5).await.payload[..1], *STATUS_200);
    })
    .await;
}

#[tokio::test]
async fn late_frames_of_canceled_streams_leave_the_upstream_connection_open() {
    let resets = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&resets);
    let upstream = Upstream::spawn(move |mut peer, _| {
        let resets = Arc::clone(&counted);
        async move {
            peer.accept_http2().await;
            while let Some(next) = peer.frame().await {
                if next.kind == HEADERS {
                    peer.write(&frame(HEADERS, END_HEADERS, next.stream, STATUS_200))
                        .await;
                } else if next.kind == RST_STREAM && next.payload == CANCEL {
                    // As if they had crossed the reset.
                    peer.write(&message_frames(next.stream, 30)).await;
                    resets.fetch_add(1, SeqCst);
                }
            }
        }
    })
    .await;
    let gateway = gateway(&upstream, "", "protocol: h2");
    with_timeout(async {
        let mut leaving = raw_client(&gateway, 65_535).await;
        open_all(&mut leaving, &(1..200).step_by(2).collect::<Vec<_>>(), "/").await;
        let connections = upstream.connections();
        drop(leaving);
        eventually("all streams are reset", async || resets.load(SeqCst) == 100).await;
        assert_eq!(
            get(&h2_client(&gateway, 100).await, "/").await.unwrap().status(),
            200
        );
        assert_eq!(upstream.connections(), connections);
    })
    .await;
}

#[tokio::test]
async fn a_client_may_cancel_every_answered_stream_and_all_pending_streams_at_once() {
    let upstream = event_server().await;
    let gateway = gateway(&upstream, "", "");
    with_timeout(async {
        let mut client = client_with_echo(&gateway).await;
        let mut streams = (3..).step_by(2);
        for _ in 0..7 {
            let batch: Vec<u32> = streams.by_ref().take(90).collect();
            open_all(&mut client, &batch, "/first").await;
            let resets = batch
                .iter()
                .flat_map(|stream| frame(RST_STREAM, 0, *stream, CANCEL));
            client.write(&resets.collect::<Vec<_>>()).await;
        }
        // A browser leaves a page before Weir has read its requests.
        let streams: Vec<u32> = streams.take(99).collect();
        let requests = streams.iter().map(|stream| request("GET", *stream, "/silent"));
        let resets = streams.iter().map(|stream| frame(RST_STREAM, 0, *stream, CANCEL));
        client
            .write(&requests.chain(resets).collect::<Vec<_>>().concat())
            .await;
        assert_echoes(&mut client).await;
    })
    .await;
}

#[tokio::test]
async fn a_client_that_cancels_too_fast_gets_a_graceful_goaway_and_keeps_its_streams() {
    let upstream = event_server().await;
    let gateway = gateway(&upstream, "", "");
    with_timeout(async {
        let mut client = client_with_echo(&gateway).await;
        let mut streams = (3..).step_by(2);
        let goaway = 'canceling: loop {
            let canceled = |id| [request("GET", id, "/silent"), frame(RST_STREAM, 0, id, CANCEL)].concat();
            let batch: Vec<u8> = streams.by_ref().take(90).flat_map(canceled).collect();
            client.write(&[batch, frame(PING, 0, 0, &[0; 8])].concat()).await;
            loop {
                match client.frame().await.unwrap() {
                    next if next.kind == GOAWAY => break 'canceling next,
                    next if next.kind == PING => break,
                    _ => {}
                }
            }
        };
        assert_eq!(goaway.payload[4..8], [0; 4]);
        assert_eq!(client.expect(GOAWAY, 0).await.payload[4..8], [0; 4]);
        assert_echoes(&mut client).await;
    })
    .await;
}

#[tokio::test]
async fn a_client_may_answer_each_small_message_with_window_updates_and_a_ping() {
    let upstream = event_server().await;
    let gateway = gateway(&upstream, "", "");
    with_timeout(async {
        let mut client = client_with_echo(&gateway).await;
        client.write(&request("GET", 3, "/burst")).await;
        let (mut answers, mut bytes) = (Vec::new(), 0);
        while bytes < 3000 {
            let length = client.expect(DATA, 3).await.payload.len();
            let increment = u32::try_from(length).unwrap().to_be_bytes();
            answers.extend([0, 3].map(|stream| frame(WINDOW_UPDATE, 0, stream, &increment)));
            answers.push(frame(PING, 0, 0, &[0; 8]));
            bytes += length;
        }
        client.write(&answers.concat()).await;
        assert_echoes(&mut client).await;
    })
    .await;
}

/// The pattern of grpc-go's bandwidth estimation: a window update and a PING in every round trip that delivers data.
#[tokio::test]
async fn a_client_may_ping_in_every_round_trip_of_small_messages() {
    let upstream = event_server().await;
    let gateway = gateway(&upstream, "", "");
    with_timeout(async {
        let mut client = client_with_echo(&gateway).await;
        let update = frame(WINDOW_UPDATE, 0, 0, &5_u32.to_be_bytes());
        let probe = [update, frame(PING, 0, 0, &[0; 8])].concat();
        for _ in 0..1500 {
            assert_echoes(&mut client).await;
            client.write(&probe).await;
        }
        assert_echoes(&mut client).await;
    })
    .await;
}

#[tokio::test]
async fn the_send_timeout_resets_only_the_paused_stream() {
    let upstream = event_server().await;
    let gateway = gateway(&upstream, "  send_timeout: 300ms\n", "");
    with_timeout(async {
        let mut client = client_with_echo(&gateway).await;
        for stream in [3, 5] {
            client.write(&request("GET", stream, "/file")).await;
            assert_eq!(client.expect(RST_STREAM, stream).await.payload, CANCEL);
            assert_echoes(&mut client).await;
        }
    })
    .await;
}
