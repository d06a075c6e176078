//! Every error of the API, in the format of RFC 9457, from one table.
//!
//! A problem says what happened (`title`, `detail`), in which request (`instance`), and how to fix it (`hint`). Its
//! `code` is stable across releases. The command line shows the same code.

use axum::Json;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use kernel::Rejection;
use kernel::base::format::format_duration;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;

use crate::action::Hint;

mod access;
mod codes;
mod convert;
mod owner;

pub use codes::{Code, Row};

/// The media type of a problem.
pub const CONTENT_TYPE: &str = "application/problem+json";

/// An error of one request.
#[derive(Clone, Debug, PartialEq)]
pub struct Problem {
    /// The error code, which selects the row of the table.
    pub code: Code,
    /// What happened in this request, and where.
    pub detail: String,
    /// How to fix it; `None` uses the hint of the table.
    pub hint: Option<Hint>,
    /// Extra fields for programs, such as a limit or the next free sequence.
    pub more: Map<String, Value>,
}

/// An error response, in the format of RFC 9457.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Problem)]
pub struct ProblemView {
    /// Reference to the explanation of the code.
    #[serde(rename = "type")]
    pub kind: String,
    /// What happened, in general.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// What happened in this request, and where.
    pub detail: String,
    /// `urn:uuid:` and the request's id, which is also in the header `x-request-id` and in the node's log.
    pub instance: Option<String>,
    /// The error code, stable across releases.
    pub code: String,
    /// How to fix it.
    pub hint: String,
    /// The hint with its actions; missing if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint_parts: Option<Hint>,
    /// Extra fields for programs; the code determines which ones.
    #[serde(flatten)]
    #[schema(value_type = Object)]
    pub more: Map<String, Value>,
}

impl Problem {
    /// Creates a problem with its own description of what happened.
    pub fn new(code: Code, detail: impl Into<String>) -> Self {
        Self { code, detail: detail.into(), hint: None, more: Map::new() }
    }

    /// Creates a problem whose detail is the cause from the table.
    pub fn of(code: Code) -> Self {
        Self::new(code, code.row().cause)
    }

    /// Converts the rejection of a signed payload. If the payload's expiry is invalid, the detail includes by how much.
    pub fn of_signed(reject: Rejection, expires_ms: u64) -> Self {
        let deviation = if let Rejection::Expired { now_ms } = &reject {
            format!("it expired {} ago", format_duration(now_ms.saturating_sub(expires_ms)))
        } else if let Rejection::ExpiresTooLate { latest_ms } = &reject {
            format!("it expires {} too late", format_duration(expires_ms.saturating_sub(*latest_ms)))
        } else {
            return reject.into();
        };

        let problem = Self::from(reject);
        Self { detail: format!("{deviation}: {}", problem.detail), ..problem }
    }

    /// Creates the error for a change that is based on an outdated read. `etag` is the current tag of `resource`.
    pub fn changed(etag: String, resource: &str) -> Self {
        Self::new(Code::Changed, format!("{resource} changed since you read it: nothing was done")).with("etag", etag)
    }

    /// Replaces the table's hint with a more exact one.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<Hint>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Adds an extra field for programs.
    #[must_use]
    pub fn with(mut self, key: &str, value: impl Into<Value>) -> Self {
        self.more.insert(key.to_string(), value.into());
        self
    }

    /// The problem's own hint, or else that of the table.
    pub fn effective_hint(&self) -> Hint {
        self.hint.clone().unwrap_or_else(|| self.code.hint())
    }

    /// The detail and the hint in one line.
    pub fn summary(&self) -> String {
        let ProblemView { detail, hint, .. } = self.view(None);
        if hint.is_empty() { detail } else { format!("{detail}; {hint}") }
    }

    /// The problem as JSON, with commands in its hint. `instance` is the request's id.
    pub fn view(&self, instance: Option<&str>) -> ProblemView {
        let row = self.code.row();
        let hint = self.effective_hint();
        ProblemView {
            kind: format!("/v1/problems#{}", row.code),
            title: row.title.into(),
            status: row.status,
            detail: self.detail.clone(),
            instance: instance.map(|id| format!("urn:uuid:{id}")),
            code: row.code.into(),
            hint: hint.to_string(),
            hint_parts: hint.if_actionable(),
            more: self.more.clone(),
        }
    }

