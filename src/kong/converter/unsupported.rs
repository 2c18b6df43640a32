//! Reports unsupported plugins, and finds the routes that must return 503 until an operator replaces them.

use weir_config::Origin;

use super::context::Converter;
use crate::model::{LIMITING, Part, Scope, part};
use crate::routes::{Draft, Way, path_template};
use crate::upstreams::Service;

/// What keeps a route closed.
pub(crate) struct Closure<'m> {
    pub(crate) origin: &'m Origin,
    /// As a comment above its answer.
    pub(crate) why: String,
    /// What opens it, for the summary.
    pub(crate) opener: String,
}

/// Returns the remedy for a plugin that keeps routes closed.
fn opener(kind: &str) -> String {
    let otherwise = "remove the plugin if the routes are safe without it";
    let replacement = match kind {
        "ai-proxy" => "use the provider as the service",
        "aws-lambda" | "azure-functions" => "use the function URL as the service",
        "hmac-auth" => "issue API keys to its consumers",
        "key-auth-enc" => "use `key-auth`",
        "kong-oidc" | "oidc" | "oauth2" | "openid-connect" => {
            "validate the provider's JWTs with `consumers[].tokens[].jwks`"
        }
        "post-function" => "replace the Lua code with `response_headers`, or move it into the service",
        "pre-function" => {
            "replace the Lua code with `request_headers`, `rewrite` or `respond`, or move it into the service"
        }
        "session" => "read the provider's JWT from a cookie with `auth.from: jwt:cookie:NAME`",
        _ => return format!("`{kind}`: {otherwise}"),
    };
    format!("`{kind}`: {replacement}, or {otherwise}")
}

/// Returns the reason if a plugin of this `kind` closes its routes.
fn closing_reason(kind: &str, part: Part) -> Option<String> {
    Some(match part {
        Part::Guard => format!("the access control plugin `{kind}` is not supported"),
        Part::Answer => format!("the plugin `{kind}` responds instead of the service and is not supported"),
        _ => return None,
    })
}

impl<'m> Converter<'m, '_> {
    /// Why nobody may call the route of `draft`, if Weir cannot do of it what Kong does.
    pub(crate) fn closure(&self, draft: &Draft) -> Option<Closure<'m>> {
        let model = self.model;
        for plugin in model.plugins_at(draft.route) {
            if let Some(why) = closing_reason(plugin.kind, part(plugin)) {
                let (origin, opener) = (&plugin.at.origin, opener(plugin.kind));
                return Some(Closure { origin, why, opener });
            }
        }
        if draft.way == Way::Closed
            && let Some(barrier) = model.barrier_of(draft.route)
        {
            let kind = barrier.kind;
            return Some(Closure {
                origin: &barrier.at.origin,
                why: format!("cannot determine which of these requests Kong checks with `{kind}`"),
                opener: format!(
                    "unsupported match conditions on a route with `{kind}`: rewrite the conditions"
                ),
            });
        }
        let transformer = self.transformer(draft.route);
        let plugin = transformer.filter(|plugin| path_template(plugin, draft.only_pattern()).is_err())?;
        Some(Closure {
            origin: &plugin.at.origin,
            why: "the path template is not supported".to_owned(),
            opener: format!(
                "`replace.uri` of `{}`: use a literal path, or captures from a single `paths` entry",
                plugin.kind
            ),
        })
    }

    /// Says of every plugin that is not converted what that means.
    pub(super) fn report_plugins(&self) {
        let is_in_force = |scope: Scope| {
            let of_route = scope.route.and_then(|route| self.model.routes[route].service);
            let mut services = [scope.service, of_route].into_iter().flatten();
            !services.any(|service| matches!(self.services[service], Service::Disabled))
        };
        let plugins = self.model.plugins.iter();
        for plugin in plugins.filter(|plugin| is_in_force(plugin.scope)) {
            let (kind, at, part) = (plugin.kind, &plugin.at, part(plugin));
            let unsupported = || format!("the plugin `{kind}` is not supported");
            if let Some(problem) = closing_reason(kind, part) {
                let instead = format!("its routes return 503; {}", opener(kind));
                self.notes.differs(at, problem, instead);
            }
            match part {
                Part::Nothing => self
                    .notes
                    .differs(at, unsupported(), "requests are forwarded without it"),
                Part::Watch => {
                    let instead = match kind {
                        "prometheus" => "Weir exposes differently named metrics at /metrics on the admin API",
                        "acme" => "configure certificates on the listener, see docs/tls.md",
                        "tls-metadata-headers" => {
                            "upstreams receive `X-Forwarded-Client-Cert`, see docs/tls.md"
                        }
                        _ => "no data is exported, see docs/access-log.md",
                    };
                    self.notes.differs_beside(at, unsupported(), instead);
                }
                Part::Converted if plugin.scope.is_of_consumers() && !LIMITING.contains(&kind) => {
                    let problem = format!("`{kind}` is not supported per consumer");
                    self.notes.differs(at, problem, "the plugin is skipped");
                }
                _ => {}
            }
        }
    }
}
