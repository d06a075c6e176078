//! The gRPC service of the group, which answers the other replicas.
//!
//! The server of the connection authenticates the caller, and puts a [`Caller`] into each request. This service rejects
//! callers that are not replicas of the group, and messages for another replica or incarnation.

use std::fmt;
use std::sync::Arc;

use futures_util::stream::{self, BoxStream, StreamExt as _};
use kernel::NodeId;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};
use parking_lot::Mutex;
use store::{LastApplied, Spool};
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status, Streaming};
use wire::pb::{self, Route};
use wire::raft::MESSAGE_BYTES;

use crate::fence::{self, NEW_RELEASE, OLD_RELEASE};
use crate::group::{Core, Inner};
use crate::introduce::ExchangeError;
use crate::messages::{self, calls, read_route};
use crate::offer::OfferError;
use crate::types::{self, Snapshot, Types};

/// The gRPC service.
pub type RaftServer = pb::raft_server::RaftServer<RaftService>;

/// The key of the caller. The server of the connection puts it into each request, from the connection's handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller(pub NodeId);

/// Decides which supers may be replicas of the group before the log names the members: a super that was just added has
/// an empty log.
pub trait Roster: fmt::Debug + Send + Sync + 'static {
    /// Whether this key belongs to a super that this node knows.
    fn admits(&self, key: &NodeId) -> bool;
}

/// Answers to appends, in the order of the appends.
pub type AppendAnswers = BoxStream<'static, Result<pb::Appended, Status>>;

/// Implements the gRPC service.
#[derive(Clone, Debug)]
pub struct RaftService {
    inner: Arc<Inner>,
    /// Allows one snapshot at a time, because each needs as much disk space as the state.
    receiving: Arc<Semaphore>,
}

pub(crate) fn server(inner: Arc<Inner>) -> RaftServer {
    pb::raft_server::RaftServer::new(RaftService { inner, receiving: Arc::new(Semaphore::new(1)) })
        .max_decoding_message_size(MESSAGE_BYTES)
        .max_encoding_message_size(MESSAGE_BYTES)
}

fn stopping(error: &impl fmt::Display) -> Status {
    Status::unavailable(format!("this replica is stopping: {error}"))
}

fn caller<T>(request: &Request<T>) -> Result<Caller, Status> {
    request
        .extensions()
        .get::<Caller>()
        .copied()
        .ok_or_else(|| Status::internal("the request has no authenticated caller"))
}

impl RaftService {
    /// This replica's core, if the message is for it and the caller is the replica that it claims to be.
    async fn check_caller(&self, caller: Caller, route: Route) -> Result<&Core, Status> {
        let core = self.inner.core_for(caller, fence::receiver(route)).await?;
        let members = core.members();
        let known = members.membership().get_node(&route.from);
        let admitted = known.map_or_else(|| self.inner.roster.admits(&caller.0), |replica| replica.key == caller.0);

        // The oldest releases name no incarnation either, and must learn the right cause.
        if admitted && core.introducer.fence.refuses(route) {
            core.introducer.record_refusal(route.from, OLD_RELEASE, false);
            return Err(Status::failed_precondition(NEW_RELEASE));
        }
        if core.introducer.is_foreign(route) {
            return Err(Status::failed_precondition("this super belongs to another incarnation of the cluster"));
        }

        if let Some(why) = core.introducer.progress.exclusion() {
            return Err(ExchangeError::SelfExcluded(why).into());
        }
        if admitted { Ok(core) } else { Err(not_a_member(caller)) }
    }

    /// Like [`Self::check_caller`], for a message that can contain entries or a state.
    async fn check_leader(&self, caller: Caller, route: Route) -> Result<&Core, Status> {
        let core = self.check_caller(caller, route).await?;
        core.introducer.fence.follow(route).await.map_err(|error| stopping(&error))?;
        Ok(core)
    }

    /// Answers a vote request that must not be granted: from a replica that was removed, or that lost data. Returns
    /// `None` for any other request, which openraft has to answer.
    fn reject_vote_request(core: &Core, from: u64, introduced: Result<u64, ExchangeError>) -> Option<VoteResult> {
        let answer = |removed_at| {
            let vote = core.raft.server_metrics().borrow_watched().vote;
            Some(Ok(vote_answer(core, &VoteResponse::new(vote, None, false), removed_at)))
        };

        match introduced {
            Err(ExchangeError::PeerExcluded(_)) => answer(None),
            Err(refused) => Some(Err(refused.into())),
            Ok(members_at) => {
                let members = Arc::clone(&core.raft.server_metrics().borrow_watched().committed_membership_config);
                let changed = members.log_id().as_ref().map_or(0, |at| at.index);
                // If the sender knows a later membership than this replica, it may have been added since.
                let is_removed = changed > members_at && members.get_node(&from).is_none();
                if is_removed { answer(Some(changed)) } else { None }
            }
        }
    }
}

