//! openraft's calls to one replica.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, Stream, StreamExt as _};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use tokio::sync::Notify;
use tokio::time::timeout;
use tonic::{Code, Status, Streaming};
use wire::message::Malformed;
use wire::pb::{self, Route};

use super::{Peer, snapshot};
use crate::encoding::InvalidEntry;
use crate::fence::{self, OLD_RELEASE};
use crate::introduce::{ExchangeError, Introducer, WRONG_STATE};
use crate::messages;
use crate::types::{RaftVote, Snapshot, Types};

/// An append without an answer for this time is considered lost. The time allows for a slow disk on the other side.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// An append gets a second more for each of these. Otherwise a slow link would never deliver a large entry.
const BYTES_PER_SECOND: usize = 128 << 10;

type AppendStream = BoxStream<'static, AppendEntriesRequest<Types>>;
type AnswerStream<'s> = BoxStream<'s, Result<AppendResult<Types>, RPCError<Types>>>;

/// Converts the error of a refused exchange: openraft then treats the other replica as unreachable.
fn exchange_error(refused: &ExchangeError) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::new(refused))
}

/// The error for a failed call: openraft treats the replica as unreachable, and pauses before the next attempt.
fn unreachable_error(status: &Status) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::new(status))
}

fn malformed(error: &Malformed) -> RPCError<Types> {
    RPCError::Network(NetworkError::new(error))
}

impl Peer {
    fn timeout_error(&self, action: RPCTypes, within: Duration) -> RPCError<Types> {
        RPCError::Timeout(Timeout { action, id: self.route.from, target: self.id, timeout: within })
    }

    async fn unary<T>(
        &self,
        action: RPCTypes,
        within: Duration,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, RPCError<Types>> {
        match timeout(within, call).await {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(self.call_error(&status)),
            Err(_) => Err(self.timeout_error(action, within)),
        }
    }

    fn build_vote_request(&self, rpc: &VoteRequest<Types>) -> Result<pb::VoteRequest, RPCError<Types>> {
        self.check_not_excluded()?;
        let request = messages::write_vote_request(self.route, rpc);
        Ok(pb::VoteRequest { introduction: Some(self.introducer.build_introduction(None)), ..request })
    }

    fn handle_vote_answer(&self, mut answer: pb::VoteAnswer) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.introducer
            .handle_introduction(self.id, self.key, answer.introduction.take())
            .map_err(|why| exchange_error(&why))?;
        messages::read_vote_answer(&answer).map_err(|error| malformed(&error))
    }

    /// Fails if this replica is excluded: it then sends no appends and no vote requests.
    fn check_not_excluded(&self) -> Result<(), RPCError<Types>> {
        let excluded = self.introducer.progress.exclusion();
        excluded.map_or(Ok(()), |why| Err(exchange_error(&ExchangeError::SelfExcluded(why))))
    }

    /// The error for a failed call. Records the reason if the other side refuses to take part.
    fn call_error(&self, status: &Status) -> RPCError<Types> {
        if status.code() == Code::FailedPrecondition {
            let why = if fence::is_from_old_release(status) { OLD_RELEASE } else { status.message() };
            self.introducer.record_refusal(self.id, why, status.details() == WRONG_STATE);
        }
        unreachable_error(status)
    }

    async fn send_appends(&self, mut input: AppendStream) -> Result<AnswerStream<'_>, RPCError<Types>> {
        // openraft pauses here after an error, so wait for its input before connecting. Otherwise an unreachable
        // replica would be dialled without a pause.
        let Some(first) = input.next().await else { return Ok(Box::pin(stream::empty())) };
        self.check_not_excluded()?;

        let flow = Arc::new(Flow::default());
        let term = first.vote.leader_id.term;
        let introduction = Some(self.introducer.build_introduction(None));
        let requests = Requests { first: Some(first), introduction, input, route: self.route, flow: Arc::clone(&flow) };

        let mut client = self.client.clone();
        // The other side answers the call itself at once, before the first append.
        let opened = timeout(ANSWER_WITHIN, client.append(requests)).await;
        let answers = match opened {
            Ok(Ok(answers)) => answers.into_inner(),
            Ok(Err(status)) => return Err(self.call_error(&status)),
            Err(_) => return Err(self.timeout_error(RPCTypes::AppendEntries, ANSWER_WITHIN)),
        };

        let state = Some(Answers { answers, flow, peer: self, term, is_first: true });
        Ok(Box::pin(stream::unfold(state, |state| async move {
            let mut state = state?;
            match state.next().await? {
                Ok(Ok(matching)) => Some((Ok(Ok(matching)), Some(state))),
                last => Some((last, None)),
            }
        })))
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = store::Spool;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let answers = self.stream_append(Box::pin(stream::once(async { rpc })), option).await?;
        let first = pin!(answers).next().await;
        first.unwrap_or_else(|| Err(malformed(&Malformed("no answer to an append"))))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Result<AnswerStream<'s>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        // openraft passes several types of streams. With the box, the gRPC call is compiled once.
        Box::pin(self.send_appends(Box::pin(input)))
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let request = self.build_vote_request(&rpc)?;
        let mut client = self.client.clone();
        let answer =
            self.handle_vote_answer(self.unary(RPCTypes::Vote, option.hard_ttl(), client.vote(request)).await?)?;
        if answer.vote_granted {
            let vote = store::LogPosition { term: rpc.vote.leader_id.term, index: 0 };
            self.introducer.progress.record_acknowledged(self.id, vote);
        }
        Ok(answer)
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let request = self.build_vote_request(&rpc)?;
        let mut client = self.client.clone();
        let _open = self.rivals.ask(self.id, rpc.last_log_id);
        self.handle_vote_answer(self.unary(RPCTypes::Vote, option.hard_ttl(), client.pre_vote(request)).await?)
    }

    async fn full_snapshot(
        &mut self,
        vote: RaftVote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        snapshot::send(self, vote, snapshot, cancel, option.hard_ttl()).await
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        let request = messages::write_transfer(self.route, &req);
        let mut client = self.client.clone();
        let answer = self.unary(RPCTypes::TransferLeader, option.hard_ttl(), client.hand_over(request)).await?;
        messages::read_transfer_answer(answer).map_err(|error| malformed(&error))
    }
}

