//! Answers the hello of a follower with a welcome or a refusal. The kernel decides whether the follower may attach, and
//! whether a join must be committed first.

use std::time::Duration;

use kernel::base::id::{Digest, LogIndex, NodeId};
use kernel::base::limits::{BACKOFF_MS, FULL_RETRY_ROUNDS, RECONNECT_SPREAD_MS, REFUSED_WAIT_MS, SUPER_FOLLOWERS};
use kernel::machine::command::{Command, Join};
use kernel::machine::outcome::{Rejection, Reply};
use kernel::machine::state::State;
use kernel::members::admission::AdmissionError;
use kernel::members::{Hello, HelloRejection};
use kernel::policies::ScheduledActivation;
use kernel::policies::decide::Slot;
use kernel::round::merge::grace_rounds;
use net::cluster_time::system_time_ms;
use wire::message::{
    Policies, PolicyName, RefusalMessage, Role, SUPERS, ScheduledKind, ScheduledPolicy, SlotPolicies, SuperAddress,
    Welcome,
};

use super::follower_links::FollowerLink;
use crate::group::GroupError;
use crate::mailbox::AttachRequest;
use crate::rounds::main_loop::{Supernode, TaskResult};

/// Maximum number of joins in progress. Above this limit, the super refuses further hellos as `Busy`, with a time for
/// the retry.
const MAX_JOINS: usize = 1_024;
/// CPU time that a follower's handshake costs, µs.
const HANDSHAKE_US: u64 = 400;
/// Number of rounds after which a rejected node retries, but at most `MAX_RETRY_MS`. If many nodes are excluded, the
/// wait is longer.
const RETRY_ROUNDS: u64 = 2;
const MAX_RETRY_MS: u64 = 60_000;
/// All retries together use at most 1/`RETRY_CPU_DIVISOR` of the CPU time.
const RETRY_CPU_DIVISOR: u64 = 20;
/// Shortest and longest time over which followers reconnect, ms.
const SPREAD_MS: std::ops::RangeInclusive<u64> = 1_000..=RECONNECT_SPREAD_MS;
// One core can shake hands with all followers of a full super within the longest spread.
const _: () = assert!(SUPER_FOLLOWERS * HANDSHAKE_US <= RECONNECT_SPREAD_MS * 1_000);

impl Supernode {
    /// Handles the hello of a new stream.
    pub(super) fn handle_hello(&mut self, attach: Box<AttachRequest>) {
        let node = attach.node;
        if attach.hello.role != Role::Follower {
            return self.refuse(*attach, HelloRejection::WrongRole);
        }
        let hello = self.kernel_hello(&attach);
        let admission = self.group.read(|state| state.check_hello(&hello));
        if admission.is_ok()
            && let Some(from) = self.followers.check_duplicate(
                &node,
                (attach.ip, hello.join.port),
                self.now_us(),
                self.timing.interval_us,
            )
        {
            return self.refuse(*attach, HelloRejection::SameKey { from });
        }
        if admission.is_ok() && !self.has_capacity_for(&node) {
            return self.refuse_when_full(*attach);
        }
        // Only a hello that passes the check waits until this super is open. Other nodes get their refusal at once.
        if admission.is_ok() && self.availability.open_since_us().is_none() {
            return self.queue_hello(attach);
        }
        match admission {
            Ok(false) => self.accept(*attach),
            // The hello has new data, so a join must be committed first.
            Ok(true) => {
                self.followers.begin_join(node, attach.stream);
                let (group, results) = (self.group.clone(), self.results_tx.clone());
                self.tasks.spawn_connection("join", async move {
                    let reply = group.propose(Command::Join(hello.join)).await;
                    // The receiver is gone when the node has stopped.
                    let _ = results.send(TaskResult::Joined { attach, reply }).await;
                });
            }
            Err(refusal) => {
                if matches!(refusal, HelloRejection::Outdated { .. }) {
                    self.report_outdated(node, attach.hello.version);
                }
                self.refuse(*attach, refusal);
            }
        }
    }

    /// A follower that replaces its own stream needs no further capacity.
    fn has_capacity_for(&self, node: &NodeId) -> bool {
        let followers = &self.followers;
        followers.is_attached(node) || followers.count() + followers.joins_in_progress() < self.max_followers
    }

    /// After `Busy`, followers of every release dial the next super at once. After `Full`, they would wait for all.
    fn refuse_when_full(&mut self, attach: AttachRequest) {
        self.refused_when_full += 1;
        // Log only at powers of two, because a full super may refuse followers for ever.
        if self.refused_when_full.is_power_of_two() {
            tracing::warn!(
                followers = self.max_followers,
                refused = self.refused_when_full,
                cure = "add a super, or raise listen.max_followers and the limit of open files",
                "this super is full; sending followers to other supers"
            );
        }
        let retry_ms = (self.timing.interval_us / 1_000).saturating_mul(FULL_RETRY_ROUNDS).min(REFUSED_WAIT_MS);
        self.refuse(attach, HelloRejection::Busy { retry_ms });
    }

