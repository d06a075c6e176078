//! The first lines of an explanation: what the supers saw in the last round, and its excuse.

use api::checks::MemberChecks;
use api::members::explanation::{Explanation, RoundExcuse, Situation};
use kernel::Standing;
use kernel::model::rounds::{Condition, ExcuseKind, Observation};

use super::spans::Sentence;
use super::{Background, checks, listed};

/// Says whether the member served in the last round. If it did not, adds the cause and the excuse.
pub(super) fn opening(name: &str, explanation: &Explanation, background: &Background) -> Vec<Sentence> {
    let now = &explanation.now;
    if let Some(why) = listed::why_unchecked(name, now, background) {
        return vec![with_last_service(why, now)];
    }

    let cause = explanation.cause.as_ref().map(|cause| format!("{name} {}.", cause.text));
    if background.latest.observation == Observation::Served {
        let mut text = vec![match checks::spot_ms(now).filter(|_| cause.is_none()) {
            Some(ms) => Sentence::from(format!("{name} passed a spot check at ")).time(ms).text("."),
            None => Sentence::from(format!("{name} served in round {}.", now.round)),
        }];
        // A member can serve and still have a cause: the failure of a check that is observed, but not enforced.
        text.extend(cause.map(Sentence::from));
        return text;
    }

    let is_earlier_cause = cause.is_some() && background.latest.observation == Observation::Unobserved;
    let mut text = vec![with_last_service(cause.unwrap_or_else(|| without_cause(name, explanation, background)), now)];
    if is_earlier_cause {
        text.push(without_cause(name, explanation, background).into());
    }
    // The excuse of a common cause already says who may be at fault.
    if background.latest.condition == Condition::Doubtful && !background.latest.has_excuse(ExcuseKind::CommonCause) {
        text.push("The round is doubtful: the fault may lie with the supers.".into());
    }
    if let Some(excuse) = &now.excuse {
        text.push(excuse_reason(now.round, excuse));
        text.push(excuse_end(excuse));
    }
    text
}

/// Whether the [`opening`] gives the excuse of the last round.
pub(super) fn names_excuse(now: &Situation, background: &Background) -> bool {
    now.excuse.is_some() && now.expelled.is_none() && listed::why_unchecked("", now, background).is_none()
}

fn with_last_service(first: String, now: &Situation) -> Sentence {
    let first = Sentence::from(first);
    match now.last_served_ms {
        Some(ms) => first.text(" It was last up at ").time(ms).text("."),
        None if now.list.is_some() => first.text(" It has never passed a check."),
        None => first.text(" It has never been up."),
    }
}

/// The sentence for a member that did not serve in the last round, which showed no fault.
fn without_cause(name: &str, explanation: &Explanation, background: &Background) -> String {
    let now = &explanation.now;
    if background.latest.observation != Observation::Unobserved {
        if background.standing == Standing::Banned && now.until_ms.is_some() {
            return format!("{name} is not seen, because no super pings it during its ban.");
        }
        return format!("{name} is not seen.");
    }

    match now.checks.as_ref().and_then(MemberChecks::unknown_reason) {
        Some(reason) if background.enforces_checks => format!("No super could judge the service of {name}: {reason}."),
        Some(_) | None if now.round == 0 => format!("No super has looked at {name} yet."),
        Some(_) | None => format!("No super could look at {name} in round {}.", now.round),
    }
}

pub(super) fn excuse_reason(round: u64, excuse: &RoundExcuse) -> Sentence {
    format!("Round {round} is excused ({}), because {}.", excuse.kind, excuse.reason).into()
}

/// Why earlier failed checks gave no strike. These sentences follow the strip of the recent rounds, to which "of them"
/// refers. The excuse of the explained round has its own sentence.
pub(super) fn earlier_excuses(background: &Background) -> Vec<Sentence> {
    let mut text = Vec::new();
    for kind in ExcuseKind::ALL.into_iter().filter(|kind| kind.is_for_checks()) {
        let count = background.recent_excuses.iter().filter(|other| **other == kind).count();
        let has_own_sentence = background.in_round.is_some_and(|facts| facts.has_excuse(kind));
        if count > 0 && !has_own_sentence {
            let were = if count == 1 { "was" } else { "were" };
            text.push(format!("{count} of them {were} excused ({kind}), because {}.", kind.reason()).into());
        }
    }
    text
}

fn excuse_end(excuse: &RoundExcuse) -> Sentence {
    let end = Sentence::from("This excuse ends ").text_with_code(&excuse.end).text(".");
    match (excuse.until_round, excuse.until_ms) {
        // Each doubtful round renews this excuse, so `until_round` is no limit.
        _ if excuse.kind == ExcuseKind::CutOff => end,
        (Some(round), Some(ms)) => {
            end.text(format!(" It lasts at most until round {round}, at about ")).time(ms).text(".")
        }
        (Some(_), None) => end.text(" It covers no further round."),
        (None, _) => end,
    }
}
