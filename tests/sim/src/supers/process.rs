//! Starts, pauses, continues and ends a super's process.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use kernel::observe::rounds::observer::Observer;
use kernel::rules::time::clock::Clock;

use super::hello::PendingHello;
use super::{DiskContents, PendingRequest, Process, ProcessState, Replica};
use crate::Micros;
use crate::raft::{Config, Id, Raft};
use crate::world::{Event, World};

impl World {
    /// Continues a paused process if its pause is over.
    pub(super) fn end_pause(&mut self, id: Id) {
        let now_us = self.now_us;
        let sup = &mut self.supers[usize::from(id)];
        if matches!(&sup.process_state, ProcessState::Paused(_, until_us) if now_us >= *until_us) {
            let ProcessState::Paused(process, _) = std::mem::replace(&mut sup.process_state, ProcessState::Retired)
            else {
                unreachable!()
            };
            sup.process_state = ProcessState::Up(process);
        }
    }

    /// Pauses a process for `length_us`.
    pub(crate) fn pause(&mut self, id: Id, length_us: Micros) {
        let until_us = self.now_us + length_us;
        let sup = &mut self.supers[usize::from(id)];
        if let ProcessState::Up(_) = sup.process_state {
            let ProcessState::Up(mut process) = std::mem::replace(&mut sup.process_state, ProcessState::Retired) else {
                unreachable!()
            };
            process.drains_until_us = until_us;
            sup.process_state = ProcessState::Paused(process, until_us);
            self.schedule(until_us + 1, Event::Wake { id });
        }
    }

    /// Ends a process. With `loses_unsynced`, unsynced data is lost. With `is_machine_down`, the machine is down too
    /// and closes no connections.
    pub(crate) fn crash(&mut self, id: Id, loses_unsynced: bool, is_machine_down: bool) {
        let sup = &mut self.supers[usize::from(id)];
        let process_state = std::mem::replace(&mut sup.process_state, ProcessState::Retired);
        match process_state {
            ProcessState::Up(process) | ProcessState::Paused(process, _) => {
                let waiting = process.waiting_hellos.iter().map(|(_, hello)| (hello.from, hello.stream));
                let pending = process.pending_requests.values().filter_map(|request| match request {
                    PendingRequest::Join(PendingHello { from, stream, .. })
                    | PendingRequest::Leave { from, stream } => Some((*from, *stream)),
                    PendingRequest::Claim { .. } => None,
                });
                let streams: Vec<_> = waiting.chain(pending).chain(process.attached.values().copied()).collect();
                let disk = match process.raft {
                    Replica::Model(raft) => DiskContents::Model(Box::new(raft.disk(loses_unsynced))),
                    Replica::Real(replica) => {
                        let real = self.real.as_ref().expect("it is real");
                        real.crash(id, replica, (loses_unsynced, is_machine_down), self.options.bug);
                        DiskContents::OnDisks
                    }
                };
                sup.process_state = ProcessState::Down { disk, is_machine_down };
                sup.run_number += 1;
                if !is_machine_down {
                    for (to, stream) in streams {
                        self.send_to_follower(id, to, stream, crate::net::SuperMessage::Close);
                    }
                }
            }
            ended @ (ProcessState::Down { .. } | ProcessState::Retired) => sup.process_state = ended,
        }
    }

    /// Restarts a process with the contents of its disk.
    pub(crate) fn restart(&mut self, id: Id) {
        let now_us = self.now_us;
        let sup = &mut self.supers[usize::from(id)];
        if !matches!(sup.process_state, ProcessState::Down { .. }) {
            return;
        }
        let ProcessState::Down { disk, .. } = std::mem::replace(&mut sup.process_state, ProcessState::Retired) else {
            unreachable!()
        };
        self.count("restarts");
        self.start(id, disk, now_us);
    }

    /// Starts a process with the contents of a disk.
    pub(crate) fn start(&mut self, id: Id, disk: DiskContents, now_us: Micros) {
        let bug = self.options.bug;
        let (raft, applied, state, config) = match disk {
            DiskContents::Model(disk) => {
                let mut raft = Raft::start(id, *disk, self.plan.slowdown(), now_us, &mut self.random);
                raft.no_quorum = bug == crate::PlantedBug::NoQuorum;
                let snapshot = raft.log.snapshot.clone();
                let (state, config) = (snapshot.state.clone(), snapshot.config.clone());
                (Replica::Model(Box::new(raft)), snapshot.index, state, config)
            }
            DiskContents::OnDisks => {
                let run_number = self.supers[usize::from(id)].run_number + 1;
                let cluster = self.oracle.state.group.cluster.clone();
                let real = self.real.as_mut().expect("it is real");
                let started = match real.start(id, run_number, bug, cluster) {
                    Ok(started) => started,
                    Err(error) => return self.handle_failure(id, &error.to_string()),
                };
                self.check_start(id, &started);
                self.oracle.check_same_state(id, started.applied, &started.state);
                (
                    Replica::Real(started.replica),
                    started.applied,
                    started.state,
                    (started.membership_index, Config::default()),
                )
            }
        };
        let observer = Observer::new(self.supers[usize::from(id)].node, &state, 0);
        let process = Process {
            applied,
            state,
            config,
            syncing: raft.model().map_or(0, |raft| raft.log.last()),
            raft,
            clock: Clock::default(),
            lead: None,
            proposed_group: 0,
            observer: Some(Box::new(observer)),
            reports: VecDeque::new(),
            attached: BTreeMap::new(),
            max_followers: self.plan.max_followers,
            pinged: BTreeSet::new(),
            waiting_hellos: VecDeque::new(),
            welcome_content: None,
            pending_requests: BTreeMap::new(),
            forwarded: Vec::new(),
            // Each process run has its own request numbers, so that an answer to an earlier run is ignored.
            last_request: u64::from(self.supers[usize::from(id)].run_number) << 32,
            proposals: BTreeMap::new(),
            resend_us: now_us,
            drains_until_us: now_us,
            roster: Arc::from([]),
        };
        let sup = &mut self.supers[usize::from(id)];
        sup.run_number += 1;
        sup.due_us = now_us + 1;
        sup.process_state = ProcessState::Up(Box::new(process));
        self.update_roster(id);
        self.schedule(now_us + 1, Event::Super { id, at_us: now_us + 1 });
    }
}
