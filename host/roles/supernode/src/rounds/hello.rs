//! Answers the hello of a follower with a welcome or a refusal. The kernel decides whether the follower may attach, and
//! whether a join must be committed first.

use std::collections::VecDeque;

use kernel::model::members::{Hello, HelloRejection, Intent};
use kernel::rules::members::reception::{Arrival, HelloAnswer, SuperLoad, WAITING_HELLOS, hello_wait_us};
use kernel::{Command, NodeId, Rejection, Reply};
use net::cluster_time::system_time_ms;
use wire::message::Role;

use super::follower_links::{FollowerLink, FollowerLinks};
use crate::group::GroupError;
use crate::mailbox::{AttachRequest, StreamId};
use crate::refused_members::RefusedMembers;
use crate::rounds::main_loop::{Supernode, TaskResult};

/// What a super needs to answer hellos.
pub(super) struct Reception {
    pub(super) max_followers: usize,
    advertises_loopback: bool,
    cores: u64,
    /// Number of members that are banned or outdated, as of the last settlement.
    pub(super) excluded_members: u64,
    /// Number of hellos that were refused because of `max_followers`.
    refused_when_full: u64,
    pub(super) refused_members: RefusedMembers,
    /// The followers that may be displaced; `None` until a hello needs a place after the last settlement.
    pub(super) spare_streams: Option<Vec<NodeId>>,
    waiting: VecDeque<WaitingHello>,
}

/// A hello that arrived before this super was open.
struct WaitingHello {
    until_us: u64,
    attach: Box<AttachRequest>,
}

impl Reception {
    pub(super) fn new(max_followers: usize, advertises_loopback: bool, refused_members: RefusedMembers) -> Self {
        Self {
            max_followers,
            advertises_loopback,
            cores: std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64),
            excluded_members: 0,
            refused_when_full: 0,
            refused_members,
            spare_streams: None,
            waiting: VecDeque::new(),
        }
    }

    pub(super) fn load(&self, followers: &FollowerLinks, interval_ms: u64) -> SuperLoad {
        SuperLoad {
            interval_ms,
            followers: followers.count(),
            joins: followers.joins_in_progress(),
            max_followers: self.max_followers,
            excluded_members: self.excluded_members,
            cores: self.cores,
        }
    }

    /// Drops the waiting hello of a stream that has ended.
    pub(super) fn drop_hello(&mut self, stream: StreamId) {
        self.waiting.retain(|waiting| waiting.attach.stream != stream);
    }
}

impl Supernode {
    /// Handles the hello of a new stream.
    pub(super) fn handle_hello(&mut self, attach: Box<AttachRequest>) {
        self.answer_hello(attach, false);
    }

    /// `is_current`: whether this super has caught up with the leader since the hello arrived.
    fn answer_hello(&mut self, attach: Box<AttachRequest>, is_current: bool) {
        let node = attach.node;
        if attach.hello.role != Role::Follower {
            return self.refuse(*attach, HelloRejection::WrongRole);
        }

        let hello = self.kernel_hello(&attach);
        let checked = self.group.read(|state| state.check_hello(&hello));
        if attach.hello.intent == Intent::Leave && !matches!(checked, Err(HelloRejection::WrongCluster { .. })) {
            return self.handle_leaving_hello(attach);
        }
        if !is_current && checked.as_ref().is_err_and(HelloRejection::may_be_stale) {
            return self.catch_up(attach);
        }

        let from = (attach.ip, hello.join.port);
        let now_us = self.now_us();
        // This lookup also records the attempt, which a refused hello must not do.
        let same_key = if checked.is_ok() {
            self.followers.check_duplicate(&node, from, now_us, self.observer.timing().interval_us)
        } else {
            None
        };
        let is_open = self.observer.is_open();
        let arrival = Arrival { same_key, is_attached: self.followers.is_attached(&node), is_open };

        match self.load().answer_hello(checked, arrival) {
            HelloAnswer::Welcome => self.accept(*attach),
            HelloAnswer::Wait => self.queue_hello(attach),
            HelloAnswer::AtCapacity(refusal) => match self.take_spare_stream(&attach) {
                Some(displaced) => {
                    // Its other super may have failed since the last round.
                    self.observe(|observer, machine| observer.excuse_until_retry(machine, displaced, &refusal));
                    self.close(&displaced, Some(refusal));
                    self.answer_hello(attach, is_current);
                }
                None => self.refuse_when_full(*attach, refusal),
            },
            HelloAnswer::Join => {
                self.followers.begin_join(node, attach.stream);
                let group = self.group.clone();
                let results = self.results_tx.clone();
                self.tasks.spawn_connection("join", async move {
                    let reply = group.propose(Command::Join(hello.join)).await;
                    // The receiver is gone when the node has stopped.
                    let _ = results.send(TaskResult::Joined { attach, reply }).await;
                });
            }
            HelloAnswer::Refuse(refusal) => {
                if matches!(refusal, HelloRejection::Outdated { .. }) {
                    self.report_outdated(node, attach.hello.version);
                }
                if matches!(refusal, HelloRejection::Banned { .. }) {
                    self.report_banned_hello(node);
                }
                self.refuse(*attach, refusal);
            }
        }
    }

