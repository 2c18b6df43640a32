//! No secret leaves a configuration: one is planted wherever a text may be a credential, and looked for in all that is shown.

use serde_json::{Value, json};

use super::{every_section, join, put};
use crate::Config;
use crate::diagnostics::error::{ConfigErrors, Origin};
use crate::load::layer::Layer;
use crate::load::secrets::SecretSources;
use crate::model::surroundings::Surroundings;
use crate::schema::forms::{Form, Hides};
use crate::schema::setting::{Key, Settings};
use crate::schema::values::Values;
use crate::sections::root::ROOT;
use crate::tests::load_with_secret;

/// Long enough that nothing has it by chance, and with a character that a URL encodes.
const SECRET: &str = "hush!7Gv0-qL9z";

/// A place for a text, and texts to write there.
struct Place {
    path: String,
    form: &'static Form,
    /// What has to stand at the path for a text to be in its place.
    around: fn(Value) -> Value,
    in_file: bool,
}

/// Every place for a text that hides something, in every section, however often it is used.
fn places() -> Vec<Place> {
    fn add(path: &str, section: &'static Settings, above: &[&str], places: &mut Vec<Place>) {
        if above.contains(&section.name) {
            return;
        }
        let above = [above, &[section.name]].concat();
        for key in section.all_keys() {
            let path = join(path, key.name);
            texts(&path, key, key.values, |text| text, places);
            for (infix, below) in key.values.sections() {
                add(&format!("{path}{infix}"), below, &above, places);
            }
        }
    }
    let mut places = Vec::new();
    add("", &ROOT, &[], &mut places);
    places
}

fn texts(path: &str, key: &Key, values: Values, around: fn(Value) -> Value, places: &mut Vec<Place>) {
    match values {
        Values::Text(form) if !matches!(form.hides, Hides::Nothing) => places.push(Place {
            path: path.to_owned(),
            form,
            around,
            in_file: key.in_file,
        }),
        Values::Either(several) => several
            .iter()
            .for_each(|one| texts(path, key, *one, around, places)),
        Values::List(item) => texts(path, key, *item, around, places),
        Values::ByName(item) => texts(path, key, *item, |text| json!({ "planted": text }), places),
        _ => {}
    }
}

impl Place {
    fn plant(&self, text: &str) -> Result<(Config, Layer), ConfigErrors> {
        let mut document = every_section();
        let mut above = Layer::default();
        if self.in_file {
            put(&mut document, &self.path, (self.around)(text.into()));
        } else {
            let path: Vec<_> = self.path.split('.').collect();
            above.set(&path, Origin::Variable("X".into()), text);
        }
        let layer = above.over(Layer::from_yaml("test", &document.to_string())?);
        let config = Config::resolve(&layer, &Surroundings::default())?;
        Ok((config, layer))
    }

    /// What stands before a secret, as it should and with slips.
    fn misspelt_beginnings(&self) -> Vec<String> {
        let shown = self.form.fits.iter().map(|text| self.form.shown(text));
        let beginnings = shown.filter_map(|text| Some(text.strip_suffix("(redacted)")?.to_owned()));
        let slips = |text: String| [text[1..].to_owned(), text.replace(['-', 'l'], " "), text];
        beginnings.flat_map(slips).collect()
    }

    /// Texts that are right here, each with what of it is secret.
    fn secrets(&self) -> Vec<(String, String)> {
        let fits = self
            .form
            .fits
            .iter()
            .filter(|text| self.form.shown(text) != **text);
        let ends_so = fits
            .clone()
            .map(|text| (format!("{text}{SECRET}"), SECRET.to_owned()));
        let alone = Some(SECRET).filter(|text| self.form.shown(text) != *text);
        let alone = alone.map(|text| (text.to_owned(), text.to_owned()));
        // Of a hash, its digits are.
        let digits = |text: &&str| {
            (
                (*text).to_owned(),
                text.rsplit(':').next().unwrap_or(text).to_owned(),
            )
        };
        let all = ends_so.chain(alone).chain(fits.clone().map(digits));
        all.filter(|(text, secret)| secret.len() >= SECRET.len() && self.plant(text).is_ok())
            .collect()
    }
}

