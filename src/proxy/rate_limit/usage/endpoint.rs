//! Classifies the endpoints of LLM APIs, and finds a model in their paths. Does no I/O.

use http::Method;
use weir_config::request::path::{EscapedSlashes, RequestPath};

/// How the calls of an endpoint are billed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Endpoint {
    /// The response reports its usage.
    Metered,
    /// Metered, but a stream reports usage only with `include_usage`, which the other endpoints reject.
    Completions,
    /// Metered. `background` describes the image.
    Images,
    /// The provider does not bill the call.
    Free,
    /// The response does not report what the provider bills, for this reason.
    Unmeterable(&'static str),
    /// Not in the table. A call is metered if it has a model or a prompt.
    #[default]
    Unknown,
}

/// The methods and the last path segments of each endpoint, from the SDKs of OpenAI, Anthropic, Google and AWS. `*` is any
/// segment, and the first match applies.
const ENDPOINTS: [(Method, &[&str], Endpoint); 9] = [
    (Method::POST, &["completions"], Endpoint::Completions),
    (
        Method::POST,
        &[
            "responses",
            "responses/compact",
            "embeddings",
            "v1/messages",
            "interactions",
        ],
        Endpoint::Metered,
    ),
    (
        Method::POST,
        &["images/generations", "images/edits"],
        Endpoint::Images,
    ),
    (
        Method::POST,
        &[
            "moderations",
            "messages/count_tokens",
            "publishers/anthropic/models/count-tokens:rawPredict",
            "responses/input_tokens",
            "responses/*/cancel",
            "interactions/*/cancel",
        ],
        Endpoint::Free,
    ),
    (
        Method::GET,
        &[
            "models",
            "models/*",
            "models/*/*",
            "foundation-models",
            "foundation-models/*",
            "inference-profiles",
            "inference-profiles/*",
            "responses/*",
            "responses/*/input_items",
            "interactions/*",
        ],
        Endpoint::Free,
    ),
    (Method::DELETE, &["responses/*", "interactions/*"], Endpoint::Free),
    (
        Method::POST,
        &[
            "batches",
            "fine_tuning/jobs",
            "fine_tuning/jobs/*/resume",
            "evals/*/runs",
            "threads/runs",
            "threads/*/runs",
            "runs/*/submit_tool_outputs",
            "agents/sessions",
            "agents/automations",
            "automations/*/invocations",
            "v1/sessions",
            "sessions/*/events",
            "v1/deployments",
            "v1/deployments/*/run",
            "v1/dreams",
            "videos",
            "videos/edits",
            "videos/extensions",
            "videos/*/remix",
        ],
        Endpoint::Unmeterable("its work continues after the response"),
    ),
    (
        Method::POST,
        &[
            "realtime/calls",
            "realtime/calls/*/accept",
            "realtime/sessions",
            "realtime/transcription_sessions",
            "client_secrets",
            "live/sessions",
            "live/sessions/*/accept",
            "live/sessions/*/fork",
            "chatkit/sessions",
        ],
        Endpoint::Unmeterable("it opens a session that bypasses the gateway"),
    ),
    (
        Method::POST,
        &[
            "audio/speech",
            "audio/translations",
            "images/variations",
            "containers",
            "vector_stores",
        ],
        Endpoint::Unmeterable("its response does not report token usage"),
    ),
];

/// The actions that count tokens for the model before them in the path: that of Bedrock, and those of Gemini and Vertex AI.
const FREE_ACTIONS: [&str; 3] = ["count-tokens", "countTokens", "computeTokens"];

/// The path segments of the endpoints that generate no tokens, at OpenAI, Alibaba Cloud, Jina and Pinecone.
const INPUT_ONLY_SEGMENTS: [&str; 5] = ["embeddings", "embed", "rerank", "reranking", "classify"];

/// A request path, decoded as the most lenient server would read it.
pub(crate) struct ApiPath {
    pub(crate) endpoint: Endpoint,
    /// The segments before those of the endpoint.
    pub(crate) prefix: String,
    /// Whether the path has `;` parameters. Some servers end the path there.
    pub(crate) has_parameters: bool,
    /// Whether all tokens of a call are input.
    pub(crate) is_input_only: bool,
    /// Whether the endpoint is in [`ENDPOINTS`].
    is_listed: bool,
}

impl ApiPath {
    pub(crate) fn new(method: &Method, sent: &str) -> Self {
        let parsed = RequestPath::try_new(sent, EscapedSlashes::Check).ok();
        let syntaxes = parsed.as_ref().map(RequestPath::syntaxes);
        let has_parameters = syntaxes.is_none_or(|all| all.iter().any(|it| it.removes_parameters()));
        let decoded = parsed.as_ref().map(|path| path.rate_limit_key(false));
        let path = decoded.as_deref().unwrap_or(sent).trim_end_matches('/');
        // A relay that decodes the path before it calls the provider ends it at an escaped `?` or `#`.
        let may_end_early = has_parameters || ["%3f", "%23"].iter().any(|it| after(sent, it).is_some());
        let mut rows = ENDPOINTS.into_iter().filter(|(listed, ..)| listed == method);
        let found = rows.find_map(|(_, patterns, endpoint)| {
            let prefix = patterns
                .iter()
                .find_map(|pattern| strip_segments(path, pattern))?;
            (endpoint != Endpoint::Free || !may_end_early).then_some((endpoint, prefix))
        });
        let is_free = method == Method::POST
            && !may_end_early
            && model_and_action(path).is_some_and(|(_, action)| FREE_ACTIONS.contains(&action));
        let unlisted = if is_free {
            Endpoint::Free
        } else {
            Endpoint::Unknown
        };
        let (endpoint, prefix) = found.unwrap_or((unlisted, path));
        let chat = strip_segments(prefix, "chat").filter(|_| endpoint == Endpoint::Completions);
        // Before a listed endpoint, a segment can be the name of a deployment.
        let mut segments = path
            .rsplit('/')
            .take(if found.is_some() { 1 } else { usize::MAX });
        Self {
            endpoint,
            is_input_only: !may_end_early && segments.any(|it| INPUT_ONLY_SEGMENTS.contains(&it)),
            // An Azure deployment can have the name `chat`.
            prefix: chat
                .filter(|rest| strip_segments(rest, "deployments").is_none())
                .unwrap_or(prefix)
                .to_owned(),
            has_parameters,
            is_listed: found.is_some(),
        }
    }

