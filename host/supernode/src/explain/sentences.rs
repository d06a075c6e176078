//! An explanation in sentences for the node's owner. They say nothing that the JSON does not contain.

use api::view::explanation::{Explanation, OthersHit, Paragraph, PolicyPart, SeenView, SightingView, Situation};
use api::view::{FormerKey, KeyView, MoveView};
use config::text::{format_utc, pluralize, rounds};
use kernel::operator::preview::format_duration;
use kernel::settlement::exceptions::Exception;
use kernel::settlement::judge::BAN_DEFERRED;

use super::checks;

/// Number of other bans that are named.
const NAMED_BANS: usize = 5;
/// A longer config is only in the JSON, characters.
const CONFIG_CHARS: usize = 400;

/// `exceptions` are those that the explanation names.
pub(super) fn paragraphs(explanation: &Explanation, exceptions: &[Exception]) -> Vec<Paragraph> {
    let time_ms = explanation.summary.as_ref().map(|summary| summary.time_ms);
    let time_ms = time_ms.or(explanation.moves.first().map(|moved| moved.time_ms));
    let time = time_ms.map(|ms| format!(" ({})", format_utc(ms))).unwrap_or_default();
    let paragraphs = [
        ("Now".into(), now(explanation)),
        (format!("What was seen in round {}{time}", explanation.round), seen(explanation)),
        (format!("Checks of the service in round {}", explanation.round), checks::in_round(explanation)),
        ("What was decided".into(), decided(explanation, exceptions)),
        ("Keys".into(), keys(&explanation.now)),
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
    if let Some(KeyView { time_ms, reason, .. }) = &now.expelled {
        let time = time_ms.map(|ms| format!(" at {}", format_utc(ms))).unwrap_or_default();
        let expelled = format!("An operator expelled {name}{time}{}", because(reason.as_ref()));
        return vec![expelled, "Its key cannot connect again. Its earned points can still be claimed.".into()];
    }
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
        _ => now.probation_left.map(|left| {
            format!("The probation ends after {}.", pluralize(&left.max(1), "trusted round", "trusted rounds"))
        }),
    });
    text.extend(now.maintenance.as_ref().map(|window| {
        let (start, end) = (format_utc(window.start_ms), format_utc(window.end_ms));
        format!("Its owner has declared maintenance from {start} to {end}.")
    }));
    text.extend(
        now.held
            .as_ref()
            .map(|held| format!("The ban policy wants it {held}, but a guardrail holds this move for an operator.")),
    );
    text.extend(match now.suspect_rounds {
        0 => None,
        1 => Some("The last round was suspect, so nobody got a strike in it.".into()),
        count => Some(format!(
            "The last {count} rounds were suspect, so nobody got a strike in them. If many members are gone for good, \
             this lasts until an operator runs `pingward rounds accept`."
        )),
    });
    text.extend(checks::now(now, explanation.round));
    text.extend(now.warning.as_ref().map(|warning| format!("Warning: {warning}.")));
    text.extend(thresholds(now));
    text
}

fn keys(now: &Situation) -> Vec<String> {
    let owner = now.owner.as_ref().map(|owner| {
        format!(
            "The owner key is {}. Only it can claim the points, retire the node or replace its key.",
            label(None, owner)
        )
    });
    let former = now.former_keys.iter().map(|FormerKey { key, replaced_ms }| {
        format!(
            "Its earlier key {} was replaced at {}, and cannot connect again.",
            label(None, key),
            format_utc(*replaced_ms)
        )
    });
    let next =
        now.next_key.as_ref().map(|key| format!("The key {} replaces its key when this round ends.", label(None, key)));
    owner.into_iter().chain(former).chain(next).collect()
}

