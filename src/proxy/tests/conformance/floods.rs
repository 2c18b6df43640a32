//! HTTP/2 frame floods. `scripts/conformance attacks` runs more and longer ones, and monitors memory.

use super::*;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

fn encode_frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    let mut frame = vec![length[1], length[2], length[3], kind, flags];
    frame.extend(stream.to_be_bytes());
    frame.extend(payload);
    frame
}

/// HEADERS of `GET http://a/`, as literal fields without indexing and static entries (RFC 7541 §6).
fn get_headers_frame(stream: u32) -> Vec<u8> {
    encode_frame(1, 5, stream, &[0x82, 0x86, 0x84, 0x01, 1, b'a'])
}

/// HEADERS of `POST http://a/`, whose body is to follow.
fn post_headers_frame(stream: u32) -> Vec<u8> {
    encode_frame(1, 4, stream, &[0x83, 0x86, 0x84, 0x01, 1, b'a'])
}

/// Sends the HTTP/2 preface, and then `frames` until the proxy closes the connection. Returns the error code of the proxy's
/// GOAWAY.
async fn flood_until_goaway(gateway: &Gateway, mut frames: impl FnMut(u32) -> Vec<u8>) -> Option<u32> {
    let client = gateway.connect().await;
    let (mut reading, mut writing) = client.stream.into_split();
    let reader = tokio::spawn(async move {
        let mut bytes = Vec::new();
        let _ = reading.read_to_end(&mut bytes).await;
        bytes
    });
    writing.write_all(PREFACE).await.unwrap();
    writing.write_all(&encode_frame(4, 0, 0, &[])).await.unwrap();
    for turn in 0.. {
        if writing.write_all(&frames(turn)).await.is_err() || reader.is_finished() {
            break;
        }
        tokio::task::yield_now().await;
    }
    let bytes = reader.await.unwrap();
    let mut rest = bytes.as_slice();
    let mut error = None;
    while let [a, b, c, kind, _, _, _, _, _, after @ ..] = rest {
        let length = usize::from(*a) << 16 | usize::from(*b) << 8 | usize::from(*c);
        if *kind == 7 && after.len() >= 8 {
            error = Some(u32::from_be_bytes(after[4..8].try_into().unwrap()));
        }
        rest = after.get(length..).unwrap_or_default();
    }
    error
}

#[tokio::test]
async fn a_connection_that_is_flooded_with_frames_is_closed() {
    let upstream = RecordingUpstream::new().await.upstream;
    let gateway = Gateway::start(upstream.address, "");
    let batch = |kind: u8, stream: u32, payload: &'static [u8]| {
        move |_| encode_frame(kind, 0, stream, payload).repeat(100)
    };
    with_timeout(async {
        // The GOAWAY may be lost, because the connection closes while the client is still sending.
        for told in [
            flood_until_goaway(&gateway, batch(4, 0, &[])).await,
            flood_until_goaway(&gateway, batch(6, 0, &[0; 8])).await,
            flood_until_goaway(&gateway, batch(2, 1, &[0; 5])).await,
            flood_until_goaway(&gateway, batch(8, 0, &[0, 0, 0, 1])).await,
            flood_until_goaway(&gateway, batch(0xfa, 0, &[0; 20])).await,
        ] {
            assert!(matches!(told, None | Some(11)), "{told:?}");
        }
        // Requests that are reset once they are under way.
        let resets = |turn: u32| {
            let stream = 2 * turn + 1;
            [
                get_headers_frame(stream),
                encode_frame(3, 0, stream, &[0, 0, 0, 8]),
            ]
            .concat()
        };
        let told = flood_until_goaway(&gateway, resets).await;
        assert!(matches!(told, None | Some(11)), "{told:?}");
        assert_eq!(
            gateway
                .send_request("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
                .await
                .status(),
            200
        );
    })
    .await;
}

#[tokio::test]
async fn a_client_that_never_ends_a_head_or_makes_weir_reset_its_streams_is_closed() {
    let upstream = RecordingUpstream::new().await.upstream;
    let gateway = Gateway::start(upstream.address, "");
    // CVE-2024-27316: the first header block never ends.
    let continued = |turn: u32| match turn {
        0 => encode_frame(1, 1, 1, &[0x82, 0x86, 0x84, 0x01, 1, b'a']),
        _ => encode_frame(9, 0, 1, b"\0\x03x-a\x01b").repeat(100),
    };
    // CVE-2019-9518: a flood of empty DATA frames.
    let empty = |turn: u32| match turn {
        0 => post_headers_frame(1),
        _ => encode_frame(0, 0, 1, &[]).repeat(100),
    };
    // CVE-2025-8671: a window update of 0 is an error of its stream (RFC 9113 §6.9).
    let made_to_reset = |turn: u32| {
        let stream = 2 * turn + 1;
        [post_headers_frame(stream), encode_frame(8, 0, stream, &[0; 4])].concat()
    };
    with_timeout(async {
        for (name, told) in [
            ("CONTINUATION", flood_until_goaway(&gateway, continued).await),
            ("DATA", flood_until_goaway(&gateway, empty).await),
            ("MadeYouReset", flood_until_goaway(&gateway, made_to_reset).await),
        ] {
            assert!(matches!(told, None | Some(1 | 11)), "{name}: {told:?}");
        }
        let next = gateway.send_request("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
        assert_eq!(next.status(), 200);
    })
    .await;
}

#[tokio::test]
async fn a_frame_that_no_client_may_send_is_named_as_such() {
    let upstream = RecordingUpstream::new().await.upstream;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        for (bytes, error) in [
            (encode_frame(6, 0, 0, &[0; 7]), 6),
            (encode_frame(4, 0, 0, &[0; 5]), 6),
            (encode_frame(4, 0, 0, &[0, 4, 0x80, 0, 0, 0]), 3),
            // A `PUSH_PROMISE`, followed by cases with further frames on streams that were already ended or reset.
            (encode_frame(5, 0, 1, &[0, 0, 0, 2, 0x82]), 1),
            ([get_headers_frame(1), get_headers_frame(1)].concat(), 5),
            ([get_headers_frame(1), encode_frame(0, 0, 1, b"more")].concat(), 5),
            (
                [
                    get_headers_frame(1),
                    encode_frame(3, 0, 1, &[0, 0, 0, 8]),
                    encode_frame(0, 1, 1, b""),
                ]
                .concat(),
                5,
            ),
        ] {
            let mut once = Some(bytes.clone());
            let told = flood_until_goaway(&gateway, move |_| once.take().unwrap_or_default()).await;
            assert_eq!(told, Some(error), "{bytes:?}");
        }
    })
    .await;
}
