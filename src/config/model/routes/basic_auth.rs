//! HTTP Basic authentication against the users of an htpasswd file.

use std::sync::Arc;

use http::HeaderValue;
use serde_json::{Value, json};
use weir_auth::HtpasswdUser;

/// The HTTP Basic authentication settings of a route: a realm and the allowed htpasswd users. These users are separate from the
/// configured `consumers`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BasicAuth {
    /// The realm of the challenge.
    pub realm: String,
    /// The users, sorted by name and without duplicates.
    pub(crate) users: Arc<[HtpasswdUser]>,
}

impl BasicAuth {
    /// Returns the users, sorted by name. All routes that inherit their users from the section `all_routes` return the same
    /// slice.
    pub(crate) fn users(&self) -> &[HtpasswdUser] {
        &self.users
    }

    /// Returns the user called `name`.
    ///
    /// # Errors
    /// Fails if there is no such user. The error holds the first user, if any. The caller can verify that user's hash instead,
    /// so that an unknown name takes about as long as a known one.
    pub fn user(&self, name: &[u8]) -> Result<&HtpasswdUser, Option<&HtpasswdUser>> {
        let users = self.users();
        let found = users.binary_search_by(|user| user.name().as_bytes().cmp(name));
        found.map(|index| &users[index]).map_err(|_| users.first())
    }

    /// The value of `WWW-Authenticate` (RFC 7617 §2).
    #[must_use]
    pub fn challenge(&self) -> HeaderValue {
        let realm = self.realm.replace('\\', r"\\").replace('"', "\\\"");
        HeaderValue::try_from(format!("Basic realm=\"{realm}\"").into_bytes())
            .unwrap_or(HeaderValue::from_static("Basic"))
    }

    pub(crate) fn to_json(&self) -> Value {
        let line = |user: &HtpasswdUser| format!("{}:{}", user.name(), user.hash());
        json!({"realm": self.realm, "users": self.users.iter().map(line).collect::<Value>()})
    }
}
