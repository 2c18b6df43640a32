//! Tests the usage scanner on the formats of real APIs, and compares it with `serde_json` on generated documents.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use serde_json::{Map, Value, json};
use weir_core::LlmTokens;

use super::reference::{
    assert_request_matches_serde, assert_scanner_matches_serde, filter_events_in_parts, scan,
};
use super::*;

fn format_sse_events(documents: &[&str]) -> String {
    documents.iter().map(|data| format!("data: {data}\n\n")).collect()
}

fn token_counts(tokens: LlmTokens) -> [u64; 4] {
    [tokens.input, tokens.cache_read, tokens.cache_write, tokens.output]
}

/// Scans `body`, and asserts that splitting it at any byte has no effect.
fn scan_usage(body: &str) -> ObservedUsage {
    let whole = scan(body.as_bytes(), usize::MAX);
    for at in 0..body.len() {
        let mut scanner = UsageScanner::default();
        scanner.feed(&body.as_bytes()[..at]);
        scanner.feed(&body.as_bytes()[at..]);
        assert_eq!(*scanner.observed(), whole, "split at {at}: {body}");
    }
    whole
}

const TEXT_EVENT: &str =
    r#"{"model":"m","choices":[{"delta":{"role":"assistant","content":"\"usage\":{}"}}],"usage":null}"#;
const CHAT_USAGE_EVENT: &str = r#"{"model":"m","choices":[],"usage":{"prompt_tokens":100,"completion_tokens":7,
    "prompt_tokens_details":{"cached_tokens":60,"cache_write_tokens":10}}}"#;
const MESSAGE_START_EVENT: &str = r#"{"type":"message_start","message":{"model":"m","usage":{"input_tokens":30,"cache_read_input_tokens":60,"cache_creation_input_tokens":10,"output_tokens":1}}}"#;

