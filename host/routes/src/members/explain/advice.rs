//! What the owner of a node can do, by the cause of its standing.
//!
//! Invariants: every standing but `good` has advice, and no advice names a request that the cluster would refuse.

use api::action::{Action, ActionKind, Machine};
use api::kinds::AdviceCause;
use api::members::explanation::{Advice, Explanation};
use api::members::{Cause, CauseKind, NodeWarning};
use api::text::format_utc;
use kernel::Standing;
use kernel::model::checks::CheckOutcome;
use kernel::model::rounds::{Condition, Observation, Presence, fact};

use super::sentences::{enumerate, label};
use super::{Background, listed};

/// Number of other bans that are named.
const NAMED_BANS: usize = 5;

const OUT_OF_TURN: &str = "The node sends pings or pongs that no super has asked for. Change its program, so that it \
    answers each ping once, with that ping's round, term and nonce. As a keep-alive, it can send an empty frame.";

const UNCHECKED_DURING_BAN: &str = "Repair the node's service, unless you have. No round checks a banned follower, so this \
    explanation cannot show the repair. It is done once the following command shows a passed check.";

/// One piece of advice.
pub(super) fn step(cause: AdviceCause, text: impl Into<String>, action: Option<Action>) -> Advice {
    let command = action.as_ref().and_then(|action| action.command.clone());
    Advice { cause: cause.into(), text: text.into(), command, action, link: None, round: None }
}

/// A command for the folder of a follower.
fn in_folder(action: impl Into<Action>) -> Option<Action> {
    Some(action.into().with(ActionKind::Config.of(["node.toml"])).on(Machine::Member))
}

/// A command that asks a super. The owner of a listed member has no config that names one.
fn asking(action: Action, explanation: &Explanation) -> Option<Action> {
    if explanation.now.list.is_some() { Some(action.with(ActionKind::Api)) } else { in_folder(action) }
}

/// A command that a follower's own key signs. Nobody has the key of a listed member, so its owner key signs.
fn signed(kind: ActionKind, explanation: &Explanation) -> Option<Action> {
    if explanation.now.list.is_none() {
        return in_folder(kind);
    }
    let node = ActionKind::ForNode.of([label(None, &explanation.node)]);
    asking(Action::from(kind).with(ActionKind::OwnerKey).with(node).on(Machine::Owner), explanation)
}

/// A command about the node's points, which the node's own key cannot sign once it has an owner key.
fn signed_by_owner(kind: ActionKind, explanation: &Explanation) -> Option<Action> {
    if explanation.now.list.is_none() && explanation.now.owner.is_some() {
        return in_folder(Action::from(kind).with(ActionKind::OwnerKey));
    }
    signed(kind, explanation)
}

fn linked(advice: Advice, page: &str) -> Advice {
    Advice { link: Some(format!("#/{page}")), ..advice }
}

/// All advice for a member, in the order in which it is shown.
pub(super) fn all(explanation: &Explanation, background: &Background) -> Vec<Advice> {
    let now = &explanation.now;
    let mut all = Vec::new();

    if let Some(list) = &now.list {
        all.extend(listed::advice(list, explanation, background));
    } else if now.retired {
        all.push(step(
            AdviceCause::Retired,
            "Disable the node's service, and keep its key. A new node needs a new key.",
            None,
        ));
    } else if now.expelled.is_some() {
        let text = "Stop the node, unless an admin admits its key again, and claim its points.";
        let claim = signed_by_owner(ActionKind::ClaimAll, explanation);
        all.push(step(AdviceCause::Expelled, text, claim.filter(|_| background.has_points)));
    } else {
        all.extend(for_follower(explanation, background));
    }

    all.extend(objections(explanation, background.standing));
    all.extend(history(explanation));

    if background.lacks_payout_address && !now.retired && now.expelled.is_none() {
        let text = if background.needs_ethereum {
            "This network pays only to Ethereum addresses, and the node has none. Its points wait until it has one."
        } else {
            "This network makes payouts, and the node has no address for them. Payouts leave its points out."
        };
        all.push(step(AdviceCause::PayoutAddress, text, signed_by_owner(ActionKind::SetPayoutAddress, explanation)));
    }

    all
}

/// The advice for a follower that is neither retired nor expelled.
fn for_follower(explanation: &Explanation, background: &Background) -> Vec<Advice> {
    // The usual advice is to start the node, which probably runs.
    if let Some(cure) = background.diagnosis.cure.as_ref().filter(|_| background.diagnosis.has_namesake) {
        let otherwise = "If that is another node, find out what keeps this one from the supers.";
        return vec![
            step(AdviceCause::Left, cure, None),
            step(AdviceCause::Left, otherwise, in_folder(ActionKind::Doctor)),
        ];
    }

    let mut all = Vec::from_iter(for_cause(explanation, background));

    let is_in_maintenance = background.latest.condition == Condition::Maintenance;
    if !is_in_maintenance {
        let is_advised_already = all.iter().any(|advice| advice.cause == AdviceCause::FailedCheck);
        all.extend(failed_check(background).filter(|_| !is_advised_already).map(|cause| repair(cause, background)));
        all.extend(partial_failure(explanation, background));
    }

    all.extend(without_result(explanation, background));
    all.extend(way_back(explanation, background));

    let advises_to_run = all.iter().flat_map(|advice| &advice.action).any(|action| action.kind == ActionKind::Run);
    if advises_to_run {
        all.push(if_running(background));
    }
    all
}