    /// Returns the model in a path of Azure OpenAI, Bedrock, Vertex AI or Gemini. These providers ignore one in the body.
    pub(crate) fn model(&self) -> Option<&str> {
        match after(&self.prefix, "/openai/deployments/") {
            deployment if self.is_listed => deployment,
            Some(rest) => rest.split('/').next(),
            None => model_and_action(&self.prefix).map(|(model, _)| model),
        }
    }
}

/// Splits the end of a path of Bedrock, `/model/MODEL/ACTION`, or of Vertex AI or Gemini, `/models/MODEL:ACTION`.
fn model_and_action(path: &str) -> Option<(&str, &str)> {
    let bedrock = after(path, "/model/").and_then(|rest| rest.rsplit_once('/'));
    let starts = ["invoke", "converse", "count-tokens"];
    let bedrock = bedrock.filter(|(_, action)| starts.iter().any(|start| action.starts_with(start)));
    bedrock.or_else(|| after(path, "/models/")?.rsplit_once(':'))
}

/// Returns the rest of `path` after the first `marker`, in any case.
fn after<'p>(path: &'p str, marker: &str) -> Option<&'p str> {
    Some(&path[path.to_ascii_lowercase().find(marker)? + marker.len()..])
}

/// Removes the segments of `pattern` from the end of `path`.
fn strip_segments<'p>(path: &'p str, pattern: &str) -> Option<&'p str> {
    pattern.rsplit('/').try_fold(path, |path, expected| {
        let (rest, segment) = path.rsplit_once('/')?;
        (expected == "*" || segment.eq_ignore_ascii_case(expected)).then_some(rest)
    })
}

#[cfg(test)]
mod tests {
    use super::Endpoint::*;
    use super::*;

    #[test]
    fn a_path_gives_its_endpoint_and_model_in_every_spelling() {
        for (path, endpoint, model) in [
            ("/v1/chat/%43ompletions;a/", Completions, None),
            ("/v1/agents/completions", Completions, None),
            ("/openai/v1/responses", Metered, None),
            ("/v1/moderations", Free, None),
            ("/v1beta/interactions", Metered, None),
            ("/v1beta/interactions/a/cancel", Free, None),
            ("/v1/chat/completions;/moderations", Unknown, None),
            ("/v1/chat/completions%3F/moderations", Unknown, None),
            ("/v1/chat/completions%23/models/a:countTokens", Unknown, Some("a")),
            ("/v1/moderations/../embeddings", Metered, None),
            ("/v1/xmoderations", Unknown, None),
            ("/v1/models", Unknown, None),
            (
                "/OpenAI//Deployments/%41-1/chat/completions",
                Completions,
                Some("A-1"),
            ),
            ("/openai/deployments/a/../b/images/edits", Images, Some("b")),
            ("/openai/deployments%2Fa%2Fb/embeddings", Metered, Some("a/b")),
            ("/openai/deployments/chat/completions", Completions, Some("chat")),
            (
                "/openai/deployments/chat/chat/completions",
                Completions,
                Some("chat"),
            ),
            ("/openai/deployments/a/new/call", Unknown, Some("a")),
            ("/model/a.b-v1%3A0/converse-stream", Unknown, Some("a.b-v1:0")),
            ("/v1/publishers/p/models/a@1:rawPredict", Unknown, Some("a@1")),
            (
                "/v1/publishers/anthropic/models/count-tokens:rawPredict",
                Free,
                None,
            ),
            (
                "/v1/publishers/p/models/count-tokens:rawPredict",
                Unknown,
                Some("count-tokens"),
            ),
            ("/model/a.b-v1%3A0/count-tokens", Free, Some("a.b-v1:0")),
            ("/model/arn:a%2Fb/count-tokens", Free, Some("arn:a/b")),
            ("/model/count-tokens/invoke", Unknown, Some("count-tokens")),
            ("/model/a/invoke;/count-tokens", Unknown, Some("a/invoke")),
            ("/v1beta/models/a:countTokens", Free, Some("a")),
            ("/v1/publishers/google/models/a:computeTokens", Free, Some("a")),
            (
                "/v1beta/models/a:countTokens:generateContent",
                Unknown,
                Some("a:countTokens"),
            ),
        ] {
            let found = ApiPath::new(&Method::POST, path);
            assert_eq!((found.endpoint, found.model()), (endpoint, model), "{path}");
        }
    }

    #[test]
    fn a_path_tells_that_a_call_generates_no_tokens() {
        for (path, expected) in [
            ("/v1/embeddings", true),
            ("/api/v1/services/rerank/text-rerank/text-rerank", true),
            ("/openai/deployments/embed/chat/completions", false),
            ("/v1/chat/completions;/embed", false),
            ("/v1/embed/../responses", false),
        ] {
            assert_eq!(
                ApiPath::new(&Method::POST, path).is_input_only,
                expected,
                "{path}"
            );
        }
    }
}
