//! The checks of a member's service in sentences: [`in_round`] for the explained round, and [`now`] for the present.
//!
//! An explanation states each result once, so [`now`] leaves out what other sections have.

use api::checks::{CheckView, MemberChecks};
use api::members::explanation::{Explanation, SeenView, Situation};
use api::typed::Typed;
use kernel::model::checks::CheckOutcome;
use kernel::model::checks::CheckOutcome::{Failed, Passed, Unknown};
use kernel::model::standing::PingResult;

use super::sentences::policy_sentence;
use super::spans::Sentence;
use super::{Background, listed};

/// Whether a failed check would have made the member down; `false` in a round without checks.
pub(super) fn is_enforced(checks: Option<&MemberChecks>, is_listed: bool) -> bool {
    checks.is_some_and(|checks| checks.is_enforced(is_listed))
}

/// Whether the member answered a ping in a round with checks. Its presence alone does not tell.
pub(super) fn has_answered(seen: &SeenView, background: &Background) -> bool {
    seen.checks.is_some() && background.pings.contains(&PingResult::Answered)
}

/// The time of the member's latest check if that is a spot check, ms since 1970.
pub(super) fn spot_ms(now: &Situation) -> Option<u64> {
    now.checks.as_ref()?.spot_ms
}

/// The checks of the explained round.
pub(super) fn in_round(explanation: &Explanation, background: &Background) -> Vec<Sentence> {
    let Some(checks) = explanation.seen.as_ref().and_then(|seen| seen.checks.as_ref()) else { return Vec::new() };
    let Some(policy) = &explanation.check_policy else {
        return vec!["The slot `check` was empty, so no service was checked.".into()];
    };

    let mut text = results(checks, background.was_listed, is_spared_by_earlier_rules(explanation, background));
    if let Some(all) = explanation.summary.as_ref().and_then(|summary| summary.checks.as_ref()) {
        text.push(format!("All services: {} passed, {} failed, {} unknown.", all.passed, all.failed, all.unknown));
    }
    text.into_iter().map(Sentence::from).chain([policy_sentence("check", policy)]).collect()
}

/// Whether the member answered, but the policies got no presence for it, and no excuse says why. This happens only in
/// rounds below feature level 7, because later rounds record an excuse.
fn is_spared_by_earlier_rules(explanation: &Explanation, background: &Background) -> bool {
    let Some(seen) = &explanation.seen else { return false };
    explanation.excuse.is_none() && seen.presence.is_none() && has_answered(seen, background)
}

/// The member's place in the pool, and its latest checks unless another section has their results.
pub(super) fn now(explanation: &Explanation, background: &Background) -> Vec<String> {
    let now = &explanation.now;
    let endpoint = now.endpoint.as_ref().map(|endpoint| format!("Its endpoint is {endpoint}."));
    let Some(in_pool) = now.in_pool else { return Vec::from_iter(endpoint) };

    let mut text = Vec::new();
    let is_listed = now.list.is_some();
    let has_failed_enforced_check =
        now.checks.as_ref().is_some_and(|checks| checks.is_enforced(is_listed) && is_failed(checks));
    // The ban policy's own text may tell a follower that answering the next ping is enough.
    if !is_listed && has_failed_enforced_check {
        text.push("Checks are enforced, so an answer counts only if the service passes too.".into());
    }
    text.push(if in_pool { place_in_pool(now) } else { why_not_in_pool(now, background) }.into());
    text.extend(now.pool_return_round.map(|round| {
        format!("It has failed several times lately, so it returns only if it keeps passing until round {round}.")
    }));
    text.extend(endpoint);

    if let Some(checks) = now.checks.as_ref().filter(|checks| checks.spot_ms.is_some()) {
        text.extend(checks.supers.iter().map(|check| format!("Outside of the rounds, {}", sentence(check))));
        text.push("Such a spot check changes neither pay nor strikes.".into());
    } else if let Some(checks) = now.checks.as_ref().filter(|checks| adds_results(checks, explanation)) {
        text.extend(checks.supers.iter().map(|check| format!("In round {}, {}", checks.round, sentence(check))));
    }

    text
}