#[test]
fn each_api_reports_the_same_tokens_in_its_own_way() {
    let chat = CHAT_USAGE_EVENT.replace('\n', "");
    let responses = r#"{"type":"response.completed","response":{"model":"m","usage":{"input_tokens":100,"output_tokens":7,"input_tokens_details":{"cached_tokens":60,"cache_write_tokens":10}}}}"#;
    let delta = r#"{"type":"message_delta","usage":{"input_tokens":null,"output_tokens":7,"iterations":[{"input_tokens":1}]}}"#;
    let translated = r#"{"model":"m","usage":{"prompt_tokens":100.0,"completion_tokens":7,"prompt_tokens_details":{"cached_tokens":60},"cache_read_input_tokens":60,"cache_creation_input_tokens":10}}"#;
    for body in [
        CHAT_USAGE_EVENT.to_owned(),
        translated.to_owned(),
        format_sse_events(&[TEXT_EVENT, &chat, "[DONE]"]),
        format_sse_events(&[r#"{"type":"response.output_text.delta","delta":"a"}"#, responses]),
        format_sse_events(&[
            MESSAGE_START_EVENT,
            r#"{"delta":{"text":"a"}}"#,
            delta,
            r#"{"type":"message_stop"}"#,
        ]),
    ] {
        let observed = scan_usage(&body);
        assert_eq!(
            observed.reported_tokens(false).map(token_counts),
            Some([30, 60, 10, 7]),
            "{body}"
        );
        assert_eq!(observed.model(), "m");
    }
    let embeddings =
        scan_usage(r#"{"data":[{"embedding":[0.1,-2e-3]}],"model":"a\/\u00e9","usage":{"prompt_tokens":8}}"#);
    assert_eq!(
        embeddings.reported_tokens(true).map(token_counts),
        Some([8, 0, 0, 0])
    );
    assert_eq!(embeddings.model(), "a/é");
}

#[test]
fn an_interaction_counts_thoughts_as_output_and_the_prompts_of_tools_as_input() {
    let counts = r#""total_input_tokens":100,"total_cached_tokens":60,"total_tool_use_tokens":900,"total_output_tokens":7,"total_thought_tokens":80"#;
    for total in ["", r#","total_tokens":1087"#] {
        let interaction = format!(
            r#"{{"model":"m","steps":[{{"content":[{{"text":"a"}}]}}],"usage":{{{counts}{total}}}}}"#
        );
        let stream = format_sse_events(&[
            r#"{"interaction":{"model":"m","status":"in_progress"},"event_type":"interaction.created"}"#,
            r#"{"index":0,"delta":{"text":"a","type":"text"},"event_type":"step.delta"}"#,
            r#"{"index":0,"usage":{"total_input_tokens":100,"total_output_tokens":1},"event_type":"step.stop"}"#,
            &format!(r#"{{"interaction":{interaction},"event_type":"interaction.completed"}}"#),
        ]);
        for body in [interaction, stream] {
            let observed = scan_usage(&body);
            assert_eq!(
                observed.reported_tokens(false).map(token_counts),
                Some([940, 60, 0, 87]),
                "{body}"
            );
            assert_eq!(observed.model(), "m");
        }
    }
}

#[test]
fn tokens_count_wherever_a_server_reports_them() {
    let compacted = r#"{"usage":{"input_tokens":30,"output_tokens":7,"iterations":[
        {"type":"compaction","input_tokens":1000,"output_tokens":200,"cache_creation":{"input_tokens":5}},
        {"type":"message","input_tokens":30,"output_tokens":7}]}}"#;
    let zeros = r#"{"type":"message_delta","usage":{"input_tokens":0,"cache_read_input_tokens":0,"output_tokens":7}}"#;
    let usage = |counts: &str| format!(r#"{{"usage":{{{counts}}}}}"#);
    for (body, tokens) in [
        (compacted.to_owned(), [1_030, 0, 0, 207]),
        (
            format!("\u{feff}{}", format_sse_events(&[MESSAGE_START_EVENT, zeros])),
            [30, 60, 10, 7],
        ),
        (
            usage(r#""prompt_tokens":9,"completion_tokens":5,"input_tokens":0,"output_tokens":0"#),
            [9, 0, 0, 5],
        ),
        (
            usage(r#""prompt_tokens":0,"input_tokens":9,"output_tokens":5"#),
            [9, 0, 0, 5],
        ),
        (
            usage(r#""prompt_tokens":9,"completion_tokens":5,"total_tokens":114"#),
            [9, 0, 0, 105],
        ),
        (usage(r#""output_tokens":150,"total_tokens":150"#), [0, 0, 0, 150]),
        (
            r#"{"data":[{"embedding":[0.1]}],"usage":{"prompt_tokens":0,"total_tokens":150}}"#.to_owned(),
            [150, 0, 0, 0],
        ),
        (
            r#"{"data":[{"embedding":[0.1]}],"usage":{"total_tokens":150}}"#.to_owned(),
            [150, 0, 0, 0],
        ),
        (
            r#"{"usage":{"total_tokens":150},"results":[{"relevance_score":0.1}]}"#.to_owned(),
            [150, 0, 0, 0],
        ),
    ] {
        assert_eq!(
            scan_usage(&body).reported_tokens(true).map(token_counts),
            Some(tokens),
            "{body}"
        );
    }
}

#[test]
fn invalid_json_in_the_output_does_not_hide_the_usage() {
    let usage = r#""usage":{"prompt_tokens":5,"completion_tokens":6}"#;
    let deep = "[".repeat(300) + &"]".repeat(300);
    for body in [
        format!(r#"{{"choices":[{{"text":"\ud83d","logprob":-Infinity,"p":NaN}}],"x":{deep},{usage}}}"#),
        format_sse_events(&[r#"{"choices":[{"text":"unterminated"#, &format!("{{{usage}}}")]),
    ] {
        assert_eq!(
            scan_usage(&body).reported_tokens(true).map(token_counts),
            Some([5, 0, 0, 6])
        );
    }
}

#[test]
fn counts_that_may_not_cover_the_request_lead_to_an_estimate() {
    let early = r#"{"usage":{"prompt_tokens":5,"completion_tokens":0}}"#;
    for (body, estimate) in [
        (format_sse_events(&[TEXT_EVENT, "[DONE]"]), [100, 0, 0, 3]),
        (format_sse_events(&[early, TEXT_EVENT, "[DONE]"]), [5, 0, 0, 3]),
        (
            format_sse_events(&[MESSAGE_START_EVENT, r#"{"type":"error"}"#]),
            [30, 60, 10, 1],
        ),
        (r#"{"usage":{"prompt_tokens":5,"comp"#.to_owned(), [5, 0, 0, 0]),
        (
            r#"{"usage":{"prompt_tokens":0,"completion_tokens":0}}"#.to_owned(),
            [100, 0, 0, 0],
        ),
        (
            r#"{"usage":{"prompt_tokens":-1,"completion_tokens":9}}"#.to_owned(),
            [100, 0, 0, 9],
        ),
        (
            r#"{"content":[{"type":"text","text":"12345678"}]}"#.to_owned(),
            [100, 0, 0, 2],
        ),
        (
            r#"{"choices":[{"text":"12345678"}],"usage":{"prompt_tokens":5,"completion_tokens":null}}"#
                .to_owned(),
            [5, 0, 0, 2],
        ),
        (r#"{"usage":{"total_tokens":150}}"#.to_owned(), [100, 0, 0, 50]),
        (
            r#"{"usage":{"total_tokens":60,"output_tokens":9}}"#.to_owned(),
            [51, 0, 0, 9],
        ),
        (
            r#"{"data":[{"url":"a"}],"x":{"embedding":1},"usage":{"total_tokens":900}}"#.to_owned(),
            [100, 0, 0, 800],
        ),
        (
            r#"{"steps":[{"content":[{"type":"text","text":"12345678"}]}]}"#.to_owned(),
            [100, 0, 0, 2],
        ),
        ("<html>".to_owned(), [100, 0, 0, 0]),
    ] {
        let observed = scan_usage(&body);
        assert_eq!(observed.reported_tokens(true), None, "{body}");
        assert_eq!(token_counts(observed.estimated_tokens(100)), estimate, "{body}");
    }
    let cumulative = scan_usage(&format_sse_events(&[early]));
    assert!(cumulative.reported_tokens(false).is_none() && cumulative.reported_tokens(true).is_some());
}

fn random_object(rng: &mut StdRng, depth: usize) -> Map<String, Value> {
    // For each nesting depth, mostly keys that the scanner recognizes there, so that generated documents often contain deeply
    // nested usage fields.
    const SAMPLE_JSON_KEYS: [&str; 3] = [
        "model usage usage message response type delta choices content output x error content_block \
         interaction event_type steps data embeddings svg_usage",
        "usage model prompt_tokens input_tokens output_tokens completion_tokens cache_read_input_tokens \
         cache_creation_input_tokens prompt_tokens_details input_tokens_details text delta total_tokens iterations to finish_reason \
         total_input_tokens total_output_tokens total_cached_tokens total_thought_tokens total_tool_use_tokens embedding",
        "model cached_tokens cache_write_tokens input_tokens input_tokens_details content thinking arguments usage\"",
    ];
    let member = |rng: &mut StdRng| {
        if depth == 1 && rng.random_bool(0.1) {
            let iterations = [
                random_object(rng, 1).into(),
                random_value(rng, 3),
                random_object(rng, 2).into(),
            ];
            return ("iterations".to_owned(), Value::Array(iterations.into()));
        }
        if depth < 3 && rng.random_bool(0.2) {
            let key = ["usage", "input_tokens_details", "prompt_tokens_details"][depth];
            return (key.to_owned(), random_object(rng, depth + 1).into());
        }
        let level = if rng.random_bool(0.8) {
            depth.min(2)
        } else {
            rng.random_range(0..3)
        };
        let keys: Vec<_> = SAMPLE_JSON_KEYS[level].split(' ').collect();
        (
            keys.choose(rng).unwrap().to_string(),
            random_value(rng, depth + 1),
        )
    };
    (0..rng.random_range(0..6)).map(|_| member(rng)).collect()
}

fn random_value(rng: &mut StdRng, depth: usize) -> Value {
    const SAMPLE_STRINGS: [&str; 8] = [
        "",
        "m",
        "\\",
        "\"usage\":{\"input_tokens\":9}",
        "é\n\ndata: ]}",
        "message_stop",
        "DONE",
        "7",
    ];
    match rng.random_range(0..if depth < 5 { 10 } else { 5 }) {
        0 => [json!(null), json!(true), json!(-1), json!(1.5), json!(1e30)]
            .choose(rng)
            .unwrap()
            .clone(),
        1 | 2 => rng.random_range(0..100_000).into(),
        3 => (*SAMPLE_STRINGS.choose(rng).unwrap()).into(),
        4 => SAMPLE_STRINGS
            .choose(rng)
            .unwrap()
            .repeat(rng.random_range(0..30))
            .into(),
        5 => (0..rng.random_range(0..3))
            .map(|_| random_value(rng, depth + 1))
            .collect(),
        _ => random_object(rng, depth).into(),
    }
}

#[test]
fn the_scanner_agrees_with_serde_json_however_a_body_is_split() {
    let mut found = [false; 10];
    for seed in 0..600 {
        println!("seed {seed}");
        let rng = &mut StdRng::seed_from_u64(seed);
        let documents: Vec<_> = (0..rng.random_range(1..4))
            .map(|_| random_object(rng, 0))
            .collect();
        for part_bytes in [1, rng.random_range(2..200)] {
            assert_scanner_matches_serde(&documents, part_bytes);
        }
        for document in documents {
            let counts = scan(Value::Object(document).to_string().as_bytes(), usize::MAX).token_counts;
            (0..10).for_each(|field| found[field] |= counts[field].is_some());
        }
    }
    assert_eq!(found, [true; 10], "the documents cover every field");
}

#[test]
fn each_iteration_and_a_fallback_belong_to_their_own_models() {
    let parts = |body: &str| {
        let observed = scan_usage(body);
        let parts = observed
            .tokens_by_model(observed.reported_tokens(true).unwrap())
            .into_iter();
        parts
            .map(|(model, tokens)| (model, token_counts(tokens)))
            .collect::<Vec<_>>()
    };
    let advised = r#"{"model":"m","usage":{"input_tokens":30,"output_tokens":7,"iterations":[
        {"type":"message","input_tokens":10,"output_tokens":3,"model":null},
        {"type":"advisor_message","input_tokens":900,"cache_read_input_tokens":5,"model":"a","output_tokens":80},
        {"type":"compaction","input_tokens":100,"output_tokens":20},
        {"type":"message","input_tokens":20,"output_tokens":4}]}}"#;
    assert_eq!(
        parts(advised),
        [("a".into(), [900, 5, 0, 80]), ("m".into(), [130, 0, 0, 27])]
    );
    let svg = r#""svg_usage":{"model":"s","input_tokens":20,"output_tokens":500,"reasoning_tokens":90,"total_tokens":520}"#;
    let rendered =
        format!(r#"{{"model":"m",{svg},"usage":{{"input_tokens":30,"output_tokens":7,"total_tokens":37}}}}"#);
    assert_eq!(
        parts(&rendered),
        [("s".into(), [20, 0, 0, 500]), ("m".into(), [30, 0, 0, 7])]
    );
    assert_eq!(parts(&format!("{{{svg}}}")), [("s".into(), [20, 0, 0, 500])]);
    let fallback = r#"{"content_block":{"type":"fallback","from":{"model":"m"},"to":{"model":"f"}}}"#;
    let tool = r#"{"content_block":{"type":"tool_use","input":{"to":{"model":"free"}}}}"#;
    let stream = format_sse_events(&[
        MESSAGE_START_EVENT,
        fallback,
        tool,
        r#"{"usage":{"output_tokens":7}}"#,
    ]);
    assert_eq!(parts(&stream), [("f".into(), [30, 60, 10, 7])]);
}

#[test]
fn a_string_ends_at_its_first_unescaped_quote() {
    let rng = &mut StdRng::seed_from_u64(1);
    for _ in 0..3000 {
        let pieces = ["a", "abcdefgh", r#"\""#, r#"\""#, r"\\", r#"\\\""#];
        let content: String = (0..rng.random_range(0..60))
            .map(|_| *pieces.choose(rng).unwrap())
            .collect();
        let after = r#"\""#.repeat(rng.random_range(0..40));
        let json = format!("{content}\"{after}");
        let (first, second) = json.as_bytes().split_at(rng.random_range(0..=content.len()));
        let mut is_escaped = false;
        assert_eq!(string::split(first, &mut is_escaped), (first, None), "{json}");
        let expected = (&content.as_bytes()[first.len()..], Some(after.as_bytes()));
        assert_eq!(string::split(second, &mut is_escaped), expected, "{json}");
    }
}

#[test]
fn the_filter_removes_exactly_the_usage_event_however_a_stream_is_split() {
    let usage = CHAT_USAGE_EVENT.replace('\n', "");
    let long = format!(r#"{{"x":"{}","usage":{{}}}}"#, "x".repeat(20_000));
    let all = [
        (TEXT_EVENT, true),
        (r#"{"choices":[],"prompt_filter_results":[{}]}"#, true),
        (
            r#"{"usage":{"prompt_tokens":1},"choices":[{"delta":{},"finish_reason":"stop"}]}"#,
            true,
        ),
        (
            r#"{"usage":{"prompt_tokens":1},"error":{"message":"overloaded"}}"#,
            true,
        ),
        (&long, true),
        (&usage, false),
        (r#"{"choices":null,"usage":{"prompt_tokens":1}}"#, false),
    ];
    for seed in 0..100 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let newline = ["\n", "\r\n", "\r"].choose(rng).unwrap();
        let (mut stream, mut expected) = (String::new(), String::new());
        for _ in 0..rng.random_range(1..5) {
            let (data, is_kept) = all.choose(rng).unwrap();
            let event = format!("id: 1{newline}data: {data}{newline}{newline}");
            stream += &event;
            expected += if *is_kept { &event } else { "" };
        }
        let end = ["data: [DONE]\n\n", "data: [DONE]", "data: {\"cho", ": ping\n\n"]
            .choose(rng)
            .unwrap();
        let (stream, expected) = (stream + end, expected + end);
        for part_bytes in [1, rng.random_range(2..200), usize::MAX] {
            assert!(
                filter_events_in_parts(stream.as_bytes(), part_bytes) == expected.as_bytes(),
                "seed {seed}"
            );
        }
    }
    assert_eq!(
        filter_events_in_parts(CHAT_USAGE_EVENT.as_bytes(), 7),
        CHAT_USAGE_EVENT.as_bytes()
    );
}

#[test]
fn the_request_scanner_agrees_with_serde_json() {
    let mut edits = std::collections::BTreeSet::new();
    for seed in 0..1000 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let options = [
            json!(null),
            json!({}),
            json!({"include_usage": rng.random::<bool>()}),
            random_object(rng, 1).into(),
        ];
        let mut tree = json!({"messages": random_value(rng, 1), "model": "a/é", "x": {"model": "b", "background": true}});
        for (key, random_value) in [
            ("stream", json!(rng.random_bool(0.8))),
            ("stream_options", options.choose(rng).unwrap().clone()),
            ("background", json!(false)),
            ("models", random_value(rng, 4)),
            ("ключ\n", random_value(rng, 1)),
        ] {
            if rng.random_bool(0.7) {
                tree[key] = random_value;
            }
        }
        for body in [
            format!("{tree}"),
            format!(" {tree:#}\r\n").replace("a/é", r"a\/\u00e9"),
        ] {
            edits.extend(
                LlmRequest::scan(body.as_bytes())
                    .unwrap()
                    .include_usage_edit
                    .map(|edit| edit.text),
            );
            assert_request_matches_serde(body.as_bytes());
            let cut = &body.as_bytes()[..rng.random_range(0..body.trim_end().len())];
            assert!(LlmRequest::scan(cut).is_err(), "seed {seed}");
        }
    }
    assert_eq!(edits.len(), 5, "the requests cover every edit");
}

#[test]
fn a_request_that_cannot_be_metered_or_that_parsers_read_differently_is_rejected() {
    for (members, expected) in [
        (r#""model":"b""#, "`model` must appear at most once"),
        (r#""mod\u0065l":"b""#, "`model` must appear"),
        (r#""Model":"b""#, "`model` must appear"),
        (r#""model\u0000x":"b""#, "`model` must appear"),
        (r#""ſtream":true"#, "`stream` must appear"),
        ("\"bac\u{212a}ground\":true", "`background` must appear"),
        (r#""streamOptions":{}"#, "`stream_options` must appear"),
        (r#""stream":false,"stream":true"#, "`stream` must appear"),
        (
            r#""stream":true,"stream_options":{"include_usage":true,"include_usage":false}"#,
            "`include_usage` must appear",
        ),
        (
            r#""stream":true,"stream_options":{"include_usage":0}"#,
            "`include_usage` must be",
        ),
        (
            r#""stream":true,"stream_options":"{}""#,
            "`stream_options` must be an object",
        ),
        (r#""stream":"yes""#, "`stream` must be"),
        (r#""background":1"#, "`background` must be"),
        (r#""background":true"#, "`background: true` is not supported"),
        (r#""x":[/*"*/],"model":"b","y":[/*"*/]"#, "at byte 18"),
        (r#""x":['"'],"model":"b","y":['"']"#, "at byte 18"),
        (r#"model:"b""#, "at byte 13"),
        (r#""x":1}{"model":"b""#, "at byte 19"),
        ("", "at byte 13"),
    ] {
        let call = LlmRequest::scan(format!(r#"{{"model":"a",{members}}}"#).as_bytes());
        let error = call
            .and_then(|call| call.check_meterable(Endpoint::Unknown))
            .unwrap_err();
        assert!(error.to_string().contains(expected), "{members}: {error}");
    }
    let named = |length| format!(r#"{{"model":"{}"}}"#, "m".repeat(length));
    for body in [
        r#"{"model":["a"]}"#,
        r#"{"model":"a "}"#,
        r#"{"model":"a\u0000b"}"#,
        &named(0),
        &named(257),
    ] {
        assert!(
            matches!(
                LlmRequest::scan(body.as_bytes()),
                Err(LlmRequestError::WrongType("model", _))
            ),
            "{body}"
        );
    }
    LlmRequest::scan(named(256).as_bytes()).unwrap();
    assert_eq!(
        LlmRequest::scan(br#"{"input_file_id":"batch"}"#)
            .unwrap()
            .check_meterable(Endpoint::Unknown),
        Err(LlmRequestError::NoModel)
    );
    assert_eq!(LlmRequest::scan(br#"{"messages":[]}"#).unwrap().model, None);
    assert_eq!(LlmRequest::scan(b"{\0\"\0"), Err(LlmRequestError::Syntax(1)));
}
