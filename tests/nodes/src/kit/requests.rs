//! Requests to a group of supers. A busy machine can cause an election at any time, so each request is repeated until
//! it has an answer.

use std::fmt::Debug;

use api::header::random_nonce;
use api::problem::{Code, Problem};
use kernel::apply::idempotency::request_digest;
use kernel::{Command, Digest, OperateOnce, Operation, Rejection, Reply, testing};
use net::dial::DialError;
use net::joining::client::SetupError;
use raft::{ChangeError, GroupError, RefusalCode};
use serde_json::Value;
use supernode::group::Group;
use supernode::policy_manager::PolicyError;
use tokio::time::{Instant, sleep};
use wire::rejection::{RecordRejection, RejectionCode};

use super::HANG;
use super::cluster::POLL;

/// An error that a delay or an election can cause.
pub trait RequestError: Debug {
    fn is_temporary(&self) -> bool;
}

impl RequestError for GroupError {
    fn is_temporary(&self) -> bool {
        matches!(self, Self::NoLeader | Self::Unknown)
    }
}

impl RequestError for ChangeError {
    fn is_temporary(&self) -> bool {
        use RefusalCode::{Busy, NotCaughtUp, NotLeader, Quorum, Unreachable};
        match self {
            Self::Group(error) => error.is_temporary(),
            Self::Refused { code, .. } => matches!(code, Busy | NotCaughtUp | NotLeader | Quorum | Unreachable),
        }
    }
}

impl RequestError for PolicyError {
    fn is_temporary(&self) -> bool {
        matches!(self, Self::Group(error) if error.is_temporary())
    }
}

impl RequestError for RecordRejection {
    fn is_temporary(&self) -> bool {
        use RejectionCode::{NoLeader, NoSuper, OutcomeUnknown};
        matches!(self.code, NoLeader | NoSuper | OutcomeUnknown)
    }
}

impl RequestError for SetupError {
    fn is_temporary(&self) -> bool {
        matches!(self, Self::Failed(_))
    }
}

/// A node closes a connection whose handshake is late.
impl RequestError for DialError {
    fn is_temporary(&self) -> bool {
        matches!(self, Self::Connect { .. } | Self::Stalled { .. })
    }
}

/// A node closes a connection whose request is late.
impl RequestError for hyper::Error {
    fn is_temporary(&self) -> bool {
        !self.is_parse() && !self.is_user()
    }
}

impl RequestError for Problem {
    fn is_temporary(&self) -> bool {
        is_temporary(self.code)
    }
}

/// The problem with which a route has answered.
impl RequestError for Value {
    fn is_temporary(&self) -> bool {
        self["code"].as_str().and_then(Code::parse).is_some_and(is_temporary)
    }
}

fn is_temporary(code: Code) -> bool {
    matches!(code, Code::NoLeader | Code::NotCaughtUp | Code::OutcomeUnknown | Code::Quorum | Code::Unreachable)
}

/// Repeats a request while its error is temporary. A repetition must have no second effect.
pub async fn repeat<T, E: RequestError>(request: impl AsyncFn() -> Result<T, E>) -> Result<T, E> {
    let deadline = Instant::now() + HANG;
    loop {
        match request().await {
            Err(error) if error.is_temporary() && Instant::now() < deadline => sleep(POLL).await,
            answer => return answer,
        }
    }
}

/// Proposes a command that the cluster applies only once, such as a signed one. The super forwards it to the leader.
pub async fn propose(group: &Group, command: Command) -> Result<Reply, Rejection> {
    repeat(async || group.propose(command.clone()).await).await.unwrap()
}

/// Proposes an operator's decision, with an idempotency key.
pub async fn decide(group: &Group, operation: Operation) -> Result<Reply, Rejection> {
    let key = Digest::of(random_nonce().unwrap().as_bytes());
    let request = request_digest(&operation, "test");
    let operate = testing::decision(operation, "test", group.now_ms());
    propose(group, Command::OperateOnce(Box::new(OperateOnce { key, request, tag: None, operate }))).await
}
