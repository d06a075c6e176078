//! Walks all alert codes across a restart and a pause.
//!
//! The sources are the real ones, and a restart empties them. The test supplies only what they get from outside: the
//! state, messages, measurements, and Raft's list of the members. These come late after a restart.

use std::collections::BTreeMap;

use api::status::AlertCode;
use config::TlsFiles;
use kernel::model::access::{Forgery, NamedOperator, OperatorRole};
use kernel::model::checks::{
    CheckColumns, CheckOutcome, CheckReport, CheckedRound, HostReason, OldCause, PoolPlace, Renewal, Verdict,
};
use kernel::model::members::HelloRejection;
use kernel::model::policies::{Description, FuelUse};
use kernel::model::records::{Batch, RecordSet, Validator};
use kernel::model::restore::RestoreReport;
use kernel::model::rounds::LargeDeductions;
use kernel::model::time::Jump;
use kernel::observe::rounds::link::{Doubts, Path, PathState};
use kernel::replay::history_reach::HistoryUsage;
use kernel::rules::records::attempts::LostAttempts;
use kernel::rules::records::collector::Collectors;
use kernel::rules::records::copies::{Copies, Holdings, StorageReport};
use kernel::rules::time::clock::{Clock, OwnClock, StateTime};
use kernel::{ClusterId, Digest, Genesis, LogIndex, Seat, Settings, Term, testing};
use net::listen::certificate::Certificate;
use notify::Kind;
use notify::delivery::HookState;
use raft::Exclusion;
use wire::statements::AuditReport;

use super::condition::tests::member;
use super::tracker::tests::samples;
use super::*;
use crate::notify::Reporter;
use crate::policy_manager::{FileAlerts, Obstacle, ProposalResult, Waiting};
use crate::records::hub::{DiskReport, SelfChecks};
use crate::rounds::link_watch::Contact;
use crate::test_cluster::TestCluster;

const PASSED: Verdict = Verdict { outcome: CheckOutcome::Passed, reason: 0, value: 0 };

const VALIDATORS: [NodeId; 2] = [NodeId([21; 32]), NodeId([22; 32])];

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
    history: history::Latest,
    disks: BTreeMap<NodeId, DiskReport>,
    connected: BTreeMap<NodeId, SelfChecks>,
    storage: BTreeMap<NodeId, StorageReport>,
    audit_reports: AuditReports,
    collectors: Collectors,
    certificate: Option<ServedCertificate>,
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
    reporter: Reporter,
    /// What the hooks have got.
    sent: Arc<Mutex<Vec<Kind>>>,
}

fn sink_into(sent: &Arc<Mutex<Vec<Kind>>>) -> Sink {
    let sent = Arc::clone(sent);
    Sink::new(move |notification| sent.lock().push(notification.kind))
}

fn certificate_until(year: i32) -> ServedCertificate {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::new(["localhost".into()]).unwrap();
    params.not_after = rcgen::date_time_ymd(year, 1, 1);

    let folder = tempfile::tempdir().unwrap();
    let files = TlsFiles { cert: folder.path().join("cert.pem"), key: folder.path().join("key.pem") };
    std::fs::write(&files.cert, params.self_signed(&key).unwrap().pem()).unwrap();
    std::fs::write(&files.key, key.serialize_pem()).unwrap();
    ServedCertificate::new(Certificate::load(&files).unwrap())
}

