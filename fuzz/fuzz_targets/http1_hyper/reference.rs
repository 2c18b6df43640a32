//! Runs hyper's HTTP/1 server and client over bytes in memory, without a runtime.

use std::cell::RefCell;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use http::{Method, Request, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper::service::service_fn;

use super::Message;

/// The complete requests that hyper's server reads from `input`.
pub fn requests(input: &[u8]) -> Vec<Message> {
    let found = RefCell::new(Vec::new());
    let service = service_fn(async |request: Request<Incoming>| {
        let (head, body) = request.into_parts();
        let start = format!("{} {}", head.method, head.uri);
        let message = collect(body, Message::new(start, head.version, head.headers)).await?;
        found.borrow_mut().push(message);
        hyper::Result::Ok(Response::new(String::new()))
    });
    let peer = Peer {
        input,
        is_ready: true,
    };
    let mut server = hyper::server::conn::http1::Builder::new();
    let server = server.half_close(true).auto_date_header(false);
    // An error shows as a missing request.
    let _ = run(server.serve_connection(peer, service), || ());
    found.take()
}

/// The response that hyper's client reads from `input`, with the leniencies that the proxy has.
pub fn response(input: &[u8], is_head: bool) -> hyper::Result<Message> {
    let mut client = hyper::client::conn::http1::Builder::new();
    let client = client
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true);
    let (mut sender, connection) = run(
        client.handshake(Peer {
            input,
            is_ready: false,
        }),
        || (),
    )?;
    let mut connection = Some(Box::pin(connection));
    let mut request = Request::new(String::new());
    *request.method_mut() = if is_head { Method::HEAD } else { Method::GET };
    let exchange = async {
        let (head, body) = sender.send_request(request).await?.into_parts();
        collect(
            body,
            Message::new(head.status.to_string(), head.version, head.headers),
        )
        .await
    };
    run(exchange, || {
        connection.take_if(|connection| poll(connection.as_mut()).is_ready());
    })
}

async fn collect(mut body: Incoming, mut message: Message) -> hyper::Result<Message> {
    while let Some(frame) = body.frame().await {
        message.add(frame?);
    }
    Ok(message)
}

/// Polls `future` to its end, calling `between` after each poll.
fn run<F: Future>(future: F, mut between: impl FnMut()) -> F::Output {
    let mut future = pin!(future);
    for _ in 0..100_000 {
        if let Poll::Ready(output) = poll(future.as_mut()) {
            return output;
        }
        between();
    }
    panic!("hyper makes no progress");
}

fn poll<F: Future>(future: Pin<&mut F>) -> Poll<F::Output> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}

/// Sends `input` and closes, and discards what it receives.
struct Peer<'a> {
    input: &'a [u8],
    /// A server waits for the request.
    is_ready: bool,
}

impl Read for Peer<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        mut buf: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.is_ready {
            return Poll::Pending;
        }
        let (now, later) = self.input.split_at(self.input.len().min(buf.remaining()));
        buf.put_slice(now);
        self.input = later;
        Poll::Ready(Ok(()))
    }
}

impl Write for Peer<'_> {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.is_ready = true;
        Poll::Ready(Ok(buf.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
