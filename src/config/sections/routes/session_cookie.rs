//! The key `session_cookie`: a random cookie that pins a client to one endpoint of an upstream.

use super::values::{parse_header_name, parse_header_value};
use crate::model::routes::policies::SessionCookie;
use crate::schema::section_reader::Section;
use crate::text::scalars::{BadValue, invalid};

impl SessionCookie {
    pub(crate) fn read(section: &mut Section<'_>) -> Option<Self> {
        let remedy = "use the name in the upstream's `balance: hash:cookie:NAME`";
        section.require("name", remedy);
        let attributes = |text: &str| parse_header_value(text).map(|_| text.to_owned());
        Some(Self {
            attributes: section.value_or("attributes", attributes, "Path=/; HttpOnly".to_owned()),
            name: section.value("name", parse_cookie_name)?.value,
        })
    }
}

/// Parses a cookie name. It is a token like a header name (RFC 6265 §4.1.1), but keeps its case.
pub(crate) fn parse_cookie_name(text: &str) -> Result<String, BadValue> {
    match parse_header_name(text) {
        Ok(_) => Ok(text.to_owned()),
        Err(_) => invalid("cookie name", text, ""),
    }
}
