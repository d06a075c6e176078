//! A simulated cluster for transcripts and property tests. It has a state, a second replica that applies the same log,
//! and the rows that a store would contain. Invariants are checked after every command.

use std::collections::{BTreeMap, BTreeSet};

use super::stored_rows::{StoredRows, check_encoding, check_roundtrip};
use crate::apply::idempotency::request_digest;
use crate::base::limits::{SEATS, SEQUENCE_MAX};
use crate::model::members::{Member, OwnerAction, OwnerChange, OwnerRequest, QueueState};
use crate::model::points::Account;
use crate::model::policies::memory::encode_delta;
use crate::model::policies::{Call, Fault, FaultKind, Judgement, Policy as _, Reward, Slot};
use crate::model::rounds::{GuardResult, Presence, Report, SeatReport};
use crate::rules::checks::pool_basis::PoolBasis;
use crate::rules::points::payout::rows_digest;
use crate::rules::rounds::calls::DecisionInputs;
use crate::testing::{self, ClusterSetup, NativePolicy, PolicyUpload};
use crate::{
    Answer, BanColumns, ClusterEvent, Command, Digest, Effects, FeatureLevel, Join, LogIndex, Mode, NodeId,
    OperateOnce, Operation, Outcome, Points, Ready, RewardColumns, RowWrite, Seat, Settings, Settle, SlotDecision,
    Standing, State, Super, Term,
};

/// Time at the start, ms since 1970.
pub(crate) const START_MS: u64 = 1_000_000_000_000;

/// A simulated cluster.
#[derive(Clone, Default)]
pub(crate) struct World {
    pub state: State,
    pub stored_rows: StoredRows,
    /// Names of native policies, by digest.
    pub policy_names: BTreeMap<Digest, String>,
    replica: State,
    index: LogIndex,
    pub now_ms: u64,
    pub term: Term,
    /// Whether signed requests need their proofs. The keys that [`node`] returns cannot sign.
    pub checks_proofs: bool,
    /// The member number and the last claim's sequence of each node.
    sequences: BTreeMap<NodeId, (u32, u64)>,
    /// The balance of each account, as the sum of all ledger lines and the pay of all rounds.
    balances: BTreeMap<Account, i64>,
    /// A digest of the state and of the stored rows after each command so far.
    pub trail: Digest,
}

/// The observations of a simulated round. Members that are neither `down` nor `unknown` are up.
#[derive(Clone, Debug, Default)]
pub(crate) struct SimulatedRound {
    pub down: BTreeSet<NodeId>,
    pub unknown: BTreeSet<NodeId>,
    /// Why the round is suspect, as bits of [`cause`](crate::model::rounds::cause); 0 = it is trusted.
    pub causes: u8,
    pub ban_fault: Option<FaultKind>,
    pub reward_fault: Option<FaultKind>,
}

/// The node with a short name. The name is the beginning of its key, so nodes are in the same order as their names.
pub(crate) fn node(name: &str) -> NodeId {
    let mut bytes = [0; 32];
    bytes[..name.len()].copy_from_slice(name.as_bytes());
    NodeId(bytes)
}

/// The name of a node.
pub(crate) fn name(node: NodeId) -> String {
    node.0.iter().take_while(|byte| **byte != 0).map(|byte| char::from(*byte)).collect()
}

/// The digest of a native policy, by its name.
pub(crate) fn policy(policy_name: &str) -> Digest {
    PolicyUpload::native(policy_name).digest()
}

impl World {
    /// A cluster of one super at the newest feature level, with these settings and active policies.
    pub(crate) fn create(settings: Settings, policies: &[&str]) -> Self {
        Self::at_level(FeatureLevel::NEWEST, settings, policies)
    }

    /// Like [`World::create`], for a test of an earlier level's rules or of an upgrade.
    pub(crate) fn at_level(level: FeatureLevel, settings: Settings, policies: &[&str]) -> Self {
        let mut world = Self { now_ms: START_MS, term: Term(1), ..Self::default() };
        let founder = Super { node: node("super"), name: "s0".into(), address: "localhost:1".into() };
        let mut setup = ClusterSetup { level, ..ClusterSetup::new(founder.node, settings, policies, START_MS) };
        setup.creation.founder = founder;

        world.policy_names.extend(policies.iter().map(|name| (policy(name), (*name).to_owned())));
        for command in setup.commands() {
            world.apply(command);
        }
        world
    }

    /// Loads rows into the state, as if they were read from a store.
    pub(crate) fn restore<const N: usize>(&mut self, rows: [RowWrite; N]) {
        self.stored_rows.store(&rows);
        self.state = self.stored_rows.load();
        self.replica = self.state.clone();
    }

