//! Source address lists and `auth-url`.

use weir_config::document::Item;

use super::annotations::{Annotations, PREFIX};
use super::directives::is_redundant_snippet;
use crate::ingress::settings::{AuthService, IngressOptions};
use crate::resources::split_list;
use crate::validation::covers_all_ip_addresses;

/// nginx variables in `auth-signin` and their placeholders, longest first.
const SIGN_IN_VARIABLES: [(&str, &str); 8] = [
    ("$escaped_request_uri", "{uri}"),
    ("$pass_access_scheme", "{scheme}"),
    ("$best_http_host", "{host}"),
    ("$request_method", "{method}"),
    ("$request_uri", "{uri}"),
    ("$http_host", "{host}"),
    ("$scheme", "{scheme}"),
    ("$host", "{host}"),
];

/// Whether the Ingress adds an access rule, or disables one from the ConfigMap.
pub(crate) fn has_own_access_rules(annotations: &Annotations<'_>) -> bool {
    let global = |key| annotations.global_setting(key);
    let restricts = |list: &str| !covers_all_ip_addresses(split_list(list));
    let allowed = annotations
        .set_on_ingress("allowlist-source-range")
        .or(annotations.set_on_ingress("whitelist-source-range"));
    ["auth-type", "auth-url", "denylist-source-range"]
        .iter()
        .any(|name| annotations.set_on_ingress(name).is_some())
        || allowed
            .is_some_and(|list| restricts(list) || global("whitelist-source-range").is_some_and(restricts))
        || (annotations.parse_bool("enable-global-auth") == Some(false)
            && global("global-auth-url").is_some())
}

pub(crate) fn translate_source_ranges(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    let allowed = annotations
        .set_on_ingress("allowlist-source-range")
        .or(annotations.get("whitelist-source-range"));
    let blocked = annotations.global_setting("block-cidrs");
    let denied = annotations.get("denylist-source-range");
    let denied = denied.filter(|list| Some(*list) != blocked);
    let mut item = Item::section(annotations.origin);
    for (key, lists) in [("allow", [allowed, None]), ("deny", [denied, blocked])] {
        let ranges = lists.into_iter().flatten().flat_map(split_list);
        let networks = Item::texts(annotations.origin, ranges);
        if !networks.is_empty() {
            item.put(key, networks);
        } else if lists != [None, None] {
            return options.fail_closed("a source range list has no address");
        }
    }
    options.common_settings.push(("ip_restriction", item));
}

pub(crate) fn translate_external_auth(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    let is_global = annotations.set_on_ingress("auth-url").is_none();
    let get = |name: &str| match is_global {
        true => annotations.global_setting(&format!("global-{name}")),
        false => annotations.set_on_ingress(name),
    };
    if is_global && annotations.parse_bool("enable-global-auth") == Some(false) {
        return;
    }
    let Some(url) = get("auth-url") else { return };
    // An Ingress of another class must not be able to make Weir call other namespaces or hosts.
    if annotations.defaults.is_none() {
        return options.fail_closed(&format!(
            "`{PREFIX}auth-url` is supported only for Ingresses of ingress-nginx"
        ));
    }
    let auth_snippet = annotations.set_on_ingress("auth-snippet");
    if auth_snippet.is_some_and(|text| !is_redundant_snippet(text)) {
        return options.fail_closed(&format!(
            "`{PREFIX}auth-snippet` is not supported and may restrict access (it can only set headers that Weir sends anyway; \
             pass other values in the query of `auth-url`)"
        ));
    }
    let Some(mut service) = AuthService::parse(url, annotations.origin) else {
        return options
            .fail_closed("`auth-url` must be an HTTP URL whose only variable is `$host`, as its host");
    };
    if let Some(method) = get("auth-method") {
        service.settings.set("method", method);
    }
    if let Some(names) = get("auth-response-headers") {
        let names = Item::texts(annotations.origin, split_list(names));
        service.settings.put("copy_headers", names);
    }
    if let Some(url) = get("auth-signin") {
        let url = translate_sign_in_url(url, get("auth-signin-redirect-param").unwrap_or("rd"));
        service.settings.set("sign_in", url);
    }
    options.external_auth = Some(service);
}

/// Converts the nginx variables in a sign-in `url`, and appends the original request URL as `parameter` unless it is already
/// there.
fn translate_sign_in_url(url: &str, parameter: &str) -> String {
    let mut url = url.to_owned();
    for (variable, placeholder) in SIGN_IN_VARIABLES {
        url = url.replace(variable, placeholder);
    }
    let Some((_, query)) = url.split_once('?') else {
        return format!("{url}?{parameter}={{scheme}}://{{host}}{{uri}}");
    };
    let mut pairs = query.split('&');
    match pairs.any(|pair| pair.split('=').next() == Some(parameter)) {
        true => url,
        false => format!("{url}&{parameter}={{scheme}}://{{host}}{{uri}}"),
    }
}
