//! Applies Kong's `path` and `host-header` annotations of a Service to the rules that forward to it.

use std::collections::BTreeSet;

use weir_config::Origin;
use weir_config::document::Item;

use crate::backend::kong_annotations::ANNOTATION_PREFIX;
use crate::document::text_at;
use crate::resources::unsupported;
use crate::route_model::{Path, Rule};

/// Applies the `path` and `host-header` annotations of the rule's Services. As in Kong, all of the Services must have the same
/// values. `host-header` applies only if the route does not preserve the client's Host header.
pub(crate) fn apply_service_annotations(rule: &mut Rule, preserves_host: bool, origin: &Origin) {
    let backends = rule.action.backends.iter();
    let upstreams = backends.filter_map(|backend| backend.upstream.as_ref());
    let wanted = upstreams.map(|upstream| match &upstream.kong_settings {
        Some(settings) => (
            settings.path_prefix.clone(),
            settings.host_header.clone().filter(|_| !preserves_host),
        ),
        None => (String::new(), None),
    });
    let mut wanted: BTreeSet<_> = wanted.collect();
    let Some((path, host)) = wanted.pop_first() else {
        return;
    };
    if !wanted.is_empty() {
        let message = format!(
            "the Services of a rule must have the same `{ANNOTATION_PREFIX}path` and `{ANNOTATION_PREFIX}host-header`"
        );
        return rule.reject(unsupported(message));
    }
    if !path.is_empty() {
        prepend_path(rule, &path, origin);
    }
    let filters = &mut rule.action.filters;
    let mut settings = filters.forwarding_settings.iter();
    let has_host = settings.any(|(key, item)| *key == "rewrite" && item.get("host").is_some());
    match host {
        _ if preserves_host || has_host => {}
        Some(host) => filters.rewrite_section_mut(origin).set("host", host),
        None => filters
            .forwarding_settings
            .push(("preserve_host", Item::text(origin, false))),
    }
}

/// Prepends `base` to the path that the rule would otherwise forward.
fn prepend_path(rule: &mut Rule, base: &str, origin: &Origin) {
    let filters = &mut rule.action.filters;
    let settings = &mut filters.forwarding_settings;
    let strips = settings.iter().any(|(key, _)| *key == "strip_prefix");
    settings.retain(|(key, _)| *key != "strip_prefix");
    let rewrite = filters.rewrite_section_mut(origin);
    let text = |rewrite: &Item, key| text_at(rewrite, key).map(str::to_owned);
    let literal = base.replace('$', "$$");
    let paths: BTreeSet<&Path> = rule.matches.iter().map(|one| &one.path).collect();
    let setting = |key| Some((key, text(rewrite, key)?));
    let replaced_path = ["prefix", "path"].into_iter().find_map(setting);
    if strips {
        rewrite.set("prefix", base);
    } else if let Some((key, path)) = replaced_path {
        rewrite.set(key, format!("{base}{}", if path == "/" { "" } else { &path }));
    } else if let Some((regex, replacement)) = text(rewrite, "regex").zip(text(rewrite, "replacement")) {
        // The remainder of a stripped path may or may not start with a slash.
        rewrite.set("regex", regex.replace("(?P<rest>", "/?(?P<rest>"));
        let rest = replacement.trim_start_matches('/');
        rewrite.set("replacement", format!("{literal}/{rest}"));
    } else if let (1, Some(Path::Prefix(prefix))) = (paths.len(), paths.first()) {
        // Avoid a regular expression in the common case, because a configuration can have only a limited number of them.
        rewrite.set("prefix", format!("{base}{prefix}"));
    } else {
        rewrite.set("regex", "(/.*)");
        rewrite.set("replacement", format!("{literal}${{1}}"));
    }
}
