//! The sources of rate limit keys: their syntax, their properties, and the identity of a value.
//!
//! Requests, commands, the rate limit service and embedded nodes share these definitions. A new source needs a variant here,
//! and the compiler then asks for its properties and for its extraction in the proxy.

use std::borrow::Cow;
use std::fmt::{self, Write as _};
use std::str::FromStr;

use super::count_by::CountBy;
use super::error::RuleError;
use crate::key::{FormEncoded, Identity, IpPrefixes};

/// Parts of names that suggest a credential.
const CREDENTIAL_WORDS: [&str; 7] = ["auth", "cookie", "key", "password", "secret", "session", "token"];
/// Further such words for body fields and captures.
const CREDENTIAL_FIELD_WORDS: [&str; 9] = [
    "assertion",
    "card",
    "code",
    "credential",
    "jwt",
    "otp",
    "pass",
    "pin",
    "pwd",
];
/// Parts of ordinary words that contain a credential word by coincidence, as `shipping` contains `pin`. Any other name with a
/// credential word stays hidden, because a list of credentials could never be complete.
const ORDINARY_WORDS: [&str; 9] = [
    "author", "hockey", "keyboard", "keynote", "keyspace", "keyword", "opinion", "ping", "turkey",
];

/// One part of a rate limit key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum KeyPart {
    /// A part that is a variant of [`CountBy`].
    CountBy(CountBy),
    /// A group of the consumer.
    ConsumerGroup,
    /// The name in the verified client certificate.
    ClientCert,
    /// The model in the body of an LLM request.
    LlmModel,
    /// A capture group of the route's `path_regex`.
    Capture(String),
    /// A form field, or a dotted path in a JSON body.
    Body(String),
}

/// The origin of the values of a key part.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// The client's address, or a descriptor.
    Peer,
    /// The authenticated caller.
    Caller,
    /// A value that the client may send to identify itself.
    Client,
    /// A part of the service that every request has.
    Service,
    /// A part of the service that only some requests name.
    OptionalService,
}

impl KeyPart {
    /// The accepted forms that [`CountBy::FORMS`] does not list.
    pub(super) const EXTRA_FORMS: [&str; 5] = ["group", "client_cert", "model", "capture:NAME", "body:FIELD"];
    /// The maximum number of names in a dotted path.
    pub const BODY_DEPTH_MAX: usize = 8;

    fn origin(&self) -> Origin {
        match self {
            Self::CountBy(part) => part.origin(),
            Self::ConsumerGroup => Origin::Caller,
            Self::ClientCert | Self::Capture(_) | Self::Body(_) => Origin::Client,
            Self::LlmModel => Origin::OptionalService,
        }
    }

    /// Returns whether a request can lack a value.
    #[must_use]
    pub fn may_be_missing(&self) -> bool {
        !matches!(self.origin(), Origin::Peer | Origin::Service)
    }

    /// Returns whether the values identify clients, instead of parts of the service such as routes.
    #[must_use]
    pub fn names_client(&self) -> bool {
        !matches!(self.origin(), Origin::Service | Origin::OptionalService)
    }

    /// Returns whether only authenticated requests have a value.
    #[must_use]
    pub fn needs_caller(&self) -> bool {
        self.origin() == Origin::Caller
    }

    /// Returns whether the values are likely to be credentials, judging by the name of the part. This is the fallback for
    /// values that authentication neither reads nor sets.
    #[must_use]
    pub fn looks_like_credential(&self) -> bool {
        let has = |name: &str, words: &[&str]| {
            let name = without_ordinary_words(name);
            words.iter().any(|word| name.contains(word))
        };
        match self {
            Self::CountBy(CountBy::Cookie(_)) => true,
            Self::CountBy(CountBy::Header(name)) => has(name.as_str(), &CREDENTIAL_WORDS),
            Self::CountBy(CountBy::Query(name)) => has(name, &CREDENTIAL_WORDS),
            Self::Capture(name) | Self::Body(name) => {
                has(name, &CREDENTIAL_WORDS) || has(name, &CREDENTIAL_FIELD_WORDS)
            }
            Self::CountBy(_) | Self::ConsumerGroup | Self::ClientCert | Self::LlmModel => false,
        }
    }

