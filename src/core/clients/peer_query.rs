//! The state that only one node has, such as its denials and requests in flight, as an answer to a peer.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use bincode::{Decode, Encode};
use siphasher::sip128::SipHasher24;
use weir_rules::{Hits, KeyHash, UnixMillis};

use super::operations::Clients;
use super::record::{Override, OverrideKind};
use super::table::Record as _;
use super::tier_id;
use crate::decide::Charge;

/// The most memory that decoding a question or an answer may claim.
const DECODED_BYTES_MAX: usize = 1 << 20;
/// With [`SurveyQuery::ENTRIES_MAX`] of each other list, an answer fits one membership message of 65,507 bytes.
const NAMES_BYTES_MAX: usize = 24 << 10;
/// The separator between the parts of a combined key in its name.
const SEPARATOR: &str = " + ";

/// A request to all nodes. Rules are given by [`tier_id`], and keys by their hash.
#[derive(Clone, Debug, Default, Encode, Decode)]
pub struct SurveyQuery {
    /// The rules and keys whose names and requests in flight are wanted.
    pub keys: Vec<(u64, u128)>,
    /// The [`search_term`]s of names, or of parts of combined names, whose keys are wanted.
    pub search_terms: Vec<u128>,
    /// How many of the most denied and of the busiest keys are wanted.
    pub top_count: u16,
    /// An override to apply before answering.
    pub change: Option<(OverrideKind, Override)>,
}

/// The answer of one node.
#[derive(Clone, Debug, Default, Encode, Decode)]
pub struct PeerReply {
    /// Admitted requests since its start.
    pub admitted: u64,
    /// Denied requests since its start.
    pub denied: u64,
    /// The override of the question found no room, or could not be saved.
    pub is_change_rejected: bool,
    /// The names of the keys in the question.
    pub names: Vec<(u128, String)>,
    /// The keys that match the search.
    pub matches: Vec<u128>,
    /// The most denied keys.
    pub denials: Vec<KeyDenials>,
    /// The keys in the question, then the busiest.
    pub requests: Vec<KeyRequests>,
}

/// The denials of one key by one limit on one node.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub struct KeyDenials {
    /// The rule.
    pub rule: u64,
    /// The key.
    pub key: u128,
    /// The start and the end of the window, as in [`super::denied_keys::DeniedKey`].
    pub window: (u64, u64),
    /// A lower bound.
    pub count: u64,
}

/// The use of a bucket, a concurrency limit and a queue by one key on one node.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub struct KeyRequests {
    /// The rule.
    pub rule: u64,
    /// The key.
    pub key: u128,
    /// Requests in flight.
    pub slots: u64,
    /// Requests in the queue.
    pub queued: u64,
    /// The tokens that are missing from the bucket.
    pub tokens_used: u64,
}

/// Returns the hash that stands for `text` in a search. An operator may search for a credential.
#[must_use]
pub fn search_term(text: &str) -> u128 {
    SipHasher24::new_with_key(b"weir name search")
        .hash(text.as_bytes())
        .as_u128()
}

impl SurveyQuery {
    /// The most keys in a question.
    pub const KEYS_MAX: usize = 1_000;
    /// The most entries in each list of an answer, except for names.
    pub const ENTRIES_MAX: u16 = 300;

    /// Returns whether `name`, or a part of it, is searched for.
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        let is_wanted = |text: &str| self.search_terms.contains(&search_term(text));
        let mut parts = name.split(SEPARATOR).flat_map(|part| part.split(", credential "));
        is_wanted(name) || parts.any(|part| part.len() < name.len() && is_wanted(part))
    }

    /// Encodes it. Without `has_names`, it contains no name and no hash of one.
    #[must_use]
    pub fn encode(&self, has_names: bool) -> Vec<u8> {
        let mut query = self.clone();
        query.keys.truncate(Self::KEYS_MAX);
        if !has_names {
            query.search_terms.clear();
            query.change.iter_mut().for_each(|(_, it)| it.remove_name());
        }
        encode(&query)
    }

    /// Returns `None` if `bytes` are malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes).filter(|it: &Self| {
            let change = it.change.as_ref();
            it.keys.len().max(it.search_terms.len()) <= Self::KEYS_MAX && change.is_none_or(|(_, it)| it.is_valid())
        })
    }
}

