//! Applies random commands, valid and invalid ones. Checks that nothing panics, that all invariants hold, that
//! two replicas have the same state, and that the stored rows restore it. The seed is a constant, so a failure can be
//! repeated.

use std::collections::BTreeMap;

use test_support::seeds;

use super::stored_rows::{check_encoding, check_roundtrip};
use super::world::{SimulatedRound, World, node, policy};
use crate::apply::idempotency::request_digest;
use crate::base::limits::{COMPENSATION_POINTS, COMPENSATIONS, SELECTED_NODES};
use crate::base::random::Random;
use crate::model::members::OwnerAction;
use crate::model::policies::{Fault, FaultKind, Slot, Tariff};
use crate::model::rounds::{Bits, Indexed};
use crate::testing::{self, NativePolicy, PolicyUpload};
use crate::{
    Amount, Answer, AuthMethod, Chunk, Claim, ClusterEvent, Command, Compensation, Digest, FeatureLevel, Ip, Leave,
    NodeId, Operate, OperateIf, OperateOnce, Operation, Outcome, Points, ProtocolVersion, Ready, Rejection, Reply,
    ReportOutdated, RoundId, RowWrite, Seat, SettingChange, Settings, Settle, Standing, Super, Unready,
};

const SEED: u64 = 0x9e37_79ba;
const POLICIES: [&str; 12] = [
    "flat",
    "all:-7",
    "count",
    "tariff:5000,3",
    "broken",
    "strikes:1,2,3,4",
    "strikes:2,3,5,60",
    "lenient",
    "tyrant:2",
    "broken-ban",
    "clears:2,3",
    "row:2,3",
];

/// The test is meaningful only if its commands cause each of these [`cases`].
const COMMON_CASES: &str = "settled, stale, joined, full, outdated, excluded, readmitted, claimed, overclaim, expired, \
    fault, held, active, ask, closed, forgotten, paid out";
/// Only a long run is sure to cause these.
const RARE_CASES: &str = "slow down, banned, stale sequence, deferred, lifted, closed before, returned";

fn commands() -> u32 {
    seeds(2_000, 50_000, 50_000)
}

#[test]
fn invariants_hold_over_random_commands() {
    check_invariants(|_| FeatureLevel::NEWEST, 5);
}

#[test]
fn invariants_hold_while_a_cluster_is_upgraded_through_all_levels() {
    check_invariants(|step| FeatureLevel(step * (FeatureLevel::NEWEST.0 + 1) / commands()), 2);
}

/// Applies random commands. `level_at` returns the feature level for each step.
fn check_invariants(level_at: fn(u32) -> FeatureLevel, min_per_case: u32) {
    let mut settings = Settings::default();
    for (key, value) in [
        ("round.interval_ms", "3600000"),
        ("guardrails.forget_days", "1"),
        ("guardrails.probation_rounds", "3"),
        ("guardrails.members", "30"),
        ("guardrails.rows_factor", "2"),
        ("guardrails.group_members", "12"),
        ("guardrails.joins_round", "3"),
        ("guardrails.joins_group_round", "2"),
        ("guardrails.moves_rounds", "20"),
    ] {
        settings.set_unchecked(key, value).unwrap();
    }

    let mut generator = CommandGenerator(Random::new(SEED));
    let mut world = World::at_level(level_at(0), settings, &["flat", "strikes:1,2,3,4"]);
    let mut case_counts: BTreeMap<&'static str, u32> = BTreeMap::new();
    for step in 0..commands() {
        if world.state.settings.level < level_at(step) {
            world.raise_level(level_at(step));
        }

        let command = generator.command(&mut world);
        if step % 20 == 0 {
            check_roundtrip(&command);
        }
        let outcome = world.apply_quickly(command);
        if step % 20 == 0 {
            check_encoding(&outcome.writes);
        }

        for case in cases(&outcome) {
            *case_counts.entry(case).or_default() += 1;
        }
        if step % 400 == 0 {
            world.check_consistency();
        }
    }
    world.check_consistency();

    // At the latest possible time, no computation may overflow.
    world.now_ms = u64::MAX;
    for _ in 0..seeds(200, 1_000, 1_000) {
        let command = generator.command(&mut world);
        world.apply_quickly(command);
    }
    world.check_consistency();

    let (min_common, min_rare) = seeds((1, 0), (min_per_case, min_per_case), (min_per_case, min_per_case));
    for (names, min) in [(COMMON_CASES, min_common), (RARE_CASES, min_rare)] {
        for case in names.split(", ") {
            assert!(case_counts.get(case).copied().unwrap_or(0) >= min, "{case}: {case_counts:?}");
        }
    }
}

