//! The state of a cluster and `apply`, the only way to change it.
//!
//! `apply` is total: it never fails, waits, logs or reads a clock. A rejection is a reply. `apply` reads only the state
//! and the command. Settings are in the state, and time is a field that the leader sets.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::base::limits::BLOCK_MEMBERS;
use crate::base::shared::Shared;
use crate::checks::common_cause::UsualTimes;
use crate::checks::pool::Renewal;
use crate::machine::attachment::Attachment;
use crate::members::reliability::{Calendar, PastBlock};
use crate::members::{Member, NodeTable, network};
use crate::operator::config_file::ConfigFiles;
use crate::operator::idempotency::AnsweredRequest;
use crate::operator::names::NamedOperator;
use crate::operator::page::Page;
use crate::points::compensate::CompensationKeys;
use crate::points::ledger::Wallet;
use crate::points::payout::Payout;
use crate::points::statement::StatementLink;
use crate::policies::approval::Approvers;
use crate::policies::approval::changes::ChangeRequest;
use crate::policies::decide::{Slot, Tariff};
use crate::policies::{PolicyRow, SlotState};
use crate::records::order::{Batch, BatchContents, Counters, RecordIndex};
use crate::records::owner_index::OwnerIndex;
use crate::records::usage::UsageTable;
use crate::records::validators::Validators;
use crate::round::SeatRow;
use crate::signed::forgery::Forgery;
use crate::supers::permits::Permit;
use crate::supers::restore::RestoreHistory;
use crate::time::TimeCorrections;
use crate::{
    ClusterEvent, ClusterId, Command, CreateCluster, Digest, FeatureLevel, Ip, LogIndex, MemberNumber, NodeId, Outcome,
    Points, Rejection, Reply, RoundId, RowWrite, Rule, Seat, Settings, StartTerm, Term, VersionRange, is_name,
};

mod effects;

pub use effects::SharedRows;
pub(crate) use effects::{Effects, Mode};

