//! Changes to request and response headers, with the nginx variables that they may use.

use weir_config::document::Item;
use weir_config::{Origin, header_change_error};

use crate::document::put_unless_empty;

/// The nginx variables that are constant for one path, in the order of [`NginxVariableValues`].
const PER_PATH_NGINX_VARIABLES: [&str; 4] = ["$namespace", "$ingress_name", "$service_name", "$service_port"];

/// The `proxy_set_header` names and values that match Weir's default behavior.
pub(crate) const BUILT_IN_HEADERS: [(&str, &[&str]); 7] = [
    (
        "connection",
        &[
            "upgrade",
            "$connection_upgrade",
            "$http_connection",
            "keep-alive",
            "",
        ],
    ),
    ("host", &["$host", "$http_host"]),
    ("upgrade", &["$http_upgrade", "websocket"]),
    ("x-forwarded-for", &["$proxy_add_x_forwarded_for", "$remote_addr"]),
    ("x-forwarded-host", &["$host", "$http_host"]),
    ("x-forwarded-proto", &["$scheme"]),
    ("x-real-ip", &["$remote_addr"]),
];

/// The values of [`PER_PATH_NGINX_VARIABLES`].
pub(crate) type NginxVariableValues<'v> = [&'v str; 4];

/// Changes to the headers of requests or of responses, at most one per name.
#[derive(Clone, Default)]
pub(crate) struct HeaderChanges(Vec<(String, HeaderChange)>);

#[derive(Clone)]
pub(crate) enum HeaderChange {
    Set(String),
    /// Sets the header unless a trusted proxy sent it.
    SetUnlessTrusted(String),
    Add(Vec<String>),
    Remove,
}

impl HeaderChanges {
    /// Returns the forwarding headers that ingress-nginx sends in addition to those that Weir sends.
    pub(crate) fn nginx_forwarding_headers() -> Self {
        let scheme = r#"$(headers["x-forwarded-proto"])"#;
        let port = r#"$(headers["x-forwarded-proto"] == "https" and "443" or "80")"#;
        let changes = [
            (
                "X-Forwarded-Port",
                HeaderChange::SetUnlessTrusted(port.to_owned()),
            ),
            ("X-Forwarded-Scheme", HeaderChange::Set(scheme.to_owned())),
            ("X-Scheme", HeaderChange::Set(scheme.to_owned())),
        ];
        Self(changes.map(|(name, change)| (name.to_owned(), change)).into())
    }

    /// Sets a header, unless a snippet changes it.
    pub(crate) fn set_unless_changed(&mut self, name: &str, value: &str) {
        if !self.is_changed(name) {
            self.0
                .push((name.to_owned(), HeaderChange::Set(value.to_owned())));
        }
    }

    fn is_changed(&self, name: &str) -> bool {
        let mut changes = self.0.iter();
        changes.any(|(existing, _)| existing.eq_ignore_ascii_case(name))
    }

    /// Sets a header, or removes the client's header if `value` is unsupported. Does nothing if Weir already sets the header,
    /// or if `value` copies a client header.
    pub(crate) fn set_or_remove(&mut self, name: &str, value: &str) {
        let mut built_in = BUILT_IN_HEADERS.iter();
        let is_own =
            built_in.any(|(existing, _)| existing.eq_ignore_ascii_case(name)) || self.is_changed(name);
        if !is_own
            && !value.starts_with("$http_")
            && self.apply(name, HeaderChange::Set(value.to_owned())).is_none()
        {
            // The removal fails for headers that a route is not allowed to change.
            let _ = self.apply(name, HeaderChange::Remove);
        }
    }

    /// Adds a header change from a snippet. Returns `None` if a route cannot express it.
    pub(crate) fn apply(&mut self, name: &str, change: HeaderChange) -> Option<()> {
        let value = match &change {
            HeaderChange::Set(value) | HeaderChange::SetUnlessTrusted(value) => value,
            HeaderChange::Add(values) => values.first()?,
            HeaderChange::Remove => "",
        };
        if name.contains('*') || !is_constant_per_path(value) || header_change_error(name, value).is_some() {
            return None;
        }
        let mut changes = self.0.iter_mut();
        let Some((_, existing)) = changes.find(|(existing, _)| existing.eq_ignore_ascii_case(name)) else {
            self.0.push((name.to_owned(), change));
            return Some(());
        };
        *existing = match (&*existing, change) {
            (HeaderChange::Add(first), HeaderChange::Add(second)) => {
                HeaderChange::Add([&first[..], &second].concat())
            }
            // `proxy_hide_header` with `add_header` replaces the backend's value.
            (HeaderChange::Remove, HeaderChange::Add(mut values)) => HeaderChange::Set(values.pop()?),
            (HeaderChange::Add(_), _) | (_, HeaderChange::Add(_)) => return None,
            (_, change) => change,
        };
        Some(())
    }

    /// Converts the changes to a `request_headers` or `response_headers` section; `None` if there are none.
    pub(crate) fn to_item(&self, variables: NginxVariableValues<'_>, origin: &Origin) -> Option<Item> {
        let (mut item, mut removed) = (Item::section(origin), Vec::new());
        for (name, change) in &self.0 {
            let (key, value) = match change {
                HeaderChange::Set(value) => ("set", Item::text(origin, expand_variables(value, variables))),
                HeaderChange::SetUnlessTrusted(value) => ("default", Item::text(origin, value)),
                HeaderChange::Add(values) => (
                    "add",
                    Item::texts(origin, values.iter().map(|one| expand_variables(one, variables))),
                ),
                HeaderChange::Remove => {
                    removed.push(name);
                    continue;
                }
            };
            let mut section = item.take(key).unwrap_or_else(|| Item::section(origin));
            section.put(name, value);
            item.put(key, section);
        }
        put_unless_empty(&mut item, "remove", Item::texts(origin, removed));
        Some(item).filter(|item| !item.is_empty())
    }
}

/// Substitutes the nginx variables in `text` that are constant for one path.
pub(crate) fn expand_variables(text: &str, variables: NginxVariableValues<'_>) -> String {
    let pairs = PER_PATH_NGINX_VARIABLES.into_iter().zip(variables);
    pairs.fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
}

pub(crate) fn is_constant_per_path(text: &str) -> bool {
    !expand_variables(text, [""; 4]).contains('$')
}