    /// Applies a command and checks the invariants.
    pub(crate) fn apply(&mut self, command: Command) -> Outcome {
        check_roundtrip(&command);
        let outcome = self.apply_quickly(command);
        check_encoding(&outcome.writes);
        self.check_consistency();
        self.trail = Digest::of(&[self.trail.0, self.state.digest().0, self.stored_rows.digest().0].concat());
        outcome
    }

    /// Applies a command without the expensive checks.
    pub(crate) fn apply_quickly(&mut self, command: Command) -> Outcome {
        self.index = LogIndex(self.index.0 + 1);
        let settles = matches!(command, Command::Settle(_));
        let index = self.index;
        let checks_proofs = self.checks_proofs;
        let apply = |state: &mut State| {
            if checks_proofs {
                return state.apply(index, &command);
            }
            let mut outcome = state.execute_authentic(Effects::new(index, Mode::Stored), Ok(&command));
            state.write_shared(&mut outcome.writes);
            outcome
        };

        let outcome = apply(&mut self.state);
        assert!(outcome == apply(&mut self.replica), "two replicas answer differently");
        self.stored_rows.store(&outcome.writes);
        self.check(&outcome, settles);
        outcome
    }

    /// Checks that the second replica and a state loaded from the stored rows are equal to the state.
    pub(crate) fn check_consistency(&self) {
        assert!(self.replica == self.state, "two replicas differ");
        assert!(self.stored_rows.load() == self.state, "the stored rows do not restore the state");
        self.check_balances();
        self.check_pool_basis();
    }

    /// Supers derive the pool from its basis, so no rule of the pool may read a row that the basis lacks.
    fn check_pool_basis(&self) {
        let [whole, basis] = [&self.state, &PoolBasis::of(&self.state).state()].map(|state| {
            let entries = state.pool().into_iter().map(|it| (*it.node, it.endpoint, it.address, it.is_old));
            let outlooks =
                state.members.iter().map(|(node, it)| (state.may_return(node, it), state.has_failing_service(it)));
            (entries.collect::<Vec<_>>(), outlooks.collect::<Vec<_>>(), state.old_pool())
        });
        assert_eq!(basis, whole, "the pool's basis lacks a row");
    }

    fn check(&mut self, outcome: &Outcome, settles: bool) {
        let state = &self.state;
        assert_eq!(state.sum(), 0, "the sum of all accounts is not zero");
        assert!(state.ledger.treasury <= Points::ZERO);
        assert!(state.ledger.wallets.values().all(|wallet| wallet.balance >= Points::ZERO));
        assert!(state.members.queue.is_sorted());

        let memories =
            state.policies.slots.iter().flat_map(|slot| [&slot.memory].into_iter().chain(slot.saved.values()));
        for block in memories.flat_map(|memory| memory.blocks.values()) {
            assert!(block.iter().any(|byte| *byte != 0), "a block of memory is all zero");
        }

        let entering = state.members.values().filter(|member| member.hot.queue_state == QueueState::Entering).count();
        let returned = state.restores.history.as_ref().map_or(0, |restored| restored.returned);
        assert_eq!(
            (state.members.joins + returned) as usize,
            entering,
            "the counted joins are not the entering members"
        );

        let seats: BTreeSet<u8> =
            state.group.seats.iter().chain(&state.group.removed_seats).map(|row| row.seat.0).collect();
        let supers: BTreeSet<NodeId> = state.group.seats.iter().map(|row| row.holder.node).collect();
        assert_eq!(seats.len(), state.group.seats.len() + state.group.removed_seats.len(), "two supers on one seat");
        assert_eq!(supers.len(), state.group.seats.len(), "a super on two seats");
        assert!(!supers.is_empty() && seats.iter().all(|seat| *seat < SEATS));

        for (node, member) in state.members.iter() {
            let hot = &member.hot;
            assert!(!supers.contains(node) || hot.queue_state.is_out(), "{} has two roles", name(*node));
            assert!(hot.earned >= Points::ZERO, "{}", name(*node));
            assert_eq!(hot.queue_state.is_queued(), state.members.queue.binary_search(node).is_ok(), "{}", name(*node));
            assert!(
                hot.standing != Standing::Banned || !hot.queue_state.is_queued() || hot.is_overridden,
                "{} is banned and in the queue",
                name(*node)
            );

            if let Some(claim) = &member.profile.claim {
                // A forgotten member that joins again gets a new number, and its sequences start again.
                let number = member.profile.number.0;
                let last = self.sequences.insert(*node, (number, claim.sequence));
                let is_valid = |(old, last)| old != number || claim.sequence >= last || last > SEQUENCE_MAX;
                // The first owner key starts the sequence again, because the requests of the node's key are then void.
                let has_new_owner = |event: &ClusterEvent| matches!(event, ClusterEvent::Owner { node: of, change: OwnerChange::OwnerSet(_), .. } if of == node);
                assert!(last.is_none_or(is_valid) || outcome.events.iter().any(has_new_owner), "a sequence decreased");
            }
        }

        self.post_to_balances(outcome, settles);
    }