/// The advice for a service that is outside the pool because it fails only some of its checks.
pub(super) fn partial_failure(explanation: &Explanation, background: &Background) -> Option<Advice> {
    let now = &explanation.now;
    let has_failure = now.warnings.iter().any(|warning| warning.cause == NodeWarning::LAST_FAILURE);
    if !has_failure || failed_check(background).is_some() {
        return None;
    }

    let test = background.test.clone();
    Some(match now.pool_return_round {
        Some(round) => {
            let text = format!(
                "Unless you have, repair what its latest failed check names. Then nothing more is needed: it returns in \
                 round {round}."
            );
            step(AdviceCause::Recovering, text, None)
        }
        None => step(
            AdviceCause::FailedCheck,
            "Repair what its latest failed check names. Each super must get a right reply.",
            test,
        ),
    })
}

/// Follows the advice to run the node. The supers cannot tell a stopped node from one that runs with a wrong config, or
/// with a new key.
fn if_running(background: &Background) -> Advice {
    if background.has_later_namesake {
        let text = "A later node has the same name. If that is this one, it has lost its key: put its old `node.key` back, \
                    and restart it. The points stay with the old key.";
        return step(AdviceCause::Left, text, None);
    }
    step(
        AdviceCause::Left,
        "If it runs already, find out what keeps it from the supers.",
        in_folder(ActionKind::Doctor),
    )
}

/// The advice for the cause of a bad standing, or of a miss that may lead to one.
fn for_cause(explanation: &Explanation, background: &Background) -> Option<Advice> {
    let now = &explanation.now;
    let standing = background.standing;
    let is_bad = !matches!(standing, Standing::Good | Standing::Probation);
    let incident = explanation.last_incident.as_ref().filter(|incident| incident.standing == now.standing);

    let has_served = background.latest.observation == Observation::Served;
    // "At cause" means in the round that led to the present standing.
    let cause_grounds = background.cause_grounds.as_ref();
    let was_up_at_cause = cause_grounds.is_some_and(|grounds| grounds.presence == Presence::Up);

    let facts_at_cause = cause_grounds.filter(|_| is_bad).map_or(0, |grounds| grounds.facts);
    let is_out_of_turn = (background.facts | facts_at_cause) & fact::OUT_OF_TURN != 0;

    if background.is_outdated {
        let text = "The cluster does not accept the node's protocol version. Update it.";
        return Some(step(AdviceCause::Outdated, text, in_folder(ActionKind::Doctor)));
    }
    if let Some(decision) = operators_decision(explanation) {
        return Some(decision);
    }

    let diagnosis = &background.diagnosis;
    if now.refusal.is_some() {
        return Some(step(AdviceCause::Refused, diagnosis.cure.clone()?, diagnosis.action.clone()));
    }

    Some(match &diagnosis.cause {
        Some(cause) if cause.kind == CauseKind::RunsAgain => return None,
        Some(cause) if background.latest.condition == Condition::Maintenance => {
            end_maintenance(cause.cure.clone(), explanation)
        }
        _ if now.out && standing != Standing::Banned => step(
            AdviceCause::Left,
            "The node earns nothing until it connects again. Run it, unless it runs already.",
            in_folder(ActionKind::Run),
        ),
        Some(cause) => repair(cause, background),
        None if is_out_of_turn => step(AdviceCause::OutOfTurn, OUT_OF_TURN, None),
        None if was_up_at_cause && incident.is_some_and(|incident| !incident.by_operator) => {
            let text = "The node was up, so the ban policy had another reason. Compare it with the network's rules.";
            linked(step(AdviceCause::Policy, text, None), "policies")
        }
        None if !is_bad || standing == Standing::Banned => return None,
        None if has_served => {
            step(AdviceCause::Recovering, "The node is up again. Keep it running until its standing is good.", None)
        }
        None => step(
            AdviceCause::Recovering,
            "Keep the node running, and check that it reaches the supers.",
            in_folder(ActionKind::Doctor),
        ),
    })
}

/// The advice while a ban or suspension by an operator lasts.
pub(super) fn operators_decision(explanation: &Explanation) -> Option<Advice> {
    let now = &explanation.now;
    let incident = explanation.last_incident.as_ref().filter(|incident| incident.standing == now.standing)?;
    let text = "An operator made this decision, so no repair ends it. An operator can lift it.";
    (incident.by_operator && now.until_ms.is_some()).then(|| step(AdviceCause::Operator, text, None))
}

