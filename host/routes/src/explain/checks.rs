//! The checks of a member's service in sentences.

use api::view::explanation::{Explanation, SeenView};
use api::view::{CheckView, MemberChecks};
use kernel::Standing;
use kernel::checks::CheckMode;
use kernel::checks::result::CheckOutcome::{self, Failed, Passed, Unknown};
use kernel::round::fact;
use kernel::settlement::grounds::PingResult;

use super::Background;
use super::sentences::policy_sentence;
use super::spans::Sentence;

/// Whether a failed check made the member down.
pub(super) fn is_enforced(checks: Option<&MemberChecks>) -> bool {
    checks.is_some_and(|checks| checks.mode == CheckMode::Enforce.name())
}

/// Whether the member answered a ping in a round with checks. Its presence alone does not tell.
pub(super) fn has_answered(seen: &SeenView, background: &Background) -> bool {
    seen.checks.is_some() && background.pings.contains(&PingResult::Answered)
}

/// The checks of the explained round.
pub(super) fn in_round(explanation: &Explanation, background: &Background) -> Vec<Sentence> {
    let Some(checks) = explanation.seen.as_ref().and_then(|seen| seen.checks.as_ref()) else { return Vec::new() };
    let Some(policy) = &explanation.check_policy else {
        return vec!["The slot `check` was empty, so no service was checked.".into()];
    };
    let mut text = results(checks, background.facts & fact::COMMON_CAUSE != 0);
    if let Some(all) = explanation.summary.as_ref().and_then(|summary| summary.checks.as_ref()) {
        text.push(format!("All services: {} passed, {} failed, {} unknown.", all.passed, all.failed, all.unknown));
    }
    text.into_iter().map(Sentence::from).chain([policy_sentence("check", policy)]).collect()
}

/// The member's place in the pool, and its latest checks if they say more than the cause and the evidence.
pub(super) fn now(explanation: &Explanation, standing: Standing) -> Vec<String> {
    let now = &explanation.now;
    let Some(in_pool) = now.in_pool else { return Vec::new() };
    let outcome = now.checks.as_ref().map(|checks| outcome_of(&checks.outcome));
    let pool = match (in_pool, outcome) {
        (true, Some(Failed)) => {
            "Its service stays in the pool, because the last pool stays while the services fail together."
        }
        (true, _) => "Its service is in the pool.",
        (false, Some(Passed)) if !standing.is_excluded() && now.pool_return_round.is_none() => {
            "Its service is not in the pool. That needs a round in which it passes and answers a ping, after the last \
             change of its endpoint, and no maintenance."
        }
        (false, _) => "Its service is not in the pool.",
    };
    let mut text = Vec::new();
    // The reason of a policy can promise that the next answer helps.
    if is_enforced(now.checks.as_ref()) && outcome == Some(Failed) {
        text.push("Checks are enforced, so an answer counts only if the service passes too.".into());
    }
    text.push(pool.to_string());
    text.extend(now.pool_return_round.map(|round| {
        format!("Its replies were wrong several times, so it returns only if it keeps passing until round {round}.")
    }));
    text.extend(now.endpoint.as_ref().map(|endpoint| format!("Its endpoint is {endpoint}.")));
    let is_news = |checks: &&MemberChecks| match outcome_of(&checks.outcome) {
        Passed => checks.round != explanation.round,
        Failed => explanation.cause.is_none() || standing == Standing::Good && checks.round != explanation.round,
        Unknown => true,
    };
    if let Some(checks) = now.checks.as_ref().filter(is_news) {
        text.extend(checks.supers.iter().map(|check| format!("In round {}, {}", checks.round, sentence(check))));
    }
    text
}

/// Whether the service failed in the last round, or failed before the member left the queue.
pub(super) fn has_failed(explanation: &Explanation) -> bool {
    let explained = explanation.seen.as_ref().and_then(|seen| seen.checks.as_ref());
    let latest = explanation.now.checks.as_ref().or(explained.filter(|_| explanation.now.out));
    explanation.now.in_pool.is_some() && latest.is_some_and(|checks| outcome_of(&checks.outcome) == Failed)
}

fn results(checks: &MemberChecks, has_common_cause: bool) -> Vec<String> {
    if checks.supers.is_empty() {
        return vec!["No super checked the service.".into()];
    }
    let has_failure = checks.supers.iter().any(|check| outcome_of(&check.outcome) == Failed);
    let consequence = match outcome_of(&checks.outcome) {
        Passed if has_failure => Some("One passed check is enough."),
        Unknown if has_failure => Some("The failure gives no strike, because the other check might have passed."),
        Failed if has_common_cause => Some(
            "The failure gives no strike, because its cause may be a common one: an origin that has stopped or changed, \
             or a super's clock, network or certificate authorities. It will count if it outlasts that cause, if an \
             operator decides so, or after a week.",
        ),
        Failed if checks.excused == Some(true) => Some(
            "The failure gives no strike yet, because the checks next to it did not show that only this service was \
             broken, or no super tried the address family in which it was listed. Further failures can count.",
        ),
        Failed if !is_enforced(Some(checks)) => Some(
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

fn outcome_of(name: &str) -> CheckOutcome {
    CheckOutcome::parse(name).unwrap_or(Unknown)
}