    /// Repeats the outcome's payments in the balances that `check_balances` compares with the state.
    fn post_to_balances(&mut self, outcome: &Outcome, settles: bool) {
        let state = &self.state;
        for event in &outcome.events {
            // A member's account follows its key.
            if let ClusterEvent::Owner { node, change: OwnerChange::KeyReplaced { old }, .. } = event {
                let earned = self.balances.get(&Account::Earned(*old)).copied().unwrap_or_default();
                post(&mut self.balances, Account::Earned(*old), Account::Earned(*node), earned);
            }
        }

        for write in &outcome.writes {
            match write {
                RowWrite::Round(record) => {
                    assert!(settles && record.points.len() == record.members.len());
                    for (number, points) in record.members.iter().zip(&record.points) {
                        let node = state.members.numbers[number];
                        assert!(*points <= 0 || state.members[&node].hot.standing.is_paid(), "paid an excluded member");
                        post(&mut self.balances, Account::Treasury, Account::Earned(node), *points);
                    }
                }
                RowWrite::Line(line) => {
                    assert!(line.points > Points::ZERO);
                    post(&mut self.balances, line.from, line.to, line.points.0);
                }
                RowWrite::Meta(_)
                | RowWrite::Profile(..)
                | RowWrite::Hot(..)
                | RowWrite::Pasts(..)
                | RowWrite::Wallet(..)
                | RowWrite::Slot(..)
                | RowWrite::Policy(..)
                | RowWrite::Component(..)
                | RowWrite::Upload(..)
                | RowWrite::Memory { .. }
                | RowWrite::Validators(_)
                | RowWrite::Batch(..)
                | RowWrite::Contents(..)
                | RowWrite::Usage(..)
                | RowWrite::Attachment(..)
                | RowWrite::Answered(..)
                | RowWrite::Payout(_)
                | RowWrite::PayoutRows(..)
                | RowWrite::Move(_)
                | RowWrite::Change(_)
                | RowWrite::Outage(_)
                | RowWrite::PastOwner(_)
                | RowWrite::Ban(_) => {}
            }
        }
    }

    /// Checks that every balance in the state is the sum of its ledger lines and pay.
    fn check_balances(&self) {
        let state = &self.state;
        let earned = state.members.iter().map(|(node, member)| (Account::Earned(*node), member.hot.earned.0));
        let wallets = state.ledger.wallets.iter().map(|(key, wallet)| (Account::Wallet(*key), wallet.balance.0));
        let all = [(Account::Treasury, state.ledger.treasury.0), (Account::Paid, state.paid_points().0)];
        let all = all.into_iter().chain(earned).chain(wallets);
        let balances: BTreeMap<Account, i64> = all.filter(|(_, balance)| *balance != 0).collect();
        assert!(balances == self.balances, "a balance is not the sum of its ledger lines");

        for payout in state.ledger.payouts.values() {
            let rows = &self.stored_rows.payout_rows[&payout.number];
            let points = rows.iter().map(|row| row.points.0).sum();
            assert_eq!((rows_digest(rows.iter()), Points(points)), (payout.digest, payout.paid.points));
        }
    }

    /// Uploads and stages a native policy. `ready`: whether the super also acknowledges it.
    pub(crate) fn stage(&mut self, policy_name: &str, ready: bool) -> Outcome {
        let upload = PolicyUpload::native(policy_name);
        self.policy_names.insert(upload.digest(), policy_name.into());
        upload.chunks().into_iter().for_each(|chunk| drop(self.apply(chunk)));
        let staged = self.apply(upload.stage(self.now_ms));
        if ready {
            self.apply(Command::Ready(Ready { seat: Seat(0), policy: policy(policy_name) }));
        }
        staged
    }

    pub(crate) fn raise_level(&mut self, level: FeatureLevel) {
        self.apply(testing::raise_level(level, self.now_ms)).reply.unwrap();
    }

    /// A request of a member's own key, with its next sequence and without a proof.
    pub(crate) fn owner_request(&self, node: NodeId, action: OwnerAction) -> Command {
        let sequence = self.state.members.get(&node).map_or(0, Member::next_owner_sequence);
        let expires_ms = self.now_ms.max(self.state.clock.stamp_ms).saturating_add(60_000);
        Command::Owner(Box::new(OwnerRequest {
            expires_ms,
            ..testing::owner_request(node, sequence, action, self.now_ms)
        }))
    }

