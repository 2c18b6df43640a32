//! The declaration of a setting: its name, default, flag, documentation and parser.

use serde_json::Value as Json;

use super::forms::Redaction;
use super::from_text::FromText;
use super::values::ValueType;
use crate::Config;
use crate::text::scalars::BadValue;

/// One setting whose value is a `T`: its [`Key`], and the reader of its text.
pub(crate) struct Setting<T> {
    pub(crate) key: Key,
    parser: Parser<T>,
}

enum Parser<T> {
    /// Takes what the key says that it may be.
    Typed(fn(&str, &ValueType) -> Result<T, BadValue>),
    /// Knows by itself what is right.
    Custom(fn(&str) -> Result<T, BadValue>),
}

impl<T> Setting<T> {
    /// Reads one value.
    pub(crate) fn parse(&self, text: &str) -> Result<T, BadValue> {
        match self.parser {
            Parser::Typed(read) => read(text, &self.key.values),
            Parser::Custom(read) => read(text),
        }
    }

    /// What it is where nobody says it.
    pub(crate) fn default(&self) -> T {
        let IfAbsent::Default(text) = self.key.absent else {
            panic!("`{}` has no default: ask for it by `find`", self.key.name);
        };
        self.parse(text).expect("every default is read by a test")
    }
}

/// The settings that may stand together in one section.
pub(crate) struct Settings {
    /// What it is called in the schema; unique.
    pub(crate) name: &'static str,
    /// Sections whose keys may stand here as well.
    pub(crate) with: &'static [&'static Settings],
    /// Its own keys, in the order that they are shown in.
    pub(crate) keys: &'static [Key],
}

impl Settings {
    /// The keys of `others` may stand here as well.
    pub(crate) const fn with(mut self, others: &'static [&'static Settings]) -> Self {
        self.with = others;
        self
    }

    /// All keys that may stand here.
    pub(crate) fn all_keys(&self) -> impl Iterator<Item = &'static Key> {
        let shared = self.with.iter().flat_map(|section| section.keys);
        shared.chain(self.keys)
    }
}

/// What is known of a setting, whatever the type of its value.
#[derive(Clone, Copy)]
pub(crate) struct Key {
    pub(crate) name: &'static str,
    pub(crate) values: ValueType,
    pub(crate) absent: IfAbsent,
    pub(crate) flag: Option<Flag>,
    /// What the help says of the flag, without the default.
    pub(crate) help: &'static str,
    /// An environment variable that says the same without a flag: for secrets.
    pub(crate) env_var: Option<&'static str>,
    /// Whether a file may hold it; other keys exist for a variable only.
    pub(crate) in_file: bool,
    /// Its value in a configuration, as a file would say it. None where a section above says it, or its keys do.
    pub(crate) value: Option<fn(&Config) -> Json>,
    pub(crate) reload: ReloadPolicy,
    pub(crate) references: ReferenceMode,
    /// One sentence or a few, in Markdown, without what `values` and `absent` say.
    pub(crate) doc: &'static str,
}

