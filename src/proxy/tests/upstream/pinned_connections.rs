//! Servers that authenticate connections, not requests: NTLM and Negotiate.

use crate::tests::*;

/// Starts a server that responds with the name of the user who signed in on the connection, and attributes all later requests
/// on it to that user.
async fn ntlm_server() -> MockUpstream {
    MockUpstream::spawn(|mut peer, _| async move {
        let mut user = None;
        while let Some(request) = peer.read_head().await {
            let token = request.header("authorization");
            // The first message of a handshake is answered by a challenge.
            let is_first = token.as_deref() == Some("NTLM hello");
            if !is_first && let Some(token) = token {
                user = token.split(' ').next_back().map(str::to_owned);
            }
            let (status, more) = match (&user, is_first) {
                (_, true) => ("401 Unauthorized", "WWW-Authenticate: NTLM challenge\r\n"),
                (None, _) => ("401 Unauthorized", "WWW-Authenticate: NTLM\r\n"),
                (Some(_), _) => ("200 OK", ""),
            };
            let greeting = user.as_deref().unwrap_or("who?");
            let length = greeting.len();
            peer.send(&format!(
                "HTTP/1.1 {status}\r\n{more}Content-Length: {length}\r\n\r\n{greeting}"
            ))
            .await;
        }
    })
    .await
}

async fn send_with_auth(client: &mut RawConnection, authorization: &str) -> (u16, String) {
    client
        .send(&format!("GET / HTTP/1.1\r\nHost: a\r\n{authorization}\r\n"))
        .await;
    let response = client.read_message().await;
    (response.status(), response.body_text().to_owned())
}

#[tokio::test]
async fn a_connection_on_which_somebody_signed_in_carries_requests_of_nobody_else() {
    let upstream = ntlm_server().await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let (mut alice, mut bob) = (gateway.connect().await, gateway.connect().await);
        for (client, scheme, name) in [(&mut alice, "NTLM", "alice"), (&mut bob, "negotiate", "bob")] {
            let signs_in = format!("Authorization: {scheme} {name}\r\n");
            assert_eq!(send_with_auth(client, &signs_in).await, (200, name.to_owned()));
        }
        assert_eq!(send_with_auth(&mut alice, "").await, (200, "alice".to_owned()));
        assert_eq!(send_with_auth(&mut bob, "").await, (200, "bob".to_owned()));
        // An unauthenticated client is rejected, both while the authenticated connections are idle and after they have closed.
        for _ in 0..2 {
            let mut stranger = gateway.connect().await;
            assert_eq!(send_with_auth(&mut stranger, "").await.0, 401);
            (alice, bob) = (gateway.connect().await, gateway.connect().await);
        }
        assert_eq!(send_with_auth(&mut alice, "").await.0, 401);
        assert_eq!(send_with_auth(&mut bob, "").await.0, 401);
    })
    .await;
}

#[tokio::test]
async fn the_messages_of_a_handshake_go_over_one_connection() {
    let upstream = ntlm_server().await;
    let gateway = Gateway::start(upstream.address, "");
    with_timeout(async {
        let mut clients = Vec::new();
        for _ in 0..3 {
            clients.push(gateway.connect().await);
        }
        for client in &mut clients {
            assert_eq!(send_with_auth(client, "").await.0, 401);
            assert_eq!(
                send_with_auth(client, "Authorization: NTLM hello\r\n").await.0,
                401
            );
        }
        for (client, name) in clients.iter_mut().zip(["a", "b", "c"]) {
            let answer = send_with_auth(client, &format!("Authorization: NTLM {name}\r\n")).await;
            assert_eq!(answer, (200, name.to_owned()));
        }
    })
    .await;
    assert_eq!(upstream.connection_count(), 3);
}

#[tokio::test]
async fn a_sign_in_lasts_until_a_reload_replaces_the_connections() {
    let upstream = ntlm_server().await;
    let config = |more: &str| {
        let target = format!("http://{}", upstream.address);
        format!("upstreams: [{{name: up, targets: ['{target}'], connections_max: 1, {more}}}]\n")
    };
    let mut gateway = super::load_balancing::start_gateway_from_yaml(&config(""));
    let mut alice = gateway.connect().await;
    with_timeout(send_with_auth(&mut alice, "Authorization: NTLM alice\r\n")).await;
    for (edit, status) in [("response_timeout: 2m", 200), ("idle_connections: 1", 401)] {
        gateway.reload(&config(edit)).await.unwrap();
        assert_eq!(
            with_timeout(send_with_auth(&mut alice, "")).await.0,
            status,
            "{edit}"
        );
    }
}