/// The single row of cluster-wide values.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Meta {
    /// The log index of the last command that was applied.
    #[n(0)]
    pub applied: LogIndex,
    /// Name and genesis; empty before the cluster is created.
    #[n(1)]
    pub cluster: ClusterId,
    /// The term of the last leader.
    #[n(2)]
    pub term: Term,
    /// The leader of that term; `None` until a new cluster or a restored one has a leader.
    #[n(3)]
    pub leader: Option<NodeId>,
    /// The latest time set by a leader, ms since 1970. Only a rewind decreases it; see [`time`](crate::time).
    #[n(4)]
    pub stamp_ms: u64,
    /// The last settled round; 0 = none.
    #[n(5)]
    pub settled: RoundId,
    /// When the last round was settled, ms since 1970.
    #[n(6)]
    pub settled_ms: u64,
    /// The term in which the last settled round was observed.
    #[n(7)]
    pub settled_term: Term,
    /// SHA-256 of the last settlement; zero before the first.
    #[n(8)]
    pub settled_digest: Digest,
    /// Whether the last settled round was suspect.
    #[n(9)]
    pub suspect: bool,
    /// Number of suspect rounds in a row, up to the last settled round.
    #[n(10)]
    pub suspect_rounds: u32,
    /// The last round that was trusted, or that an operator accepted; 0 = none yet.
    #[n(11)]
    pub trusted: RoundId,
    /// The supers of the group, with their seats.
    #[n(12)]
    pub seats: Vec<SeatRow>,
    /// The active settings.
    #[n(13)]
    pub settings: Settings,
    /// Version of the active settings.
    #[n(14)]
    pub settings_version: u64,
    /// Scheduled settings, with the round from which they apply.
    #[n(15)]
    pub settings_next: Option<(RoundId, Settings)>,
    /// The active penalty and fees.
    #[n(16)]
    pub tariff: Tariff,
    /// Balance of the treasury.
    #[n(17)]
    pub treasury: Points,
    /// All points that were ever issued.
    #[n(18)]
    pub issued: Points,
    /// The number that the next new member gets.
    #[n(19)]
    pub next_number: MemberNumber,
    /// Joins since the last settlement.
    #[n(20)]
    pub joins: u32,
    /// Joins since the last settlement by network group: the index of the group and the number of its joins.
    #[n(21)]
    pub group_joins: Vec<(u32, u32)>,
    /// Settings as last read from the config file before [`Rule::ConfigFileReports`].
    #[n(22)]
    pub file_settings: Vec<(String, String)>,
    /// The reward policy that set the tariff; `None` = the default tariff applies.
    #[n(23)]
    pub tariff_policy: Option<Digest>,
    /// Components that no policy uses yet, complete or not: the latest first, each with the last settled round when a
    /// piece of it arrived.
    #[n(24)]
    #[cbor(default)]
    pub unused_components: Vec<(Digest, RoundId)>,
    /// Seats of removed supers, stored while their last followers may still be reconnecting to another super.
    #[n(25)]
    #[cbor(default)]
    pub removed_seats: Vec<SeatRow>,
    /// Log index of the latest change of the group's membership that the seats reflect.
    #[n(26)]
    #[cbor(default)]
    pub membership_index: LogIndex,
    /// The last numbers of records and batches, and totals of sealed batches and judged records.
    #[n(27)]
    #[cbor(default)]
    pub records: Counters,
    /// The feature level that `apply` follows.
    #[n(28)]
    pub level: FeatureLevel,
    /// Keys of paid compensations, so that they are not paid again.
    #[n(29)]
    pub compensated: CompensationKeys,
    /// Set if the cluster was restored from a backup.
    #[n(30)]
    pub restored: Option<RestoreHistory>,
    /// A narrower range of accepted versions, and the round from which it applies.
    #[n(32)]
    pub versions_next: Option<(RoundId, VersionRange)>,
    /// The super whose config file `file_settings` and each slot's `file_policy` come from. `None` = unknown; the next
    /// file that is read then changes nothing. Not used before [`Rule::ConfigFileOwner`].
    #[n(33)]
    pub file_owner: Option<NodeId>,
    /// `None` until a super reports its config file, as always before [`Rule::ConfigFileReports`].
    #[n(53)]
    pub config_files: Option<ConfigFiles>,
    /// Resources that the policies last needed.
    #[n(34)]
    pub policy_usage: Option<PolicyUsage>,
    /// Digest of points, standings and wallets after the last settlement. See
    /// [`divergence`](crate::machine::divergence).
    #[n(35)]
    pub holdings_digest: Option<Digest>,
    /// The latest sealed statement. Not used before [`Rule::Statements`].
    #[n(36)]
    pub statement: Option<StatementLink>,
    /// The trusted rounds of the last month; `None` before the first settlement with [`Rule::Reliability`].
    #[n(37)]
    pub calendar: Option<Calendar>,
    /// The permits of join tokens; `None` if there are none, as always before [`Rule::Permits`].
    #[n(38)]
    pub permits: Option<Vec<Permit>>,
    /// `None` until the time is first corrected, as always before [`Rule::TimeCorrections`].
    #[n(39)]
    pub time: Option<TimeCorrections>,
    /// The named operators, in order of name; `None` if there are none.
    #[n(40)]
    pub operators: Option<Vec<NamedOperator>>,
    /// `None` until policies first need approval.
    #[n(41)]
    pub approvers: Option<Approvers>,
    /// The changes that wait for approvals, oldest first; `None` if there are none, as always before [`Rule::ChangeApprovals`].
    #[n(49)]
    pub change_requests: Option<Vec<ChangeRequest>>,
    /// The keys of members that are replaced at the next settlement, each with its successor; `None` if there are none.
    #[n(42)]
    pub key_replacements: Option<Vec<(NodeId, NodeId)>>,
    /// The supers that have proposed forged commands, the latest first; `None` if none has.
    #[n(43)]
    pub forgeries: Option<Vec<Forgery>>,
    /// `None` until a service passes its check, as always before [`Rule::PoolPlaces`].
    #[n(44)]
    pub pool_renewal: Option<Renewal>,
    /// Log index of the last compensation or return of a payout, which ends the previews of payouts. Always `None` before
    /// [`Rule::PayoutDigest`].
    #[n(47)]
    pub last_credit: Option<LogIndex>,
    /// `None` until a service passes its check, as always before [`Rule::OwnFailures`].
    #[n(50)]
    pub usual_times: Option<Vec<UsualTimes>>,
    /// `None` while the first page has no text, as always before [`Rule::PageTexts`].
    #[n(51)]
    pub page: Option<Page>,
    /// The clock that measures the members' time [`away`](crate::members::away), ms.
    #[n(52)]
    pub away_clock_ms: Option<u64>,
    /// Log index of the last [spot checks](crate::checks::spot), for caches that otherwise change only with a round.
    #[n(54)]
    pub spot_checked: Option<LogIndex>,
    /// When the last [`backup`](crate::supers::backup) was reported, ms since 1970.
    #[n(60)]
    pub last_backup_ms: Option<u64>,
}

