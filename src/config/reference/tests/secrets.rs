//! Checks that secrets never leak: sets one in every setting that may hold a credential, and searches all output for it.

use serde_json::{Value, json};

use super::{full_config, join_key_path, set_at_path};
use crate::Config;
use crate::diagnostics::error::{ConfigErrors, Origin};
use crate::load::layer::Layer;
use crate::load::secrets::SecretSources;
use crate::model::surroundings::HostInfo;
use crate::schema::forms::{Redaction, TextFormat};
use crate::schema::setting::{Key, Settings};
use crate::schema::values::ValueType;
use crate::sections::root::ROOT;
use crate::tests::load_with_secret;

/// A secret that is too long to occur by chance, with a character that URLs encode.
const SECRET: &str = "hush!7Gv0-qL9z";

/// A setting that can hold a secret, with the format of its value.
struct SecretSetting {
    path: String,
    format: &'static TextFormat,
    /// Wraps a string in the structure that the setting expects at `path`.
    wrap_value: fn(Value) -> Value,
    is_allowed_in_file: bool,
}

/// Returns every setting that is wholly or partly redacted, at each path where its section is used.
fn secret_settings() -> Vec<SecretSetting> {
    fn collect_section_secrets(
        path: &str,
        section: &'static Settings,
        above: &[&str],
        all: &mut Vec<SecretSetting>,
    ) {
        if above.contains(&section.name) {
            return;
        }
        let above = [above, &[section.name]].concat();
        for key in section.all_keys() {
            let path = join_key_path(path, key.name);
            collect_settings(&path, key, key.value_type, |text| text, all);
            for (infix, below) in key.value_type.sections() {
                collect_section_secrets(&format!("{path}{infix}"), below, &above, all);
            }
        }
    }
    let mut all = Vec::new();
    collect_section_secrets("", &ROOT, &[], &mut all);
    all
}

fn collect_settings(
    path: &str,
    key: &Key,
    values: ValueType,
    wrap: fn(Value) -> Value,
    all: &mut Vec<SecretSetting>,
) {
    match values {
        ValueType::Text(form) if !matches!(form.redaction, Redaction::Never) => all.push(SecretSetting {
            path: path.to_owned(),
            format: form,
            wrap_value: wrap,
            is_allowed_in_file: key.is_allowed_in_file,
        }),
        ValueType::AnyOf(several) => several
            .iter()
            .for_each(|one| collect_settings(path, key, *one, wrap, all)),
        ValueType::List(item) => collect_settings(path, key, *item, wrap, all),
        ValueType::MapOf(item) => collect_settings(path, key, *item, |text| json!({ "planted": text }), all),
        _ => {}
    }
}

impl SecretSetting {
    fn load_with_value(&self, text: &str) -> Result<(Config, Layer), ConfigErrors> {
        let mut document = full_config();
        let mut above = Layer::default();
        if self.is_allowed_in_file {
            set_at_path(&mut document, &self.path, (self.wrap_value)(text.into()));
        } else {
            let path: Vec<_> = self.path.split('.').collect();
            above.set(&path, Origin::Variable("X".into()), text);
        }
        let layer = above.over(Layer::from_yaml("test", &document.to_string())?);
        let config = Config::resolve(&layer, &HostInfo::default())?;
        Ok((config, layer))
    }

    /// Returns the unredacted prefixes of the example values, both correct and with typos.
    fn misspelled_prefixes(&self) -> Vec<String> {
        let shown = self.format.examples.iter().map(|text| self.format.redact(text));
        let beginnings = shown.filter_map(|text| Some(text.strip_suffix("(redacted)")?.to_owned()));
        let typos = |text: String| [text[1..].to_owned(), text.replace(['-', 'l'], " "), text];
        beginnings.flat_map(typos).collect()
    }

    /// Returns valid values for this setting, each with its secret part.
    fn sample_values_with_secrets(&self) -> Vec<(String, String)> {
        let fits = self
            .format
            .examples
            .iter()
            .filter(|text| self.format.redact(text) != **text);
        let ends_so = fits
            .clone()
            .map(|text| (format!("{text}{SECRET}"), SECRET.to_owned()));
        let alone = Some(SECRET).filter(|text| self.format.redact(text) != *text);
        let alone = alone.map(|text| (text.to_owned(), text.to_owned()));
        // For a hash, the secret part is the digits after the last colon.
        let digits = |text: &&str| {
            (
                (*text).to_owned(),
                text.rsplit(':').next().unwrap_or(text).to_owned(),
            )
        };
        let all = ends_so.chain(alone).chain(fits.clone().map(digits));
        all.filter(|(text, secret)| secret.len() >= SECRET.len() && self.load_with_value(text).is_ok())
            .collect()
    }
}

/// Returns `secret` both verbatim and encoded.
fn secret_encodings(secret: &str) -> Vec<String> {
    use base64::Engine as _;
    let hex: String = secret.bytes().map(|byte| format!("{byte:02x}")).collect();
    let mut forms = vec![
        secret.to_owned(),
        secret.replace('!', "%21"),
        hex.to_uppercase(),
        hex,
    ];
    // Base64 encodes groups of three bytes, so try all three alignments. Trim both ends, which depend on the adjacent bytes.
    forms.extend((0..3).map(|before| {
        let text = format!("{}{secret}", "x".repeat(before));
        let encoded = base64::engine::general_purpose::STANDARD_NO_PAD.encode(text);
        encoded[4..encoded.len() - 3].to_owned()
    }));
    forms
}

fn assert_hidden(secret: &str, shown: &str, source: &str) {
    for form in secret_encodings(secret) {
        assert!(!shown.contains(&form), "{source} shows `{form}`: {shown}");
    }
}

