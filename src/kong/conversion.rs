//! The entry points, which convert files or a tree and validate the result.

use weir_auth::CredentialHash;
use weir_config::document::Item;
use weir_config::{Config, ConfigError, ConfigErrors, Layer, Node, Surroundings};

use crate::converter::Converter;
use crate::input::{self, Notes, Source, Substitutions, Variables};
use crate::model::Model;
use crate::plugins::Policies;
use crate::summary::{Outline, Summary};

/// What came of a file.
#[derive(Clone, Debug)]
pub struct Conversion {
    /// The configuration as a file, with comments.
    pub yaml: String,
    /// The same without a file. Errors in it name the place in Kong's.
    pub layer: Layer,
    /// What has no equivalent, and what happens instead, in the order of the file.
    pub findings: Vec<ConfigError>,
    /// What became of the routes.
    pub summary: Summary,
}

/// What came of a tree.
#[derive(Clone, Debug)]
pub struct Converted {
    /// The configuration.
    pub document: Item,
    /// What has no equivalent, and what happens instead.
    pub findings: Vec<ConfigError>,
}

/// Converts `text`. `name` is what errors and findings call the file.
///
/// # Errors
/// When the text is too large, no YAML or no configuration of Kong's, when it contradicts itself, or when Weir refuses
/// what it comes to.
pub fn convert(name: &str, text: &str, policies: Policies) -> Result<Conversion, ConfigErrors> {
    let source = Source {
        name: name.to_owned(),
        text: text.to_owned(),
    };
    convert_all(&[source], policies, &|_| None)
}

/// Converts files that are one configuration together, with `variables` of the environment filled in where they have `$NAME`
/// and the like.
///
/// # Errors
/// As [`convert`].
pub fn convert_all(
    sources: &[Source],
    policies: Policies,
    variables: Variables<'_>,
) -> Result<Conversion, ConfigErrors> {
    let mut root = input::merged(sources)?;
    input::fill(&mut root, variables);
    conversion(sources, &root, policies, Substitutions::default(), variables)
}

/// Converts files to the text of a configuration file, in which the variables of secret settings remain references and need not
/// be set. The layer of the result has stand-ins for unset ones, so it must not serve requests.
///
/// # Errors
/// As [`convert`], and if the value of a vault reference would be written.
pub fn export(sources: &[Source], variables: Variables<'_>) -> Result<Conversion, ConfigErrors> {
    let mut root = input::merged(sources)?;
    // Valid as a key, a header value and base64, and unique.
    let stand_in = |name: &str| {
        CredentialHash::of_key(name.as_bytes())
            .to_string()
            .replace("sha256:", "")
    };
    // A trial conversion finds the variables that need no value.
    let mut trial = root.clone();
    let all = |name: &str| variables(name).or_else(|| Some(stand_in(name)));
    let notes = Notes::with(input::fill(&mut trial, &all));
    translate("", &trial, Policies::Followed, &notes);
    let optional = notes.substitutions.only_referenced();

    let needed = |name: &str| variables(name).or_else(|| optional.contains(name).then(|| stand_in(name)));
    let substitutions = input::fill(&mut root, &needed);
    conversion(sources, &root, Policies::Followed, substitutions, variables)
}

fn conversion(
    sources: &[Source],
    root: &Node,
    policies: Policies,
    substitutions: Substitutions,
    variables: Variables<'_>,
) -> Result<Conversion, ConfigErrors> {
    let name = sources.first().map_or("", |source| source.name.as_str());
    let (converted, summary) = converted(name, root, policies, Notes::with(substitutions), variables)?;
    Ok(Conversion {
        yaml: converted.document.to_configuration_file(),
        layer: converted.document.into_layer(),
        findings: converted.findings,
        summary,
    })
}

/// Converts a configuration of Kong's that is no file, but a tree whose values know what they come from.
///
/// # Errors
/// As [`convert`].
pub fn convert_tree(tree: &Item, policies: Policies) -> Result<Converted, ConfigErrors> {
    let mut root = tree.clone().into_node();
    input::forbid_vaults(&mut root);
    converted("", &root, policies, Notes::default(), &|_| None).map(|(converted, _)| converted)
}

fn translate(name: &str, root: &Node, policies: Policies, notes: &Notes) -> (Item, Vec<Outline>) {
    let model = Model::read(root, notes);
    let converter = Converter::new(&model, notes);
    let document = converter.document(name, &root.origin, policies);
    (document, converter.outlines())
}

fn converted(
    name: &str,
    root: &Node,
    policies: Policies,
    notes: Notes,
    variables: Variables<'_>,
) -> Result<(Converted, Summary), ConfigErrors> {
    let (document, outlines) = translate(name, root, policies, &notes);
    let about_variables = notes
        .substitutions
        .conclude(variables, |at, problem, remedy| notes.wrong(at, problem, remedy));
    let (mut findings, concern) = notes.conclude()?;
    let concerning = findings.iter().zip(concern).filter(|(_, concerns)| *concerns);
    let summary = Summary::new(
        &outlines,
        &concerning.map(|(finding, _)| finding).collect::<Vec<_>>(),
    );
    findings.extend(about_variables);
    let anywhere = Surroundings {
        host_name: Some("kong".to_owned()),
        ..Surroundings::default()
    };
    Config::resolve(document.clone().into_layer(), &anywhere)?;
    Ok((Converted { document, findings }, summary))
}