fn thresholds(now: &Situation) -> Vec<String> {
    let (if_away, miss) = if checks::is_enforced(now.checks.as_ref()) {
        ("If it were down in every round from now on", "be down for")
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
    if let Some(held) = now.held_ahead.as_ref().filter(|_| now.held_ahead != now.held) {
        text.push(format!("{if_away}, the ban policy would want it {held}; that would wait for an operator."));
    }
    if now.suspect_ahead && now.suspect_rounds == 0 {
        let round = now.round.saturating_add(now.rounds_ahead.into()).saturating_add(1);
        text.push(format!("{if_away}, too many members would be missing: round {round} would be suspect."));
    }
    text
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
    let has_answered = checks::has_answered(seen);
    let mut text = vec![match seen.presence.as_deref() {
        Some("down") if has_answered => "The node was down: it answered, but its service failed the check.".into(),
        None if has_answered => "The node answered, but the round counts neither for nor against it.".into(),
        Some(presence) => format!("The node was {presence}."),
        None => "No super had a fair chance to see the node. That does not count as a miss.".into(),
    }];
    text.extend(seen.facts.iter().filter_map(|fact| fact_sentence(fact)).map(String::from));
    text.extend(seen.supers.iter().map(|one| sighting(one, seen)));
    if let Some(last) = explanation.last_up_round.filter(|last| *last < explanation.round) {
        let what = if seen.checks.is_some() { "It was last up" } else { "Its last answer was" };
        text.push(format!("{what} in round {last}, {} earlier.", rounds(explanation.round - last)));
    }
    let recent = explanation.recent.iter().skip_while(|word| **word == "out");
    let strip: String = recent
        .map(|word| match word.as_ref() {
            "up" => '+',
            "down" => 'x',
            "failed" => 'c',
            _ => '.',
        })
        .collect();
    if strip.len() > 1 {
        let failed = if strip.contains('c') { " c failed check," } else { "" };
        text.push(format!("The {} rounds up to this one: {strip} (+ up, x down,{failed} . not counted)", strip.len()));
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

fn sighting(sighting: &SightingView, seen: &SeenView) -> String {
    let was_absent = seen.facts.iter().any(|fact| fact == "absent");
    let name = sighting.name.clone().unwrap_or_else(|| format!("The super on seat {}", sighting.seat));
    match (sighting.result.as_ref(), sighting.rtt_us) {
        ("answered", Some(us)) => format!("{name} got an answer after {:.1} ms.", f64::from(us) / 1_000.0),
        ("answered", None) => format!("{name} got an answer."),
        ("missed", _) => format!("{name} sent a ping and got no answer in time."),
        ("not_pinged", _) if checks::has_answered(seen) => format!("{name} sent no ping that counted."),
        ("not_pinged", _) if was_absent => format!("{name} had no connection to the node."),
        ("not_pinged", _) => format!("{name} had no connection to the node, or its ping did not count."),
        _ => format!("{name} sent no report."),
    }
}

fn decided(explanation: &Explanation, exceptions: &[Exception]) -> Vec<String> {
    let mut text = Vec::new();
    let suspect = explanation.summary.as_ref().filter(|summary| summary.suspect);
    if let Some(summary) = suspect {
        let causes = enumerate(summary.causes.iter().map(|cause| cause_words(cause, is_enforced(explanation)).into()));
        text.push(format!("Nobody got a strike, because the observations could not be trusted: {causes}."));
    }
    let has_answered = |part: &&PolicyPart| explanation.verdict.is_some() || part.fault.is_some();
    if let Some(part) = explanation.ban_policy.as_ref().filter(|part| suspect.is_none() || has_answered(part)) {
        text.extend(policy("ban", part));
        if let Some(verdict) = &explanation.verdict {
            let strikes = pluralize(&verdict.strikes, "strike", "strikes");
            let reason = because(part.reason.as_ref());
            text.push(format!("Its verdict was {}, with {strikes}{reason}", verdict.standing));
            if explanation.seen.as_ref().is_some_and(|seen| seen.facts.iter().any(|fact| fact == "failed_check")) {
                text.push("For policies, a failed check is a missed round.".into());
            }
            text.extend(
                exceptions
                    .iter()
                    .filter_map(|exception| exception_sentences(*exception, was_expelled(explanation)).0)
                    .map(String::from),
            );
        }
    }
    let said = explanation.ban_policy.as_ref().and_then(|part| part.reason.as_ref());
    text.extend(explanation.moves.iter().map(|moved| change(moved, said)));
    text.extend(explanation.others.as_ref().filter(|_| explanation.verdict.is_some()).map(others));
    text.extend(payment(explanation, exceptions));
    text
}

fn payment(explanation: &Explanation, exceptions: &[Exception]) -> Vec<String> {
    let (Some(part), Some(points)) = (&explanation.reward_policy, explanation.points) else { return Vec::new() };
    let mut text = policy("reward", part);
    let amount = pluralize(&points.unsigned_abs(), "point", "points");
    let verb = if points < 0 { "lost" } else { "got" };
    // The policy's reason explains the points that it asked for, not their absence.
    let reason = part.reason.as_ref().filter(|_| !exceptions.contains(&Exception::PointsWithheld));
    let is_up = explanation.seen.as_ref().is_some_and(|seen| seen.presence.as_deref() == Some("up"));
    // A policy that knows nothing of checks says of such a node that it did not answer.
    let lacks_service = !is_up && explanation.seen.as_ref().is_some_and(checks::has_answered);
    text.push(if lacks_service && points == 0 && part.fault.is_none() {
        "The node got 0 points, because it passed no check.".into()
    } else {
        format!("The node {verb} {amount}{}", because(reason))
    });
    if part.fault.is_some() {
        return text;
    }
    text.extend(
        exceptions
            .iter()
            .filter_map(|exception| exception_sentences(*exception, was_expelled(explanation)).1)
            .map(String::from),
    );
    if !is_up && explanation.summary.as_ref().is_some_and(|summary| summary.suspect) {
        let condition = if is_enforced(explanation) { "answered and passed their check" } else { "answered" };
        text.push(format!("In a suspect round, only nodes that {condition} are paid."));
    }
    let is_return = |moved: &MoveView| is_automatic(moved) && moved.from == "suspended" && moved.to != "banned";
    if points == 0 && explanation.moves.iter().any(is_return) {
        text.push("The reward policy saw the standing from before this round, which was suspended.".into());
    }
    text
}

/// Whether the node was expelled before the round was settled. The settlement records that as a goodbye.
fn was_expelled(explanation: &Explanation) -> bool {
    let expelled_ms = explanation.now.expelled.as_ref().and_then(|key| key.time_ms);
    expelled_ms.zip(explanation.summary.as_ref()).is_some_and(|(expelled_ms, round)| expelled_ms <= round.time_ms)
}

/// What an exception means for the verdict, and for the points.
const fn exception_sentences(exception: Exception, was_expelled: bool) -> (Option<&'static str>, Option<&'static str>) {
    match exception {
        Exception::Goodbye if was_expelled => {
            (Some("The verdict had no effect, because an operator had expelled the node."), None)
        }
        Exception::Away if was_expelled => {
            (None, Some("In its last round, an expelled node is paid only if it answered."))
        }
        Exception::SuspensionHeld => {
            (Some("A guardrail held the suspension for an operator, because too many members had been excluded."), None)
        }
        Exception::BanHeld => {
            (Some("A guardrail held the ban for an operator, because too many members had been excluded."), None)
        }
        Exception::BanDeferred => {
            (Some("The ban was postponed, because the number of bans per round is limited."), None)
        }
        Exception::EarlierBan => (Some("A ban that was postponed in an earlier round replaced this verdict."), None),
        Exception::Probation => (Some("The node stayed on probation, whose rounds were not over."), None),
        Exception::Goodbye => (Some("The verdict had no effect, because the node had said goodbye."), None),
        Exception::Overridden => {
            (Some("The verdict had no effect, because an operator had decided on the node during the round."), None)
        }
        Exception::Outdated => (
            Some("The verdict had no effect, because the node's protocol version was not accepted."),
            Some("A node whose protocol version is not accepted is not paid."),
        ),
        Exception::Retired => (
            Some("The verdict had no effect, because the owner had retired the node."),
            Some("A retired node is not paid."),
        ),
        Exception::SuspectRound => {
            (Some("The verdict had no effect, because a suspect round only ends suspensions."), None)
        }
        Exception::PointsWithheld => {
            (None, Some("The policy's points were withheld, because the node ended the round suspended or banned."))
        }
        Exception::Away => (None, Some("After a goodbye, a node is paid only if it answered.")),
        Exception::PointsLimited => (
            None,
            Some("The policy asked for more, but the node's balance or the limit of all points allowed no more."),
        ),
    }
}

fn is_enforced(explanation: &Explanation) -> bool {
    checks::is_enforced(explanation.seen.as_ref().and_then(|seen| seen.checks.as_ref()))
}

fn cause_words(cause: &str, has_enforced_checks: bool) -> &str {
    match cause {
        "many_missing" if has_enforced_checks => "many members were down at once",
        "many_missing" => "many members were missing at once",
        "lag" => "the supers were late",
        "leader_change" => "the leader had changed",
        "disagreement" => "the supers disagreed",
        "cut_off" => "a super may have been cut off",
        "checks" => "most checks of a super failed, which may be its own fault",
        other => other,
    }
}

fn policy(slot: &str, part: &PolicyPart) -> Vec<String> {
    let fault = part.fault.as_ref().map(|fault| format!("It failed ({}), so it changed nothing.", fault.kind));
    [policy_sentence(&format!("{slot} policy"), part)].into_iter().chain(fault).collect()
}

/// Names a policy with its config. `role` is what it was, such as `ban policy`.
pub(super) fn policy_sentence(role: &str, part: &PolicyPart) -> String {
    let digest = format!("({})", label(None, part.policy.trim_start_matches("sha256:")));
    let name: Vec<&str> = part.name.iter().chain(&part.version).chain([&digest]).map(String::as_str).collect();
    let config = match part.config.as_ref().map(ToString::to_string) {
        None => String::new(),
        Some(config) if config == "{}" => " with its default config".into(),
        Some(config) if config.len() > CONFIG_CHARS => " with a long config, which the JSON output has".into(),
        Some(config) => format!(" with the config {config}"),
    };
    format!("The {role} was {}{config}.", name.join(" "))
}

/// Describes a change of standing. `said` is a reason that needs no repetition.
fn change(moved: &MoveView, said: Option<&String>) -> String {
    let until = moved.until_round.filter(|_| moved.to == "banned").map(|round| format!(" through round {round}"));
    let from = if moved.from == moved.to { String::new() } else { format!("from {} ", moved.from) };
    let change = format!("{from}to {}{}", moved.to, until.unwrap_or_default());
    let reason = because(moved.reason.as_ref().filter(|reason| Some(*reason) != said));
    if is_automatic(moved) {
        format!("The standing changed automatically {change}{reason}")
    } else {
        format!("After this round, an operator changed the standing {change}{reason}")
    }
}

fn is_automatic(moved: &MoveView) -> bool {
    moved.by == "policy" || moved.by == "host"
}

fn others(others: &OthersHit) -> String {
    let counts = [(others.banned, "banned"), (others.suspended, "suspended"), (others.warned, "warned")];
    let group = |(count, standing): (u32, &str)| {
        let moves = others.moves.iter().filter(|moved| moved.to == standing);
        let names = enumerate(moves.clone().map(|moved| label(moved.name.as_ref(), &moved.node)));
        match moves.count() {
            0 => format!("{count} {standing}"),
            named if named < count as usize => format!("{count} {standing} (among them {names})"),
            _ => format!("{count} {standing} ({names})"),
        }
    };
    let groups = enumerate(counts.into_iter().filter(|(count, _)| *count > 0).map(group));
    if groups.is_empty() {
        return "No other member was warned, suspended or banned in this round.".into();
    }
    format!("Other members in this round: {groups}.")
}

fn remedies(explanation: &Explanation) -> Vec<String> {
    let (now, mut text) = (&explanation.now, Vec::new());
    text.extend(checks::remedy(explanation));
    if let Some(status) = &now.objection {
        let key = label(None, &explanation.node);
        text.push(format!("The last objection is {status}. To read it, run `pingward objections {key}`."));
    }
    let is_excluded = now.standing == "suspended" || now.standing == "banned" && now.until_ms.is_some();
    if is_excluded && now.may_object && now.expelled.is_none() {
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
