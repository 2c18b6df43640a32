//! The settings that `weir run` also accepts as flags or environment variables.

use std::sync::LazyLock;

use crate::diagnostics::error::Origin;
use crate::schema::setting::{IfAbsent, Key, Settings};
use crate::schema::values::ValueType;
use crate::sections::root::ROOT;

/// A setting that is available as a flag and an environment variable, or only as a variable.
#[derive(Clone, Debug)]
pub struct Argument {
    /// The key path in a configuration file, such as `sync` and `tick`.
    pub path: Vec<&'static str>,
    /// The flag with its dashes, if it has one.
    pub flag: Option<&'static str>,
    /// The environment variable.
    pub variable: String,
    /// The placeholder for the value in the help text.
    pub value_name: &'static str,
    /// The help text, including the default.
    pub help: String,
    /// The number of values that the argument takes.
    pub values: ArgumentValues,
    /// Whether the value is a secret that must not be shown.
    pub is_secret: bool,
}

/// The number of values that an argument takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArgumentValues {
    /// Exactly one value.
    One,
    /// An optional boolean value; the flag alone means `true`.
    Switch,
    /// Any number of values.
    Many,
}

impl Argument {
    /// Returns the origin by which errors refer to this argument.
    #[must_use]
    pub fn origin(&'static self) -> Origin {
        match self.flag {
            Some(flag) => Origin::Flag {
                flag,
                variable: &self.variable,
            },
            None => Origin::Variable(self.variable.as_str().into()),
        }
    }

    fn from_key(path: Vec<&'static str>, key: &Key) -> Option<Self> {
        let variable = match (key.flag, key.env_var) {
            (Some(flag), _) => env_var_for_flag(flag.name),
            (None, variable) => variable?.to_owned(),
        };
        Some(Self {
            path,
            flag: key.flag.map(|flag| flag.name),
            variable,
            value_name: key.flag.map_or("", |flag| flag.value_name),
            help: help_text(key),
            values: match key.value_type {
                ValueType::Boolean => ArgumentValues::Switch,
                ValueType::List(_) | ValueType::ObjectList(_) => ArgumentValues::Many,
                _ => ArgumentValues::One,
            },
            is_secret: key.is_secret(),
        })
    }
}

/// Returns all arguments, in the order of the documentation.
#[must_use]
pub fn arguments() -> &'static [Argument] {
    static ARGUMENTS: LazyLock<Vec<Argument>> = LazyLock::new(|| {
        let mut arguments = Vec::new();
        collect_arguments(&ROOT, &[], &mut arguments);
        arguments
    });
    &ARGUMENTS
}

fn collect_arguments(section: &Settings, prefix: &[&'static str], arguments: &mut Vec<Argument>) {
    for key in section.all_keys() {
        let path = [prefix, &[key.name]].concat();
        if let ValueType::Object(subsection) = key.value_type {
            collect_arguments(subsection, &path, arguments);
        }
        arguments.extend(Argument::from_key(path, key));
    }
}

/// Returns the name of the environment variable that is equivalent to `flag`.
pub(crate) fn env_var_for_flag(flag: &str) -> String {
    let name = flag.trim_start_matches("--").replace('-', "_");
    format!("WEIR_{}", name.to_uppercase())
}

/// Returns the help text of `key`, with its default appended unless the key is secret or the text already has it.
fn help_text(key: &Key) -> String {
    let default = match key.if_absent {
        IfAbsent::Required => "none".to_owned(),
        IfAbsent::Default(value) => value.to_owned(),
        IfAbsent::DocumentedDefault(words) => words.replace('`', ""),
    };
    if key.is_secret() || key.help.contains("[default: ") {
        key.help.to_owned()
    } else {
        format!("{} [default: {default}]", key.help)
    }
}
