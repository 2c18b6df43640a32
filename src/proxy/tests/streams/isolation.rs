//! Tests that legitimate HTTP/2 traffic triggers no flood protection, and that no stream terminates another.
//! `conformance::floods` tests abusive traffic.

use super::*;

/// `count` messages of eight bytes, each with its number.
fn numbered_messages(count: u64) -> impl Iterator<Item = [u8; 8]> {
    (0..count).map(u64::to_be_bytes)
}

fn numbered_data_frames(stream: u32, count: u64) -> Vec<u8> {
    numbered_messages(count)
        .flat_map(|message| encode_frame(DATA, 0, stream, &message))
        .collect()
}

/// Starts a server on which `/echo` returns a chunked request body, `/first` sends one event, `/burst` sends 3,000, `/file`
/// never ends, and `/silent` sends nothing.
async fn start_streaming_upstream() -> MockUpstream {
    MockUpstream::spawn(|mut peer, _| async move {
        let Some(request) = peer.read_head().await else {
            return;
        };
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
        while peer.fill_read_buffer().await {
            let echo = std::mem::take(&mut peer.read_buffer);
            let _ = peer.stream.write_all(&echo).await;
        }
    })
    .await
}

/// Connects a raw HTTP/2 client, and opens stream 1 to the echo endpoint.
async fn connect_with_echo_stream(gateway: &Gateway) -> RawConnection {
    let mut client = connect_raw_http2_client(gateway, 65_535).await;
    client.write(&request_headers_frame("POST", 1, "/echo")).await;
    client.expect_frame(HEADERS, 1).await;
    client
}

/// Opens `streams` at once, and waits for the response headers of all.
async fn open_streams(client: &mut RawConnection, streams: &[u32], path: &str) {
    let requests = streams
        .iter()
        .flat_map(|stream| request_headers_frame("GET", *stream, path));
    client.write(&requests.collect::<Vec<_>>()).await;
    let mut left = streams.len();
    while left > 0 {
        let next = client.read_frame().await.expect("the connection closed");
        assert!(!matches!(next.kind, GOAWAY | RST_STREAM), "{:?}", next.payload);
        left -= usize::from(next.kind == HEADERS);
    }
}

async fn assert_echo_stream_alive(client: &mut RawConnection) {
    client.write(&encode_frame(DATA, 0, 1, b"alive")).await;
    assert_eq!(client.expect_frame(DATA, 1).await.payload, b"alive");
}

#[tokio::test]
async fn unread_small_messages_from_an_upstream_are_merged_and_its_connection_stays_open() {
    const MESSAGES: u64 = 9500;
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        peer.accept_http2().await;
        while let Some(Frame {
            kind,
            stream_id: stream,
            ..
        }) = peer.read_frame().await
        {
            if kind == HEADERS {
                let head = encode_frame(HEADERS, END_HEADERS, stream, HPACK_STATUS_200);
                let end = encode_frame(DATA, END_STREAM, stream, b"");
                peer.write(&[head, numbered_data_frames(stream, MESSAGES), end].concat())
                    .await;
            }
        }
    })
    .await;
    let gateway = start_gateway(&upstream, "", "protocol: h2");
    with_timeout(async {
        let client = connect_h2_client(&gateway, 2000).await;
        let mut unread = Vec::new();
        // Each response follows all messages of the previous one on the upstream connection.
        for _ in 0..4 {
            unread.push(send_get(&client, "/").await.unwrap().into_body());
        }
        let frames = read_frames(unread.remove(0)).await;
        assert!(frames.concat() == numbered_messages(MESSAGES).flatten().collect::<Vec<_>>());
        assert!(frames.len() < 5000, "{} frames", frames.len());
    })
    .await;
    assert_eq!(upstream.connection_count(), 1);
}

#[tokio::test]
async fn unread_small_messages_from_a_client_leave_its_connection_open() {
    // Never opens its window, and answers only GET requests.
    let upstream = MockUpstream::spawn(|mut peer, _| async move {
        peer.accept_http2().await;
        while let Some(next) = peer.read_frame().await {
            if next.kind == HEADERS && next.flags & END_STREAM != 0 {
                peer.write(&encode_frame(
                    HEADERS,
                    END_HEADERS | END_STREAM,
                    next.stream_id,
                    HPACK_STATUS_200,
                ))
                .await;
            }
        }
    })
    .await;
    let gateway = start_gateway(&upstream, "", "protocol: h2");
    with_timeout(async {
        let mut client = connect_raw_http2_client(&gateway, 65_535).await;
        for stream in [1, 3] {
            client.write(&request_headers_frame("POST", stream, "/")).await;
            client.write(&numbered_data_frames(stream, 10_000)).await;
        }
        client.write(&request_headers_frame("GET", 5, "/")).await;
        assert_eq!(
            client.expect_frame(HEADERS, 5).await.payload[..1],
            *HPACK_STATUS_200
        );
    })
    .await;
}

#[tokio::test]
async fn late_frames_of_canceled_streams_leave_the_upstream_connection_open() {
    let resets = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&resets);
    let upstream = MockUpstream::spawn(move |mut peer, _| {
        let resets = Arc::clone(&counted);
        async move {
            peer.accept_http2().await;
            while let Some(next) = peer.read_frame().await {
                if next.kind == HEADERS {
                    peer.write(&encode_frame(
                        HEADERS,
                        END_HEADERS,
                        next.stream_id,
                        HPACK_STATUS_200,
                    ))
                    .await;
                } else if next.kind == RST_STREAM && next.payload == CANCEL_ERROR_CODE {
                    // Sends DATA frames as if they had been in flight when the stream was reset.
                    peer.write(&numbered_data_frames(next.stream_id, 30)).await;
                    resets.fetch_add(1, SeqCst);
                }
            }
        }
    })
    .await;
    let gateway = start_gateway(&upstream, "", "protocol: h2");
    with_timeout(async {
        let mut leaving = connect_raw_http2_client(&gateway, 65_535).await;
        open_streams(&mut leaving, &(1..200).step_by(2).collect::<Vec<_>>(), "/").await;
        let connections = upstream.connection_count();
        drop(leaving);
        eventually("all streams are reset", async || resets.load(SeqCst) == 100).await;
        assert_eq!(
            send_get(&connect_h2_client(&gateway, 100).await, "/")
                .await
                .unwrap()
                .status(),
            200
        );
        assert_eq!(upstream.connection_count(), connections);
    })
    .await;
}

