//! Answers the hello of a follower with the kernel's decisions, and updates the follower after each settlement.

use kernel::model::members::{self, HelloRejection, Intent};
use kernel::rules::members::reception::{Arrival, HelloAnswer, SuperLoad, hello_wait_us};
use kernel::rules::rounds::welcome::WelcomeContent;
use kernel::{NodeId, Rejection, Reply, State};
use wire::message::{Hello, ToFollower};

use super::{PendingRequest, Process, Super};
use crate::net::{ProposalRequest, SuperMessage};
use crate::raft::Id;
use crate::world::World;
use crate::{MS, Micros};

/// A hello that has no answer yet.
#[derive(Clone, Debug)]
pub(super) struct PendingHello {
    pub(super) from: usize,
    pub(super) stream: u64,
    pub(super) hello: Hello,
}

impl Super {
    /// The directory of a state, signed by this super.
    pub(super) fn directory(&self, state: &State, now_ms: u64) -> SuperMessage {
        let envelope = self.key.sign_directory(&views::directory(state, now_ms));
        SuperMessage::Directory(serde_json::to_vec(&envelope).expect("an envelope is JSON"))
    }
}

impl Process {
    /// A simulated super has one core.
    pub(super) fn load(&self) -> SuperLoad {
        SuperLoad {
            interval_ms: self.state.settings.active.interval_ms,
            followers: self.attached.len(),
            joins: self.pending_requests.values().filter_map(PendingRequest::hello).count(),
            max_followers: self.max_followers,
            excluded_members: self.state.excluded_members(),
            cores: 1,
        }
    }

    fn welcome(&self, wall_ms: u64) -> ToFollower {
        ToFollower::Welcome(self.state.welcome(self.load().spread_ms(&self.state), wall_ms, None))
    }

    /// The follower that must give its place at the super `own` to a hello.
    fn spare_stream(&self, own: NodeId, node: &NodeId, intent: Intent) -> Option<NodeId> {
        let seat = self.seat(own).map(|row| row.seat).filter(|seat| self.state.may_displace(node, intent, *seat))?;
        let is_spare = |node: &NodeId| self.pinged.contains(node) && self.state.has_spare_stream(node, seat);
        self.attached.keys().copied().rfind(is_spare)
    }
}

impl World {
    pub(super) fn handle_hello(&mut self, id: Id, pending: PendingHello) {
        if pending.hello.intent == Intent::Leave {
            return self.handle_goodbye(id, pending.from, pending.stream);
        }
        let (hello, now_us, own) = (self.kernel_hello(id, &pending), self.now_us, self.supers[usize::from(id)].node);
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let arrival = Arrival {
            same_key: None,
            is_attached: process.attached.contains_key(&hello.join.node),
            is_open: process.observer().is_open(),
        };
        match process.load().answer_hello(process.state.check_hello(&hello), arrival) {
            HelloAnswer::Refuse(refusal) => self.refuse(id, &pending, refusal),
            HelloAnswer::AtCapacity(refusal) => {
                let Some(spare) = process.spare_stream(own, &hello.join.node, pending.hello.intent) else {
                    return self.refuse(id, &pending, refusal);
                };
                let link = process.attached[&spare];
                self.observe(id, |observer, machine| observer.excuse_until_retry(machine, spare, &refusal));
                self.count("followers displaced");
                self.detach(id, spare);
                self.close(id, link, Some(refusal));
                self.handle_hello(id, pending);
            }
            HelloAnswer::Wait => {
                let wait_us = hello_wait_us(process.timeout_us(), process.observer().open_since_ms() == 0);
                process.waiting_hellos.push_back((now_us + wait_us, pending));
            }
            HelloAnswer::Welcome => self.accept(id, &pending),
            HelloAnswer::Join => {
                self.request_proposal(id, PendingRequest::Join(pending), ProposalRequest::Join(hello.join))
            }
        }
    }

    /// Answers the waiting hellos if the super is open, and refuses those that have waited too long.
    pub(super) fn process_hellos(&mut self, id: Id) {
        let now_us = self.now_us;
        let is_open = self.process_of(id).observer().is_open();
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
        let process = self.supers[usize::from(id)].process_ref().expect("it runs");
        let refusal = match answer {
            Some(Ok(_)) => return self.accept(id, pending),
            Some(Err(_)) => process.load().refusal_after_join(&process.state, &self.kernel_hello(id, pending)),
            None => process.load().busy(&process.state),
        };
        self.refuse(id, pending, refusal);
    }

    fn kernel_hello(&self, id: Id, PendingHello { from, hello, .. }: &PendingHello) -> members::Hello {
        let process = self.supers[usize::from(id)].process_ref().expect("it runs");
        let (load, state) = (process.load(), &process.state);
        members::Hello {
            join: hello.join(self.followers[*from].node, self.source(*from, id), state.clock.stamp_ms),
            cluster: hello.cluster.clone(),
            source_port: hello.port,
            port_taken: false,
            busy_ms: load.has_too_many_joins().then(|| load.spread_ms(state)),
            advertises_loopback: true,
        }
    }

    fn accept(&mut self, id: Id, pending: &PendingHello) {
        let (node, wall_ms) = (self.followers[pending.from].node, self.wall_ms(id));
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let welcome = process.welcome(wall_ms);
        let before = process.attached.insert(node, (pending.from, pending.stream));
        process.pinged.remove(&node);
        process.observer().attach(&node);
        // The newest stream of a key closes the older one.
        if let Some((to, old)) = before {
            self.send_to_follower(id, to, old, SuperMessage::Close);
        }
        self.send_to_follower(id, pending.from, pending.stream, welcome.into());
    }

    fn refuse(&mut self, id: Id, pending: &PendingHello, refusal: HelloRejection) {
        let node = self.followers[pending.from].node;
        self.observe(id, |observer, machine| observer.note_refusal(machine, node, pending.hello.intent, &refusal));
        self.count("hellos refused");
        self.close(id, (pending.from, pending.stream), Some(refusal));
    }

    /// Ends a stream, with or without a refusal.
    fn close(&mut self, id: Id, (to, stream): (usize, u64), refusal: Option<HelloRejection>) {
        if let Some(refusal) = refusal {
            let load = self.supers[usize::from(id)].process_ref().expect("it runs").load();
            self.send_to_follower(id, to, stream, ToFollower::Refused(load.refusal_message(refusal)).into());
        }
        self.send_to_follower(id, to, stream, SuperMessage::Close);
    }

    /// After a settlement: closes the streams of members that are banned or out of the queue. The others get their
    /// status, and a new welcome if its content has changed.
    pub(super) fn update_followers(&mut self, id: Id) {
        let wall_ms = self.wall_ms(id);
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let state = &process.state;
        let content = WelcomeContent::of(state);
        let has_changed = process.welcome_content.replace(content) != Some(content);
        let welcome = has_changed.then(|| process.welcome(wall_ms));
        let updates: Vec<_> =
            process.attached.iter().map(|(node, link)| (*node, *link, state.follower_status(node))).collect();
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
