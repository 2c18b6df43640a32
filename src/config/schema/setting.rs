//! The declaration of a setting: its name, default, flag, documentation and parser.

use serde_json::Value as Json;

use super::forms::Redaction;
use super::from_text::FromText;
use super::values::ValueType;
use crate::Config;
use crate::text::scalars::BadValue;

/// A setting with a value of type `T`: its declaration and its parser.
pub(crate) struct Setting<T> {
    pub(crate) key: Key,
    parser: Parser<T>,
}

enum Parser<T> {
    /// A parser that enforces the bounds declared in the [`Key`].
    FromValueType(fn(&str, &ValueType) -> Result<T, BadValue>),
    /// A parser that does its own validation.
    Custom(fn(&str) -> Result<T, BadValue>),
}

impl<T> Setting<T> {
    /// Parses one value.
    pub(crate) fn parse(&self, text: &str) -> Result<T, BadValue> {
        match self.parser {
            Parser::FromValueType(read) => read(text, &self.key.value_type),
            Parser::Custom(read) => read(text),
        }
    }

    /// Returns the default value.
    pub(crate) fn default(&self) -> T {
        let IfAbsent::Default(text) = self.key.if_absent else {
            panic!("`{}` has no default: ask for it by `find`", self.key.name);
        };
        self.parse(text).expect("every default is read by a test")
    }
}

/// The schema of a section: the keys that it can contain.
pub(crate) struct Settings {
    /// The unique name of the section in the JSON Schema.
    pub(crate) name: &'static str,
    /// Other sections whose keys this section also accepts.
    pub(crate) with: &'static [&'static Settings],
    /// The section's own keys, in display order.
    pub(crate) keys: &'static [Key],
}

impl Settings {
    /// Makes the section also accept the keys of `others`.
    pub(crate) const fn with_keys_of(mut self, others: &'static [&'static Settings]) -> Self {
        self.with = others;
        self
    }

    /// Returns all keys that the section accepts.
    pub(crate) fn all_keys(&self) -> impl Iterator<Item = &'static Key> {
        let shared = self.with.iter().flat_map(|section| section.keys);
        shared.chain(self.keys)
    }
}

/// The declaration of a setting, independent of the Rust type of its value.
#[derive(Clone, Copy)]
pub(crate) struct Key {
    pub(crate) name: &'static str,
    pub(crate) value_type: ValueType,
    pub(crate) if_absent: IfAbsent,
    pub(crate) flag: Option<Flag>,
    /// The help text of the flag, without the default.
    pub(crate) help: &'static str,
    /// The environment variable of a setting that has no flag, such as a secret.
    pub(crate) env_var: Option<&'static str>,
    /// Whether the key is allowed in a file. If not, only its environment variable can set it.
    pub(crate) is_allowed_in_file: bool,
    /// A function that returns the setting's value in a configuration, as JSON. `None` if the parent section or the child keys
    /// serialize the value instead.
    pub(crate) to_json: Option<fn(&Config) -> Json>,
    pub(crate) reload_policy: ReloadPolicy,
    pub(crate) secret_reference_mode: SecretReferenceMode,
    /// A short description in Markdown, without the allowed values and the default.
    pub(crate) doc: &'static str,
}

