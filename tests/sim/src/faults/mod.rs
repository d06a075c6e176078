//! How each kind of fault begins and ends.

mod clocks;
mod followers;
mod kinds;
mod plan;
mod scripts;
mod story;

use std::collections::BTreeSet;

use kernel::model::policies::Slot;
use kernel::{Operation, SettingChange, State, testing};

use crate::net::NetworkQuality;
use crate::raft::Id;
use crate::random::Draw as _;
use crate::real::MembershipChange;
use crate::services::{RIGHT_CHECK, ServiceFault, WRONG_CHECK};
use crate::supers::ProcessState;
use crate::world::{Event, World};
use crate::{MS, Micros, Scenario, policies};

pub use kinds::FaultKind;
pub(crate) use plan::Plan;
pub use scripts::Script;

/// By how much [`FaultKind::LongRounds`] lengthens the rounds.
const LONG_ROUND_FACTOR: u64 = 60;

/// A planned fault.
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    kind: FaultKind,
    length_us: Micros,
    super_id: Id,
    member: usize,
    /// Selects one of two variants of the kind, for example whether a path is cut in both directions.
    flag: bool,
    /// How a service breaks; `None` if that is drawn when the fault begins.
    service_fault: Option<ServiceFault>,
    /// Connections that a partition or a one-way cut interrupts.
    cuts: BTreeSet<(Id, Id)>,
}

impl World {
    pub(crate) fn begin_faults(&mut self) {
        if self.options.scenario.has_bad_paths() {
            self.net.path_lost_bp = 100;
            self.net.path_jitter_us = 200 * MS;
        }
        if self.plan.first_offset_ms != 0 {
            let at_us = self.random.between(10, 60) * self.interval_us;
            self.schedule(at_us.min(self.plan.faults_end_us), Event::ClocksCorrected);
        }
        if self.is_shipped() {
            return self.schedule_story();
        }
        self.break_dead_rows();
        if let Scenario::Scripted(script) = self.options.scenario {
            self.schedule_script(script);
        }
        for kind in self.plan.kinds.clone() {
            let at_us = 12 * self.interval_us + self.random.duration_around(self.plan.gap_us * 4);
            self.next_fault(kind, at_us);
        }
    }

    /// Every fourth row is broken from the first day, and is repaired when the faults stop.
    fn break_dead_rows(&mut self) {
        for at in (self.followers.len()..self.member_count()).skip(3).step_by(4) {
            let how = self.random.one_of(&[ServiceFault::Hangs, ServiceFault::RepliesWrongly, ServiceFault::Refuses]);
            self.break_service(at, how);
            let repair = Fault { member: at, ..self.draw_fault(FaultKind::BrokenService, 0) };
            self.schedule(self.plan.faults_end_us, Event::End(Box::new(repair)));
        }
    }

    fn break_service(&mut self, at: usize, how: ServiceFault) {
        self.mark_faulty(at);
        self.log_event(|world| format!("the service of {}: {how:?}", world.name_of(at)));
        self.services.broken.entry(at).or_default().push((self.now_us, how));
    }

    fn next_fault(&mut self, kind: FaultKind, at_us: Micros) {
        if at_us >= self.plan.faults_end_us || !self.plan.kinds.contains(&kind) {
            return;
        }
        let fault = self.draw_fault(kind, at_us);
        self.schedule(at_us, Event::Begin(Box::new(fault)));
    }