    /// Applies an operator's decision.
    pub(crate) fn operate(&mut self, reason: &str, operation: Operation) -> Outcome {
        self.apply(testing::operate(operation, reason, self.now_ms))
    }

    /// Applies an operator's decision with an idempotency key, and with a tag as its condition.
    pub(crate) fn operate_once(&mut self, key: Digest, tag: Option<Digest>, operation: Operation) -> Outcome {
        let request = request_digest(&operation, "");
        let operate = testing::decision(operation, "", self.now_ms);
        self.apply(Command::OperateOnce(Box::new(OperateOnce { key, request, tag, operate })))
    }

    /// A join with default values.
    pub(crate) fn join(&self, name: &str) -> Join {
        testing::join(node(name), &name.to_lowercase(), self.now_ms)
    }

    /// The settlement that an honest leader would propose.
    pub(crate) fn settlement(&self, observed: &SimulatedRound) -> Settle {
        let state = &self.state;
        let presence = |node: &NodeId| match (observed.down.contains(node), observed.unknown.contains(node)) {
            (true, _) => Presence::Down,
            (false, true) => Presence::Unknown,
            (false, false) => Presence::Up,
        };

        let report = testing::report(state, presence);
        let len = state.members.queue.len();
        let grace_until = state.group.seats[0].grace_until;
        let report = Report {
            term: self.term,
            pinged: vec![1; len],
            data: report.answered.iter().map(|up| 7 * u64::from(*up)).collect(),
            seats: vec![SeatReport { open_since_ms: START_MS, grace_until, ..SeatReport::flawless(vec![900; len]) }],
            guard_result: GuardResult { causes: observed.causes, ..GuardResult::default() },
            ..report
        };

        let inputs = DecisionInputs::gather(state, report.clone(), Vec::new(), self.now_ms);
        let ban = self.decide(&inputs, Slot::Ban, observed.ban_fault, |policy, call| {
            let Judgement { strikes, standing, until, reasons, memory } = policy.judge(call).result?;
            Ok(BanColumns { strikes, standing, until, reasons, delta: encode_delta(call.memory, &memory) })
        });
        let reward = self.decide(&inputs, Slot::Reward, observed.reward_fault, |policy, call| {
            let Reward { points, reasons, memory, tariff } = policy.reward(call).result?;
            Ok(RewardColumns { points, reasons, delta: encode_delta(call.memory, &memory), tariff })
        });

        Settle {
            round: report.round,
            term: report.term,
            now_ms: self.now_ms,
            settings_version: state.settings.version,
            report,
            partials: Vec::new(),
            ban,
            reward,
            engine: "native".into(),
            state_index: state.group.applied,
        }
    }

    /// Calls the active policy of a slot. Unlike a leader, this does not check the answer, so that `apply` must.
    fn decide<T>(
        &self,
        inputs: &DecisionInputs,
        slot: Slot,
        fault: Option<FaultKind>,
        run: fn(&NativePolicy, &Call<'_>) -> Result<T, Fault>,
    ) -> SlotDecision<T> {
        let answer = match (inputs.inputs(slot).zip(self.state.active(slot)), fault) {
            (None, _) => Answer::NotCalled,
            (Some(_), Some(kind)) => Answer::Fault(Fault::new(kind, "by the script")),
            (Some((inputs, (_, row))), None) => {
                let policy =
                    NativePolicy::parse(str::from_utf8(&self.state.policies.components[&row.component]).unwrap());
                run(&policy, &inputs.call()).map_or_else(Answer::Fault, Answer::Columns)
            }
        };
        let input = Some(Digest::of(slot.name().as_bytes()));
        SlotDecision { policy: self.state.slot(slot).row.active, input, answer, fuel: 1 }
    }

    /// Settles the next round, an interval later.
    pub(crate) fn settle(&mut self, observed: &SimulatedRound) -> Outcome {
        self.now_ms += self.state.settings.active.interval_ms;
        let settle = self.settlement(observed);
        self.apply(Command::Settle(Box::new(settle)))
    }
}

/// Moves points between two accounts. Accounts with a balance of 0 are left out.
fn post(balances: &mut BTreeMap<Account, i64>, from: Account, to: Account, points: i64) {
    for (account, change) in [(from, -points), (to, points)] {
        let balance = balances.remove(&account).unwrap_or_default() + change;
        if balance != 0 {
            balances.insert(account, balance);
        }
    }
}