#[test]
fn a_secret_is_hidden_wherever_it_may_stand_and_is_said_to_be_there() {
    let secret_settings = secret_settings();
    assert!(secret_settings.len() > 40, "{}", secret_settings.len());
    for place in secret_settings {
        let secrets = place.sample_values_with_secrets();
        assert!(!secrets.is_empty(), "no secret fits in `{}`", place.path);
        for (text, secret) in secrets {
            let (config, layer) = place.load_with_value(&text).unwrap();
            let json = config.to_json().to_string();
            let source = format!("`{}`", place.path);
            assert!(json.contains("(redacted)"), "{source} is not in {json}");
            assert_hidden(&secret, &json, &source);
            assert_hidden(&secret, &format!("{config:?}"), &source);
            assert_hidden(&secret, &format!("{layer:?}"), &source);
        }
    }
}

impl SecretSetting {
    /// Loads a configuration with `text` in this setting, while the variable `S` and the file `s` contain `secret`.
    fn load_with_reference(
        &self,
        text: &str,
        secret: Option<&[u8]>,
    ) -> Result<(Config, Layer), ConfigErrors> {
        let mut document = full_config();
        set_at_path(&mut document, &self.path, (self.wrap_value)(text.into()));
        load_with_secret(&document.to_string(), secret)
    }

    fn is_sent_to_clients(&self) -> bool {
        let mut steps = self.path.split('.');
        steps.any(|step| ["response_headers", "respond", "denied"].contains(&step))
    }
}

const SECRET_REFERENCES: [&str; 3] = ["${S}", "${env:S}", "${file:s}"];

#[test]
fn every_secret_can_come_from_a_variable_or_a_file_and_stays_hidden() {
    let secret_settings = secret_settings().into_iter();
    for place in secret_settings.filter(|place| place.is_allowed_in_file && !place.is_sent_to_clients()) {
        let (text, secret) = place.sample_values_with_secrets().remove(0);
        let (literal, _) = place.load_with_value(text.trim_end()).unwrap();
        for reference in SECRET_REFERENCES {
            let source = format!("`{}: {reference}`", place.path);
            let loaded = place.load_with_reference(reference, Some(format!("{text}\n").as_bytes()));
            let (config, layer) = loaded.unwrap_or_else(|errors| panic!("{source}: {errors}"));
            assert_eq!(
                config.to_unredacted_json(),
                literal.to_unredacted_json(),
                "{source}"
            );
            assert_eq!(config.consumers, literal.consumers, "{source}");
            let warnings = config.warnings(&layer);
            let shown = format!("{} {config:?} {layer:?} {warnings:?}", config.to_json());
            assert_hidden(&secret, &shown, &source);
        }
    }
}

#[test]
fn a_missing_empty_or_unreadable_secret_is_an_error_at_its_setting() {
    let secret_settings = secret_settings().into_iter();
    for place in secret_settings.filter(|place| place.is_allowed_in_file && !place.is_sent_to_clients()) {
        let key = place.path.rsplit('.').next().unwrap();
        // In forwarded headers and query parameters, an unset `${S}` can be literal text, so use `${env:S}` there.
        let is_forwarded = place.path.contains("request_headers") || place.path.contains("request_query");
        for reference in [if is_forwarded { "${env:S}" } else { "${S}" }, "${file:s}"] {
            for (secret, expected) in [
                (None, "not "),
                (Some(&b" \n"[..]), "is empty"),
                (Some(b"\xff"), "UTF-8"),
            ] {
                let errors = place.load_with_reference(reference, secret).err();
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
        env_lookup: &|_| None,
        file_reader: &|_, _| Err(std::io::ErrorKind::NotFound.into()),
    };
    let secret_settings = secret_settings().into_iter();
    for place in secret_settings.filter(|place| place.is_allowed_in_file && !place.is_sent_to_clients()) {
        let mut document = full_config();
        set_at_path(&mut document, &place.path, (place.wrap_value)("${env:S}".into()));
        let mut layer = Layer::from_yaml("test", &document.to_string()).unwrap();
        layer.expand_secrets(&["test"], sources, |_| true);
        assert!(layer.warnings[0].problem.contains("`S` is not set"));
        Config::resolve(layer, &HostInfo::default()).unwrap_or_else(|errors| panic!("{errors}"));
    }
}

#[test]
fn a_referenced_value_of_the_wrong_form_is_never_shown() {
    for place in secret_settings()
        .into_iter()
        .filter(|place| place.is_allowed_in_file)
    {
        for value in [SECRET.to_owned(), format!("/{SECRET}"), format!("a\n{SECRET} é")] {
            let shown = match place.load_with_reference("${S}", Some(value.as_bytes())) {
                Ok((config, layer)) if place.is_sent_to_clients() => {
                    format!("{} {:?}", config.to_unredacted_json(), config.warnings(&layer))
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
    for place in secret_settings() {
        let others = ["", "(", "[", "é", " ", "sha256:", "Bearer "].map(str::to_owned);
        let beginnings = match place.format.redaction {
            Redaction::AfterPrefix(_) => place.misspelled_prefixes(),
            _ => others.to_vec(),
        };
        for beginning in beginnings {
            for end in ["", "\n", ")", &"x".repeat(5000)] {
                let text = format!("{beginning}{SECRET}{end}");
                if let Err(errors) = place.load_with_value(&text) {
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
        let mut document = full_config();
        set_at_path(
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
    let mut document = full_config();
    let route = |name: &str| json!({ "name": name, "upstream": "app", "headers": { "x-key": SECRET } });
    document["routes"] = json!([route("a"), route("b")]);
    let errors = Config::from_yaml("test", &document.to_string())
        .unwrap_err()
        .to_string();
    assert_hidden(SECRET, &errors, "the error");
    assert!(errors.contains("same match as route `a`"), "{errors}");
}
