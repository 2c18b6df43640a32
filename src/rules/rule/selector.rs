//! Selectors: the clients that a rule applies to, exempts or denies.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use http::HeaderName;
use ipnet::IpNet;

use super::error::RuleError;

/// Selects requests by client address, consumer, group, header or path.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Selector {
    /// Clients with an address in this network.
    Network(IpNet),
    /// Clients with a non-public address, as listed in [`Selector::PRIVATE`].
    Private,
    /// One consumer.
    Consumer(String),
    /// The consumers of a group.
    Group(String),
    /// Requests with this value in this header.
    Header(HeaderName, String),
    /// Requests for exactly this path, which is in normal form.
    Path(String),
}

impl Selector {
    /// Loopback (RFC 1122, RFC 4291), private use (RFC 1918), link-local (RFC 3927, RFC 4291) and unique local (RFC 4193)
    /// addresses.
    pub const PRIVATE: [&str; 8] = [
        "127.0.0.0/8",
        "10.0.0.0/8",
        "172.16.0.0/12",
        "192.168.0.0/16",
        "169.254.0.0/16",
        "::1/128",
        "fc00::/7",
        "fe80::/10",
    ];

    /// Returns the networks that this selector matches.
    pub fn networks(&self) -> impl Iterator<Item = IpNet> + '_ {
        let one = match self {
            Self::Network(network) => Some(*network),
            _ => None,
        };
        let private: &[&str] = if *self == Self::Private {
            &Self::PRIVATE
        } else {
            &[]
        };
        let private = private.iter().filter_map(|text| text.parse().ok());
        one.into_iter().chain(private)
    }

    /// Returns whether this selector matches every request that `other` matches.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        let other_networks: Vec<_> = other.networks().collect();
        let is_within = |inner: &IpNet| self.networks().any(|network| network.contains(inner));
        self == other || (!other_networks.is_empty() && other_networks.iter().all(is_within))
    }

    /// Returns whether no request can match both selectors.
    #[must_use]
    pub fn excludes(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Consumer(one), Self::Consumer(other)) | (Self::Path(one), Self::Path(other)) => {
                one != other
            }
            (Self::Network(_) | Self::Private, Self::Network(_) | Self::Private) => {
                let overlap = |one: IpNet, other: IpNet| one.contains(&other) || other.contains(&one);
                let overlaps_other = |one| other.networks().any(|other| overlap(one, other));
                !self.networks().any(overlaps_other)
            }
            _ => false,
        }
    }
}

/// Formats the selector in the syntax of [`Selector::from_str`]. The output includes a header's value, which may be a secret.
impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Network(network) if network.prefix_len() == network.max_prefix_len() => {
                write!(f, "{}", network.addr())
            }
            Self::Network(network) => write!(f, "{network}"),
            Self::Private => f.write_str("private"),
            Self::Consumer(name) => write!(f, "consumer:{name}"),
            Self::Group(name) => write!(f, "group:{name}"),
            Self::Header(name, value) => write!(f, "header:{name}={value}"),
            Self::Path(path) => write!(f, "path:{path}"),
        }
    }
}

/// Like `Display`, but redacts the value of a header.
impl fmt::Debug for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Header(name, _) => write!(f, "header:{name}=(redacted)"),
            other => write!(f, "{other}"),
        }
    }
}

impl FromStr for Selector {
    type Err = RuleError;
    /// Parses an address, `ADDRESS/BITS`, `private`, `consumer:NAME`, `group:NAME`, `header:NAME=VALUE` or `path:PATH`. The
    /// path is not normalized.
    fn from_str(text: &str) -> Result<Self, RuleError> {
        const FORMS: &str = "an IP address, a CIDR range (`ADDRESS/BITS`), `private`, `addresses:FILE`, `consumer:NAME`, `group:NAME`, \
             `claim:NAME=VALUE`, `client_cert:NAME`, `model:NAME`, `body:FIELD=VALUE`, `header:NAME=VALUE` or `path:PATH`";
        let named = |name: &str| Some(name.to_owned()).filter(|name| !name.is_empty());
        let parsed = match text.split_once(':') {
            Some(("consumer", name)) => named(name).map(Self::Consumer),
            Some(("group", name)) => named(name).map(Self::Group),
            Some(("header", field)) => {
                let field = field.split_once('=').filter(|(_, value)| !value.is_empty());
                // The error must not repeat the value, which may be a secret.
                let Some((name, value)) = field else {
                    let problem = "invalid header selector: expected `header:NAME=VALUE`";
                    return Err(RuleError(problem.to_owned()));
                };
                let name = HeaderName::from_str(name).ok();
                name.map(|name| Self::Header(name, value.to_owned()))
            }
            Some(("path", path)) => named(path).map(Self::Path),
            _ if text == "private" => Some(Self::Private),
            _ => parse_network(text).map(Self::Network),
        };
        // The text after `=` is omitted too, in case it is a header value and `header:` is missing.
        let (prefix, ellipsis) = text.split_once('=').map_or((text, ""), |(name, _)| (name, "=…"));
        parsed.ok_or_else(|| RuleError(format!("invalid selector `{prefix}{ellipsis}`: expected {FORMS}")))
    }
}

