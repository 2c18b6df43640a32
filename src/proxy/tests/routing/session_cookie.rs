//! Session affinity by cookie.

use std::collections::BTreeSet;

use crate::tests::*;

#[tokio::test]
async fn a_new_cookie_leads_to_the_same_endpoint_on_every_node() {
    let mut pods = Vec::new();
    for number in 0..3 {
        let respond = move |mut peer: RawConnection, _| async move {
            while peer.read_head().await.is_some() {
                peer.send(&format!(
                    "HTTP/1.1 200 OK\r\nSet-Cookie: own=1\r\nContent-Length: 1\r\n\r\n{number}"
                ))
                .await;
            }
        };
        pods.push(MockUpstream::spawn(respond).await);
    }
    let targets: Vec<_> = pods.iter().map(|pod| format!("http://{}", pod.address)).collect();
    let yaml = format!(
        "  - {{name: pods, targets: {targets:?}, balance: 'hash:cookie:Route'}}\n\
         routes: [{{name: all, upstream: pods, session_cookie: {{name: Route}}}}]\n"
    );
    let [first, second] = [(); 2].map(|()| Gateway::start(pods[0].address, &yaml));
    let mut used = BTreeSet::new();
    for _ in 0..40 {
        let new = first
            .send_request("GET / HTTP/1.1\r\nHost: a.test\r\nCookie: route=x\r\n\r\n")
            .await;
        assert!(new.head.contains("own=1"), "{}", new.head);
        let (_, rest) = new.head.split_once("Route=").unwrap();
        let (value, _) = rest.split_once("; Path=/; HttpOnly\r\n").unwrap();
        let request = format!("GET / HTTP/1.1\r\nHost: a.test\r\nCookie: a=b; Route={value}\r\n\r\n");
        let known = second.send_request(&request).await;
        assert_eq!(known.body_text(), new.body_text());
        assert!(!known.head.contains("Route="));
        used.insert(new.body_text().to_owned());
    }
    assert!(used.len() > 1);
}
