//! The operator's decisions about policies and settings in [`Scenario::Shipped`](crate::Scenario::Shipped).

use kernel::model::members::{WindowEnd, WindowRequest};
use kernel::model::policies::Slot;
use kernel::{Operation, RoundId, testing};

use crate::raft::Id;
use crate::world::{Event, World};
use crate::{MS, Micros, S, policies};

/// Number of rounds after which a longer interval is surely active.
const ACTIVATION_ROUNDS: u64 = 6;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Decision {
    /// Sets `round.interval_ms`.
    SetRoundLength(Micros),
    /// Activates a ban policy that bans every node for this many rounds.
    ActivateMistake { ban_rounds: u64 },
    /// `pingward policy accept ban`.
    AcceptMoves,
    /// `pingward policy rollback ban`.
    RollBack,
    /// `pingward bans lift --policy`, for the policy before the rollback.
    LiftBans,
    /// `pingward maintenance add`, for the members with these bits.
    OpenWindow { members: u32, length_us: Micros },
    /// Many nodes are about to fail for a while. For this time, the operator approves no held move.
    AwaitRecovery(Micros),
}

impl World {
    pub(crate) fn decide(&mut self, decision: Decision) {
        if self.leader().is_none() {
            return self.schedule(self.now_us + S, Event::Decision(decision));
        }
        self.log_event(|_| format!("the operator decides: {decision:?}"));

        let operation = match decision {
            Decision::SetRoundLength(interval_us) => return self.change_round_length(interval_us),
            Decision::ActivateMistake { ban_rounds } => {
                let seats: Vec<u8> = (0..self.plan.supers).collect();
                let upload = policies::upload(format!("tyrant:{ban_rounds}").as_bytes());
                return self.propose_all(upload.installation(&seats, self.true_ms()));
            }
            Decision::AwaitRecovery(length_us) => return self.tolerate_hold(self.now_us + length_us),
            Decision::OpenWindow { members, length_us } => {
                let nodes = (0..self.member_count()).filter(|at| members >> at & 1 == 1).map(|at| self.node_of(at));
                let end = WindowEnd::After(length_us / MS);
                Operation::AddMaintenance(WindowRequest { nodes: nodes.collect(), start_ms: None, end })
            }
            Decision::AcceptMoves => Operation::AcceptMoves(Slot::Ban),
            Decision::RollBack => Operation::Rollback(Slot::Ban),
            Decision::LiftBans => {
                let policy = self.oracle.state.slot(Slot::Ban).row.previous.expect("a policy was replaced");
                Operation::LiftPolicy { policy, since: RoundId(1) }
            }
        };
        self.propose_all(vec![testing::operate(operation, "by the story", self.true_ms())]);
    }

    fn change_round_length(&mut self, interval_us: Micros) {
        self.count("changes of the round length");

        // Replicas learn of a commit with the next heartbeat, so the timers must never be slower than the rounds.
        if interval_us < self.interval_us {
            self.set_pace(interval_us);
        } else {
            self.schedule(self.now_us + ACTIVATION_ROUNDS * self.interval_us, Event::Pace { interval_us });
        }
        self.set_interval(interval_us);
    }

    /// Fits the simulation's own timers to rounds of this length.
    pub(crate) fn set_pace(&mut self, interval_us: Micros) {
        (self.interval_us, self.plan.interval_us) = (interval_us, interval_us);

        let (slowdown, now_us) = (self.plan.slowdown(), self.now_us);
        for raft in self.supers.iter_mut().filter_map(|sup| sup.process_mut()?.raft.model_mut()) {
            raft.set_slowdown(slowdown, now_us);
        }
        (0..self.supers.len() as Id).for_each(|id| self.drive(id));
    }
}
