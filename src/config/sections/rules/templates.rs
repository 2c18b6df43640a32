//! The keys `headers`, `denied.template` and `denied.template_file`.

use http::HeaderName;
use serde_json::Value;
use weir_rules::HeaderStyle;

use super::selectors::loaded_file;
use crate::model::limits::RuleFiles;
use crate::model::rules::template::{ResponseTemplate, ResponseTemplates};
use crate::schema::section_reader::Section;
use crate::sections::routes::values::{parse_header_name, parse_header_value, parse_mutable_header_name};
use crate::sections::syntax::parse_rule_value;
use crate::text::scalars::{BadValue, fail};

/// The maximum number of header templates of a rule, all of which are rendered for each response.
const HEADERS_MAX: usize = 16;

/// Reads `headers`. Returns a standard style, or stores a mapping in `templates`.
pub(super) fn read_headers(rule: &mut Section<'_>, templates: &mut ResponseTemplates) -> Option<HeaderStyle> {
    if !rule.is_section("headers") {
        return rule.optional_value("headers", parse_rule_value);
    }
    let headers = read_header_map(rule.section("headers"), parse_name, |text| {
        parse_header_value(text).map(|_| ResponseTemplate::new(text))
    });
    if headers.len() > HEADERS_MAX {
        rule.reject(
            "headers",
            "too many headers",
            format!("the maximum is {HEADERS_MAX}"),
        );
    }
    templates.headers = Some(headers);
    None
}

fn parse_name(text: &str) -> Result<HeaderName, BadValue> {
    let name = parse_header_name(text)?;
    match name.as_str() {
        "retry-after" => fail("every denial has `Retry-After`", "remove it"),
        "content-encoding" | "content-type" | "date" => {
            fail(format!("`{name}` cannot describe a limit"), "remove it")
        }
        own if own.starts_with("ratelimit") || own.starts_with("x-ratelimit-") => Ok(name),
        _ => parse_mutable_header_name(text),
    }
}

/// Reads a mapping of header names to values, and sorts it by name.
pub(super) fn read_header_map<T>(
    mut section: Section<'_>,
    parse_name: fn(&str) -> Result<HeaderName, BadValue>,
    parse_value: fn(&str) -> Result<T, BadValue>,
) -> Vec<(HeaderName, T)> {
    let mut headers: Vec<(HeaderName, T)> = Vec::new();
    for key in section.keys() {
        let value = read_text(&mut section, key, parse_value);
        match parse_name(key) {
            Ok(name) if headers.iter().any(|(known, _)| *known == name) => {
                section.reject(key, "duplicate key", "remove one of them");
            }
            Ok(name) => headers.extend(value.map(|value| (name, value))),
            Err(BadValue { problem, remedy }) => section.reject(key, problem, remedy),
        }
    }
    section.finish();
    headers.sort_by(|(a, _), (b, _)| a.as_str().cmp(b.as_str()));
    headers
}

/// Reads a text that often starts with a brace, which YAML takes for a mapping.
fn read_text<'a, T>(
    section: &mut Section<'a>,
    key: &'a str,
    parse: fn(&str) -> Result<T, BadValue>,
) -> Option<T> {
    if section.is_section(key) {
        section.allow_key(key);
        section.reject(
            key,
            "expected a single value, found a mapping",
            "put the value in quotes",
        );
        return None;
    }
    section.optional_value(key, parse)
}

/// Reads the template in the section `denied` into `templates`.
pub(super) fn read_denial(denied: &mut Section<'_>, files: &RuleFiles, templates: &mut ResponseTemplates) {
    templates.denial = read_text(denied, "template", parse_body);
    let file = denied.optional_value("template_file", |path| {
        Ok((
            path.to_owned(),
            parse_body(&loaded_file(&files.templates, path)?)?,
        ))
    });
    if let Some((path, template)) = file {
        if templates.denial.replace(template).is_some() {
            denied.reject(
                "template_file",
                "cannot be combined with `template`",
                "remove one of them",
            );
        }
        templates.denial_file = Some(path);
    }
    if templates.denial.is_some() {
        denied.require(
            "content_type",
            "set the type of the template, such as `application/json`",
        );
    }
}

fn parse_body(text: &str) -> Result<ResponseTemplate, BadValue> {
    if text.is_empty() || text.len() > ResponseTemplate::BYTES_MAX {
        return fail("the template is empty or too long", "use at most 64 KiB of text");
    }
    Ok(ResponseTemplate::new(text))
}

/// Adds `templates` to the JSON form of their rule.
pub(super) fn add_json(templates: &ResponseTemplates, rule: &mut Value) {
    if let Some(headers) = &templates.headers {
        rule["headers"] = headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.source.as_str()))
            .collect();
    }
    if let Some(path) = &templates.denial_file {
        rule["denied"]["template_file"] = path.as_str().into();
    } else if let Some(template) = &templates.denial {
        rule["denied"]["template"] = template.source.as_str().into();
    }
}
