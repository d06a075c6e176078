//! Walks all alert codes across a restart and a pause.
//!
//! The sources that count rounds or collect events are the real ones, and a restart empties them. What a super reads from
//! Raft, its connections and its files is given as a reading, which is missing at first after a restart.

use api::view::AlertCode;
use kernel::checks::report::{CheckColumns, CheckReport, CheckedRound};
use kernel::checks::result::{CheckOutcome, HostReason, Verdict};
use kernel::members::HelloRejection;
use kernel::operator::names::{NamedOperator, OperatorRole};
use kernel::round::link::{Doubts, Path, PathState};
use kernel::signed::forgery::Forgery;
use kernel::time::Jump;
use kernel::time::clock::{Clock, StateTime};
use kernel::{ClusterId, Digest, Genesis, Seat, Settings};
use notify::Kind;
use wire::statements::AuditReport;

use super::health::tests::member;
use super::tracker::tests::samples;
use super::*;
use crate::notify::open_alerts::OpenAlerts;
use crate::test_cluster::TestCluster;

const PASSED: Verdict = Verdict { outcome: CheckOutcome::Passed, reason: 0, value: 0 };

/// What a restart erases.
#[derive(Default)]
struct Process {
    seconds: u64,
    rounds: u64,
    clock: Clock,
    link: LinkWatch,
    load: LoadWatch,
    refused: RefusedMembers,
    other_cluster: OtherCluster,
    checks: CheckWatch,
    outages: OutageWatch,
    tracker: AlertTracker,
}

/// A cluster that has the cause of one alert until it is repaired, and the super that leads it.
struct Scene {
    code: AlertCode,
    is_broken: bool,
    cluster: TestCluster,
    round_s: u64,
    seconds: u64,
    process: Process,
    open: OpenAlerts,
}

impl Scene {
    fn new(code: AlertCode, round_s: u64) -> Self {
        let (members, down) = match code {
            AlertCode::LargeOutage => (50, 12),
            AlertCode::OtherCluster | AlertCode::RoundsSuspect => (4, 4),
            AlertCode::MembersRefused => (4, 1),
            _ => (4, 0),
        };
        let mut cluster = TestCluster::new(Settings { interval_ms: round_s * 1_000, ..Settings::default() }, members);
        cluster.down.extend(cluster.nodes.iter().take(down));

        let open = OpenAlerts::new(Vec::new());
        Self { code, is_broken: true, cluster, round_s, seconds: 0, process: Process::default(), open }
    }

    fn has(&self, code: AlertCode) -> bool {
        self.is_broken && self.code == code
    }

    fn restart(&mut self) {
        let outages = OutageWatch::resume(self.process.outages.open().to_vec());
        self.process = Process { outages, ..Process::default() };
    }

    /// The super gets the rounds of its pause afterwards, but has seen none of their events.
    async fn pause(&mut self) {
        for _ in 0..30 {
            self.cluster.settle(0);
            self.process.refused.update(&self.cluster.state);
        }
        self.seconds += 30 * self.round_s;
        tokio::time::advance(Duration::from_secs(30 * self.round_s)).await;
    }

    fn repair(&mut self) {
        self.is_broken = false;
        for node in std::mem::take(&mut self.cluster.down) {
            self.process.refused.remove(&node);
        }
    }

    /// Each event comes as seldom as its alert allows.
    fn settle(&mut self) {
        // A repaired node returns when its ban has ended.
        for node in self.cluster.nodes.clone() {
            if !self.is_broken && !self.cluster.state.queue.contains(&node) {
                self.cluster.join(node);
            }
        }

        self.cluster.settle(0);
        self.process.rounds += 1;
        let Process { rounds, link, load, refused, .. } = &self.process;

        let mut doubts = Doubts::default();
        if self.has(AlertCode::LinkDoubted) && rounds.is_multiple_of(3) {
            doubts.add(Path::Ipv6, PathState::Silent);
        }
        link.note_round(&doubts);
        load.note_round((self.has(AlertCode::SuperOverloaded) && rounds % 5 != 2).then_some(900));

        if self.has(AlertCode::MembersRefused) && rounds.is_multiple_of(11) {
            let full = HelloRejection::Full { what: "the super".into(), retry_ms: 0 };
            refused.insert(self.cluster.nodes[0], "a", &full, &self.cluster.state);
        }
        refused.update(&self.cluster.state);
    }

