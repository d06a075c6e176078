//! A super's main loop: it receives its followers' messages, runs the rounds, and reports each follower's standing.
//!
//! The kernel has the rules of a round, but neither a clock nor sockets. This loop supplies both. Start reading at
//! [`Supernode::run`], which repeats these steps:
//!
//! ```text
//! 1. read the clock
//! 2. pass the waiting messages, such as pongs, to the kernel
//! 3. send the pings that are due, and report the rounds whose pings have ended
//! 4. on the leader: open or settle a round, if that is due
//! 5. sleep until the next deadline, message or change of the cluster
//! ```
//!
//! Everything that affects how pings are judged happens here, in one task. The loop reads the mailbox before it checks
//! deadlines, and it measures its own lag. It never waits for a policy or a peer: slow work runs in other tasks, which
//! send their results as messages. Only reading the state can block it, while a batch of commands is written to the
//! disk. A slow disk thus delays the loop. Pings during such a delay are void, so they cause no strikes.
//!
//! Invariant: this file makes no decisions. [`kernel::round::walk`] decides when to ping each member, and how to judge
//! an answer. [`kernel::members`] decides which nodes may attach. [`leader`](super::leader) contains the work of the
//! leader.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use kernel::checks::service::Service;
use kernel::members::goodbye::GoodbyeAnswer;
use kernel::members::welcome::WelcomeContent;
use kernel::round::OpenRound;
use kernel::round::leader::LeaderRounds;
use kernel::round::lone::LoneWatch;
use kernel::round::opening::{Availability, Queues};
use kernel::round::walk::{Carry, PingOut, Timing};
use kernel::{ClusterEvent, Command, FeatureLevel, NodeId, Rejection, Reply, RoundId, Term};
use net::keys::NodeKey;
use net::listen::Gate;
use net::tasks::Tasks;
use rest::bus::Events;
use tokio::sync::{mpsc, watch};
use wire::message::Ping;

use super::availability::{WaitingHello, WaitingRound};
use super::follower_links::FollowerLinks;
use super::peers::Peers;
use super::unprepared::UnpreparedLeader;
use super::walks::OpenWalk;
use crate::alerts::{LinkWatch, LoadWatch};
use crate::checks::Checker;
use crate::connected_followers::ConnectedFollowers;
use crate::early_warnings::LatestWarnings;
use crate::group::{Group, GroupError, Leadership};
use crate::mailbox::{AttachRequest, FollowerEvent, RoundMessage, StreamId};
use crate::metrics::SuperMetrics;
use crate::policy_manager::PolicyManager;
use crate::records::hub::Hub;
use crate::refused_members::RefusedMembers;

mod changes;
mod messages;
mod streams;
#[cfg(test)]
mod tests;

