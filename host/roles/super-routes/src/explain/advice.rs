//! What the owner of a node can do, by the cause of its standing.
//!
//! Invariants: every standing but `good` has advice, and no advice names a request that the cluster would refuse.

use api::text::format_utc;
use api::view::explanation::{Advice, Explanation};
use api::view::{Cause, CauseKind, LastRound, NodeWarning};
use kernel::Standing;
use kernel::checks::result::CheckOutcome;
use kernel::round::facts::{Condition, Observation};
use kernel::round::{Presence, fact};

use super::sentences::{enumerate, label};
use super::{Background, checks, listed};

/// Number of other bans that are named.
const NAMED_BANS: usize = 5;

const OUT_OF_TURN: &str = "The node sends pings or pongs that no super has asked for. Change its program, so that it \
    answers each ping once, with that ping's round, term and nonce. As a keep-alive, it can send an empty frame.";

const UNCHECKED_DURING_BAN: &str = "Repair the node's service, unless you have. No round checks a banned follower, so this \
    explanation cannot show the repair. It is done once the following command shows a passed check.";

/// One piece of advice. `command` is what follows the name of the program.
pub(super) fn step(cause: &'static str, text: impl Into<String>, command: Option<String>) -> Advice {
    let command = command.map(|command| format!("pingward {command}"));
    Advice { cause: cause.into(), text: text.into(), command, link: None, round: None }
}

/// A command for the folder of a follower.
fn in_folder(command: &str) -> Option<String> {
    Some(format!("{command} --config node.toml"))
}

/// A command that asks a super. The owner of a listed member has no config that names one.
fn asking(command: &str, explanation: &Explanation) -> Option<String> {
    if explanation.now.list.is_some() { Some(format!("{command} --api URL")) } else { in_folder(command) }
}

/// A command that a follower's own key signs. Nobody has the key of a listed member, so its owner key signs.
fn signed(command: &str, explanation: &Explanation) -> Option<String> {
    if explanation.now.list.is_none() {
        return in_folder(command);
    }
    asking(&format!("{command} --owner-key FILE --node {}", label(None, &explanation.node)), explanation)
}

/// A command about the node's points, which the node's own key cannot sign once it has an owner key.
fn signed_by_owner(command: &str, explanation: &Explanation) -> Option<String> {
    if explanation.now.list.is_none() && explanation.now.owner.is_some() {
        return in_folder(&format!("{command} --owner-key FILE"));
    }
    signed(command, explanation)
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
        all.push(step("retired", "Disable the node's service, and keep its key. A new node needs a new key.", None));
    } else if now.expelled.is_some() {
        let text = "Stop the node, unless an admin admits its key again, and claim its points.";
        let claim = signed_by_owner("claim --amount all", explanation);
        all.push(step("expelled", text, claim.filter(|_| background.has_points)));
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
        all.push(step("payout_address", text, signed_by_owner("owner payout-address ADDRESS", explanation)));
    }

    all
}

/// The advice for a follower that is neither retired nor expelled.
fn for_follower(explanation: &Explanation, background: &Background) -> Vec<Advice> {
    let mut all = Vec::from_iter(for_cause(explanation, background));

    let is_in_maintenance = background.latest.condition == Condition::Maintenance;
    if !is_in_maintenance {
        let repair_service = repair(CauseKind::FailedCheck, background);
        let is_advised_already = all.iter().any(|advice| advice.cause == repair_service.cause);
        if checks::has_failed(explanation) && !is_advised_already {
            all.push(repair_service);
        }
        all.extend(partial_failure(explanation, in_folder("doctor")));
    }

    all.extend(without_result(explanation, in_folder("doctor")));
    all.extend(way_back(explanation, background));

    let advises_to_run = all.iter().any(|advice| advice.command == in_folder("run"));
    if advises_to_run {
        all.push(if_running(background));
    }
    all
}

/// The advice for a service that is outside the pool because it fails only some of its checks. `test` is the command
/// that tries the service.
pub(super) fn partial_failure(explanation: &Explanation, test: Option<String>) -> Option<Advice> {
    let now = &explanation.now;
    let has_failure = now.warnings.iter().any(|warning| warning.cause == NodeWarning::LAST_FAILURE);
    if !has_failure || checks::has_failed(explanation) {
        return None;
    }

    Some(match now.pool_return_round {
        Some(round) => {
            let text = format!(
                "Unless you have, repair what its latest failed check names. Then nothing more is needed: it returns in \
                 round {round}."
            );
            step("recovering", text, None)
        }
        None => {
            step("failed_check", "Repair what its latest failed check names. Each super must get a right reply.", test)
        }
    })
}

