//! The promise to the operator: a broken service among healthy ones is struck in bounded time, even while one super is
//! blind. Its suspension and its ban come at most two rounds later than those of a silent node. A listed member
//! stays suspended instead of being banned. Rows that have never passed delay none of this.

use std::collections::{BTreeMap, BTreeSet};

use kernel::model::rounds::Presence;
use kernel::{RoundRecord, Standing};

use super::Exchange;
use super::rounds::SUSPENDED_IN;
use crate::Micros;
use crate::raft::Id;
use crate::services::{COPY_ROUNDS, ServiceFault};
use crate::world::World;

/// Number of failed rounds that a lone broken service may have without a strike.
const FREE_ROUNDS: u32 = 2;
/// The same for a flapping one, whose first recovery looks like the end of its fault.
const FREE_FLAPPING_ROUNDS: u32 = 2 * FREE_ROUNDS;
/// Number of rounds after which the simulated policy bans a silent node.
const BANNED_IN: u32 = 5;

/// The services that have had no cause to fail but their own since they last worked.
#[derive(Debug, Default)]
pub(crate) struct StrikeHistory {
    lone: BTreeMap<usize, LoneService>,
}

#[derive(Debug, Default)]
struct LoneService {
    /// The supers at which it passed last. Others may reach it by an address at which it never served.
    passed_by: BTreeSet<Id>,
    failed_rounds: u32,
}

impl StrikeHistory {
    /// Notes that a member has two faults at once. The second one may delay its strikes.
    pub(crate) fn note_second_fault(&mut self, at: usize) {
        self.lone.remove(&at);
    }

    /// Whether a member's service is broken, and has failed among healthy ones.
    pub(super) fn is_lone(&self, at: usize) -> bool {
        self.lone.get(&at).is_some_and(|service| service.failed_rounds > 0)
    }
}

impl World {
    pub(super) fn check_broken_services(&mut self, record: &RoundRecord, exchanges: &[Exchange], opened_us: Micros) {
        if record.guard_result.is_suspect() || !self.are_most_services_healthy(opened_us) {
            return self.oracle.strikes.lone.clear();
        }
        for at in 0..self.member_count() {
            let own = || exchanges.iter().filter(|exchange| exchange.member == at);
            let passed_by: BTreeSet<Id> = own().filter(|it| it.has_passed()).map(|it| it.by).collect();
            if !passed_by.is_empty() && self.is_healthy(at, opened_us) {
                self.oracle.strikes.lone.insert(at, LoneService { passed_by, failed_rounds: 0 });
                continue;
            }
            let Some(mut service) = self.oracle.strikes.lone.remove(&at) else { continue };
            let Some((_, fault)) = self.services.fault_of(at) else { continue };
            if self.is_near_maintenance(at) {
                continue;
            }
            if passed_by.is_empty() {
                let sees_others = |id| exchanges.iter().any(|it| it.by == id && it.has_passed());
                if !own().any(|it| it.has_failed() && service.passed_by.contains(&it.by) && sees_others(it.by)) {
                    continue;
                }
                service.failed_rounds += 1;
                self.check_lone_failure(at, fault, service.failed_rounds, record);
            } else if fault == ServiceFault::Flaps || service.failed_rounds == 0 {
                service.passed_by = passed_by;
            } else {
                continue;
            }
            self.oracle.strikes.lone.insert(at, service);
        }
    }

    fn check_lone_failure(&mut self, at: usize, fault: ServiceFault, failed_rounds: u32, record: &RoundRecord) {
        let hot = &self.oracle.state.members[&self.node_of(at)].hot;
        let (presence, standing) = (hot.presence, hot.standing);
        let is_banned = standing == Standing::Banned || hot.serves_ban;
        let is_constant = fault != ServiceFault::Flaps;
        let free_rounds = if is_constant { FREE_ROUNDS } else { FREE_FLAPPING_ROUNDS };
        if failed_rounds <= free_rounds {
            return;
        }
        self.count("broken alone and struck");
        let (name, is_row) = (self.name_of(at), self.is_row(at));
        // A ban takes the member out of the queue, which resets its presence.
        let problem = if presence != Presence::Down && standing != Standing::Banned {
            "got no strike"
        } else if is_constant && failed_rounds >= SUSPENDED_IN + FREE_ROUNDS && !standing.is_excluded() {
            "is not suspended"
        } else if is_row && standing == Standing::Banned {
            "is banned, which ends its checks,"
        } else if is_constant && failed_rounds >= BANNED_IN + FREE_ROUNDS && !is_banned {
            "is not banned"
        } else {
            return;
        };
        self.oracle.report_violation(format!(
            "the service of {name} has failed alone in {failed_rounds} rounds ({fault:?}), and {problem} in round {}",
            record.round
        ));
    }

    /// Whether nothing has disturbed the services lately but faults of a minority, and at most one blind super.
    fn are_most_services_healthy(&self, opened_us: Micros) -> bool {
        let services = &self.services;
        let route_faults: usize = services.routes.values().map(Vec::len).sum();
        let blind_supers = (0..self.supers.len() as Id).filter(|id| services.is_blind(*id)).count();
        let (members, queue) = (0..self.member_count(), &self.oracle.state.members.queue);
        let broken = members.filter(|at| services.fault_of(*at).is_some() && !self.is_dead_row(*at)).count();
        let queued = queue.iter().filter(|node| !self.is_dead_row(self.oracle.members[*node])).count();
        self.oracle.active_faults as usize == route_faults
            && blind_supers <= 1
            && services.last_shared_fault_us + (COPY_ROUNDS + 1) * self.interval_us < opened_us
            && self.supers.iter().all(|sup| sup.clock_offset_ms == 0)
            && (broken <= 1 || 4 * broken <= queued)
    }
}
