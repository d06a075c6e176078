//! The sentences and the advice for a listed member, which comes from an operator's list and runs no follower.
//! These texts therefore name no ping, connection or config file.

use api::action::ActionKind;
use api::kinds::AdviceCause;
use api::members::ListMembership;
use api::members::explanation::{Advice, Explanation, SeenView, Situation};
use kernel::Standing;
use kernel::model::rounds::{Condition, Exception, Observation, Presence};

use super::advice::step;
use super::sentences::label;
use super::spans::Sentence;
use super::{Background, checks};
use crate::members::explain::advice;

/// Whether a member is listed, and dropped or out of the queue. That is an operator's decision, and no fault of the
/// member's service.
pub(super) fn is_left_out(now: &Situation) -> bool {
    now.list.as_ref().is_some_and(|list| list.dropped || now.out)
}

/// The opening sentence for a listed member that no super checks; `None` for any other member.
pub(super) fn why_unchecked(name: &str, now: &Situation, background: &Background) -> Option<String> {
    let list = now.list.as_ref()?;
    Some(if now.retired {
        format!("No super checks {name} any more.")
    } else if list.dropped {
        format!("{name} was dropped from its list, so it is neither checked nor paid.")
    } else if background.standing == Standing::Banned && now.until_ms.is_some() {
        format!("No super checks {name} during its ban.")
    } else if now.in_pool.is_none() {
        format!("No super checks {name}, because checks are off in this network.")
    } else if !background.has_check {
        format!("No super checks {name}, because this network has no active check.")
    } else if now.out && checks::spot_ms(now).is_none() {
        format!("{name} waits for a check, and enters the queue when this round ends.")
    } else {
        return None;
    })
}

/// Where the member comes from, and whether it earns.
pub(super) fn origin(list: &ListMembership, now: &Situation) -> Vec<Sentence> {
    let mut text = vec![Sentence::from(if list.dropped {
        format!("It was on the list \"{}\", and gets its history back if it returns before it is forgotten.", list.name)
    } else {
        format!("It is on the list \"{}\" and runs no follower, so only the checks of its service count.", list.name)
    })];

    if now.pays && now.owner.is_none() && !list.dropped {
        text.push("It earns nothing until somebody proves ownership of it.".into());
    }
    text
}

/// What the supers saw in the explained round.
pub(super) fn seen(seen: &SeenView, observation: Option<Observation>) -> &'static str {
    match observation {
        _ if seen.presence == Some(Presence::Up.into()) => "The node was up: its service passed the check.",
        _ if seen.presence == Some(Presence::Down.into()) => "The node was down: its service failed the check.",
        Some(Observation::FailedCheck) => "Its service failed the check.",
        Some(_) | None => "No check of its service had a result. That does not count as a miss.",
    }
}

/// Why the member was suspended, although the ban policy asked for another standing.
pub(super) fn kept_suspended(explanation: &Explanation, background: &Background) -> Option<Sentence> {
    if !background.was_listed {
        return None;
    }

    let verdict = explanation.verdict.as_ref()?.standing.known()?;
    let has_served = background.in_round.is_some_and(|facts| facts.observation == Observation::Served);
    let is_still_suspended =
        explanation.round == explanation.now.round && background.standing == Standing::Suspended && !has_served;

    if background.exceptions.contains(&Exception::ServingBan) {
        None
    } else if verdict == Standing::Banned {
        Some("The checks of a node from a list go on during its ban.".into())
    } else if is_still_suspended && verdict != Standing::Suspended {
        Some("A node from a list stays suspended until its service passes again.".into())
    } else {
        None
    }
}

/// Why the member got no points, if the reward policy was not asked.
pub(super) fn why_unpaid(explanation: &Explanation, background: &Background) -> Option<Sentence> {
    if !background.was_listed || explanation.points != Some(0) {
        return None;
    }

    let has_reason = explanation.reward_policy.as_ref().is_some_and(|part| part.reason.is_some());
    if explanation.now.owner.is_none() && !explanation.now.pays {
        Some("The node got 0 points.".into())
    } else if explanation.now.owner.is_none() {
        Some("The node got 0 points, because nobody had proved ownership of it.".into())
    } else if !has_reason && explanation.round < explanation.now.round {
        // History does not say when the node got its owner.
        Some("The node got 0 points. A node from a list earns only once it has an owner and has passed a check.".into())
    } else {
        None
    }
}

/// The advice about the member's service and standing, and on how to prove ownership of it.
pub(super) fn advice(list: &ListMembership, explanation: &Explanation, background: &Background) -> Vec<Advice> {
    let now = &explanation.now;
    if now.retired {
        return vec![step(AdviceCause::Retired, "Ask the operator to take the node off the list.", None)];
    }
    if now.expelled.is_some() {
        return vec![step(AdviceCause::Expelled, "Only an admin can admit the node again.", None)];
    }
    if list.dropped {
        return vec![step(
            AdviceCause::Dropped,
            "If the node should serve, ask the operator to put it back on the list.",
            None,
        )];
    }

    let mut all = Vec::from_iter(cure(explanation, background));
    if now.owner.is_none() {
        all.extend(ownership_steps(explanation));
    }
    all
}

/// How to prove ownership of a member that has no owner.
fn ownership_steps(explanation: &Explanation) -> Vec<Advice> {
    let purpose = if explanation.now.pays { "earn points" } else { "declare maintenance or object to decisions" };
    let create_key = format!(
        "To {purpose}, create an owner key, and serve its public key as the file /.well-known/pingward-owner on \
         the node's host."
    );
    let send_key = "Then send the public key to the operator, who verifies that file from a super's folder. The node \
        needs no follower.";
    let verify = ActionKind::VerifyOwner.of([label(None, &explanation.node)]);

    vec![
        step(AdviceCause::Unclaimed, create_key, Some(ActionKind::NewOwnerKey.into())),
        step(
            AdviceCause::Unclaimed,
            "This prints the public key for that file.",
            Some(ActionKind::ShowOwnerKey.into()),
        ),
        step(AdviceCause::Verify, send_key, Some(verify)),
    ]
}

/// The most urgent step that restores the member's service or standing; `None` if nothing is wrong.
fn cure(explanation: &Explanation, background: &Background) -> Option<Advice> {
    if let Some(decision) = advice::operators_decision(explanation) {
        return Some(decision);
    }
    if !background.has_check {
        return Some(step(
            AdviceCause::ChecksOff,
            "Ask the operator to activate a check, and to turn checks on.",
            None,
        ));
    }

    let without_result = advice::without_result(explanation, background);
    if let Some(cause) = &explanation.cause
        && without_result.is_none()
    {
        if background.latest.condition == Condition::Maintenance {
            return Some(advice::end_maintenance(cause.cure.clone(), explanation));
        }
        return Some(advice::repair(cause, background));
    }

    advice::partial_failure(explanation, background).or(without_result).or_else(|| match background.standing {
        Standing::Good => None,
        Standing::Banned => {
            Some(step(AdviceCause::Banned, "Keep the service running. The node returns on probation.", None))
        }
        Standing::Probation => Some(step(
            AdviceCause::Probation,
            "Keep the service running. On probation, the ban policy may be stricter.",
            None,
        )),
        Standing::Warned | Standing::Suspended => {
            Some(step(AdviceCause::Recovering, "Keep the service running until the node's standing is good.", None))
        }
    })
}
