//! An explanation in sentences for the node's owner. They say nothing that the JSON does not contain.

use api::view::MoveView;
use api::view::explanation::{Explanation, OthersHit, Paragraph, PolicyPart, SightingView, Situation};
use config::text::{format_utc, pluralize, rounds};
use kernel::operator::preview::format_duration;
use kernel::settlement::judge::BAN_DEFERRED;

/// Number of other bans that are named.
const NAMED_BANS: usize = 5;
/// A longer config is only in the JSON, characters.
const CONFIG_CHARS: usize = 400;

pub(super) fn paragraphs(explanation: &Explanation) -> Vec<Paragraph> {
    let time_ms = explanation.summary.as_ref().map(|summary| summary.time_ms);
    let time_ms = time_ms.or(explanation.moves.first().map(|moved| moved.time_ms));
    let time = time_ms.map(|ms| format!(" ({})", format_utc(ms))).unwrap_or_default();
    let paragraphs = [
        ("Now".into(), now(explanation)),
        (format!("What was seen in round {}{time}", explanation.round), seen(explanation)),
        ("What was decided".into(), decided(explanation)),
        ("Uptime".into(), explanation.reliability.sentences()),
        ("What you can do".into(), remedies(explanation)),
    ];
    let paragraphs = paragraphs.into_iter().filter(|(_, sentences)| !sentences.is_empty());
    paragraphs.map(|(title, sentences)| Paragraph { title, sentences }).collect()
}

/// A name, or the first digits of the key.
fn label(name: Option<&String>, key: &str) -> String {
    name.cloned().unwrap_or_else(|| key.chars().take(8).collect())
}

/// `a`, `a and b`, `a, b and c`.
fn enumerate(items: impl Iterator<Item = String>) -> String {
    let mut items: Vec<String> = items.collect();
    let last = items.pop().unwrap_or_default();
    if items.is_empty() { last } else { format!("{} and {last}", items.join(", ")) }
}

/// A standing as it follows "is".
fn standing_words(standing: &str) -> &str {
    match standing {
        "good" => "in good standing",
        "probation" => "on probation",
        other => other,
    }
}

/// The end of a sentence, with the reason if there is one.
fn because(reason: Option<&String>) -> String {
    match reason.map(String::as_str) {
        None => ".".into(),
        Some(BAN_DEFERRED) => ": its ban is postponed, because the number of bans per round is limited.".into(),
        Some(reason) => format!(": \"{reason}\"."),
    }
}

fn now(explanation: &Explanation) -> Vec<String> {
    let now = &explanation.now;
    let name = label(explanation.name.as_ref(), &explanation.node);
    let mut text = vec![format!("{name} is {}{}", standing_words(&now.standing), because(now.reason.as_ref()))];
    let until =
        now.until_round.zip(now.until_ms).map(|(round, ms)| format!("round {round}, at about {}", format_utc(ms)));
    text.extend(match (now.standing.as_ref(), until) {
        _ if now.retired => Some("Its owner has retired it, so it cannot connect again.".into()),
        ("banned", Some(until)) => {
            Some(format!("The ban ends after {until}. A running node then returns on probation."))
        }
        ("banned", None) => Some("The ban is over. The node returns on probation when it connects.".into()),
        _ if now.out => Some("It has left the queue, so it is neither pinged nor paid until it connects again.".into()),
        ("suspended", Some(until)) => Some(format!("It is pinged but not paid. The earliest return is {until}.")),
        ("suspended", None) => Some("It is pinged but not paid, until the ban policy ends the suspension.".into()),
        ("warned", _) => Some("It is still paid.".into()),
        _ => now.probation_left.map(|left| format!("The probation ends after {}.", rounds(left.max(1).into()))),
    });
    text.extend(now.maintenance.as_ref().map(|window| {
        let (start, end) = (format_utc(window.start_ms), format_utc(window.end_ms));
        format!("Its owner has declared maintenance from {start} to {end}.")
    }));
    text.extend(now.warning.as_ref().map(|warning| format!("Warning: {warning}.")));
    text.extend(thresholds(now));
    text
}

fn thresholds(now: &Situation) -> Option<String> {
    if now.thresholds.is_empty() {
        let ahead = rounds(now.rounds_ahead.into());
        return (now.rounds_ahead > 0).then(|| format!("It can miss at least {ahead} without a worse standing."));
    }
    let steps = now.thresholds.iter().map(|step| {
        format!("{} after {} ({})", step.standing, rounds(step.misses.into()), format_duration(step.in_ms))
    });
    Some(format!("If it missed every round from now on, it would be {}.", enumerate(steps)))
}

