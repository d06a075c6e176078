//! A super's main loop: it receives its followers' messages, runs the rounds, and reports each follower's standing.
//!
//! The kernel's [`Observer`] runs the rounds, but has neither a clock nor sockets. This loop supplies both. Start reading
//! at [`Supernode::run`], which repeats these steps:
//!
//! ```text
//! 1. read the clock
//! 2. pass the waiting messages, such as pongs, to the observer
//! 3. send the pings that are due, and report the rounds whose pings have ended
//! 4. on the leader: open or settle a round, if that is due
//! 5. sleep until the next deadline, message or change of the cluster
//! ```
//!
//! Everything that affects the result of a ping happens here, in one task. The loop reads the mailbox before it checks
//! deadlines, and it measures its own lag. It never waits for a policy or a peer: slow work runs in other tasks, which
//! send their results as messages. Only reading the state can block it, while a batch of commands is written to the
//! disk. A slow disk thus delays the loop. Pings during such a delay are void, so they cause no strikes.
//!
//! Invariant: this file makes no decisions. The observer decides when to ping each member, and what an answer counts for.
//! [`kernel::model::members`] decides which nodes may attach. [`leader`](super::leader) contains the work of the leader.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use kernel::observe::rounds::observer::Observer;
use kernel::rules::members::goodbye::GoodbyeAnswer;
use kernel::rules::rounds::welcome::WelcomeContent;
use kernel::{ClusterEvent, Command, NodeId, Rejection, Reply, RoundId};
use local::tasks::Tasks;
use net::keys::NodeKey;
use net::listen::Gate;
use rest::bus::Events;
use tokio::sync::{mpsc, watch};

use super::follower_links::FollowerLinks;
use super::follower_updates::FollowerUpdates;
use super::hello::Reception;
use super::leader::Leading;
use super::peers::Peers;
use crate::checks::{Checker, RunningChecks};
use crate::connected_followers::ConnectedFollowers;
use crate::early_warnings::LatestWarnings;
use crate::group::{Group, GroupError};
use crate::mailbox::{AttachRequest, FollowerEvent, RoundMessage, StreamId};
use crate::metrics::SuperMetrics;
use crate::policy_manager::PolicyManager;
use crate::records::hub::Hub;
use crate::refused_members::RefusedMembers;
use crate::rounds::link_watch::LinkWatch;
use crate::rounds::load_watch::LoadWatch;
use changes::{Wakeup, WakeupSources};

mod changes;
mod messages;
mod streams;
#[cfg(test)]
mod tests;

/// Maximum number of followers' messages that the loop reads before it checks deadlines again. Without this limit, a
/// flood of messages would block all other work.
const MAX_MESSAGES_PER_TICK: usize = 16_384;
/// A busy loop handles pings and answers in steps of this length, µs, because waking up costs more than a ping. Longer
/// steps would send larger bursts, which distort the round-trip times.
const MAX_STEP_US: u64 = 4_000;
/// A step is also at most the ping timeout divided by this, far below the lag that makes pings void.
const STEP_DIVISOR: u64 = 64;
/// Capacity of the channel for results of other tasks.
const RESULT_CAPACITY: usize = 1_024;
/// How long a draining super waits for the settlement in progress.
const SETTLEMENT_TIMEOUT: Duration = Duration::from_secs(3);

/// The connections, channels and shared state of a super's main loop.
pub struct SupernodeContext {
    pub key: Arc<NodeKey>,
    /// The cluster's replicated state.
    pub group: Group,
    /// The other supers.
    pub peers: Peers,
    /// The policies that are compiled here.
    pub policies: PolicyManager,
    pub checker: Checker,
    /// The connected followers, published for other tasks.
    pub streams: ConnectedFollowers,
    /// The nodes that this super refuses, published for other tasks.
    pub refused_members: RefusedMembers,
    /// The validators' streams, whose silence can show a lost network.
    pub hub: Hub,
    pub link_watch: LinkWatch,
    pub load_watch: LoadWatch,
    /// The ping order of the last settled round, published for other tasks.
    pub order: watch::Sender<PingOrder>,
    /// The early warnings, which followers receive with their status.
    pub warnings: LatestWarnings,
    pub metrics: Arc<SuperMetrics>,
    /// The public event stream. The loop adds events that do not come from the replicated log, such as a wrong clock.
    pub events: Events,
    /// The listener's admission control: counts the connections that it rejected for load.
    pub gate: Arc<Gate>,
    /// Most followers that may attach.
    pub max_followers: usize,
    /// Messages from followers' streams.
    pub mailbox: mpsc::Receiver<FollowerEvent>,
    /// Messages from other supers.
    pub super_messages: mpsc::Receiver<RoundMessage>,
    /// The URL that welcomes announce.
    pub public_url: Option<String>,
    /// See [`SuperPart::advertises_loopback`](crate::SuperPart::advertises_loopback).
    pub advertises_loopback: bool,
    /// All tasks of this node.
    pub tasks: Tasks,
}

