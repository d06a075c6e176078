//! The ways in which a gRPC call to another node fails.

use std::error::Error as _;
use std::time::Duration;

use tokio::time::timeout;
use tonic::Status;
use wire::message::Malformed;

use crate::dial::DialError;

/// Why a call to another node has no valid answer. The message is complete: it includes the cause.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    #[error("{}", with_cause(.0))]
    Dial(#[from] DialError),
    #[error("no answer in time")]
    Timeout,
    /// The other node refused the call, or the connection broke.
    #[error("{}", .0.message())]
    Status(#[from] Status),
    #[error(transparent)]
    Malformed(#[from] Malformed),
}

impl CallError {
    /// Whether the other node does not serve this node's key.
    pub fn is_denied(&self) -> bool {
        matches!(self, Self::Status(status) if status.code() == tonic::Code::PermissionDenied)
    }
}

fn with_cause(error: &DialError) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}

/// Waits up to `limit` for the answer to a call.
pub async fn answer_within<T>(limit: Duration, call: impl Future<Output = Result<T, Status>>) -> Result<T, CallError> {
    Ok(timeout(limit, call).await.map_err(|_| CallError::Timeout)??)
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[test]
    fn the_message_of_a_failed_connection_includes_the_cause() {
        let error = DialError::Resolve { address: "a.example:1".into(), source: std::io::Error::other("no such host") };
        assert_eq!(
            CallError::from(error).to_string(),
            "a.example:1 cannot be resolved; check the name service, and cluster.supers or the validator's address: no such host"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_differs_from_a_timeout() {
        let limit = Duration::from_secs(1);
        let refused = answer_within::<()>(limit, ready(Err(Status::not_found("another cluster")))).await.unwrap_err();
        assert!(matches!(&refused, CallError::Status(status) if status.code() == tonic::Code::NotFound));
        assert_eq!(refused.to_string(), "another cluster");
        assert!(matches!(answer_within::<()>(limit, pending()).await, Err(CallError::Timeout)));
    }
}