pub(super) fn end_maintenance(cure: String, explanation: &Explanation) -> Advice {
    if explanation.now.maintenance.as_ref().is_some_and(|window| window.is_by_operator()) {
        let text = "The node must be up when the window ends. Only an operator can end this window early.";
        return step(AdviceCause::Maintenance, text, None);
    }
    linked(step(AdviceCause::Maintenance, cure, signed(ActionKind::EndMaintenance, explanation)), "maintenance")
}

/// The cure of a cause, with the command that tests it.
pub(super) fn repair(cause: &Cause, background: &Background) -> Advice {
    let is_unchecked = cause.is_failed_check() && background.has_service && background.standing == Standing::Banned;
    let cure = if is_unchecked { UNCHECKED_DURING_BAN } else { cause.cure.as_str() };
    step(cause.kind.into(), cure, background.test.clone())
}

/// The failed check that the diagnosis names, as the cause or beside it.
fn failed_check(background: &Background) -> Option<&Cause> {
    let diagnosis = &background.diagnosis;
    diagnosis.cause.as_ref().filter(|cause| cause.is_failed_check()).or(diagnosis.failed_check.as_ref())
}

/// The advice for a service whose last checks all ended without a result. That gives no strike, but no pass either.
pub(super) fn without_result(explanation: &Explanation, background: &Background) -> Option<Advice> {
    let check = explanation.now.checks.as_ref()?.deciding()?;
    if check.outcome != CheckOutcome::Unknown {
        return None;
    }

    let test = background.test.clone();
    // `reason` is set only if the cause lies with the super, and not with the reply of the service.
    if check.reason.is_some() {
        return Some(step(
            AdviceCause::Unchecked,
            "No super could check the service. Tell the operator if that lasts.",
            test,
        ));
    }

    let text = "The service does not pass while its reply permits no judgement. Correct what the check names, such as a \
                wrong time or clock. If the reply is right, tell the operator.";
    Some(step(AdviceCause::Unjudged, text, test))
}

/// How a member gets from a ban or a probation back to good standing.
fn way_back(explanation: &Explanation, background: &Background) -> Option<Advice> {
    Some(match background.standing {
        Standing::Banned if explanation.now.until_ms.is_some() || !background.is_missing_despite_ban => step(
            AdviceCause::Banned,
            "Keep the node running: it connects when the ban ends, and returns on probation.",
            None,
        ),
        Standing::Banned => step(
            AdviceCause::Banned,
            "Nothing keeps the node out any more. Run it, unless it runs already.",
            in_folder(ActionKind::Run),
        ),
        Standing::Probation => {
            step(AdviceCause::Probation, "Keep the node running. On probation, the ban policy may be stricter.", None)
        }
        Standing::Good | Standing::Warned | Standing::Suspended => return None,
    })
}

fn objections(explanation: &Explanation, standing: Standing) -> Vec<Advice> {
    let now = &explanation.now;
    let mut all = Vec::new();
    if let Some(status) = &now.objection {
        let pause = now.may_object_ms.map(|ms| format!(" The next one is possible from {}.", format_utc(ms)));
        let text = format!("The last objection is {status}.{}", pause.unwrap_or_default());
        let action = ActionKind::ShowObjections.of([label(None, &explanation.node)]);
        all.push(linked(step(AdviceCause::Objection, text, asking(action, explanation)), "objections"));
    }

    let has_active_ban = standing == Standing::Banned && now.until_ms.is_some();
    let is_excluded = standing == Standing::Suspended || has_active_ban;
    let has_signer = now.list.is_none() || now.owner.is_some();
    if is_excluded && has_signer && now.may_object && now.expelled.is_none() {
        let text = "To object to the decision, say what happened. An operator then answers.";
        all.push(step(AdviceCause::Object, text, signed(ActionKind::Object, explanation)));
    }

    all
}

/// Points to other rounds that are worth explaining: the member's last incident and its bans.
fn history(explanation: &Explanation) -> Vec<Advice> {
    let mut all = Vec::new();
    if let Some(round) = explanation.last_incident.as_ref().map(|incident| incident.round)
        && round != explanation.round
        && !explanation.ban_rounds.contains(&round)
    {
        let text = format!("Round {round} shows why it last lost its good standing.");
        all.push(see_round(AdviceCause::Incident, text, round, explanation));
    }

    let bans = explanation.ban_rounds.iter().rev().filter(|round| **round != explanation.round);
    if let Some(latest) = bans.clone().next() {
        let rounds = enumerate(bans.take(NAMED_BANS).map(|round| format!("round {round}")));
        all.push(see_round(AdviceCause::EarlierBan, format!("The node was banned in {rounds}."), *latest, explanation));
    }

    all
}

fn see_round(cause: AdviceCause, text: String, round: u64, explanation: &Explanation) -> Advice {
    let action = ActionKind::Explain.of([label(None, &explanation.node)]).with(ActionKind::InRound.of([round]));
    Advice { round: Some(round), ..step(cause, text, asking(action, explanation)) }
}
