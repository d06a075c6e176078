//! The notifications of a super and of a watcher about one member, with the default timing.

use std::future::ready;
use std::path::Path;
use std::sync::{Arc, Mutex};

use kernel::model::members::OwnerAction;
use kernel::{Command, Leave, Operation, Settings};
use notify::condition::Condition;
use notify::delivery::{FailureKind, Message, Notifier};
use notify::{Kind, Subject};
use rest::bus::Events;
use views::NodeObservation;

use super::*;
use crate::alerts::TestSuper;
use crate::test_cluster::TestCluster;

fn reporter() -> (Reporter, impl Fn() -> Vec<Kind>) {
    let sent = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&sent);
    let sink = Sink::new(move |notification| shared.lock().unwrap().push(notification.kind));
    (Reporter::new("super".into(), Vec::new(), sink), move || std::mem::take(&mut *sent.lock().unwrap()))
}

/// A cluster, and a watcher of its first member.
struct Watched {
    cluster: TestCluster,
    node: NodeId,
    condition: Condition,
}

impl Watched {
    fn new() -> Self {
        let cluster = TestCluster::new(Settings::default(), 4);
        Self { node: cluster.nodes[0], cluster, condition: Condition::default() }
    }

    /// What the watcher sends after it has read the member, from a super to which the member has no stream.
    fn read(&mut self) -> Vec<Kind> {
        let node = self.node;
        let state = &self.cluster.state;
        let warnings = self.cluster.warnings(8).all_of(state, &node);
        let observation = NodeObservation { now_ms: state.clock.stamp_ms, warnings, ..NodeObservation::default() };
        let detail = views::node_detail(&node, &state.members[&node], &observation, state);

        let condition = self.condition.updated(&detail, Duration::from_secs(60)).unwrap();
        let changes = condition.changes_since(&self.condition, Subject { node, name: None, time_ms: 0 });
        self.condition = condition;
        changes.iter().map(|notification| notification.kind).collect()
    }

    /// Settles rounds. Returns what the watcher sends, each with the number of rounds until then.
    fn rounds(&mut self, count: u32) -> Vec<(u32, Kind)> {
        let round = |number| {
            self.cluster.settle(0);
            self.read().into_iter().map(move |kind| (number, kind))
        };
        (1..=count).flat_map(round).collect()
    }

    fn act(&mut self, action: OwnerAction) {
        assert!(self.cluster.ask_as_owner(self.node, action));
    }

    /// What a super sends for all commands so far.
    fn sent_by_super(&self, leader: Leader) -> Vec<Kind> {
        let events = Events::new(1);
        let (reporter, sent) = reporter();
        let mut members = ReportedMembers::default();
        let all = self.cluster.log.iter().flat_map(|(_, outcome)| &outcome.events);
        all.for_each(|event| events.publish_cluster_event(event, &self.cluster.state));

        for event in events.stored().iter() {
            reporter.send(members.after_event(event, &self.cluster.state, |_| None), leader);
        }
        sent()
    }
}

#[test]
fn a_crash_is_reported_as_offline_although_the_ban_comes_first() {
    use Kind::{Banned, Offline, Online, Recovered, Suspended, Warned, Warning};
    let mut watched = Watched::new();
    watched.cluster.down.insert(watched.node);
    assert_eq!(watched.rounds(70), [(1, Warning), (2, Warned), (3, Suspended), (5, Banned), (6, Offline)]);

    let late = &mut Watched { condition: Condition::default(), cluster: watched.cluster.clone(), ..watched };
    assert_eq!(late.read(), [Offline, Banned], "a watcher that starts later reports it too");

    watched.cluster.down.clear();
    assert!(watched.cluster.join(watched.node));
    assert_eq!(watched.rounds(2), [(1, Recovered), (2, Online), (2, Kind::Cleared)]);

    assert_eq!(watched.sent_by_super(Leader::This), [Warned, Suspended, Banned, Recovered]);
    assert_eq!(watched.sent_by_super(Leader::Other), []);
}

#[test]
fn a_banned_node_that_runs_is_offline_only_if_it_does_not_return() {
    for returns in [true, false] {
        let mut watched = Watched::new();
        assert!(watched.cluster.operate(Operation::Ban { node: watched.node, rounds: 20 }));
        watched.cluster.down.insert(watched.node);
        assert_eq!(watched.rounds(21), [(1, Kind::Banned)]);

        if returns {
            watched.cluster.down.clear();
            assert!(watched.cluster.join(watched.node));
            assert_eq!(watched.read(), [Kind::Recovered]);
        }

        let kinds: Vec<Kind> = watched.rounds(9).into_iter().map(|(_, kind)| kind).collect();
        assert_eq!(kinds, Vec::from_iter((!returns).then_some(Kind::Offline)));
    }
}

