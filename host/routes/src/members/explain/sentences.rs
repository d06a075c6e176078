//! An explanation in sentences for the node's owner. They say nothing that the JSON does not contain.
//!
//! [`sections`] puts the sections in order. This file writes those about the explained round: what was seen, decided
//! and paid. The neighbouring modules write the others.
//!
//! The facts come from two sources. [`Explanation`] is the JSON of the response, so its values are mostly texts.
//! [`Background`] is never sent. It has the kernel's typed values, and the flags that choose between wordings.

use api::kinds::{AutomaticMove, RecentRound};
use api::members::explanation::{
    Advice, Explanation, OthersHit, Paragraph, PolicyPart, Section, SeenView, SightingView, Topic,
};
use api::standing::MoveView;
use api::text::format_utc;
use kernel::Standing;
use kernel::base::format::{pluralize, rounds};
use kernel::model::points::PayoutAddress;
use kernel::model::rounds::{Exception, ExcuseKind, Observation, Presence, cause, fact};
use kernel::model::standing::PingResult;
use kernel::rules::rounds::standings::BAN_DEFERRED;

use super::spans::Sentence;
use super::{Background, checks, claims, facts, listed, outages, situation};

/// Maximum length of a policy's config that a sentence quotes. A longer config is only in the JSON.
const CONFIG_CHARS: usize = 400;

/// Follows the uptime if a policy's reason quotes a figure of its own.
const TWO_UPTIMES: &str = "That figure covers all those days, including bans and excused failures. The figure in a \
    policy's reason differs: a policy measures over a window of its own, sees no excused failure, and starts again \
    after a ban.";

/// The sentence for each bit of [`fact`] that needs one.
const FACTS: [(u16, &str); 7] = [
    (fact::LATE, "An answer arrived too late."),
    (fact::STALE_NONCE, "It answered a ping of an earlier round, or answered twice."),
    (fact::OUT_OF_TURN, "It sent a ping or a pong out of turn: without a valid nonce, or again after its turn."),
    (fact::MALFORMED, "It sent an invalid message."),
    (fact::FLOOD, "It sent too many messages, so its connection was closed."),
    (fact::REJECTED, "A super had rejected it, because of load or a limit of the cluster. That gives no strike."),
    (fact::UNCONFIRMED, "Too few other nodes answered at that moment, so the super may have been cut off."),
];

pub(super) fn sections(explanation: &Explanation, background: &Background) -> Vec<Section> {
    let time_ms = explanation.summary.as_ref().map(|summary| summary.time_ms);
    let time_ms = time_ms.or(explanation.moves.first().map(|moved| moved.time_ms));
    let round = explanation.round;

    let mut uptime: Vec<Sentence> = explanation.reliability.sentences().into_iter().map(Sentence::from).collect();
    if explanation.reliability.with_bans.is_some() && quotes_a_share(explanation) {
        uptime.insert(1, TWO_UPTIMES.into());
    }

    let all = [
        section(Topic::Now, "Now", situation::now(explanation, background)),
        section(Topic::Outages, "Outages", outages::sentences(explanation)),
        section(Topic::Uptime, "Uptime", uptime),
        section(Topic::Claims, "Claims and penalties", claims::sentences(explanation)),
        Section {
            time_ms,
            ..evidence(Topic::Seen, &format!("What was seen in round {round}"), seen(explanation, background))
        },
        evidence(
            Topic::Checks,
            &format!("Checks of the service in round {round}"),
            checks::in_round(explanation, background),
        ),
        evidence(Topic::Readings, &format!("Readings in round {round}"), readings(explanation)),
        evidence(Topic::Decided, "What was decided", decided(explanation, background)),
        evidence(Topic::Pay, &format!("Pay in round {round}"), pay(explanation, background)),
        evidence(Topic::Keys, "Keys", situation::keys(&explanation.now)),
    ];
    all.into_iter().filter(|section| !section.sentences.is_empty()).collect()
}

fn readings(explanation: &Explanation) -> Vec<Sentence> {
    let Some(reported) = &explanation.reported else { return Vec::new() };
    let data = reported.data.as_ref().map(|data| format!(" The node's data was {data}.")).unwrap_or_default();
    vec![format!("The policies read {}.{data}", reported.text()).into()]
}

fn section(kind: Topic, title: &str, sentences: Vec<Sentence>) -> Section {
    let sentences = sentences.into_iter().map(|sentence| sentence.0).collect();
    Section { kind, title: title.into(), time_ms: None, sentences, evidence: false }
}

