//! Reads the answers of the API, and turns its problems into failures.

use api::problem::Code;
use reqwest::Response;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::change::no_answer;
use super::deadline::note_received;
use super::printable;
use super::transport::cause;
use crate::failure::{Failure, hints};

/// Largest answer. The most earnings that a super sends as JSON must fit.
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// Converts a successful answer to its type of the API.
pub fn decode<T: DeserializeOwned>(answer: &Value) -> Result<T, Failure> {
    T::deserialize(answer).map_err(|error| unreadable(&error))
}

/// Whether the node has refused the request as malformed.
pub fn is_bad_request(failure: &Failure) -> bool {
    failure.fact("status").and_then(Value::as_u64) == Some(400)
}

/// The request may have been a change, so the message must not suggest that it failed.
pub(crate) fn unreadable(error: &serde_json::Error) -> Failure {
    let message = format!("the request succeeded, but this release cannot read the answer: {error}");
    Failure::new(printable(&message), "use the same release as the node that you ask")
}

pub(super) async fn collect(mut response: Response) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| {
        no_answer(format!("the answer is incomplete: {}", cause(&error)), "retry; the node's log may show the cause")
    })? {
        if bytes.len() + chunk.len() > MAX_RESPONSE_BYTES {
            let message = format!("the answer is longer than {MAX_RESPONSE_BYTES} bytes");
            return Err(Failure::new(message, "ask for less; the command's --help lists its filters"));
        }
        note_received(chunk.len());
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

/// Replaces the hints of the API that are meant for authors of HTTP clients.
fn own_hint(problem: &Value) -> Option<String> {
    let is_unknown_field =
        problem.get("detail").and_then(Value::as_str).is_some_and(|detail| detail.contains("unknown field `"));

    match Code::parse(problem.get("code")?.as_str()?)? {
        code if code == Code::UnknownRoute || is_unknown_field => {
            Some("the node may run an older release that lacks this; upgrade it, or check the URL of its API".into())
        }
        Code::NoToken if problem.get("key_token").is_some() => Some(
            "a key reads about its own nodes: add a node's config with --config FILE, or put the output of \
             `pingward owner token KEY` into --token-file FILE; operators put their own token there"
                .into(),
        ),
        Code::NoToken if problem.get("named_tokens") == Some(&Value::Bool(false)) => Some(
            "give this node's config with --config FILE, or its data_dir/admin.token with --token-file FILE".into(),
        ),
        Code::NoToken => Some(
            "give an operator's token with --token-file FILE or in PINGWARD_TOKEN; an admin creates one with \
             `pingward operators add NAME --role auditor`"
                .into(),
        ),
        Code::WrongRole => {
            let url = printable(problem.get("super_url")?.as_str()?);
            Some(format!("ask a super: use --api {url}, or --config with this node's config file"))
        }
        Code::Forbidden => {
            let role = printable(problem.get("needs")?.as_str()?);
            Some(format!(
                "use a token with that role; an admin creates one: `pingward operators add NAME --role {role}`"
            ))
        }
        _ => None,
    }
}

/// The body of a successful answer, or the failure that an RFC 9457 problem describes.
pub(super) fn parse_response(status: u16, bytes: &[u8]) -> Result<Value, Failure> {
    let success = (200..300).contains(&status);
    let has_no_body = bytes.is_empty() && status != 200;
    let body: Result<Value, _> = if has_no_body { Ok(Value::Null) } else { serde_json::from_slice(bytes) };
    let text = |value: &Value, name: &str| value.get(name).and_then(Value::as_str).map(printable);

    match body {
        Ok(body) if success => Ok(body),
        Err(error) if success && error.is_eof() => Err(no_answer(
            "the answer is incomplete: its JSON ends early".to_owned(),
            "retry; the node's log may show the cause",
        )),
        Ok(Value::Null) | Err(_) if status == 401 => Err(Failure::new(
            "a proxy asks for its own password, or refuses the one in the URL",
            "give https://USER:PASSWORD@HOST in --api, or in PINGWARD_API to hide it from other users",
        )
        .with("cause", "proxy_password")),
        Ok(Value::Null) | Err(_) if matches!(status, 414 | 431) => Err(Failure::new(
            format!("the request is too long for the node or its proxy (status {status})"),
            "name fewer nodes or filters at once; 100 keys fit",
        )),
        Ok(body) => {
            let message = text(&body, "detail").or_else(|| text(&body, "title"));
            let mut more = body.as_object().cloned().map(Box::new);
            // A command may replace the hint, and the parts would then contradict it.
            if let Some(more) = &mut more {
                more.remove("hint_parts");
            }
            Err(Failure {
                hint: own_hint(&body).or_else(|| hints::of_problem(&body).as_deref().map(printable)),
                code: Some(text(&body, "code").unwrap_or_else(|| status.to_string())),
                more,
                ..Failure::plain(message.unwrap_or_else(|| format!("rejected with status {status}")))
            })
        }
        // Web servers answer a request without TLS on a TLS port with such a page.
        Err(_) if status == 400 && String::from_utf8_lossy(bytes).contains("HTTPS") => {
            Err(Failure::new("the server expects TLS on this port", "write https:// instead of http://"))
        }
        Err(_) => {
            let message = format!("the answer is not JSON (status {status})");
            let proxy_hint = "a proxy answered: check that the node behind it runs";
            Err(match status {
                // The node may have received the request before the proxy lost the connection.
                502 | 504 => no_answer(message, proxy_hint),
                503 => Failure::new(message, proxy_hint),
                _ => Failure::new(
                    message,
                    "check the address: the API is the node's `listen.rest`, or a proxy's URL with its path",
                ),
            })
        }
    }
}