/// Parses an address or a CIDR range. An IPv4-mapped IPv6 network is converted to IPv4 (RFC 4291 §2.5.5.2).
fn parse_network(text: &str) -> Option<IpNet> {
    let network = match text.parse::<IpAddr>() {
        Ok(address) => IpNet::from(address.to_canonical()),
        Err(_) => super::parse_cidr(text)?,
    };
    let bits = network.prefix_len().checked_sub(96);
    match (network.addr().to_canonical(), bits) {
        (v4 @ IpAddr::V4(_), Some(bits)) if network.addr().is_ipv6() => IpNet::new(v4, bits).ok(),
        _ => Some(network),
    }
    .map(|network| network.trunc())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_selector(text: &str) -> Selector {
        text.parse().unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    #[test]
    fn whoever_can_be_named_reads_back_from_its_text() {
        for text in [
            "192.0.2.1",
            "10.0.0.0/8",
            "2001:db8::1",
            "fc00::/7",
            "private",
            "consumer:alice@example.com",
            "group:paid",
            "header:x-probe=a:b=c",
            "path:/healthz",
        ] {
            assert_eq!(parse_selector(text).to_string(), text);
        }
        assert_eq!(
            parse_selector("::ffff:10.1.2.3/104"),
            parse_selector("10.0.0.0/8")
        );
        assert_eq!(parse_selector("10.1.2.3/8"), parse_selector("10.0.0.0/8"));
        for text in [
            "",
            "alice",
            "consumer:",
            "group:",
            "header:x",
            "header:x=",
            "header:a b=1",
            "path:",
            "10.0.0.0/33",
        ] {
            text.parse::<Selector>().expect_err(text);
        }
        let error = "header:x-probe-hush".parse::<Selector>().unwrap_err();
        assert!(!error.0.contains("hush"), "{error}");
    }

    #[test]
    fn a_network_covers_what_lies_in_it() {
        assert!(parse_selector("10.0.0.0/8").covers(&parse_selector("10.1.0.0/16")));
        assert!(!parse_selector("10.1.0.0/16").covers(&parse_selector("10.0.0.0/8")));
        assert!(
            parse_selector("private").covers(&parse_selector("192.168.0.7"))
                && parse_selector("private").covers(&parse_selector("private"))
        );
        assert!(
            !parse_selector("private").covers(&parse_selector("group:a"))
                && !parse_selector("group:a").covers(&parse_selector("group:b"))
        );
    }

    #[test]
    fn two_exclude_one_another_where_no_request_is_of_both() {
        for (one, other) in [
            ("10.0.0.0/8", "127.0.0.0/8"),
            ("private", "192.0.2.1"),
            ("consumer:a", "consumer:b"),
            ("path:/a", "path:/b"),
        ] {
            assert!(
                parse_selector(one).excludes(&parse_selector(other))
                    && parse_selector(other).excludes(&parse_selector(one)),
                "{one} {other}"
            );
            assert!(!parse_selector(one).excludes(&parse_selector(one)), "{one}");
        }
        for (one, other) in [
            ("10.0.0.0/8", "10.1.0.0/16"),
            ("private", "10.1.0.0/16"),
            ("group:a", "group:b"),
            ("consumer:a", "path:/a"),
            ("header:x=a", "header:x=b"),
        ] {
            assert!(
                !parse_selector(one).excludes(&parse_selector(other))
                    && !parse_selector(other).excludes(&parse_selector(one)),
                "{one} {other}"
            );
        }
    }
}
