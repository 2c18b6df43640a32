//! Changes to request and response headers, with the nginx variables that they may use.

use weir_config::document::Item;
use weir_config::{Origin, refused_header};

use crate::document::put_unless_empty;

/// The nginx variables that are constant for one path, in the order of [`Variables`].
const CONSTANTS: [&str; 4] = ["$namespace", "$ingress_name", "$service_name", "$service_port"];

/// `proxy_set_header` directives that ask for Weir's own behavior.
pub(crate) const BUILT_IN: [(&str, &[&str]); 7] = [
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

/// The values of [`CONSTANTS`].
pub(crate) type Variables<'v> = [&'v str; 4];

/// Changes to the headers of requests or of responses, at most one per name.
#[derive(Clone, Default)]
pub(crate) struct Headers(Vec<(String, Change)>);

#[derive(Clone)]
pub(crate) enum Change {
    Set(String),
    /// Unless a trusted proxy sent it.
    Default(String),
    Add(Vec<String>),
    Remove,
}

impl Headers {
    /// The headers that ingress-nginx sends in addition to Weir's own.
    pub(crate) fn forwarded() -> Self {
        let scheme = r#"$(headers["x-forwarded-proto"])"#;
        let port = r#"$(headers["x-forwarded-proto"] == "https" and "443" or "80")"#;
        Self(vec![
            ("X-Forwarded-Port".to_owned(), Change::Default(port.to_owned())),
            ("X-Forwarded-Scheme".to_owned(), Change::Set(scheme.to_owned())),
            ("X-Scheme".to_owned(), Change::Set(scheme.to_owned())),
        ])
    }

    /// Sets a header, unless a snippet changes it.
    pub(crate) fn set_unless_changed(&mut self, name: &str, value: &str) {
        if !self.0.iter().any(|(known, _)| known.eq_ignore_ascii_case(name)) {
            self.0.push((name.to_owned(), Change::Set(value.to_owned())));
        }
    }

    /// Sets a header, or else removes the client's, unless Weir sets it or `value` is the client's anyway.
    pub(crate) fn set_or_remove(&mut self, name: &str, value: &str) {
        let is_own = BUILT_IN.iter().any(|(known, _)| known.eq_ignore_ascii_case(name))
            || self.0.iter().any(|(known, _)| known.eq_ignore_ascii_case(name));
        if !is_own
            && !value.starts_with("$http_")
            && self.change(name, Change::Set(value.to_owned())).is_none()
        {
            // Fails for the headers that a route cannot change either.
            let _ = self.change(name, Change::Remove);
        }
    }

    /// Applies the `change` of a snippet. `None` if no route can do that.
    pub(crate) fn change(&mut self, name: &str, change: Change) -> Option<()> {
        let value = match &change {
            Change::Set(value) | Change::Default(value) => value,
            Change::Add(values) => values.first()?,
            Change::Remove => "",
        };
        if name.contains('*') || !is_constant(value) || refused_header(name, value).is_some() {
            return None;
        }
        let Some((_, known)) = self
            .0
            .iter_mut()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
        else {
            self.0.push((name.to_owned(), change));
            return Some(());
        };
        *known = match (&*known, change) {
            (Change::Add(first), Change::Add(second)) => Change::Add([&first[..], &second].concat()),
            // `proxy_hide_header` with `add_header` replaces the backend's value.
            (Change::Remove, Change::Add(mut values)) => Change::Set(values.pop()?),
            (Change::Add(_), _) | (_, Change::Add(_)) => return None,
            (_, change) => change,
        };
        Some(())
    }

    /// As a `request_headers` or `response_headers` section; `None` if nothing changes.
    pub(crate) fn to_item(&self, variables: Variables<'_>, origin: &Origin) -> Option<Item> {
        let (mut item, mut removed) = (Item::section(origin), Vec::new());
        for (name, change) in &self.0 {
            let (key, value) = match change {
                Change::Set(value) => ("set", Item::text(origin, expand(value, variables))),
                Change::Default(value) => ("default", Item::text(origin, value)),
                Change::Add(values) => (
                    "add",
                    Item::texts(origin, values.iter().map(|one| expand(one, variables))),
                ),
                Change::Remove => {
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

/// Replaces the variables that are constant for one path.
pub(crate) fn expand(text: &str, variables: Variables<'_>) -> String {
    let pairs = CONSTANTS.into_iter().zip(variables);
    pairs.fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
}

pub(crate) fn is_constant(text: &str) -> bool {
    !expand(text, [""; 4]).contains('$')
}