    /// Handles the answer to a join.
    pub(super) fn handle_joined(
        &mut self,
        attach: Box<AttachRequest>,
        reply: Result<Result<Reply, Rejection>, GroupError>,
    ) {
        if !self.followers.finish_join(&attach.node, attach.stream) {
            // The node disconnected, or reconnected on a newer stream.
            return;
        }
        match reply {
            Ok(Ok(_)) => self.accept(*attach),
            Ok(Err(reject)) => {
                // The state changed after the check, before the join was committed. A second check finds the reason.
                let hello = self.kernel_hello(&attach);
                let refusal = self.group.read(|state| state.check_hello(&hello)).err().unwrap_or_else(|| {
                    tracing::debug!(node = %attach.node, ?reject, "join rejected for a temporary reason");
                    HelloRejection::Busy { retry_ms: self.spread_ms() }
                });
                self.refuse(*attach, refusal);
            }
            Err(error) => {
                tracing::debug!(node = %attach.node, %error, "a join got no answer");
                let retry_ms = self.spread_ms();
                self.refuse(*attach, HelloRejection::Busy { retry_ms });
            }
        }
    }

    fn accept(&mut self, attach: AttachRequest) {
        let AttachRequest { stream, node, hello, ip, source_port, out, answer } = attach;
        let spread_ms = self.spread_ms();
        let now_ms = system_time_ms();
        let (welcome, requires_declared_port) = self.group.read(|state| {
            (welcome(state, spread_ms, now_ms, self.public_url.clone()), state.meta.settings.requires_declared_port())
        });
        // Another key may have connected from this address and port while the join was in progress.
        if requires_declared_port && self.followers.is_port_taken(&node, ip, source_port) {
            self.metrics.count_rejection(HelloRejection::PortTaken.code());
            let _gone = answer.send(Err(self.rejection_with_retry(HelloRejection::PortTaken)));
            return;
        }
        if answer.send(Ok(welcome)).is_ok() {
            let link = FollowerLink {
                stream,
                out,
                ip,
                port: source_port,
                declared_port: hello.port,
                version: hello.version,
                pinged_us: 0,
                answered_us: self.now_us(),
                goodbye: false,
                alive_us: None,
                welcome_version: self.welcome_version,
                has_routine_status: false,
            };
            self.followers.attach(node, link, self.group.now_ms());
            self.note_service(node, hello.service);
            self.handle_attached(&node);
        }
    }

    pub(super) fn refuse(&mut self, attach: AttachRequest, refusal: HelloRejection) {
        self.metrics.count_rejection(refusal.code());
        tracing::debug!(node = %attach.node, code = refusal.code(), "hello rejected");
        if matches!(refusal, HelloRejection::Busy { .. })
            && let Some(walk) = self.newest_walk()
        {
            walk.count_refusal();
        }
        let excused_us = refusal.excused_ms(self.timing.interval_us / 1_000).saturating_mul(1_000);
        if excused_us > 0 && self.group.read(|state| state.queue.binary_search(&attach.node).is_ok()) {
            self.excused.insert(attach.node, self.now_us().saturating_add(excused_us));
            self.walks.iter_mut().for_each(|open_walk| open_walk.walk.excuse_member(&attach.node));
        }
        let _gone = attach.answer.send(Err(self.rejection_with_retry(refusal)));
    }

    /// A refusal with the longest wait before the node retries. The wait is normally two rounds, so that the node soon
    /// notices a lifted ban or a changed setting. If many nodes are excluded, they retry less often to limit the load.
    pub(super) fn rejection_with_retry(&self, why: HelloRejection) -> RefusalMessage {
        let rounds_ms = (self.timing.interval_us / 1_000).saturating_mul(RETRY_ROUNDS).min(MAX_RETRY_MS);
        let load_ms = self.excluded_members.saturating_mul(HANDSHAKE_US * RETRY_CPU_DIVISOR / 1_000) / self.cores;
        // Earlier releases do not know that these refusals are meant to last, and would retry every other round.
        let is_lasting =
            matches!(why, HelloRejection::NotAdmitted(AdmissionError::Expelled | AdmissionError::Replaced(_)));
        let retry_ms =
            if is_lasting { REFUSED_WAIT_MS } else { rounds_ms.max(load_ms).clamp(BACKOFF_MS, REFUSED_WAIT_MS) };
        RefusalMessage { refusal: why, retry_ms: Some(retry_ms) }
    }

