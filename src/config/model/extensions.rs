//! Settings that belong to released structs, which cannot gain a field.

use std::collections::{BTreeMap, BTreeSet};

use weir_auth::KeyExpiries;

/// Settings that belong to released structs, which cannot gain a field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExtraRouteAndConsumerSettings {
    /// The expiry times of API keys, from `consumers[].keys[].expires`.
    pub key_expiries: KeyExpiries,
    /// `routing.tolerant_upstreams`: whether upstreams may ignore letter case and a trailing slash, and treat HEAD as GET.
    pub has_tolerant_upstreams: bool,
    /// The hostnames of the Gateway listeners that share an HTTPS port, by the name of that port's listener. `*` matches any
    /// host. A configuration file has none.
    pub listener_hostnames: BTreeMap<String, BTreeSet<String>>,
    /// The groups of each route that is confined, by name. It takes a request only from a route in one of these groups. A
    /// configuration file has none.
    pub confined_routes: BTreeMap<String, BTreeSet<String>>,
    /// The groups of the other routes, by name. The empty name stands for the requests without a route.
    pub route_groups: BTreeMap<String, BTreeSet<String>>,
    /// The access controls in `all_routes`, if the node also has routes from Kubernetes, to which they do not apply.
    pub default_access_keys: Vec<&'static str>,
    /// The number of routes at the end of `routes` that do not come from the file.
    pub merged_route_count: usize,
}
