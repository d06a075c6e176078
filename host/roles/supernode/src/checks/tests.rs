//! Tests the engine with native components, and with services on loopback.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::mpsc;
use std::time::Duration;

use kernel::model::checks::{
    CheckOutcome, HostReason, PartialChecks, Reply, Request, Seed, Service, Transport, Verdict,
};
use kernel::model::policies::{Call, Description, Evaluation, Fault, FaultKind, Judgement, Reward};
use kernel::observe::checks::filter::Network;
use kernel::observe::checks::walk::CheckPlan;
use kernel::{Command, Join, Settings};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::*;
use crate::connected_followers::ConnectionInfo;
use crate::test_cluster::TestCluster;

/// A test that waits longer than this hangs. It is also the time limit of a check.
const HANG: Duration = Duration::from_secs(120);
const PASSED: Verdict = Verdict { outcome: CheckOutcome::Passed, reason: 0, value: 0 };

/// A check over TCP that passes each reply for which `passes` returns true, and traps on others.
struct Native<F>(Description, F);

fn native(passes: impl Fn(&Reply) -> bool + Send + Sync + 'static) -> Arc<dyn Policy> {
    Arc::new(Native(Description { transport: Some(Transport::Tcp), ..Description::default() }, passes))
}

impl<F: Fn(&Reply) -> bool + Send + Sync> Policy for Native<F> {
    fn description(&self) -> &Description {
        &self.0
    }

    fn reward(&self, _: &Call<'_>) -> Evaluation<Reward> {
        unreachable!()
    }

    fn judge(&self, _: &Call<'_>) -> Evaluation<Judgement> {
        unreachable!()
    }

    fn prepare_checks(&self, _: &str, _: u64, seeds: &[Seed]) -> Evaluation<Vec<Request>> {
        Evaluation::native(Ok(vec![Request { reply_bytes: 16, ..Request::default() }; seeds.len()]))
    }

    fn grade_replies(&self, _: &str, replies: &[Reply]) -> Evaluation<Vec<Verdict>> {
        let verdict = |reply| self.1(reply).then_some(PASSED).ok_or_else(|| Fault::new(FaultKind::Trap, "trapped"));
        Evaluation::native(replies.iter().map(verdict).collect())
    }
}

/// A round whose checks are all due at once. Each member is connected, and its service sends one of the `replies`.
async fn job(replies: &[&'static str]) -> Job {
    let mut cluster = TestCluster::new(Settings::default(), replies.len() as u8);
    let streams = ConnectedFollowers::default();
    let queue = cluster.state.members.queue.clone();
    let ip = IpAddr::from(Ipv4Addr::LOCALHOST);

    for (node, &reply) in queue.iter().zip(replies) {
        let listener = TcpListener::bind((ip, 0)).await.unwrap();
        let service = Some(Service { port: listener.local_addr().unwrap().port(), ..Service::default() });
        tokio::spawn(async move { listener.accept().await.unwrap().0.write_all(reply.as_bytes()).await });
        cluster.apply(Command::Join(Join { service, ..cluster.state.members[node].join(*node, 0) })).unwrap();
        let stream = ConnectionInfo { since_ms: 0, last_pong_ms: None, rtt_us: None, ip, port: 1, same_key: None };
        streams.write(|all| all.insert(*node, stream));
    }

    let state = &cluster.state;
    let timeout_us = HANG.as_micros() as u64;
    let policy = Digest::of(b"check");
    let config = "{}".into();
    let interval_us = timeout_us * 5 / 4;
    let plan = CheckPlan { policy, config, transport: Transport::Tcp, interval_us, timeout_us };
    let open = OpenRound { round: state.rounds.settled.next(), term: state.group.term, base: state.rounds.settled };
    Job {
        walk: CheckWalk::new(plan, &open, queue.clone(), Targets::of(&cluster.state, &queue), [7; 16], 0),
        zero: Instant::now(),
        component: Some(native(|reply| reply.body == b"ok")),
        streams,
        filter: Filter { networks: vec![Network { address: ip, prefix: 32 }], ..Filter::default() },
        concurrency: CONCURRENT_CHECKS,
        is_clock_off: Arc::new(|| false),
        clock_offsets_ms: Arc::new(Vec::new),
        ended: Arc::default(),
    }
}

async fn run(job: Job) -> PartialChecks {
    let engine = Engine::default();
    let ended = Arc::clone(&job.ended);
    let running = engine.start(job);
    timeout(HANG, ended.notified()).await.unwrap();
    assert!(running.is_over());
    running.finish()
}

fn verdicts(checks: &PartialChecks) -> Vec<Verdict> {
    checks.columns.results().map(|result| result.verdict).collect()
}

#[tokio::test]
async fn a_reply_that_causes_a_fault_voids_no_other_check_and_absent_members_are_not_checked() {
    let job = job(&["ok", "ok", "trap", "ok"]).await;
    job.streams.write(BTreeMap::pop_first);
    let checks = run(job).await;
    assert_eq!(checks.columns.get(0), None);
    assert_eq!(verdicts(&checks), [PASSED, HostReason::Fault.into(), PASSED]);
    assert_eq!(checks.fault.unwrap().message, "trapped");
}

#[tokio::test]
async fn the_supers_own_trouble_is_void() {
    for (job, reason) in [
        (Job { component: None, ..job(&["ok"]).await }, HostReason::NotPrepared),
        (Job { is_clock_off: Arc::new(|| true), ..job(&["ok"]).await }, HostReason::WrongClock),
        (Job { filter: Filter::default(), ..job(&["ok"]).await }, HostReason::AddressNotAllowed),
    ] {
        assert_eq!(verdicts(&run(job).await), [reason.into()]);
    }
}

#[tokio::test]
async fn checks_above_the_limit_are_void() {
    let verdicts = verdicts(&run(Job { concurrency: 2, ..job(&["ok"; 5]).await }).await);
    let count = |wanted: Verdict| verdicts.iter().filter(|verdict| **verdict == wanted).count();
    assert_eq!((count(PASSED), count(HostReason::Busy.into())), (2, 3));
}

#[tokio::test]
async fn a_stuck_component_does_not_hold_up_the_report() {
    let entered = Arc::new(Notify::new());
    let (release, released) = mpsc::channel::<()>();
    let notify = Arc::clone(&entered);
    let released = Mutex::new(released);
    let stuck = native(move |_| {
        notify.notify_one();
        released.lock().recv().is_ok()
    });

    let engine = Engine::default();
    let mut running = engine.start(Job { component: Some(stuck), ..job(&["ok"; 2]).await });
    timeout(HANG, entered.notified()).await.unwrap();

    assert!(!running.is_over());
    running.deadline_us = 0;
    assert!(running.is_over());
    assert_eq!(verdicts(&running.finish()), [HostReason::Busy.into(); 2]);
    drop((engine, release));
}

#[test]
fn checks_leave_descriptors_to_followers() {
    let limits = [(1_000_000, 20_000), (3_000, 1_000), (640, 640)].map(|(all, used)| concurrency(all, used));
    assert_eq!(limits, [CONCURRENT_CHECKS, 1_000, MIN_CONCURRENT_CHECKS]);
}
