//! The file of an `addresses:` selector.

use std::fmt;
use std::net::IpAddr;

use ipnet::{IpNet, Ipv4Subnets, Ipv6Subnets};
use sha2::{Digest as _, Sha256};
use weir_rules::{Networks, Selector};

use crate::diagnostics::error::{ConfigError, Origin};
use crate::text::format::encode_hex;
use crate::text::scalars::sanitize_for_message;

/// The maximum number of CIDR ranges in a file. Each takes 64 bytes of memory.
const RANGES_MAX: usize = 100_000;

/// The addresses that a file lists.
#[derive(PartialEq, Eq)]
pub struct AddressFile {
    pub(crate) path: String,
    networks: Networks,
    /// A hash of the ranges, independent of their order and of comments.
    pub(crate) digest: String,
}

impl AddressFile {
    /// The start of a selector that names such a file.
    pub(crate) const SELECTOR_PREFIX: &str = "addresses:";

    /// Parses `text`, the content of the file at `path`. `#` and `;` start comments.
    ///
    /// # Errors
    /// A line is invalid, or the file is blank or has too many ranges.
    pub fn parse(path: &str, text: &str) -> Result<Self, ConfigError> {
        let error = |line: usize, problem: String, remedy: &str| {
            let origin = Origin::File {
                file: path.into(),
                line,
                column: line.min(1),
            };
            ConfigError::new(origin, problem, remedy)
        };
        // A failed download leaves a blank file, which must not lift a denylist.
        if text.chars().all(is_padding) {
            return Err(error(
                0,
                "the address file is empty".to_owned(),
                "write a `#` comment if there are no addresses",
            ));
        }
        let mut ranges = Vec::new();
        for (line, number) in text.lines().flat_map(|line| line.split('\r')).zip(1..) {
            let Some(found) = parse_line(line) else {
                let problem = format!("invalid address `{}`", sanitize_for_message(line.trim()));
                return Err(error(
                    number,
                    problem,
                    "write one address, CIDR range or `FIRST-LAST` per line, and start other text with `#`",
                ));
            };
            ranges.extend(found);
            if ranges.len() > RANGES_MAX {
                return Err(error(
                    number,
                    format!("more than {RANGES_MAX} CIDR ranges"),
                    "split the file",
                ));
            }
        }
        ranges.sort_unstable();
        let hash = ranges.iter().fold(Sha256::new(), |hash, range| {
            hash.chain_update(format!("{range} "))
        });
        Ok(Self {
            path: path.to_owned(),
            digest: encode_hex(&hash.finalize()),
            networks: ranges.into_iter().collect(),
        })
    }

    /// Warns about the first range in `text` that seems to be cut off. It is valid, and may be meant.
    pub(crate) fn cut_off_warning(path: &str, text: &str) -> Option<ConfigError> {
        let (range, line) = text.lines().zip(1..).find(|(line, _)| is_cut_off(line))?;
        let origin = Origin::File {
            file: path.into(),
            line,
            column: 1,
        };
        let problem = format!(
            "the range `{}` seems to be cut off, and covers a large part of all addresses",
            sanitize_for_message(range.trim())
        );
        let remedy = "download the file again, or write the first address of the range";
        Some(ConfigError::new(origin, problem, remedy))
    }

    /// Returns whether the file lists `address`.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.networks.contains(address)
    }
}

/// Omits the ranges, which can be many.
impl fmt::Debug for AddressFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("AddressFile").field(&self.path).finish()
    }
}

/// Returns whether editors, spreadsheets or the concatenation of files can leave `char` around a value.
fn is_padding(char: char) -> bool {
    char.is_whitespace() || matches!(char, '"' | '\'' | ',' | '\u{feff}' | '\u{200b}' | '\u{1a}')
}

/// Returns whether `line` has a range such as `203.0.113.0/2`: as large as the block of a whole registry, and with an address that
/// is not its first. A partial download leaves this of `203.0.113.0/24`.
fn is_cut_off(line: &str) -> bool {
    weir_rules::parse_cidr(line.trim_matches(is_padding)).is_some_and(|range| {
        let length_min = if range.addr().is_ipv4() { 8 } else { 13 };
        range.prefix_len() < length_min && range != range.trunc()
    })
}

/// Returns the ranges of `line`, or `None` if it is invalid.
fn parse_line(line: &str) -> Option<Vec<IpNet>> {
    let mut fields = line
        .split('#')
        .next()?
        .split(';')
        .map(|field| field.trim_matches(is_padding));
    match fields.next()? {
        "" => Some(Vec::new()),
        // Here `;` separates addresses, which must not be dropped as a comment.
        _ if fields.any(|field| parse_range(field).is_some()) => None,
        entry => parse_range(entry),
    }
}

fn parse_range(text: &str) -> Option<Vec<IpNet>> {
    if let Ok(Selector::Network(network)) = text.parse() {
        return Some(vec![network]);
    }
    let (first, last) = text.split_once('-')?;
    let [first, last] = [first, last].map(|end| end.trim().parse::<IpAddr>().ok());
    match (first?.to_canonical(), last?.to_canonical()) {
        (first, last) if first > last => None,
        (IpAddr::V4(first), IpAddr::V4(last)) => {
            Some(Ipv4Subnets::new(first, last, 0).map(IpNet::V4).collect())
        }
        (IpAddr::V6(first), IpAddr::V6(last)) => {
            Some(Ipv6Subnets::new(first, last, 0).map(IpNet::V6).collect())
        }
        _ => None,
    }
}