/// What it means that a key is not written.
#[derive(Clone, Copy)]
pub(crate) enum IfAbsent {
    /// An error.
    Error,
    /// The same as this value.
    Default(&'static str),
    /// What these words say.
    Described(&'static str),
}

/// What of a setting holds until the node is restarted.
#[derive(Clone, Copy)]
pub(crate) enum ReloadPolicy {
    /// Nothing: a running node takes a change up.
    Live,
    /// All of it, and of the settings below it.
    Restart,
}

/// The meaning of `${NAME}` and `${file:PATH}` in a setting whose value is redacted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReferenceMode {
    /// A reference provides one value.
    Value,
    /// A reference provides one list item per line.
    Lines,
    /// Like `Value`, here and in all settings below, which upstreams receive. Unless the value is a credential, an unset `${NAME}` is
    /// literal text.
    Forwarded,
    /// The text is literal, here and in all settings below.
    Literal,
}

/// A flag of `weir run`. Its environment variable follows from its name, and the end of its help from the default.
#[derive(Clone, Copy)]
pub(crate) struct Flag {
    /// With its dashes.
    pub(crate) name: &'static str,
    /// What stands for its value in the help.
    pub(crate) value_name: &'static str,
}

/// Settings that may stand together, and what the schema calls them.
pub(crate) const fn section(name: &'static str, keys: &'static [Key]) -> Settings {
    Settings {
        name,
        with: &[],
        keys,
    }
}

/// The beginning of an entry.
pub(crate) const fn key(name: &'static str, values: ValueType) -> Key {
    Key {
        name,
        values,
        absent: IfAbsent::Described("none"),
        flag: None,
        help: "",
        env_var: None,
        in_file: true,
        value: None,
        reload: ReloadPolicy::Live,
        references: ReferenceMode::Value,
        doc: "",
    }
}

impl Key {
    /// Whether nobody may see its value.
    pub(crate) fn is_secret(&self) -> bool {
        matches!(self.values, ValueType::Text(form) if matches!(form.redaction, Redaction::All))
    }

    /// An error where it is absent.
    pub(crate) const fn required(mut self) -> Self {
        self.absent = IfAbsent::Error;
        self
    }

    /// Absent, it is the same as if `value` were written.
    pub(crate) const fn default(mut self, value: &'static str) -> Self {
        self.absent = IfAbsent::Default(value);
        self
    }

    /// Absent, it means what `words` say.
    pub(crate) const fn default_doc(mut self, text: &'static str) -> Self {
        self.absent = IfAbsent::Described(text);
        self
    }

    /// What it means.
    pub(crate) const fn doc(mut self, doc: &'static str) -> Self {
        self.doc = doc;
        self
    }

    /// `weir run` has a flag for it; `value_name` stands for the value in the help.
    pub(crate) const fn flag(mut self, name: &'static str, value_name: &'static str) -> Self {
        self.flag = Some(Flag { name, value_name });
        self
    }

    /// What the help says of the flag, in plain text; the default follows.
    pub(crate) const fn help(mut self, help: &'static str) -> Self {
        self.help = help;
        self
    }

    /// There is a variable for it, and no flag: other users can read the arguments of a process.
    pub(crate) const fn env_var(mut self, env_var: &'static str) -> Self {
        self.env_var = Some(env_var);
        self
    }

    /// Clients receive the value, so it must not come from a secret.
    pub(crate) const fn sent_to_clients(mut self) -> Self {
        self.references = ReferenceMode::Literal;
        self
    }

    /// Upstreams receive the value, and Weir decides nothing by it.
    pub(crate) const fn sent_to_upstreams(mut self) -> Self {
        self.references = ReferenceMode::Forwarded;
        self
    }

    /// A referenced file or variable holds one list item per line.
    pub(crate) const fn one_per_line(mut self) -> Self {
        self.references = ReferenceMode::Lines;
        self
    }

    pub(crate) const fn env_only(mut self) -> Self {
        self.in_file = false;
        self
    }

    /// Where its value is in a configuration, and how a file would say it.
    pub(crate) const fn value(mut self, value: fn(&Config) -> Json) -> Self {
        self.value = Some(value);
        self
    }

    /// It holds until the node is restarted, and so do the settings below it.
    pub(crate) const fn needs_restart(mut self) -> Self {
        self.reload = ReloadPolicy::Restart;
        self
    }

    /// Its text is read to a `T`, within the bounds that it has.
    pub(crate) const fn typed<T: FromText>(self) -> Setting<T> {
        Setting {
            key: self,
            parser: Parser::Typed(T::from_text),
        }
    }

    /// Its text is read by `read`.
    pub(crate) const fn parse_with<T>(self, read: fn(&str) -> Result<T, BadValue>) -> Setting<T> {
        Setting {
            key: self,
            parser: Parser::Custom(read),
        }
    }
}
