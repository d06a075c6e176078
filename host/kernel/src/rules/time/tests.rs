use proptest::prelude::*;
use test_support::seeds;

use super::clock::{Clock, Reading, StateTime};
use super::*;
use crate::model::access::TrustedRole;
use crate::model::members::{OwnerAction, OwnerRequest};
use crate::model::points::{LastTransfer, Wallet};
use crate::model::policies::Slot;
use crate::model::policies::interface::flag;
use crate::rules::rounds::calls::DecisionInputs;
use crate::transcripts::world::{START_MS, SimulatedRound, World, node};
use crate::{
    Command, Digest, FeatureLevel, Genesis, Leave, Meta, Operation, Points, Restore, RowWrite, Settings, Transfer,
    Transferred, testing,
};

const ROUND: i64 = 10_000;
const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

/// A cluster with one member, A, and the clock of its leader. Clocks are given as errors from the true time.
struct Cluster {
    world: World,
    clock: Clock,
    true_ms: u64,
    /// Whether A had the flag `maintenance` in the last round.
    is_excused: bool,
}

impl Cluster {
    fn new() -> Self {
        Self::at_level(FeatureLevel::NEWEST)
    }

    fn at_level(level: FeatureLevel) -> Self {
        let mut world = World::at_level(level, Settings::default(), &["strikes", "flat"]);
        world.apply(Command::Join(world.join("A"))).reply.unwrap();
        let mut cluster = Self { world, clock: Clock::default(), true_ms: START_MS, is_excused: false };
        cluster.restart(0);
        cluster.run(3 * ROUND, &[0]);
        cluster
    }

    fn meta(&self) -> Meta {
        self.world.state.meta()
    }

    fn now_us(&self) -> u64 {
        (self.true_ms - START_MS) * 1_000
    }

    fn at(&self, offset_ms: i64) -> u64 {
        self.true_ms.saturating_add_signed(offset_ms)
    }

    /// How far the cluster's time is ahead of the true time.
    fn error_ms(&self) -> i64 {
        offset_ms(self.true_ms, self.meta().stamp_ms)
    }

    fn restart(&mut self, down_ms: i64) {
        self.true_ms = self.at(down_ms);
        self.clock = Clock::default();
        self.observe();
    }

    fn observe(&mut self) {
        self.clock.observe(StateTime::of(&self.world.state), self.now_us());
    }

    /// One round. The first clock is the leader's.
    fn round(&mut self, own: i64, others: impl Fn(&Self) -> Vec<Reading>) {
        self.true_ms = self.at(ROUND);
        let clock_ms = self.at(own);
        let others = others(self);
        let now_us = self.now_us();
        if let Some(adjust) = self.clock.compare(&self.world.state, clock_ms, &others, now_us) {
            self.world.apply(Command::AdjustTime(adjust)).reply.unwrap();
            self.observe();
        }

        self.world.now_ms = self.clock.stamp(clock_ms, now_us).now_ms;
        let settle = self.world.settlement(&SimulatedRound::default());
        let inputs = DecisionInputs::gather(&self.world.state, settle.report.clone(), Vec::new(), settle.now_ms);
        self.is_excused = inputs.inputs(Slot::Ban).is_some_and(|inputs| inputs.members.flags == [flag::MAINTENANCE]);
        self.world.apply_quickly(Command::Settle(Box::new(settle))).reply.unwrap();
        self.observe();
    }

    fn run(&mut self, ms: i64, clocks: &[i64]) {
        for _ in 0..ms / ROUND {
            self.round(clocks[0], |this| clocks[1..].iter().map(|error| Reading::Clock(this.at(*error))).collect());
        }
    }

    /// Declares a window by the true time.
    fn declare(&mut self, in_ms: i64, duration_ms: i64) -> Result<Reply, Rejection> {
        let action =
            OwnerAction::DeclareMaintenance { start_ms: Some(self.at(in_ms)), duration_ms: duration_ms as u64 };
        let sequence = self.world.state.members[&node("A")].next_owner_sequence();
        let now_ms = self.world.now_ms;
        let request =
            OwnerRequest { expires_ms: now_ms + 1, ..testing::owner_request(node("A"), sequence, action, now_ms) };
        self.world.apply(Command::Owner(Box::new(request))).reply
    }

