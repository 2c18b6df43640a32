//! Sets of IP addresses. A lookup is one binary search, however many networks there are.

use std::net::IpAddr;

use ipnet::IpNet;

/// An address as a number. IPv4 sorts before IPv6, so that neither lies within a range of the other.
type SortKey = (bool, u128);

/// Parses `ADDRESS/BITS`. Unlike `ipnet`, it accepts the zero-padded decimal octets that some blocklists have.
#[must_use]
pub fn parse_cidr(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| {
        let (address, bits) = text.split_once('/')?;
        let (groups, dotted) = address.split_at(address.rfind(':').map_or(0, |at| at + 1));
        let unpadded = |octet: &str| {
            let is_decimal = octet.len() <= 3 && octet.bytes().all(|byte| byte.is_ascii_digit());
            Some(octet.parse::<u8>().ok().filter(|_| is_decimal)?.to_string())
        };
        let octets: Vec<_> = dotted.split('.').map(unpadded).collect::<Option<_>>()?;
        format!("{groups}{}/{bits}", octets.join(".")).parse().ok()
    })
}

/// A set of IP networks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Networks {
    /// The first and last address of each range, in ascending order. The ranges do not overlap.
    ranges: Box<[(SortKey, SortKey)]>,
}

impl Networks {
    /// Returns whether `address` is in one of the networks. An IPv4-mapped IPv6 address counts as IPv4.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        let key = sort_key(address.to_canonical());
        let after = self.ranges.partition_point(|(first, _)| *first <= key);
        let range = after.checked_sub(1).and_then(|at| self.ranges.get(at));
        range.is_some_and(|(_, last)| key <= *last)
    }
}

impl FromIterator<IpNet> for Networks {
    fn from_iter<I: IntoIterator<Item = IpNet>>(networks: I) -> Self {
        let range = |network: IpNet| (sort_key(network.network()), sort_key(network.broadcast()));
        let mut sorted: Vec<_> = networks.into_iter().map(range).collect();
        sorted.sort_unstable();
        let mut ranges: Vec<(SortKey, SortKey)> = Vec::new();
        for (first, last) in sorted {
            match ranges.last_mut() {
                Some((_, end)) if first <= *end => *end = last.max(*end),
                _ => ranges.push((first, last)),
            }
        }
        let ranges = ranges.into();
        Self { ranges }
    }
}

fn sort_key(address: IpAddr) -> SortKey {
    match address {
        IpAddr::V4(v4) => (false, u32::from(v4).into()),
        IpAddr::V6(v6) => (true, v6.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use proptest::prelude::*;

    use super::*;

    fn parse_networks(texts: &[&str]) -> Networks {
        texts.iter().map(|text| text.parse::<IpNet>().unwrap()).collect()
    }

    #[test]
    fn each_family_keeps_to_itself_and_a_mapped_address_is_the_one_it_maps() {
        let all_v6 = parse_networks(&["::/0"]);
        assert!(all_v6.contains("2001:db8::1".parse().unwrap()));
        assert!(!all_v6.contains("192.0.2.1".parse().unwrap()));
        let v4 = parse_networks(&["192.0.2.0/24"]);
        assert!(v4.contains("::ffff:192.0.2.1".parse().unwrap()));
        assert!(!v4.contains("::192.0.2.1".parse().unwrap()));
        assert!(!parse_networks(&[]).contains("::".parse().unwrap()));
    }

    proptest! {
        #[test]
        fn holds_exactly_what_one_of_its_networks_holds(
            list in prop::collection::vec((0_u32..4096, 20_u8..=32), 0..12),
            address in 0_u32..4096,
        ) {
            let network = |(base, bits): &(u32, u8)| IpNet::new(Ipv4Addr::from(*base).into(), *bits).unwrap().trunc();
            let list: Vec<_> = list.iter().map(network).collect();
            let address = IpAddr::from(Ipv4Addr::from(address));
            let expected = list.iter().any(|network| network.contains(&address));
            prop_assert_eq!(list.into_iter().collect::<Networks>().contains(address), expected);
        }
    }

    #[test]
    fn zero_padded_octets_are_decimal() {
        for (padded, plain) in [
            ("010.001.002.000/24", "10.1.2.0/24"),
            ("::ffff:192.168.001.00/120", "::ffff:192.168.1.0/120"),
        ] {
            assert_eq!(parse_cidr(padded), Some(plain.parse().unwrap()));
        }
        for invalid in [
            "0010.0.0.0/8",
            "+10.0.0.0/8",
            "010.0.0/8",
            "010.0.0.256/32",
            "010.0.0.0/33",
            "010.0.0.0",
        ] {
            assert_eq!(parse_cidr(invalid), None, "{invalid}");
        }
    }
}
