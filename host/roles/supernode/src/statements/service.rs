//! The gRPC service of a super for statements. History contains the addresses of members, so only validators of the set
//! may read it, and only while the cluster makes statements.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::restore::lost_history_hint;
use kernel::model::restore::ValidatorAhead;
use kernel::{Command, LogIndex, NodeId, Reply, RoundId, State};
use net::grpc::Peer;
use store::{Store, StoreError};
use tokio::sync::{Mutex, Semaphore};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use wire::pb;
use wire::statements::{self, AuditReport, AuditStart};

use super::pages::{Position, RecentPages};
use crate::audit_reports::AuditReports;
use crate::group::Group;

/// How long a request waits for the next settlement.
const WAIT: Duration = Duration::from_secs(20);

/// The gRPC service.
pub type StatementsServer = pb::statements_server::StatementsServer<StatementsService>;

pub struct StatementsService {
    group: Group,
    store: Arc<Store>,
    reports: AuditReports,
    stop: CancellationToken,
    /// One read of history at a time, so that validators that catch up cannot occupy all cores of the leader.
    reads: Arc<Semaphore>,
    pages: Arc<parking_lot::Mutex<RecentPages>>,
    /// One proposal at a time, so that each statement is proposed once.
    sealing: Mutex<()>,
    /// The validators that have made payouts wait since this super started. Old data returns only with a start, so once is
    /// enough, and a validator that lies cannot fill the log.
    holders: Mutex<BTreeSet<NodeId>>,
}

/// Creates the service.
pub fn server(group: Group, store: Arc<Store>, reports: AuditReports, stop: CancellationToken) -> StatementsServer {
    let reads = Arc::new(Semaphore::new(1));
    let pages = Arc::default();
    let sealing = Mutex::default();
    let holders = Mutex::default();
    StatementsServer::new(StatementsService { group, store, reports, stop, reads, pages, sealing, holders })
        .max_decoding_message_size(statements::REQUEST_BYTES)
        .max_encoding_message_size(statements::ANSWER_BYTES)
}

impl StatementsService {
    async fn validator<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let caller = request.extensions().get::<Peer>().map(Peer::node);
        let validator =
            self.state(move |state| caller.filter(|node| state.records.validators.get(node).is_some())).await?;
        validator.ok_or_else(|| Status::permission_denied("this key is not in the set of validators"))
    }

    /// Reads the state on a blocking thread, because a commit locks the state until its data is on disk.
    async fn state<T: Send + 'static>(&self, read: impl FnOnce(&State) -> T + Send + 'static) -> Result<T, Status> {
        let group = self.group.clone();
        tokio::task::spawn_blocking(move || group.read(read)).await.map_err(stopping)
    }

    async fn history<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, Status> {
        let store = Arc::clone(&self.store);
        let permit = Arc::clone(&self.reads).acquire_owned().await;
        let read = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            read(&store)
        });

        read.await.map_err(stopping)?.map_err(|error| {
            tracing::error!(%error, "cannot read history for a validator");
            Status::internal("the super cannot read its history")
        })
    }

    /// Waits for a settlement after this round. Returns whether there is one to send.
    async fn wait_for_round_after(&self, settled: RoundId) -> Result<bool, Status> {
        let mut applied = self.group.applied();
        let waiting = async { applied.wait_for(|applied| applied.settled > settled).await.is_ok() };
        match self.stop.run_until_cancelled(tokio::time::timeout(WAIT, waiting)).await {
            Some(Ok(true)) => Ok(true),
            Some(Err(_)) => Ok(false),
            Some(Ok(false)) | None => Err(stopping(())),
        }
    }

    /// Makes payouts wait if the validator has checked a round that the cluster lacks.
    async fn compare_history(&self, validator: NodeId, report: &AuditReport) -> Result<(), Status> {
        let AuditReport { checked, settlement, .. } = *report;
        let (settled, is_new) =
            self.state(move |state| (state.rounds.settled, state.is_new_evidence(&validator, checked))).await?;
        if !is_new || self.holders.lock().await.contains(&validator) {
            return Ok(());
        }

        // A validator that goes on without a problem has its rounds from this super.
        let may_differ =
            report.problem.is_some() || self.reports.get(&validator).is_none_or(|last| last.checked == RoundId(0));
        let is_replaced = match settlement.filter(|_| may_differ && checked <= settled) {
            Some(theirs) => {
                self.history(move |store| store.round(checked)).await?.is_some_and(|own| own.digest != theirs)
            }
            None => false,
        };
        if checked <= settled && !is_replaced {
            return Ok(());
        }

        let ahead = ValidatorAhead { validator, checked, is_replaced, now_ms: self.group.now_ms(), certificate: None };
        let reply = self.group.propose(Command::ValidatorAhead(ahead)).await;
        if reply.map_err(|error| Status::unavailable(error.to_string()))? == Ok(Reply::Changed { count: 1 }) {
            tracing::error!(%validator, checked = checked.0, hint = lost_history_hint().to_string(), "a validator has checked rounds that the cluster lacks; payouts wait");
            self.holders.lock().await.insert(validator);
        }
        Ok(())
    }

    /// Proposes all statements that have a quorum.
    async fn seal(&self) -> Result<(), Status> {
        let _sealing = self.sealing.lock().await;
        loop {
            let reports = self.reports.all();
            let sealable = self.state(move |state| {
                state.sealable_statement(reports.iter().flat_map(|(node, report)| {
                    report.signatures.iter().map(|(statement, signature)| (*node, statement, *signature))
                }))
            });
            let Some(seal) = sealable.await? else { return Ok(()) };

            let round = seal.signed.statement.round.0;
            let root = seal.signed.statement.root;
            // Validators repeat their signatures in each round, so a failed proposal is retried then.
            match self.group.propose(Command::SealStatement(Box::new(seal))).await {
                Ok(Ok(_)) => tracing::info!(round, %root, "statement sealed"),
                failure => {
                    tracing::info!(round, ?failure, "statement not sealed; retrying in the next round");
                    return Ok(());
                }
            }
        }
    }
}