type VoteResult = Result<Response<pb::VoteAnswer>, Status>;

/// A vote request whose caller and introduction were checked.
enum CheckedVoteRequest<'c> {
    /// openraft has to answer this request.
    Vote(&'c Core, VoteRequest<Types>),
    /// This request is already answered.
    Rejected(VoteResult),
}

impl RaftService {
    async fn check_vote_request(
        &self,
        caller: Caller,
        request: pb::VoteRequest,
    ) -> Result<CheckedVoteRequest<'_>, Status> {
        let (route, mut vote_request) = messages::read_vote_request(&request)?;
        let core = self.check_caller(caller, route).await?;
        if request.hand_over {
            let own_vote = core.raft.server_metrics().borrow_watched().vote;
            vote_request.leadership_transfer_from = messages::transferring_leader(vote_request.vote, own_vote);
        }

        let introduced = core.introducer.handle_introduction(route.from, caller.0, request.introduction);
        Ok(match Self::reject_vote_request(core, route.from, introduced) {
            Some(answer) => CheckedVoteRequest::Rejected(answer),
            None => CheckedVoteRequest::Vote(core, vote_request),
        })
    }
}

impl RaftService {
    /// Answers to the appends of one stream.
    async fn answer_appends(
        &self,
        caller: Caller,
        mut inbound: Streaming<pb::Append>,
    ) -> Result<AppendAnswers, Status> {
        let Some(mut first) = inbound.message().await? else { return Ok(stream::empty().boxed()) };
        let route = read_route(first.route)?;
        let core = self.check_leader(caller, route).await?;
        core.introducer.handle_introduction(route.from, caller.0, first.introduction.take())?;

        let first = read_checked_append(core, &first)?;
        let mut introduction = Some(core.introducer.build_introduction(None));
        // A stream has one leader. Entries that the leader has already committed are not live here: see `LiveEntries`.
        core.machine.observe_leader(first.vote.leader_id.term, first.leader_commit.as_ref().map(types::place));

        let refused = Arc::new(Mutex::new(None));
        let reader = AppendReader { service: self.clone(), caller, route, inbound, refused: Arc::clone(&refused) };
        let requests = stream::once(async { first }).chain(stream::unfold(reader, AppendReader::next));
        let answers = core.raft.stream_append(requests).map(move |answer| match answer {
            Ok(answer) => {
                Ok(pb::Appended { introduction: introduction.take(), ..messages::write_append_answer(answer) })
            }
            Err(fatal) => Err(stopping(&fatal)),
        });

        // The reason why reading stopped follows after the last answer.
        let last = stream::once(async move { refused.lock().take() });
        let last = last.filter_map(|refused| async move { refused.map(Err) });
        Ok(answers.chain(last).boxed())
    }
}

fn not_a_member(caller: Caller) -> Status {
    Status::permission_denied(format!("{} is not a replica of this group", caller.0))
}

wire::service! {
    impl pb::raft_server::Raft => RaftService {
        type AppendStream = AppendAnswers;
        fn append(Streaming<pb::Append>) -> AppendAnswers;
        fn vote(pb::VoteRequest) -> pb::VoteAnswer;
        fn pre_vote(pb::VoteRequest) -> pb::VoteAnswer;
        fn hand_over(pb::HandOverRequest) -> pb::HandOverAnswer;
        fn snapshot(Streaming<pb::SnapshotPart>) -> pb::SnapshotAnswer;
        fn forward(pb::ForwardRequest) -> pb::ForwardAnswer;
        fn read_index(pb::ReadIndexRequest) -> pb::ReadIndexAnswer;
        fn read_clock(pb::ReadClockRequest) -> pb::ReadClockAnswer;
        fn change(pb::ChangeRequest) -> pb::ChangeAnswer;
        fn removed(pb::RemovedRequest) -> pb::RemovedAnswer;
        fn invite(pb::InviteRequest) -> pb::InviteAnswer;
    }
}

impl RaftService {
    async fn append(&self, request: Request<Streaming<pb::Append>>) -> Result<Response<AppendAnswers>, Status> {
        let caller = caller(&request)?;
        let service = self.clone();
        let inbound = request.into_inner();
        // The call itself is answered at once; its first append may come later.
        let answers = stream::once(async move { service.answer_appends(caller, inbound).await });
        let answers =
            answers.map(|answers| answers.unwrap_or_else(|status| stream::once(async { Err(status) }).boxed()));
        Ok(Response::new(answers.flatten().boxed()))
    }

