//! A member's present situation in sentences: the sections "Now" and "Keys" of an explanation.

use api::members::explanation::{Explanation, Situation};
use api::members::{FormerKey, KeyView, MaintenanceWindow, NodeWarning, StateView};
use api::text::without_standing;
use api::typed::Typed;
use kernel::Standing;
use kernel::base::format::{format_duration, pluralize, rounds};
use kernel::model::members::labels::parse_number;
use kernel::model::rounds::ExcuseKind;

use super::sentences::{because, enumerate, label};
use super::spans::Sentence;
use super::{Background, checks, facts, listed};

/// The words for a standing in a sentence such as "The node is on probation".
fn standing_words(standing: &Typed<Standing>) -> &str {
    match standing.known() {
        Some(Standing::Good) => "in good standing",
        Some(Standing::Probation) => "on probation",
        Some(Standing::Warned | Standing::Suspended | Standing::Banned) | None => standing,
    }
}

/// A standing with its reason, to the end of the sentence.
fn standing_because(standing: &Typed<Standing>, reason: Option<&String>) -> String {
    let rest = reason.and_then(|reason| without_standing(standing, reason));
    format!("{}{}", standing_words(standing), rest.map_or_else(|| because(reason), |rest| format!("{rest}.")))
}

pub(super) fn now(explanation: &Explanation, background: &Background) -> Vec<Sentence> {
    let now = &explanation.now;
    let name = label(explanation.name.as_ref(), &explanation.node);
    if let Some(key) = &now.expelled {
        return expulsion(&name, key, now, background);
    }

    let mut text = facts::opening(&name, explanation, background);
    text.extend(state(&now.state));
    text.push(standing_sentence(&name, now, background));
    text.extend(consequence(now, background));
    text.extend(now.number_labels.iter().map(|(key, value)| number_label(key, value)));
    text.extend(now.list.iter().flat_map(|list| listed::origin(list, now)));

    text.extend(now.maintenance.as_ref().map(maintenance_sentence));
    text.extend(now.held.as_ref().map(|held| {
        Sentence::from(format!("The ban policy wants it {held}, but a guardrail holds this move for an operator."))
    }));

    // The excuse of a suspect round already tells of a single one.
    if now.suspect_rounds > 1 || !background.latest.has_excuse(ExcuseKind::SuspectRound) {
        text.extend(suspect_rounds(now.suspect_rounds));
    }
    text.extend(checks::now(explanation, background).into_iter().map(Sentence::from));

    // An early warning names the same times as the thresholds, so it is left out if they give those times.
    let has_times = now.held_ahead.is_some() || now.thresholds.iter().any(|step| step.standing != Standing::Warned);
    for warning in &now.warnings {
        let repeats_thresholds = has_times && warning.is_early();
        if !repeats_thresholds {
            text.push(warning_sentence(warning));
        }
    }
    text.extend(thresholds(now, background.enforces_checks).into_iter().map(Sentence::from));
    if background.is_delayed_by_guardrail {
        text.push("A guardrail delays this. An operator can allow it earlier.".into());
    }

    text
}

/// All sentences about the situation of an expelled member.
fn expulsion(name: &str, key: &KeyView, now: &Situation, background: &Background) -> Vec<Sentence> {
    let mut expelled = Sentence::from(format!("An operator expelled {name}"));
    if let Some(ms) = key.time_ms {
        expelled = expelled.text(" at ").time(ms);
    }

    let effect = if now.list.is_some() { "No super checks it any more." } else { "Its key cannot connect again." };
    let points = if now.pays || background.has_points { " Its earned points can still be claimed." } else { "" };

    let mut text = vec![expelled.text(because(key.reason.as_ref())), Sentence::from(format!("{effect}{points}"))];
    text.extend(state(&now.state));
    text
}

fn standing_sentence(name: &str, now: &Situation, background: &Background) -> Sentence {
    let word = if background.serves_ban { Standing::Banned.into() } else { now.standing.clone() };
    let standing = standing_because(&word, now.reason.as_ref());
    if background.standing == Standing::Good && facts::names_excuse(now, background) {
        return format!("Meanwhile, {name} stays {standing}").into();
    }

    // The standing outlasts its ban until the node returns.
    let verb = if word == Standing::Banned && now.until_ms.is_none() { "was" } else { "is" };
    format!("{name} {verb} {standing}").into()
}

fn maintenance_sentence(window: &MaintenanceWindow) -> Sentence {
    let author = if window.is_by_operator() { "An operator" } else { "Its owner" };
    let reason = window.reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default();
    let start = Sentence::from(format!("{author} has declared maintenance{reason} from ")).time(window.start_ms);
    start.text(" to ").time(window.end_ms).text(".")
}

fn warning_sentence(warning: &NodeWarning) -> Sentence {
    let mut text = warning.text.clone();
    // These two causes report what has already happened, so they are not worded as a warning.
    if [NodeWarning::REFUSED, NodeWarning::LAST_FAILURE].contains(&&*warning.cause) {
        text.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
        return format!("{text}.").into();
    }
    format!("Warning: {text}.").into()
}

fn number_label(key: &str, value: &str) -> Sentence {
    let start = Sentence::from("Its label ").code(key).text(" is ");
    match parse_number(value) {
        Some(number) => start.text(format!("{number}, and a policy decides by that number.")),
        None => start.code(value).text(", which a policy cannot read as a number. Ask the operator to correct it."),
    }
}