    fn operate(&mut self, operation: Operation) -> Result<Reply, Rejection> {
        let reply = self.world.operate("checked", operation).reply;
        self.observe();
        reply
    }

    /// A cluster whose time is ahead for good, and whose clock is right again.
    fn confirmed_ahead(ms: i64) -> Self {
        let mut cluster = Self::new();
        cluster.run(ROUND, &[ms]);
        assert_eq!(cluster.operate(Operation::ConfirmTime), Ok(Reply::Changed { count: 1 }));
        cluster.run(ROUND, &[0]);
        cluster
    }
}

#[test]
fn a_leader_with_a_wrong_clock_does_not_move_the_time_even_at_a_start() {
    for level in [FeatureLevel::FOUR, FeatureLevel::NEWEST] {
        for wrong in [2 * HOUR, -2 * HOUR, 20_000, -20_000] {
            let mut cluster = Cluster::at_level(level);
            cluster.restart(HOUR);
            let first = cluster.clock.stamp(cluster.at(wrong), cluster.now_us());
            assert_eq!(first.now_ms, cluster.meta().stamp_ms, "before the comparison");

            cluster.run(2 * ROUND, &[wrong, 0, 0]);
            assert_eq!((cluster.error_ms(), cluster.world.state.clock.clock_offsets_ms()), (0, &[][..]), "{wrong}");
            let off_ms = cluster.clock.stamp(cluster.at(wrong), cluster.now_us()).off_ms;
            assert_eq!(off_ms, Some(wrong).filter(|ms| ms.abs() >= HOUR));
            assert_eq!(cluster.meta().time.is_some(), level == FeatureLevel::NEWEST);
        }
    }
}

#[test]
fn supers_that_do_not_answer_do_not_make_a_majority_for_a_jump() {
    let mut cluster = Cluster::new();
    cluster.round(HOUR, |_| [Reading::Missing; 2].into());
    assert_eq!(cluster.error_ms(), 0);
}

#[test]
fn a_window_is_protected_by_each_clock_while_no_majority_agrees() {
    let mut cluster = Cluster::new();
    cluster.declare(2 * HOUR + MINUTE, 2 * MINUTE).unwrap();
    cluster.restart(2 * HOUR);
    cluster.run(2 * MINUTE, &[-3 * HOUR, 0]);
    assert!(cluster.error_ms() < -HOUR && cluster.is_excused);
    cluster.run(2 * MINUTE, &[-3 * HOUR, 0]);
    assert!(!cluster.is_excused);
}

#[test]
fn the_time_follows_a_corrected_clock_forward_at_once() {
    let mut cluster = Cluster::new();
    cluster.restart(2 * HOUR);
    cluster.run(ROUND, &[-HOUR]);
    cluster.declare(MINUTE, 30 * MINUTE).unwrap();
    cluster.run(2 * MINUTE, &[0]);
    assert_eq!((cluster.error_ms(), cluster.is_excused), (0, true));
    assert_eq!(cluster.world.state.clock.large_jump_ms(), Some(HOUR));
}

#[test]
fn a_round_is_decided_again_after_a_jump_but_not_after_other_corrections() {
    let mut cluster = Cluster::new();
    let mut settle_after = |jump_ms, differing_ms| {
        let settle = cluster.world.settlement(&SimulatedRound::default());
        let now_ms = settle.now_ms;
        let after = cluster.world.state.clock.time_changed_at();
        let clocks = ClockOffsets { majority_ms: None, differing_ms };
        cluster.world.apply(Command::AdjustTime(AdjustTime { now_ms, after, jump_ms, clocks })).reply.unwrap();
        cluster.world.now_ms = cluster.meta().stamp_ms;
        cluster.world.apply(Command::Settle(Box::new(settle))).reply
    };

    assert!(matches!(settle_after(HOUR, Vec::new()), Err(Rejection::StaleSettlement { .. })));
    assert!(matches!(settle_after(0, Vec::from([MINUTE])), Ok(Reply::Settled { .. })));
}

