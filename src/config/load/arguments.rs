//! The settings that `weir run` also accepts as flags or environment variables.

use std::sync::LazyLock;

use crate::diagnostics::error::Origin;
use crate::schema::setting::{IfAbsent, Key, Settings};
use crate::schema::values::ValueType;
use crate::sections::root::ROOT;

/// A setting as a flag and an environment variable, or as a variable alone.
#[derive(Clone, Debug)]
pub struct Argument {
    /// Where it stands in a file, such as `sync` and `tick`.
    pub path: Vec<&'static str>,
    /// The flag with its dashes, if it has one.
    pub flag: Option<&'static str>,
    /// The environment variable.
    pub variable: String,
    /// What stands for the value in the help.
    pub value_name: &'static str,
    /// What the help says, with the default.
    pub help: String,
    /// How many values it takes.
    pub values: ArgumentValues,
    /// Whether nobody may see the value.
    pub is_secret: bool,
}

/// How many values an argument takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArgumentValues {
    /// One.
    One,
    /// None or one: the flag alone says `true`.
    Switch,
    /// Any number.
    Many,
}

impl Argument {
    /// What errors call it.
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
            (Some(flag), _) => variable_name(flag.name),
            (None, variable) => variable?.to_owned(),
        };
        Some(Self {
            path,
            flag: key.flag.map(|flag| flag.name),
            variable,
            value_name: key.flag.map_or("", |flag| flag.value_name),
            help: help(key),
            values: match key.values {
                ValueType::Boolean => ArgumentValues::Switch,
                ValueType::List(_) | ValueType::ObjectList(_) => ArgumentValues::Many,
                _ => ArgumentValues::One,
            },
            is_secret: key.is_secret(),
        })
    }
}

/// All of them, in the order of the documentation.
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
        if let ValueType::Object(subsection) = key.values {
            collect_arguments(subsection, &path, arguments);
        }
        arguments.extend(Argument::from_key(path, key));
    }
}

/// The environment variable that stands for `flag`.
pub(crate) fn variable_name(flag: &str) -> String {
    let name = flag.trim_start_matches("--").replace('-', "_");
    format!("WEIR_{}", name.to_uppercase())
}

/// What the flag says of itself, and the default unless it says that, too.
fn help(key: &Key) -> String {
    let default = match key.absent {
        IfAbsent::Error => "none".to_owned(),
        IfAbsent::Default(value) => value.to_owned(),
        IfAbsent::Described(words) => words.replace('`', ""),
    };
    if key.is_secret() || key.help.contains("[default: ") {
        key.help.to_owned()
    } else {
        format!("{} [default: {default}]", key.help)
    }
}
