//! Reads the server name from a ClientHello of any TLS version (RFC 8446 §4.1.2, RFC 6066 §3).
//!
//! rustls parses only the hellos that it could answer. TLS passthrough must also route hellos that rustls does not support, so
//! this parser validates only what it needs to find the name.

const HANDSHAKE_RECORD: u8 = 22;
const CLIENT_HELLO: u8 = 1;
const SNI_EXTENSION: [u8; 2] = [0, 0];
const HOST_NAME_TYPE: u8 = 0;

/// Reassembles a ClientHello from its records. The caller bounds the input.
#[derive(Debug, Default)]
pub struct HelloReader {
    handshake_bytes: Vec<u8>,
    /// The number of input bytes whose records have been added to `message`.
    consumed_bytes: usize,
}

/// The result of reading a ClientHello.
#[derive(Debug, PartialEq, Eq)]
pub enum HelloState {
    /// More bytes are needed.
    Incomplete,
    /// The bytes are not a ClientHello.
    Invalid,
    /// The ClientHello is complete. Contains its server name in lowercase, if it has one.
    Complete(Option<String>),
}

impl HelloReader {
    /// Continues parsing. `received` must contain all bytes that the client has sent so far.
    pub fn read(&mut self, received: &[u8]) -> HelloState {
        loop {
            let mut rest = ByteReader(received.get(self.consumed_bytes..).unwrap_or_default());
            if rest.0.first().is_some_and(|kind| *kind != HANDSHAKE_RECORD) {
                return HelloState::Invalid;
            }
            let Some(fragment) = rest.take(3).and_then(|_| rest.vector(2)) else {
                return HelloState::Incomplete;
            };
            self.consumed_bytes = received.len() - rest.0.len();
            self.handshake_bytes.extend_from_slice(fragment.0);
            let mut message = ByteReader(&self.handshake_bytes);
            if message.take(1) != Some(&[CLIENT_HELLO]) {
                return HelloState::Invalid;
            }
            if let Some(body) = message.vector(3) {
                return HelloState::Complete(parse_server_name(body));
            }
        }
    }
}

fn parse_server_name(mut body: ByteReader<'_>) -> Option<String> {
    // Version and random; then session ID, cipher suites and compression methods.
    body.take(2 + 32)?;
    for length_bytes in [1, 2, 1] {
        body.vector(length_bytes)?;
    }
    let mut extensions = body.vector(2)?;
    let mut all = std::iter::from_fn(|| Some((extensions.take(2)?, extensions.vector(2)?)));
    let mut names = all.find(|(kind, _)| *kind == SNI_EXTENSION)?.1.vector(2)?;
    names.take(1).filter(|kind| *kind == [HOST_NAME_TYPE])?;
    let name = std::str::from_utf8(names.vector(2)?.0).ok()?;
    let is_printable = name.bytes().all(|byte| byte.is_ascii_graphic());
    is_printable.then(|| name.to_ascii_lowercase())
}

struct ByteReader<'i>(&'i [u8]);

impl<'i> ByteReader<'i> {
    fn take(&mut self, count: usize) -> Option<&'i [u8]> {
        self.0.split_off(..count)
    }

    /// Reads a vector with a length prefix of `length_bytes` bytes (RFC 8446 §3.4).
    fn vector(&mut self, length_bytes: usize) -> Option<Self> {
        let digits = self.take(length_bytes)?.iter();
        let length = digits.fold(0, |sum, byte| sum << 8 | usize::from(*byte));
        self.take(length).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn length_prefixed(length_bytes: usize, content: &[u8]) -> Vec<u8> {
        [
            &content.len().to_be_bytes()[size_of::<usize>() - length_bytes..],
            content,
        ]
        .concat()
    }

    /// A hello of TLS 1.0 with one CBC cipher suite, in records of `record_bytes`.
    fn build_client_hello(name: Option<&str>, record_bytes: usize) -> Vec<u8> {
        let extensions = name.map(|name| {
            let list = length_prefixed(
                2,
                &[&[HOST_NAME_TYPE], &*length_prefixed(2, name.as_bytes())].concat(),
            );
            length_prefixed(
                2,
                &[&[0, 35, 0, 0], &SNI_EXTENSION[..], &length_prefixed(2, &list)].concat(),
            )
        });
        let body = [
            &[3, 1][..],
            &[7; 32],
            &[0, 0, 2, 0, 0x2f, 1, 0],
            &extensions.unwrap_or_default(),
        ]
        .concat();
        let message = [vec![CLIENT_HELLO], length_prefixed(3, &body)].concat();
        let record = |fragment| [vec![HANDSHAKE_RECORD, 3, 1], length_prefixed(2, fragment)].concat();
        message.chunks(record_bytes).flat_map(record).collect()
    }

    proptest! {
        #[test]
        fn the_name_is_found_at_the_last_byte_however_the_hello_is_split(
            name in prop::option::of("[a-zA-Z0-9._-]{1,40}"),
            record_bytes in 1_usize..150,
        ) {
            let (bytes, mut reader) = (build_client_hello(name.as_deref(), record_bytes), HelloReader::default());
            for end in 0..bytes.len() {
                prop_assert_eq!(reader.read(&bytes[..end]), HelloState::Incomplete);
            }
            prop_assert_eq!(reader.read(&bytes), HelloState::Complete(name.map(|name| name.to_lowercase())));
        }

        #[test]
        fn a_damaged_hello_yields_only_a_printable_name(damage in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..4)) {
            let mut bytes = build_client_hello(Some("app.test"), 100);
            for (index, byte) in damage {
                *index.get_mut(&mut bytes) = byte;
            }
            if let HelloState::Complete(Some(name)) = HelloReader::default().read(&bytes) {
                prop_assert!(name.bytes().all(|byte| byte.is_ascii_graphic()));
            }
        }
    }
}
