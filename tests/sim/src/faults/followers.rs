//! Faults of followers and of their paths.

use kernel::model::members::Window;

use super::{Fault, FaultKind};
use crate::follower::{Goodbye, Health};
use crate::supers::START_MS;
use crate::world::{Event, World};
use crate::{MS, Micros};

impl World {
    /// Begins a fault of a follower's process, unless the process has one already.
    pub(super) fn begin_process_fault(&mut self, fault: Fault) {
        let (at, interval_us) = (fault.member, self.interval_us);
        if self.followers[at].health != Health::Healthy {
            return;
        }
        let was_healthy = self.is_healthy(at, self.now_us);
        self.mark_faulty(at);
        let length_us = if fault.kind == FaultKind::Unresponsive {
            self.followers[at].health = if fault.flag { Health::Paused } else { Health::Flaky };
            fault.length_us
        } else if fault.kind == FaultKind::Stop {
            self.followers[at].goodbye = was_healthy.then_some(Goodbye::Binding);
            self.stop_follower(at);
            fault.length_us
        } else if fault.kind == FaultKind::SwitchedOff {
            self.kill_follower(at, fault.flag);
            self.followers[at].dead_since_us = Some(self.now_us);
            fault.length_us
        } else if fault.kind == FaultKind::Restart && fault.flag {
            self.followers[at].goodbye = was_healthy.then_some(Goodbye::Sent);
            self.stop_follower(at);
            50 * MS + self.random.below(2 * interval_us)
        } else {
            self.kill_follower(at, fault.flag);
            self.followers[at].dead_since_us = Some(self.now_us);
            if fault.kind == FaultKind::Death && self.random.below(4) == 0 {
                // This death is permanent.
                return;
            }
            if fault.kind == FaultKind::Death { fault.length_us + self.random.below(12) * interval_us } else { MS }
        };
        self.schedule((self.now_us + length_us).min(self.plan.faults_end_us), Event::End(Box::new(fault)));
    }

    pub(super) fn end_process_fault(&mut self, fault: &Fault) {
        let at = fault.member;
        if fault.kind == FaultKind::Unresponsive {
            self.resume_follower(at);
            return self.unmark_faulty(at);
        }
        // A process that has not finished its goodbye is killed.
        self.kill_follower(at, false);
        if fault.kind == FaultKind::DamagedFile {
            self.damage_follower(at);
        }
        self.start_follower(at);
        self.unmark_faulty(at);
        let follower = &mut self.followers[at];
        (follower.dead_since_us, follower.restarted_us) = (None, self.own_faults[at].healthy_since_us);
    }

    /// Plans that a follower is off in its maintenance window, which the cluster has just accepted.
    pub(crate) fn plan_maintenance(&mut self, at: usize, window: Window) {
        self.count("windows accepted");
        self.followers[at].window = Some(window);
        let to_us = |ms: u64| -> Micros { ms.saturating_sub(START_MS) * MS };
        self.schedule(to_us(window.start_ms), Event::Maintenance { at, until_us: to_us(window.end_ms) });
    }

    pub(crate) fn begin_maintenance(&mut self, at: usize, until_us: Micros) {
        if self.followers[at].health != Health::Healthy {
            return;
        }
        self.log_event(|_| format!("follower {at} is switched off for maintenance"));
        self.mark_faulty(at);
        self.kill_follower(at, false);
        self.followers[at].dead_since_us = Some(self.now_us);
        let fault = Fault { member: at, ..self.draw_fault(FaultKind::Restart, self.now_us) };
        self.schedule(until_us, Event::End(Box::new(fault)));
    }
}