/// `secret` as it is, and as encodings have it.
fn forms_of(secret: &str) -> Vec<String> {
    use base64::Engine as _;
    let hex: String = secret.bytes().map(|byte| format!("{byte:02x}")).collect();
    let mut forms = vec![
        secret.to_owned(),
        secret.replace('!', "%21"),
        hex.to_uppercase(),
        hex,
    ];
    // By what stands before it, each byte is in one of three places. The ends depend on what is beside them.
    forms.extend((0..3).map(|before| {
        let text = format!("{}{secret}", "x".repeat(before));
        let encoded = base64::engine::general_purpose::STANDARD_NO_PAD.encode(text);
        encoded[4..encoded.len() - 3].to_owned()
    }));
    forms
}

fn assert_hidden(secret: &str, shown: &str, whence: &str) {
    for form in forms_of(secret) {
        assert!(!shown.contains(&form), "{whence} shows `{form}`: {shown}");
    }
}

#[test]
fn a_secret_is_hidden_wherever_it_may_stand_and_is_said_to_be_there() {
    let places = places();
    assert!(places.len() > 40, "{}", places.len());
    for place in places {
        let secrets = place.secrets();
        assert!(!secrets.is_empty(), "no secret fits in `{}`", place.path);
        for (text, secret) in secrets {
            let (config, layer) = place.plant(&text).unwrap();
            let json = config.to_json().to_string();
            let whence = format!("`{}`", place.path);
            assert!(json.contains("(redacted)"), "{whence} is not in {json}");
            assert_hidden(&secret, &json, &whence);
            assert_hidden(&secret, &format!("{config:?}"), &whence);
            assert_hidden(&secret, &format!("{layer:?}"), &whence);
        }
    }
}

impl Place {
    /// Loads a configuration with `text` in this place, where the variable `S` and the file `s` hold `secret`.
    fn refer(&self, text: &str, secret: Option<&[u8]>) -> Result<(Config, Layer), ConfigErrors> {
        let mut document = every_section();
        put(&mut document, &self.path, (self.around)(text.into()));
        load_with_secret(&document.to_string(), secret)
    }

    fn is_sent_to_clients(&self) -> bool {
        let mut steps = self.path.split('.');
        steps.any(|step| ["response_headers", "respond", "denied"].contains(&step))
    }
}

const REFERENCES: [&str; 3] = ["${S}", "${env:S}", "${file:s}"];

#[test]
fn every_secret_can_come_from_a_variable_or_a_file_and_stays_hidden() {
    let places = places().into_iter();
    for place in places.filter(|place| place.in_file && !place.is_sent_to_clients()) {
        let (text, secret) = place.secrets().remove(0);
        let (literal, _) = place.plant(text.trim_end()).unwrap();
        for reference in REFERENCES {
            let whence = format!("`{}: {reference}`", place.path);
            let loaded = place.refer(reference, Some(format!("{text}\n").as_bytes()));
            let (config, layer) = loaded.unwrap_or_else(|errors| panic!("{whence}: {errors}"));
            assert_eq!(config.written(), literal.written(), "{whence}");
            assert_eq!(config.consumers, literal.consumers, "{whence}");
            let warnings = config.warnings(&layer);
            let shown = format!("{} {config:?} {layer:?} {warnings:?}", config.to_json());
            assert_hidden(&secret, &shown, &whence);
        }
    }
}

#[test]
fn a_missing_empty_or_unreadable_secret_is_an_error_at_its_setting() {
    let places = places().into_iter();
    for place in places.filter(|place| place.in_file && !place.is_sent_to_clients()) {
        let key = place.path.rsplit('.').next().unwrap();
        // In these, an unset `${S}` can be literal text.
        let is_forwarded = place.path.contains("request_headers") || place.path.contains("request_query");
        for reference in [if is_forwarded { "${env:S}" } else { "${S}" }, "${file:s}"] {
            for (secret, expected) in [
                (None, "not "),
                (Some(&b" \n"[..]), "is empty"),
                (Some(b"\xff"), "UTF-8"),
            ] {
                let errors = place.refer(reference, secret).err();
                let errors = errors.unwrap_or_else(|| panic!("`{}` accepts {secret:?}", place.path));
                let mut errors = errors.as_slice().iter();
                let found = errors.any(|error| error.key.contains(key) && error.problem.contains(expected));
                assert!(found, "`{}: {reference}` with {secret:?}", place.path);
            }
        }
    }
}