/// Resources that the policies last needed. They show whether a lower limit would stop the policies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct PolicyUsage {
    /// Number of members in the last round in which the reward policy asked for points.
    #[n(0)]
    pub members: u32,
    /// Positive points that the reward policy asked for in that round.
    #[n(1)]
    pub points: u64,
    /// Fuel that the reward policy used in that round.
    #[n(2)]
    pub reward_fuel: u64,
    /// Fuel that the ban policy used in the last round in which it answered.
    #[n(3)]
    pub ban_fuel: u64,
    /// The reward policy that last asked for points; `None` below feature level 8.
    #[n(4)]
    pub paying_policy: Option<Digest>,
}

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
    /// The validators, which sign records.
    pub validators: Validators,
    /// Batches of records that are still needed.
    pub batches: BTreeMap<u64, Arc<Batch>>,
    /// The records of unsealed batches.
    pub contents: BTreeMap<u64, Arc<BatchContents>>,
    /// Indexes that are derived from the batches.
    pub record_index: RecordIndex,
    /// The records of each author in a day; empty before [`Rule::AuthorFacts`].
    pub usage: UsageTable,
    pub owner_index: OwnerIndex,
    /// The latest requests with an idempotency key, by log index.
    pub answered_requests: BTreeMap<LogIndex, AnsweredRequest>,
    /// The summaries of all payouts, by number.
    pub payouts: Shared<BTreeMap<u32, Payout>>,
    /// The details of requests for approvals and of the last restore.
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

    fn execute(&mut self, mut fx: Effects, command: &Command, shared: &mut SharedRows) -> Outcome {
        // A simulation gets its commands from a state that has checked them, and changes their amounts.
        let authentic = if fx.mode == Mode::Simulated { Ok(()) } else { self.authenticate(command, &mut fx) };
        self.execute_authentic(fx, authentic.map(|()| command), shared)
    }

    /// The part of `apply` after the proof of a signed request is checked.
    pub(crate) fn execute_authentic(
        &mut self,
        mut fx: Effects,
        command: Result<&Command, Rejection>,
        shared: &mut SharedRows,
    ) -> Outcome {
        let reply = command.and_then(|command| self.dispatch(command, &mut fx));
        self.follow_owners(&mut fx);
        self.meta.applied = fx.index;
        self.store_blocks(&mut fx, shared);
        Outcome { reply, writes: fx.writes, events: fx.events }
    }

    fn dispatch(&mut self, command: &Command, fx: &mut Effects) -> Result<Reply, Rejection> {
        fx.author = command.author().filter(|_| self.has(Rule::NamedOperators)).cloned();
        let is_created = self.is_created();
        match command {
            Command::CreateCluster(create) if !is_created => self.create_cluster(create),
            Command::CreateCluster(_) => Err(Rejection::AlreadyFounded),
            _ if !is_created => Err(Rejection::ClusterNotCreated),
            Command::StartTerm(start) => self.start_term(start, fx),
            Command::Join(join) => self.join(join, fx),
            Command::Leave(leave) => self.leave(leave, fx),
            Command::ReportOutdated(outdated) => self.mark_outdated(outdated, fx),
            Command::Settle(settle) => self.settle(settle, fx),
            Command::Claim(claim) => self.claim(claim, fx),
            Command::Owner(request) => self.apply_owner_request(request, fx),
            Command::Approve(approval) => self.approve(approval, fx),
            Command::Operate(operate) => self.operate(operate, fx),
            Command::Chunk(chunk) => self.store_chunk(chunk, fx),
            Command::Stage(stage) => self.stage(stage, fx),
            Command::Ready(ready) => self.mark_ready(*ready, fx),
            Command::Unready(unready) => self.mark_unready(unready, fx),
            Command::UpdateSupers(supers) => self.update_supers(supers, fx),
            Command::OperateIf(conditional) => self.operate_if(conditional.tag, &conditional.operate, fx),
            Command::Restore(restore) => self.restore(restore, fx),
            Command::Order(order) => self.order(order, fx),
            Command::Seal(seal) => self.seal(seal, fx),
            Command::SealStatement(seal) => self.seal_statement(seal, fx),
            Command::Transfer(transfer) => self.transfer(transfer, fx),
            Command::Evidence(evidence) => self.apply_evidence(evidence, fx),
            Command::ValidatorConnected(connected) => self.mark_connected(*connected, fx),
            Command::RenewAttempt(renewal) => self.renew_attempt(*renewal, fx),
            Command::PolicyReadiness(readiness) => self.store_readiness(readiness, fx),
            Command::RaiseLevel(raise) => self.raise_level(raise.level, raise.now_ms, fx),
            Command::AdjustTime(adjust) => self.adjust_time(adjust, fx),
            Command::SpotChecks(checks) => self.store_spot_checks(checks, fx),
            Command::RecordBackup(backup) => self.record_backup(*backup),
            Command::OperateOnce(once) => self.operate_once(once, fx),
        }
    }

    /// Loads a stored row. To restore a state, load the latest rows into an empty one, profiles first, and then call
    /// [`State::finish_loading`]. Rows of history change nothing.
    pub fn load(&mut self, row: RowWrite) {
        self.owner_index.update(&row);
        match row {
            RowWrite::Meta(meta) => self.meta = *meta,
            RowWrite::Profile(node, Some(profile)) => {
                let number = profile.number;
                self.numbers.insert(number, node);
                match self.members.get_mut(&node) {
                    Some(member) => *member.profile = *profile,
                    None => drop(self.members.insert(node, Member::new(*profile))),
                }
            }
            RowWrite::Profile(node, None) => {
                if let Some(member) = self.members.remove(&node) {
                    self.numbers.remove(&member.profile.number);
                }
            }
            RowWrite::Hot(_, rows) => {
                for (number, hot) in rows {
                    if let Some(member) = self.numbers.get(&number).and_then(|node| self.members.get_mut(node)) {
                        member.hot = hot;
                    }
                }
            }
            RowWrite::Pasts(block, rows) => set(&mut self.pasts, block, rows),
            RowWrite::Wallet(key, wallet) => set(&mut self.wallets, key, wallet),
            RowWrite::Slot(slot, row) => self.slot_mut(slot).row = *row,
            RowWrite::Policy(digest, row) => set(&mut self.policies, digest, row.map(|row| *row)),
            RowWrite::Component(digest, bytes) => set(&mut self.components, digest, bytes),
            RowWrite::Upload(digest, upload) => set(&mut self.uploads, digest, upload),
            RowWrite::Memory { slot, saved, block, bytes } => {
                let slot = self.slot_mut(slot);
                let memory = if saved { &mut slot.saved_memory } else { &mut slot.memory };
                if let Some(bytes) = &bytes {
                    memory.row_bytes = bytes.len() / BLOCK_MEMBERS as usize;
                }
                set(&mut memory.blocks, block, bytes);
            }
            RowWrite::Validators(validators) => self.validators = *validators,
            RowWrite::Batch(number, batch) => set(&mut self.batches, number, batch),
            RowWrite::Contents(number, contents) => set(&mut self.contents, number, contents),
            RowWrite::Usage(key, usage) => self.usage.set(key, usage),
            RowWrite::Answered(index, answered) => set(&mut self.answered_requests, index, answered),
            RowWrite::Attachment(index, attachment) => set(&mut self.attachments, index, attachment),
            RowWrite::Payout(payout) => set(&mut self.payouts, payout.number, Some(*payout)),
            RowWrite::Round(_)
            | RowWrite::Move(_)
            | RowWrite::Line(_)
            | RowWrite::Change(_)
            | RowWrite::Outage(_)
            | RowWrite::PastOwner(_)
            | RowWrite::Ban(_)
            | RowWrite::PayoutRows(..) => {}
        }
    }

    /// Computes the derived parts of a state, after the last [`State::load`].
    pub fn finish_loading(&mut self) {
        self.meta.settings.complete();
        if let Some((_, next)) = &mut self.meta.settings_next {
            next.complete();
        }
        self.record_index = RecordIndex::default();
        for batch in self.batches.values() {
            self.record_index.add(batch);
        }
        self.network_groups.clear();
        for member in self.members.values() {
            let group = self
                .network_groups
                .entry(network(&member.profile.ip))
                .or_insert(NetworkGroup { index: member.profile.network_group, members: 0 });
            group.members += 1;
        }
        self.group_indexes = self.network_groups.values().map(|group| group.index).collect();
        self.queue =
            self.members.iter().filter(|(_, m)| m.hot.queue_state.is_queued()).map(|(node, _)| *node).collect();
        for slot in Slot::ALL {
            let bytes = |digest: Option<Digest>| {
                digest.and_then(|d| self.policies.get(&d)).map_or(0, |row| row.description.memory_bytes as usize)
            };
            let active = bytes(self.slot(slot).row.active);
            let state = self.slot_mut(slot);
            state.memory.row_bytes = active;
            // Rows of saved memory may also contain strikes, so their size follows from the stored blocks.
            if state.saved_memory.blocks.is_empty() {
                state.saved_memory.row_bytes = 0;
            }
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
        self.meta.seats = alloc::vec![SeatRow {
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

    fn start_term(&mut self, start: &StartTerm, fx: &mut Effects) -> Result<Reply, Rejection> {
        if start.term <= self.meta.term {
            return Err(Rejection::StaleTerm { term: self.meta.term });
        }
        self.advance_time(start.now_ms);
        self.meta.term = start.term;
        self.meta.leader = Some(start.leader);
        fx.events.push(ClusterEvent::Leader { term: start.term, leader: start.leader });
        Ok(Reply::Done)
    }
}

/// Sets or removes an entry.
fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}