/// The order in which this super pinged the members in a round. It is public once the round is settled.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct PingOrder {
    pub round: RoundId,
    /// The round's members, ordered by their first ping time.
    pub nodes: Arc<[NodeId]>,
}

/// The main loop of a super.
pub struct Supernode {
    // The other parts of this node.
    pub(super) node: NodeId,
    pub(super) key: Arc<NodeKey>,
    pub(super) group: Group,
    pub(super) peers: Peers,
    pub(super) policies: PolicyManager,
    pub(super) checker: Checker,
    pub(super) gate: Arc<Gate>,
    pub(super) hub: Hub,
    pub(super) tasks: Tasks,

    // What the loop receives.
    mailbox: mpsc::Receiver<FollowerEvent>,
    super_messages: mpsc::Receiver<RoundMessage>,
    results: mpsc::Receiver<TaskResult>,
    pub(super) results_tx: mpsc::Sender<TaskResult>,

    // What it publishes.
    pub(super) metrics: Arc<SuperMetrics>,
    pub(super) events: Events,
    pub(super) order: watch::Sender<PingOrder>,
    pub(super) link_watch: LinkWatch,
    pub(super) load_watch: LoadWatch,

    // Its clock.
    /// Zero of the loop's clock.
    pub(super) started: Instant,
    /// The time at which the loop was last due to wake up, µs. The loop's lag is measured from it.
    wake_due_us: u64,
    /// The time at which the last tick began, µs.
    pub(super) tick_us: u64,

    // Its jobs.
    pub(super) observer: Observer<RunningChecks>,
    pub(super) leading: Leading,
    pub(super) followers: FollowerLinks,
    pub(super) reception: Reception,
    pub(super) updates: FollowerUpdates,
    /// The accepted versions of the protocol, as the loop saw them last.
    accepted_versions: String,
}

/// A time on the loop's clock, µs.
pub(super) fn elapsed_us(started: Instant, at: Instant) -> u64 {
    u64::try_from(at.saturating_duration_since(started).as_micros()).unwrap_or(u64::MAX)
}

/// The result of a task that runs outside the loop.
pub(super) enum TaskResult {
    /// The proposed join was accepted or rejected, or got no answer.
    Joined { attach: Box<AttachRequest>, reply: Result<Result<Reply, Rejection>, GroupError> },
    /// This super has caught up with the leader before it refuses a hello, or has failed to.
    CaughtUp { attach: Box<AttachRequest>, is_current: bool },
    /// A goodbye was answered, or got no answer.
    Left { node: NodeId, stream: StreamId, answer: Result<GoodbyeAnswer, GroupError> },
    /// A settlement succeeded or failed.
    Settled { round: RoundId, reply: Result<Result<Reply, Rejection>, GroupError> },
}