fn evidence(kind: Topic, title: &str, sentences: Vec<Sentence>) -> Section {
    Section { evidence: true, ..section(kind, title, sentences) }
}

/// Whether a reason has a figure that readers would compare with the uptime. Reasons are free texts of any policy.
fn quotes_a_share(explanation: &Explanation) -> bool {
    let policies = explanation.ban_policy.iter().chain(&explanation.reward_policy).map(|part| &part.reason);
    let moves = explanation.moves.iter().map(|moved| &moved.reason);
    let mut reasons = policies.chain(moves).chain([&explanation.now.reason]).flatten();
    reasons.any(|reason| reason.contains('%') || reason.contains("uptime"))
}

/// The sections and the advice in plain text. The advice follows the first section, which begins with what failed.
pub(super) fn paragraphs(sections: &[Section], advice: &[Advice]) -> Vec<Paragraph> {
    let steps = advice.iter().flat_map(Advice::sentences);
    let steps =
        Paragraph { kind: Topic::Advice, title: "What you can do".into(), sentences: steps.collect(), evidence: false };

    let mut paragraphs: Vec<Paragraph> = sections.iter().map(paragraph).collect();
    if !advice.is_empty() {
        paragraphs.insert(sections.len().min(1), steps);
    }
    paragraphs
}

fn paragraph(section: &Section) -> Paragraph {
    let time = section.time_ms.map(|ms| format!(" ({})", format_utc(ms))).unwrap_or_default();
    let sentences = section.sentences.iter().map(|spans| spans.iter().map(|span| span.text.as_str()).collect());
    Paragraph {
        kind: section.kind,
        title: format!("{}{time}", section.title),
        sentences: sentences.collect(),
        evidence: section.evidence,
    }
}

/// A name, or the first digits of the key.
pub(super) fn label(name: Option<&String>, key: &str) -> String {
    name.cloned().unwrap_or_else(|| key.chars().take(8).collect())
}

/// `a`, `a and b`, `a, b and c`.
pub(super) fn enumerate(items: impl Iterator<Item = String>) -> String {
    let mut items: Vec<String> = items.collect();
    let last = items.pop().unwrap_or_default();
    if items.is_empty() { last } else { format!("{} and {last}", items.join(", ")) }
}

/// The end of a sentence, with the reason if there is one.
pub(super) fn because(reason: Option<&String>) -> String {
    match reason.map(String::as_str) {
        None => ".".into(),
        Some(BAN_DEFERRED) => ": its ban is postponed, because the number of bans per round is limited.".into(),
        Some(reason) => format!(": \"{reason}\"."),
    }
}

/// The section on what the supers saw in the explained round.
fn seen(explanation: &Explanation, background: &Background) -> Vec<Sentence> {
    let Some(seen) = &explanation.seen else {
        let why = match (&explanation.summary, explanation.round) {
            (_, 0) => "No round had been settled yet.",
            (Some(_), _) if background.was_listed => {
                "The node was absent or had not joined yet, so it was not checked."
            }
            (Some(_), _) => "The node was absent or had not joined yet, so it was not pinged.",
            (None, _) => "The observations of this round are no longer stored.",
        };
        return vec![why.into()];
    };

    let has_answered = checks::has_answered(seen, background);
    let mut text = vec![presence_sentence(seen, has_answered, background)];
    text.extend(FACTS.into_iter().filter(|(bit, _)| background.facts & bit != 0).map(|(_, fact)| String::from(fact)));
    let pings = seen.supers.iter().zip(&background.pings);
    text.extend(pings.map(|(view, result)| sighting(view, *result, has_answered, background.facts)));
    if let Some(last) = explanation.last_up_round.filter(|last| *last < explanation.round) {
        let what =
            if seen.checks.is_some() || background.was_listed { "It was last up" } else { "Its last answer was" };
        text.push(format!("{what} in round {last}, {} earlier.", rounds(explanation.round - last)));
    }

    let mut text: Vec<Sentence> = text.into_iter().map(Sentence::from).collect();
    text.extend(recent_rounds(background));

    if let Some(all) = &explanation.summary {
        text.push(
            format!(
                "All nodes, as the policies got them: {} up, {} down, {} unknown (not observed, or excused).",
                all.up, all.down, all.unknown
            )
            .into(),
        );
    }

    text
}

