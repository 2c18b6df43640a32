//! An HTTP server whose response a test chooses. It acts as an upstream, an authentication service or a token issuer.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The server. It runs in the caller's runtime, until that ends.
pub(super) struct Backend {
    pub(super) address: SocketAddr,
    /// The delay and the text of each response.
    response: watch::Sender<(Duration, String)>,
}

impl Backend {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let address = listener.local_addr().expect("a bound socket has an address");
        let (response, responses) = watch::channel((Duration::ZERO, String::new()));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, responses.clone()));
            }
        });
        let backend = Self { address, response };
        backend.respond(200, "", "");
        backend
    }

    pub(super) fn respond(&self, status: u16, headers: &str, body: &str) {
        let length = body.len();
        let text = format!("HTTP/1.1 {status} X\r\ncontent-length: {length}\r\n{headers}\r\n{body}");
        self.response.send_modify(|response| response.1 = text);
    }

    pub(super) fn delay_responses(&self, delay: Duration) {
        self.response.send_modify(|response| response.0 = delay);
    }
}

/// Answers requests without a body. Closes the connection if it begins with a TLS record.
async fn serve(stream: TcpStream, responses: watch::Receiver<(Duration, String)>) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    while stream
        .fill_buf()
        .await?
        .first()
        .is_some_and(u8::is_ascii_uppercase)
    {
        let mut line = String::new();
        while stream.read_line(&mut line).await? > "\r\n".len() {}
        let (delay, text) = responses.borrow().clone();
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        stream.write_all(text.as_bytes()).await?;
    }
    Ok(())
}