impl Supernode {
    /// Starts with no followers and no open round.
    pub fn new(context: SupernodeContext) -> Self {
        let (results_tx, results) = mpsc::channel(RESULT_CAPACITY);
        let node = context.key.id();
        let (observer, updates, accepted_versions) = context.group.read(|state| {
            let observer = Observer::new(node, state, context.gate.overloaded());
            let updates = FollowerUpdates::new(state, context.warnings, context.public_url);
            (observer, updates, state.settings.active.accept_versions.to_string())
        });

        Self {
            node,
            key: context.key,
            group: context.group,
            peers: context.peers,
            policies: context.policies,
            checker: context.checker,
            gate: context.gate,
            hub: context.hub,
            tasks: context.tasks,
            mailbox: context.mailbox,
            super_messages: context.super_messages,
            results,
            results_tx,
            metrics: context.metrics,
            events: context.events,
            order: context.order,
            link_watch: context.link_watch,
            load_watch: context.load_watch,
            started: Instant::now(),
            wake_due_us: 0,
            tick_us: 0,
            observer,
            leading: Leading::default(),
            followers: FollowerLinks::new(context.streams),
            reception: Reception::new(context.max_followers, context.advertises_loopback, context.refused_members),
            updates,
            accepted_versions,
        }
    }

    /// Runs until the node drains.
    ///
    /// # Errors
    /// When the group, the gRPC server or another part that it needs has ended.
    pub async fn run(mut self) -> anyhow::Result<()> {
        let mut applied = self.group.applied();
        let mut leadership = self.group.leadership();
        let draining = self.tasks.draining();
        let events = self.group.events();
        let warnings = self.updates.warnings.clone();
        let checks_ended = self.checker.ended();
        let mut checks_end = pin!(checks_ended.notified());

        let mut settled = applied.borrow_and_update().settled;
        self.handle_leadership(*leadership.borrow_and_update());

        let mut changes = pin!(WakeupSources { draining, leadership, applied, events, warnings }.into_stream());
        let mut timer = pin!(tokio::time::sleep(Duration::ZERO));
        // The time in which the super prepared its policies, or waited to join, is no lag: nothing was due.
        self.wake_due_us = self.now_us();

        loop {
            self.tick();
            self.wake_due_us = self.due_us();
            let due = tokio::time::Instant::from_std(self.started + Duration::from_micros(self.wake_due_us));
            if timer.deadline() != due {
                timer.as_mut().reset(due);
            }

            // Messages carry the time at which they were read, so they can wait for a step that is due anyway.
            let is_idle = self.wake_due_us > self.now_us().saturating_add(self.step_us());
            tokio::select! {
                biased;
                Some(done) = self.results.recv() => self.handle_result(done),
                change = changes.next() => match change {
                    None => anyhow::bail!("the group has ended"),
                    Some(Wakeup::Draining) => break,
                    Some(Wakeup::Leadership(leadership)) => self.handle_leadership(leadership),
                    Some(Wakeup::Applied(applied)) => {
                        self.handle_applied();
                        if std::mem::replace(&mut settled, applied.settled) != applied.settled {
                            self.handle_settlement(settled);
                        }
                    }
                    Some(Wakeup::Event(event)) => self.handle_cluster_event(&event),
                    // The next settlement closes the other streams that the missed events named.
                    Some(Wakeup::EventsMissed) => self.close_outdated(),
                    Some(Wakeup::Warnings) => self.updates.handle_warnings(),
                },
                message = self.super_messages.recv() => match message {
                    Some(message) => self.handle_super_message(message),
                    None => anyhow::bail!("the gRPC server has ended"),
                },
                // `tick` sends the report.
                () = &mut checks_end => checks_end.set(checks_ended.notified()),
                () = std::future::ready(()), if self.can_send_statuses() => self.send_next_statuses(),
                () = std::future::ready(()), if !self.updates.pending_policy_changes.is_empty() => {
                    self.send_next_policy_changes();
                }
                // After the other channels, so that a flood of messages cannot starve them. `tick` reads the mailbox
                // too.
                message = self.mailbox.recv(), if is_idle => match message {
                    Some(message) => self.handle_follower_event(message),
                    None => anyhow::bail!("the gRPC server has ended"),
                },
                () = &mut timer => {}
            }
        }

        self.finish().await;
        Ok(())
    }

    /// Waits for the settlement in progress; no other one starts.
    async fn finish(mut self) {
        self.observer.abandon_walks();
        let deadline = tokio::time::sleep(SETTLEMENT_TIMEOUT);
        tokio::pin!(deadline);

        while self.leading.settling.is_some() {
            tokio::select! {
                done = self.results.recv() => match done {
                    Some(done) => self.handle_result(done),
                    None => break,
                },
                () = &mut deadline => break,
            }
        }
    }

