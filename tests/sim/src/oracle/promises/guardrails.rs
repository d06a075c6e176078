//! "A mistake in a policy cannot ban your whole network", and a right policy needs no approvals while few nodes fail.

use kernel::model::policies::Slot;
use kernel::{Operation, Outcome};

use super::{Promise, SettledRound};
use crate::Micros;
use crate::policies::BAN_STRIKES;
use crate::world::World;

/// Number of rounds within which a decision of the operator has its effect.
const DECISION_ROUNDS: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct GuardrailHistory {
    /// `None` unless the mistaken policy judges the next round.
    mistake: Option<Mistake>,
    /// Number of rounds that the right policy has judged in a row.
    right_rounds: u32,
    /// Until then, more nodes fail than the right policy may exclude. Afterwards, the hold must end by itself.
    recovered_us: Option<Micros>,
}

#[derive(Debug, Default)]
struct Mistake {
    /// Number of exclusions since the activation or the approval.
    unapproved: usize,
    /// Whether the operator has had the alert about held moves since then.
    is_held: bool,
    /// Number of rounds since the approval; `None` without one.
    approved_rounds: Option<u32>,
    is_rolled_back: bool,
}

impl World {
    pub(super) const fn was_mistaken_policy(&self) -> bool {
        self.oracle.promises.guardrails.mistake.is_some()
    }

    pub(crate) const fn tolerate_hold(&mut self, until_us: Micros) {
        self.oracle.promises.guardrails.recovered_us = Some(until_us);
    }

    pub(super) const fn is_hold_tolerated(&self) -> bool {
        self.oracle.promises.guardrails.recovered_us.is_some()
    }

    pub(super) fn follow_decision(&mut self, operation: &Operation, outcome: &Outcome) {
        let mistake = self.oracle.promises.guardrails.mistake.as_mut();
        match (operation, mistake) {
            (Operation::AcceptMoves(_), Some(mistake)) => {
                (mistake.unapproved, mistake.is_held, mistake.approved_rounds) = (0, false, Some(0));
                self.count("held moves accepted");
            }
            (Operation::Rollback(_), Some(mistake)) => {
                mistake.is_rolled_back = true;
                self.count("mistakes rolled back");
            }
            (
                Operation::Activate { .. }
                | Operation::ActivateAll { .. }
                | Operation::LiftPolicy { .. }
                | Operation::ChangeSettings(_),
                _,
            ) => {}
            _ => return,
        }

        if let Err(rejection) = &outcome.reply {
            self.oracle.report_violation(format!("the operator's {operation:?} was refused: {rejection:?}"));
        }
    }

    pub(super) fn check_guardrails(&mut self, round: &SettledRound<'_>) {
        let state = &self.oracle.state;
        let slot = &state.slot(Slot::Ban).row;
        let has_alert = slot.has_held_moves;
        let active = slot.active.and_then(|policy| state.policies.get(&policy));
        let is_next_right = active.is_some_and(|row| row.description.name.as_bytes() == BAN_STRIKES);

        let mut mistake = self.oracle.promises.guardrails.mistake.take();
        match &mut mistake {
            Some(mistake) => self.check_mistake(mistake, round, has_alert),
            None => self.check_right_policy(has_alert),
        }
        self.oracle.promises.guardrails.mistake = (!is_next_right).then(|| mistake.unwrap_or_default());
    }

    fn check_right_policy(&mut self, has_alert: bool) {
        let history = &mut self.oracle.promises.guardrails;
        history.right_rounds += 1;

        if let Some(recovered_us) = history.recovered_us {
            if self.now_us >= recovered_us {
                history.recovered_us = None;
                if has_alert {
                    self.break_promise(Promise::HoldEndsByRecovery, "all nodes work again, but moves still wait");
                }
            } else if has_alert {
                self.count("rounds with a hold that recovery ends");
            }
            return;
        }
        if has_alert && history.right_rounds > DECISION_ROUNDS {
            let text = "moves wait for an approval, although the policy is right and only a few nodes fail at a time";
            self.break_promise(Promise::NoNeedlessApproval, text);
        }
    }

    fn check_mistake(&mut self, mistake: &mut Mistake, round: &SettledRound<'_>, has_alert: bool) {
        self.oracle.promises.guardrails.right_rounds = 0;
        let members = &self.oracle.state.members;
        let newly_excluded = round
            .before
            .values()
            .filter(|(node, standing, ..)| !standing.is_excluded() && members[node].hot.standing.is_excluded());
        let further = newly_excluded.count();
        mistake.unapproved += further;

        let (unapproved, nodes) = (mistake.unapproved, self.member_count());
        if mistake.is_held && further > 0 {
            let text = format!(
                "moves were held and nobody approved them, but the policy has excluded {further} further nodes, \
                 {unapproved} of {nodes} in all"
            );
            self.break_promise(Promise::HoldStopsPolicy, &text);
        } else if !mistake.is_held && unapproved > (nodes / 5).max(5) {
            let text = format!("the policy has excluded {unapproved} of {nodes} nodes before a hold");
            self.break_promise(Promise::FewExclusionsBeforeHold, &text);
        }

        if mistake.is_held && !has_alert && !mistake.is_rolled_back {
            self.break_promise(Promise::HoldIsShown, "the alert about held moves has ended without a decision");
        }
        mistake.is_held |= has_alert;
        if mistake.is_held {
            self.count("rounds with held moves");
        }

        mistake.approved_rounds = mistake.approved_rounds.map(|rounds| rounds + 1);
        if mistake.approved_rounds == Some(DECISION_ROUNDS) && mistake.unapproved == 0 {
            self.break_promise(Promise::ApprovalApplies, "the operator has accepted the held moves, but none applies");
        }
    }
}