fn seen(explanation: &Explanation) -> Vec<String> {
    let Some(seen) = &explanation.seen else {
        let why = match (&explanation.summary, explanation.round) {
            (_, 0) => "No round had been settled yet.",
            (Some(_), _) => "The node was not in the queue, so it was not pinged.",
            (None, _) => "The observations of this round are no longer stored.",
        };
        return vec![why.into()];
    };
    let mut text = vec![match seen.presence.as_deref() {
        Some(presence) => format!("The node was {presence}."),
        None => "No super had a fair chance to see the node. That does not count as a miss.".into(),
    }];
    text.extend(seen.facts.iter().filter_map(|fact| fact_sentence(fact)).map(String::from));
    let was_absent = seen.facts.iter().any(|fact| fact == "absent");
    text.extend(seen.supers.iter().map(|one| sighting(one, was_absent)));
    if let Some(last) = explanation.last_up_round.filter(|last| *last < explanation.round) {
        text.push(format!("Its last answer was in round {last}, {} earlier.", rounds(explanation.round - last)));
    }
    let recent = explanation.recent.iter().skip_while(|word| **word == "out");
    let strip: String = recent
        .map(|word| {
            if *word == "up" {
                '+'
            } else if *word == "down" {
                'x'
            } else {
                '.'
            }
        })
        .collect();
    if strip.len() > 1 {
        text.push(format!("The {} rounds up to this one: {strip} (+ up, x down, . not counted)", strip.len()));
    }
    if let Some(all) = &explanation.summary {
        text.push(format!("All members: {} up, {} down, {} unknown.", all.up, all.down, all.unknown));
    }
    text
}

fn fact_sentence(fact: &str) -> Option<&'static str> {
    Some(match fact {
        "late" => "An answer arrived too late.",
        "stale_nonce" => "It answered a ping of an earlier round, or answered twice.",
        "out_of_turn" => "It sent an answer that belongs to no ping.",
        "malformed" => "It sent an invalid message.",
        "flood" => "It sent too many messages, so its connection was closed.",
        "unconfirmed" => "Most other nodes were silent at that moment too, so the super may have been cut off.",
        _ => return None,
    })
}

fn sighting(sighting: &SightingView, was_absent: bool) -> String {
    let name = sighting.name.clone().unwrap_or_else(|| format!("The super on seat {}", sighting.seat));
    match (sighting.result.as_ref(), sighting.rtt_us) {
        ("answered", Some(us)) => format!("{name} got an answer after {:.1} ms.", f64::from(us) / 1_000.0),
        ("answered", None) => format!("{name} got an answer."),
        ("missed", _) => format!("{name} sent a ping and got no answer in time."),
        ("not_pinged", _) if was_absent => format!("{name} had no connection to the node."),
        ("not_pinged", _) => format!("{name} had no connection to the node, or its ping did not count."),
        _ => format!("{name} sent no report."),
    }
}

fn decided(explanation: &Explanation) -> Vec<String> {
    let mut text = Vec::new();
    if let Some(summary) = explanation.summary.as_ref().filter(|summary| summary.suspect) {
        let causes = enumerate(summary.causes.iter().map(|cause| cause_words(cause).into()));
        text.push(format!("Nobody was judged, because the observations could not be trusted: {causes}."));
    } else if let Some(part) = &explanation.ban_policy {
        text.extend(policy("ban", part));
        if let Some(verdict) = &explanation.verdict {
            let strikes = pluralize(&verdict.strikes, "strike", "strikes");
            let reason = because(part.reason.as_ref());
            text.push(format!("Its verdict was {}, with {strikes}{reason}", verdict.standing));
            let may_be_held = explanation.summary.as_ref().is_some_and(|summary| summary.held > 0);
            if may_be_held
                && explanation.moves.is_empty()
                && ["suspended", "banned"].contains(&verdict.standing.as_ref())
            {
                text.push("The standing did not change. Further suspensions and bans waited for an operator.".into());
            }
        }
    }
    let said = explanation.ban_policy.as_ref().and_then(|part| part.reason.as_ref());
    text.extend(explanation.moves.iter().map(|moved| change(moved, said)));
    text.extend(explanation.others.as_ref().filter(|_| explanation.verdict.is_some()).map(others));
    if let (Some(part), Some(points)) = (&explanation.reward_policy, explanation.points) {
        text.extend(policy("reward", part));
        let amount = pluralize(&points.unsigned_abs(), "point", "points");
        let verb = if points < 0 { "lost" } else { "got" };
        text.push(format!("The node {verb} {amount}{}", because(part.reason.as_ref())));
        let was_up = explanation.seen.as_ref().is_some_and(|seen| seen.presence.as_deref() == Some("up"));
        if points == 0 && was_up && part.fault.is_none() {
            text.push("A node that ends a round suspended, banned, outdated or retired is never paid for it.".into());
        }
    }
    text
}

