//! The state of a cluster and `apply`, the only way to change it.
//!
//! `apply` is total: it never fails, waits, logs or reads a clock. A rejection is a reply. `apply` reads only the state
//! and the command. Settings are in the state, and time is a field that the leader sets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::base::shared::Shared;
use crate::machine::attachment::Attachment;
use crate::members::index::MemberIndex;
use crate::members::reliability::PastBlock;
use crate::members::{Member, NodeTable};
use crate::operator::idempotency::AnsweredRequest;
use crate::points::ledger::Wallet;
use crate::points::payout::Payout;
use crate::policies::interface::Slot;
use crate::policies::{PolicyRow, SlotState};
use crate::records::order::{Batch, BatchContents, RecordIndex};
use crate::records::usage::UsageTable;
use crate::records::validators::Validators;
use crate::round::SeatRow;
use crate::{
    ClusterEvent, Command, CreateCluster, Digest, Feature, Ip, LogIndex, MemberNumber, NodeId, Outcome, Rejection,
    Reply, RoundId, Seat, StartTerm, is_name,
};

mod effects;
mod load;
mod meta;

pub use effects::SharedRows;
pub(crate) use effects::{Effects, Mode};
pub use meta::{Meta, PolicyUsage};

/// A network group: a /24 or /64 from which members come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NetworkGroup {
    /// Its index, stable while it has members.
    pub index: u32,
    /// Its members, in the queue or not.
    pub members: u32,
}

/// The replicated state. Any code may read its fields, but only [`State::apply`] changes them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    /// Cluster-wide values.
    pub meta: Meta,
    /// All known members, by key.
    pub members: NodeTable<Member>,
    /// The key of each member, by its number.
    pub numbers: Shared<BTreeMap<MemberNumber, NodeId>>,
    /// The queue since the last settlement, in ascending order of key.
    pub queue: Arc<[NodeId]>,
    /// The uptime and failures of the members in the last month, by member number / 256.
    pub pasts: BTreeMap<u32, Arc<PastBlock>>,
    pub wallets: BTreeMap<NodeId, Wallet>,
    /// Slots, in the order of [`Slot::ALL`].
    pub slots: [SlotState; Slot::ALL.len()],
    /// Policies that are staged or in use.
    pub policies: BTreeMap<Digest, PolicyRow>,
    /// Complete components, by digest.
    pub components: BTreeMap<Digest, Arc<[u8]>>,
    /// Incomplete uploads: size of the component, and the bytes so far.
    pub uploads: BTreeMap<Digest, (u32, Vec<u8>)>,
    /// Network groups, derived from the members.
    pub network_groups: BTreeMap<Ip, NetworkGroup>,
    /// The indexes of these groups, so that a new group finds the highest one without a search.
    pub group_indexes: BTreeSet<u32>,
    /// Each member with its network group, so that a join counts the places of a network without reading all members.
    pub network_members: Shared<BTreeSet<(Ip, MemberNumber)>>,
    /// The validators, which sign records.
    pub validators: Validators,
    /// Batches of records that are still needed.
    pub batches: BTreeMap<u64, Arc<Batch>>,
    /// The records of unsealed batches.
    pub contents: BTreeMap<u64, Arc<BatchContents>>,
    /// Indexes that are derived from the batches.
    pub record_index: RecordIndex,
    /// The records of each author in a day; empty before [`Feature::AuthorFacts`].
    pub usage: UsageTable,
    /// The members by owner, name and endpoint.
    pub member_index: MemberIndex,
    /// The latest requests with an idempotency key, by log index.
    pub answered_requests: BTreeMap<LogIndex, AnsweredRequest>,
    /// The summaries of all payouts, by number.
    pub payouts: Shared<BTreeMap<u32, Payout>>,
    /// The details of requests for approvals and of the last restore, and the keys of paid compensations.
    pub attachments: Shared<BTreeMap<LogIndex, Arc<Attachment>>>,
}

impl State {
    /// Applies one command of the log. Every command has an outcome.
    pub fn apply(&mut self, index: LogIndex, command: &Command) -> Outcome {
        self.apply_in(Mode::Stored, index, command)
    }

    /// Like [`State::apply`], for a command that is stored together with others. Its writes lack the `shared` rows,
    /// which the caller adds once, after the last command, with [`State::write_shared`].
    pub fn apply_together(&mut self, index: LogIndex, command: &Command, shared: &mut SharedRows) -> Outcome {
        self.execute(Effects::new(index, Mode::Stored), command, shared)
    }

    pub(crate) fn apply_in(&mut self, mode: Mode, index: LogIndex, command: &Command) -> Outcome {
        let mut shared = SharedRows::default();
        let mut outcome = self.execute(Effects::new(index, mode), command, &mut shared);
        self.write_shared(shared, &mut outcome.writes);
        outcome
    }

    fn execute(&mut self, mut effects: Effects, command: &Command, shared: &mut SharedRows) -> Outcome {
        // A simulation gets its commands from a state that has checked them, and changes their amounts.
        let authentic = if effects.mode == Mode::Simulated { Ok(()) } else { self.authenticate(command, &mut effects) };
        self.execute_authentic(effects, authentic.map(|()| command), shared)
    }

    /// The part of `apply` after the proof of a signed request is checked.
    pub(crate) fn execute_authentic(
        &mut self,
        mut effects: Effects,
        command: Result<&Command, Rejection>,
        shared: &mut SharedRows,
    ) -> Outcome {
        let reply = command.and_then(|command| self.dispatch(command, &mut effects));
        self.follow_profiles(&mut effects);
        self.meta.applied = effects.index;
        self.store_blocks(&mut effects, shared);
        Outcome { reply, writes: effects.writes, events: effects.events }
    }