/// The cases that a command caused. The test counts them.
fn cases(outcome: &Outcome) -> Vec<&'static str> {
    let mut all = Vec::new();
    if outcome.writes.iter().any(|write| matches!(write, RowWrite::Profile(_, None))) {
        all.push("forgotten");
    }

    all.extend(match &outcome.reply {
        Ok(Reply::Settled { .. }) => Some("settled"),
        Ok(Reply::Joined { .. }) => Some("joined"),
        Ok(Reply::Payout { is_new: false, .. }) => Some("closed before"),
        Ok(_) => None,
        Err(Rejection::StaleSettlement { .. }) => Some("stale"),
        Err(Rejection::Full { .. }) => Some("full"),
        Err(Rejection::SlowDown) => Some("slow down"),
        Err(Rejection::OutdatedVersion { .. }) => Some("outdated"),
        Err(Rejection::Banned { .. }) => Some("banned"),
        Err(Rejection::StaleSequence { .. }) => Some("stale sequence"),
        Err(Rejection::Expired { .. }) => Some("expired"),
        Err(Rejection::Overclaim { .. }) => Some("overclaim"),
        Err(_) => None,
    });

    for event in &outcome.events {
        all.extend(match event {
            ClusterEvent::Moved(moved) if moved.to == Standing::Probation => Some("readmitted"),
            ClusterEvent::Moved(moved) if moved.to.is_excluded() => Some("excluded"),
            ClusterEvent::Moved(moved) if moved.from == Standing::Banned => Some("lifted"),
            ClusterEvent::Claimed { answer: Ok(_), .. } => Some("claimed"),
            ClusterEvent::Policy { kind, .. } => Some(kind.name()),
            ClusterEvent::AskOperator { .. } => Some("ask"),
            ClusterEvent::Owner { .. } => None,
            ClusterEvent::Disconnect(_) => Some("closed"),
            ClusterEvent::Round(record) if record.deferred > 0 => Some("deferred"),
            ClusterEvent::Round(_)
            | ClusterEvent::Moved(_)
            | ClusterEvent::Claimed { .. }
            | ClusterEvent::Leader { .. }
            | ClusterEvent::Validators { .. }
            | ClusterEvent::Changed(_) => None,
            ClusterEvent::Payout(payout) => (payout.paid.members > 0).then_some("paid out"),
            ClusterEvent::Ordered(_) => Some("ordered"),
            ClusterEvent::Sealed(_) => Some("sealed"),
            ClusterEvent::Checked(_) => Some("checked"),
        });
    }
    all
}

/// Generates random commands.
pub(super) struct CommandGenerator(pub(super) Random);

impl CommandGenerator {
    fn next(&mut self) -> u64 {
        self.0.next_u64()
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.0.below(bound)
    }

    fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }

    fn choose<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.0.index(all.len())]
    }

    /// A number from the whole range. The ends of the range are likely, because they find the most bugs.
    fn any_number(&mut self) -> u64 {
        match self.below(5) {
            0 => 0,
            1 => u64::MAX,
            2 => i64::MAX as u64,
            3 => self.below(100),
            _ => self.next() >> self.below(64),
        }
    }

    fn node(&mut self) -> NodeId {
        node(&format!("N{:02}", self.below(70)))
    }

    fn bytes(&mut self, longest: u64) -> Vec<u8> {
        let len = self.below(longest);
        (0..len).map(|_| self.next() as u8).collect()
    }

    pub(super) fn command(&mut self, world: &mut World) -> Command {
        world.now_ms = match self.below(40) {
            0 => world.now_ms.saturating_add(self.below(100_000_000)),
            1 => world.now_ms.saturating_sub(self.below(10_000_000)),
            _ => world.now_ms.saturating_add(self.below(60_000)),
        };

        let now_ms = world.now_ms;
        match self.below(100) {
            0..30 => Command::Settle(Box::new(self.settle(world))),
            30..42 => {
                let mut settle = self.settle(world);
                for _ in 0..=self.below(2) {
                    self.corrupt(&mut settle);
                }
                Command::Settle(Box::new(settle))
            }
            42..60 => {
                let mut join = world.join(&format!("N{:02}", self.below(70)));
                join.ip = self.choose(&[
                    Ip::V4([127, 0, 0, 1]),
                    Ip::V4([10, 0, 0, 9]),
                    Ip::V4([10, 0, 0, 77]),
                    Ip::V4([10, 0, 1, 1]),
                    Ip::V6([0x20; 16]),
                ]);
                if self.one_in(20) {
                    join.version = ProtocolVersion { major: 0, minor: self.next() as u16 };
                }
                if self.one_in(50) {
                    join.name = String::from_utf8_lossy(&self.bytes(60)).into_owned();
                }
                Command::Join(join)
            }
            60..65 => Command::Leave(Leave { node: self.node(), now_ms }),
            65..67 => {
                let version = ProtocolVersion { major: 0, minor: self.below(3) as u16 };
                Command::ReportOutdated(ReportOutdated { node: self.node(), version, now_ms })
            }
            67..69 => {
                let address = self.choose(&[None, Some("bank 1"), Some("bank 2"), Some("0x12")]).map(String::from);
                world.owner_request(self.node(), OwnerAction::SetPayoutAddress { address })
            }
            69..82 => Command::Claim(self.claim(world)),
            82..95 => {
                let operation = self.operation(world);
                let reason = if self.one_in(50) { "x".repeat(self.below(400) as usize) } else { "by chance".into() };
                let operate = Operate { by: AuthMethod::Token, reason, now_ms, operation, author: None };
                match self.below(20) {
                    0 => Command::OperateIf(OperateIf { tag: world.state.settings_tag(), operate }),
                    1 => Command::OperateIf(OperateIf { tag: world.state.policies_tag(), operate }),
                    2 => {
                        let key = Digest::of(&[now_ms as u8 % 16]);
                        let request = request_digest(&operate.operation, &operate.reason);
                        Command::OperateOnce(Box::new(OperateOnce { key, request, tag: None, operate }))
                    }
                    _ => Command::Operate(operate),
                }
            }
            95..99 => self.policy_command(world),
            _ if self.one_in(3) => {
                let index = (world.state.group.membership_index.0 + self.below(4)).saturating_sub(1);
                let count = self.choose(&[0, 1, 1, 1, 1, 1, 2, 2, 3, 8, 9]);
                testing::update_supers(index, (0..count).map(|_| self.random_super()).collect(), now_ms)
            }
            _ if self.one_in(2) => testing::start_term(self.below(50), self.node(), now_ms),
            _ => testing::create(testing::creation(self.node(), Settings::default(), now_ms)),
        }
    }

    fn random_super(&mut self) -> Super {
        let name = self.choose(&["super", "s1", "s2", "s3", "s4", "s5", "s6", "s7", "s8", "s9"]);
        let key = if self.one_in(30) { self.node() } else { node(name) };
        Super { node: key, name: name.into(), address: "a:1".into() }
    }

    fn settle(&mut self, world: &World) -> Settle {
        let mostly_up = self.choose(&[3, 10, 50]);
        let mut observed = SimulatedRound::default();
        for node in world.state.members.queue.iter() {
            if self.one_in(mostly_up) {
                let missing = if self.one_in(5) { &mut observed.unknown } else { &mut observed.down };
                missing.insert(*node);
            }
        }

        observed.causes = if self.one_in(4) { self.below(16) as u8 } else { 0 };
        let kinds = [FaultKind::Trap, FaultKind::Deadline, FaultKind::NotPrepared, FaultKind::Fuel];
        observed.ban_fault = self.one_in(30).then(|| self.choose(&kinds));
        observed.reward_fault = self.one_in(30).then(|| self.choose(&kinds));
        world.settlement(&observed)
    }

    /// Changes a settlement at random, but only to values that a decoded command can have. Most results are invalid.
    fn corrupt(&mut self, settle: &mut Settle) {
        let report = &mut settle.report;
        match self.below(20) {
            0 => settle.round = RoundId(self.any_number()),
            1 => settle.settings_version = self.any_number(),
            2 => settle.reward.policy = None,
            3 => settle.ban.policy = Some(policy(self.choose(&POLICIES))),
            4 => report.presence = self.bytes(60),
            5 => report.presence.iter_mut().for_each(|code| *code = self.next() as u8),
            6 => report.return_requests = Bits::zeros(self.below(90) as usize),
            7 => report
                .addresses
                .push(Indexed { index: self.any_number() as u32, value: "x".repeat(self.below(90) as usize) }),
            8 => report.seats.iter_mut().for_each(|seat| {
                seat.seat = Seat(self.next() as u8);
                seat.grace_until = RoundId(self.any_number());
                seat.rtt = self.bytes(60).into_iter().map(u16::from).collect();
            }),
            9 => report.pinged.iter_mut().for_each(|seats| *seats = self.next() as u8),
            10 => report.guard_result.causes = self.next() as u8,
            11 => settle.now_ms = self.choose(&[0, settle.now_ms.saturating_add(100_000_000)]),
            12 => settle.reward.answer = Answer::Fault(Fault { kind: FaultKind::Log, message: "m".repeat(2_000) }),
            _ => self.corrupt_columns(settle),
        }
    }

    fn corrupt_columns(&mut self, settle: &mut Settle) {
        if let Answer::Columns(columns) = &mut settle.ban.answer {
            match self.below(9) {
                0 => columns.strikes.truncate(self.below(40) as usize),
                1 => columns.standing.push(self.next() as u8),
                2 => columns.standing.iter_mut().for_each(|code| *code = self.below(4) as u8),
                3 => columns.standing.iter_mut().for_each(|code| *code = self.below(6) as u8),
                4 => columns.until.iter_mut().for_each(|until| *until = self.any_number() as u32),
                5 => columns.reasons.iter_mut().for_each(|code| *code = self.below(4) as u16),
                6 => columns.strikes.iter_mut().for_each(|strikes| *strikes = self.next() as u16),
                7 => columns.delta = self.bytes(200),
                _ => columns.standing.fill(3),
            }
        }

        if let Answer::Columns(columns) = &mut settle.reward.answer {
            match self.below(6) {
                0 => columns.points.push(1),
                1 => columns.points.iter_mut().for_each(|points| *points = self.any_number() as i64),
                2 => columns.points.iter_mut().for_each(|points| *points = 900 - self.below(2_000) as i64),
                3 => columns.reasons.iter_mut().for_each(|code| *code = self.below(3) as u16),
                4 => columns.delta = self.bytes(200),
                _ => {
                    let bp = self.any_number() as u32;
                    let min = self.below(1_200) as u32;
                    columns.tariff = Tariff { overclaim_bp: bp, overclaim_min: min, record_fee: 0, record_fee_kib: 0 };
                }
            }
        }
    }

    fn claim(&mut self, world: &World) -> Claim {
        let node = self.node();
        let last = world.state.members.get(&node).and_then(|member| member.profile.claim.as_ref());
        let next = last.map_or(1, |last| last.sequence.saturating_add(1));
        let sequence = match self.below(10) {
            0 => self.below(50),
            1 => next.saturating_sub(1),
            _ => next.saturating_add(self.below(3)),
        };

        let digest = match last {
            Some(last) if self.one_in(5) => last.digest,
            _ => Digest::of(&self.next().to_le_bytes()),
        };
        let amount = match self.below(6) {
            0 => Amount::All,
            1 => Amount::Exactly(self.any_number()),
            _ => Amount::Exactly(1 + self.below(60)),
        };

        let ahead = if self.one_in(10) { self.below(200_000_000) } else { 600_000 };
        let to = if self.one_in(3) { self.node() } else { node };
        let expires_ms = world.state.clock.stamp_ms.saturating_add(ahead).saturating_sub(self.choose(&[0, 0, 900_000]));
        Claim { expires_ms, to, digest, ..testing::claim(node, sequence, amount, world.now_ms) }
    }

    fn operation(&mut self, world: &World) -> Operation {
        let slot = self.choose(&Slot::ALL);
        // Most policies are not staged at any one time, so a few draws look for one that is.
        let draws = [(); 3].map(|()| self.choose(&POLICIES));
        let policy_name =
            draws.into_iter().find(|name| world.state.policies.contains_key(&policy(name))).unwrap_or(draws[0]);
        let settled = world.state.rounds.settled;

        match self.below(14) {
            0 => Operation::AcceptRound,
            1 if self.one_in(4) => Operation::RemoveAbsentMembers { days: self.below(2) },
            1 => Operation::AcceptMoves(slot),
            2 => Operation::Ban {
                node: self.node(),
                rounds: if self.one_in(5) { self.any_number() } else { self.below(9) },
            },
            3 if self.one_in(3) => Operation::RemoveMember(self.node()),
            3 => Operation::LiftNodes((0..self.below(4)).map(|_| self.node()).collect()),
            4 => {
                let since = RoundId(settled.0.saturating_sub(self.below(10)));
                Operation::LiftPolicy { policy: policy(policy_name), since }
            }
            5 if self.one_in(3) => {
                let minimum = if self.one_in(5) { self.any_number() } else { self.below(30) };
                testing::close_payout(&world.state, &self.below(100).to_string(), minimum)
            }
            5 => Operation::Compensate(
                (0..self.below(3))
                    .map(|_| Compensation {
                        node: self.node(),
                        points: Points(self.choose(&[1, 50, 0, -1, COMPENSATION_POINTS, i64::MAX])),
                        round: RoundId(self.below(settled.0 + 2)),
                        reason: String::new(),
                    })
                    .collect(),
            ),
            6 if self.one_in(2) => {
                let line = Compensation { node: self.node(), points: Points(1), round: settled, reason: String::new() };
                Operation::CompensateOnce { key: Digest::of(&self.bytes(1)), lines: vec![line] }
            }
            6 => Operation::SetClass { node: self.node(), class: self.next() as u32 },
            7 => Operation::ChangeSettings(self.changes()),
            8 => Operation::ApplyFileSettings(self.changes()),
            9 => {
                let round = self.one_in(2).then(|| RoundId((settled.0 + 5).saturating_sub(self.below(6))));
                Operation::Activate {
                    slot: NativePolicy::parse(policy_name).slot(),
                    policy: policy(policy_name),
                    round,
                }
            }
            10 if self.one_in(3) => Operation::EmergencyActivate {
                slot: NativePolicy::parse(policy_name).slot(),
                policy: policy(policy_name),
                round: None,
            },
            10 => Operation::Rollback(slot),
            11 => Operation::SetBuiltin { slot, policy: policy(policy_name) },
            12 if self.one_in(2) => {
                let policy = self.one_in(2).then(|| policy(policy_name));
                Operation::SetShadow { slot: NativePolicy::parse(policy_name).slot(), policy }
            }
            12 => Operation::StoreFilePolicy { slot, policy: policy(policy_name) },
            _ if self.one_in(100) => Operation::LiftNodes(vec![self.node(); SELECTED_NODES + 1]),
            _ if self.one_in(100) => {
                let line = Compensation { node: self.node(), points: Points(1), round: settled, reason: String::new() };
                Operation::Compensate(vec![line; COMPENSATIONS + 1])
            }
            _ => Operation::Activate { slot, policy: Digest::of(&self.bytes(4)), round: None },
        }
    }

    /// Random changes of settings, some of them invalid.
    fn changes(&mut self) -> Vec<SettingChange> {
        let keys = [
            ("guardrails.probation_rounds", 5),
            ("guardrails.moves_rounds", 30),
            ("guardrails.wallet_fee", 3),
            ("guardrails.bans_round_min", 4),
            ("guardrails.tariff_max", 1_200),
            ("guard.suspect_rounds", 4),
            ("guardrails.notice_rounds", 6),
            ("guardrails.notice_always", 3),
            ("round.ping_timeout_ms", 9_000),
            ("no.such_key", 2),
        ];

        let count = self.below(3);
        let change = |generator: &mut Self| {
            let (key, below) = generator.choose(&keys);
            SettingChange { key: key.into(), value: generator.below(below).to_string() }
        };
        (0..count).map(|_| change(self)).collect()
    }

    fn policy_command(&mut self, world: &World) -> Command {
        let now_ms = world.now_ms;
        let policy_name = self.choose(&POLICIES);
        let mut upload = PolicyUpload::native(policy_name);
        match self.below(5) {
            0 => Command::Ready(Ready { seat: Seat(self.below(2) as u8), policy: policy(policy_name) }),
            1 => {
                if self.one_in(2) {
                    upload.description.memory_bytes = self.below(400) as u32;
                }
                let config = self.choose(&["{}", "{\"a\":1}"]).into();
                PolicyUpload { config, by: AuthMethod::File, ..upload }.stage(now_ms)
            }
            2 => upload.chunks().remove(0),
            3 => {
                let component = Digest::of(&[self.below(6) as u8]);
                let size = self.below(9) as u32;
                let offset = self.below(9) as u32;
                Command::Chunk(Chunk { component, size, offset, bytes: self.bytes(9) })
            }
            _ if self.one_in(4) => {
                let seat = Seat(self.below(2) as u8);
                let why = "é".repeat(self.below(150) as usize);
                Command::Unready(Unready { seat, policy: policy(policy_name), reason: why })
            }
            _ => {
                Command::Ready(missing_readiness(world).unwrap_or(Ready { seat: Seat(0), policy: policy(policy_name) }))
            }
        }
    }
}

/// By chance alone, a policy would hardly ever be ready on all supers, and so would never become active.
fn missing_readiness(world: &World) -> Option<Ready> {
    POLICIES.into_iter().map(policy).find_map(|policy| {
        let ready = &world.state.policies.get(&policy)?.ready_seats;
        let seat = world.state.group.seats.iter().map(|row| row.seat).find(|seat| !ready.contains(seat))?;
        Some(Ready { seat, policy })
    })
}