    fn draw_fault(&mut self, kind: FaultKind, at_us: Micros) -> Fault {
        let id = self.random.below(self.supers.len() as u64) as Id;
        let other = self.random.below(self.supers.len() as u64) as Id;
        let mut length_us = self.random.duration_around(self.plan.length_us);
        if kind == FaultKind::Pause && self.random.coin() {
            length_us = self.random.below(400 * MS);
        }
        // An outage that hits only one check looks like a fault of that service.
        if self.options.scenario.has_services()
            && matches!(kind, FaultKind::BrokenOrigin | FaultKind::NoRoute | FaultKind::Clock)
        {
            length_us += self.interval_us;
        }
        let mut cuts = BTreeSet::new();
        if kind == FaultKind::Partition {
            let ids: Vec<Id> = (0..self.supers.len() as Id).collect();
            let side: BTreeSet<Id> = ids.iter().copied().filter(|_| self.random.coin()).collect();
            let pairs = ids.iter().flat_map(|a| ids.iter().map(move |b| (*a, *b)));
            cuts.extend(pairs.filter(|(a, b)| side.contains(a) != side.contains(b)));
        } else if kind == FaultKind::OneWay {
            cuts.insert((id, other));
        }
        length_us = length_us.min(self.plan.faults_end_us.saturating_sub(at_us)).max(MS);
        let victims = self.plan.victims(kind);
        let at = victims.start + self.random.below(victims.len() as u64) as usize;
        Fault { kind, length_us, super_id: id, member: at, flag: self.random.coin(), service_fault: None, cuts }
    }

    /// Begins a fault, and schedules its end and the next fault of the same kind.
    pub(crate) fn begin_fault(&mut self, fault: Fault) {
        let Fault { kind, length_us, super_id: id, member: at, flag, .. } = fault;
        // Each kind of super fault is less frequent if a run has more kinds, so that supers do not fail all the time.
        let kinds =
            self.plan.kinds.iter().filter(|other| other.affects_one_member() == kind.affects_one_member()).count()
                as u64;
        let gap_us = self.plan.gap_us * if kind.affects_one_member() { 1 } else { 2 + kinds };
        // No round is settled during an outage, so frequent ones would leave little to check.
        let gap_us = if kind == FaultKind::Outage { gap_us.max(10 * self.plan.length_us) } else { gap_us };
        let next_us = self.now_us + self.random.duration_around(gap_us);
        self.next_fault(kind, next_us);
        let name = kind.name();
        self.count(name);
        self.log_event(|_| format!("{name}: super {id}, member {at}, {} ms, {flag}", length_us / MS));
        if kind.disturbs_supers() {
            self.record_super_fault(kind);
        }
        match kind {
            FaultKind::LongRounds => self.set_interval(LONG_ROUND_FACTOR * self.interval_us),
            FaultKind::Kill => self.crash(id, false, false),
            FaultKind::Power => self.crash(id, true, flag),
            FaultKind::Pause => {
                self.net.stall(id, true);
                self.pause(id, length_us);
            }
            FaultKind::Partition | FaultKind::OneWay => self.net.cut(&fault.cuts, true),
            FaultKind::BadNetwork => {
                self.net.set_quality(NetworkQuality {
                    lost_bp: self.random.below(3_000),
                    doubled_bp: self.random.below(2_000),
                    delay_us: self.random.below(300 * MS),
                });
            }
            FaultKind::SlowDisk => self.supers[usize::from(id)].disk_us = self.random.between(20 * MS, 600 * MS),
            FaultKind::Clock => self.jump_clocks(id, at),
            FaultKind::Outage => {
                (0..self.supers.len() as Id).for_each(|id| self.crash(id, false, false));
                if flag {
                    self.jump_clocks(id, at);
                }
            }
            FaultKind::Link(how) => self.set_link_fault(id, how, true),
            FaultKind::BrokenService => {
                let how = fault.service_fault.unwrap_or_else(|| self.random.one_of(&ServiceFault::ALL));
                self.break_service(at, how);
            }
            FaultKind::DroppedRow => self.rows[at - self.followers.len()].drops += 1,
            FaultKind::DeletedFiles => self.delete_files(),
            FaultKind::Cheating => self.begin_cheating(at, flag),
            FaultKind::BrokenOrigin => self.services.origin += 1,
            FaultKind::StoppedOrigin => self.services.origin_stop = self.now_us..self.now_us + length_us,
            FaultKind::SlowUplink => {
                self.services.slow_uplinks.insert(id, self.random.between(55, 80));
            }
            FaultKind::SkewedClock => {
                let offset_ms = self.random.between(85, 100) as i64;
                self.set_clock(id, if flag { offset_ms } else { -offset_ms });
            }
            FaultKind::WrongCheck => {
                self.activate_check(WRONG_CHECK);
            }
            FaultKind::NoRoute => self.services.routes.entry(id).or_default().push(flag),
            FaultKind::DamagedStore if self.supers[usize::from(id)].process_ref().is_some() && self.can_replace(id) => {
                self.operator.damaged = Some(id);
                // No power cut: after one, a flipped bit in the last commit looks like an interrupted write.
                self.crash(id, false, false);
                self.damage_super(id);
                self.restart(id);
            }
            FaultKind::DamagedStore => return,
            FaultKind::Group => return self.change_group(flag, id),
            FaultKind::Swap => return self.swap_policy(flag),
            FaultKind::NewKey => return self.request_new_key(at),
            FaultKind::Theft => return self.steal(at, flag),
            FaultKind::Maintenance => return self.declare_maintenance(at),
            FaultKind::Death
            | FaultKind::Unresponsive
            | FaultKind::Restart
            | FaultKind::Stop
            | FaultKind::SwitchedOff
            | FaultKind::DamagedFile => {
                return self.begin_process_fault(fault);
            }
            FaultKind::Path => {
                // The manual promises that one bad route does no harm.
                if !self.is_shipped() {
                    self.mark_faulty(at);
                }
                self.cut_path(at, id, (true, flag), true);
            }
        }
        if self.supers.iter().all(|sup| matches!(sup.process_state, ProcessState::Down { .. })) {
            self.oracle.pool.note_outage(self.now_us);
        }
        self.oracle.active_faults += u32::from(kind.disturbs_supers());
        self.schedule(self.now_us + length_us, Event::End(Box::new(fault)));
    }

