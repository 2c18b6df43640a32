//! The destinations of a route: a single one, or several with weights. Pure.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use http::{HeaderMap, StatusCode, Uri};
use weir_auth::Caller;
use weir_config::request::path::{EscapedSlashes, PathError};
use weir_config::{PartAction, PathMatch, RouteConfig, RoutePart};
use weir_node::Tally;

use super::action::{Action, Asked, Forwarding, Step, UpstreamsByName};
use super::policy::authentication::announce;
use crate::rate_limit::charge::ChargePlan;
use crate::telemetry::metrics::Responses;

/// What requests are counted as, which depends on their upstream.
pub(crate) type Counted = (ChargePlan, Arc<Tally<Responses>>);

/// A place that requests of a route go to.
pub(crate) struct Destination {
    /// The charges that limits make there.
    pub(crate) plan: ChargePlan,
    /// What the responses are counted in.
    pub(crate) responses: Arc<Tally<Responses>>,
    pub(super) action: Action,
}

impl Destination {
    pub(super) fn new((plan, responses): Counted, action: Action) -> Self {
        Self {
            plan,
            responses,
            action,
        }
    }

    /// The place of its upstream in the configuration, if it is one.
    pub(crate) fn upstream(&self) -> Option<usize> {
        match &self.action {
            Action::Forward(forwarding) => Some(forwarding.upstream),
            Action::Redirect(_) | Action::Respond(_) | Action::Refuse(_) => None,
        }
    }

    /// Returns a copy of `headers` in which the identity headers that rules read have the values that the upstream receives.
    pub(crate) fn with_identity_headers(
        &self,
        headers: &HeaderMap,
        uri: &Uri,
        caller: Option<&Caller<'_>>,
    ) -> HeaderMap {
        let (mut forwarded, mut copy) = (headers.clone(), headers.clone());
        announce(caller, &mut forwarded);
        if let Action::Forward(forwarding) = &self.action {
            forwarding.change_request(&mut forwarded, uri, caller);
            forwarding.change_for_upstream(&mut forwarded, uri, caller);
        }
        for name in self.plan.identity_headers() {
            copy.remove(name);
            for value in forwarded.get_all(name) {
                copy.append(name, value.clone());
            }
        }
        copy
    }

    /// Applies the `idle_timeout` of its route.
    pub(super) fn set_idle_timeout(&mut self, timeout: std::time::Duration) {
        if let Action::Forward(forwarding) = &mut self.action {
            forwarding.timeouts.set_idle(timeout);
        }
    }

    /// What becomes of a request whose path was matched by `matched`.
    ///
    /// # Errors
    /// When the path that it is to have is none.
    pub(crate) fn step(
        &self,
        matched: &PathMatch,
        asked: &Asked<'_>,
        slashes: EscapedSlashes,
    ) -> Result<Step<'_>, PathError> {
        self.action.step(matched, asked, slashes)
    }
}

/// Several places that share the requests of a route.
pub(crate) struct Split {
    /// Names it: the same for as long as its route has these weights.
    pub(super) key: u64,
    /// Those of the places, in their order.
    pub(super) weights: Box<[u32]>,
    pub(super) among: Box<[Destination]>,
}

impl Split {
    /// The `parts` of `route`, whose requests are `counted` by their upstream.
    pub(super) fn new(
        route: &RouteConfig,
        parts: &[RoutePart],
        upstreams: &UpstreamsByName<'_>,
        counted: impl Fn(Option<&str>) -> Counted,
    ) -> Self {
        let weights: Box<[u32]> = parts.iter().map(|part| part.weight).collect();
        let mut hasher = DefaultHasher::new();
        (&route.name, &weights).hash(&mut hasher);
        let destination = |part: &RoutePart| match &part.action {
            PartAction::Forward(forward) => {
                let forwarding = Forwarding::new(forward, &route.matches, upstreams);
                Destination::new(counted(Some(&forward.upstream)), Action::Forward(forwarding))
            }
            PartAction::Refuse(status) => Destination::new(counted(None), Action::Refuse(*status)),
        };
        Self {
            key: hasher.finish(),
            among: parts.iter().map(destination).collect(),
            weights,
        }
    }
}

/// What a route answers that has nowhere to send its requests, as Gateway API has it.
pub(super) const NOWHERE: StatusCode = StatusCode::INTERNAL_SERVER_ERROR;
