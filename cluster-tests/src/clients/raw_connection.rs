//! A minimal HTTP/1.1 connection, for clients that disconnect at any moment or keep a WebSocket open.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use crate::http_client::CLIENT_IDENTITY_HEADER;

/// The header lines of a WebSocket handshake.
pub const WEBSOCKET_HEADERS: &str = "connection: upgrade\r\nupgrade: websocket\r\n";

/// A minimal HTTP/1.1 client connection. Dropping it disconnects.
#[derive(Debug)]
pub struct RawConnection(BufReader<TcpStream>);

impl RawConnection {
    /// Connects to `address`.
    ///
    /// # Errors
    /// The connection was refused.
    pub async fn open(address: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Sends `GET /route` as the client `identity`. Each line of `headers` ends with CRLF.
    ///
    /// # Errors
    /// The connection is broken.
    pub async fn send(&mut self, route: &str, identity: &str, headers: &str) -> io::Result<()> {
        let request = format!(
            "GET /{route} HTTP/1.1\r\nhost: app.example\r\n{CLIENT_IDENTITY_HEADER}: {identity}\r\n{headers}\r\n"
        );
        self.0.write_all(request.as_bytes()).await
    }

    /// Reads a response that has a `Content-Length` or no body, and returns its status.
    ///
    /// # Errors
    /// The connection is broken, or the response is malformed.
    pub async fn read_status(&mut self) -> io::Result<u16> {
        let line = self.read_line().await?;
        let status = line.split(' ').nth(1).unwrap_or_default();
        let status = status.parse().map_err(io::Error::other)?;
        let mut length = 0;
        while let Some((name, value)) = self.read_line().await?.split_once(':') {
            if name.eq_ignore_ascii_case("content-length") {
                length = value.trim().parse().map_err(io::Error::other)?;
            }
        }
        self.0.read_exact(&mut vec![0; length]).await?;
        Ok(status)
    }

    /// Sends a request and returns the status of its response.
    ///
    /// # Errors
    /// The connection is broken, or the response is malformed.
    pub async fn get(&mut self, route: &str, identity: &str, headers: &str) -> io::Result<u16> {
        self.send(route, identity, headers).await?;
        self.read_status().await
    }

    /// Gives up on the response, and waits until the server has closed the connection.
    pub async fn abandon(mut self) {
        // An error means that the connection has ended already.
        let _ = self.0.shutdown().await;
        let _ = self.0.read_to_end(&mut Vec::new()).await;
    }

    async fn read_line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        match self.0.read_line(&mut line).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(line),
        }
    }
}