fn cause_words(cause: &str) -> &str {
    match cause {
        "many_missing" => "many members were missing at once",
        "lag" => "the supers were late",
        "leader_change" => "the leader had changed",
        "disagreement" => "the supers disagreed",
        "cut_off" => "a super may have been cut off",
        other => other,
    }
}

fn policy(slot: &str, part: &PolicyPart) -> Vec<String> {
    let digest = format!("({})", label(None, part.policy.trim_start_matches("sha256:")));
    let name: Vec<&str> = part.name.iter().chain(&part.version).chain([&digest]).map(String::as_str).collect();
    let config = match part.config.as_ref().map(ToString::to_string) {
        None => String::new(),
        Some(config) if config == "{}" => " with its default config".into(),
        Some(config) if config.len() > CONFIG_CHARS => " with a long config, which the JSON output has".into(),
        Some(config) => format!(" with the config {config}"),
    };
    let fault = part.fault.as_ref().map(|fault| format!("It failed ({}), so it changed nothing.", fault.kind));
    [format!("The {slot} policy was {}{config}.", name.join(" "))].into_iter().chain(fault).collect()
}

/// Describes a change of standing. `said` is a reason that needs no repetition.
fn change(moved: &MoveView, said: Option<&String>) -> String {
    let until = moved.until_round.filter(|_| moved.to == "banned").map(|round| format!(" through round {round}"));
    let from = if moved.from == moved.to { String::new() } else { format!("from {} ", moved.from) };
    let change = format!("{from}to {}{}", moved.to, until.unwrap_or_default());
    let reason = because(moved.reason.as_ref().filter(|reason| Some(*reason) != said));
    match moved.by.as_ref() {
        "policy" | "host" => format!("The standing changed automatically {change}{reason}"),
        _ => format!("After this round, an operator changed the standing {change}{reason}"),
    }
}

fn others(others: &OthersHit) -> String {
    let counts = [(others.banned, "banned"), (others.suspended, "suspended"), (others.warned, "warned")];
    let total: u32 = counts.iter().map(|(count, _)| count).sum();
    if total == 0 {
        return "No other member was warned, suspended or banned in this round.".into();
    }
    let counts =
        enumerate(counts.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}")));
    let names = enumerate(others.moves.iter().map(|moved| label(moved.name.as_ref(), &moved.node)));
    let names = match others.moves.len() {
        0 => String::new(),
        named if named < total as usize => format!(" (among them {names})"),
        _ => format!(" ({names})"),
    };
    format!("Other members in this round: {counts}{names}.")
}

fn remedies(explanation: &Explanation) -> Vec<String> {
    let (now, mut text) = (&explanation.now, Vec::new());
    if let Some(status) = &now.objection {
        let key = label(None, &explanation.node);
        text.push(format!("The last objection is {status}. To read it, run `pingward objections {key}`."));
    }
    let is_excluded = now.standing == "suspended" || now.standing == "banned" && now.until_ms.is_some();
    if is_excluded && !now.retired && now.objection.as_deref() != Some("open") {
        text.push("To object, run `pingward object --key FILE --reason TEXT` with the node's key.".into());
    }
    let bans = explanation.ban_rounds.iter().rev().filter(|round| **round != explanation.round);
    if let Some(latest) = bans.clone().next() {
        let rounds = enumerate(bans.take(NAMED_BANS).map(|round| format!("round {round}")));
        let command = format!("pingward explain {} --round {latest}", label(None, &explanation.node));
        text.push(format!("The node was banned in {rounds}. To see why, run `{command}`."));
    }
    text
}
