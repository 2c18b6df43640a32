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
        let expected = Ok(FieldValue { values: vec![value.to_ascii_lowercase()], occurrences: 1, ..FieldValue::default() });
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
        (JSON, r#"{"u":{"user_id":1},"u":{"user_id":2}}"#, Ok(Some("1 2"))),
        (
            FORM,
            "u.user_id=&u.user_id=1&u.user_id=2&u.user_id=3&u.user_id=4",
            Ok(Some("1 2 3 4")),
        ),
        (
            FORM,
            "u.user_id=0&u.user_id=1&u.user_id=2&u.user_id=3&u.user_id=4",
            Err(Conflict),
        ),
        (FORM, &"u.user_id=1&".repeat(OCCURRENCES_MAX), Ok(Some("1"))),
        (FORM, &"u.user_id=1&".repeat(OCCURRENCES_MAX + 1), Err(Conflict)),
        (
            FORM,
            "u[user_id]x=1&[u]x[user_id]=2&[u][x[user_id]y=3",
            Ok(Some("1 2 3")),
        ),
        (FORM, "u[user_id_2]=1&u[x][user_id]=2&u.user_idx=3", Ok(None)),
        (FORM, "u[user_id]x[0]=7", Err(Type)),
        (FORM, "a&[[[[u][user_id][0]=7", Err(Type)),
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
        let found = read("u.user_id", content_type, body.as_bytes())
            .map(|it| (!it.values.is_empty()).then(|| it.values.join(" ")));
        assert_eq!(found, expected.map(|it| it.map(String::from)), "{body}");
    }
}

#[test]
fn an_account_has_one_key_under_the_spellings_that_databases_equate() {
    let account = |name: &str| Folding::Account.fold(name).unwrap();
    for name in [
        "ánñ",
        "A\u{301}NN",
        "a\u{200b}\u{ad}n\u{fe0f}n",
        "a\u{1}nn",
        "a\u{345}nn",
        "a\u{903}n\u{640}n",
        "a\u{fe70}n\u{fe73}n",
        "\u{363}nn",
        "ａnn\u{3099}",
    ] {
        assert_eq!(account(name), "ann", "{name:?}");
        assert_ne!(normalize(name), "ann", "{name:?}");
    }
    assert_eq!(account("Łøß"), "loss");
    for [one, other] in [
        ["कमल", "कमाल"],
        ["हस", "हंस"],
        ["ปา", "ป่า"],
        ["かき", "かぎ"],
        ["мои", "мой"],
        ["김", "기"],
        ["😀", "😁"],
        ["a.b", "ab"],
    ] {
        assert_ne!(account(one), account(other));
    }
}

#[test]
fn only_values_of_the_length_of_a_name_are_normalized() {
    assert_eq!(normalize(&"É".repeat(256)), "é".repeat(256));
    for long in ["É".repeat(257), "\u{fdfa}".repeat(29)] {
        assert_eq!(normalize(&format!("A{long}")), format!("a{long}"));
        assert_eq!(Folding::Account.fold(&long), Err(FieldError::TooLong));
    }
    assert_eq!(
        Folding::Account
            .fold(&format!("{}ánn", "\u{3000}".repeat(999)))
            .unwrap(),
        "ann"
    );
}