    pub(crate) fn end_fault(&mut self, fault: Fault) {
        let Fault { kind, super_id: id, member: at, flag, .. } = fault;
        let name = kind.name();
        self.log_event(|_| format!("{name} end: super {id}, member {at}"));
        match kind {
            FaultKind::LongRounds => self.set_interval(self.interval_us),
            FaultKind::Kill | FaultKind::Power => self.restart(id),
            // The process itself continues at the time that `begin_fault` has set.
            FaultKind::Pause => self.net.stall(id, false),
            FaultKind::Partition | FaultKind::OneWay => self.net.cut(&fault.cuts, false),
            FaultKind::BadNetwork => self.net.set_quality(NetworkQuality::default()),
            FaultKind::SlowDisk => self.supers[usize::from(id)].disk_us = 3 * MS,
            FaultKind::Clock => self.correct_clocks(id, at),
            FaultKind::Outage => {
                (0..self.supers.len() as Id).for_each(|id| self.restart(id));
                let length_us = self.random.between(2, 10) * self.interval_us;
                if flag {
                    // The clock is still wrong for a while.
                    self.oracle.active_faults += 1;
                    self.schedule(
                        self.now_us + length_us,
                        Event::End(Box::new(Fault { kind: FaultKind::Clock, ..fault })),
                    );
                }
            }
            FaultKind::Link(how) => self.set_link_fault(id, how, false),
            FaultKind::BrokenService => {
                self.services.broken.entry(at).or_default().pop();
                self.unmark_faulty(at);
            }
            FaultKind::DroppedRow => self.rows[at - self.followers.len()].drops -= 1,
            FaultKind::DeletedFiles => self.services.deleted_files = 0,
            FaultKind::Cheating => self.end_cheating(at),
            FaultKind::BrokenOrigin => self.services.origin -= 1,
            // A proposal can be lost, so the operator repeats it until the right check decides.
            FaultKind::WrongCheck if !self.activate_check(RIGHT_CHECK) => {
                return self.schedule(self.now_us + 3 * self.interval_us, Event::End(Box::new(fault)));
            }
            FaultKind::WrongCheck | FaultKind::StoppedOrigin => {}
            FaultKind::SlowUplink => {
                self.services.slow_uplinks.remove(&id);
            }
            FaultKind::SkewedClock => self.set_clock(id, 0),
            FaultKind::NoRoute => {
                self.services.routes.entry(id).or_default().pop();
            }
            FaultKind::DamagedStore => self.request_change(MembershipChange::Remove(id)),
            FaultKind::Group | FaultKind::Swap | FaultKind::Maintenance | FaultKind::NewKey | FaultKind::Theft => {}
            FaultKind::Death
            | FaultKind::Unresponsive
            | FaultKind::Restart
            | FaultKind::Stop
            | FaultKind::SwitchedOff
            | FaultKind::DamagedFile => self.end_process_fault(&fault),
            FaultKind::Path => {
                self.cut_path(at, id, (true, flag), false);
                if !self.is_shipped() {
                    self.unmark_faulty(at);
                }
            }
        }
        if kind.disturbs_supers() {
            self.oracle.active_faults -= 1;
            self.record_super_fault(kind);
        }
    }