use changes::{Wakeup, WakeupSources};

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
    pub(super) node: NodeId,
    pub(super) key: Arc<NodeKey>,
    pub(super) group: Group,
    pub(super) peers: Peers,
    pub(super) policies: PolicyManager,
    pub(super) checker: Checker,
    pub(super) metrics: Arc<SuperMetrics>,
    pub(super) events: Events,
    pub(super) tasks: Tasks,
    pub(super) followers: FollowerLinks,
    pub(super) order: watch::Sender<PingOrder>,
    pub(super) gate: Arc<Gate>,
    pub(super) max_followers: usize,
    /// Number of hellos that were refused because of that limit.
    pub(super) refused_when_full: u64,
    pub(super) refused_members: RefusedMembers,
    pub(super) hub: Hub,
    pub(super) lone_watch: LoneWatch,
    pub(super) link_watch: LinkWatch,
    pub(super) load_watch: LoadWatch,
    /// The followers that may be displaced; `None` until a hello needs a place after the last settlement.
    pub(super) spare_streams: Option<Vec<NodeId>>,
    /// Number of handshakes that the listener had rejected for load by the time of the last partial report.
    pub(super) rejected_handshakes: u64,
    mailbox: mpsc::Receiver<FollowerEvent>,
    super_messages: mpsc::Receiver<RoundMessage>,
    pub(super) results_tx: mpsc::Sender<TaskResult>,
    results: mpsc::Receiver<TaskResult>,
    pub(super) cores: u64,
    /// Whether this machine's clock was off at the last settlement. A clock that stays off is logged only once.
    pub(super) clock_was_off: Arc<AtomicBool>,
    /// Zero of the loop's clock.
    pub(super) started: Instant,
    /// The time at which the loop was last due to wake up, µs. The loop's lag is measured from it.
    wake_due_us: u64,
    pub(super) lag_us: u64,
    /// When the oldest message since the last tick was read from its socket, µs.
    oldest_message_us: Option<u64>,
    /// The timing of the active settings.
    pub(super) timing: Timing,
    pub(super) settings_version: u64,
    pub(super) level: FeatureLevel,
    pub(super) accepted_versions: String,
    /// Increases whenever the content of a welcome changes. `welcome_content` is the current content.
    pub(super) welcome_version: u64,
    pub(super) welcome_content: WelcomeContent,
    pub(super) public_url: Option<String>,
    pub(super) availability: Availability,
    /// When to check again whether this super is open for followers.
    pub(super) availability_due_us: u64,
    pub(super) open_since_ms: u64,
    pub(super) queues: Queues,
    /// The last round that was opened here.
    pub(super) last_opened: (Term, RoundId),
    pub(super) pending: Option<WaitingRound>,
    pub(super) waiting_hellos: VecDeque<WaitingHello>,
    /// Members that this super refused to attach, and until when their absence is excused, µs.
    pub(super) excused: BTreeMap<NodeId, u64>,
    pub(super) walks: VecDeque<OpenWalk>,
    /// State carried over from the last finished walk.
    pub(super) carry: Carry,
    /// The ping orders of the last walks. Each is published when its round is settled.
    pub(super) orders: VecDeque<PingOrder>,
    pub(super) leader_rounds: Option<LeaderRounds>,
    /// Set while this super leads although a policy of the next round is not compiled here.
    pub(super) unprepared: Option<UnpreparedLeader>,
    /// When the leader must act next if no message arrives, µs.
    pub(super) leader_due_us: Option<u64>,
    pub(super) settling: Option<PendingSettlement>,
    /// Number of members that are banned or outdated, as of the last settlement.
    pub(super) excluded_members: u64,
    /// Followers that must still be notified of the last settlement.
    pub(super) pending_statuses: VecDeque<NodeId>,
    /// Until when their statuses wait for the checks of that settlement, µs.
    pub(super) awaiting_checks_us: Option<u64>,
    pub(super) warnings: LatestWarnings,
    /// Missing followers whose status waits for the early warnings of the last settlement.
    pub(super) awaiting_warnings: Vec<NodeId>,
    /// Followers that must still be notified of a policy change.
    pub(super) pending_policy_changes: VecDeque<NodeId>,
    /// The services of attached followers that the state lacks.
    pub(super) uncommitted_services: BTreeMap<NodeId, Service>,
    pub(super) is_committing_services: bool,
}

/// A settlement in progress.
pub(super) struct PendingSettlement {
    pub(super) round: RoundId,
    pub(super) since: Instant,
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
    /// The joins with services were answered.
    CommittedServices { has_progress: bool },
}

