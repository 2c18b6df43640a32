//! The public functions that convert Kong files or an in-memory tree, and validate the result.

use weir_auth::CredentialHash;
use weir_config::document::Item;
use weir_config::{Config, ConfigError, ConfigErrors, HostInfo, Layer, Location, Node};

use crate::converter::Converter;
use crate::input::{self, Diagnostics, KongFile, Substitutions, VariableLookup};
use crate::model::Model;
use crate::plugins::SyncPolicyMapping;
use crate::summary::{ConversionSummary, RouteSummaryEntry};

/// The result of converting Kong files.
#[derive(Clone, Debug)]
pub struct Conversion {
    /// The Weir configuration as YAML text, with comments.
    pub yaml: String,
    /// The Weir configuration as a layer. Errors in it point to locations in the Kong file.
    pub layer: Layer,
    /// The Kong settings that have no equivalent in Weir, in file order. Each finding describes what Weir does instead.
    pub findings: Vec<ConfigError>,
    /// The summary of how the routes were converted.
    pub summary: ConversionSummary,
}

/// The result of converting an in-memory Kong configuration.
#[derive(Clone, Debug)]
pub struct TreeConversion {
    /// The Weir configuration.
    pub document: Item,
    /// The Kong settings that have no equivalent in Weir. Each finding describes what Weir does instead.
    pub findings: Vec<ConfigError>,
}

/// Converts the Kong configuration in `text`. `name` is the file name in errors and findings.
///
/// # Errors
/// The text is too large, is not YAML, is not a consistent Kong configuration, or converts to an invalid Weir configuration.
pub fn convert(name: &str, text: &str, policies: SyncPolicyMapping) -> Result<Conversion, ConfigErrors> {
    let source = KongFile {
        name: name.to_owned(),
        text: text.to_owned(),
    };
    convert_all(&[source], policies, &|_| None)
}

/// Converts several files as one configuration, and replaces placeholders such as `$NAME` with `variables`.
///
/// # Errors
/// As [`convert`].
pub fn convert_all(
    sources: &[KongFile],
    policies: SyncPolicyMapping,
    variables: VariableLookup<'_>,
) -> Result<Conversion, ConfigErrors> {
    let mut root = input::merge_files(sources)?;
    input::substitute(&mut root, variables);
    to_conversion(sources, &root, policies, Substitutions::default(), variables)
}

/// Converts Kong files to the text of a Weir configuration file. Environment variables in secret settings are written as
/// references, and need not be set. The `layer` of the result has dummy values for unset variables, so it must not be used to
/// serve requests.
///
/// # Errors
/// As [`convert`]. Also fails if the output would contain the value of a vault reference.
pub fn export(sources: &[KongFile], variables: VariableLookup<'_>) -> Result<Conversion, ConfigErrors> {
    let mut root = input::merge_files(sources)?;
    // The dummy value is unique to each variable, and is valid as an API key, as a header value and as base64.
    let hash_text = |name: &str| CredentialHash::of_key(name.as_bytes()).to_string();
    let dummy_value = |name: &str| hash_text(name).replace("sha256:", "");
    // A trial conversion finds the variables that need no value.
    let mut trial = root.clone();
    let all = |name: &str| variables(name).or_else(|| Some(dummy_value(name)));
    let notes = Diagnostics::new(input::substitute(&mut trial, &all));
    build_weir_document("", &trial, SyncPolicyMapping::Followed, &notes);
    let optional = notes.substitutions.optional_variables();

    let needed = |name: &str| variables(name).or_else(|| optional.contains(name).then(|| dummy_value(name)));
    let substitutions = input::substitute(&mut root, &needed);
    let policies = SyncPolicyMapping::Followed;
    to_conversion(sources, &root, policies, substitutions, variables)
}

fn to_conversion(
    sources: &[KongFile],
    root: &Node,
    policies: SyncPolicyMapping,
    substitutions: Substitutions,
    variables: VariableLookup<'_>,
) -> Result<Conversion, ConfigErrors> {
    let name = sources.first().map_or("", |source| source.name.as_str());
    let (result, summary) = convert_root(name, root, policies, Diagnostics::new(substitutions), variables)?;
    Ok(Conversion {
        yaml: result.document.to_configuration_file(),
        layer: result.document.into_layer(),
        findings: result.findings,
        summary,
    })
}

/// Converts an in-memory Kong configuration whose values carry their origins.
///
/// # Errors
/// As [`convert`].
pub fn convert_tree(tree: &Item, policies: SyncPolicyMapping) -> Result<TreeConversion, ConfigErrors> {
    let mut root = tree.clone().into_node();
    input::forbid_vault_refs(&mut root);
    convert_root("", &root, policies, Diagnostics::default(), &|_| None).map(|(result, _)| result)
}

fn build_weir_document(
    name: &str,
    root: &Node,
    policies: SyncPolicyMapping,
    notes: &Diagnostics,
) -> (Item, Vec<RouteSummaryEntry>) {
    let model = Model::read(root, notes);
    let converter = Converter::new(&model, notes);
    let document = converter.build_document(name, &root.origin, policies);
    (document, converter.route_outlines())
}

fn convert_root(
    name: &str,
    root: &Node,
    policies: SyncPolicyMapping,
    notes: Diagnostics,
    variables: VariableLookup<'_>,
) -> Result<(TreeConversion, ConversionSummary), ConfigErrors> {
    let (document, outlines) = build_weir_document(name, root, policies, &notes);
    let on_error = |at: &Location, problem: String, remedy: &str| notes.error(at, problem, remedy);
    let about_variables = notes.substitutions.collect_findings(variables, on_error);
    let (mut findings, affects_requests) = notes.into_findings()?;
    let flagged = findings.iter().zip(affects_requests);
    let relevant = flagged.filter(|(_, concerns)| *concerns);
    let relevant: Vec<_> = relevant.map(|(finding, _)| finding).collect();
    let summary = ConversionSummary::new(&outlines, &relevant);
    findings.extend(about_variables);
    let environment = HostInfo {
        host_name: Some("kong".to_owned()),
        ..HostInfo::default()
    };
    Config::resolve(document.clone().into_layer(), &environment)?;
    Ok((TreeConversion { document, findings }, summary))
}