#[test]
fn a_window_that_a_jump_skipped_is_protected_for_its_length() {
    let mut cluster = Cluster::new();
    cluster.declare(MINUTE, 2 * MINUTE).unwrap();
    cluster.run(MINUTE, &[2 * HOUR]);
    for _ in 0..2 * MINUTE / ROUND {
        cluster.run(ROUND, &[2 * HOUR]);
        assert!(cluster.is_excused);
    }

    cluster.run(2 * ROUND, &[2 * HOUR]);
    assert!(!cluster.is_excused);
}

#[test]
fn a_short_start_with_a_wrong_clock_does_no_lasting_harm() {
    let mut cluster = Cluster::new();
    let now_ms = cluster.true_ms;
    let digest = Digest::of(b"transfer");
    let from = node("B");
    let to = node("A");
    let expires_ms = cluster.at(HOUR);
    let answer = Transferred { amount: Points(9), credited: Points(9), wallet: Points::ZERO };
    let last = LastTransfer { sequence: 1, digest, answer, expires_ms, to: Some(to), receipts: None };
    let empty = Wallet {
        balance: Points::ZERO,
        empty_since_ms: Some(now_ms),
        transfer: Some(last),
        retired_ms: None,
        status: None,
        former: None,
    };
    cluster.world.restore([RowWrite::Wallet(from, Some(empty))]);

    let key = Digest::of(b"key");
    let class = Operation::SetClass { node: node("A"), class: 1 };
    cluster.world.operate_once(key, None, class.clone()).reply.unwrap();
    cluster.declare(5 * MINUTE, 30 * MINUTE).unwrap();
    let hour = cluster.meta().calendar.as_ref().unwrap().hour;

    cluster.restart(MINUTE);
    cluster.run(MINUTE, &[40 * DAY]);
    assert_eq!(cluster.error_ms(), 40 * DAY);
    cluster.world.operate_once(Digest::of(b"other"), None, class).reply.unwrap();
    cluster.restart(MINUTE);
    cluster.run(3 * MINUTE, &[0]);

    assert_eq!((cluster.error_ms(), cluster.is_excused), (0, true));
    assert_eq!(cluster.meta().calendar.as_ref().unwrap().hour, hour, "the month's uptime is kept");
    assert!(cluster.world.state.answered_request(&key).is_some());
    let replay =
        Transfer { from, sequence: 1, expires_ms, to, amount: 9, digest, now_ms, key: None, proof: None, via: None };
    assert_eq!(cluster.world.state.answer_to_transfer(&replay), Some(Ok(Reply::Transferred(answer))));
    cluster.declare(HOUR, HOUR).unwrap();
    cluster.world.check_consistency();
}

#[test]
fn a_jump_is_confirmed_after_a_day_of_running_time() {
    let mut cluster = Cluster::new();
    cluster.run(ROUND, &[HOUR]);
    let stamp_ms = cluster.meta().stamp_ms;
    cluster.run(ROUND, &[3 * DAY]);
    assert_eq!(cluster.world.state.clock.confirmed_ms(), cluster.true_ms, "the second jump does not age the first");

    cluster.world.state.advance_time(stamp_ms + (4 * DAY - HOUR) as u64);
    assert_eq!(cluster.world.state.clock.jumps().len(), 1);
    cluster.world.state.advance_time(cluster.meta().stamp_ms + ROUND as u64);
    assert_eq!(cluster.world.state.clock.confirmed_ms(), cluster.meta().stamp_ms);
}

#[test]
fn a_confirmed_time_slows_down_for_clocks_that_stay_behind() {
    let mut cluster = Cluster::confirmed_ahead(3 * MINUTE);
    assert_eq!(cluster.world.state.clock.majority_offset_ms(), Some(-3 * MINUTE));
    cluster.declare(MINUTE, MINUTE).unwrap();
    cluster.run(MINUTE + ROUND, &[0]);
    assert!(cluster.is_excused, "by the clock");

    cluster.run(9 * MINUTE - ROUND, &[0]);
    assert_eq!(cluster.error_ms(), 3 * MINUTE);
    cluster.run(2 * MINUTE, &[0]);
    assert_eq!(cluster.error_ms(), 2 * MINUTE);
    cluster.run(4 * MINUTE, &[0]);
    assert_eq!((cluster.error_ms(), cluster.world.state.clock.majority_offset_ms()), (0, None));
}