/// Whether the node was up or down. A round without a presence did not count, so the observation is described instead.
fn presence_sentence(seen: &SeenView, has_answered: bool, background: &Background) -> String {
    let observation = background.in_round.map(|facts| facts.observation);
    if background.was_listed {
        return listed::seen(seen, observation).into();
    }

    match &seen.presence {
        Some(presence) if has_answered && *presence == Presence::Down => {
            "The node was down: it answered, but its service failed the check.".into()
        }
        None if observation == Some(Observation::FailedCheck) => {
            "The node answered, but its service failed the check.".into()
        }
        None if observation == Some(Observation::NoAnswer) => "The node was connected, but did not answer.".into(),
        None if observation == Some(Observation::NotSeen) => "The node was connected to no super.".into(),
        None if has_answered => "The node answered, but the round counts neither for nor against it.".into(),
        Some(presence) => format!("The node was {presence}."),
        None => "No super had a fair chance to see the node. That does not count as a miss.".into(),
    }
}

/// The strip of the rounds up to the explained one, and their excuses. Empty unless there are several rounds.
fn recent_rounds(background: &Background) -> Vec<Sentence> {
    let strip = strip_of(&background.recent);
    if strip.len() <= 1 {
        return Vec::new();
    }

    let rare_marks = [('c', " c failed check,"), ('?', " ? doubtful,"), ('m', " m maintenance,")];
    let rare: String = rare_marks.into_iter().filter(|(mark, _)| strip.contains(*mark)).map(|(_, text)| text).collect();
    let legend = format!("+ up, x down,{rare} . not observed");

    let mut text = vec![Sentence::recent(format!("The {} rounds up to this one: {strip} ({legend})", strip.len()))];
    text.extend(facts::earlier_excuses(background));
    text
}

/// Draws one character for each round, from the first one in which the member was queued.
fn strip_of(recent: &[RecentRound]) -> String {
    recent.iter().copied().skip_while(|seen| *seen == RecentRound::Out).map(mark).collect()
}

const fn mark(seen: RecentRound) -> char {
    match seen {
        RecentRound::Up => '+',
        RecentRound::Down => 'x',
        RecentRound::FailedCheck => 'c',
        RecentRound::Doubtful => '?',
        RecentRound::Maintenance => 'm',
        RecentRound::Unknown | RecentRound::Out => '.',
    }
}

fn sighting(sighting: &SightingView, result: PingResult, has_answered: bool, facts: u16) -> String {
    let was_absent = facts & fact::ABSENT != 0;
    let name = sighting.name.clone().unwrap_or_else(|| format!("The super on seat {}", sighting.seat));

    match (result, sighting.rtt_us) {
        (PingResult::Answered, Some(us)) => format!("{name} got an answer after {:.1} ms.", f64::from(us) / 1_000.0),
        (PingResult::Answered, None) => format!("{name} got an answer."),
        (PingResult::Missed, _) => format!("{name} sent a ping and got no answer in time."),
        (PingResult::NotPinged, _) if has_answered => format!("{name} sent no ping that counted."),
        (PingResult::NotPinged, _) if was_absent => format!("{name} had no connection to the node."),
        (PingResult::NotPinged, _) => format!("{name} had no connection to the node, or its ping did not count."),
        (PingResult::NoReport, _) => format!("{name} sent no report."),
    }
}

/// The section on what was decided in the explained round: first the standing, then the reward policy.
fn decided(explanation: &Explanation, background: &Background) -> Vec<Sentence> {
    let mut text: Vec<Sentence> = Vec::new();

    if is_suspect(explanation) {
        let causes = cause_words(background.causes, is_enforced(explanation, background));
        text.push(format!("Nobody got a strike, because the observations could not be trusted: {causes}.").into());
    }
    text.extend(excuse(explanation, background));
    text.extend(ban_decision(explanation, background));

    let verdict_reason = explanation.ban_policy.as_ref().and_then(|part| part.reason.as_ref());
    text.extend(explanation.moves.iter().map(|moved| Sentence::from(change(moved, verdict_reason))));
    if explanation.verdict.is_some()
        && let Some(hit) = &explanation.others
    {
        text.push(others(hit).into());
    }

    if let Some(part) = explanation.reward_policy.as_ref().filter(|_| explanation.points.is_some()) {
        text.extend(policy_and_fault("reward", part));
    }
    text
}

/// The section on the points of the explained round, and on payouts.
fn pay(explanation: &Explanation, background: &Background) -> Vec<Sentence> {
    let mut text = payment(explanation, background);
    text.extend(payouts(explanation, background));
    text
}

