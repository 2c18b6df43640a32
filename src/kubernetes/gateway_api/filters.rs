//! Translates each type of route filter into settings of a proxy route.

use std::collections::BTreeMap;

use humantime::parse_duration;
use weir_config::Origin;
use weir_config::document::Item;

use crate::backend::{DEFAULT_TIMEOUT, timeout_item};
use crate::document::put_unless_empty;
use crate::resources::spec::route::{
    Cors, HeaderModifier, HeaderOrQueryParam, Mirror, PathModifier, Redirect, Timeouts, UrlRewrite,
};
use crate::resources::{Problem, unsupported};
use crate::route_model::{RedirectAction, cors_origin_match};

/// Translates `modifier` to header changes. The configuration allows one change per header, so a removal followed by an
/// addition becomes `set`, and `set` followed by `add` sets both values.
pub(crate) fn header_changes(modifier: &HeaderModifier, origin: &Origin) -> Item {
    // Of several entries with the same name, the first wins.
    let first = |values: &'_ [HeaderOrQueryParam]| {
        let mut fields = BTreeMap::new();
        for one in values {
            let field = (one.name.clone(), one.value.clone());
            fields.entry(one.name.to_ascii_lowercase()).or_insert(field);
        }
        fields
    };
    let (mut set, mut add) = (first(&modifier.set), first(&modifier.add));
    let mut remove = BTreeMap::new();
    for name in &modifier.remove {
        let key = name.to_ascii_lowercase();
        if set.contains_key(&key) {
            continue;
        }
        match add.remove(&key) {
            Some(added) => drop(set.insert(key, added)),
            None => drop(remove.insert(key, name)),
        }
    }
    add.retain(|key, (_, value)| match set.get_mut(key) {
        Some((_, previous)) => {
            *previous = format!("{previous}, {value}");
            false
        }
        None => true,
    });
    let mut item = Item::section(origin);
    put_unless_empty(&mut item, "remove", Item::texts(origin, remove.values()));
    for (key, fields) in [("set", set), ("add", add)] {
        let mut section = Item::section(origin);
        for (name, value) in fields.into_values() {
            section.set(name, value);
        }
        put_unless_empty(&mut item, key, section);
    }
    item
}

pub(crate) fn translate_redirect(spec: &Redirect, origin: &Origin) -> Result<RedirectAction, Problem> {
    let mut item = Item::section(origin);
    let status = spec.status_code.map(|status| status.to_string());
    let port = spec.port.map(|port| port.to_string());
    for (key, value) in [
        ("status", &status),
        ("scheme", &spec.scheme),
        ("host", &spec.hostname),
        ("port", &port),
    ] {
        if let Some(value) = value {
            item.set(key, value);
        }
    }
    if let Some(path) = &spec.path {
        put_path(path, &mut item)?;
    }
    Ok(RedirectAction {
        item,
        uses_listener_port: port.is_none() && spec.scheme.is_none(),
    })
}

pub(crate) fn translate_rewrite(spec: &UrlRewrite, origin: &Origin) -> Result<Item, Problem> {
    let mut item = Item::section(origin);
    if let Some(host) = &spec.hostname {
        item.set("host", host);
    }
    if let Some(path) = &spec.path {
        put_path(path, &mut item)?;
    }
    Ok(item)
}

fn put_path(path: &PathModifier, item: &mut Item) -> Result<(), Problem> {
    let rooted = |path: &str| if path.is_empty() { "/" } else { path }.to_owned();
    match path.r#type.as_str() {
        "ReplaceFullPath" => item.set("path", rooted(&path.replace_full_path)),
        "ReplacePrefixMatch" => item.set("prefix", rooted(&path.replace_prefix_match)),
        other => {
            let message = format!("path modifier type `{other}` is not supported");
            return Err(unsupported(message));
        }
    }
    Ok(())
}

/// Returns the fraction of requests to mirror, as a decimal rounded to thousandths.
pub(crate) fn mirror_fraction(mirror: &Mirror) -> Result<String, Problem> {
    let (part, whole) = match (&mirror.fraction, mirror.percent) {
        (Some(fraction), _) => (fraction.numerator, fraction.denominator.unwrap_or(100)),
        (None, percent) => (percent.unwrap_or(100), 100),
    };
    if whole == 0 || part > whole {
        return Err(unsupported(format!("invalid mirror fraction {part}/{whole}")));
    }
    let permille = (u64::from(part) * 1000 + u64::from(whole) / 2) / u64::from(whole);
    Ok(format!("{}.{:03}", permille / 1000, permille % 1000))
}

/// Translates a CORS filter. If the allowed methods or headers contain `*`, Weir allows all methods or headers listed in the
/// preflight request.
pub(crate) fn translate_cors(spec: &Cors, origin: &Origin) -> Item {
    let is_any = |texts: &[String]| texts.iter().any(|text| text == "*");
    let mut item = Item::section(origin);
    if is_any(&spec.allow_origins) && !spec.allow_credentials {
        item.put("origins", Item::texts(origin, ["*"]));
    } else {
        let origins = spec.allow_origins.iter();
        let origins = origins.map(|text| cors_origin_match(text, origin));
        item.put("origins", Item::list(origin, origins));
    }
    // Methods that need no preflight are always allowed (Fetch standard, CORS-safelisted method).
    let safe = ["GET", "HEAD", "POST"];
    let named = spec.allow_methods.iter().map(String::as_str);
    let methods = named.chain(safe.into_iter().filter(|_| spec.allow_methods.is_empty()));
    item.put("methods", Item::texts(origin, methods));
    if !is_any(&spec.allow_headers) {
        item.put("headers", Item::texts(origin, &spec.allow_headers));
    }
    let exposed = Item::texts(origin, &spec.expose_headers);
    put_unless_empty(&mut item, "exposed_headers", exposed);
    if spec.allow_credentials {
        item.set("credentials", true);
    }
    item.set("max_age", format!("{}s", spec.max_age.unwrap_or(5)));
    item
}

/// Translates the `timeouts` of a rule to route keys. Shorter default timeouts need no adjustment for `total_timeout`, because
/// it overrides them.
pub(crate) fn translate_timeouts(
    spec: &Timeouts,
    origin: &Origin,
) -> Result<Vec<(&'static str, Item)>, Problem> {
    let read =
        |text: &String| parse_duration(text).map_err(|_| unsupported(format!("invalid duration `{text}`")));
    let request = spec.request.as_ref().map(read).transpose()?;
    let backend = spec.backend_request.as_ref().map(read).transpose()?;
    // `backendRequest` covers the response body too.
    let idle = backend.filter(|time| time.is_zero() || *time > DEFAULT_TIMEOUT);
    let keys = [
        ("total_timeout", request),
        ("response_timeout", backend),
        ("idle_timeout", idle),
    ];
    let to_setting = |(key, time): (_, Option<_>)| Some((key, timeout_item(time?, origin)));
    Ok(keys.into_iter().filter_map(to_setting).collect())
}