    /// Stores a hello until this super is open. Otherwise a super would lose its followers at each restart.
    fn queue_hello(&mut self, attach: Box<AttachRequest>) {
        if self.reception.waiting.len() >= WAITING_HELLOS {
            return self.refuse_while_closed(*attach);
        }

        let has_just_started = self.observer.open_since_ms() == 0;
        let wait_us = hello_wait_us(self.observer.timing().timeout_us, has_just_started);
        let until_us = self.now_us().saturating_add(wait_us);
        self.reception.waiting.push_back(WaitingHello { until_us, attach });
    }

    /// Answers the stored hellos if this super is open, and otherwise refuses those that have waited too long.
    pub(super) fn answer_waiting_hellos(&mut self) {
        let now_us = self.now_us();
        let is_open = self.observer.is_open();
        while let Some(waiting) = self.reception.waiting.pop_front_if(|waiting| is_open || waiting.until_us <= now_us) {
            if is_open {
                self.handle_hello(waiting.attach);
            } else {
                self.refuse_while_closed(*waiting.attach);
            }
        }
    }

    fn refuse_while_closed(&mut self, attach: AttachRequest) {
        let retry_ms = self.observer.timing().timeout_us / 1_000;
        self.refuse(attach, HelloRejection::Busy { retry_ms });
    }

    /// Answers a hello again when this super has applied all that the leader has committed.
    fn catch_up(&mut self, attach: Box<AttachRequest>) {
        if self.load().has_too_many_joins() {
            return self.refuse_for_now(*attach);
        }

        self.followers.begin_join(attach.node, attach.stream);
        let group = self.group.clone();
        let results = self.results_tx.clone();
        self.spawn_until_drain("catching up for a hello", async move {
            let is_current = group.linearizable().await.is_ok();
            let _stopped = results.send(TaskResult::CaughtUp { attach, is_current }).await;
        });
    }

    pub(super) fn handle_caught_up(&mut self, attach: Box<AttachRequest>, is_current: bool) {
        if !self.followers.finish_join(&attach.node, attach.stream) {
            return;
        }
        if is_current { self.answer_hello(attach, true) } else { self.refuse_for_now(*attach) }
    }

    fn refuse_for_now(&mut self, attach: AttachRequest) {
        let load = self.load();
        let refusal = self.group.read(|state| load.busy(state));
        self.refuse(attach, refusal);
    }

    /// The follower that must give its place to this hello.
    fn take_spare_stream(&mut self, attach: &AttachRequest) -> Option<NodeId> {
        let seat = self.observe(|observer, machine| observer.seat(machine))?.seat;
        let followers = &self.followers;
        let spare = &mut self.reception.spare_streams;
        self.group.read(|state| {
            if !state.may_displace(&attach.node, attach.hello.intent, seat) {
                return None;
            }

            let nodes = followers.iter().map(|(node, _)| *node);
            let spare = spare.get_or_insert_with(|| nodes.filter(|node| state.has_spare_stream(node, seat)).collect());
            // A stream that is newer than the last round may be its member's only one.
            std::iter::from_fn(|| spare.pop()).find(|node| followers.was_pinged(node))
        })
    }

