//! Translates `key-auth`, `basic-auth`, `jwt` and `acl` into an `auth` section.

use weir_config::document::Item;
use weir_config::shown;

use crate::consumers::groups::{self, blocking_plugin};
use crate::input::{Diagnostics, Record};
use crate::model::{Model, Plugin};
use crate::section::OptionalKeys as _;

/// Those of `plugins`, which ask who calls, that decide it: one that lets guests in decides nothing beside one that does
/// not. Where several are left that let no guests in, a caller has to satisfy all of them.
pub(crate) fn effective<'m, 'a>(plugins: Vec<&'m Plugin<'a>>) -> Vec<&'m Plugin<'a>> {
    let strict: Vec<_> = plugins
        .iter()
        .copied()
        .filter(|plugin| anonymous_ref(plugin).is_none())
        .collect();
    if strict.is_empty() { plugins } else { strict }
}

/// The consumer that a plugin takes guests for.
pub(crate) fn anonymous_ref<'a>(plugin: &Plugin<'a>) -> Option<&'a str> {
    let reference = plugin.config.text("anonymous");
    reference.filter(|reference| !reference.is_empty())
}

/// What `plugins` ask of requests, which are those that decide it, and whom `acl` lets in; `None` if nobody asks.
pub(crate) fn auth(
    model: &Model<'_>,
    plugins: &[&Plugin<'_>],
    acl: Option<&Plugin<'_>>,
    notes: &Diagnostics,
) -> Option<Item> {
    let origin = &plugins.first()?.config.location.origin;
    let (mut from, mut hides, mut anonymous) = (Vec::new(), false, None);
    let mut runs_on_preflight = false;
    let mut item = Item::section(origin);
    for plugin in plugins {
        let config = &plugin.config;
        match plugin.kind {
            "basic-auth" => {
                from.push("basic".to_owned());
                runs_on_preflight = true;
            }
            "jwt" => {
                from.extend(token_sources(config));
                item.put_nonempty("tokens", token_settings(config));
                runs_on_preflight |= config.flag("run_on_preflight", true);
            }
            _ => {
                from.extend(key_sources(config));
                runs_on_preflight |= config.flag("run_on_preflight", true);
            }
        }
        hides |= config.flag("hide_credentials", false);
        // Kong runs all of them for a guest, and the last names it.
        anonymous = anonymous_ref(plugin).and_then(|reference| anonymous_name(model, config, reference));
        config.ignore(&[
            "realm",
            "identity_realms",
            "secret_is_base64",
            "brute_force_protection",
        ]);
        config.reject_unknown();
    }
    let mut seen = std::collections::HashSet::new();
    from.retain(|source| seen.insert(source.clone()));
    item.put("from", Item::texts(origin, from));
    let needs_each = plugins.len() > 1 && plugins.iter().all(|plugin| anonymous_ref(plugin).is_none());
    item.set_flag("each_kind", needs_each);
    item.set_flag("hide_credentials", hides);
    item.set_some("anonymous", anonymous);
    match acl {
        Some(acl) => put_access(acl, &mut item, notes),
        // `acl` asks preflights as well.
        None if !runs_on_preflight => item.set("options_pass", true),
        None => {}
    }
    Some(item)
}

/// Says which groups may call.
fn put_access(acl: &Plugin<'_>, item: &mut Item, notes: &Diagnostics) {
    let config = &acl.config;
    let [allow, deny] = acl.access_lists();
    // Groups that others than consumers have are of plugins that Weir does not have.
    config.ignore(&[
        "hide_groups_header",
        "always_use_authenticated_groups",
        "include_consumer_groups",
    ]);
    config.reject_unknown();
    // As in Kong, which looks at one of the two.
    let (key, groups) = if deny.1.is_empty() { allow } else { deny };
    if groups.is_empty() {
        let remedy = "set `allow` or `deny`, or remove the plugin";
        notes.error(&config.location, "the `acl` plugin has no groups", remedy);
        return;
    }
    let callers = groups
        .into_iter()
        .map(|group| format!("group:{}", groups::header_safe_name(group)));
    item.put(key, Item::texts(&config.location.origin, callers));
}

/// Where `jwt` looks for tokens.
fn token_sources(config: &Record<'_>) -> Vec<String> {
    let names = |key: &'static str, default: &'static str| {
        let mut names = config.texts(key);
        // An empty list says that there is none to look at.
        if names.is_empty() && !config.has(key) {
            names.extend(Some(default).filter(|name| !name.is_empty()));
        }
        names
    };
    let header = |name: &str| match name.to_ascii_lowercase().as_str() {
        "authorization" => "jwt".to_owned(),
        other => format!("jwt:header:{other}"),
    };
    let headers = names("header_names", "authorization").into_iter().map(header);
    let cookies = names("cookie_names", "")
        .into_iter()
        .map(|name| format!("jwt:cookie:{name}"));
    let parameters = names("uri_param_names", "jwt")
        .into_iter()
        .map(|name| format!("jwt:query:{name}"));
    headers.chain(cookies).chain(parameters).collect()
}

/// What `jwt` has tokens say.
fn token_settings(config: &Record<'_>) -> Item {
    let mut settings = Item::section(&config.location.origin);
    settings.set_some(
        "issuer_claim",
        config.text("key_claim_name").filter(|claim| *claim != "iss"),
    );
    let claims = config.texts("claims_to_verify");
    if claims.contains(&"nbf") {
        // Kong tolerates no clock skew.
        settings.set("leeway", "0s");
    }
    if claims.is_empty() {
        settings.comment("As in Kong, expired tokens are accepted. Add `exp` to reject them.");
        settings.set("verify", "none");
    } else {
        settings.put("verify", Item::texts(&config.location.origin, claims));
    }
    let lifetime = config.parse::<f64>("maximum_expiration", "number of seconds");
    if let Some(seconds) = lifetime.filter(|seconds| *seconds > 0.0) {
        settings.set("lifetime_max", format!("{}s", seconds.ceil()));
    }
    settings
}

/// Where `key-auth` looks for keys.
fn key_sources(config: &Record<'_>) -> Vec<String> {
    let mut names = config.texts("key_names");
    if names.is_empty() {
        names.push("apikey");
    }
    let sources = [
        ("header", config.flag("key_in_header", true)),
        ("query", config.flag("key_in_query", true)),
    ];
    let sources = sources.into_iter().filter(|(_, is_on)| *is_on);
    if config.flag("key_in_body", false) {
        config.warn(
            "key_in_body",
            "API keys in the request body are not supported",
            "clients must send them in a header or query parameter",
        );
    }
    let for_name = |name: &str| {
        let name = name.to_owned();
        sources.clone().map(move |(source, _)| format!("{source}:{name}"))
    };
    names.into_iter().flat_map(for_name).collect()
}

/// The name of the consumer that `reference` means, unless a plugin keeps it out: then that is for guests to hear.
fn anonymous_name<'a>(model: &Model<'a>, config: &Record<'_>, reference: &str) -> Option<&'a str> {
    let Some(index) = model.consumers.iter().position(|consumer| consumer.matches(reference)) else {
        let problem = "unknown consumer";
        config.error("anonymous", problem, "add the consumer, or remove the field");
        return None;
    };
    let name = model.consumers[index].name;
    if let Some(plugin) = blocking_plugin(model, index) {
        let problem = format!("`{}` may deny access to consumer `{}`", plugin.kind, shown(name));
        config.warn("anonymous", problem, "unauthenticated requests get 401");
        return None;
    }
    Some(name)
}
