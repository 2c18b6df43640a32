//! Reads header changes from annotations and from simple snippets.

use super::annotations::{Annotations, PREFIX};
use crate::ingress::settings::{BUILT_IN_HEADERS, HeaderChange, IngressOptions, is_constant_per_path};

pub(crate) fn translate_header_annotations(annotations: &Annotations<'_>, options: &mut IngressOptions) {
    for name in ["upstream-vhost", "x-forwarded-prefix"] {
        match (name, annotations.get(name)) {
            (_, None) | ("upstream-vhost", Some("$host" | "$http_host")) => {}
            (_, Some(value)) if !is_constant_per_path(value) => {
                let annotation = format!("{PREFIX}{name}: {value}");
                options.warn_unsupported(&annotation, "use a value without request variables");
            }
            ("upstream-vhost", Some(host)) => options.upstream_host = Some(host.to_owned()),
            (_, Some(prefix)) => options.forwarded_prefix = Some(prefix.to_owned()),
        }
    }
}

/// Applies a snippet that only changes headers. Any other snippet changes nothing, and returns `None`.
pub(crate) fn apply_header_snippet(directives: &[Vec<String>], options: &mut IngressOptions) -> Option<()> {
    let (mut request, mut response) = (options.request_headers.clone(), options.response_headers.clone());
    let set_or_remove = |value: &str| match value {
        "" => HeaderChange::Remove,
        _ => HeaderChange::Set(value.to_owned()),
    };
    for words in directives {
        match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            [] | ["proxy_http_version", "1.1"] => {}
            ["proxy_set_header", name, value] if is_built_in_header(name, value) => {}
            ["proxy_set_header" | "grpc_set_header", name, value] => {
                request.apply(name, set_or_remove(value))?;
            }
            ["add_header", name, value] | ["add_header", name, value, "always"] if !value.is_empty() => {
                response.apply(name, HeaderChange::Add(vec![value.to_owned()]))?;
            }
            ["more_set_headers", ref lines @ ..] => {
                for line in lines {
                    let (name, value) = line.split_once(':')?;
                    response.apply(name.trim(), set_or_remove(value.trim()))?;
                }
            }
            ["proxy_hide_header" | "more_clear_headers", ref names @ ..] => {
                for name in names {
                    let name = Some(*name).filter(|name| !name.starts_with('-'))?;
                    response.apply(name, HeaderChange::Remove)?;
                }
            }
            _ => return None,
        }
    }
    (options.request_headers, options.response_headers) = (request, response);
    Some(())
}

fn is_built_in_header(name: &str, value: &str) -> bool {
    BUILT_IN_HEADERS.iter().any(|(known, values)| {
        known.eq_ignore_ascii_case(name) && values.iter().any(|known| known.eq_ignore_ascii_case(value))
    })
}