    fn note_refused(&self, attach: &AttachRequest, rejection: &HelloRejection) {
        if matches!(rejection, HelloRejection::WrongCluster { .. }) {
            self.group.read(|state| self.hub.other_cluster().note(attach.node, &attach.hello.cluster, state));
        } else {
            self.hub.other_cluster().forget(&attach.node);
        }

        // A node that asks for a further stream has one.
        if attach.hello.intent != Intent::Additional {
            self.group
                .read(|state| self.reception.refused_members.insert(attach.node, &attach.hello.name, rejection, state));
        }
    }

    pub(super) fn load(&self) -> SuperLoad {
        self.reception.load(&self.followers, self.observer.timing().interval_us / 1_000)
    }

    fn refuse_when_full(&mut self, attach: AttachRequest, refusal: HelloRejection) {
        self.reception.refused_when_full += 1;
        // Log only at powers of two, because a full super may refuse followers for ever.
        if self.reception.refused_when_full.is_power_of_two() {
            tracing::warn!(
                followers = self.reception.max_followers,
                refused = self.reception.refused_when_full,
                cure = "add a super, or raise listen.max_followers and the limit of open files",
                "this super is full; sending followers to other supers"
            );
        }

        let what = format!("the super: {} followers", self.reception.max_followers);
        self.note_refused(&attach, &HelloRejection::Full { what, retry_ms: 0 });
        self.refuse(attach, refusal);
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

        let load = self.load();
        let refusal = match reply {
            Ok(Ok(_)) => return self.accept(*attach),
            Ok(Err(reject)) => {
                tracing::debug!(node = %attach.node, ?reject, "join rejected");
                let hello = self.kernel_hello(&attach);
                self.group.read(|state| load.refusal_after_join(state, &hello))
            }
            Err(error) => {
                tracing::debug!(node = %attach.node, %error, "a join got no answer");
                self.group.read(|state| load.busy(state))
            }
        };
        self.refuse(*attach, refusal);
    }

    fn accept(&mut self, attach: AttachRequest) {
        let AttachRequest { stream, node, hello, ip, source_port, out, answer } = attach;
        let spread_ms = self.spread_ms();
        let now_ms = system_time_ms();
        let (welcome, requires_declared_port) = self.group.read(|state| {
            (
                state.welcome(spread_ms, now_ms, self.updates.public_url.clone()),
                state.settings.active.requires_declared_port(),
            )
        });

        // Another key may have connected from this address and port while the join was in progress.
        if requires_declared_port && self.followers.is_port_taken(&node, ip, source_port) {
            self.metrics.count_rejection(HelloRejection::PortTaken.code());
            let _gone = answer.send(Err(self.load().refusal_message(HelloRejection::PortTaken)));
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
                welcome_version: self.updates.welcome_version,
                has_routine_status: false,
            };
            self.followers.attach(node, link, self.group.now_ms());
            self.handle_attached(&node);
        }
    }

    pub(super) fn refuse(&mut self, attach: AttachRequest, refusal: HelloRejection) {
        self.metrics.count_rejection(refusal.code());
        tracing::debug!(node = %attach.node, code = refusal.code(), "hello rejected");
        self.note_refused(&attach, &refusal);
        self.observe(|observer, machine| observer.note_refusal(machine, attach.node, attach.hello.intent, &refusal));

        let _gone = attach.answer.send(Err(self.load().refusal_message(refusal)));
    }

    fn kernel_hello(&self, attach: &AttachRequest) -> Hello {
        Hello {
            join: attach.hello.join(attach.node, attach.ip.into(), self.group.now_ms()),
            cluster: attach.hello.cluster.clone(),
            source_port: attach.source_port,
            port_taken: self.followers.is_port_taken(&attach.node, attach.ip, attach.source_port),
            busy_ms: self.load().has_too_many_joins().then(|| self.spread_ms()),
            advertises_loopback: self.reception.advertises_loopback,
        }
    }

    pub(super) fn spread_ms(&self) -> u64 {
        let load = self.load();
        self.group.read(|state| load.spread_ms(state))
    }
}