impl Supernode {
    /// Starts with no followers and no open round.
    pub fn new(context: SupernodeContext) -> Self {
        let (results_tx, results) = mpsc::channel(RESULT_CAPACITY);
        let mut queues = Queues::default();
        let (timing, settings_version, accepted_versions, welcome_content) = context.group.read(|state| {
            queues.store(state);
            let settings = &state.meta.settings;
            let accepted_versions = settings.accept_versions.to_string();
            (Timing::of(settings), state.meta.settings_version, accepted_versions, WelcomeContent::of(state))
        });

        Self {
            node: context.key.id(),
            open_since_ms: 0,
            wake_due_us: 0,
            lag_us: 0,
            oldest_message_us: None,
            timing,
            settings_version,
            level: context.group.read(|state| state.meta.level),
            accepted_versions,
            welcome_version: 0,
            welcome_content,
            public_url: context.public_url,
            availability: Availability::default(),
            availability_due_us: 0,
            queues,
            last_opened: (Term(0), RoundId(0)),
            pending: None,
            waiting_hellos: VecDeque::new(),
            excused: BTreeMap::new(),
            carry: Carry::default(),
            key: context.key,
            group: context.group,
            peers: context.peers,
            policies: context.policies,
            checker: context.checker,
            metrics: context.metrics,
            events: context.events,
            tasks: context.tasks,
            followers: FollowerLinks::new(context.streams),
            order: context.order,
            rejected_handshakes: context.gate.overloaded(),
            gate: context.gate,
            max_followers: context.max_followers,
            refused_when_full: 0,
            refused_members: context.refused_members,
            hub: context.hub,
            lone_watch: LoneWatch::default(),
            link_watch: context.link_watch,
            load_watch: context.load_watch,
            spare_streams: None,
            mailbox: context.mailbox,
            super_messages: context.super_messages,
            results_tx,
            results,
            clock_was_off: Arc::default(),
            cores: std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64),
            started: Instant::now(),
            walks: VecDeque::new(),
            orders: VecDeque::new(),
            leader_rounds: None,
            unprepared: None,
            leader_due_us: None,
            settling: None,
            excluded_members: 0,
            pending_statuses: VecDeque::new(),
            awaiting_checks_us: None,
            warnings: context.warnings,
            awaiting_warnings: Vec::new(),
            pending_policy_changes: VecDeque::new(),
            uncommitted_services: BTreeMap::new(),
            is_committing_services: false,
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
        let warnings = self.warnings.clone();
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
                    Some(Wakeup::Warnings) => self.pending_statuses.extend(self.awaiting_warnings.drain(..)),
                },
                message = self.super_messages.recv() => match message {
                    Some(message) => self.handle_super_message(message),
                    None => anyhow::bail!("the gRPC server has ended"),
                },
                // `tick` sends the report.
                () = &mut checks_end => checks_end.set(checks_ended.notified()),
                () = std::future::ready(()), if self.can_send_statuses() => self.send_next_statuses(),
                () = std::future::ready(()), if !self.pending_policy_changes.is_empty() => {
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
        self.walks.clear();
        let deadline = tokio::time::sleep(SETTLEMENT_TIMEOUT);
        tokio::pin!(deadline);

        while self.settling.is_some() {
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
        self.to_us(Instant::now())
    }

    pub(super) fn to_us(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.started).as_micros()).unwrap_or(u64::MAX)
    }

    fn step_us(&self) -> u64 {
        (self.timing.timeout_us / STEP_DIVISOR).clamp(1, MAX_STEP_US)
    }

    /// When the loop must wake up, even if no message arrives.
    fn due_us(&self) -> u64 {
        let step_us = self.step_us();
        let walks = self.walks.iter().filter_map(OpenWalk::due_us).map(|due_us| due_us.next_multiple_of(step_us));
        walks.chain(self.leader_due_us).chain(self.awaiting_checks_us).fold(self.availability_due_us, u64::min)
    }

    /// Reads the clock, then all waiting messages, and then checks deadlines: an answer that has arrived is not late.
    fn tick(&mut self) {
        let now_us = self.now_us();
        self.record_lag(now_us.saturating_sub(self.wake_due_us));

        while let Ok(message) = self.super_messages.try_recv() {
            self.handle_super_message(message);
        }
        for _ in 0..MAX_MESSAGES_PER_TICK {
            match self.mailbox.try_recv() {
                Ok(message) => self.handle_follower_event(message),
                Err(_) => break,
            }
        }

        self.advance_walks(now_us);

        self.awaiting_checks_us.take_if(|until_us| *until_us <= now_us);
        if self.leader_due_us.is_some_and(|due_us| due_us <= now_us) {
            self.run_leader_steps();
        }
        if self.availability_due_us <= now_us {
            self.update_availability();
        }
    }

    /// Sends the pings that are due, and reports the walks that have ended.
    fn advance_walks(&mut self, now_us: u64) {
        let mailbox_lag_us = self.oldest_message_us.take().map_or(0, |at_us| now_us.saturating_sub(at_us));
        let mut pings = Vec::new();
        for at in 0..self.walks.len() {
            let Some(open_walk) = self.walks.get_mut(at) else { break };
            let walk = &mut open_walk.walk;

            // The loop may be on time while a ping or its answer waits in the mailbox, an outbox or a socket.
            let stream_lag = walk.silent_members(now_us).filter_map(|node| self.followers.lag(node)).max();
            let stream_lag_us = u64::try_from(stream_lag.unwrap_or_default().as_micros()).unwrap_or(u64::MAX);
            walk.handle_lag(now_us, mailbox_lag_us.max(stream_lag_us));

            walk.tick(now_us, &mut pings);
            let OpenRound { round, term, .. } = walk.open();
            let next_within_ms = walk.next_ping_within_ms(now_us);
            for PingOut { node, nonce } in pings.drain(..) {
                self.metrics.pings.inc();
                // A follower that does not read loses its stream and misses its turn.
                let ping = Ping { round, term, nonce, next_within_ms };
                let _sent = self.followers.ping(&node, ping, now_us, self.timing.timeout_us);
            }

            if open_walk.is_ready_to_report() {
                self.finish_walk(at);
            }
        }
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
            TaskResult::CommittedServices { has_progress } => self.handle_committed_services(has_progress),
        }
    }

    fn handle_leadership(&mut self, leadership: Leadership) {
        let leads = leadership.leader == Some(self.node) && leadership.ready;
        self.metrics.leading.set(i64::from(leads));
        match &self.leader_rounds {
            Some(leader_rounds) if leads && leader_rounds.term() == leadership.term => {}
            _ if leads => {
                let now_us = self.now_us();
                self.leader_rounds = Some(LeaderRounds::new(leadership.term, now_us));
                self.leader_due_us = Some(now_us);
            }
            _ => {
                self.leader_rounds = None;
                self.metrics.diverged.set(0);
                self.unprepared = None;
                self.leader_due_us = None;
            }
        }
    }
}
