//! Basic authentication with htpasswd hashes.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::tests::*;

/// bcrypt hashes of `open`, with the costs 4 and 9.
const CHEAP_HASH: &str = "$2y$04$abcdefghijklmnopqrstuu5cldSTjqTa.nw4QeJC5.F6G/ueChgIa";
const COSTLY_HASH: &str = "$2y$09$abcdefghijklmnopqrstuuOs1BmqRD8lQ2glBQQERSo.jAyUw9s1i";

fn start_gateway(app: &MockUpstream) -> Gateway {
    let routes = format!(
        "routes:\n\
         - {{name: all, upstream: up, basic_auth: {{realm: 'Café \"lab\"', users: ['ann:{CHEAP_HASH}', 'bob:{COSTLY_HASH}', 'ann:{{PLAIN}}second']}}}}\n\
         - {{name: other, path: /other, upstream: up, basic_auth: {{users: 'ann:{{SHA}}3OptnM09ILoVSfbZtd3mB0IViII='}}}}\n"
    );
    Gateway::start(app.address, &routes)
}

fn format_basic_auth_request(path: &str, credentials: &str) -> String {
    let encoded = STANDARD.encode(credentials);
    format!("GET {path} HTTP/1.1\r\nHost: a.test\r\nAuthorization: basic {encoded}\r\n\r\n")
}

#[tokio::test]
async fn only_the_password_of_a_listed_user_passes_and_the_upstream_does_not_see_it() {
    let app = MockUpstream::spawn_echo().await;
    let gateway = start_gateway(&app);
    let passed = gateway
        .send_request(&format_basic_auth_request("/", "ann:open"))
        .await;
    assert_eq!(passed.status(), 200);
    assert!(!passed.body_text().to_lowercase().contains("authorization"));
    for (path, credentials, status) in [
        ("/", "ann:wrong", 401),
        ("/", "ann:second", 401),
        ("/", "eve:open", 401),
        ("/", "ann", 401),
        // The verified password is remembered for its own hash only.
        ("/other", "ann:open", 401),
        ("/other", "ann:a:b", 200),
    ] {
        let response = gateway
            .send_request(&format_basic_auth_request(path, credentials))
            .await;
        assert_eq!(response.status(), status, "{path} {credentials}");
    }
    let anonymous = gateway.send_request(crate::tests::downstream::tls::GET).await;
    assert_eq!(
        (anonymous.status(), anonymous.header("www-authenticate").unwrap()),
        (401, r#"Basic realm="Café \"lab\"""#.to_owned())
    );
    assert_eq!(anonymous.body_json()["message"], "Unauthorized");
}

#[tokio::test]
async fn guesses_do_not_delay_a_user_who_has_logged_in() {
    let app = MockUpstream::spawn_echo().await;
    let gateway = start_gateway(&app);
    assert_eq!(
        gateway
            .send_request(&format_basic_auth_request("/", "ann:open"))
            .await
            .status(),
        200
    );
    let mut guesses = Vec::new();
    for number in 0..200 {
        let mut guess = gateway.connect().await;
        guess
            .send(&format_basic_auth_request("/", &format!("bob:{number}")))
            .await;
        guesses.push(guess);
    }
    assert_eq!(
        with_timeout(gateway.send_request(&format_basic_auth_request("/", "ann:open")))
            .await
            .status(),
        200
    );
    let is_waiting = |guess: &&RawConnection| guess.stream.try_read(&mut [0]).is_err();
    assert!(guesses.iter().filter(is_waiting).count() > 100);
}

#[tokio::test]
async fn wrong_passwords_count_as_failed_logins() {
    let app = MockUpstream::spawn_echo().await;
    let yaml = "all_routes: {basic_auth: {users: 'ann:{PLAIN}open'}}\n\
        rules: [{name: failed, by: ip, windows: 2/year, hits: {statuses: [401]}}]\n";
    let gateway = Gateway::start(app.address, yaml);
    for (password, status) in [("open", 200), ("a", 401), ("b", 401), ("open", 429)] {
        let response = gateway
            .send_request(&format_basic_auth_request("/", &format!("ann:{password}")))
            .await;
        assert_eq!(response.status(), status, "{password}");
    }
}
