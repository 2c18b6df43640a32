//! The inverse of secret expansion. Writes settings to a file with literal text escaped, and with references to environment
//! variables that are expanded at startup.

use super::{SettingContext, decode_secret_text, references_in, unredacted_prefix_len};
use crate::document::{InterpolatedString, Item};

impl Item {
    /// Serializes these settings as a configuration file. Expanding the variable references in that file yields the same
    /// settings again.
    #[doc(hidden)]
    pub fn to_configuration_file(&self) -> String {
        let child = |setting: SettingContext, name: &str| {
            let (values, key) = setting.value_type.child(name)?;
            Some(setting.child(values, key))
        };
        let write = |setting: SettingContext, secret: &InterpolatedString| {
            let form = setting.expandable_format()?;
            Some(secret.to_reference_text(unredacted_prefix_len(form, &secret.text)))
        };
        let mut document = self.clone();
        document.rewrite_scalars(SettingContext::root(), &child, &write);
        document.to_yaml()
    }
}

impl InterpolatedString {
    /// Returns the text to which a reference expands if its variable has this `value`, or `None` if the value is invalid.
    pub fn expanded_variable_text(value: &str) -> Option<String> {
        decode_secret_text("", value.as_bytes()).ok()
    }

    /// Returns whether all variable references in this string would be expanded when it is read back from a file. A reference
    /// is not expanded if a literal `$` precedes it, because `$` escapes it.
    pub fn are_references_expandable(&self) -> bool {
        let written = self.to_reference_text(0);
        let found = references_in(&written).filter(|found| found.name("escape").is_none());
        let names = found.map(|found| found.name("variable").map(|name| name.as_str()));
        names.eq(self.variable_spans.iter().map(|(_, name)| Some(name.as_str())))
    }

    /// Returns the text as it is written to a file, with variable references and escaped literal parts. The first
    /// `public_bytes` bytes are copied unchanged, because expansion skips them. They must not contain a variable.
    fn to_reference_text(&self, public_bytes: usize) -> String {
        let (mut written, mut done) = (self.text[..public_bytes].to_owned(), public_bytes);
        for (range, name) in &self.variable_spans {
            push_escaped(&mut written, &self.text[done..range.start]);
            written.extend(["${env:", name, "}"]);
            done = range.end;
        }
        push_escaped(&mut written, &self.text[done..]);
        written
    }
}

fn push_escaped(written: &mut String, literal: &str) {
    let mut done = 0;
    for found in references_in(literal) {
        let start = found.get_match().start();
        written.extend([&literal[done..start], "$"]);
        done = start;
    }
    written.push_str(&literal[done..]);
}