fn is_suspect(explanation: &Explanation) -> bool {
    explanation.summary.as_ref().is_some_and(|summary| summary.suspect)
}

/// The ban policy, its verdict, and the exceptions that changed the effect of the verdict.
fn ban_decision(explanation: &Explanation, background: &Background) -> Vec<Sentence> {
    let Some(part) = &explanation.ban_policy else { return Vec::new() };
    // The section already says that a suspect round gave no strike. Only a verdict or a fault adds something to that.
    let has_outcome = explanation.verdict.is_some() || part.fault.is_some();
    if is_suspect(explanation) && !has_outcome {
        return Vec::new();
    }

    let mut text = policy_and_fault("ban", part);
    let Some(verdict) = &explanation.verdict else { return text };
    let strikes = pluralize(&verdict.strikes, "strike", "strikes");
    let reason = because(part.reason.as_ref());
    text.push(format!("Its verdict was {}, with {strikes}{reason}", verdict.standing).into());
    text.extend(listed::kept_suspended(explanation, background));

    let departure = departure(explanation, background);
    for exception in &background.exceptions {
        text.extend(effect_on_verdict(*exception, departure).map(Sentence::from));
    }
    text
}

/// Where payouts send the member's points, and how many they have paid.
fn payouts(explanation: &Explanation, background: &Background) -> Vec<Sentence> {
    let mut text = Vec::new();
    if let Some(address) = &explanation.now.payout_address
        && explanation.points.is_some()
        && !background.lacks_payout_address
        && address != PayoutAddress::HIDDEN
    {
        text.push(Sentence::from("Payouts assign its earned points to ").code(address).text("."));
    }
    let paid_out = explanation.now.paid_out;
    if paid_out > 0 {
        text.push(format!("Payouts have paid {paid_out} of its points so far.").into());
    }

    text
}

/// The excuse of the explained round, and what the policies saw because of it.
fn excuse(explanation: &Explanation, background: &Background) -> Vec<Sentence> {
    let Some(excuse) = &explanation.excuse else { return Vec::new() };
    let round = explanation.round;
    let kind = excuse.kind.known();
    // Other sentences say more exactly why a round was suspect, and that a node was expelled or dropped.
    let is_expelled_or_dropped = !matches!(departure(explanation, background), Departure::Goodbye);
    if kind == Some(ExcuseKind::SuspectRound) {
        return Vec::new();
    }
    if kind == Some(ExcuseKind::Leaving) && is_expelled_or_dropped {
        return Vec::new();
    }
    if background.was_listed && kind == Some(ExcuseKind::NoResult) && explanation.check_policy.is_none() {
        return vec![format!("Round {round} gave no strike, because no super checked the service.").into()];
    }

    let mut text = Vec::new();
    let is_in_opening = round == explanation.now.round && facts::names_excuse(&explanation.now, background);
    if !is_in_opening {
        text.push(facts::excuse_reason(round, excuse));
    }

    let is_trusted = explanation.summary.as_ref().is_some_and(|summary| !summary.suspect);
    if is_trusted && explanation.seen.as_ref().is_some_and(|seen| seen.presence.is_none()) {
        let kind = &excuse.kind;
        text.push(
            format!("Because of the excuse ({kind}), the policies were told that the node was not observed.").into(),
        );
    }

    text
}

/// The points of the explained round, and why the member did not get more.
fn payment(explanation: &Explanation, background: &Background) -> Vec<Sentence> {
    let exceptions = &background.exceptions;
    let Some(part) = &explanation.reward_policy else { return Vec::new() };
    let Some(points) = explanation.points else { return Vec::new() };

    let mut text: Vec<Sentence> = Vec::new();
    let amount = pluralize(&points.unsigned_abs(), "point", "points");
    let verb = if points < 0 { "lost" } else { "got" };
    // The policy's reason explains the points that it asked for, not their absence.
    let reason = part.reason.as_ref().filter(|_| !exceptions.contains(&Exception::PointsWithheld));

    let is_up = explanation.seen.as_ref().is_some_and(|seen| seen.presence == Some(Presence::Up.into()));
    // A policy that knows nothing of checks would say that a node did not answer, although only its service failed.
    let lacks_service = !is_up && explanation.seen.as_ref().is_some_and(|seen| checks::has_answered(seen, background));
    text.push(if let Some(why) = listed::why_unpaid(explanation, background) {
        why
    } else if lacks_service && points == 0 && part.fault.is_none() {
        "The node got 0 points, because it passed no check.".into()
    } else {
        format!("The node {verb} {amount}{}", because(reason)).into()
    });
    if part.fault.is_some() {
        return text;
    }

    let departure = departure(explanation, background);
    for exception in exceptions {
        text.extend(effect_on_points(*exception, departure).map(Sentence::from));
    }

    if !is_up && is_suspect(explanation) {
        let condition = if background.was_listed {
            "served"
        } else if is_enforced(explanation, background) {
            "answered and passed their check"
        } else {
            "answered"
        };
        text.push(format!("In a suspect round, only nodes that {condition} are paid.").into());
    }

    if points == 0 && explanation.moves.iter().any(ends_suspension) {
        text.push("The reward policy saw the standing from before this round, which was suspended.".into());
    }

    text
}