#[tokio::test]
async fn a_client_may_cancel_every_answered_stream_and_all_pending_streams_at_once() {
    let upstream = start_streaming_upstream().await;
    let gateway = start_gateway(&upstream, "", "");
    with_timeout(async {
        let mut client = connect_with_echo_stream(&gateway).await;
        let mut streams = (3..).step_by(2);
        for _ in 0..7 {
            let batch: Vec<u32> = streams.by_ref().take(90).collect();
            open_streams(&mut client, &batch, "/first").await;
            let resets = batch
                .iter()
                .flat_map(|stream| encode_frame(RST_STREAM, 0, *stream, CANCEL_ERROR_CODE));
            client.write(&resets.collect::<Vec<_>>()).await;
        }
        // A browser leaves a page before Weir has read its requests.
        let streams: Vec<u32> = streams.take(99).collect();
        let requests = streams
            .iter()
            .map(|stream| request_headers_frame("GET", *stream, "/silent"));
        let resets = streams
            .iter()
            .map(|stream| encode_frame(RST_STREAM, 0, *stream, CANCEL_ERROR_CODE));
        client
            .write(&requests.chain(resets).collect::<Vec<_>>().concat())
            .await;
        assert_echo_stream_alive(&mut client).await;
    })
    .await;
}

#[tokio::test]
async fn a_client_that_cancels_too_fast_gets_a_graceful_goaway_and_keeps_its_streams() {
    let upstream = start_streaming_upstream().await;
    let gateway = start_gateway(&upstream, "", "");
    with_timeout(async {
        let mut client = connect_with_echo_stream(&gateway).await;
        let mut streams = (3..).step_by(2);
        let goaway = 'canceling: loop {
            let canceled = |id| {
                [
                    request_headers_frame("GET", id, "/silent"),
                    encode_frame(RST_STREAM, 0, id, CANCEL_ERROR_CODE),
                ]
                .concat()
            };
            let batch: Vec<u8> = streams.by_ref().take(90).flat_map(canceled).collect();
            client
                .write(&[batch, encode_frame(PING, 0, 0, &[0; 8])].concat())
                .await;
            loop {
                match client.read_frame().await.unwrap() {
                    next if next.kind == GOAWAY => break 'canceling next,
                    next if next.kind == PING => break,
                    _ => {}
                }
            }
        };
        assert_eq!(goaway.payload[4..8], [0; 4]);
        assert_eq!(client.expect_frame(GOAWAY, 0).await.payload[4..8], [0; 4]);
        assert_echo_stream_alive(&mut client).await;
    })
    .await;
}

#[tokio::test]
async fn a_client_may_answer_each_small_message_with_window_updates_and_a_ping() {
    let upstream = start_streaming_upstream().await;
    let gateway = start_gateway(&upstream, "", "");
    with_timeout(async {
        let mut client = connect_with_echo_stream(&gateway).await;
        client.write(&request_headers_frame("GET", 3, "/burst")).await;
        let (mut answers, mut bytes) = (Vec::new(), 0);
        while bytes < 3000 {
            let length = client.expect_frame(DATA, 3).await.payload.len();
            let increment = u32::try_from(length).unwrap().to_be_bytes();
            answers.extend([0, 3].map(|stream| encode_frame(WINDOW_UPDATE, 0, stream, &increment)));
            answers.push(encode_frame(PING, 0, 0, &[0; 8]));
            bytes += length;
        }
        client.write(&answers.concat()).await;
        assert_echo_stream_alive(&mut client).await;
    })
    .await;
}

/// The pattern of grpc-go's bandwidth estimation: a window update and a PING in every round trip that delivers data.
#[tokio::test]
async fn a_client_may_ping_in_every_round_trip_of_small_messages() {
    let upstream = start_streaming_upstream().await;
    let gateway = start_gateway(&upstream, "", "");
    with_timeout(async {
        let mut client = connect_with_echo_stream(&gateway).await;
        let update = encode_frame(WINDOW_UPDATE, 0, 0, &5_u32.to_be_bytes());
        let probe = [update, encode_frame(PING, 0, 0, &[0; 8])].concat();
        for _ in 0..1500 {
            assert_echo_stream_alive(&mut client).await;
            client.write(&probe).await;
        }
        assert_echo_stream_alive(&mut client).await;
    })
    .await;
}

#[tokio::test]
async fn the_send_timeout_resets_only_the_paused_stream() {
    let upstream = start_streaming_upstream().await;
    let gateway = start_gateway(&upstream, "  send_timeout: 300ms\n", "");
    with_timeout(async {
        let mut client = connect_with_echo_stream(&gateway).await;
        for stream in [3, 5] {
            client.write(&request_headers_frame("GET", stream, "/file")).await;
            assert_eq!(
                client.expect_frame(RST_STREAM, stream).await.payload,
                CANCEL_ERROR_CODE
            );
            assert_echo_stream_alive(&mut client).await;
        }
    })
    .await;
}
