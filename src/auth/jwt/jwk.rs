//! Parses the key documents that issuers publish (RFC 7517), including common deviations from RFC 7518.

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use jsonwebtoken::DecodingKey;
use serde_json::Value;

use super::key::TokenKey;

/// Maximum number of keys per document; large providers publish about ten.
const JWKS_KEYS_MAX: usize = 100;

/// The minimum RSA modulus size. ring does not verify signatures of keys below 2,048 bits.
const MODULUS_BYTES_MIN: usize = 256;

const BASE64_LENIENT: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::URL_SAFE,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// A public signing key from an issuer's document.
#[derive(Debug)]
pub(crate) struct Jwk {
    pub(crate) id: Option<String>,
    /// The issuer that the key may sign for, an extension of Microsoft Entra ID.
    pub(crate) issuer: Option<String>,
    pub(crate) key: TokenKey,
}

/// Returns the usable keys of a JWKS, or of a map from key ID to PEM as Google publishes. Symmetric keys, encryption keys and
/// unsupported key types are skipped.
pub(crate) fn parse_jwks(document: &[u8]) -> Vec<Jwk> {
    let Ok(Value::Object(document)) = serde_json::from_slice(document) else {
        return Vec::new();
    };
    if let Some(Value::Array(keys)) = document.get("keys") {
        return keys.iter().take(JWKS_KEYS_MAX).filter_map(parse_jwk).collect();
    }
    let from_pem = |(id, pem): (&String, &Value)| {
        Some(Jwk {
            id: Some(id.clone()),
            issuer: None,
            key: TokenKey::of_pem(pem.as_str()?).ok()?,
        })
    };
    document.iter().take(JWKS_KEYS_MAX).filter_map(from_pem).collect()
}

pub(crate) fn parse_jwk(jwk: &Value) -> Option<Jwk> {
    let text = |name| jwk.get(name)?.as_str().filter(|text| !text.is_empty());
    if text("use").is_some_and(|usage| usage != "sig") {
        return None;
    }
    let key = match key_from_params(jwk) {
        Some(key) => TokenKey::new(key, ""),
        None => key_from_x5c(jwk)?,
    };
    Some(Jwk {
        id: text("kid").map(str::to_owned),
        issuer: text("issuer").map(str::to_owned),
        key: match text("alg") {
            Some(algorithm) => key.restricted_to(algorithm)?,
            None => key,
        },
    })
}

fn key_from_params(jwk: &Value) -> Option<DecodingKey> {
    let text = |name| jwk.get(name)?.as_str();
    let point = |width| {
        let (x, y) = (coordinate(text("x")?, width)?, coordinate(text("y")?, width)?);
        // Uncompressed form, SEC 1 §2.3.3.
        Some(DecodingKey::from_ec_der(&[vec![4], x, y].concat()))
    };
    match (text("kty")?, text("crv")) {
        ("RSA", _) => {
            let (modulus, exponent) = (decode_integer(text("n")?)?, decode_integer(text("e")?)?);
            (modulus.len() >= MODULUS_BYTES_MIN)
                .then(|| DecodingKey::from_rsa_raw_components(&modulus, &exponent))
        }
        ("EC", Some("P-256")) => point(32),
        ("EC", Some("P-384")) => point(48),
        ("OKP", Some("Ed25519")) => Some(DecodingKey::from_ed_der(&decode(text("x")?)?)),
        _ => None,
    }
}

/// The key of the first certificate in `x5c` (RFC 7517 §4.7).
fn key_from_x5c(jwk: &Value) -> Option<TokenKey> {
    let der = jwk.get("x5c")?.get(0)?.as_str()?;
    let pem = format!("-----BEGIN CERTIFICATE-----\n{der}\n-----END CERTIFICATE-----");
    TokenKey::of_pem(&pem).ok()
}

/// Decodes base64 in either alphabet, with or without padding.
fn decode(text: &str) -> Option<Vec<u8>> {
    let url_safe = text.replace('+', "-").replace('/', "_");
    BASE64_LENIENT.decode(url_safe).ok()
}

/// Decodes an integer and drops leading zeros, such as the sign byte of Java's `BigInteger`, which ring rejects.
fn decode_integer(text: &str) -> Option<Vec<u8>> {
    Some(decode(text)?.into_iter().skip_while(|byte| *byte == 0).collect())
}

/// Decodes a curve coordinate and pads it to `width` bytes, because encoders of big integers drop leading zeros.
fn coordinate(text: &str, width: usize) -> Option<Vec<u8>> {
    let digits = decode_integer(text)?;
    Some([vec![0; width.checked_sub(digits.len())?], digits].concat())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::token::Token;
    use super::*;
    use crate::credential_source::BASE64;

    fn load_test_fixtures() -> Value {
        serde_json::from_str(include_str!("tests/tokens.json")).unwrap()
    }

    fn jwks_verifies_fixture(document: &Value, fixture: &Value) -> bool {
        let token = Token::parse(fixture["token"].as_str().unwrap()).unwrap();
        let keys = parse_jwks(document.to_string().as_bytes());
        token.is_signed_by(keys.iter().map(|jwk| &jwk.key))
    }

    #[test]
    fn sign_bytes_padding_and_the_standard_alphabet_are_accepted() {
        for fixture in load_test_fixtures()["signed"].as_array().unwrap() {
            let mut jwk = fixture["jwk"].clone();
            let sign: &[u8] = if jwk["kty"] == "OKP" { &[] } else { &[0] };
            for name in ["n", "e", "x", "y"] {
                if let Some(bytes) = jwk[name].as_str().and_then(decode) {
                    jwk[name] = BASE64.encode([sign, &bytes].concat()).into();
                }
            }
            assert!(jwks_verifies_fixture(&json!({ "keys": [jwk] }), fixture), "{jwk}");
        }
        assert_eq!(coordinate("AQ", 3), Some(vec![0, 0, 1]));
        assert_eq!(coordinate("AQEB", 2), None);
    }

    #[test]
    fn certificates_and_maps_of_pem_keys_are_accepted() {
        let fixtures = load_test_fixtures();
        let first = &fixtures["signed"][0];
        assert!(jwks_verifies_fixture(
            &json!({ "k1": first["public_key"], "note": 1 }),
            first
        ));
        let certified = &fixtures["certified"];
        let jwk = json!({ "kty": "RSA", "x5c": [certified["certificate"]] });
        assert!(jwks_verifies_fixture(&json!({ "keys": [jwk] }), certified));
        assert!(!jwks_verifies_fixture(&json!({ "keys": [jwk] }), first));
    }

    #[test]
    fn keys_for_other_purposes_are_skipped() {
        let fixtures = load_test_fixtures();
        for (name, value) in [
            ("use", "enc"),
            ("alg", "RSA-OAEP"),
            ("alg", "HS256"),
            ("kty", "oct"),
            ("n", "AQAB"),
        ] {
            let mut jwk = fixtures["signed"][0]["jwk"].clone();
            jwk[name] = value.into();
            assert!(parse_jwk(&jwk).is_none(), "{name}: {value}");
        }
    }
}