#[test]
fn an_operator_rewinds_the_time_to_the_clocks() {
    let refused = |reply: Result<Reply, Rejection>| matches!(reply, Err(Rejection::Malformed { .. }));
    assert!(refused(Cluster::new().operate(Operation::RewindTime { true_ms: START_MS })), "nothing to rewind");
    assert!(refused(Cluster::at_level(FeatureLevel::FOUR).operate(Operation::ConfirmTime)));

    let mut cluster = Cluster::confirmed_ahead(40 * DAY);
    let permit = Operation::IssuePermit { digest: Digest::of(b"p"), role: TrustedRole::Super, valid_ms: 60_000 };
    cluster.operate(permit).unwrap();
    let wrong_ms = cluster.world.now_ms;
    let wrong_index = cluster.meta().applied;
    let stale = cluster.world.settlement(&SimulatedRound::default());
    assert!(refused(cluster.operate(Operation::ConfirmTime)));
    assert!(refused(cluster.operate(Operation::RewindTime { true_ms: cluster.at(HOUR) })), "the clocks are wrong");

    let rewound = cluster.operate(Operation::RewindTime { true_ms: cluster.at(MINUTE) });
    assert_eq!((rewound, cluster.error_ms()), (Ok(Reply::Changed { count: 40 * DAY as u64 }), 0));
    assert_eq!(
        cluster.world.state.permits(0).map(|permit| permit.expires_ms).collect::<Vec<_>>(),
        [cluster.at(MINUTE)]
    );
    assert_eq!(cluster.world.state.clock.ordered_ms(wrong_index, wrong_ms), cluster.true_ms);
    assert!(cluster.meta().calendar.as_ref().unwrap().hour < cluster.at(DAY) / HOUR as u64);
    assert_eq!(cluster.world.state.clock.large_jump_ms(), None, "the operator needs no alert");

    // Commands that were in flight do not bring the wrong time back.
    assert!(matches!(
        cluster.world.apply(Command::Settle(Box::new(stale))).reply,
        Err(Rejection::StaleSettlement { .. })
    ));
    cluster.world.apply(Command::Leave(Leave { node: node("A"), now_ms: wrong_ms })).reply.unwrap();
    cluster.run(2 * MINUTE, &[0]);
    assert_eq!((cluster.error_ms(), cluster.world.state.clock.majority_offset_ms()), (0, None));
}

#[test]
fn a_restore_with_a_wrong_clock_is_taken_back_too() {
    let mut cluster = Cluster::new();
    let founder = cluster.meta().seats[0].holder.clone();
    let restore = Restore { genesis: Genesis([9; 16]), founder, now_ms: cluster.at(DAY), level: FeatureLevel::NEWEST };
    cluster.world.apply(Command::Restore(Box::new(restore))).reply.unwrap();
    cluster.restart(0);
    cluster.run(ROUND, &[0]);
    assert_eq!(cluster.error_ms(), 0);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(seeds(4, 48, 48)))]

    /// The clock of a single super jumps about, and is right at the end.
    #[test]
    fn wrong_clocks_leave_history_ordered_and_the_time_right(
        errors in prop::collection::vec((-3_i64..=3, any::<bool>()), 1..24),
    ) {
        let mut cluster = Cluster::new();
        let mut rounds = Vec::new();
        let mut confirmed_ms = 0;
        for (days, restarts) in errors.into_iter().chain([(0, false)]) {
            if restarts {
                cluster.restart(0);
            }
            cluster.run(ROUND, &[days * DAY]);
            let clock = &cluster.world.state.clock;
            prop_assert!(confirmed_ms <= clock.confirmed_ms() && clock.jumps().len() <= UNCONFIRMED_JUMPS);
            confirmed_ms = clock.confirmed_ms();
            rounds.push((cluster.meta().applied, cluster.meta().settled_ms));
        }

        prop_assert_eq!(cluster.error_ms(), 0);
        prop_assert!(rounds.iter().map(|(index, ms)| cluster.world.state.clock.ordered_ms(*index, *ms)).is_sorted());
    }
}