    /// The state with the causes that it stores.
    fn state(&self) -> State {
        let mut state = self.cluster.state.clone();
        state.slots[0].row.has_held_moves = self.has(AlertCode::MovesHeld);
        if self.has(AlertCode::ForgedCommand) {
            let via = state.meta.seats[0].holder.node;
            let time_ms = state.meta.stamp_ms;
            let forgery = Forgery { via, leader: via, count: 1, time_ms, round: RoundId(1), kind: "owner".into() };
            state.meta.forgeries = Some(vec![forgery]);
        }
        if self.has(AlertCode::TimeJumped) {
            let jump = Jump { size_ms: 864_000_000, at_ms: state.meta.stamp_ms, is_checked: false };
            state.meta.time.get_or_insert_default().jumps.push(jump);
        }
        if self.has(AlertCode::TokenExpiring) {
            let role = OperatorRole::Auditor;
            let digest = Digest([1; 32]);
            let operator =
                NamedOperator { name: "dana".into(), role, digest, added_ms: 0, expires_ms: Some(1), creator: None };
            state.meta.operators = Some(vec![operator]);
        }

        let mut row = state.policies.values().next().unwrap().clone();
        if self.has(AlertCode::PolicyCannotRun) {
            row.unready_seats.extend([(Seat(0), "no memory".to_owned())]);
        }
        if self.has(AlertCode::PolicyFailing) {
            state.meta.level = kernel::FeatureLevel::SIX;
            state.slots[0].row.faults_in_a_row = Some(1);
        }

        row.description.reasons = vec!["answered {number} for /a.iso".into(), "answered {number} for /b.iso".into()];
        state.policies.insert(Digest::of(b"check"), row);
        let [.., check] = &mut state.slots;
        check.row.active = (!self.has(AlertCode::CheckMissing)).then(|| Digest::of(b"check"));
        let is_off = self.code == AlertCode::PoolEmpty && !self.is_broken;
        state.meta.settings.set("checks.mode", if is_off { "off" } else { "observe" }).unwrap();
        state
    }

    fn checked(&self, state: &State) -> CheckedRound {
        let asks_for_first_file = self.process.rounds % 7 == 6;
        let passed = Verdict { reason: if asks_for_first_file { 1 } else { 2 }, ..PASSED };
        let verdict = match self.code {
            _ if !self.is_broken => passed,
            AlertCode::ChecksVoid => HostReason::NoRoute.into(),
            AlertCode::ChecksDisagree => HostReason::Refused.with(80),
            AlertCode::CheckFaults => HostReason::Fault.into(),
            AlertCode::ChecksExcused if asks_for_first_file => {
                Verdict { outcome: CheckOutcome::Failed, reason: 1, value: 404 }
            }
            _ => passed,
        };

        let columns = |verdict: Verdict| {
            let mut columns = CheckColumns::unchecked(state.queue.len());
            (0..state.queue.len()).for_each(|at| columns.set(at, verdict.into()));
            columns
        };
        let seats = (0..).map(Seat).zip([verdict, PASSED].map(columns)).collect();
        let checks = CheckReport { policy: state.slot(Slot::Check).row.active, seats, ..CheckReport::default() };
        CheckedRound { round: state.meta.settled, queue: state.queue.clone(), is_suspect: false, checks }
    }

    fn health(&mut self) -> Health {
        let state = self.state();
        let checked = self.checked(&state);
        let now_us = self.seconds * 1_000_000;
        let now_ms = state.meta.stamp_ms + self.seconds % self.round_s * 1_000;
        let clock_ms = now_ms + if self.has(AlertCode::ClockOff) { 600_000 } else { 0 };

        if self.has(AlertCode::OtherCluster) && self.process.seconds.is_multiple_of(600) {
            let other = ClusterId { genesis: Genesis([9; 16]), ..state.meta.cluster.clone() }.to_string();
            (1..=5).for_each(|byte| self.process.other_cluster.note(NodeId([byte; 32]), &other, &state));
        }

        let process = &mut self.process;
        process.clock.observe(StateTime::of(&state.meta), now_us);
        let mut health = Health {
            members: (1..=3).map(|number| member(number, Some(true))).collect(),
            leader: Some(NodeId([1; 32])),
            leads: true,
            is_history_judged: true,
            clock: process.clock.judge(clock_ms, now_us),
            doubted_paths: process.link.findings(),
            overload: process.load.findings(),
            refused_members: process.refused.alert(&state),
            other_cluster: process.other_cluster.alert(&state),
            checks: process.checks.update(&state, Some(&checked)),
            large_outages: process.outages.update(&state),
            ..Health::of_state(&state, NodeId([1; 32]), 0, now_ms)
        };
        if self.is_broken {
            self.add_reading(&mut health);
        }
        health
    }

