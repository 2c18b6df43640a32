//! Body fields in both directions: ordinary bodies are read, and no accepted body hides a value from the rules.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use serde_json::json;

use super::FieldError::{Batch, Conflict, MediaType, Syntax, Type};
use super::reference::{FORM, JSON, assert_matches_other_parsers, read};
use super::*;

/// Generates JSON with repeated, escaped and similar names.
fn documents() -> impl Strategy<Value = String> {
    let scalars = select(vec![
        r#""x""#,
        r#"" \u0058""#,
        r#""&a=y&""#,
        r#""\"a\":\\""#,
        r#""""#,
        "7",
        "7.0",
        "-0",
        "true",
        "null",
    ]);
    scalars.prop_map(String::from).prop_recursive(3, 24, 3, |value| {
        let member = (
            select(vec!["a", "A", r"\u0061", "u", "u", "u.a", "b", "_a"]),
            value.clone(),
        );
        let member = member.prop_map(|(name, value)| format!("\"{name}\" :{value}"));
        prop_oneof![
            6 => prop::collection::vec(member, 0..4).prop_map(|members| format!("{{{}}}", members.join(","))),
            1 => value.prop_map(|value| format!("[{value}]")),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn an_accepted_body_has_the_value_that_other_parsers_find(
        json in documents(),
        form in r"((a|%61|A|u\.a|u\[a\]|a\[\]|b)=?(x|%58|\+x|y|%|%FF)?(&|&|;)?){0,4}",
        damage in prop::collection::vec(any::<(Index, Index)>(), 3),
    ) {
        for mut body in [json.into_bytes(), form.into_bytes()] {
            assert_matches_other_parsers(&body);
            for (position, byte) in &damage {
                body.insert(position.index(body.len() + 1), *byte.get(b"\"\\{}[],:&;=% 0ue\0\xff"));
                assert_matches_other_parsers(&body);
            }
        }
    }

    #[test]
    fn the_output_of_other_encoders_is_accepted(value in "[!-~][ -~é日😀]{0,8}[!-~]", other in any::<String>(), nested in documents()) {
        let expected = Ok(FieldValue { text: Some(value.to_ascii_lowercase()), is_uncertain: false });
        let user = json!({"b": other, "email": value, "friends": [{"email": other}]});
        let json = format!(r#"{{"data": {nested}, "email": "&user.email=x", "user": {user:#}}}"#);
        prop_assert_eq!(&read("user.email", JSON, json.as_bytes()), &expected);
        let pairs = [("_email", &other), ("email", &value), ("friend[email]", &other), ("emails[0]", &nested)];
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        prop_assert_eq!(&read("email", FORM, form.as_bytes()), &expected);
    }
}

#[test]
fn the_spellings_of_other_frameworks_are_counted_or_rejected() {
    for (content_type, body, expected) in [
        (JSON, "\u{feff}{\"U\":{\"userId\":7e0}}", Ok(Some("7"))),
        (
            JSON,
            r#"{"u":{"uſer_id":18446744073709551615}}"#,
            Ok(Some("18446744073709551615")),
        ),
        (JSON, r#"{"u":{"user_id":" "}}"#, Ok(None)),
        (JSON, r#"{"u":{"user_id":1},"u":{"user_id":2}}"#, Err(Conflict)),
        (JSON, r#"{"u":{"user_id":[1]}}"#, Err(Type)),
        (JSON, r#"{"u":{"user_id":0x1}}"#, Err(Type)),
        (JSON, r#"{"u":{"user_id":"1\u00002"}}"#, Err(Type)),
        (JSON, r#"{"u":"{\"user_id\":1}"}"#, Err(Type)),
        (JSON, "[{}]", Err(Batch)),
        (JSON, "{}{}", Err(Syntax(2))),
        (FORM, "u%5Buser_id%5D=Ann", Ok(Some("ann"))),
        (FORM, "u.user_id=Ａe%CC%81", Ok(Some("aé"))),
        (
            FORM,
            &format!("u.user_id={}", "+".repeat(VALUE_BYTES_MAX)),
            Ok(None),
        ),
        (
            FORM,
            &format!("u.user_id=+{}", "+".repeat(VALUE_BYTES_MAX)),
            Err(FieldError::TooLong),
        ),
        (FORM, "x=1;u.user+id=7", Ok(Some("7"))),
        (FORM, "u[user_id][0]=7", Err(Type)),
        (FORM, "u.user_id=%u0037", Err(Type)),
        (FORM, "u=%7B%7D", Err(Type)),
        (FORM, "/**/{}", Err(Syntax(0))),
        (FORM, "\0{\0}", Err(Syntax(0))),
        ("", "u.user_id=7", Ok(Some("7"))),
        (
            "text/plain;charset=UTF-8",
            r#"{"u":{"user_id":7}}"#,
            Ok(Some("7")),
        ),
        ("application/json; charset=utf-7", "{}", Err(MediaType)),
        ("multipart/form-data; boundary=x", "{}", Err(MediaType)),
        ("application/xml", "<u/>", Err(MediaType)),
    ] {
        let found = read("u.user_id", content_type, body.as_bytes()).map(|it| it.text);
        assert_eq!(found, expected.map(|it| it.map(String::from)), "{body}");
    }
}
