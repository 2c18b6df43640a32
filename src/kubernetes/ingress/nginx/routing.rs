//! Redirects, rewrites, aliases and CORS.

use weir_config::document::Item;
use weir_kong::redirect_to;

use super::annotations::{Annotations, PREFIX};
use crate::document::{put_unless_empty, section_of};
use crate::ingress::settings::IngressOptions;
use crate::resources::{Hostname, is_alphanumeric_or, split_list};
use crate::route_model::cors_origin_match;

const DEFAULT_CORS_METHODS: &str = "GET,PUT,POST,DELETE,PATCH,OPTIONS";
const DEFAULT_CORS_HEADERS: &str = "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization";

pub(crate) fn translate_https_redirect(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    if annotations.parse_bool("force-ssl-redirect") == Some(true) {
        options.is_https_forced = true;
        options.https_redirect_status = options.https_redirect_status.or(Some(308));
    } else if annotations.parse_bool("ssl-redirect") == Some(false) {
        options.https_redirect_status = None;
    }
}

/// Translates `temporal-redirect` and `permanent-redirect`. The temporary redirect takes precedence.
pub(crate) fn translate_redirect(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    let kinds = [("temporal-redirect", 302), ("permanent-redirect", 301)];
    let with_url = |(name, status)| Some((name, status, annotations.get(name)?));
    let Some((name, status, url)) = kinds.into_iter().find_map(with_url) else {
        return;
    };
    let written_status = annotations.number(&format!("{name}-code"), options);
    let status = written_status.unwrap_or(status);
    let location = url.trim_end_matches("$request_uri");
    if location.contains(['?', '#']) {
        options.warnings.push(format!(
            "`{PREFIX}{name}`: the query and fragment of the URL are dropped"
        ));
    }
    let keeps_path = location != url;
    let item = redirect_to(location, status, keeps_path, annotations.origin);
    let Some(mut item) = item.filter(|_| !location.contains('$')) else {
        return options.fail_closed(&format!(
            "`{PREFIX}{name}` must be a URL whose only variable is a final `$request_uri`"
        ));
    };
    let url_path = location.splitn(4, '/').nth(3);
    let base = url_path.map(|base| base.trim_end_matches('/'));
    if let Some(base) = base.filter(|base| keeps_path && !base.is_empty()) {
        item.set("regex", "(/.*)");
        item.set("replacement", format!("/{base}${{1}}"));
    }
    options.redirect = Some(item);
}

pub(crate) fn translate_rewrite(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    options.uses_regex = annotations.parse_bool("use-regex") == Some(true);
    let Some(target) = annotations.get("rewrite-target") else {
        return;
    };
    let mut after_dollars = target.split('$').skip(1);
    let has_variable = after_dollars.any(|rest| !rest.starts_with(|c: char| c.is_ascii_digit()));
    if has_variable || target.contains('?') {
        options.fail_closed(&format!(
            "`{PREFIX}rewrite-target` with a query or a named variable is not supported"
        ));
    }
    options.nginx_rewrite_target = Some(target.to_owned());
}

pub(crate) fn translate_app_root(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    let path = annotations.get("app-root").unwrap_or_default();
    let redirect = section_of(annotations.origin, &[("status", &302), ("path", &path)]);
    options.app_root_redirect = Some(redirect);
}

pub(crate) fn translate_www_redirect(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    options.redirects_www = annotations.parse_bool("from-to-www-redirect") == Some(true);
}

pub(crate) fn translate_host_aliases(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    for alias in annotations.get("server-alias").into_iter().flat_map(split_list) {
        match Hostname::parse(alias) {
            Some(host) => options.host_aliases.push(host),
            None => options.warn_unsupported(&format!("{PREFIX}server-alias: {alias}"), "use a hostname"),
        }
    }
}

pub(crate) fn translate_cors(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    if annotations.parse_bool("enable-cors") != Some(true) {
        return;
    }
    let origin = annotations.origin;
    let mut item = Item::section(origin);
    let origins: Vec<_> = split_list(annotations.get("cors-allow-origin").unwrap_or("*")).collect();
    if origins.contains(&"*") {
        item.set("origins", "*");
    } else {
        let (valid, invalid): (Vec<_>, Vec<_>) = origins.into_iter().partition(|text| is_cors_origin(text));
        for text in invalid {
            options.warnings.push(format!(
                "`{PREFIX}cors-allow-origin`: invalid origin `{text}` is skipped"
            ));
        }
        if valid.is_empty() {
            return;
        }
        let matches = valid.iter().map(|text| cors_origin_match(text, origin));
        item.put("origins", Item::list(origin, matches));
        // Browsers reject credentials for the origin `*`.
        let allows_credentials = annotations.parse_bool("cors-allow-credentials") != Some(false);
        item.set("credentials", allows_credentials);
    }
    for (key, name, default) in [
        ("methods", "cors-allow-methods", Some(DEFAULT_CORS_METHODS)),
        ("headers", "cors-allow-headers", Some(DEFAULT_CORS_HEADERS)),
        ("exposed_headers", "cors-expose-headers", None),
    ] {
        let list = annotations.get(name).or(annotations.defaults.and(default));
        let texts = list.into_iter().flat_map(split_list).filter(|text| *text != "*");
        put_unless_empty(&mut item, key, Item::texts(origin, texts));
    }
    let max_age = annotations.number("cors-max-age", options).unwrap_or(1_728_000);
    item.set("max_age", format!("{max_age}s"));
    options.common_settings.push(("cors", item));
}

fn is_cors_origin(text: &str) -> bool {
    let is_authority = |rest: &str| !rest.is_empty() && is_alphanumeric_or(rest, "-.:*");
    text.split_once("://").is_some_and(|(_, rest)| is_authority(rest))
}