    async fn vote(&self, request: Request<pb::VoteRequest>) -> Result<Response<pb::VoteAnswer>, Status> {
        let caller = caller(&request)?;
        let (core, vote_request) = match self.check_vote_request(caller, request.into_inner()).await? {
            CheckedVoteRequest::Vote(core, vote_request) => (core, vote_request),
            CheckedVoteRequest::Rejected(answer) => return answer,
        };
        let answer = core.raft.vote(vote_request).await.map_err(|error| stopping(&error))?;
        Ok(vote_answer(core, &answer, None))
    }

    async fn pre_vote(&self, request: Request<pb::VoteRequest>) -> Result<Response<pb::VoteAnswer>, Status> {
        let caller = caller(&request)?;
        let (core, vote_request) = match self.check_vote_request(caller, request.into_inner()).await? {
            CheckedVoteRequest::Vote(core, vote_request) => (core, vote_request),
            CheckedVoteRequest::Rejected(answer) => return answer,
        };

        let sender = vote_request.vote.leader_id.voted_for;
        let log_end = vote_request.last_log_id;
        let mut answer = core.raft.pre_vote(vote_request).await.map_err(|error| stopping(&error))?;
        answer.vote_granted &= !core.network.rivals().precedes(core.id, sender, log_end);
        Ok(vote_answer(core, &answer, None))
    }

    async fn hand_over(&self, request: Request<pb::HandOverRequest>) -> Result<Response<pb::HandOverAnswer>, Status> {
        let caller = caller(&request)?;
        let (route, transfer) = messages::read_transfer(request.into_inner())?;
        let core = self.check_caller(caller, route).await?;
        let answer = core.raft.handle_transfer_leader(transfer).await.map_err(|error| stopping(&error))?;
        Ok(Response::new(messages::write_transfer_answer(answer)))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<pb::SnapshotPart>>,
    ) -> Result<Response<pb::SnapshotAnswer>, Status> {
        let caller = caller(&request)?;
        let mut inbound = request.into_inner();
        let head = messages::read_snapshot_head(inbound.message().await?.unwrap_or_default())?;
        let vote = messages::read_vote(head.vote)?;
        let core = self.check_leader(caller, read_route(head.route)?).await?;

        let Ok(permit) = Arc::clone(&self.receiving).try_acquire_owned() else {
            return Err(Status::resource_exhausted("this replica is already receiving a snapshot"));
        };
        let spool = receive(&self.inner, &mut inbound).await?;

        let last_applied =
            LastApplied::from_bytes(&head.mark).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let (last_log_id, last_membership) =
            types::raft_last_applied(last_applied).map_err(|error| Status::invalid_argument(error.to_string()))?;
        core.check_history(vote.leader_id.term, last_log_id).map_err(ExchangeError::SelfExcluded)?;
        let meta = types::SnapshotMeta { last_log_id, last_membership };

        // Installing an incomplete snapshot would stop this replica.
        let checked = core.machine.check_snapshot(&meta, &spool).await;
        checked.map_err(|error| Status::invalid_argument(format!("invalid snapshot: {error}")))?;
        let snapshot = Snapshot { meta, snapshot: spool };

        // The installation continues if the caller disconnects, so the permit must outlive this call too.
        let raft = core.raft.clone();
        let installing = tokio::spawn(async move {
            let _permit = permit;
            raft.install_full_snapshot(vote, snapshot).await
        });
        let answer = installing.await.map_err(|error| stopping(&error))?;
        let answer = answer.map_err(|error| stopping(&error))?;

        // openraft answers at once if the log already has the snapshot's entries, even if they are not on disk yet. The
        // leader counts them as stored.
        core.machine.log().wait_until_all_flushed().await.map_err(|error| stopping(&error))?;
        Ok(Response::new(pb::SnapshotAnswer { vote: Some(messages::write_vote(answer.vote)) }))
    }

    async fn forward(&self, request: Request<pb::ForwardRequest>) -> Result<Response<pb::ForwardAnswer>, Status> {
        let caller = caller(&request)?;
        let core = self.check_caller(caller, read_route(request.get_ref().route)?).await?;
        let commands = calls::read_forward(&request.into_inner())?;
        if let Some(command) = commands.iter().find(|command| command.is_leader_only()) {
            return Err(Status::invalid_argument(format!("only the leader may propose `{}`", command.kind())));
        }
        let answers = self.inner.propose_forwarded(core, caller.0, commands).await;
        Ok(Response::new(calls::write_forward_answer(answers)))
    }

    async fn read_index(
        &self,
        request: Request<pb::ReadIndexRequest>,
    ) -> Result<Response<pb::ReadIndexAnswer>, Status> {
        let caller = caller(&request)?;
        let route = read_route(request.get_ref().route)?;
        let core = self.check_caller(caller, route).await?;
        let until = self.inner.local_read_index(core).await.map_err(|error| stopping(&error))?;
        Ok(Response::new(calls::write_index_answer(until)))
    }

