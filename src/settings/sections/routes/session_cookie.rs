//! The key `session_cookie`: a random cookie by which an upstream keeps a client on one endpoint.

use serde_json::{Value, json};

use crate::schema::section_reader::Section;
use crate::text::scalars::{Wrong, shown, wrong};
use super::values::{header_name, header_value};

/// A cookie that is issued to clients that lack it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SessionCookie {
    /// The cookie's name.
    pub name: String,
    /// The attributes of `Set-Cookie`, separated by semicolons.
    pub attributes: String,
}

impl SessionCookie {
    pub(crate) fn read(section: &mut Section<'_>) -> Option<Self> {
        section.require(
            "name",
            "use the name in the upstream's `balance: hash:cookie:NAME`",
        );
        let attributes = |text: &str| header_value(text).map(|_| text.to_owned());
        Some(Self {
            attributes: section.value_or("attributes", attributes, "Path=/; HttpOnly".to_owned()),
            name: section.value("name", name)?.value,
        })
    }

    pub(crate) fn to_json(&self) -> Value {
        json!({"name": self.name, "attributes": self.attributes})
    }
}

/// Cookie names are tokens like header names (RFC 6265 §4.1.1), but keep their case.
fn name(text: &str) -> Result<String, Wrong> {
    match header_name(text) {
        Ok(_) => Ok(text.to_owned()),
        Err(_) => wrong(format!("invalid cookie name `{}`", shown(text)), ""),
    }
}