    /// A slow source has its first reading half a minute after the start, or with the first round.
    fn add_reading(&self, health: &mut Health) {
        let has_read = self.process.seconds > 30;
        let alert = self.code.alert("", "");
        match self.code {
            AlertCode::SuperSilent => health.members[2].reachable = has_read.then_some(false),
            AlertCode::SuperBehind | AlertCode::SuperDistant if !has_read => health.members[2].reachable = None,
            AlertCode::SuperBehind => health.members[2].lag = Some(5_000),
            AlertCode::SuperDistant => {
                let replica = store::Replica { key: NodeId([3; 32]), address: "far:1".into(), name: String::new() };
                let round_trip = Duration::from_secs(1);
                health.distant_member = Some(raft::DistantMember { replica, round_trip, needed_heartbeat: round_trip });
            }
            AlertCode::NoMajority => {
                health.members[1..].iter_mut().for_each(|member| member.reachable = has_read.then_some(false));
                health.leader = None;
            }
            AlertCode::NoRounds => {
                health.settled_round = RoundId(1);
                health.settled_ago = Duration::from_secs(self.process.seconds);
            }
            AlertCode::StateDiverged => health.diverged = (self.process.rounds > 0).into(),
            AlertCode::SuperExcluded => health.exclusion = Some("empty its data_dir".into()),

            AlertCode::ValidatorsMissing => health.validators = vec![("v".into(), false)],
            AlertCode::ValidatorDiskLow if has_read => health.low_disks = vec!["v".into()],
            AlertCode::ValidatorDiskLow => health.has_unknown_disk = true,
            AlertCode::RecordsFewCopies => health.copies = CopiesHealth::missing(has_read),
            AlertCode::BatchStuck => {
                health.unsealed_batches = Some((7, 7));
                health.stuck_batches.extend(has_read.then_some(7));
            }
            AlertCode::StatementRefused | AlertCode::StatementUnchecked if has_read => {
                let report = AuditReport {
                    checked: RoundId(1),
                    settlement: None,
                    problem: Some("it cannot continue".into()),
                    is_difference: self.code == AlertCode::StatementRefused,
                    signatures: Vec::new(),
                };
                health.audit_reports = vec![("v".into(), report)];
            }
            AlertCode::StatementRefused | AlertCode::StatementUnchecked => {
                health.unreported_validators = vec!["v".into()];
            }

            AlertCode::PolicyUnapproved | AlertCode::ConfigNotApplied | AlertCode::ConfigNotLoaded => {
                health.config_files.is_staging = !has_read;
                health.config_files.not_applied = has_read.then_some(alert);
            }
            AlertCode::HistoryShort if !has_read => health.is_history_judged = false,
            AlertCode::CertificateExpiring => health.expiring_certificate = Some(alert),
            AlertCode::RestoreUnconfirmed => health.payout_hold = Some(alert),
            AlertCode::TimeJumped => health.members.truncate(1),
            // The causes of these take long to set up, so they come as finished alerts, in a list that takes any.
            AlertCode::HistoryShort | AlertCode::PayStopped | AlertCode::PoolOld | AlertCode::ChangesLost => {
                health.checks.alerts.push(alert);
            }

            // The real sources find these.
            AlertCode::SuperOverloaded
            | AlertCode::ClockOff
            | AlertCode::ForgedCommand
            | AlertCode::TokenExpiring
            | AlertCode::OtherCluster
            | AlertCode::RoundsSuspect
            | AlertCode::LargeOutage
            | AlertCode::LinkDoubted
            | AlertCode::MembersRefused
            | AlertCode::MovesHeld
            | AlertCode::PolicyCannotRun
            | AlertCode::PolicyFailing
            | AlertCode::CheckMissing
            | AlertCode::ChecksVoid
            | AlertCode::ChecksDisagree
            | AlertCode::ChecksExcused
            | AlertCode::CheckFaults
            | AlertCode::PoolEmpty => {}
        }
    }

    /// Runs until the super announces the alert, or until the alert has ended after a repair. Returns what hooks get.
    async fn run(&mut self) -> Vec<Kind> {
        let name = self.code.name();
        let step_s = self.round_s.min(10);
        let mut sent = Vec::new();

        for step in 0..2_000 {
            tokio::time::advance(Duration::from_secs(step_s)).await;
            self.seconds += step_s;
            self.process.seconds += step_s;
            if self.seconds.is_multiple_of(self.round_s) {
                self.settle();
            }

            let health = self.health();
            let tracker = &mut self.process.tracker;
            tracker.update(tokio::time::Instant::now().into_std(), &health);
            let mut firing = tracker.announced();
            firing.retain(|alert| alert.code == name);
            sent.extend(self.open.update(&firing, tracker).iter().map(|change| change.kind));

            // The first steps may show the alert before a source has noticed what it has missed.
            if self.is_broken && !firing.is_empty() && step * step_s >= 10 {
                return sent;
            }
            if !self.is_broken && self.open.open().is_empty() {
                return sent;
            }
        }
        sent
    }
}

async fn walk_all_codes(round_s: u64) {
    let mut wrong = Vec::new();
    for code in AlertCode::ALL.iter().copied() {
        let mut scene = Scene::new(code, round_s);
        let at_first = scene.run().await;
        scene.restart();
        let after_restart = scene.run().await;
        scene.pause().await;
        let after_pause = scene.run().await;
        scene.repair();
        let after_repair = scene.run().await;

        let sent = [at_first, after_restart, after_pause, after_repair];
        // Only hooks get `changes_lost`.
        let exports_zero =
            code == AlertCode::ChangesLost || samples(&scene.process.tracker, code).contains(&"} 0".into());
        if sent != [vec![Kind::Alert], vec![], vec![], vec![Kind::Resolved]] || !exports_zero {
            wrong.push(format!("{code:?}: sent {sent:?}; exports 0: {exports_zero}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test(start_paused = true)]
async fn only_the_repair_ends_an_alert_with_rounds_of_a_second() {
    walk_all_codes(1).await;
}

#[tokio::test(start_paused = true)]
async fn only_the_repair_ends_an_alert_with_rounds_of_five_minutes() {
    walk_all_codes(300).await;
}
