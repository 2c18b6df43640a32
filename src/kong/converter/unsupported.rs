//! Why a route answers 503 until an operator has decided.

use super::context::Converter;
use crate::model::plugin::{Plugin, Scope};
use crate::model::plugin_kinds::{Part, may_bar, part};
use crate::plugins::authentication;
use crate::routes::draft::{Draft, Way};
use crate::routes::path_template::path_template;
use crate::upstreams::services::{Service, services};
use std::cmp::Reverse;
use std::collections::HashSet;
use weir_settings::config::Origin;

/// What keeps a route closed.
pub(crate) struct Closure<'m> {
    pub(crate) origin: &'m Origin,
    /// As a comment above its answer.
    pub(crate) why: String,
    /// What opens it, for the summary.
    pub(crate) opener: String,
}

/// What takes the place of plugins that Weir does not have, as far as there is something.
const REPLACEMENTS: [(&str, &str); 12] = [
    ("ai-proxy", "use the provider as the service"),
    ("aws-lambda", "use the function URL as the service"),
    ("azure-functions", "use the function URL as the service"),
    ("hmac-auth", "issue API keys to its consumers"),
    ("key-auth-enc", "use `key-auth`"),
    (
        "kong-oidc",
        "validate the provider's JWTs with `consumers[].tokens[].jwks`",
    ),
    (
        "oidc",
        "validate the provider's JWTs with `consumers[].tokens[].jwks`",
    ),
    (
        "oauth2",
        "validate the provider's JWTs with `consumers[].tokens[].jwks`",
    ),
    (
        "openid-connect",
        "validate the provider's JWTs with `consumers[].tokens[].jwks`",
    ),
    (
        "post-function",
        "replace the Lua code with `response_headers`, or move it into the service",
    ),
    (
        "pre-function",
        "replace the Lua code with `request_headers`, `rewrite` or `respond`, or move it into the service",
    ),
    (
        "session",
        "read the provider's JWT from a cookie with `auth.from: jwt:cookie:NAME`",
    ),
];

/// What to do about a plugin that keeps routes closed.
pub(crate) fn opener(kind: &str) -> String {
    let replacement = REPLACEMENTS.iter().find(|(known, _)| *known == kind);
    let otherwise = "remove the plugin if the routes are safe without it";
    match replacement {
        Some((_, replacement)) => format!("`{kind}`: {replacement}, or {otherwise}"),
        None => format!("`{kind}`: {otherwise}"),
    }
}

impl<'m, 'a> Converter<'m, 'a> {
    /// Why nobody may call the route of `draft`, if Weir cannot do of it what Kong does.
    pub(crate) fn closure(&self, draft: &Draft) -> Option<Closure<'m>> {
        let model = self.model;
        let of = |plugin: &'m Plugin<'a>, why: String| Closure {
            origin: &plugin.at.origin,
            why,
            opener: opener(plugin.kind),
        };
        let mut plugins = model.plugins_at(draft.route);
        let closing = plugins.find_map(|plugin| {
            let kind = plugin.kind;
            match part(plugin) {
                Part::Guard => Some((
                    plugin,
                    format!("the access control plugin `{kind}` is not supported"),
                )),
                Part::Answer => Some((
                    plugin,
                    format!("the plugin `{kind}` responds instead of the service and is not supported"),
                )),
                _ => None,
            }
        });
        if let Some((plugin, why)) = closing {
            return Some(of(plugin, why));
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
        let plugin = transformer.filter(|plugin| path_template(plugin, draft).is_err())?;
        Some(Closure {
            origin: &plugin.at.origin,
            why: "the path template is not supported".to_owned(),
            opener: format!(
                "`replace.uri` of `{}`: use a literal path, or captures from a single `paths` entry",
                plugin.kind
            ),
        })
    }
}

impl<'m, 'a> Converter<'m, 'a> {
    /// Says of every plugin that is not converted what that means.
    fn report_plugins(&self) {
        let is_in_force = |scope: Scope| {
            let of_route = scope.route.and_then(|route| self.model.routes[route].service);
            let mut services = [scope.service, of_route].into_iter().flatten();
            !services.any(|service| matches!(self.services[service], Service::Disabled))
        };
        for plugin in self
            .model
            .plugins
            .iter()
            .filter(|plugin| is_in_force(plugin.scope))
        {
            let kind = plugin.kind;
            let (problem, instead) = match part(plugin) {
                Part::Guard => (
                    format!("the access control plugin `{kind}` is not supported"),
                    format!("its routes return 503; {}", opener(kind)),
                ),
                Part::Answer => (
                    format!("the plugin `{kind}` responds instead of the service and is not supported"),
                    format!("its routes return 503; {}", opener(kind)),
                ),
                Part::Nothing => (
                    format!("the plugin `{kind}` is not supported"),
                    "requests are forwarded without it".to_owned(),
                ),
                Part::Watch => {
                    let instead = match kind {
                        "prometheus" => "Weir exposes differently named metrics at /metrics on the admin API",
                        "acme" => "configure certificates on the listener, see docs/tls.md",
                        "tls-metadata-headers" => {
                            "upstreams receive `X-Forwarded-Client-Cert`, see docs/tls.md"
                        }
                        _ => "no data is exported, see docs/access-log.md",
                    };
                    let problem = format!("the plugin `{kind}` is not supported");
                    self.notes.differs_beside(&plugin.at, problem, instead);
                    continue;
                }
                _ if plugin.scope.is_of_consumers() && may_bar(plugin) => continue,
                _ if plugin.scope.is_of_consumers() && !LIMITING.contains(&kind) => (
                    format!("`{kind}` is not supported per consumer"),
                    "the plugin is skipped".to_owned(),
                ),
                _ => continue,
            };
            self.notes.differs(&plugin.at, problem, instead);
        }
    }
}
