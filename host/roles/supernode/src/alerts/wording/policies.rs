//! The sentences about policies that fail, wait, pay nothing or take points.

use api::action::ActionKind::*;
use api::hint;
use api::members::HeldMember;
use api::status::{Alert, AlertCode};
use kernel::base::format::pluralize;
use kernel::model::policies::FuelUse;
use kernel::model::rounds::LargeDeductions;

use super::Wording;
use crate::alerts::decisions::{FailingPolicy, HeldMoves, HighFuel, StoppedPay, UnreadyPolicy};

impl Wording for HeldMoves<'_> {
    fn alert(&self) -> Alert {
        let Self { slot, members, count } = *self;
        let nodes = if count == 0 { String::new() } else { format!(": {}", HeldMember::names(members, count)) };
        let summary = format!("changes of standing by the {slot} policy wait for an operator's approval{nodes}");
        let hint = hint![
            AcceptPolicy.of([slot]),
            " approves them, up to the guardrails' limit, and with --dry-run lists them; if a new policy is the cause, ",
            RollBackPolicy.of([slot]),
            " restores the previous one, and ",
            LiftBansOfPolicy,
            " ends its bans"
        ];
        AlertCode::MovesHeld.alert(summary, hint).label("slot", slot)
    }
}

impl Wording for UnreadyPolicy {
    fn alert(&self) -> Alert {
        let Self { slot, policy, node_name, reason, .. } = self;
        let summary = format!("the {slot} policy {policy} cannot run on {node_name}: {reason}");
        let hint = format!("see the log of {node_name}; correct the cause there, or activate another policy");
        AlertCode::PolicyCannotRun.alert(summary, hint).label("slot", slot).label("name", node_name)
    }
}

impl Wording for FailingPolicy {
    fn alert(&self) -> Alert {
        let slot = self.slot;
        let summary = match &self.failure {
            Some(failure) => failure.summary(slot),
            None => format!("the {slot} policy failed in one of the last rounds"),
        };

        let hint = match (&self.limit, &self.failure) {
            (Some(limit), failure) => hint![
                format!("{limit} was lowered; raise it with "),
                SetSetting.of([limit]),
                failure.as_ref().map(|failure| failure.compensation_hint(slot)).unwrap_or_default()
            ],
            (None, Some(failure)) => failure.hint(slot, self.previous.as_ref()),
            (None, None) => hint!["the leader's log has the fault; ", RollBackPolicy.of([slot]), " ends the policy"],
        };
        AlertCode::PolicyFailing.alert(summary, hint).label("slot", slot)
    }
}

impl Wording for StoppedPay {
    fn alert(&self) -> Alert {
        let cause = match &self.policy {
            Some(name) => format!("the reward policy is {name}"),
            None => "there is no reward policy".into(),
        };
        let nodes = pluralize(&self.members, "node is", "nodes are");
        let summary = format!("no points were paid for {} rounds, although {nodes} up; {cause}", self.rounds);

        let hint = if self.has_fault {
            hint!["the policy fails; follow the hint of the alert `policy_failing`"]
        } else {
            hint![
                Explain,
                " shows the policy's reason. Correct the labels or the policy, or run ",
                RollBackPolicy.of(["reward"]),
                ". If the pause is intended, run ",
                AcceptPolicy.of(["reward"])
            ]
        };
        AlertCode::PayStopped.alert(summary, hint)
    }
}

impl Wording for HighFuel {
    fn alert(&self) -> Alert {
        let Self { slot, name, used: FuelUse { round, members, .. }, percent } = self;
        let nodes = pluralize(members, "node", "nodes");
        let summary = format!(
            "the {slot} policy {name} needed {percent} % of its fuel in round {round}, with {nodes}; beyond the limit, it \
             fails and decides nothing"
        );
        let hint = hint![
            "make the policy cheaper, or raise policy_limits.fuel_base or policy_limits.fuel_member with ",
            SetSetting
        ];
        AlertCode::PolicyFuelHigh.alert(summary, hint).label("slot", slot)
    }
}

impl Wording for LargeDeductions {
    fn alert(&self) -> Alert {
        let Self { policy, first_round, last_round, points, members } = self;
        let points = pluralize(&points.0, "point", "points");
        let taken = if first_round == last_round {
            format!("{points} from {members} nodes in round {first_round}")
        } else {
            format!("{points} from up to {members} nodes a round, in the rounds from {first_round} to {last_round}")
        };

        let digits = policy.to_string().replace("sha256:", "");
        let hint = hint![
            ListRewards,
            " shows the deductions. If they are a mistake, correct the policy or its input, and give them back with ",
            GiveBackDeductions.of([policy.to_string(), first_round.to_string()]),
            ". To include smaller deductions before that round, give an earlier `--from`. Then ",
            AcceptPolicy.of(["reward"]),
            " ends this alert for all policies, also if the deductions are right"
        ];
        AlertCode::LargeDeductions
            .alert(format!("the reward policy {digits:.8} took {taken}, which is more than it paid"), hint)
    }
}
