//! The body fields of one request. Each is read when a rule first needs it, so that requests which no such rule selects can
//! have any body.

use std::cell::{Cell, OnceCell};

use http::{HeaderMap, Request, StatusCode};
use weir_config::RuleDefinition;
use weir_core::Rule;

use super::{FieldError, FieldValue};
use crate::local_reply::Rejection;

/// The `read_body` of a route, and the fields that its rules use.
#[derive(Clone)]
pub(crate) struct BodySettings {
    pub(crate) bytes_max: u64,
    fields: Vec<String>,
}

impl BodySettings {
    pub(crate) fn new<'r>(bytes_max: u64, rules: impl Iterator<Item = &'r RuleDefinition>) -> Self {
        let mut fields: Vec<_> = rules.flat_map(RuleDefinition::body_fields).collect();
        fields.sort_unstable();
        fields.dedup();
        Self { bytes_max, fields }
    }

    /// Adds the settings of another reading of the path.
    pub(crate) fn combine(&mut self, other: &Self) {
        self.bytes_max = self.bytes_max.min(other.bytes_max);
        self.fields.extend_from_slice(&other.fields);
    }
}

/// The purpose for which a rule reads a field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FieldUse {
    /// To count or deny the request, which is rejected if the field is unreadable.
    Enforce,
    /// For a shadow rule, which treats an unreadable field as missing.
    Shadow,
    /// To exempt the request or to replace another limit, which requires a value that every upstream finds.
    Exempt,
}

impl FieldUse {
    pub(crate) fn of(rule: &Rule) -> Self {
        if rule.options.shadow {
            Self::Shadow
        } else {
            Self::Enforce
        }
    }
}

/// A request with its whole body.
pub(crate) struct BodyFields<'r> {
    headers: &'r HeaderMap,
    query: &'r str,
    body: &'r [u8],
    names: &'r [String],
    values: Vec<OnceCell<Result<FieldValue, FieldError>>>,
    /// The index of a field that an enforced rule could not read.
    failure: Cell<Option<(usize, FieldError)>>,
}

impl<'r> BodyFields<'r> {
    pub(crate) fn new<B>(settings: &'r BodySettings, request: &'r Request<B>, body: &'r [u8]) -> Self {
        Self {
            headers: request.headers(),
            query: request.uri().query().unwrap_or_default(),
            body,
            names: &settings.fields,
            values: settings.fields.iter().map(|_| OnceCell::new()).collect(),
            failure: Cell::new(None),
        }
    }

    /// Returns the value of `field`. Call [`BodyFields::check`] before admitting the request.
    #[inline(never)]
    pub(crate) fn get(&self, field: &str, purpose: FieldUse) -> Option<&str> {
        let index = self.names.iter().position(|name| name == field)?;
        match self.values[index].get_or_init(|| FieldValue::read(field, self.headers, self.query, self.body))
        {
            Ok(value) if value.is_uncertain && purpose == FieldUse::Exempt => None,
            Ok(value) => value.text.as_deref(),
            Err(error) => {
                if purpose == FieldUse::Enforce {
                    self.failure.set(Some((index, *error)));
                }
                None
            }
        }
    }

    /// Fails if an enforced rule needed a field that is unreadable.
    #[inline(never)]
    pub(crate) fn check(&self) -> Result<(), Rejection> {
        let Some((index, error)) = self.failure.get() else {
            return Ok(());
        };
        let status = match error {
            FieldError::Compressed | FieldError::MediaType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            FieldError::Syntax(_)
            | FieldError::Batch
            | FieldError::Conflict
            | FieldError::Type
            | FieldError::TooLong => StatusCode::BAD_REQUEST,
        };
        let message = format!("cannot read the request field `{}`: {error}", self.names[index]);
        Err(Rejection::InvalidBody(status, message.into()))
    }
}
