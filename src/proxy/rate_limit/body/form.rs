//! Reads a field from `application/x-www-form-urlencoded` text. `user.email` also names `user[email]`.

use std::borrow::Cow;

use weir_core::FormEncoded;

use super::name::{FieldName, is_separator};
use super::{FieldError, FieldValue};

/// The search for one field.
struct Search<'s> {
    field: &'s str,
    name: FieldName,
    /// The fields that contain it, the outermost first.
    parents: Vec<FieldName>,
    found: &'s mut FieldValue,
}

/// Adds each occurrence of `field` to `found`.
pub(super) fn read(
    form: &[u8],
    field: &str,
    is_certain: bool,
    found: &mut FieldValue,
) -> Result<(), FieldError> {
    if form.is_empty() {
        return Ok(());
    }
    let parents = field
        .match_indices('.')
        .map(|(end, _)| FieldName::new(&field[..end]));
    let mut search = Search {
        field,
        name: FieldName::new(field),
        parents: parents.collect(),
        found,
    };
    let bytes_min = search.parents.first().unwrap_or(&search.name).bytes_min().max(1);
    for pair in form
        .split(|byte| *byte == b'&')
        .filter(|pair| pair.len() >= bytes_min)
    {
        search.read_pair(pair, is_certain)?;
        // Older parsers also split at semicolons.
        if pair.contains(&b';') {
            for part in pair
                .split(|byte| *byte == b';')
                .filter(|part| part.len() >= bytes_min)
            {
                search.read_pair(part, false)?;
            }
        }
    }
    Ok(())
}

impl Search<'_> {
    fn read_pair(&mut self, pair: &[u8], is_certain: bool) -> Result<(), FieldError> {
        let mut halves = pair.splitn(2, |byte| *byte == b'=');
        let name = decode(halves.next().unwrap_or_default())?;
        let name = String::from_utf8_lossy(&name);
        let value = halves.next().unwrap_or_default();
        if self.is_field(&name)?
            || without_text_between_brackets(&name).map_or(Ok(false), |it| self.is_field(&it))?
        {
            let value = decode(value)?;
            let value = str::from_utf8(&value).map_err(|_| FieldError::Type)?;
            return self.found.add(value, is_certain && name == self.field);
        }
        // The `variables` of GraphQL hold JSON.
        if !value.is_empty() && self.parents.iter().any(|parent| parent.matches(&name)) {
            return Err(FieldError::Type);
        }
        Ok(())
    }

    /// Returns whether some framework stores the value of `name` in the field. PHP and Express ignore the `x` of `user[email]x`.
    ///
    /// # Errors
    /// It makes the field a list or an object, as `email[0]` does.
    fn is_field(&self, name: &str) -> Result<bool, FieldError> {
        let Some(rest) = self.name.strip_from(name) else {
            return Ok(false);
        };
        match rest.find(|c| !is_separator(c)) {
            None => Ok(true),
            Some(end) if !rest[..end].contains(['[', ']']) => Ok(false),
            Some(_) if rest.contains('[') => Err(FieldError::Type),
            Some(_) => Ok(true),
        }
    }
}

/// Returns `a[b][c]` for `a[b]x[c]`, as Express reads it, or `None` if `name` has no such text.
fn without_text_between_brackets(name: &str) -> Option<String> {
    let (first, rest) = name.split_once(']').filter(|(_, rest)| rest.contains(']'))?;
    let groups = rest
        .split_inclusive(']')
        .filter_map(|part| part.get(part.rfind('[')?..));
    let joined: String = [first, "]"]
        .into_iter()
        .chain(groups.filter(|group| group.ends_with(']')))
        .collect();
    (joined.len() < name.len()).then_some(joined)
}

/// Rejects `%u0061`, which only some servers decode.
fn decode(encoded: &[u8]) -> Result<Cow<'_, [u8]>, FieldError> {
    if memchr::memchr2(b'%', b'+', encoded).is_none() {
        return Ok(Cow::Borrowed(encoded));
    }
    if encoded.windows(2).any(|pair| matches!(pair, b"%u" | b"%U")) {
        return Err(FieldError::Type);
    }
    Ok(FormEncoded::new(encoded).bytes().collect())
}