/// Follows the advice to run the node. The supers cannot tell a stopped node from one that runs with a wrong config, or
/// with a new key.
fn if_running(background: &Background) -> Advice {
    if background.has_namesake {
        let text = "A later node has the same name. If that is this one, it has lost its key: put its old `node.key` back, \
                    and restart it. The points stay with the old key.";
        return step("left", text, None);
    }
    step("left", "If it runs already, find out what keeps it from the supers.", in_folder("doctor"))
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
    let earlier_fault = if has_served { None } else { cause_grounds.and_then(CauseKind::of_miss) };

    let facts_at_cause = cause_grounds.filter(|_| is_bad).map_or(0, |grounds| grounds.facts);
    let is_out_of_turn = (background.facts | facts_at_cause) & fact::OUT_OF_TURN != 0;

    if background.is_outdated {
        let text = "The cluster does not accept the node's protocol version. Update it.";
        return Some(step("outdated", text, in_folder("doctor")));
    }
    if let Some(decision) = operators_decision(explanation) {
        return Some(decision);
    }

    // `refused` names a limit that the cluster has reached. `refusal` is set for any reason.
    if now.refused.is_some() {
        let text = "Keep the node running, and ask the operator to raise the limit or to add a super.";
        return Some(step("refused", text, None));
    }
    if now.refusal.is_some() {
        let text = "The node runs, but the supers refuse it. Its log says what you or the operator must change.";
        return Some(step("refused", text, in_folder("doctor")));
    }
    if background.returned.is_some() {
        return None;
    }

    Some(match background.fault.or(earlier_fault) {
        Some(fault) if background.latest.condition == Condition::Maintenance => {
            end_maintenance(repair(fault, background).text, explanation)
        }
        _ if now.out && standing != Standing::Banned => step(
            "left",
            "The node earns nothing until it connects again. Run it, unless it runs already.",
            in_folder("run"),
        ),
        Some(fault) => repair(fault, background),
        None if is_out_of_turn => step("out_of_turn", OUT_OF_TURN, None),
        None if was_up_at_cause && incident.is_some_and(|incident| !incident.by_operator) => {
            let text = "The node was up, so the ban policy had another reason. Compare it with the network's rules.";
            linked(step("policy", text, None), "policies")
        }
        None if !is_bad || standing == Standing::Banned => return None,
        None if has_served => {
            step("recovering", "The node is up again. Keep it running until its standing is good.", None)
        }
        None => step("recovering", "Keep the node running, and check that it reaches the supers.", in_folder("doctor")),
    })
}

/// The advice while a ban or suspension by an operator lasts.
pub(super) fn operators_decision(explanation: &Explanation) -> Option<Advice> {
    let now = &explanation.now;
    let incident = explanation.last_incident.as_ref().filter(|incident| incident.standing == now.standing)?;
    let text = "An operator made this decision, so no repair ends it. An operator can lift it.";
    (incident.by_operator && now.until_ms.is_some()).then(|| step("operator", text, None))
}

pub(super) fn end_maintenance(cure: String, explanation: &Explanation) -> Advice {
    if explanation.now.maintenance.as_ref().is_some_and(|window| window.is_by_operator()) {
        let text = "The node must be up when the window ends. Only an operator can end this window early.";
        return step("maintenance", text, None);
    }
    linked(step("maintenance", cure, signed("maintenance end", explanation)), "maintenance")
}

fn repair(fault: CauseKind, background: &Background) -> Advice {
    let Background { latest: facts, is_catching_up, shares_silence, .. } = *background;
    let last = LastRound { facts, is_listed: false, is_catching_up, shares_silence };
    let cure = if fault == CauseKind::FailedCheck && !background.has_service {
        "Set `service.port` in the node's config to the port of its service, and restart the node.".into()
    } else if fault == CauseKind::FailedCheck && background.standing == Standing::Banned {
        UNCHECKED_DURING_BAN.into()
    } else {
        Cause::new(fault, None).fitted_to(last).cure
    };
    step(fault.name(), cure, in_folder("doctor"))
}

/// The advice for a service whose last checks all ended without a result. That gives no strike, but no pass either.
/// `test` is the command that tries the service.
pub(super) fn without_result(explanation: &Explanation, test: Option<String>) -> Option<Advice> {
    let check = explanation.now.checks.as_ref()?.deciding()?;
    if check.outcome != CheckOutcome::Unknown.name() {
        return None;
    }
    // `reason` is set only if the cause lies with the super, and not with the reply of the service.
    if check.reason.is_some() {
        return Some(step("unchecked", "No super could check the service. Tell the operator if that lasts.", test));
    }

    let text = "The service does not pass while its reply permits no judgement. Correct what the check names, such as a \
                wrong time or clock. If the reply is right, tell the operator.";
    Some(step("unjudged", text, test))
}

/// How a member gets from a ban or a probation back to good standing.
fn way_back(explanation: &Explanation, background: &Background) -> Option<Advice> {
    Some(match background.standing {
        Standing::Banned if explanation.now.until_ms.is_some() || !background.is_missing_despite_ban => {
            step("banned", "Keep the node running: it connects when the ban ends, and returns on probation.", None)
        }
        Standing::Banned => {
            step("banned", "Nothing keeps the node out any more. Run it, unless it runs already.", in_folder("run"))
        }
        Standing::Probation => {
            step("probation", "Keep the node running. On probation, the ban policy may be stricter.", None)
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
        let command = format!("objections {}", label(None, &explanation.node));
        all.push(linked(step("objection", text, asking(&command, explanation)), "objections"));
    }

    let has_active_ban = standing == Standing::Banned && now.until_ms.is_some();
    let is_excluded = standing == Standing::Suspended || has_active_ban;
    let has_signer = now.list.is_none() || now.owner.is_some();
    if is_excluded && has_signer && now.may_object && now.expelled.is_none() {
        let text = "To object to the decision, say what happened. An operator then answers.";
        all.push(step("object", text, signed("object --reason TEXT", explanation)));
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
        all.push(see_round("incident", text, round, explanation));
    }

    let bans = explanation.ban_rounds.iter().rev().filter(|round| **round != explanation.round);
    if let Some(latest) = bans.clone().next() {
        let rounds = enumerate(bans.take(NAMED_BANS).map(|round| format!("round {round}")));
        all.push(see_round("earlier_ban", format!("The node was banned in {rounds}."), *latest, explanation));
    }

    all
}

fn see_round(cause: &'static str, text: String, round: u64, explanation: &Explanation) -> Advice {
    let command = format!("explain {} --round {round}", label(None, &explanation.node));
    Advice { round: Some(round), ..step(cause, text, asking(&command, explanation)) }
}