/// Whether the results of the member's latest checks are missing from the other sections.
fn adds_results(checks: &MemberChecks, explanation: &Explanation) -> bool {
    match outcome_of(&checks.outcome) {
        // `in_round` has the results of the explained round.
        Passed => checks.round != explanation.round,
        // For a member outside the pool, `Situation::warnings` has the failure.
        Failed => explanation.now.in_pool == Some(true),
        // If checks are enforced, `facts::opening` says why the result is unknown, but gives only one reason.
        Unknown => !checks.is_enforced(explanation.now.list.is_some()) || checks.supers.len() > 1,
    }
}

fn place_in_pool(now: &Situation) -> &'static str {
    if !now.old_in_pool {
        "Its service is in the pool."
    } else if now.checks.as_ref().is_some_and(is_failed) {
        "Its service stays in the pool as an old entry, because most others share its failure."
    } else {
        "Its service stays in the pool as an old entry, because its last pass is not current."
    }
}

fn why_not_in_pool(now: &Situation, background: &Background) -> &'static str {
    if background.is_drained {
        return "Its service is not in the pool, because its label `weight` is 0.";
    }

    // The checks are not the reason if the member is excluded or out of the queue.
    let takes_no_part = background.standing.is_excluded() || now.out || listed::is_left_out(now);
    let checks = if takes_no_part { None } else { now.checks.as_ref() };
    let Some(checks) = checks else { return "Its service is not in the pool." };

    let has_failure = checks.supers.iter().any(|check| check.outcome == Failed);
    let is_in_maintenance = now.maintenance.as_ref().is_some_and(|window| window.is_active());
    match outcome_of(&checks.outcome) {
        _ if is_in_maintenance => "Its service is not in the pool during its maintenance.",
        Failed => "Its service is not in the pool, because it failed its last check.",
        Unknown => "Its service is not in the pool, because it has no current pass.",
        Passed if now.pool_return_round.is_some() => "Its service is not in the pool yet.",
        Passed if has_failure => "Its service is not in the pool, because it failed at one of the supers.",
        Passed if now.list.is_some() => {
            "Its service is not in the pool. That needs a pass after the last change of its URL, and no maintenance in \
             the next round."
        }
        Passed => {
            "Its service is not in the pool. That needs a round in which it passes and answers a ping, after the last \
             change of its endpoint, and no maintenance in the next round."
        }
    }
}

/// A sentence for each super's check, and one for the consequence if that is not obvious.
fn results(checks: &MemberChecks, was_listed: bool, is_spared_by_earlier_rules: bool) -> Vec<String> {
    if checks.supers.is_empty() {
        return vec!["No super checked the service.".into()];
    }

    let has_failure = checks.supers.iter().any(|check| check.outcome == Failed);
    let consequence = match outcome_of(&checks.outcome) {
        Passed if has_failure => Some(
            "One passed check is enough to pass. A wrong reply at another super can still keep it out of the pool.",
        ),
        Failed if is_spared_by_earlier_rules => Some("The failure gave no strike, by the rules of an earlier release."),
        Failed if !checks.is_enforced(was_listed) => Some(
            "Checks were only observed, so the failure did not make the node down. It would if the operator enforced \
             them, and policies can read the result already.",
        ),
        Passed | Failed | Unknown => None,
    };

    checks.supers.iter().map(sentence).chain(consequence.map(String::from)).collect()
}

fn sentence(check: &CheckView) -> String {
    let counts = outcome_of(&check.outcome) != Unknown;
    let outcome = if counts { &*check.outcome } else { "did not count" };
    let duration = check.duration_us.map(|us| format!(" after {:.1} ms", f64::from(us) / 1_000.0)).unwrap_or_default();
    let value = check.value.filter(|value| *value != 0).map(|value| format!(", with the value {value}"));
    let detail = check.text.as_ref().map(|text| format!(": {text}")).or(value).unwrap_or_default();
    let duration = if counts { duration.as_str() } else { "" };
    format!("{}'s check {outcome}{duration}{detail}.", check.observer)
}

/// Whether the combined result of all supers is a failure.
fn is_failed(checks: &MemberChecks) -> bool {
    checks.outcome == Failed
}

fn outcome_of(outcome: &Typed<CheckOutcome>) -> CheckOutcome {
    outcome.known().unwrap_or(Unknown)
}
