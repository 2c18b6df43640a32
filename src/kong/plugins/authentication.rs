//! Translates `key-auth`, `basic-auth`, `jwt` and `acl` into an `auth` section.

use weir_config::document::Item;
use weir_config::shown;

use crate::consumers::groups::{self, barrier};
use crate::input::{Notes, Record};
use crate::model::{Model, Plugin};
use crate::section::OptionalKeys as _;

/// Those of `plugins`, which ask who calls, that decide it: one that lets guests in decides nothing beside one that does
/// not. Where several are left that let no guests in, a caller has to satisfy all of them.
pub(crate) fn deciding<'m, 'a>(plugins: Vec<&'m Plugin<'a>>) -> Vec<&'m Plugin<'a>> {
    let strict: Vec<_> = plugins
        .iter()
        .copied()
        .filter(|plugin| guest(plugin).is_none())
        .collect();
    if strict.is_empty() { plugins } else { strict }
}

/// The consumer that a plugin takes guests for.
pub(crate) fn guest<'a>(plugin: &Plugin<'a>) -> Option<&'a str> {
    let reference = plugin.config.text("anonymous");
    reference.filter(|reference| !reference.is_empty())
}

/// What `plugins` ask of requests, which are those that decide it, and whom `acl` lets in; `None` if nobody asks.
pub(crate) fn auth(
    model: &Model<'_>,
    plugins: &[&Plugin<'_>],
    acl: Option<&Plugin<'_>>,
    notes: &Notes,
) -> Option<Item> {
    let origin = &plugins.first()?.config.at.origin;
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
                from.extend(places_of_tokens(config));
                item.put_nonempty("tokens", token_terms(config));
                runs_on_preflight |= config.flag("run_on_preflight", true);
            }
            _ => {
                from.extend(places_of_keys(config));
                runs_on_preflight |= config.flag("run_on_preflight", true);
            }
        }
        hides |= config.flag("hide_credentials", false);
        // Kong runs all of them for a guest, and the last names it.
        anonymous = guest(plugin).and_then(|reference| admitted_guest(model, config, reference));
        config.pass_over(&[
            "realm",
            "identity_realms",
            "secret_is_base64",
            "brute_force_protection",
        ]);
        config.finish();
    }
    let mut seen = std::collections::HashSet::new();
    from.retain(|place| seen.insert(place.clone()));
    item.put("from", Item::texts(origin, from));
    let needs_each = plugins.len() > 1 && plugins.iter().all(|plugin| guest(plugin).is_none());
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
fn put_access(acl: &Plugin<'_>, item: &mut Item, notes: &Notes) {
    let config = &acl.config;
    let [allow, deny] = acl.access_lists();
    // Groups that others than consumers have are of plugins that Weir does not have.
    config.pass_over(&[
        "hide_groups_header",
        "always_use_authenticated_groups",
        "include_consumer_groups",
    ]);
    config.finish();
    // As in Kong, which looks at one of the two.
    let (key, groups) = if deny.1.is_empty() { allow } else { deny };
    if groups.is_empty() {
        let remedy = "set `allow` or `deny`, or remove the plugin";
        notes.wrong(&config.at, "the `acl` plugin has no groups", remedy);
        return;
    }
    let callers = groups
        .into_iter()
        .map(|group| format!("group:{}", groups::sendable(group)));
    item.put(key, Item::texts(&config.at.origin, callers));
}

/// Where `jwt` looks for tokens.
fn places_of_tokens(config: &Record<'_>) -> Vec<String> {
    let names = |key: &'static str, otherwise: &'static str| {
        let mut names = config.texts(key);
        // An empty list says that there is none to look at.
        if names.is_empty() && !config.has(key) {
            names.extend(Some(otherwise).filter(|name| !name.is_empty()));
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
fn token_terms(config: &Record<'_>) -> Item {
    let mut terms = Item::section(&config.at.origin);
    terms.set_some(
        "issuer_claim",
        config.text("key_claim_name").filter(|claim| *claim != "iss"),
    );
    let times = config.texts("claims_to_verify");
    if times.contains(&"nbf") {
        // Kong tolerates no clock skew.
        terms.set("leeway", "0s");
    }
    if times.is_empty() {
        terms.comment("As in Kong, expired tokens are accepted. Add `exp` to reject them.");
        terms.set("verify", "none");
    } else {
        terms.put("verify", Item::texts(&config.at.origin, times));
    }
    let lifetime = config.value::<f64>("maximum_expiration", "number of seconds");
    if let Some(seconds) = lifetime.filter(|seconds| *seconds > 0.0) {
        terms.set("lifetime_max", format!("{}s", seconds.ceil()));
    }
    terms
}

/// Where `key-auth` looks for keys.
fn places_of_keys(config: &Record<'_>) -> Vec<String> {
    let mut names = config.texts("key_names");
    if names.is_empty() {
        names.push("apikey");
    }
    let places = [
        ("header", config.flag("key_in_header", true)),
        ("query", config.flag("key_in_query", true)),
    ];
    let places = places.into_iter().filter(|(_, is_on)| *is_on);
    if config.flag("key_in_body", false) {
        config.differs(
            "key_in_body",
            "API keys in the request body are not supported",
            "clients must send them in a header or query parameter",
        );
    }
    let of_name = |name: &str| {
        let name = name.to_owned();
        places.clone().map(move |(place, _)| format!("{place}:{name}"))
    };
    names.into_iter().flat_map(of_name).collect()
}

/// The name of the consumer that `reference` means, unless a plugin keeps it out: then that is for guests to hear.
fn admitted_guest<'a>(model: &Model<'a>, config: &Record<'_>, reference: &str) -> Option<&'a str> {
    let Some(at) = model.consumers.iter().position(|consumer| consumer.is(reference)) else {
        let problem = "unknown consumer";
        config.wrong("anonymous", problem, "add the consumer, or remove the field");
        return None;
    };
    let name = model.consumers[at].name;
    if let Some(plugin) = barrier(model, at) {
        let problem = format!("`{}` may deny access to consumer `{}`", plugin.kind, shown(name));
        config.differs("anonymous", problem, "unauthenticated requests get 401");
        return None;
    }
    Some(name)
}
