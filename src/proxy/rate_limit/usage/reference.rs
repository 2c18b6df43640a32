//! The scanners' expected results, computed from trees of `serde_json`. The unit tests and the fuzz target share this file.

use serde_json::{Map, Value};

use super::{
    BodyPosition, Endpoint, LlmRequest, LlmRequestError, ModelRun, ObservedUsage, ShortText,
    UsageEventFilter, UsageField, UsageScanner,
};

type Object = Map<String, Value>;

const TEXT_KEYS: &str = "content text thinking reasoning reasoning_content refusal arguments partial_json";
const FINAL_EVENT_TYPES: &str =
    "interaction.completed message_stop response.completed response.incomplete response.failed";

/// Scans `body` in parts of `part_bytes`.
pub(crate) fn scan(body: &[u8], part_bytes: usize) -> ObservedUsage {
    let mut scanner = UsageScanner::default();
    body.chunks(part_bytes.max(1)).for_each(|part| scanner.feed(part));
    scanner.observed().clone()
}

/// Feeds `body` to the usage event filter in parts of `part_bytes` bytes, and returns the filter's output.
pub(crate) fn filter_events_in_parts(body: &[u8], part_bytes: usize) -> Vec<u8> {
    let (mut filter, mut scanner, mut passed) =
        (UsageEventFilter::default(), UsageScanner::default(), Vec::new());
    for part in body.chunks(part_bytes.max(1)) {
        passed.extend(filter.filter(&mut scanner, part, false));
    }
    passed.extend(filter.filter(&mut scanner, &[], true));
    assert_eq!(*scanner.observed(), scan(body, usize::MAX));
    passed
}

/// Asserts that the request scanner accepts the syntax of a valid `body`, finds the same values as `serde_json`, and changes
/// only `include_usage`.
pub(crate) fn assert_request_matches_serde(body: &[u8]) {
    let (call, Ok(Value::Object(tree))) = (LlmRequest::scan(body), serde_json::from_slice(body)) else {
        return;
    };
    let (mut tree, text) = (Value::Object(tree), String::from_utf8_lossy(body));
    let call = match call {
        Ok(call) if call.check_meterable(Endpoint::Metered).is_ok() => call,
        Err(LlmRequestError::Syntax(at)) => panic!("byte {at} of {text}"),
        _ => return,
    };
    assert_eq!(Value::from(call.model), tree["model"], "{text}");
    assert!(
        tree["background"].is_null() || tree["background"] == false,
        "{text}"
    );
    let has_fallbacks = !tree["models"].is_null() || !tree["fallbacks"].is_null();
    assert_eq!(call.model_fallback_field.is_some(), has_fallbacks, "{text}");
    let needs_edit = tree["stream"] == true && tree["stream_options"]["include_usage"] != true;
    assert_eq!(call.include_usage_edit.is_some(), needs_edit, "{text}");
    if let Some(edit) = call.include_usage_edit {
        let edited = [
            &body[..edit.range.start],
            edit.text.as_bytes(),
            &body[edit.range.end..],
        ]
        .concat();
        tree["stream_options"]["include_usage"] = true.into();
        assert_eq!(serde_json::from_slice(&edited).ok(), Some(tree), "{text}");
        assert_eq!(
            LlmRequest::scan(&edited).map(|call| call.include_usage_edit),
            Ok(None),
            "{text}"
        );
    }
}

/// Asserts that the scanner finds the same values as `serde_json`. Checks each of `documents` as a separate body, and then all
/// of them as one event stream.
pub(crate) fn assert_scanner_matches_serde(documents: &[Object], part_bytes: usize) {
    let mut streams = [
        ("\n", String::new()),
        ("\r\n", String::new()),
        ("\r", String::new()),
    ];
    let mut expected = ObservedUsage::default();
    for document in documents {
        let tree = Value::Object(document.clone());
        let mut alone = ObservedUsage::default();
        read_document_usage(document, &mut alone);
        alone.position = BodyPosition::End;
        for body in [format!("{tree}"), format!("\n {tree:#}\n")] {
            assert_eq!(scan(body.as_bytes(), part_bytes), alone, "{body}");
        }
        read_document_usage(document, &mut expected);
        for (newline, stream) in &mut streams {
            let lines = if *newline == "\n" {
                format!("{tree}")
            } else {
                format!("{tree:#}")
            };
            *stream += &format!(": {{\"model\": \"comment\"}}{newline}event: data:{newline}");
            stream.extend(lines.lines().map(|line| format!("data: {line}{newline}")));
            *stream += newline;
        }
    }
    for (_, stream) in streams {
        assert_eq!(scan(stream.as_bytes(), part_bytes), expected, "{stream}");
    }
}

