//! The supers' side of the validators' streams.

use std::collections::{BTreeMap, BTreeSet};

use kernel::model::records::{Batch, ValidatorConnected};
use kernel::rules::records::attempts::LostAttempts;
use kernel::rules::records::collector::{Attached, CollectorStep, Collectors};
use kernel::{Command, State};

use super::{Cluster, SUPERS};
use crate::PlantedBug;
use crate::random::Draw as _;

#[derive(Default)]
pub(super) struct SuperNode {
    /// Its last state, while it is cut off from the other supers. Validators still reach it.
    stale: Option<Box<State>>,
    /// Present while it believes that it leads.
    collectors: Option<Collectors>,
    pub(super) streams: BTreeMap<usize, Stream>,
}

pub(super) struct Stream {
    lost: LostAttempts,
    sent: BTreeSet<(u64, u32)>,
    in_flight: Vec<Message>,
}

enum Message {
    Batch(Box<Batch>),
    BecomeCollector { batch: u64, attempt: u32 },
}

impl Cluster {
    pub(super) fn elect(&mut self, at: usize) {
        self.supers[at].stale = None;
        for node in self.supers.iter_mut().filter(|node| node.stale.is_none()) {
            node.collectors = None;
            node.streams.values_mut().for_each(|stream| stream.sent.clear());
        }
        self.supers[at].collectors = Some(Collectors::default());
        self.note("leaders elected", at as u64);
    }

    pub(super) fn cut_off(&mut self, at: usize) {
        self.reunite();
        self.supers[at].stale = Some(Box::new(self.state.clone()));
        self.note("supers cut off", at as u64);
        if self.supers[at].collectors.is_some() {
            self.elect((at + 1) % SUPERS);
        }
    }

    pub(super) fn reunite(&mut self) {
        for node in &mut self.supers {
            if node.stale.take().is_some() {
                node.collectors = None;
            }
        }
    }

    /// Returns whether the command took effect. A tenth of all proposals are lost.
    fn propose(&mut self, at: usize, command: &Command) -> bool {
        self.supers[at].stale.is_none() && self.random.chance_bp(9_000) && self.commit(command)
    }

    /// Opens a stream, with a hello and its welcome.
    pub(super) fn connect(&mut self, validator: usize, at: usize) {
        let Some(process) = &self.validators[validator].process else { return };
        if self.supers[at].streams.contains_key(&validator) {
            return;
        }
        let (node, reported) = (self.validators[validator].key.id(), process.store.lost_attempts().unwrap());
        let stale = self.supers[at].stale.as_deref();
        let confirms_state =
            LostAttempts::need_current_state(reported.as_ref()) && self.options.bug != PlantedBug::LocalRead;
        if stale.is_some() && confirms_state {
            return self.note("hellos that a stale super refused", validator as u64);
        }
        let state = stale.unwrap_or(&self.state);
        let row = state.records.validators.get(&node).unwrap();
        let lost = state.lost_attempts(row, reported.as_ref());
        if !row.has_connected && !self.propose(at, &Command::ValidatorConnected(ValidatorConnected { validator: node }))
        {
            return;
        }
        if self.random.chance_bp(1_000) {
            return self.note("welcomes lost", validator as u64);
        }
        self.handle_welcome(validator, reported.as_ref(), lost.clone());
        self.supers[at].streams.insert(validator, Stream { lost, sent: BTreeSet::new(), in_flight: Vec::new() });
    }

    /// A leader sends each attempt once, and takes the kernel's steps.
    pub(super) fn lead(&mut self, at: usize) {
        let now_us = self.now_us();
        let SuperNode { stale, collectors: Some(collectors), streams } = &mut self.supers[at] else { return };
        let state = stale.as_deref().unwrap_or(&self.state);
        for stream in streams.values_mut() {
            let unsent = state.open_batches().filter(|batch| stream.sent.insert((batch.number, batch.attempt)));
            stream.in_flight.extend(unsent.map(|batch| Message::Batch(Box::new(batch.clone()))));
        }
        let key = |validator: usize| self.validators[validator].key.id();
        let attached: Attached<'_> =
            streams.iter().map(|(validator, stream)| (key(*validator), &stream.lost)).collect();
        let mut renewals = Vec::new();
        for step in collectors.tick(now_us, state, &attached) {
            match step {
                CollectorStep::Assign { batch, validator } => {
                    let (_, stream) = streams.iter_mut().find(|(other, _)| key(**other) == validator).unwrap();
                    stream
                        .in_flight
                        .push(Message::BecomeCollector { batch, attempt: state.records.batches[&batch].attempt });
                }
                CollectorStep::Renew(renewal) => renewals.push(renewal),
                CollectorStep::Stuck { .. } => {}
            }
        }
        for renewal in renewals {
            if self.options.bug != PlantedBug::NoRenewal && self.propose(at, &Command::RenewAttempt(renewal.clone())) {
                self.note("attempts renewed", renewal.batch);
            }
        }
    }

    pub(super) fn deliver(&mut self, at: usize, validator: usize) {
        let Some(stream) = self.supers[at].streams.get_mut(&validator) else { return };
        for message in std::mem::take(&mut stream.in_flight) {
            match message {
                Message::Batch(batch) => self.judge(validator, *batch),
                Message::BecomeCollector { batch, attempt } => {
                    if self.state.records.index.pending.contains(&batch)
                        && let Some(seal) = self.gather(validator, batch, attempt)
                        && self.propose(at, &Command::Seal(Box::new(seal)))
                    {
                        self.note("batches sealed", batch);
                    }
                }
            }
        }
    }
}