    /// Converts `text` to the form that [`KeyPart::identity`] takes, or returns `None` if no request has this value. `path_key`
    /// returns the form that all spellings of a path share.
    pub fn normalize<'t>(
        &self,
        text: &'t str,
        path_key: impl FnOnce(&str) -> Option<String>,
    ) -> Option<Cow<'t, str>> {
        Some(match self {
            Self::CountBy(CountBy::Path) => path_key(text)?.into(),
            Self::CountBy(CountBy::Query(_)) => text.replace('%', "%25").replace('+', "%2B").into(),
            Self::LlmModel => text.to_ascii_lowercase().into(),
            Self::Capture(_) => {
                let mut path = String::from("/");
                for byte in text.bytes() {
                    if byte.is_ascii_graphic() {
                        path.push(byte.into());
                    } else {
                        write!(path, "%{byte:02X}").ok()?;
                    }
                }
                path_key(&path)?.trim_matches('/').to_owned().into()
            }
            Self::Body(_) => Self::fold_body_value(text).into(),
            Self::CountBy(_) | Self::ConsumerGroup | Self::ClientCert => text.into(),
        })
    }

    /// Removes the case of `text`, and the surrounding characters that the `trim` of Java, JavaScript, PHP or Python removes.
    #[must_use]
    pub fn fold_body_value(text: &str) -> String {
        let text = text.trim_matches(|c: char| c.is_whitespace() || c.is_control() || c == '\u{feff}');
        if text.is_ascii() {
            return text.to_ascii_lowercase();
        }
        // Applications compare in either case, and some letters, such as `ſ` and `s`, are equal in only one.
        let upper = text
            .chars()
            .flat_map(char::to_lowercase)
            .flat_map(char::to_uppercase);
        upper.flat_map(char::to_lowercase).collect()
    }

    /// Returns the identity of a [normalized](KeyPart::normalize) value, like [`CountBy::identity`].
    #[inline]
    #[must_use]
    pub fn identity<'v>(&self, value: &'v [u8], prefixes: IpPrefixes) -> Option<Identity<'v>> {
        match self {
            Self::CountBy(part) => part.identity(value, prefixes),
            Self::ConsumerGroup | Self::ClientCert | Self::LlmModel | Self::Capture(_) | Self::Body(_) => {
                Some(Identity::Header(value))
            }
        }
    }
}

/// Returns `name` in lowercase, with a space in place of each of the [`ORDINARY_WORDS`].
fn without_ordinary_words(name: &str) -> String {
    let name = name
        .to_ascii_lowercase()
        .replace("authoriz", "auth")
        .replace("authoris", "auth");
    ORDINARY_WORDS
        .iter()
        .fold(name, |name, word| name.replace(word, " "))
}

impl CountBy {
    fn origin(&self) -> Origin {
        match self {
            Self::Ip | Self::Descriptor | Self::Combination(_) => Origin::Peer,
            Self::Consumer | Self::Credential | Self::Claim(_) => Origin::Caller,
            Self::Header(_) | Self::Cookie(_) | Self::Query(_) => Origin::Client,
            Self::Path | Self::Method | Self::Route | Self::Upstream | Self::All => Origin::Service,
        }
    }

    /// Returns whether any part names a client. Does not allocate, because decisions call it.
    pub(super) fn names_client(&self) -> bool {
        match self {
            Self::Combination(combination) => combination.key_parts().iter().any(KeyPart::names_client),
            one => one.origin() != Origin::Service,
        }
    }