#[test]
fn a_goodbye_is_reported_as_offline_after_the_maintenance() {
    let mut watched = Watched::new();
    watched.act(OwnerAction::DeclareMaintenance { start_ms: None, duration_ms: 3_600_000 });
    watched.cluster.apply(Command::Leave(Leave { node: watched.node, now_ms: 0 })).unwrap();
    assert_eq!(watched.rounds(10), []);
    watched.act(OwnerAction::EndMaintenance { start_ms: None });
    assert_eq!(watched.rounds(1), [(1, Kind::Offline)]);
    assert_eq!(watched.sent_by_super(Leader::This), [Kind::Maintenance; 2]);
}

#[test]
fn an_objection_its_answer_and_a_retirement_are_reported() {
    let mut watched = Watched::new();
    let node = watched.node;

    assert!(watched.cluster.operate(Operation::Ban { node, rounds: 20 }));
    watched.act(OwnerAction::Object { reason: "it was up".into() });
    assert_eq!(watched.read(), [Kind::Banned]);

    assert!(watched.cluster.operate(Operation::AnswerObjection {
        node,
        accepted: false,
        reason: "no".into(),
        number: None
    }));
    assert_eq!(watched.read(), [Kind::Answer]);

    watched.act(OwnerAction::Retire { reason: String::new() });
    assert_eq!(watched.rounds(30), [(1, Kind::Retired)]);
    assert_eq!(watched.sent_by_super(Leader::This), [Kind::Banned, Kind::Objection, Kind::Answer, Kind::Retired]);
}

#[test]
fn a_super_reports_lost_events() {
    let (mut reporter, sent) = reporter();
    reporter.has_lost_events = true;
    let mut leader = TestSuper::new(Leader::This);
    leader.run(&[]);
    (0..10).for_each(|_| reporter.report_alerts(Vec::new(), &leader.tracker));
    assert_eq!(sent(), [Kind::Alert, Kind::Resolved]);
}

/// Runs a super with two hooks for ten seconds. Returns the kinds that each hook has accepted.
async fn run_with_hooks(
    folder: &Path,
    open: &mut Vec<OpenAlert>,
    firing: &[Alert],
    works: [bool; 2],
) -> [Vec<Kind>; 2] {
    let mut notifier = Notifier::new(&config::NotifyConfig::default());
    let accepted = Arc::new(Mutex::new([Vec::new(), Vec::new()]));
    for (hook, works) in works.into_iter().enumerate() {
        let accepted = Arc::clone(&accepted);
        notifier.add_hook(
            "webhook",
            hook.to_string(),
            Some(folder.join(hook.to_string())),
            move |message: Arc<Message>| {
                if !works {
                    return ready(Err(FailureKind::Temporary.error("busy")));
                }
                accepted.lock().unwrap()[hook].extend(message.notifications.iter().map(|it| it.kind));
                ready(Ok(()))
            },
        );
    }

    let mut reporter = Reporter::new("super".into(), open.clone(), notifier.sink().unwrap());
    let mut leader = TestSuper::new(Leader::This);
    // No alert fires at the start of a process.
    reporter.report_alerts(Vec::new(), &leader.tracker);
    leader.run(firing);
    reporter.report_alerts(leader.tracker.announced(), &leader.tracker);

    *open = reporter.alerts.open().to_vec();
    notifier.finish().await;
    accepted.lock().unwrap().clone()
}