fn read_document_usage(document: &Object, observed: &mut ObservedUsage) {
    let (mut text_bytes, mut has_usage) = (0, false);
    for (key, value) in document {
        match (key.as_str(), value) {
            ("message" | "response" | "interaction", Value::Object(inner)) => {
                for (inner_key, value) in inner {
                    has_usage |= read_member(inner_key, value, key == "message", observed);
                }
            }
            ("delta", Value::String(_)) => text_bytes += json_escape(value).len(),
            ("delta" | "choices" | "content" | "output" | "step" | "steps", _) => {
                text_bytes += count_text_bytes(value);
                observed.has_finish_reason |= has_finish_reason(value);
            }
            ("data" | "results", _) => observed.is_input_only |= has_input_only_result(value),
            ("embedding" | "embeddings", _) => observed.is_input_only = true,
            ("svg_usage", Value::Object(_)) => observed.model_runs.push(read_model_run(value, true)),
            ("error", _) => observed.has_error |= value.is_object() || is_text(value),
            ("content_block", _) => read_model(&value["to"]["model"], &mut observed.model),
            _ => has_usage |= read_member(key, value, false, observed),
        }
    }
    observed.text_bytes += text_bytes as u64;
    observed.is_provisional |= text_bytes > 0 && !has_usage;
    let kinds = ["type", "event_type"].map(|key| document.get(key).and_then(Value::as_str));
    observed.has_error |= kinds
        .iter()
        .any(|kind| matches!(kind, Some("error" | "response.failed")));
    observed.position = match FINAL_EVENT_TYPES
        .split(' ')
        .any(|last| kinds.contains(&Some(last)))
    {
        true => BodyPosition::End,
        false => BodyPosition::BetweenDocuments,
    };
}

/// Returns whether the member is a usage object.
fn read_member(key: &str, value: &Value, is_in_message: bool, observed: &mut ObservedUsage) -> bool {
    if key == "model" {
        read_model(value, &mut observed.model);
    }
    let ("usage", Value::Object(usage)) = (key, value) else {
        return false;
    };
    observed.is_provisional = is_in_message;
    let mut set = |field: UsageField, value: &Value| {
        let known = &mut observed.token_counts[field as usize];
        if parse_token_count(value).is_some_and(|count| count > 0 || known.is_none()) {
            *known = parse_token_count(value);
        }
    };
    for (key, value) in usage {
        match key.as_str() {
            "prompt_tokens" | "total_input_tokens" => set(UsageField::Prompt, value),
            "total_cached_tokens" => set(UsageField::CacheReadIncludedInInput, value),
            "total_thought_tokens" => set(UsageField::Thought, value),
            "total_tool_use_tokens" => set(UsageField::ToolUse, value),
            "total_tokens" => set(UsageField::Total, value),
            "input_tokens" => set(UsageField::Input, value),
            "completion_tokens" | "output_tokens" | "total_output_tokens" => set(UsageField::Output, value),
            "cache_read_input_tokens" => set(UsageField::CacheRead, value),
            "cache_creation_input_tokens" => set(UsageField::CacheWrite, value),
            "prompt_tokens_details" | "input_tokens_details" => {
                set(UsageField::CacheReadIncludedInInput, &value["cached_tokens"]);
                set(
                    UsageField::CacheWriteIncludedInInput,
                    &value["cache_write_tokens"],
                );
            }
            _ => {}
        }
    }
    if let Some(Value::Array(iterations)) = usage.get("iterations") {
        let objects = iterations.iter().filter(|one| one.is_object());
        observed.model_runs = objects.map(|one| read_model_run(one, false)).collect();
    }
    true
}

fn read_model_run(run: &Value, is_additional: bool) -> ModelRun {
    let sum = |keys: &[&str]| {
        keys.iter()
            .filter_map(|key| parse_token_count(&run[*key]))
            .fold(0, u32::saturating_add)
    };
    let mut model = ShortText::default();
    read_model(&run["model"], &mut model);
    ModelRun {
        model,
        token_counts: [
            sum(&["input_tokens"]),
            sum(&["completion_tokens", "output_tokens"]),
            sum(&["cache_read_input_tokens"]),
            sum(&["cache_creation_input_tokens"]),
        ],
        is_additional,
    }
}

fn has_input_only_result(value: &Value) -> bool {
    match value {
        Value::Array(elements) => elements.iter().any(has_input_only_result),
        Value::Object(members) => members.iter().any(|(key, value)| {
            key == "embedding" || key == "relevance_score" || has_input_only_result(value)
        }),
        _ => false,
    }
}

fn is_text(value: &Value) -> bool {
    value.as_str().is_some_and(|text| !text.is_empty())
}

fn read_model(value: &Value, model: &mut ShortText) {
    if is_text(value) {
        *model = ShortText::default();
        model.push(json_escape(value).as_bytes());
    }
}

fn has_finish_reason(value: &Value) -> bool {
    match value {
        Value::Array(elements) => elements.iter().any(has_finish_reason),
        Value::Object(members) => is_text(&value["finish_reason"]) || members.values().any(has_finish_reason),
        _ => false,
    }
}

fn parse_token_count(value: &Value) -> Option<u32> {
    let number = value.as_f64().filter(|number| number.is_sign_positive())?;
    Some(number.ceil() as u32)
}

fn count_text_bytes(value: &Value) -> usize {
    let of_member = |(key, value): (&String, &Value)| match value {
        Value::String(_) if TEXT_KEYS.split(' ').any(|text| text == key) => json_escape(value).len(),
        _ => count_text_bytes(value),
    };
    match value {
        Value::Array(elements) => elements.iter().map(count_text_bytes).sum(),
        Value::Object(members) => members.iter().map(of_member).sum(),
        _ => 0,
    }
}

/// Returns the JSON of a string without its quotes.
fn json_escape(string: &Value) -> String {
    let json = string.to_string();
    json[1..json.len() - 1].to_owned()
}