    fn kernel_hello(&self, attach: &AttachRequest) -> Hello {
        let hello = &attach.hello;
        let join = Join {
            node: attach.node,
            name: hello.name.clone(),
            version: hello.version,
            software: hello.software.clone(),
            ip: attach.ip.to_canonical().into(),
            port: hello.port,
            rest: hello.rest.clone(),
            now_ms: self.group.now_ms(),
            service: hello.service.clone(),
            invitation: hello.invitation.as_deref().map(Digest::of),
        };
        Hello {
            join,
            cluster: hello.cluster.clone(),
            source_port: attach.source_port,
            port_taken: self.followers.is_port_taken(&attach.node, attach.ip, attach.source_port),
            busy_ms: (self.followers.joins_in_progress() >= MAX_JOINS).then(|| self.spread_ms()),
        }
    }

    /// The time over which followers spread their reconnects after they have lost this super, ms. It is long enough
    /// that handshakes do not delay the pings of the followers that are already back.
    pub(super) fn spread_ms(&self) -> u64 {
        let followers = self.followers.count().max(self.group.read(|state| state.queue.len())) as u64;
        let spread = Duration::from_micros(followers.saturating_mul(HANDSHAKE_US) / self.cores);
        u64::try_from(spread.as_millis()).unwrap_or(u64::MAX).clamp(*SPREAD_MS.start(), *SPREAD_MS.end())
    }
}

/// The content of a welcome that may change. Attached followers get a new welcome when it does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct WelcomeContent {
    leader: Option<NodeId>,
    settings_version: u64,
    membership_index: LogIndex,
    set_version: u64,
    policies: [(Option<Digest>, Option<ScheduledActivation>); Slot::ALL.len()],
}

impl WelcomeContent {
    pub(super) fn of(state: &State) -> Self {
        let policies = Slot::ALL.map(|slot| {
            let row = &state.slot(slot).row;
            (row.active, row.scheduled)
        });
        let meta = &state.meta;
        let (settings_version, membership_index) = (meta.settings_version, meta.membership_index);
        let set_version = state.validators.version;
        Self { leader: meta.leader, settings_version, membership_index, set_version, policies }
    }

    /// Whether active or scheduled policies differ.
    pub(super) fn policies_differ(&self, other: &Self) -> bool {
        self.policies != other.policies
    }
}

/// Builds the message that a super sends to a follower when it attaches, and again when part of the content changes.
pub(super) fn welcome(state: &State, spread_ms: u64, now_ms: u64, public_url: Option<String>) -> Welcome {
    let settings = &state.meta.settings;
    let grace_ms = grace_rounds(settings, spread_ms).saturating_mul(settings.interval_ms);
    Welcome {
        cluster: state.meta.cluster.clone(),
        leader: state.meta.leader,
        interval_ms: settings.interval_ms,
        timeout_ms: settings.timeout_ms(),
        settings_version: state.meta.settings_version,
        reconnect_spread_ms: spread_ms,
        backoff_cap_ms: grace_ms / 2,
        supers: supers(state),
        observers: u32::try_from(settings.observers).unwrap_or(u32::MAX),
        validator_set_version: state.validators.version,
        policies: Some(policies(state)),
        time_ms: Some(now_ms),
        public_url,
    }
}

/// The active and the scheduled policies.
fn policies(state: &State) -> Policies {
    let name = |digest: Digest| {
        let row = state.policies.get(&digest).map(|row| &row.description);
        let text = |text: Option<&String>| text.cloned().unwrap_or_default();
        PolicyName { digest, name: text(row.map(|row| &row.name)), version: text(row.map(|row| &row.version)) }
    };
    // Most clusters have no check. The slot is sent once it has been used, so that followers also see it become empty.
    let is_used = |slot: &Slot| *slot != Slot::Check || state.policies.values().any(|row| row.slot == *slot);
    let slots = Slot::ALL.into_iter().filter(is_used).map(|slot| {
        let row = &state.slot(slot).row;
        let scheduled = row.scheduled.map(|scheduled| ScheduledPolicy {
            policy: scheduled.policy.map(name),
            round: scheduled.round,
            kind: Some(kind(&scheduled)),
        });
        SlotPolicies { slot, active: row.active.map(name), scheduled }
    });
    Policies { as_of: state.meta.applied, settled: state.meta.settled, slots: slots.collect() }
}

const fn kind(scheduled: &ScheduledActivation) -> ScheduledKind {
    match (scheduled.is_rollback, scheduled.emergency) {
        (true, _) => ScheduledKind::Returned,
        (false, true) => ScheduledKind::Emergency,
        (false, false) => ScheduledKind::Scheduled,
    }
}

/// The addresses of the supers, so that a follower can connect to another one.
fn supers(state: &State) -> Vec<SuperAddress> {
    let seats = state.meta.seats.iter().take(SUPERS);
    seats.map(|row| SuperAddress { key: row.holder.node, address: row.holder.address.clone() }).collect()
}