    async fn read_clock(
        &self,
        request: Request<pb::ReadClockRequest>,
    ) -> Result<Response<pb::ReadClockAnswer>, Status> {
        let caller = caller(&request)?;
        let route = read_route(request.get_ref().route)?;
        self.check_caller(caller, route).await?;
        Ok(Response::new(pb::ReadClockAnswer { clock_ms: self.inner.time.machine_ms() }))
    }

    async fn change(&self, request: Request<pb::ChangeRequest>) -> Result<Response<pb::ChangeAnswer>, Status> {
        let caller = caller(&request)?;
        let (route, change) = calls::read_change(request.into_inner())?;
        self.check_caller(caller, route).await?;
        let changed = Inner::change_as_leader(&self.inner, caller.0, change).await;
        Ok(Response::new(calls::write_change_answer(changed)))
    }

    async fn removed(&self, request: Request<pb::RemovedRequest>) -> Result<Response<pb::RemovedAnswer>, Status> {
        let caller = caller(&request)?;
        let (route, removal) = calls::read_removal(request.into_inner())?;
        let core = self.check_caller(caller, route).await?;
        core.introducer.progress.exclude(removal);
        Ok(Response::new(pb::RemovedAnswer {}))
    }

    async fn invite(&self, request: Request<pb::InviteRequest>) -> Result<Response<pb::InviteAnswer>, Status> {
        let caller = caller(&request)?;
        let offer = calls::read_offer(&request.into_inner())?;

        let members = self.inner.core.get().map(Core::members);
        let member = members.is_some_and(|all| all.membership().nodes().any(|(_, replica)| replica.key == caller.0));
        let answer = if member || self.inner.roster.admits(&caller.0) {
            self.inner.handle_offer(caller, &offer).await
        } else {
            Err(OfferError::UnknownCaller(caller.0))
        };
        Ok(Response::new(calls::write_offer_answer(answer.map_err(|why| why.to_string()))))
    }
}

fn vote_answer(core: &Core, answer: &VoteResponse<Types>, removed_at: Option<u64>) -> Response<pb::VoteAnswer> {
    let introduction = Some(core.introducer.build_introduction(removed_at));
    Response::new(pb::VoteAnswer { introduction, ..messages::write_vote_answer(answer) })
}

/// Reads the appends of one stream.
struct AppendReader {
    service: RaftService,
    caller: Caller,
    route: Route,
    inbound: Streaming<pb::Append>,
    refused: Arc<Mutex<Option<Status>>>,
}

impl AppendReader {
    async fn next(mut self) -> Option<(AppendEntriesRequest<Types>, Self)> {
        match self.read().await {
            Ok(Some(request)) => Some((request, self)),
            Ok(None) => None,
            Err(status) => {
                *self.refused.lock() = Some(status);
                None
            }
        }
    }

    async fn read(&mut self) -> Result<Option<AppendEntriesRequest<Types>>, Status> {
        let Some(message) = self.inbound.message().await? else { return Ok(None) };
        if read_route(message.route)? != self.route {
            return Err(Status::invalid_argument("the route changed within a stream"));
        }
        // The sender may have been removed since the stream began.
        let core = self.service.check_caller(self.caller, self.route).await?;
        read_checked_append(core, &message).map(Some)
    }
}

/// Fails if the append contradicts what this replica has applied.
fn read_checked_append(core: &Core, message: &pb::Append) -> Result<AppendEntriesRequest<Types>, Status> {
    let append = messages::read_append(message)?;
    let entries = append.prev_log_id.into_iter().chain(append.entries.iter().map(|entry| entry.log_id));
    core.check_history(append.vote.leader_id.term, entries).map_err(ExchangeError::SelfExcluded)?;
    Ok(append)
}

/// Stores the pieces of a snapshot. Only the disk limits its size, which depends on the leader's history.
///
/// A failed write stops this super like any other failed write. Otherwise it would answer heartbeats and look healthy,
/// while the leader sends the snapshot again and again.
async fn receive(inner: &Inner, inbound: &mut Streaming<pb::SnapshotPart>) -> Result<Spool, Status> {
    let fail = |error: std::io::Error| {
        let why = format!(
            "the leader's snapshot cannot be written: {error}; it needs twice the size of the leader's super.redb"
        );
        let _has_failed_before = inner.disk_failure.set(why.clone());
        Status::internal(why)
    };

    tracing::info!("receiving a snapshot from the leader");
    let spool = inner.spool_location.create().map_err(fail)?;
    while let Some(part) = inbound.message().await? {
        let piece = messages::read_snapshot_piece(part)?;
        let spool = spool.clone();
        inner.blocking.run(move || spool.append(&piece)).await.map_err(fail)?;
    }
    Ok(spool)
}
