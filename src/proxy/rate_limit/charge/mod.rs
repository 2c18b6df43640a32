//! Selects the rules that a request is charged to, and its key under each. Pure.
//!
//! The applicable rules, their order and the keys that all clients share are computed once per route. A request that no
//! selector matches costs one hash per rule, and no allocation.
//!
//! - `subject`: the request attributes that rules read.
//! - `plan`: the rules of one destination.
//! - `selector`: the clients that a rule includes, exempts or denies.
//! - `key`: extracts the key.
//! - `login`, `quota`: the variants for failed logins and the quota route.

mod key;
pub(crate) mod login;
pub(crate) mod plan;
pub(crate) mod quota;
mod selector;
pub(crate) mod subject;

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use http::{HeaderMap, HeaderName, Method};
use smallvec::SmallVec;
use subject::Subject;

use crate::transport::tls::client_cert::ClientCertificate;
use key::PlannedKey;
pub(crate) use login::FAILURES as LOGIN_FAILURES;
use selector::Gate;
use weir_core::limit::clients::TraitsByRule;
use weir_core::limit::{
    Charge, CountBy, Hits, Identity, IdentityHasher, IpPrefixes, KeyHash, KeyPart, Rule, RuleScope, Rules,
};
pub(crate) use weir_settings::config::Barred;
use weir_settings::config::{
    Candidate, Config, CounterNames, Forward, QuotaRule, RouteConfig, RuleDefinition, RuleMatch,
    headers_of_clients, headers_of_rule, select,
};
use weir_settings::consumers::{Caller, Directory, FIELDS as CONSUMER_HEADERS};
