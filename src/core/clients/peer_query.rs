//! Queries for state that is not replicated, such as a node's denials and requests in flight.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use siphasher::sip128::SipHasher24;
use weir_rules::{ClientName, Hits, KeyHash, UnixMillis};

use super::operations::Clients;
use super::record::{Override, OverrideKind};
use super::table::Record as _;
use super::tier_id;
use crate::decide::Charge;

/// The most memory that decoding a query or a reply may allocate.
const DECODED_BYTES_MAX: usize = 1 << 20;
/// The maximum total size of the names in a reply, in bytes. A reply with this many bytes of names and
/// [`SurveyQuery::REPLY_ENTRIES_MAX`] entries in each other list still fits in one membership message of 65,507 bytes.
const NAMES_BYTES_MAX: usize = 24 << 10;

/// A query to all nodes. It identifies rules by [`tier_id`], and keys by their hash.
#[derive(Clone, Debug, Default, Encode, Decode)]
pub struct SurveyQuery {
    /// The (rule ID, key hash) pairs for which to return the client name and the requests in flight.
    pub keys: Vec<(u64, u128)>,
    /// The search terms, each hashed with [`hash_search_term`]. The reply lists the keys whose name, or one part of a combined
    /// name, matches a term.
    pub search_term_hashes: Vec<u128>,
    /// The number of most denied keys, and of busiest keys, to return.
    pub top_key_count: u16,
    /// An override to apply before answering.
    pub new_override: Option<(OverrideKind, Override)>,
    /// A query for recent denials, peaks or counters.
    pub extension: SurveyExtension,
}

/// One node's reply to a query.
#[derive(Clone, Debug, Default, Encode, Decode)]
pub struct PeerReply {
    /// The requests admitted since the node started.
    pub admitted_request_total: u64,
    /// The requests denied since the node started.
    pub denied_request_total: u64,
    /// Whether the query's override was rejected because the table is full or it could not be saved.
    pub is_override_rejected: bool,
    /// The names of the queried keys.
    pub key_names: Vec<(u128, String)>,
    /// The keys that match the search.
    pub matching_keys: Vec<u128>,
    /// The most denied keys.
    pub denials: Vec<KeyDenials>,
    /// The load of the queried keys, followed by that of the busiest keys.
    pub key_loads: Vec<KeyLoad>,
    /// The answer to the query's extension; empty if the node does not support it.
    pub extension: SurveyExtension,
}

/// An optional value at the end of a query or reply. Versions up to 0.5.0 ignore it, and send none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SurveyExtension(Vec<u8>);

impl SurveyExtension {
    /// Encodes `value`.
    #[must_use]
    pub fn new(value: &impl Encode) -> Self {
        Self(encode(value))
    }

    /// Decodes the value. Returns `None` if it is absent or malformed.
    #[must_use]
    pub fn value<T: Decode<()>>(&self) -> Option<T> {
        decode(&self.0)
    }

    /// Returns the length of the encoded value.
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        self.0.len()
    }
}

impl Encode for SurveyExtension {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        if self.0.is_empty() {
            Ok(())
        } else {
            self.0.encode(encoder)
        }
    }
}

impl<C> Decode<C> for SurveyExtension {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        match Vec::decode(decoder) {
            Err(DecodeError::UnexpectedEnd { .. }) => Ok(Self::default()),
            bytes => bytes.map(Self),
        }
    }
}

bincode::impl_borrow_decode!(SurveyExtension);

/// The denials of one key by one limit on one node.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub struct KeyDenials {
    /// The [`tier_id`] of the rule.
    pub rule_id: u64,
    /// The key hash.
    pub key: u128,
    /// The start and the end of the window, as in [`super::denied_keys::DeniedKey`].
    pub window: (u64, u64),
    /// A lower bound on the number of denials.
    pub count: u64,
}

/// The use of a bucket, a concurrency limit and a queue by one key on one node.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub struct KeyLoad {
    /// The [`tier_id`] of the rule.
    pub rule_id: u64,
    /// The key hash.
    pub key: u128,
    /// Requests in flight.
    pub in_flight: u64,
    /// Requests in the queue.
    pub queued: u64,
    /// The tokens that are missing from the bucket.
    pub tokens_used: u64,
}

/// Returns the hash of a search term. Queries carry the hash instead of `text`, because an operator may search for a
/// credential.
#[must_use]
pub fn hash_search_term(text: &str) -> u128 {
    let hasher = SipHasher24::new_with_key(b"weir name search");
    hasher.hash(text.as_bytes()).as_u128()
}

impl SurveyQuery {
    /// The most keys in a query.
    pub const KEYS_MAX: usize = 1_000;
    /// The most entries in each list of a reply, except for names.
    pub const REPLY_ENTRIES_MAX: u16 = 300;

    /// Returns whether `name`, or a part of it, matches one of the query's search terms.
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        ClientName::new(name)
            .search_terms()
            .any(|term| self.search_term_hashes.contains(&hash_search_term(term)))
    }

    /// Encodes the query. Unless `has_names` is set, names and their hashes are omitted.
    #[must_use]
    pub fn encode(&self, has_names: bool) -> Vec<u8> {
        let mut query = self.clone();
        query.keys.truncate(Self::KEYS_MAX);
        if !has_names {
            query.search_term_hashes.clear();
            query.new_override.iter_mut().for_each(|(_, it)| it.remove_name());
        }
        encode(&query)
    }

    /// Decodes a query. Returns `None` if `bytes` are malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes).filter(|it: &Self| {
            let change = it.new_override.as_ref();
            it.keys.len().max(it.search_term_hashes.len()) <= Self::KEYS_MAX
                && change.is_none_or(|(_, it)| it.is_valid())
        })
    }
}