#[tokio::test(start_paused = true)]
async fn after_a_restart_only_the_hook_that_lacks_an_alert_gets_it() {
    let folder = tempfile::tempdir().unwrap();
    let open = &mut Vec::new();
    let firing = [Alert::new("batch_stuck", "stuck", "hint")];

    assert_eq!(run_with_hooks(folder.path(), open, &firing, [true, false]).await, [vec![Kind::Alert], vec![]]);
    assert_eq!(run_with_hooks(folder.path(), open, &firing, [true, true]).await, [vec![], vec![Kind::Alert]]);
    assert_eq!(run_with_hooks(folder.path(), open, &[], [true, true]).await, [[Kind::Resolved]; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_broken_hook_and_a_restart_take_the_end_of_an_alert_from_no_hook() {
    for has_crashed in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let open = &mut Vec::new();
        run_with_hooks(folder.path(), open, &[Alert::new("batch_stuck", "stuck", "hint")], [true, false]).await;
        if has_crashed {
            open.clear();
        }

        assert_eq!(run_with_hooks(folder.path(), open, &[], [true, true]).await, [[Kind::Resolved]; 2]);
        assert_eq!(run_with_hooks(folder.path(), open, &[], [true, true]).await.concat(), []);
    }
}

/// A cluster, and what a super reports about it.
struct Operated {
    cluster: TestCluster,
    node: NodeId,
    members: ReportedMembers,
    /// The kinds that only programs got.
    symptoms: Vec<Kind>,
}

impl Operated {
    fn new() -> Self {
        let cluster = TestCluster::new(Settings::default(), 4);
        let mut operated =
            Self { node: cluster.nodes[0], cluster, members: ReportedMembers::default(), symptoms: Vec::new() };
        assert_eq!(operated.rounds(1), []);
        operated
    }

    /// Settles rounds, and restarts the super after each one. Returns the kinds that people read.
    fn rounds(&mut self, count: u32) -> Vec<Kind> {
        let mut all = Vec::new();
        for _ in 0..count {
            self.cluster.settle(0);

            let events = Events::new(1);
            let state = &self.cluster.state;
            for (_, outcome) in self.cluster.log.drain(..) {
                outcome.events.iter().for_each(|event| events.publish_cluster_event(event, state));
            }
            if state.members[&self.node].hot.strikes == 1 {
                events.publish_warning(1, state.rounds.settled, &self.node, None, "1 of 5 misses");
            }

            all.extend(self.members.after_round(state));
            all.extend(events.stored().iter().filter_map(|event| self.members.after_event(event, state, |_| None)));
            self.members = serde_json::from_str(&serde_json::to_string(&self.members).unwrap()).unwrap();
            assert_eq!(self.members.after_round(state), []);
        }

        self.symptoms.extend(all.iter().filter(|sent| sent.is_symptom).map(|sent| sent.kind));
        all.iter().filter(|sent| !sent.is_symptom).map(|sent| sent.kind).collect()
    }

    fn fail(&mut self, rounds: u32) -> Vec<Kind> {
        self.cluster.down.insert(self.node);
        let kinds = self.rounds(rounds);
        self.cluster.down.clear();
        kinds
    }
}

#[test]
fn the_operator_reads_down_and_up_and_programs_get_each_step() {
    use Kind::{Cleared, Recovered, Suspended, Warned, Warning};
    let mut operated = Operated::new();
    assert_eq!([operated.fail(1), operated.rounds(4)].concat(), []);
    assert_eq!(operated.fail(4), [Kind::Down]);
    assert_eq!(operated.rounds(4), [Kind::Up]);
    assert_eq!(operated.symptoms, [Warning, Cleared, Warning, Warned, Suspended, Cleared, Recovered]);
}

#[test]
fn a_ban_is_news_and_a_retirement_ends_the_outage() {
    let mut operated = Operated::new();
    assert_eq!(operated.fail(9), [Kind::Down, Kind::Banned]);
    assert!(operated.cluster.ask_as_owner(operated.node, OwnerAction::Retire { reason: String::new() }));
    assert_eq!(operated.rounds(4).iter().filter(|kind| **kind == Kind::Gone).count(), 1);
}

#[test]
fn failures_that_nobody_is_blamed_for_are_reported() {
    let mut operated = Operated::new();
    operated.cluster.down.extend(operated.cluster.nodes.clone());
    assert_eq!(operated.rounds(5), [Kind::Down; 4]);
    assert!(operated.cluster.state.rounds.suspect);
    operated.cluster.down.clear();
    assert_eq!(operated.rounds(5), [Kind::Up; 4]);
}

#[test]
fn a_node_that_an_operator_has_banned_is_down_only_if_it_does_not_return() {
    let mut operated = Operated::new();
    assert!(operated.cluster.operate(Operation::Ban { node: operated.node, rounds: 20 }));
    assert_eq!(operated.fail(21), [Kind::Banned]);
    assert_eq!(operated.fail(12), [Kind::Down]);
}

#[test]
fn a_super_that_was_stopped_and_then_takes_over_sends_only_the_end() {
    let mut operated = Operated::new();
    assert_eq!(operated.fail(3), [Kind::Down]);
    operated.members = ReportedMembers::default();
    let _sent_by_the_leader = operated.members.after_round(&operated.cluster.state);
    assert_eq!(operated.fail(1), []);
    assert_eq!(operated.rounds(3), [Kind::Up]);
}

#[test]
fn a_node_that_left_weeks_ago_is_no_news_and_neither_is_its_removal() {
    for (days, expected) in [(0, &[Kind::Down, Kind::Gone][..]), (20, &[])] {
        let mut operated = Operated::new();
        operated.fail(9);

        let mut members = ReportedMembers::default();
        let mut state = operated.cluster.state;
        state.rounds.for_test().settled_ms += days * 86_400_000;
        let mut all = members.after_round(&state);

        state.members.for_test().by_key.remove(&operated.node);
        state.rounds.for_test().settled = state.rounds.settled.next();
        all.extend(members.after_round(&state));
        assert_eq!(Vec::from_iter(all.iter().map(|sent| sent.kind)), expected);
    }
}

#[test]
fn reports_continue_after_a_restore_to_an_earlier_round_and_time() {
    let mut operated = Operated::new();
    let mut restored = operated.cluster.clone();
    restored.state.group.for_test().cluster.genesis.0[0] ^= 1;
    operated.rounds(20);
    assert_eq!(operated.fail(4), [Kind::Down]);
    operated.cluster = restored;
    assert_eq!(operated.rounds(4), [Kind::Up]);
}
