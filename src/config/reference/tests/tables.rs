//! Generates the tables of `docs/configuration.md`, between `<!-- keys: … -->` and `<!-- end -->`.

use std::collections::HashSet;
use std::fmt::Write as _;
use std::path::Path;

use crate::load::arguments::env_var_for_flag;
use crate::schema::setting::{IfAbsent, Key};
use crate::schema::values::ValueType;
use crate::sections::root::ROOT;

const REFERENCE_FILE: &str = "docs/configuration.md";
const BEGIN_MARKER: &str = "<!-- keys: ";
const END_MARKER: &str = "<!-- end -->";

/// The environment variable that `scripts/reference` sets to rewrite the file.
const REWRITE_ENV_VAR: &str = "WEIR_WRITE_REFERENCE";

/// Generates the tables of one document. A section that is used in several places is listed only at the first.
#[derive(Default)]
struct TableGenerator {
    seen_sections: HashSet<&'static str>,
}

impl TableGenerator {
    /// Returns `text` with its tables regenerated.
    fn regenerate(&mut self, text: &str) -> String {
        let mut renewed = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once(BEGIN_MARKER) {
            let (names, after) = after.split_once(" -->").expect("the mark of a table ends");
            let (_, after) = after.split_once(END_MARKER).expect("a table ends with a mark");
            write!(
                renewed,
                "{before}{BEGIN_MARKER}{names} -->\n{}{END_MARKER}",
                self.render_table(names)
            )
            .expect("a String takes it");
            rest = after;
        }
        renewed + rest
    }

    /// Returns the table of the top-level keys `names` and their descendants.
    fn render_table(&mut self, names: &str) -> String {
        let mut table =
            "| Key, flag, variable | Values | Default | Description |\n|---|---|---|---|\n".to_owned();
        for name in names.split(' ') {
            let key = ROOT.keys.iter().find(|key| key.name == name);
            let key =
                key.unwrap_or_else(|| panic!("{REFERENCE_FILE} has a table of `{name}`, which is no key"));
            // A section gets no row, because the text around the table describes it.
            if !matches!(key.value_type, ValueType::Object(_) | ValueType::ObjectList(_)) {
                table.push_str(&render_row(name, key));
            }
            self.append_children(name, key, &mut table);
        }
        table
    }

    fn append_children(&mut self, path: &str, key: &Key, table: &mut String) {
        for (infix, section) in key.value_type.sections() {
            if !self.seen_sections.insert(section.name) {
                continue;
            }
            let shared = section
                .with
                .iter()
                .filter(|shared| self.seen_sections.insert(shared.name));
            let keys: Vec<_> = shared
                .flat_map(|shared| shared.keys)
                .chain(section.keys)
                .collect();
            for key in keys {
                let path = format!("{path}{infix}.{}", key.name);
                table.push_str(&render_row(&path, key));
                self.append_children(&path, key, table);
            }
        }
    }
}

fn render_row(path: &str, key: &Key) -> String {
    let mut names = if key.is_allowed_in_file {
        format!("`{path}`")
    } else {
        String::new()
    };
    let variable = key
        .flag
        .map(|flag| format!("`{}`, `{}`", flag.name, env_var_for_flag(flag.name)));
    if let Some(others) = variable.or(key.env_var.map(|name| format!("`{name}`"))) {
        let line = if names.is_empty() { "" } else { "<br>" };
        write!(names, "{line}{others}").expect("a String takes it");
    }
    let default = match key.if_absent {
        IfAbsent::Required => "required".to_owned(),
        IfAbsent::Default(value) => format!("`{value}`"),
        // A section shows no default, because each of its keys has one.
        IfAbsent::DocumentedDefault("none") if matches!(key.value_type, ValueType::Object(_)) => {
            "–".to_owned()
        }
        IfAbsent::DocumentedDefault(words) => words.to_owned(),
    };
    format!(
        "| {names} | {} | {default} | {} |\n",
        key.value_type.describe(),
        key.doc
    )
}

#[test]
fn the_tables_of_the_documentation_are_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .join(REFERENCE_FILE);
    let text = std::fs::read_to_string(&path).unwrap();
    let renewed = TableGenerator::default().regenerate(&text);
    for key in ROOT.keys {
        let mut tables = renewed
            .split(BEGIN_MARKER)
            .skip(1)
            .filter_map(|rest| rest.split_once(" -->"));
        assert!(
            tables.any(|(names, _)| names.split(' ').any(|name| name == key.name)),
            "`{}` has no table in {REFERENCE_FILE}: add `{BEGIN_MARKER}{} -->` and `{END_MARKER}` to the appropriate section",
            key.name,
            key.name
        );
    }
    if std::env::var_os(REWRITE_ENV_VAR).is_some() {
        std::fs::write(&path, renewed).unwrap();
    } else {
        assert!(
            text == renewed,
            "{REFERENCE_FILE} is out of date: run scripts/reference"
        );
    }
}