fn ends_suspension(moved: &MoveView) -> bool {
    is_automatic(moved) && moved.from == Standing::Suspended && moved.to.known().is_some_and(Standing::is_paid)
}

/// Why a node left the queue in a round. The settlement records each of these as a goodbye.
#[derive(Clone, Copy)]
enum Departure {
    Goodbye,
    Expelled,
    Dropped,
}

fn departure(explanation: &Explanation, background: &Background) -> Departure {
    let expelled_ms = explanation.now.expelled.as_ref().and_then(|key| key.time_ms);
    if expelled_ms.zip(explanation.summary.as_ref()).is_some_and(|(expelled_ms, round)| expelled_ms <= round.time_ms) {
        Departure::Expelled
    } else if background.was_listed {
        Departure::Dropped
    } else {
        Departure::Goodbye
    }
}

/// What an exception means for the verdict; `None` if it concerns only the points.
const fn effect_on_verdict(exception: Exception, departure: Departure) -> Option<&'static str> {
    Some(match exception {
        Exception::Goodbye => match departure {
            Departure::Goodbye => "The verdict had no effect, because the node had said goodbye.",
            Departure::Expelled => "The verdict had no effect, because an operator had expelled the node.",
            Departure::Dropped => "The verdict had no effect, because the node had been dropped from its list.",
        },
        Exception::SuspensionHeld => {
            "A guardrail held the suspension for an operator, because too many nodes had been excluded."
        }
        Exception::BanHeld => "A guardrail held the ban for an operator, because too many nodes had been excluded.",
        Exception::BanDeferred => "The ban was postponed, because the number of bans per round is limited.",
        Exception::EarlierBan => "A ban that was postponed in an earlier round replaced this verdict.",
        Exception::ServingBan => "The verdict had no effect, because the node was serving a ban.",
        Exception::Probation => "The node stayed on probation, whose rounds were not over.",
        Exception::Overridden => {
            "The verdict had no effect, because an operator had decided on the node during the round."
        }
        Exception::Outdated => "The verdict had no effect, because the node's protocol version was not accepted.",
        Exception::Retired => "The verdict had no effect, because the owner had retired the node.",
        Exception::Outage => {
            "The verdict had no effect: the node was not seen since an outage of the supers, which may have lost \
             its goodbye. It left the queue without a strike."
        }
        Exception::SuspectRound => {
            "The verdict had no effect, because a suspect round only clears strikes and ends suspensions."
        }
        Exception::PointsWithheld | Exception::Away | Exception::PointsLimited => return None,
    })
}

/// What an exception means for the points; `None` if it concerns only the verdict.
const fn effect_on_points(exception: Exception, departure: Departure) -> Option<&'static str> {
    Some(match exception {
        Exception::Away => match departure {
            Departure::Goodbye => "After a goodbye, a node is paid only if it answered.",
            Departure::Expelled => "In its last round, an expelled node is paid only if it was up.",
            Departure::Dropped => "In its last round, a node is paid only if it passed its check.",
        },
        Exception::Outdated => "A node whose protocol version is not accepted is not paid.",
        Exception::Retired => "A retired node is not paid.",
        Exception::PointsWithheld => {
            "The policy's points were withheld, because the node ended the round suspended or banned."
        }
        Exception::PointsLimited => {
            "The policy asked for more, but the node's balance or the limit of all points allowed no more."
        }
        Exception::Goodbye
        | Exception::SuspensionHeld
        | Exception::BanHeld
        | Exception::BanDeferred
        | Exception::EarlierBan
        | Exception::ServingBan
        | Exception::Probation
        | Exception::Overridden
        | Exception::Outage
        | Exception::SuspectRound => return None,
    })
}