fn unsealed_batch() -> Batch {
    Batch {
        number: 1,
        log_index: LogIndex(1),
        ordered_ms: 0,
        round: RoundId(1),
        set_size: 2,
        policy: Digest::of(b"signing"),
        attempt: 0,
        first_sequence: 1,
        count: 1,
        bytes: 1,
        expires_ms: u64::MAX,
        records: Vec::new(),
        sealed: None,
        disputed: None,
    }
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

        cluster.policy.is_paying = code != AlertCode::PayStopped;
        if code == AlertCode::MembersRefused {
            // The ban lasts longer than a super waits for the next attempt.
            cluster.policy.ban_rounds = if round_s == 1 { 200 } else { 30 };
        }

        let sent = Arc::default();
        let reporter = Reporter::new("super".into(), Vec::new(), sink_into(&sent));
        let scene =
            Self { code, is_broken: true, cluster, round_s, seconds: 0, process: Process::default(), reporter, sent };
        scene.refuse_member();
        scene
    }

    fn refuse_member(&self) {
        let (node, state) = (self.cluster.nodes[0], &self.cluster.state);
        let is_banned = state.members[&node].ban(state.rounds.settled).is_some_and(|ban| !ban.is_over);
        if self.has(AlertCode::MembersRefused) && !is_banned {
            let full = HelloRejection::Full { what: "the super".into(), retry_ms: 0 };
            self.process.refused.insert(node, "a", &full, state);
        }
    }

    fn has(&self, code: AlertCode) -> bool {
        self.is_broken && self.code == code
    }

    fn restart(&mut self) {
        let outages = OutageWatch::resume(self.process.outages.open().to_vec());
        self.process = Process { outages, ..Process::default() };
        self.reporter = Reporter::new("super".into(), self.reporter.alerts.open().to_vec(), sink_into(&self.sent));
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
        self.cluster.policy.is_paying = true;
        self.process.certificate = None;
        for node in std::mem::take(&mut self.cluster.down) {
            self.process.refused.remove(&node);
        }
    }

    /// Each event comes as seldom as its alert allows.
    fn settle(&mut self) {
        // A repaired node returns when its ban has ended.
        for node in self.cluster.nodes.clone() {
            if !self.is_broken && !self.cluster.state.members.queue.contains(&node) {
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
        link.note_round(&doubts, Contact { has_pinged: true, is_reached: true }, 0);
        load.note_round((self.has(AlertCode::SuperOverloaded) && rounds % 5 != 2).then_some(900));

        if rounds.is_multiple_of(11) {
            self.refuse_member();
        }
        refused.update(&self.cluster.state);
    }

    /// The state with the causes that it stores.
    fn state(&self) -> State {
        let mut state = self.cluster.state.clone();
        state.policies.for_test().slots[0].row.has_held_moves = self.has(AlertCode::MovesHeld);
        if self.has(AlertCode::ForgedCommand) {
            let via = state.group.seats[0].holder.node;
            let time_ms = state.clock.stamp_ms;
            let forgery = Forgery { via, leader: via, count: 1, time_ms, round: RoundId(1), kind: "owner".into() };
            state.access.for_test().forgeries = Some(vec![forgery]);
        }
        if self.has(AlertCode::TimeJumped) {
            let jump = Jump { size_ms: 864_000_000, at_ms: state.clock.stamp_ms, is_checked: false };
            state.clock.for_test().corrections.get_or_insert_default().jumps.push(jump);
        }
        if self.has(AlertCode::TokenExpiring) {
            let role = OperatorRole::Auditor;
            let digest = Digest([1; 32]);
            let operator =
                NamedOperator { name: "dana".into(), role, digest, added_ms: 0, expires_ms: Some(1), creator: None };
            state.access.for_test().operators = Some(vec![operator]);
        }
        if self.has(AlertCode::RestoreUnconfirmed) {
            let report = RestoreReport { backup_ms: 0, restored_ms: 1, recovered_until_ms: None, findings: Vec::new() };
            state.restores.for_test().history.get_or_insert_default().report = Some(report);
        }
        if self.has(AlertCode::PoolOld) {
            let missed = Some(OldCause::AllFailed);
            state.checks.for_test().pool_renewal =
                Some(Renewal { round: RoundId(1), settled_ms: 0, missed, is_interrupted: true });
            let member = state.members.for_test().by_key.get_mut(&self.cluster.nodes[0]).unwrap();
            member.profile.service.get_or_insert_default().place =
                Some(PoolPlace { ip: None, passed: None, is_old: true });
        }

        let validator =
            |node: NodeId| Validator { node, name: String::new(), address: String::new(), has_connected: true };
        state.records.for_test().validators.set = VALIDATORS.map(validator).into();
        state.settings.for_test().active.statement_rounds = 1;
        state.records.for_test().counters.sequence = 1;
        if self.has(AlertCode::BatchStuck) {
            state.records.for_test().batches.insert(1, Arc::new(unsealed_batch()));
            state.records.for_test().index.pending.insert(1);
        }

        let mut row = state.policies.values().next().unwrap().clone();
        if self.has(AlertCode::PolicyCannotRun) {
            row.unready_seats.extend([(Seat(0), "no memory".to_owned())]);
        }
        if self.has(AlertCode::PolicyFailing) {
            state.settings.for_test().level = kernel::FeatureLevel::SIX;
            state.policies.for_test().slots[0].row.faults_in_a_row = Some(1);
        }

        let round = state.rounds.settled;
        if self.has(AlertCode::PolicyFuelHigh) {
            let usage = state.policies.for_test().usage.get_or_insert_default();
            usage.high_ban_fuel = Some(FuelUse { round, fuel: 190_000_000, members: 4 });
        }
        if self.has(AlertCode::LargeDeductions) {
            let (policy, points) = (Digest::of(b"reward"), kernel::Points(60));
            state.policies.for_test().slots[0].row.large_deductions =
                Some(vec![LargeDeductions { policy, first_round: RoundId(1), last_round: round, points, members: 6 }]);
        }

        row.description.reasons = vec!["answered {number} for /a.iso".into(), "answered {number} for /b.iso".into()];
        state.policies.for_test().by_digest.insert(Digest::of(b"check"), row);
        let [.., check] = &mut state.policies.for_test().slots;
        check.row.active = (!self.has(AlertCode::CheckMissing)).then(|| Digest::of(b"check"));
        let is_off = self.code == AlertCode::PoolEmpty && !self.is_broken;
        state.settings.for_test().active.set("checks.mode", if is_off { "off" } else { "observe" }).unwrap();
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
            let mut columns = CheckColumns::unchecked(state.members.queue.len());
            (0..state.members.queue.len()).for_each(|at| columns.set(at, verdict.into()));
            columns
        };
        let seats = (0..).map(Seat).zip([verdict, PASSED].map(columns)).collect();
        let checks = CheckReport { policy: state.slot(Slot::Check).row.active, seats, ..CheckReport::default() };
        CheckedRound { round: state.rounds.settled, queue: state.members.queue.clone(), is_suspect: false, checks }
    }

    fn health(&mut self) -> Health {
        let state = self.state();
        let checked = self.checked(&state);
        let now_us = self.seconds * 1_000_000;
        let now_ms = state.clock.stamp_ms + self.seconds % self.round_s * 1_000;
        let clock_ms = now_ms + if self.has(AlertCode::ClockOff) { 600_000 } else { 0 };

        if self.has(AlertCode::OtherCluster) && self.process.seconds.is_multiple_of(600) {
            let other = ClusterId { genesis: Genesis([9; 16]), ..state.group.cluster.clone() }.to_string();
            (1..=5).for_each(|byte| self.process.other_cluster.note(NodeId([byte; 32]), &other, &state));
        }

        self.hear_validators(&state, now_us);
        self.measure_history();
        let history_max_bytes = if self.has(AlertCode::HistoryShort) { 1_000_000 } else { 9_000_000 };
        let config_files = self.file_alerts();
        if self.code == AlertCode::CertificateExpiring {
            let year = if self.is_broken { 2001 } else { 4000 };
            self.process.certificate.get_or_insert_with(|| certificate_until(year));
        }

        let hook = match self.process.seconds {
            _ if !self.has(AlertCode::HookFailing) => HookState::Working,
            ..=30 => HookState::Unknown,
            _ => HookState::Failing,
        };

        let old_backup = backup::old_backup(&state, now_ms, self.has(AlertCode::BackupOld).into());
        let process = &mut self.process;
        let validators = ValidatorReadings {
            connected: process.connected.clone(),
            too_old: Default::default(),
            twins: Default::default(),
            is_disk_low: process.disks.iter().filter_map(|(node, disk)| Some((*node, disk.is_low()?))).collect(),
            copies: Copies::count(&state, &process.storage, now_ms),
            audit_reports: &process.audit_reports,
            own_term: Some(Term(1)),
        };
        process.clock.observe(StateTime::of(&state), now_us);
        let mut health = Health {
            members: (1..=3).map(|number| member(number, Some(true))).collect(),
            leader: Some(NodeId([1; 32])),
            leads: true,
            has_measured_voters: true,
            history: process.history.reach(&HistoryDemand::of(&state), history_max_bytes),
            is_history_judged: process.history.is_judged(),
            config_files,
            hooks: vec![("webhook", hook)],
            old_backup,
            expiring_certificate: process.certificate.as_ref().and_then(expiry::certificate),
            stuck_batches: process.collectors.stuck().collect(),
            clock: process.clock.judge(clock_ms, now_us),
            doubted_paths: process.link.troubles(),
            overload: process.load.overload(),
            refused_members: process.refused.waiting(&state),
            other_cluster: process.other_cluster.expected(&state),
            checks: process.checks.update(&state, (process.rounds > 0).then_some(&checked)),
            large_outages: process.outages.update(&state),
            ..Health::of_state(&state, NodeId([1; 32]), 0, &[], now_ms).with_validators(&state, &validators)
        };
        if self.is_broken {
            self.add_group_reading(&mut health);
        }
        health
    }

    /// The validators connect one after the other. Each reports a low disk after its hello, and its audit later.
    fn hear_validators(&mut self, state: &State, now_us: u64) {
        for (node, connects_at) in VALIDATORS.into_iter().zip([0, 20]) {
            let has = |code| self.has(code) && node == VALIDATORS[1];
            if self.process.seconds < connects_at || has(AlertCode::ValidatorsMissing) {
                continue;
            }

            let is_refused = has(AlertCode::StatementRefused);
            if self.process.seconds > 30 {
                let report = AuditReport {
                    checked: RoundId(1),
                    settlement: None,
                    problem: (is_refused || has(AlertCode::StatementUnchecked)).then(|| "it cannot continue".into()),
                    is_difference: is_refused,
                    signatures: Vec::new(),
                };
                self.process.audit_reports.insert(node, Term(1), report);
            }

            let record = RecordSet::of(state.group.cluster.genesis, 1..=1);
            let stored = if has(AlertCode::RecordsFewCopies) { RecordSet::default() } else { record };
            let is_disk_low = has(AlertCode::ValidatorDiskLow);
            let connected_for = Duration::from_secs(self.process.seconds - connects_at);
            let has_reported = connected_for >= Duration::from_secs(10);
            let unreachable = has(AlertCode::ValidatorUnreachable).then_some(VALIDATORS[0]);
            let self_checks = SelfChecks {
                connected_for,
                is_file_gone: has_reported.then_some(has(AlertCode::ValidatorFileGone)),
                cannot_write: false,
                clock: match (has_reported, has(AlertCode::ValidatorClockOff)) {
                    (false, _) => OwnClock::Unknown,
                    (true, false) => OwnClock::Right,
                    (true, true) => OwnClock::Off(300_000),
                },
                unreachable: has_reported.then(|| unreachable.into_iter().collect()),
            };
            self.process.connected.insert(node, self_checks);

            let holdings = Holdings { stored, ..Holdings::default() };
            self.process
                .storage
                .insert(node, StorageReport { holdings, is_connected: true, ..StorageReport::default() });
            self.process
                .disks
                .entry(node)
                .and_modify(|disk| disk.note(is_disk_low))
                .or_insert_with(DiskReport::of_new_stream);
        }

        let none_lost = LostAttempts::default();
        let attached = self.process.storage.keys().map(|node| (*node, &none_lost)).collect();
        self.process.collectors.tick(now_us, state, &attached);
    }

    /// The first measurement is just within the limit, which is too little to end an alert. Then rounds grow.
    fn measure_history(&mut self) {
        let usage = HistoryUsage {
            oldest: RoundId(1),
            oldest_ms: Some(0),
            newest: RoundId(1),
            bytes: 1_000_000,
            recent_round_bytes: Some(if self.process.seconds > 40 { 2_000 } else { 950 }),
            share_percent: 100,
            keyframe_rounds: 999,
        };
        self.process.history.usage = (self.process.seconds > 20).then_some(usage);
    }

    /// The policy of the file compiles for more than half a minute after each start.
    fn file_alerts(&self) -> FileAlerts {
        let description = Description::default();
        let policy = testing::PolicyUpload::new(Slot::Ban, b"edited", description).digest();
        let waiting = |obstacle| Some(ProposalResult::Waiting(Waiting { slot: Slot::Ban, policy, obstacle }));
        let of_result = |result| FileAlerts::of_edit(&self.cluster.state, Some(b"edited"), result);

        match self.code {
            _ if !self.is_broken => FileAlerts::default(),
            AlertCode::ConfigNotLoaded => FileAlerts::of_edit(&self.cluster.state, None, None),
            AlertCode::PolicyUnapproved | AlertCode::ConfigNotApplied if self.process.seconds <= 20 => of_result(None),
            AlertCode::PolicyUnapproved | AlertCode::ConfigNotApplied if self.process.seconds <= 40 => {
                of_result(waiting(Obstacle::Compiling))
            }
            AlertCode::PolicyUnapproved => of_result(waiting(Obstacle::FailedStep("no leader".into()))),
            AlertCode::ConfigNotApplied => {
                of_result(Some(ProposalResult::Refused { component: "ban.wasm".into(), findings: Vec::new() }))
            }
            _ => FileAlerts::default(),
        }
    }

    /// Raft knows its members half a minute after the start, and compares their states with the first round.
    fn add_group_reading(&self, health: &mut Health) {
        let has_read = self.process.seconds > 30;
        match self.code {
            AlertCode::SuperSilent => health.members[2].reachable = has_read.then_some(false),
            AlertCode::SuperBehind => health.members[2].lag = Some(if has_read { 5_000 } else { u64::MAX }),
            AlertCode::SuperDistant if !has_read => health.has_measured_voters = false,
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
            // One walk has a super that has excluded itself, and the other a difference that the leader finds.
            AlertCode::StateDiverged if self.round_s == 1 => {
                (health.members[2].reachable, health.members[2].diverged) = (Some(false), has_read);
            }
            AlertCode::StateDiverged => health.diverged = (self.process.rounds > 0).into(),
            AlertCode::SuperExcluded => health.exclusion = Some(Exclusion::Removed { at: 1, reason: String::new() }),
            AlertCode::SuperFileGone => health.exclusion = Some(Exclusion::FileGone { file: "super.redb".into() }),
            AlertCode::TimeJumped => health.members.truncate(1),

            // These do not come from Raft.
            AlertCode::ValidatorsMissing
            | AlertCode::ValidatorUnreachable
            | AlertCode::ValidatorFileGone
            | AlertCode::ValidatorClockOff
            | AlertCode::ValidatorDiskLow
            | AlertCode::RecordsFewCopies
            | AlertCode::BatchStuck
            | AlertCode::StatementRefused
            | AlertCode::StatementUnchecked
            | AlertCode::PolicyUnapproved
            | AlertCode::ConfigNotApplied
            | AlertCode::ConfigNotLoaded
            | AlertCode::HistoryShort
            | AlertCode::BackupOld
            | AlertCode::CertificateExpiring
            | AlertCode::RestoreUnconfirmed
            | AlertCode::PayStopped
            | AlertCode::PolicyFuelHigh
            | AlertCode::LargeDeductions
            | AlertCode::PoolOld
            | AlertCode::ChangesLost
            | AlertCode::HookFailing
            | AlertCode::SuperOverloaded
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

        for step in 0..4_000 {
            tokio::time::advance(Duration::from_secs(step_s)).await;
            self.seconds += step_s;
            self.process.seconds += step_s;
            if self.seconds.is_multiple_of(self.round_s) {
                self.settle();
            }

            let health = self.health();
            let loses_events = self.has(AlertCode::ChangesLost);
            let tracker = &mut self.process.tracker;
            tracker.update(tokio::time::Instant::now().into_std(), &health);
            let mut firing = tracker.announced();
            firing.retain(|alert| alert.code == name);
            let is_firing = loses_events || !firing.is_empty();
            self.reporter.has_lost_events = loses_events;
            self.reporter.report_alerts(firing, tracker);

            // The first steps may show the alert before a source has noticed what it has missed.
            if self.is_broken && is_firing && step * step_s >= 10 {
                break;
            }
            if !self.is_broken && self.reporter.alerts.open().is_empty() {
                break;
            }
        }
        std::mem::take(&mut *self.sent.lock())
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