fn stopping<E>(_: E) -> Status {
    Status::unavailable("this super is stopping")
}

wire::service! {
    impl pb::statements_server::Statements => StatementsService {
        fn start(pb::AuditStartRequest) -> pb::AuditStart;
        fn rounds(pb::AuditRoundsRequest) -> pb::AuditRounds;
        fn component(pb::AuditComponentRequest) -> pb::AuditComponent;
        fn report(pb::AuditReport) -> pb::AuditReportAnswer;
    }
}

impl StatementsService {
    async fn start(&self, request: Request<pb::AuditStartRequest>) -> Result<Response<pb::AuditStart>, Status> {
        self.validator(&request).await?;
        let (is_on, meta) = self.state(|state| (state.statement_rounds().is_some(), Box::new(state.meta()))).await?;
        let checkpoint = request.get_ref().checkpoint;
        let settled = meta.settled;

        let read = move |store: &Store| {
            let sealed = meta.statement.map(|link| store.sealed_statement(link, link.round)).transpose()?.flatten();
            let sealed = sealed.filter(|sealed| sealed.statement.cluster == meta.cluster);

            // The validator can verify a state that is before its checkpoint, or before a sealed statement.
            let anchors = [checkpoint, sealed.as_ref().map_or(0, |sealed| sealed.statement.index.0), u64::MAX];
            let mut before = anchors.into_iter().filter_map(|index| index.checked_sub(1));
            let state = before.find_map(|index| store.packed_state(LogIndex(index)).transpose()).transpose()?;
            Ok(AuditStart { state, sealed })
        };

        let start = if is_on { self.history(read).await? } else { AuditStart::default() };
        if start.state.is_none() {
            self.wait_for_round_after(settled).await?;
        }
        Ok(Response::new(statements::write_start(start)))
    }

    async fn rounds(&self, request: Request<pb::AuditRoundsRequest>) -> Result<Response<pb::AuditRounds>, Status> {
        self.validator(&request).await?;
        let applied = LogIndex(request.get_ref().applied);
        let settled = RoundId(request.get_ref().settled);
        let position = Position { applied, settled, takes_outlines: request.get_ref().takes_outlines };
        if self.state(State::statement_rounds).await?.is_none() {
            return Err(Status::out_of_range("the cluster makes no statements"));
        }

        if !self.wait_for_round_after(settled).await? {
            return Ok(Response::new(pb::AuditRounds::default()));
        }

        let pages = Arc::clone(&self.pages);
        let rounds = self.history(move |store| pages.lock().after(position, store)).await?;
        if rounds.is_empty() {
            return Err(Status::out_of_range(format!("history no longer has round {}", settled.next())));
        }
        Ok(Response::new(pb::AuditRounds { rounds }))
    }

    async fn component(
        &self,
        request: Request<pb::AuditComponentRequest>,
    ) -> Result<Response<pb::AuditComponent>, Status> {
        self.validator(&request).await?;
        let digest = statements::read_component_request(request.get_ref());
        let digest = digest.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let bytes = self.history(move |store| store.past_component(digest)).await?;
        Ok(Response::new(pb::AuditComponent { component: bytes.map(|bytes| bytes.to_vec()).unwrap_or_default() }))
    }

    async fn report(&self, request: Request<pb::AuditReport>) -> Result<Response<pb::AuditReportAnswer>, Status> {
        let node = self.validator(&request).await?;
        let report = statements::read_report(request.get_ref());
        let report = report.map_err(|error| Status::invalid_argument(error.to_string()))?;
        if !report.signatures.iter().all(|(statement, signature)| statement.is_signed_by(&node, signature)) {
            return Err(Status::invalid_argument("a signature does not verify"));
        }

        self.compare_history(node, &report).await?;
        let checked = report.checked;
        let behind = self.state(move |state| state.is_behind(&node, checked)).await?;

        let has_signatures = !report.signatures.is_empty();
        let term = self.group.leadership().borrow().term;
        if self.reports.insert(node, term, report) {
            let set = self.state(|state| state.records.validators.keys()).await?;
            self.reports.note_first(|node| set.contains(node));
        }

        if has_signatures {
            self.seal().await?;
        }
        Ok(Response::new(pb::AuditReportAnswer { behind }))
    }
}