#[test]
fn a_configuration_can_be_validated_without_its_secrets() {
    let sources = SecretSources {
        variable: &|_| None,
        file: &|_, _| Err(std::io::ErrorKind::NotFound.into()),
    };
    let places = places().into_iter();
    for place in places.filter(|place| place.in_file && !place.is_sent_to_clients()) {
        let mut document = every_section();
        put(&mut document, &place.path, (place.around)("${env:S}".into()));
        let mut layer = Layer::from_yaml("test", &document.to_string()).unwrap();
        layer.expand_secrets(&["test"], sources, |_| true);
        assert!(layer.warnings[0].problem.contains("`S` is not set"));
        Config::resolve(layer, &Surroundings::default()).unwrap_or_else(|errors| panic!("{errors}"));
    }
}

#[test]
fn a_referenced_value_of_the_wrong_form_is_never_shown() {
    for place in places().into_iter().filter(|place| place.in_file) {
        for value in [SECRET.to_owned(), format!("/{SECRET}"), format!("a\n{SECRET} é")] {
            let shown = match place.refer("${S}", Some(value.as_bytes())) {
                Ok((config, layer)) if place.is_sent_to_clients() => {
                    format!("{} {:?}", config.written(), config.warnings(&layer))
                }
                Ok((config, layer)) => format!("{} {:?}", config.to_json(), config.warnings(&layer)),
                Err(errors) => errors.to_string(),
            };
            assert_hidden(SECRET, &shown, &place.path);
        }
    }
}

#[test]
fn no_error_repeats_a_secret_that_is_written_wrongly() {
    let mut refused = 0;
    for place in places() {
        let others = ["", "(", "[", "é", " ", "sha256:", "Bearer "].map(str::to_owned);
        let beginnings = match place.form.hides {
            Hides::Behind(_) => place.misspelt_beginnings(),
            _ => others.to_vec(),
        };
        for beginning in beginnings {
            for end in ["", "\n", ")", &"x".repeat(5000)] {
                let text = format!("{beginning}{SECRET}{end}");
                if let Err(errors) = place.plant(&text) {
                    refused += 1;
                    let said = format!("{errors} {errors:?}");
                    assert_hidden(SECRET, &said, &format!("`{}: {text:.99}`", place.path));
                }
            }
        }
    }
    assert!(refused > 300, "{refused}");
}

#[test]
fn no_error_repeats_the_password_of_a_url() {
    for url in [
        "http://user:SECRET@h:1",
        "user:SECRET@h:1",
        "http://user:SECRET@h:1/x y",
        "http://h:1/?key=SECRET",
        "http://user:a?SECRET@h",
        "ftp://user:SECRET@h",
    ] {
        let mut document = every_section();
        put(
            &mut document,
            "upstreams[].targets",
            json!([url.replace("SECRET", SECRET)]),
        );
        let errors = Config::from_yaml("test", &document.to_string()).unwrap_err();
        assert_hidden(SECRET, &errors.to_string(), url);
        assert!(errors.to_string().contains("invalid server URL"), "{errors}");
    }
}

#[test]
fn two_routes_that_match_the_same_are_named_without_what_they_compare_with() {
    let mut document = every_section();
    let route = |name: &str| json!({ "name": name, "upstream": "app", "headers": { "x-key": SECRET } });
    document["routes"] = json!([route("a"), route("b")]);
    let errors = Config::from_yaml("test", &document.to_string())
        .unwrap_err()
        .to_string();
    assert_hidden(SECRET, &errors, "the error");
    assert!(errors.contains("same match as route `a`"), "{errors}");
}
