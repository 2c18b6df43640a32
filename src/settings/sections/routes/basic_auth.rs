//! The key `basic_auth`: HTTP Basic authentication against the lines of an htpasswd file.

use std::sync::Arc;

use http::HeaderValue;
use serde_json::{Value, json};

use crate::schema::section_reader::Section;
use crate::text::scalars::{Wrong, wrong};
use super::values::one_line;
use weir_auth::HtpasswdUser;

/// Larger directories belong in consumers or behind `external_auth`.
const USERS_MAX: usize = 10_000;

/// The users that may call a route. They are not consumers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BasicAuth {
    /// The realm of the challenge.
    pub realm: String,
    /// Sorted by name, without duplicates.
    users: Arc<[HtpasswdUser]>,
}

impl BasicAuth {
    pub(crate) fn read(section: &mut Section<'_>) -> Option<Self> {
        section.require_elements("users", "add a line from `htpasswd -nB NAME`");
        let realm = section.value_or("realm", one_line, "weir".to_owned());
        let users = section.values_up_to("users", USERS_MAX, user)?.value;
        let mut users: Vec<_> = users.into_iter().map(|found| found.value).collect();
        // As in nginx, the first line of a name counts.
        users.sort_by(|a, b| a.name().cmp(b.name()));
        users.dedup_by(|a, b| a.name() == b.name());
        Some(Self {
            realm,
            users: users.into(),
        })
    }

    /// Returns the users in the order of their names. Routes that inherit them from `all_routes` return the same slice.
    pub(crate) fn users(&self) -> &[HtpasswdUser] {
        &self.users
    }

    /// The user called `name`, or as `Err` another one, whose hash takes about as long to verify.
    ///
    /// # Errors
    /// There is no such user.
    pub fn user(&self, name: &[u8]) -> Result<&HtpasswdUser, Option<&HtpasswdUser>> {
        let found = self
            .users
            .binary_search_by(|user| user.name().as_bytes().cmp(name));
        found
            .map(|index| &self.users[index])
            .map_err(|_| self.users.first())
    }

    /// The value of `WWW-Authenticate` (RFC 7617 §2).
    #[must_use]
    pub fn challenge(&self) -> HeaderValue {
        let realm = self.realm.replace('\\', r"\\").replace('"', "\\\"");
        HeaderValue::try_from(format!("Basic realm=\"{realm}\"")).unwrap_or(HeaderValue::from_static("Basic"))
    }

    pub(crate) fn to_json(&self) -> Value {
        let line = |user: &HtpasswdUser| format!("{}:{}", user.name(), user.hash());
        json!({"realm": self.realm, "users": self.users.iter().map(line).collect::<Value>()})
    }
}

fn user(line: &str) -> Result<HtpasswdUser, Wrong> {
    line.parse::<HtpasswdUser>()
        .or_else(|error| wrong(error.to_string(), "use a line from `htpasswd -nB NAME`"))
}
