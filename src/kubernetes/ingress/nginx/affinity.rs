//! Session affinity, by cookie or by a hash of the request.

use weir_config::HashBy;

use super::annotations::{Annotations, PREFIX};
use crate::ingress::settings::{IngressOptions, SessionCookie};
use crate::resources::is_alphanumeric_or;

pub(crate) fn translate_affinity(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    if annotations.get("affinity") == Some("cookie") {
        translate_session_cookie(annotations, options);
    } else if let Some(variable) = annotations.get("upstream-hash-by") {
        options.upstream_options.hash_by = hash_key_for_variable(variable);
        if options.upstream_options.hash_by.is_none() {
            let annotation = format!("{PREFIX}upstream-hash-by: {variable}");
            options.warn_unsupported(&annotation, "requests are balanced round robin");
        }
    }
}

fn translate_session_cookie(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    let name = annotations.get("session-cookie-name").unwrap_or("INGRESSCOOKIE");
    let key = format!("cookie:{name}");
    // The key also becomes part of the upstream's name.
    if key.parse::<HashBy>().is_err() || !is_alphanumeric_or(name, "-_.") {
        let annotation = format!("{PREFIX}session-cookie-name: {name}");
        return options.warn_unsupported(&annotation, "requests are balanced round robin");
    }
    let mut attributes = vec!["HttpOnly".to_owned()];
    let seconds = annotations.number("session-cookie-max-age", options);
    let seconds = seconds.or(annotations.number("session-cookie-expires", options));
    attributes.extend(seconds.map(|seconds| format!("Max-Age={seconds}")));
    for (annotation, attribute) in [
        ("session-cookie-domain", "Domain"),
        ("session-cookie-samesite", "SameSite"),
    ] {
        let value = annotations.get(annotation);
        attributes.extend(value.map(|value| format!("{attribute}={value}")));
    }
    if annotations.parse_bool("session-cookie-secure") == Some(true) {
        attributes.push("Secure".to_owned());
    }
    options.upstream_options.hash_by = Some(key);
    options.session_cookie = Some(SessionCookie {
        name: name.to_owned(),
        path: annotations.get("session-cookie-path").map(str::to_owned),
        attributes,
    });
}

fn hash_key_for_variable(variable: &str) -> Option<String> {
    let name = variable.strip_prefix('$')?;
    if name.len() > 64 || !is_alphanumeric_or(name, "_") {
        return None;
    }
    Some(match (name, name.split_once('_')) {
        ("remote_addr" | "binary_remote_addr", _) => "ip".to_owned(),
        ("uri" | "request_uri", _) => "path".to_owned(),
        (_, Some(("http", header))) => format!("header:{}", header.replace('_', "-")),
        (_, Some(("cookie", cookie))) => format!("cookie:{cookie}"),
        (_, Some(("arg", parameter))) => format!("query:{parameter}"),
        _ => return None,
    })
}