/// The last round of a ban or a suspension.
#[derive(Clone, Copy)]
struct ExclusionEnd {
    round: u64,
    time_ms: u64,
}

impl ExclusionEnd {
    fn of(now: &Situation) -> Option<Self> {
        Some(Self { round: now.until_round?, time_ms: now.until_ms? })
    }

    /// Completes a sentence with the round and its time.
    fn sentence(self, start: &str) -> Sentence {
        Sentence::from(format!("{start} round {}, at about ", self.round)).time(self.time_ms).text(".")
    }
}

/// What the standing means for the member. The first arm that applies wins. With `serves_ban`, the standing is a
/// suspension in place of a ban.
fn consequence(now: &Situation, background: &Background) -> Option<Sentence> {
    let is_listed = now.list.is_some();
    let unpaid =
        if is_listed { "It is checked, but gets neither traffic nor pay" } else { "It is pinged but not paid" };

    Some(match (background.standing, ExclusionEnd::of(now)) {
        _ if now.retired && is_listed => "Its owner has retired it.".into(),
        _ if now.retired => "Its owner has retired it, so it cannot connect again.".into(),
        (Standing::Banned, Some(end)) => end.sentence("The ban ends after"),
        (Standing::Banned, None) if is_listed => "The ban is over. The node returns on probation.".into(),
        _ if listed::is_left_out(now) => return None,
        (Standing::Banned, None) => "The ban is over. The node returns on probation when it connects.".into(),
        _ if now.out => "It is absent, so it is neither pinged nor paid until it connects again.".into(),
        (_, Some(end)) if background.serves_ban => end.sentence(&format!("{unpaid}. The ban ends after")),
        (_, None) if background.serves_ban => {
            "Its ban is over. The node returns on probation when it passes a check.".into()
        }
        (Standing::Suspended, Some(end)) => end.sentence(&format!("{unpaid}. The earliest return is")),
        (Standing::Suspended, None) if is_listed => {
            format!("{unpaid}, until it passes again and the ban policy ends the suspension.").into()
        }
        (Standing::Suspended, None) => format!("{unpaid}, until the ban policy ends the suspension.").into(),
        (Standing::Warned, _) => "The warning itself costs no points.".into(),
        _ => {
            let left = pluralize(&now.probation_left?.max(1), "trusted round", "trusted rounds");
            format!("The probation ends after {left}.").into()
        }
    })
}

fn suspect_rounds(count: u32) -> Option<Sentence> {
    Some(match count {
        0 => return None,
        1 => "The last round was suspect, so nobody got a strike in it.".into(),
        _ => Sentence::from(format!(
            "The last {count} rounds were suspect, so nobody got a strike in them. If many nodes are gone permanently, \
             this lasts until an operator runs "
        ))
        .code("pingward rounds accept")
        .text("."),
    })
}

/// What would happen to the member if it failed in every round from now on.
fn thresholds(now: &Situation, enforces_checks: bool) -> Vec<String> {
    let (if_away, miss) = if enforces_checks {
        ("If it were down without an excuse in every round from now on", "be down for")
    } else {
        ("If it missed every round from now on", "miss")
    };
    let steps = now.thresholds.iter().map(|step| {
        format!("{} after {} ({})", step.standing, rounds(step.misses.into()), format_duration(step.in_ms))
    });

    let mut text = Vec::new();
    if !now.thresholds.is_empty() {
        text.push(format!("{if_away}, it would be {}.", enumerate(steps)));
    } else if now.rounds_ahead > 0 && now.held_ahead.is_none() {
        text.push(format!("It can {miss} at least {} without a worse standing.", rounds(now.rounds_ahead.into())));
    }

    if let Some(held) = &now.held_ahead
        && now.held_ahead != now.held
    {
        text.push(format!("{if_away}, the ban policy would want it {held}; that would wait for an operator."));
    }
    if now.suspect_ahead && now.suspect_rounds == 0 {
        let round = now.round.saturating_add(now.rounds_ahead.into()).saturating_add(1);
        text.push(format!("{if_away}, too many nodes would be missing: round {round} would be suspect."));
    }

    text
}

fn state(view: &StateView) -> Option<Sentence> {
    let start = Sentence::from(format!("Its state is {}", view.state?));
    Some(match view.state_since_ms {
        Some(ms) => start.text(", since ").time(ms).text("."),
        None => start.text("."),
    })
}

pub(super) fn keys(now: &Situation) -> Vec<Sentence> {
    let owner = now.owner.as_ref().map(|owner| {
        let owner = label(None, owner);
        format!("The owner key is {owner}. Only it can claim the points, retire the node or replace its key.")
    });
    let former = now.former_keys.iter().map(|FormerKey { key, replaced_ms }| {
        let start = Sentence::from(format!("Its earlier key {} was replaced at ", label(None, key)));
        start.time(*replaced_ms).text(", and cannot connect again.")
    });
    let next =
        now.next_key.as_ref().map(|key| format!("The key {} replaces its key when this round ends.", label(None, key)));

    owner.map(Sentence::from).into_iter().chain(former).chain(next.map(Sentence::from)).collect()
}
