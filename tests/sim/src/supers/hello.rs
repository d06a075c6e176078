//! Answers the hello of a follower as the program's super does, and updates the follower after each settlement.

use api::directory::Directory;
use kernel::base::id::NodeId;
use kernel::machine::command::{Ip, Join};
use kernel::machine::outcome::{Rejection, Reply};
use kernel::machine::state::State;
use kernel::members::{self, HelloRejection};
use kernel::round::merge::grace_rounds;
use kernel::settlement::ban::Ban;
use wire::message::{FollowerStatus, Hello, Policies, RefusalMessage, SuperAddress, ToFollower, Welcome};

use super::{PendingRequest, Super};
use crate::net::{ProposalRequest, SuperMessage};
use crate::raft::Id;
use crate::world::World;
use crate::{MS, Micros, S};

/// Followers reconnect at a random time within this interval after a lost connection, ms.
pub(super) const SPREAD_MS: u64 = 1_000;
/// How long a hello may wait at a super that has just started.
const START_WAIT_US: Micros = 5 * S;
/// Number of rounds after which a refused follower retries at the latest.
const RETRY_ROUNDS: u64 = 2;

/// A hello that has no answer yet.
#[derive(Clone, Debug)]
pub(super) struct PendingHello {
    pub(super) from: usize,
    pub(super) stream: u64,
    pub(super) hello: Hello,
}

/// The address from which a follower connects.
pub(super) const fn source(follower: usize) -> Ip {
    Ip::V4([10, (follower / 8) as u8, 0, follower as u8])
}

impl Super {
    /// The directory of a state, signed by this super.
    pub(super) fn directory(&self, state: &State, now_ms: u64) -> SuperMessage {
        let envelope = self.key.sign_directory(&Directory::of(state, now_ms));
        SuperMessage::Directory(serde_json::to_vec(&envelope).expect("an envelope is JSON"))
    }
}

impl World {
    pub(super) fn handle_hello(&mut self, id: Id, pending: PendingHello) {
        let (hello, now_us) = (self.kernel_hello(&pending), self.now_us);
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        match process.state.check_hello(&hello) {
            Err(refusal) => self.refuse(id, &pending, refusal),
            Ok(_) if process.availability.open_since_us().is_none() => {
                let least_us = if process.open_since_ms == 0 { START_WAIT_US } else { 0 };
                process.waiting_hellos.push_back((now_us + process.timeout_us().max(least_us), pending));
            }
            Ok(false) => self.accept(id, &pending),
            Ok(true) => self.request_proposal(id, PendingRequest::Join(pending), ProposalRequest::Join(hello.join)),
        }
    }

    /// Answers the waiting hellos if the super is open, and refuses those that have waited too long.
    pub(super) fn process_hellos(&mut self, id: Id, is_open: bool) {
        let now_us = self.now_us;
        loop {
            let process = self.supers[usize::from(id)].process_mut().expect("it runs");
            let is_due = |(until_us, _): &mut (Micros, PendingHello)| is_open || *until_us <= now_us;
            let Some((_, pending)) = process.waiting_hellos.pop_front_if(is_due) else { return };
            let retry_ms = process.timeout_us() / MS;
            if is_open {
                self.handle_hello(id, pending);
            } else {
                self.refuse(id, &pending, HelloRejection::Busy { retry_ms });
            }
        }
    }

    /// Handles the answer to a join; `None` if the group gave none.
    pub(super) fn handle_joined(&mut self, id: Id, pending: &PendingHello, answer: Option<&Result<Reply, Rejection>>) {
        if answer.is_some_and(Result::is_ok) {
            return self.accept(id, pending);
        }
        let state = &self.supers[usize::from(id)].process_ref().expect("it runs").state;
        let refusal = state.check_hello(&self.kernel_hello(pending)).err().filter(|_| answer.is_some());
        self.refuse(id, pending, refusal.unwrap_or(HelloRejection::Busy { retry_ms: SPREAD_MS }));
    }

    fn kernel_hello(&self, pending: &PendingHello) -> members::Hello {
        let PendingHello { from, hello, .. } = pending;
        let join = Join {
            node: self.followers[*from].node,
            name: hello.name.clone(),
            version: hello.version,
            software: hello.software.clone(),
            ip: source(*from),
            port: hello.port,
            rest: hello.rest.clone(),
            now_ms: 0,
            service: hello.service.clone(),
            invitation: None,
        };
        members::Hello {
            join,
            cluster: hello.cluster.clone(),
            source_port: hello.port,
            port_taken: false,
            busy_ms: None,
        }
    }