/// Whether a failed check would have made the member down in the explained round.
fn is_enforced(explanation: &Explanation, background: &Background) -> bool {
    checks::is_enforced(explanation.seen.as_ref().and_then(|seen| seen.checks.as_ref()), background.was_listed)
}

/// Why a round was suspect. `causes` has bits of [`cause`].
fn cause_words(causes: u8, has_enforced_checks: bool) -> String {
    let missing = if has_enforced_checks { "many nodes were down at once" } else { "many nodes were missing at once" };
    let all = [
        (cause::MISSING, missing),
        (cause::LAG, "the supers were late"),
        (cause::LEADER, "the leader had changed"),
        (cause::DISAGREEMENT, "the supers disagreed"),
        (cause::CUT_OFF, "a super may have been cut off"),
        (cause::CHECKS, "most checks of a super failed, which may be its own fault"),
    ];

    enumerate(all.into_iter().filter(|(bit, _)| causes & bit != 0).map(|(_, words)| words.into()))
}

fn policy_and_fault(slot: &str, part: &PolicyPart) -> Vec<Sentence> {
    let fault = part.fault.as_ref().map(|fault| format!("It failed ({}), so it changed nothing.", fault.kind));
    [policy_sentence(&format!("{slot} policy"), part)].into_iter().chain(fault.map(Sentence::from)).collect()
}

/// Names a policy with its config. `role` is what it was, such as `ban policy`.
pub(super) fn policy_sentence(role: &str, part: &PolicyPart) -> Sentence {
    let digest = format!("({})", label(None, part.policy.trim_start_matches("sha256:")));
    let name: Vec<&str> = part.name.iter().chain(&part.version).chain([&digest]).map(String::as_str).collect();
    let start = Sentence::from(format!("The {role} was {}", name.join(" ")));

    match part.config.as_ref().map(ToString::to_string) {
        None => start.text("."),
        Some(config) if config == "{}" => start.text(" with its default config."),
        Some(config) if config.len() > CONFIG_CHARS => start.text(" with a long config, which the JSON output has."),
        Some(config) => start.text(" with the config ").code(config).text("."),
    }
}

/// Describes a change of standing. Its reason is left out if the sentence about the verdict has already given it.
fn change(moved: &MoveView, verdict_reason: Option<&String>) -> String {
    let until = match moved.until_round {
        Some(round) if moved.to == Standing::Banned => format!(" through round {round}"),
        _ => String::new(),
    };

    // A listed member serves a ban as a suspension. If it was suspended already, its ban keeps the standing.
    let keeps_standing = moved.from == moved.to;
    if keeps_standing
        && is_automatic(moved)
        && let Some(round) = moved.until_round
    {
        return format!("The suspension became a ban through round {round}.");
    }

    let from = if keeps_standing { String::new() } else { format!("from {} ", moved.from) };
    let change = format!("{from}to {}{until}", moved.to);
    let reason = because(moved.reason.as_ref().filter(|reason| Some(*reason) != verdict_reason));
    if is_automatic(moved) {
        format!("The standing changed automatically {change}{reason}")
    } else {
        format!("After this round, an operator changed the standing {change}{reason}")
    }
}

fn is_automatic(moved: &MoveView) -> bool {
    AutomaticMove::parse(&moved.by).is_some()
}

fn others(others: &OthersHit) -> String {
    let counts =
        [(others.banned, Standing::Banned), (others.suspended, Standing::Suspended), (others.warned, Standing::Warned)];
    let hit = counts.into_iter().filter(|(count, _)| *count > 0);
    let groups = enumerate(hit.map(|(count, standing)| group_of(others, count, standing)));
    if groups.is_empty() {
        return "No other node was warned, suspended or banned in this round.".into();
    }
    format!("Other nodes in this round: {groups}.")
}

/// The other nodes that got one standing, with the names that are known.
fn group_of(others: &OthersHit, count: u32, standing: Standing) -> String {
    let moves = others.moves.iter().filter(|moved| moved.to == standing);
    let names = enumerate(moves.clone().map(|moved| label(moved.name.as_ref(), &moved.node)));
    match moves.count() {
        0 => format!("{count} {standing}"),
        named if named < count as usize => format!("{count} {standing} (among them {names})"),
        _ => format!("{count} {standing} ({names})"),
    }
}
