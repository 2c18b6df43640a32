//! Reads a field from `application/x-www-form-urlencoded` text. `user.email` also names `user[email]`.

use weir_core::FormEncoded;

use super::{FieldError, FieldValue, is_similar_name};

/// Adds each occurrence of `field` to `found`.
pub(super) fn read(
    form: &[u8],
    field: &str,
    is_certain: bool,
    found: &mut FieldValue,
) -> Result<(), FieldError> {
    for pair in form.split(|byte| *byte == b'&') {
        read_pair(pair, field, is_certain, found)?;
        // Older parsers also split at semicolons.
        if pair.contains(&b';') {
            for part in pair.split(|byte| *byte == b';') {
                read_pair(part, field, false, found)?;
            }
        }
    }
    Ok(())
}

fn read_pair(pair: &[u8], field: &str, is_certain: bool, found: &mut FieldValue) -> Result<(), FieldError> {
    let mut halves = pair.splitn(2, |byte| *byte == b'=');
    let Some(name) = halves.next().filter(|name| !name.is_empty()) else {
        return Ok(());
    };
    let name = decode(name)?;
    let name = String::from_utf8_lossy(&name);
    let value = halves.next().unwrap_or_default();
    if is_similar_name(&name, field) {
        let value = String::from_utf8(decode(value)?).map_err(|_| FieldError::Type)?;
        return found.add(&value, is_certain && name == field);
    }
    // `email[0]` makes `email` a list, and the `variables` of GraphQL hold JSON.
    let mut containers = name.match_indices('[').take(field.split('.').count() + 1);
    if containers.any(|(end, _)| is_similar_name(&name[..end], field))
        || (!value.is_empty()
            && field
                .match_indices('.')
                .any(|(end, _)| is_similar_name(&name, &field[..end])))
    {
        return Err(FieldError::Type);
    }
    Ok(())
}

/// Rejects `%u0061`, which only some servers decode.
fn decode(encoded: &[u8]) -> Result<Vec<u8>, FieldError> {
    if encoded.windows(2).any(|pair| pair.eq_ignore_ascii_case(b"%u")) {
        return Err(FieldError::Type);
    }
    Ok(FormEncoded::new(encoded).bytes().collect())
}