    /// The current time on the loop's clock, µs.
    pub(super) fn now_us(&self) -> u64 {
        elapsed_us(self.started, Instant::now())
    }

    fn step_us(&self) -> u64 {
        (self.observer.timing().timeout_us / STEP_DIVISOR).clamp(1, MAX_STEP_US)
    }

    /// When the loop must wake up, even if no message arrives.
    fn due_us(&self) -> u64 {
        let others = self.leading.due_us.into_iter().chain(self.updates.awaiting_checks_us);
        others.fold(self.observer.due_us(self.step_us()), u64::min)
    }

    /// Reads the clock, then all waiting messages, and then checks deadlines: an answer that has arrived is not late.
    fn tick(&mut self) {
        let now_us = self.now_us();
        self.tick_us = now_us;
        self.observer.note_wakeup(now_us.saturating_sub(self.wake_due_us));

        while let Ok(message) = self.super_messages.try_recv() {
            self.handle_super_message(message);
        }
        for _ in 0..MAX_MESSAGES_PER_TICK {
            match self.mailbox.try_recv() {
                Ok(message) => self.handle_follower_event(message),
                Err(_) => break,
            }
        }

        self.observe(|observer, machine| observer.advance_walks(machine, now_us));

        self.updates.awaiting_checks_us.take_if(|until_us| *until_us <= now_us);
        if self.leading.is_due(now_us) {
            self.run_leader_steps();
        }
        self.observe(|observer, machine| observer.check_availability(machine, now_us));
    }

    /// Handles a change of the applied state.
    fn handle_applied(&mut self) {
        let (versions, welcome_content) =
            self.group.read(|state| (state.settings.active.accept_versions.to_string(), WelcomeContent::of(state)));
        self.update_welcome(welcome_content);

        // A change of the accepted versions applies at once.
        if self.accepted_versions != versions {
            self.accepted_versions = versions;
            self.close_outdated();
        }

        self.observe(|observer, machine| observer.handle_applied(machine));
    }

    /// Runs `work` in a separate task that ends when the node drains: otherwise its retries could delay the shutdown.
    pub(super) fn spawn_until_drain(&self, task_name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        let draining = self.tasks.draining();
        self.tasks.spawn_connection(task_name, async move {
            tokio::select! {
                () = draining.cancelled() => {}
                () = work => {}
            }
        });
    }

    /// Proposes a command in a separate task, without waiting for the answer.
    pub(super) fn propose_detached(&self, task_name: &'static str, node: NodeId, command: Command) {
        let group = self.group.clone();
        self.tasks.spawn_connection(task_name, async move {
            match group.propose(command).await {
                Ok(Ok(_)) => {}
                Ok(Err(reject)) => tracing::debug!(what = task_name, %node, ?reject, "command rejected"),
                Err(error) => tracing::debug!(what = task_name, %node, %error, "cannot write a command to the log"),
            }
        });
    }

    fn handle_cluster_event(&mut self, event: &ClusterEvent) {
        match event {
            ClusterEvent::Disconnect(nodes) => self.close_departed(nodes),
            ClusterEvent::Checked(checked) => self.handle_checked(checked),
            ClusterEvent::Round(_)
            | ClusterEvent::Moved(_)
            | ClusterEvent::Claimed { .. }
            | ClusterEvent::Payout(_)
            | ClusterEvent::Policy { .. }
            | ClusterEvent::AskOperator { .. }
            | ClusterEvent::Owner { .. }
            | ClusterEvent::Leader { .. }
            | ClusterEvent::Changed(_)
            | ClusterEvent::Ordered(_)
            | ClusterEvent::Sealed(_)
            | ClusterEvent::Validators { .. } => {}
        }
    }

    fn handle_result(&mut self, done: TaskResult) {
        match done {
            TaskResult::Joined { attach, reply } => self.handle_joined(attach, reply),
            TaskResult::CaughtUp { attach, is_current } => self.handle_caught_up(attach, is_current),
            TaskResult::Left { node, stream, answer } => self.handle_left(node, stream, answer),
            TaskResult::Settled { round, reply } => self.handle_settle_reply(round, reply),
        }
    }
}
