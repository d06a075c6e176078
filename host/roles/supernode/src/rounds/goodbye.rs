//! Commits the goodbye of a follower, and answers it. Without an answer, the follower retries, also at other supers.

use kernel::rules::members::goodbye::GoodbyeAnswer;
use kernel::{Command, Leave, NodeId};
use wire::message::ToFollower;

use crate::group::{Group, GroupError};
use crate::mailbox::{AttachRequest, StreamId};
use crate::rounds::main_loop::{Supernode, TaskResult};

impl Supernode {
    /// Handles the goodbye of an attached follower.
    pub(super) fn handle_goodbye(&self, node: NodeId, stream: StreamId) {
        let group = self.group.clone();
        let results = self.results_tx.clone();
        self.tasks.spawn_connection("goodbye", async move {
            let answer = commit_goodbye(&group, node).await;
            let _stopped = results.send(TaskResult::Left { node, stream, answer }).await;
        });
    }

    /// Sends the answer to that goodbye, or ends the stream if there is none.
    pub(super) fn handle_left(&mut self, node: NodeId, stream: StreamId, answer: Result<GoodbyeAnswer, GroupError>) {
        if !self.followers.is_current(&node, stream) {
            return;
        }

        match answer {
            Ok(answer) => {
                let _sent = self.followers.send(&node, ToFollower::Goodbye(answer));
            }
            Err(error) => {
                tracing::debug!(%node, %error, "cannot commit a goodbye");
                self.close(&node, None);
            }
        }
    }

    /// Handles a hello that is a goodbye. It needs no place, so a super that is full or not open takes it too.
    pub(super) fn handle_leaving_hello(&self, attach: Box<AttachRequest>) {
        let group = self.group.clone();
        self.spawn_until_drain("goodbye", async move {
            if let Ok(answer) = commit_goodbye(&group, attach.node).await {
                let _gone = attach.out.send(ToFollower::Goodbye(answer));
            }
            drop(attach);
        });
    }
}

async fn commit_goodbye(group: &Group, node: NodeId) -> Result<GoodbyeAnswer, GroupError> {
    let known_answer = || {
        let now_ms = group.now_ms();
        group.read(|state| state.answer_goodbye(&node, now_ms))
    };
    if known_answer().is_some() {
        // This super may not have applied the node's join yet.
        group.linearizable().await?;
        if let Some(answer) = known_answer() {
            return Ok(answer);
        }
    }

    Ok(GoodbyeAnswer::of(&group.propose(Command::Leave(Leave { node, now_ms: group.now_ms() })).await?))
}
