//! Determines the upstream of an LLM request, and the endpoint and model that its provider will use.

use std::fmt::Display;

use http::StatusCode;

use crate::exchange::routing::RoutedRequest;
use crate::local_reply::Rejection;
use crate::rate_limit::usage::{ApiPath, Endpoint, LlmRequest, LlmRequestError, MODEL_NAME_BYTES_MAX};
use crate::route::{Destination, LlmRoute, RouteOutcome};

/// A request as its provider will read it.
pub(super) struct LlmCall<'c> {
    pub(super) destination: &'c Destination,
    pub(super) endpoint: Endpoint,
    pub(super) model: Option<String>,
}

impl<'c> LlmCall<'c> {
    /// Resolves a request for the client's `path`. `body` is `None` if the request has none.
    ///
    /// # Errors
    /// The request cannot be metered, or its model is ambiguous or not allowed.
    pub(super) fn resolve(
        routed: &RoutedRequest<'_, 'c>,
        llm: &LlmRoute,
        path: &ApiPath,
        body: Option<&LlmRequest>,
    ) -> Result<Self, Rejection> {
        let depends_on_model =
            llm.restricts_models() || routed.route.destinations().any(|to| to.charge_plan.reads_model());
        if routed.context.is_forward_auth && depends_on_model {
            return Err(Rejection::Forbidden(
                "this route depends on the model, which forward auth cannot read",
            ));
        }
        let requested = body.and_then(|body| path.model().or(body.model.as_deref()));
        let destination = match requested.filter(|_| llm.restricts_models()) {
            Some(model) => llm
                .destination(routed.route, model)
                .ok_or_else(|| unlisted(model))?,
            None => routed.select_destination(),
        };
        if llm.restricts_models() && destination.upstream().is_none() {
            return Err(unreadable(path.endpoint, LlmRequestError::NoModel));
        }
        let forwarded = upstream_path(routed, destination)?;
        let forwarded = forwarded.as_ref().unwrap_or(path);
        let endpoint = match (path.endpoint, forwarded.endpoint) {
            // A compatible server can have its own path.
            (Endpoint::Completions, Endpoint::Unknown) => Endpoint::Completions,
            (_, endpoint) => endpoint,
        };
        let model = body.and_then(|body| match forwarded.model() {
            // `llm.models` maps the requested name to a deployment that the client did not choose.
            Some(fixed) if llm.restricts_models() && !path.prefix.contains(fixed) => requested,
            in_path => in_path.or(body.model.as_deref()),
        });
        if let Some(body) = body {
            body.check_meterable(endpoint)
                .map_err(|error| unreadable(endpoint, error))?;
            if depends_on_model {
                check_model(model, body, forwarded)?;
            }
        }
        // A rewrite can add or remove the model in the path.
        if let Some(model) = model.filter(|_| llm.restricts_models())
            && llm
                .destination(routed.route, model)
                .and_then(Destination::upstream)
                != destination.upstream()
        {
            return Err(unlisted(model));
        }
        Ok(Self {
            destination,
            endpoint,
            model: model.map(str::to_owned),
        })
    }
}

/// Returns the path after the route's rewrite, below the base path of the upstream's first target.
fn upstream_path<'c>(
    routed: &RoutedRequest<'_, 'c>,
    destination: &'c Destination,
) -> Result<Option<ApiPath>, Rejection> {
    let RouteOutcome::Forward(forwarding, path) = routed.action(destination)? else {
        return Ok(None);
    };
    let upstream = &routed.context.shared().config().upstreams[forwarding.upstream_index];
    let base = upstream
        .targets
        .first()
        .map_or("", |target| target.base_path.trim_end_matches('/'));
    Ok(Some(ApiPath::new(
        routed.request.method(),
        &[base, path.path()].concat(),
    )))
}

/// Checks that no other model than `model` can answer.
fn check_model(model: Option<&str>, body: &LlmRequest, path: &ApiPath) -> Result<(), Rejection> {
    if let Some(key) = body.model_fallback_field {
        return Err(invalid(format_args!(
            "`{key}` is not supported, because access or limits depend on `model`"
        )));
    }
    if let Some(name) = path.model()
        && (path.has_parameters || name.contains('%') || name.len() > MODEL_NAME_BYTES_MAX)
    {
        return Err(invalid("the model in the request path is ambiguous or too long"));
    }
    match model.is_some() || path.endpoint == Endpoint::Free {
        true => Ok(()),
        false => Err(unreadable(path.endpoint, LlmRequestError::NoModel)),
    }
}

/// Rejects a request for an `error` in its body. If the endpoint cannot be metered with any body, that is the reason.
pub(super) fn unreadable(endpoint: Endpoint, error: LlmRequestError) -> Rejection {
    match endpoint {
        Endpoint::Unmeterable(reason) => invalid(LlmRequestError::Unmeterable(reason)),
        _ => invalid(error),
    }
}

fn unlisted(model: &str) -> Rejection {
    let message = format!("the model `{model}` is not allowed");
    Rejection::InvalidBody(StatusCode::FORBIDDEN, message.into())
}

pub(super) fn invalid(message: impl Display) -> Rejection {
    Rejection::InvalidBody(StatusCode::BAD_REQUEST, message.to_string().into())
}