    fn accept(&mut self, id: Id, pending: &PendingHello) {
        let (node, wall_ms) = (self.followers[pending.from].node, self.wall_ms(id));
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let welcome = welcome(&process.state, wall_ms);
        let before = process.attached.insert(node, (pending.from, pending.stream));
        process.excused.remove(&node);
        for active in &mut process.walks {
            active.walk.attach(&node);
        }
        // The newest stream of a key closes the older one.
        if let Some((to, old)) = before {
            self.send_to_follower(id, to, old, SuperMessage::Close);
        }
        self.send_to_follower(id, pending.from, pending.stream, welcome.into());
    }

    fn refuse(&mut self, id: Id, pending: &PendingHello, refusal: HelloRejection) {
        let (node, now_us) = (self.followers[pending.from].node, self.now_us);
        let excused_us = refusal.excused_ms(self.interval_us / MS) * MS;
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        if let (HelloRejection::Busy { .. }, Some(active)) = (&refusal, process.walks.back_mut()) {
            active.walk.count_refusal();
        }
        if excused_us > 0 && process.state.queue.binary_search(&node).is_ok() {
            process.excused.insert(node, now_us + excused_us);
            process.walks.iter_mut().for_each(|active| active.walk.excuse_member(&node));
        }
        self.count("hellos refused");
        self.close(id, (pending.from, pending.stream), Some(refusal));
    }

    /// Ends a stream, with or without a refusal.
    fn close(&mut self, id: Id, (to, stream): (usize, u64), refusal: Option<HelloRejection>) {
        if let Some(refusal) = refusal {
            let retry_ms = Some(RETRY_ROUNDS * self.interval_us / MS);
            self.send_to_follower(id, to, stream, ToFollower::Refused(RefusalMessage { refusal, retry_ms }).into());
        }
        self.send_to_follower(id, to, stream, SuperMessage::Close);
    }

    /// After a settlement: closes the streams of members that are banned or out of the queue. The others get their
    /// status, and a new welcome if the leader or the supers have changed.
    pub(super) fn update_followers(&mut self, id: Id) {
        let wall_ms = self.wall_ms(id);
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let state = &process.state;
        let content = (state.meta.leader, state.meta.membership_index);
        let has_changed = std::mem::replace(&mut process.welcome_content, content) != content;
        let welcome = has_changed.then(|| welcome(state, wall_ms));
        let updates: Vec<_> = process.attached.iter().map(|(node, link)| (*node, *link, status(state, node))).collect();
        for (node, (to, stream), status) in updates {
            match status {
                Ok(status) => {
                    for message in welcome.clone().into_iter().chain([ToFollower::Status(status)]) {
                        self.send_to_follower(id, to, stream, message.into());
                    }
                }
                Err(refusal) => {
                    self.detach(id, node);
                    self.close(id, (to, stream), refusal);
                }
            }
        }
    }
}

/// A member's status, or the refusal with which its stream ends.
fn status(state: &State, node: &NodeId) -> Result<FollowerStatus, Option<HelloRejection>> {
    let member = state.members.get(node).ok_or(None)?;
    if let Some(Ban { until, reason, .. }) = member.ban(state.meta.settled) {
        return Err(Some(HelloRejection::Banned { until, until_ms: state.round_end_ms(until), reason: reason.into() }));
    }
    let status = state.member_status(node).filter(|_| !member.hot.queue_state.is_out()).ok_or(None)?;
    Ok(FollowerStatus {
        until_ms: status.until.map(|until| state.round_end_ms(until)),
        status,
        warning: None,
        checks: None,
        maintenance: None,
    })
}

fn welcome(state: &State, wall_ms: u64) -> ToFollower {
    let settings = &state.meta.settings;
    let holders = state.meta.seats.iter().map(|row| &row.holder);
    ToFollower::Welcome(Welcome {
        cluster: state.meta.cluster.clone(),
        leader: state.meta.leader,
        interval_ms: settings.interval_ms,
        timeout_ms: settings.timeout_ms(),
        settings_version: state.meta.settings_version,
        reconnect_spread_ms: SPREAD_MS,
        backoff_cap_ms: grace_rounds(settings, SPREAD_MS) * settings.interval_ms / 2,
        supers: holders.map(|holder| SuperAddress { key: holder.node, address: holder.address.clone() }).collect(),
        observers: settings.observers as u32,
        validator_set_version: 0,
        policies: Some(Policies { as_of: state.meta.applied, settled: state.meta.settled, slots: Vec::new() }),
        time_ms: Some(wall_ms),
        public_url: None,
    })
}
