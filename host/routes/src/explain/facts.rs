//! The first lines of an explanation: what the supers saw in the last round, and its excuse.

use api::view::MemberChecks;
use api::view::explanation::{Explanation, RoundExcuse, Situation};
use kernel::Standing;
use kernel::round::facts::{Condition, Observation};

use super::spans::Sentence;
use super::{Background, listed};

pub(super) fn opening(name: &str, explanation: &Explanation, background: &Background) -> Vec<Sentence> {
    let now = &explanation.now;
    if let Some(why) = listed::why_unchecked(name, now, background) {
        return vec![with_last_service(why, now)];
    }
    let cause = explanation.cause.as_ref().map(|cause| format!("{name} {}.", cause.text));
    if background.latest.observation == Observation::Served {
        let mut text = vec![Sentence::from(format!("{name} served in round {}.", now.round))];
        // A check that is only observed can fail beside that.
        text.extend(cause.map(Sentence::from));
        return text;
    }
    let mut text = vec![with_last_service(cause.unwrap_or_else(|| without_cause(name, explanation, background)), now)];
    if background.latest.condition == Condition::Doubtful {
        text.push("The round is doubtful: the fault may lie with the supers.".into());
    }
    if let Some(excuse) = &now.excuse {
        text.push(excuse_reason(now.round, excuse));
        text.push(excuse_end(excuse));
    }
    text
}

fn with_last_service(first: String, now: &Situation) -> Sentence {
    let first = Sentence::from(first);
    match now.last_served_ms {
        Some(ms) => first.text(" It last served at ").time(ms).text("."),
        None if now.list.is_some() => first.text(" It has never passed a check."),
        None => first.text(" It has not served yet."),
    }
}

/// The first sentence for a member that did not serve, and of which no fault is known.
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

fn excuse_end(excuse: &RoundExcuse) -> Sentence {
    let end = Sentence::from("This excuse ends ").text_with_code(&excuse.end).text(".");
    match (excuse.until_round, excuse.until_ms) {
        (Some(round), Some(ms)) => {
            end.text(format!(" It lasts at most until round {round}, at about ")).time(ms).text(".")
        }
        (Some(_), None) => end.text(" It covers no further round."),
        (None, _) => end,
    }
}