    /// Returns the identity of a normalized `value`. Returns `None` if it is invalid, or if one text cannot express this key.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn identity<'v>(&self, value: &'v [u8], prefixes: IpPrefixes) -> Option<Identity<'v>> {
        let text = || std::str::from_utf8(value).ok();
        Some(match self {
            Self::Ip => prefixes.identity(text()?.parse().ok()?),
            Self::Header(_) => Identity::Header(value),
            Self::Cookie(_) => Identity::Cookie(value),
            Self::Query(_) => Identity::Query(FormEncoded::new(value)),
            Self::Path => Identity::Path(text()?),
            Self::Method => Identity::Method(text()?),
            Self::Route => Identity::Route(text()?),
            Self::Upstream => Identity::Upstream(text()?),
            Self::Consumer => Identity::Consumer(text()?),
            Self::Claim(_) => Identity::Claim(text()?),
            Self::All => Identity::All,
            Self::Credential | Self::Combination(_) | Self::Descriptor => return None,
        })
    }
}

impl FromStr for KeyPart {
    type Err = RuleError;

    fn from_str(text: &str) -> Result<Self, RuleError> {
        match (text, text.split_once(':')) {
            ("group", _) => Ok(Self::ConsumerGroup),
            ("client_cert", _) => Ok(Self::ClientCert),
            ("model", _) => Ok(Self::LlmModel),
            (_, Some(("capture", name))) if !name.is_empty() => Ok(Self::Capture(name.to_owned())),
            (_, Some(("body", field))) => {
                let is_valid = field.split('.').count() <= Self::BODY_DEPTH_MAX
                    && !field
                        .split('.')
                        .any(|name| name.bytes().all(|byte| byte.is_ascii_digit()))
                    && field.chars().all(|c| c.is_alphanumeric() || "._-:$@".contains(c))
                    && !field.starts_with("$.");
                if is_valid {
                    return Ok(Self::Body(field.to_owned()));
                }
                Err(RuleError(format!(
                    "invalid field in `{text}`: expected up to {} names joined with dots, without array indexes; \
                     `body:user.email` also reads the form field `user[email]`",
                    Self::BODY_DEPTH_MAX
                )))
            }
            _ => CountBy::parse_single_part(text).map(Self::CountBy),
        }
    }
}

impl fmt::Display for KeyPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CountBy(part) => part.fmt(f),
            Self::ConsumerGroup => f.write_str("group"),
            Self::ClientCert => f.write_str("client_cert"),
            Self::LlmModel => f.write_str("model"),
            Self::Capture(name) => write!(f, "capture:{name}"),
            Self::Body(field) => write!(f, "body:{field}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_short_word_within_an_ordinary_one_is_no_credential() {
        let ordinary = "query:author query:AUTHOR query:coAuthorId header:x-authority query:keyword query:keywords \
            query:keyspace body:shipping_id body:shippingId capture:mapping body:opinion";
        let credentials = "query:apikey query:APIKEY query:api_key query:apiKeys query:key2 query:keyId query:accesskeyid \
            query:keyMaterial header:x-apikeyprimary header:x-keycloak-jwt query:apikeyprod query:authbearer query:keyphrase \
            header:authorization header:x-authentication header:x-authz header:x-auth-user query:oauth \
            query:authcode query:sessionid query:author_key query:keyword_key body:pin body:user.newPin body:pinnumber";
        for (parts, expected) in [(ordinary, false), (credentials, true)] {
            for part in parts.split(' ') {
                assert_eq!(
                    part.parse::<KeyPart>().unwrap().looks_like_credential(),
                    expected,
                    "{part}"
                );
            }
        }
    }

    proptest! {
        #[test]
        fn a_body_value_is_the_same_in_any_case_and_with_surrounding_spaces(text in "[a-zA-ZſıİßẞΣςÉ ]{0,6}|\\PC{0,6}") {
            let folded = KeyPart::fold_body_value(&text);
            for other in [text.to_uppercase(), text.to_lowercase(), format!("\u{a0} {text}\0\n"), folded.clone()] {
                prop_assert_eq!(&KeyPart::fold_body_value(&other), &folded);
            }
        }

        #[test]
        fn a_query_value_reads_back_from_its_name(text in "[a%+&=2B ]{0,8}") {
            let part: KeyPart = "query:q".parse().unwrap();
            let value = part.normalize(&text, |_| None).unwrap();
            prop_assert_eq!(&part.identity(value.as_bytes(), IpPrefixes::default()).unwrap().to_string(), &text);
        }
    }
}
