//! Sends OTLP requests over Weir's connector.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, header};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use opentelemetry_http::{HttpClient, HttpError};
use tokio::runtime::Builder;
use weir_io::connector::{Connector, HttpConnection};

/// The default request timeout in the OTLP exporter specification.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// The size limit of a collector's response, which holds at most an error message.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The HTTP client of the OTLP exporter. It opens one connection per batch, so that a collector's new address is used at once.
#[derive(Debug)]
pub(super) struct OtlpHttpClient {
    name_servers: Vec<SocketAddr>,
    timeout: Duration,
    non_ascii_headers: HeaderMap,
}

impl OtlpHttpClient {
    pub(super) fn new(name_servers: &[SocketAddr]) -> Self {
        let variables = ["OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "OTEL_EXPORTER_OTLP_TIMEOUT"];
        let read = |name| std::env::var(name).ok()?.parse::<u64>().ok();
        let millis = variables.into_iter().find_map(read);
        let variables = ["OTEL_EXPORTER_OTLP_TRACES_HEADERS", "OTEL_EXPORTER_OTLP_HEADERS"];
        let headers = variables.into_iter().find_map(|name| std::env::var(name).ok());
        Self {
            non_ascii_headers: non_ascii_headers(&headers.unwrap_or_default()),
            name_servers: name_servers.to_vec(),
            timeout: millis.map_or(EXPORT_TIMEOUT, Duration::from_millis),
        }
    }

    async fn send(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let uri = request.uri().clone();
        let authority = uri.authority().ok_or("the collector's URL has no host")?;
        let host_header = authority.as_str().try_into()?;
        request.headers_mut().insert(header::HOST, host_header);
        request.headers_mut().extend(self.non_ascii_headers.clone());
        let host = authority.host().trim_matches(['[', ']']);
        let port = authority.port_u16().unwrap_or(80);
        let connector = Connector::new(&self.name_servers);
        let stream = match connector.connect_http(host, port).await? {
            HttpConnection::Direct(stream) => {
                *request.uri_mut() = uri.path().try_into()?;
                stream
            }
            HttpConnection::Proxied(stream, credentials) => {
                let authorization = credentials.map(|value| (header::PROXY_AUTHORIZATION, value));
                request.headers_mut().extend(authorization);
                stream
            }
        };
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        let (head, body) = sender.send_request(request.map(Full::new)).await?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }
}

/// Returns the headers that the exporter drops from a `list` of percent-encoded `NAME=VALUE` pairs: those that are not ASCII.
fn non_ascii_headers(list: &str) -> HeaderMap {
    let form = list.replace('&', "%26").replace('+', "%2B").replace(',', "&");
    let mut headers = HeaderMap::new();
    for (name, value) in form_urlencoded::parse(form.as_bytes()) {
        let Ok(name) = name.trim().parse::<HeaderName>() else {
            continue;
        };
        // The exporter sends a value as it is written if it does not decode to UTF-8. The last value of a name wins.
        if value.is_ascii() || value.contains(char::REPLACEMENT_CHARACTER) {
            headers.remove(name);
        } else if let Ok(value) = HeaderValue::from_bytes(value.trim().as_bytes()) {
            headers.insert(name, value);
        }
    }
    headers
}

#[async_trait::async_trait]
impl HttpClient for OtlpHttpClient {
    /// Sends `request` on a temporary tokio runtime, because the SDK's export thread has none. Blocks that thread until the
    /// request ends. Dropping the runtime then closes its sockets.
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async { tokio::time::timeout(self.timeout, self.send(request)).await? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_headers_that_are_not_ascii_are_added() {
        for (list, expected) in [
            ("x-a=Z%C3%BCrich, x-b=a+b==", Some("Zürich")),
            ("x-b=b, x-a = é+&%2C=,", Some("é+&,=")),
            ("x-a=plain,x-a=é,x-a=ü", Some("ü")),
            ("x-a=é,x-a=plain", None),
            ("x-a=token%ab", None),
            ("x-a=é%0Aa,bad name=é", None),
        ] {
            let headers = non_ascii_headers(list);
            let added = headers
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_bytes()));
            assert!(
                added.eq(expected.map(|value| ("x-a", value.as_bytes()))),
                "{list}: {headers:?}"
            );
        }
    }
}
