//! The inverse of expansion: writes settings so that literal text stays literal and variables are read at startup.

use super::{Place, decode, public_bytes, references_in};
use crate::document::{Item, Secret};

impl Item {
    /// Returns the text of a configuration file that has these settings after its references are expanded.
    #[doc(hidden)]
    pub fn to_configuration_file(&self) -> String {
        let child = |place: Place, name: &str| {
            let (values, key) = place.values.child(name)?;
            Some(place.below(values, key))
        };
        let write = |place: Place, secret: &Secret| {
            let form = place.expanded_form()?;
            Some(secret.written(public_bytes(form, &secret.text)))
        };
        let mut document = self.clone();
        document.rewrite_texts(Place::root(), &child, &write);
        document.to_yaml()
    }
}

impl Secret {
    /// Returns the text that a reference yields for a variable with this `value`; `None` if it is an error.
    pub fn value_of_variable(value: &str) -> Option<String> {
        decode("", value.as_bytes()).ok()
    }

    /// Returns whether expansion finds each reference. A literal `$` before one would escape it.
    pub fn is_writable(&self) -> bool {
        let written = self.written(0);
        let found = references_in(&written).filter(|found| found.name("escape").is_none());
        let names = found.map(|found| found.name("variable").map(|name| name.as_str()));
        names.eq(self.variables.iter().map(|(_, name)| Some(name.as_str())))
    }

    /// Returns the text with references and escapes. The first `public_bytes` are not expanded, and have no variable.
    fn written(&self, public_bytes: usize) -> String {
        let (mut written, mut done) = (self.text[..public_bytes].to_owned(), public_bytes);
        for (range, name) in &self.variables {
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