/// The behavior when a key is absent.
#[derive(Clone, Copy)]
pub(crate) enum IfAbsent {
    /// The key is required.
    Required,
    /// The key defaults to this value.
    Default(&'static str),
    /// The key has no literal default, and this text documents the behavior.
    DocumentedDefault(&'static str),
}

/// Whether a change of a setting takes effect on reload or needs a restart.
#[derive(Clone, Copy)]
pub(crate) enum ReloadPolicy {
    /// A running node applies the change.
    Live,
    /// A change of the setting or of its children needs a restart.
    Restart,
}

/// The meaning of `${NAME}` and `${file:PATH}` in a setting whose value is redacted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SecretReferenceMode {
    /// A reference provides one value.
    SingleValue,
    /// A reference provides one list item per line.
    ItemPerLine,
    /// Like `SingleValue`, but a `${NAME}` whose variable is unset stays literal text, unless the value is a credential.
    /// Applies to a setting that is sent upstream, and to its children.
    ForwardedUpstream,
    /// References are not expanded in this setting or its children.
    Literal,
}

/// A flag of `weir run`. Its environment variable is derived from its name, and its help text ends with the default.
#[derive(Clone, Copy)]
pub(crate) struct Flag {
    /// The name of the flag, including the dashes.
    pub(crate) name: &'static str,
    /// The placeholder for the value in the help text.
    pub(crate) value_name: &'static str,
}

/// Declares a section with its name in the JSON Schema and its keys.
pub(crate) const fn section(name: &'static str, keys: &'static [Key]) -> Settings {
    Settings {
        name,
        with: &[],
        keys,
    }
}

/// Starts the declaration of a setting.
pub(crate) const fn key(name: &'static str, values: ValueType) -> Key {
    Key {
        name,
        value_type: values,
        if_absent: IfAbsent::DocumentedDefault("none"),
        flag: None,
        help: "",
        env_var: None,
        is_allowed_in_file: true,
        to_json: None,
        reload_policy: ReloadPolicy::Live,
        secret_reference_mode: SecretReferenceMode::SingleValue,
        doc: "",
    }
}

impl Key {
    /// Returns whether the whole value is redacted.
    pub(crate) fn is_secret(&self) -> bool {
        matches!(self.value_type, ValueType::Text(form) if matches!(form.redaction, Redaction::All))
    }

    /// Makes the key required.
    pub(crate) const fn required(mut self) -> Self {
        self.if_absent = IfAbsent::Required;
        self
    }

    /// Sets the default value, as it would be written in a file.
    pub(crate) const fn default(mut self, value: &'static str) -> Self {
        self.if_absent = IfAbsent::Default(value);
        self
    }

    /// Sets the documented behavior of an absent key that has no literal default.
    pub(crate) const fn default_doc(mut self, text: &'static str) -> Self {
        self.if_absent = IfAbsent::DocumentedDefault(text);
        self
    }

    /// Sets the description.
    pub(crate) const fn doc(mut self, doc: &'static str) -> Self {
        self.doc = doc;
        self
    }

    /// Adds a flag of `weir run`. `value_name` is the placeholder for the value in the help text.
    pub(crate) const fn flag(mut self, name: &'static str, value_name: &'static str) -> Self {
        self.flag = Some(Flag { name, value_name });
        self
    }

    /// Sets the plain help text of the flag. The default is appended to it.
    pub(crate) const fn help(mut self, help: &'static str) -> Self {
        self.help = help;
        self
    }

    /// Lets an environment variable set the value, without adding a flag. This suits secrets, because other users can read the
    /// arguments of a process.
    pub(crate) const fn env_var(mut self, env_var: &'static str) -> Self {
        self.env_var = Some(env_var);
        self
    }

    /// Disables references to secrets, because clients receive the value.
    pub(crate) const fn mark_client_visible(mut self) -> Self {
        self.secret_reference_mode = SecretReferenceMode::Literal;
        self
    }

    /// Marks the value as only forwarded to upstreams: Weir makes no decision based on it.
    pub(crate) const fn mark_forwarded_upstream(mut self) -> Self {
        self.secret_reference_mode = SecretReferenceMode::ForwardedUpstream;
        self
    }

    /// Makes a referenced file or variable provide one list item per line.
    pub(crate) const fn split_secret_lines(mut self) -> Self {
        self.secret_reference_mode = SecretReferenceMode::ItemPerLine;
        self
    }

    pub(crate) const fn env_only(mut self) -> Self {
        self.is_allowed_in_file = false;
        self
    }

    /// Sets the function that returns the setting's value in a configuration, as JSON.
    pub(crate) const fn to_json(mut self, value: fn(&Config) -> Json) -> Self {
        self.to_json = Some(value);
        self
    }

    /// Marks the setting and its children as taking effect only after a restart.
    pub(crate) const fn needs_restart(mut self) -> Self {
        self.reload_policy = ReloadPolicy::Restart;
        self
    }

    /// Completes the declaration with the standard parser for `T`, which enforces the declared bounds.
    pub(crate) const fn into_typed_setting<T: FromText>(self) -> Setting<T> {
        Setting {
            key: self,
            parser: Parser::FromValueType(T::from_text),
        }
    }

    /// Completes the declaration with the custom parser `read`.
    pub(crate) const fn parse_with<T>(self, read: fn(&str) -> Result<T, BadValue>) -> Setting<T> {
        Setting {
            key: self,
            parser: Parser::Custom(read),
        }
    }
}