    fn dispatch(&mut self, command: &Command, effects: &mut Effects) -> Result<Reply, Rejection> {
        effects.author = command.author().filter(|_| self.has(Feature::NamedOperators)).cloned();
        let is_created = self.is_created();

        match command {
            Command::CreateCluster(create) if !is_created => self.create_cluster(create),
            Command::CreateCluster(_) => Err(Rejection::AlreadyFounded),
            _ if !is_created => Err(Rejection::ClusterNotCreated),
            Command::StartTerm(start) => self.start_term(start, effects),
            Command::Join(join) => self.join(join, effects),
            Command::Leave(leave) => self.leave(leave, effects),
            Command::ReportOutdated(outdated) => self.mark_outdated(outdated, effects),
            Command::BannedHello(node) => Ok(self.note_banned_hello(*node, effects)),
            Command::Settle(settle) => self.settle(settle, effects),
            Command::Claim(claim) => self.claim(claim, effects),
            Command::Owner(request) => self.apply_owner_request(request, effects),
            Command::Approve(approval) => self.approve(approval, effects),
            Command::Operate(operate) => self.operate(operate, effects),
            Command::Chunk(chunk) => self.store_chunk(chunk, effects),
            Command::Stage(stage) => self.stage(stage, effects),
            Command::Ready(ready) => self.mark_ready(*ready, effects),
            Command::Unready(unready) => self.mark_unready(unready, effects),
            Command::UpdateSupers(supers) => self.update_supers(supers, effects),
            Command::OperateIf(conditional) => self.operate_if(conditional.tag, &conditional.operate, effects),
            Command::Restore(restore) => self.restore(restore, effects),
            Command::Order(order) => self.order(order, effects),
            Command::Seal(seal) => self.seal(seal, effects),
            Command::SealStatement(seal) => self.seal_statement(seal, effects),
            Command::Transfer(transfer) => self.transfer(transfer, effects),
            Command::Evidence(evidence) => self.apply_evidence(evidence, effects),
            Command::ValidatorConnected(connected) => self.mark_connected(*connected, effects),
            Command::AddRecordFacts(facts) => self.add_record_facts(facts, effects),
            Command::RecordsReturned(records) => self.note_returned_records(records, effects),
            Command::RenewAttempt(renewal) => self.renew_attempt(renewal, effects),
            Command::PolicyReadiness(readiness) => self.store_readiness(readiness, effects),
            Command::RaiseLevel(raise) => self.raise_level(raise.level, raise.now_ms, effects),
            Command::AdjustTime(adjust) => self.adjust_time(adjust, effects),
            Command::SpotChecks(checks) => self.store_spot_checks(checks, effects),
            Command::RecordBackup(backup) => self.record_backup(*backup),
            Command::ValidatorAhead(ahead) => self.note_validator_ahead(ahead, effects),
            Command::OperateOnce(once) => self.operate_once(once, effects),
        }
    }

    /// Whether the cluster has been created.
    pub const fn is_created(&self) -> bool {
        !self.meta.cluster.id.is_empty()
    }

    pub fn slot(&self, slot: Slot) -> &SlotState {
        let [reward, ban, signing, check] = &self.slots;
        match slot {
            Slot::Reward => reward,
            Slot::Ban => ban,
            Slot::Signing => signing,
            Slot::Check => check,
        }
    }

    pub(crate) fn slot_mut(&mut self, slot: Slot) -> &mut SlotState {
        let [reward, ban, signing, check] = &mut self.slots;
        match slot {
            Slot::Reward => reward,
            Slot::Ban => ban,
            Slot::Signing => signing,
            Slot::Check => check,
        }
    }

    /// The members of the queue with their rows, in ascending order of key.
    pub fn queued(&self) -> impl Iterator<Item = (&NodeId, &Member)> {
        self.members.iter().filter(|(_, member)| member.hot.queue_state.is_queued())
    }

    /// The sum of all accounts: zero, always.
    pub fn sum(&self) -> i128 {
        let earned: i128 = self.members.values().map(|m| i128::from(m.hot.earned.0)).sum();
        let wallets: i128 = self.wallets.values().map(|w| i128::from(w.balance.0)).sum();
        i128::from(self.meta.treasury.0) + earned + wallets + i128::from(self.paid_points().0)
    }

    fn create_cluster(&mut self, create: &CreateCluster) -> Result<Reply, Rejection> {
        if !is_name(&create.cluster.id) || create.settings.check().is_err() {
            return Err(Rejection::Malformed { what: "the cluster's id or settings".into() });
        }

        self.advance_time(create.now_ms);
        self.meta.cluster = create.cluster.clone();
        self.meta.settings = create.settings.clone();
        self.meta.settings_version = 1;
        self.meta.seats = vec![SeatRow {
            seat: Seat(0),
            holder: create.founder.clone(),
            reported: true,
            open_since_ms: 0,
            grace_until: RoundId(0),
            load_rounds: 0,
            first_base: RoundId(0),
        }];
        self.meta.settled_ms = self.meta.stamp_ms;
        Ok(Reply::Done)
    }

    fn start_term(&mut self, start: &StartTerm, effects: &mut Effects) -> Result<Reply, Rejection> {
        if start.term <= self.meta.term {
            return Err(Rejection::StaleTerm { term: self.meta.term });
        }
        self.advance_time(start.now_ms);
        self.meta.term = start.term;
        self.meta.leader = Some(start.leader);
        effects.events.push(ClusterEvent::Leader { term: start.term, leader: start.leader });
        Ok(Reply::Done)
    }
}
