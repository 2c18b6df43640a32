//! The body fields of one request. Each is read when a rule first needs it, so that requests which no such rule selects can
//! have any body.

use std::cell::{Cell, OnceCell};

use http::{HeaderMap, Request, StatusCode};
use weir_config::RuleDefinition;

use super::{FieldError, FieldValue, Folding, readable_content_type};
use crate::local_reply::Rejection;

/// The maximum number of combinations of the values of all fields. The rules are evaluated for each.
const COMBINATIONS_MAX: usize = 16;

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
    /// To count or deny the request.
    Count {
        /// The index of the rule, which rejects the request if the field is unreadable. A shadow rule treats it as missing.
        enforcing_rule: Option<usize>,
        /// Whether the rule reports usage. Different values are then unreadable, because a request has only one payer.
        is_billed: bool,
    },
    /// To exempt the request or to replace another limit, which requires a value that every upstream finds.
    Exempt,
}

impl FieldUse {
    pub(crate) fn of(index: usize, rule: &RuleDefinition) -> Self {
        Self::Count {
            enforcing_rule: (!rule.options.shadow).then_some(index),
            is_billed: rule.reports_usage,
        }
    }
}

/// A request with its whole body.
pub(crate) struct BodyFields<'r> {
    headers: &'r HeaderMap,
    query: &'r str,
    body: &'r [u8],
    names: &'r [String],
    /// The fields in the order of `names`, each under both foldings.
    fields: Vec<[Field; 2]>,
    /// The index of a field that an enforced rule could not read, the index of that rule, and the reason.
    failure: Cell<Option<(usize, usize, FieldError)>>,
}

#[derive(Default)]
struct Field {
    found: OnceCell<Result<FieldValue, FieldError>>,
    /// The index of the value that rules see now.
    current: Cell<usize>,
}

impl Field {
    /// Returns the number of ways in which rules can see the field, as far as they have read it.
    fn variant_count(&self) -> usize {
        match self.found.get() {
            Some(Ok(found)) => found.values.len().max(1),
            _ => 1,
        }
    }

    /// Selects the next value. Returns false if that is the first one again.
    fn advance(&self) -> bool {
        self.current.update(|at| (at + 1) % self.variant_count());
        self.current.get() > 0
    }
}

impl<'r> BodyFields<'r> {
    pub(crate) fn new<B>(settings: &'r BodySettings, request: &'r Request<B>, body: &'r [u8]) -> Self {
        Self {
            headers: request.headers(),
            query: request.uri().query().unwrap_or_default(),
            body,
            names: &settings.fields,
            fields: settings.fields.iter().map(|_| Default::default()).collect(),
            failure: Cell::new(None),
        }
    }

    /// Returns the fields of a request with an unread body that is not empty, if its headers make all of them unreadable.
    pub(crate) fn if_unreadable<B>(settings: &'r BodySettings, request: &'r Request<B>) -> Option<Self> {
        readable_content_type(request.headers())
            .is_err()
            .then(|| Self::new(settings, request, b"unread"))
    }

    /// Returns the current value of the field `name`. Check [`BodyFields::failed_rule`] before admitting the request.
    #[inline(never)]
    pub(crate) fn get(&self, name: &str, folding: Folding, purpose: FieldUse) -> Option<&str> {
        let index = self.names.iter().position(|known| known == name)?;
        let field = &self.fields[index][folding as usize];
        let error = match (field.found.get_or_init(|| self.read(name, folding)), purpose) {
            (Ok(found), FieldUse::Exempt) if found.is_uncertain => return None,
            (Ok(found), FieldUse::Count { is_billed: true, .. }) if found.values.len() > 1 => {
                FieldError::Conflict
            }
            (Ok(found), _) => return found.values.get(field.current.get()).map(String::as_str),
            (Err(error), _) => *error,
        };
        if let FieldUse::Count {
            enforcing_rule: Some(rule),
            ..
        } = purpose
        {
            self.failure.set(Some((index, rule, error)));
        }
        None
    }

    fn read(&self, name: &str, folding: Folding) -> Result<FieldValue, FieldError> {
        let found = FieldValue::read(name, folding, self.headers, self.query, self.body)?;
        let others: usize = self.fields.iter().flatten().map(Field::variant_count).product();
        (others * found.values.len() <= COMBINATIONS_MAX)
            .then_some(found)
            .ok_or(FieldError::Conflict)
    }

    /// Calls `visit` once for each combination of the values of the fields that it reads.
    pub(crate) fn for_each_combination(&self, mut visit: impl FnMut()) {
        visit();
        while self.fields.iter().flatten().any(Field::advance) {
            visit();
        }
    }

    /// Returns the index of an enforced rule that needed a field which is unreadable.
    pub(crate) fn failed_rule(&self) -> Option<usize> {
        self.failure.get().map(|(_, rule, _)| rule)
    }

    /// Explains the failure of [`BodyFields::failed_rule`] to the client.
    pub(crate) fn rejection(&self) -> Option<Rejection> {
        let (index, _, error) = self.failure.get()?;
        let status = match error {
            FieldError::Compressed | FieldError::MediaType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            FieldError::Syntax(_)
            | FieldError::Batch
            | FieldError::Conflict
            | FieldError::Type
            | FieldError::TooLong => StatusCode::BAD_REQUEST,
        };
        let message = format!("cannot read the request field `{}`: {error}", self.names[index]);
        Some(Rejection::InvalidBody(status, message.into()))
    }
}