    /// Records that a fault began or ended that is not a member's own.
    fn record_super_fault(&mut self, kind: FaultKind) {
        self.oracle.record_fault(self.now_us);
        if kind != FaultKind::NoRoute {
            self.services.last_shared_fault_us = self.now_us;
        }
    }

    /// Whether a slow disk or a bad network may delay the commit of a join.
    pub(crate) fn has_slow_supers(&self) -> bool {
        self.net.has_bad_quality() || self.supers.iter().any(|sup| sup.disk_us > 3 * MS)
    }

    /// The leader with the highest term, if there is one.
    pub(crate) fn leader(&self) -> Option<Id> {
        let leads = |(id, sup): (usize, &crate::supers::Super)| match &sup.process_state {
            ProcessState::Up(process) if process.lead.is_some() && process.leads() => {
                Some((process.raft.term(), id as Id))
            }
            ProcessState::Up(_) | ProcessState::Paused(..) | ProcessState::Down { .. } | ProcessState::Retired => None,
        };
        self.supers.iter().enumerate().filter_map(leads).max().map(|(_, id)| id)
    }

    /// Proposes to activate a check. Returns whether it is active already, with no other one scheduled.
    fn activate_check(&mut self, component: &[u8]) -> bool {
        let Some(leader) = self.leader() else { return false };
        let state = &self.supers[usize::from(leader)].process_ref().expect("it leads").state;
        let (upload, row) = (policies::upload(component), &state.slot(Slot::Check).row);
        let is_active = row.active == Some(upload.digest()) && row.scheduled.is_none();
        self.propose_all(upload.installation(&seats(state), state.clock.stamp_ms));
        is_active
    }

    pub(crate) fn set_interval(&mut self, interval_us: Micros) {
        let change = SettingChange { key: "round.interval_ms".into(), value: (interval_us / MS).to_string() };
        self.propose_all(vec![testing::operate(Operation::ChangeSettings(vec![change]), "", self.true_ms())]);
    }

    /// Activates a random version of a policy, or rolls back to the previous policy.
    fn swap_policy(&mut self, ban: bool) {
        let Some(leader) = self.leader() else { return };
        let (name, version) = (if ban { "strikes" } else { "flat" }, self.random.below(3));
        let upload = policies::upload(format!("{name} {version}").as_bytes());
        let state = &self.supers[usize::from(leader)].process_ref().expect("it leads").state;
        let commands = if self.random.below(4) == 0 {
            vec![testing::operate(Operation::Rollback(upload.slot), "", state.clock.stamp_ms)]
        } else {
            upload.installation(&seats(state), state.clock.stamp_ms)
        };
        self.propose_all(commands);
    }
}

fn seats(state: &State) -> Vec<u8> {
    state.group.seats.iter().map(|row| row.seat.0).collect()
}