    /// The HTTP status of the problem's code.
    pub fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.code.row().status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }

    /// The HTTP response. `instance` is the request's id, if known.
    pub fn response(self, instance: Option<&str>) -> Response {
        let status = self.status();
        self.response_with(status, instance)
    }

    /// Like [`Self::response`], with any status.
    pub fn response_with(self, status: StatusCode, instance: Option<&str>) -> Response {
        let hint = self.effective_hint().for_rest();
        let view = ProblemView { status: status.as_u16(), hint, ..self.view(instance) };
        let mut response = (status, Json(view)).into_response();

        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
        if self.status() == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"pingward\""));
        }
        let retry_ms = self.more.get("retry_ms").and_then(Value::as_u64);
        if retry_ms.is_some() || self.code.is_temporary() {
            let wait_s = retry_ms.map_or(1, |ms| ms.div_ceil(1_000).max(1));
            headers.insert(header::RETRY_AFTER, HeaderValue::from(wait_s));
        }

        let tag = self.more.get("etag").and_then(Value::as_str).and_then(|tag| HeaderValue::from_str(tag).ok());
        if let Some(tag) = tag {
            headers.insert(header::ETAG, tag);
        }

        response.extensions_mut().insert(self);
        response
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        self.response(None)
    }
}

/// All error codes.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ProblemTable {
    /// The codes with their causes and fixes.
    pub problems: Vec<ProblemCode>,
}

/// An error code with its cause and fix.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ProblemCode {
    /// The error code, stable across releases.
    pub code: &'static str,
    /// The HTTP status.
    pub status: u16,
    /// What happened, in general.
    pub title: &'static str,
    /// The usual causes.
    pub cause: &'static str,
    /// How to fix it.
    pub hint: String,
}

impl From<Code> for ProblemCode {
    fn from(code: Code) -> Self {
        let hint = code.hint().for_rest();
        let Row { code, status, title, cause } = code.row();
        Self { code, status, title, cause, hint }
    }
}

/// The table of codes, as returned by `GET /v1/problems`.
pub fn table() -> ProblemTable {
    ProblemTable { problems: Code::ALL.iter().copied().map(ProblemCode::from).collect() }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use kernel::model::members::{AdmissionError, HelloRejection};

    use super::*;

    #[test]
    fn every_code_is_unique_and_has_a_cause_and_a_hint() {
        let mut codes = BTreeSet::new();
        for code in Code::ALL {
            let row = code.row();
            let hint = code.hint().to_string();
            assert!(codes.insert(row.code), "duplicate code {}", row.code);
            assert!(row.code.bytes().all(|b| b.is_ascii_lowercase() || b == b'_'), "{}", row.code);
            assert!((400..600).contains(&row.status), "{}", row.code);
            for text in [row.title, row.cause, hint.as_str()] {
                assert!(text.len() > 5 && !text.ends_with('.'), "{}: {text}", row.code);
            }

            let view = Problem::of(*code).view(Some("7"));
            assert_eq!((view.status, view.code.as_str(), view.hint.as_str()), (row.status, row.code, hint.as_str()));
            assert_eq!(view.kind, format!("/v1/problems#{}", row.code));
        }
    }

    #[test]
    fn a_refusal_has_the_same_code_on_the_stream_and_in_the_api() {
        let refusals = [
            HelloRejection::WrongCluster { ours: "lab#00".into(), ancestors: Vec::new() },
            HelloRejection::Outdated { accept: ">=0.1".into() },
            HelloRejection::Banned { until: kernel::RoundId(9), until_ms: 9_000, reason: "5 misses".into() },
            HelloRejection::PortMismatch { declared: 1, seen: 2 },
            HelloRejection::PortTaken,
            HelloRejection::NotAdmitted(AdmissionError::NotInvited),
            HelloRejection::NotAdmitted(AdmissionError::UnknownInvitation),
            HelloRejection::NotAdmitted(AdmissionError::UsedInvitation),
            HelloRejection::NotAdmitted(AdmissionError::Expelled),
            HelloRejection::NotAdmitted(AdmissionError::Replaced(kernel::NodeId([1; 32]))),
            HelloRejection::Busy { retry_ms: 5 },
            HelloRejection::Full { what: "the queue".into(), retry_ms: 5 },
            HelloRejection::SlowDown { retry_ms: 5 },
            HelloRejection::WrongRole,
            HelloRejection::SameKey { from: "10.0.0.1:7".into() },
            HelloRejection::Malformed { what: "the name".into() },
        ];

        for refusal in &refusals {
            assert_eq!(Problem::from(refusal).code.row().code, refusal.code());
        }
    }
}