/// The appends in flight in one stream, shared between [`Requests`] and [`Answers`].
#[derive(Debug, Default)]
struct Flow {
    /// The bytes of each append without an answer, oldest first.
    unanswered: parking_lot::Mutex<VecDeque<usize>>,
    /// Wakes [`Answers`] when an append was sent, or when an entry was invalid.
    sent_notify: Notify,
    /// Why an entry could not be encoded. No more appends are sent after that.
    invalid_entry: parking_lot::Mutex<Option<InvalidEntry>>,
}

impl Flow {
    /// The time limit for the next answer; `None` if no answer is due.
    fn answer_within(&self) -> Option<Duration> {
        let bytes = *self.unanswered.lock().front()?;
        Some(ANSWER_WITHIN + Duration::from_secs((bytes / BYTES_PER_SECOND) as u64))
    }
}

/// The appends to send.
struct Requests {
    first: Option<AppendEntriesRequest<Types>>,
    /// Sent with the first append.
    introduction: Option<pb::Introduction>,
    input: AppendStream,
    route: Route,
    flow: Arc<Flow>,
}

impl Stream for Requests {
    type Item = pb::Append;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut std::task::Context<'_>) -> std::task::Poll<Option<pb::Append>> {
        let this = &mut *self;
        let request = match this.first.take() {
            Some(first) => Some(first),
            None => std::task::ready!(this.input.as_mut().poll_next(cx)),
        };

        let introduction = this.introduction.take();
        let written = request.map(|request| messages::write_append(this.route, &request));
        let written = written.map(|append| append.map(|append| pb::Append { introduction, ..append }));
        std::task::Poll::Ready(match written {
            Some(Ok(append)) => {
                this.flow.unanswered.lock().push_back(append.entries.iter().map(Vec::len).sum());
                this.flow.sent_notify.notify_one();
                Some(append)
            }
            Some(Err(error)) => {
                *this.flow.invalid_entry.lock() = Some(error);
                this.flow.sent_notify.notify_one();
                None
            }
            None => None,
        })
    }
}

/// The answers received.
struct Answers<'s> {
    answers: Streaming<pb::Appended>,
    flow: Arc<Flow>,
    peer: &'s Peer,
    /// The leader's term.
    term: u64,
    /// Whether no answer has arrived yet.
    is_first: bool,
}

impl Answers<'_> {
    /// The next answer; `None` at the end.
    async fn next(&mut self) -> Option<Result<AppendResult<Types>, RPCError<Types>>> {
        let message = loop {
            if let Some(within) = self.flow.answer_within() {
                match timeout(within, self.answers.message()).await {
                    Ok(message) => break message,
                    Err(_) => return Some(Err(self.peer.timeout_error(RPCTypes::AppendEntries, within))),
                }
            }
            // No answer is due, so there is no time limit until the next append is sent.
            tokio::select! {
                biased;
                message = self.answers.message() => break message,
                () = self.flow.sent_notify.notified() => {}
            }
        };

        match message {
            Ok(Some(answer)) => {
                self.flow.unanswered.lock().pop_front();
                Some(self.read(answer))
            }
            Ok(None) => self.invalid_entry_error().map(Err),
            Err(status) if status.code() == Code::Cancelled && self.invalid_entry_error().is_some() => {
                self.invalid_entry_error().map(Err)
            }
            Err(status) => Some(Err(self.peer.call_error(&status))),
        }
    }

    fn read(&mut self, mut answer: pb::Appended) -> Result<AppendResult<Types>, RPCError<Types>> {
        let to = self.peer.id;
        let introducer: &Introducer = &self.peer.introducer;
        if std::mem::take(&mut self.is_first) {
            let introduced = introducer.handle_introduction(to, self.peer.key, answer.introduction.take());
            introduced.map_err(|why| exchange_error(&why))?;
        }

        let answer = messages::read_append_answer(answer).map_err(|error| malformed(&error))?;
        if let Ok(Some(at)) = &answer {
            introducer.progress.record_acknowledged(to, store::LogPosition { term: self.term, index: at.index });
        }
        Ok(answer)
    }

    fn invalid_entry_error(&self) -> Option<RPCError<Types>> {
        let invalid_entry = self.flow.invalid_entry.lock();
        invalid_entry.as_ref().map(|error| RPCError::Unreachable(Unreachable::new(error)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_append_gets_more_time() {
        let flow = Flow::default();
        assert_eq!(flow.answer_within(), None);
        flow.unanswered.lock().extend([100, 10 << 20]);
        assert_eq!(flow.answer_within(), Some(ANSWER_WITHIN));
        flow.unanswered.lock().pop_front();
        assert_eq!(flow.answer_within(), Some(Duration::from_secs(85)));
    }
}