impl PeerReply {
    /// Encodes it. Without `has_names`, it contains no name.
    #[must_use]
    pub fn encode(mut self, has_names: bool) -> Vec<u8> {
        let mut bytes = 0;
        self.names.retain(|(_, name)| {
            bytes += name.len() + size_of::<u128>() + 4;
            has_names && bytes <= NAMES_BYTES_MAX
        });
        encode(&self)
    }

    /// Returns `None` if `bytes` are malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes)
    }
}

fn encode(value: &impl Encode) -> Vec<u8> {
    bincode::encode_to_vec(value, bincode::config::standard()).expect("writing to a Vec does not fail")
}

fn decode<T: Decode<()>>(bytes: &[u8]) -> Option<T> {
    let config = bincode::config::standard().with_limit::<DECODED_BYTES_MAX>();
    bincode::decode_from_slice(bytes, config)
        .ok()
        .map(|(value, _)| value)
}

impl Clients<'_> {
    /// Answers `question`, except for the totals. Names that may be credentials are left out.
    #[must_use]
    pub fn answer_query(self, query: &SurveyQuery, now: UnixMillis) -> PeerReply {
        let mut reply = PeerReply::default();
        if let Some((kind, record)) = &query.change {
            reply.is_change_rejected = !self.merge(*kind, record.clone(), now);
        }
        if !query.search_terms.is_empty() {
            let keys = self.limiter.names().find(|name| query.matches(name));
            reply.matches = keys
                .iter()
                .take(SurveyQuery::ENTRIES_MAX.into())
                .map(|key| key.0)
                .collect();
        }
        if query.keys.is_empty() && query.top_count == 0 {
            return reply;
        }
        let rules = self.limiter.rules();
        let ids: HashMap<usize, u64> = rules
            .iter()
            .map(|(index, rule)| (index, tier_id(rule).0))
            .collect();
        let public = rules.iter().filter(|(_, rule)| !self.counts_credentials(rule));
        let public: HashSet<_> = public.filter_map(|(index, _)| ids.get(&index)).collect();
        let named = query.keys.iter().filter(|(rule, _)| public.contains(rule));
        let name = |&(_, key): &(u64, u128)| Some((key, self.limiter.names().name(KeyHash(key))?));
        reply.names = named.filter_map(name).collect();
        reply.denials = self.most_denied(&ids, query.top_count.min(SurveyQuery::ENTRIES_MAX), now);
        reply.requests = self.busiest(&ids, query, now);
        reply
    }

    fn most_denied(self, ids: &HashMap<usize, u64>, count: u16, now: UnixMillis) -> Vec<KeyDenials> {
        let mut denied = self.limiter.denied_keys().read(now);
        denied.sort_unstable_by_key(|it| Reverse(it.count));
        let entries = denied.iter().filter_map(|it| {
            Some(KeyDenials {
                rule: *ids.get(&it.rule)?,
                key: it.key.0,
                window: (it.window.start.0, it.window.end.0),
                count: it.count,
            })
        });
        entries.take(count.into()).collect()
    }

    fn busiest(self, ids: &HashMap<usize, u64>, query: &SurveyQuery, now: UnixMillis) -> Vec<KeyRequests> {
        let wanted: HashSet<_> = query.keys.iter().copied().collect();
        let loads = self.limiter.key_loads().into_iter().filter_map(|load| {
            let rule = *ids.get(&load.rule)?;
            let is_wanted = wanted.contains(&(rule, load.key.0));
            if !is_wanted && query.top_count == 0 {
                return None;
            }
            let charge = Charge {
                rule: load.rule,
                key: load.key,
                hits: Hits::ONE,
            };
            let states = self.limiter.peek(&[charge], now).windows;
            let bucket = states.iter().find(|state| state.is_bucket());
            let requests = KeyRequests {
                rule,
                key: load.key.0,
                slots: load.slots,
                queued: load.queued,
                tokens_used: bucket.map_or(0, |state| state.limit.saturating_sub(state.remaining)),
            };
            let used = requests.slots + requests.queued + requests.tokens_used;
            (used > 0).then_some((Reverse((is_wanted, used)), requests))
        });
        let mut loads: Vec<_> = loads.collect();
        loads.sort_unstable_by_key(|(rank, _)| *rank);
        let count = (wanted.len() + usize::from(query.top_count)).min(SurveyQuery::ENTRIES_MAX.into());
        loads
            .into_iter()
            .take(count)
            .map(|(_, requests)| requests)
            .collect()
    }
}
