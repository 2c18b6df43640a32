//! The key `basic_auth`: HTTP Basic authentication against the lines of an htpasswd file.

use weir_auth::HtpasswdUser;

use super::values::parse_single_line_message;
use crate::model::routes::basic_auth::BasicAuth;
use crate::schema::section_reader::Section;
use crate::text::scalars::{BadValue, fail};

/// The maximum number of htpasswd users. Larger directories should use consumers or `external_auth`.
const USERS_MAX: usize = 10_000;

impl BasicAuth {
    pub(crate) fn read(section: &mut Section<'_>) -> Option<Self> {
        section.require_elements("users", "add a line from `htpasswd -nB NAME`");
        let realm = section.value_or("realm", parse_single_line_message, "weir".to_owned());
        let users = section.read_spanned_values_up_to("users", USERS_MAX, parse_user)?;
        let mut users = users.into_values();
        // As in nginx, the first line for a name wins.
        users.sort_by(|a, b| a.name().cmp(b.name()));
        users.dedup_by(|a, b| a.name() == b.name());
        Some(Self {
            realm,
            users: users.into(),
        })
    }
}

pub(crate) fn parse_user(line: &str) -> Result<HtpasswdUser, BadValue> {
    line.parse::<HtpasswdUser>()
        .or_else(|error| fail(error.to_string(), "use a line from `htpasswd -nB NAME`"))
}