impl PeerReply {
    /// Encodes the reply. Unless `has_names` is set, names are omitted.
    #[must_use]
    pub fn encode(mut self, has_names: bool) -> Vec<u8> {
        let mut bytes = 0;
        self.key_names.retain(|(_, name)| {
            bytes += name.len() + size_of::<u128>() + 4;
            has_names && bytes <= NAMES_BYTES_MAX
        });
        encode(&self)
    }

    /// Decodes a reply. Returns `None` if `bytes` are malformed.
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
    let (value, _) = bincode::decode_from_slice(bytes, config).ok()?;
    Some(value)
}

impl Clients<'_> {
    /// Builds the reply to `query`, except for the request totals.
    #[must_use]
    pub fn answer_query(self, query: &SurveyQuery, now: UnixMillis) -> PeerReply {
        let mut reply = PeerReply::default();
        if let Some((kind, record)) = &query.new_override {
            reply.is_override_rejected = !self.merge_override(*kind, record.clone(), now);
        }
        reply.extension = self
            .answer_counter_query(&query.extension, now)
            .unwrap_or_default();
        if !query.search_term_hashes.is_empty() {
            let keys = self.limiter.names().find(query);
            let first_keys = keys.iter().take(SurveyQuery::REPLY_ENTRIES_MAX.into());
            reply.matching_keys = first_keys.map(|key| key.0).collect();
        }
        if query.keys.is_empty() && query.top_key_count == 0 {
            return reply;
        }
        let rules = self.limiter.rules();
        let ids = rules.iter().map(|(index, rule)| (index, tier_id(rule).0));
        let ids: HashMap<usize, u64> = ids.collect();
        let name = |&(_, key): &(u64, u128)| Some((key, self.limiter.names().name(KeyHash(key))?));
        reply.key_names = query.keys.iter().filter_map(name).collect();
        reply.denials =
            self.most_denied_keys(&ids, query.top_key_count.min(SurveyQuery::REPLY_ENTRIES_MAX), now);
        reply.key_loads = self.busiest_keys(&ids, query, now);
        reply
    }

    fn most_denied_keys(self, ids: &HashMap<usize, u64>, count: u16, now: UnixMillis) -> Vec<KeyDenials> {
        let mut denied = self.limiter.denied_keys().read(now);
        denied.sort_unstable_by_key(|it| Reverse(it.count));
        let entries = denied.iter().filter_map(|it| {
            Some(KeyDenials {
                rule_id: *ids.get(&it.rule)?,
                key: it.key.0,
                window: (it.window.start.0, it.window.end.0),
                count: it.count,
            })
        });
        entries.take(count.into()).collect()
    }

    fn busiest_keys(self, ids: &HashMap<usize, u64>, query: &SurveyQuery, now: UnixMillis) -> Vec<KeyLoad> {
        let indices: HashMap<_, _> = ids.iter().map(|(index, id)| (id, *index)).collect();
        let resolve = |(id, key): &(u64, u128)| Some((*indices.get(id)?, KeyHash(*key)));
        let wanted: BTreeSet<_> = query.keys.iter().filter_map(resolve).collect();
        let top_count = usize::from(query.top_key_count.min(SurveyQuery::REPLY_ENTRIES_MAX));
        let by_share = |used: u64, size: u64| (used.min(size).saturating_mul(1_000) / size.max(1), used);
        let (candidates, _) =
            self.limiter
                .top_key_loads(wanted.clone(), top_count, &[&|used, _| (0, used), &by_share], now);
        let loads = candidates.into_iter().filter_map(|load| {
            let rule = *ids.get(&load.rule)?;
            let is_wanted = wanted.contains(&(load.rule, load.key));
            let charge = Charge {
                rule: load.rule,
                key: load.key,
                hits: Hits::ONE,
            };
            let states = self.limiter.peek(&[charge], now).windows;
            let bucket = states.iter().find(|state| state.is_bucket());
            let requests = KeyLoad {
                rule_id: rule,
                key: load.key.0,
                in_flight: load.slots,
                queued: load.queued,
                tokens_used: bucket.map_or(0, |state| state.limit.saturating_sub(state.remaining)),
            };
            let used = requests.in_flight + requests.queued + requests.tokens_used;
            let slots = states.iter().find(|state| state.is_concurrency());
            let limits = [(bucket, requests.tokens_used), (slots, requests.in_flight)].into_iter();
            let share = limits
                .filter_map(|(state, used)| Some(by_share(used, state?.limit)))
                .max();
            (used > 0).then_some((Reverse((is_wanted, used)), Reverse(share), requests))
        });
        let mut loads: Vec<_> = loads.collect();
        // The query does not state the order of its ranking, so each order gets half of the reply.
        loads.sort_unstable_by_key(|(amount, ..)| *amount);
        if let Some(rest) = loads.get_mut(wanted.len() + top_count.div_ceil(2)..) {
            rest.sort_by_key(|(_, share, _)| *share);
        }
        let count = (wanted.len() + top_count).min(SurveyQuery::REPLY_ENTRIES_MAX.into());
        let top_loads = loads.into_iter().take(count);
        top_loads.map(|(.., requests)| requests).collect()
    }
}
