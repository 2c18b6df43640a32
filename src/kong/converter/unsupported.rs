//! Why a route answers 503 until an operator has decided.

use super::document::Converter;
use crate::model::entities::Plugin;
use crate::plugins::route_options::{Part, part};
use crate::plugins::transformers::path_template;
use crate::routes::draft::{Draft, Way};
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
