//! Formats outcomes and state as text for transcripts.

use super::world::{World, name};
use crate::model::policies::Slot;
use crate::model::records::OrderResult;
use crate::model::rounds::{Excuse, RoundFacts, cause};
use crate::rules::checks::pool::PoolEntry;
use crate::{ClusterEvent, Digest, MoveCause, NodeId, Outcome, Rejection, Reply, RoundId, RoundRecord, State};

/// The lines of an outcome. `short`: without the summary of a settled round.
pub(crate) fn outcome(world: &World, outcome: &Outcome, short: bool) -> Vec<String> {
    let mut lines = Vec::new();
    let mut moves: Vec<(Vec<NodeId>, String)> = Vec::new();
    for event in &outcome.events {
        if let ClusterEvent::Moved(moved) = event {
            let by = match moved.by {
                MoveCause::Policy(digest) => policy_name(world, digest),
                MoveCause::Host => "host".into(),
                MoveCause::Operator(_) => "operator".into(),
            };
            let until = moved.until.map_or_else(String::new, |until| format!(" until {until}"));
            let text =
                format!("{} -> {}{until}, strikes {}, by {by} ({})", moved.from, moved.to, moved.strikes, moved.reason);
            match moves.iter_mut().find(|(_, other)| *other == text) {
                Some((nodes, _)) => nodes.push(moved.node),
                None => moves.push((vec![moved.node], text)),
            }
        } else if let Some(line) = event_line(world, event, short) {
            lines.push(line);
        }
    }
    lines.extend(moves.into_iter().map(|(nodes, text)| format!("{} {text}", names(&nodes))));

    match &outcome.reply {
        Ok(Reply::Settled { .. }) => {
            let round = format!("{}: ", world.state.rounds.settled);
            lines.into_iter().map(|line| format!("{round}{line}")).collect()
        }
        reply => {
            lines.insert(0, reply_line(world, reply));
            lines
        }
    }
}

fn event_line(world: &World, event: &ClusterEvent, short: bool) -> Option<String> {
    Some(match event {
        ClusterEvent::Round(record) if !short => round(record),
        ClusterEvent::Round(_)
        | ClusterEvent::Checked(_)
        | ClusterEvent::Moved(_)
        | ClusterEvent::Claimed { .. }
        | ClusterEvent::Owner { .. }
        | ClusterEvent::Payout(_)
        | ClusterEvent::Leader { .. } => return None,
        ClusterEvent::Policy { slot, policy, kind, round, detail } => {
            let policy = policy.map_or_else(|| "none".into(), |digest| policy_name(world, digest));
            let detail = if detail.is_empty() { String::new() } else { format!(": {detail}") };
            format!("{slot} {policy} {kind}, round {round}{detail}")
        }
        ClusterEvent::AskOperator { rounds, .. } => format!("ask the operator: {rounds} suspect rounds in a row"),
        ClusterEvent::Ordered(batch) => format!("batch {} ordered: {} records", batch.number, batch.count),
        ClusterEvent::Sealed(batch) => format!("batch {} sealed", batch.number),
        ClusterEvent::Validators { version } => format!("validators, version {version}"),
        ClusterEvent::Disconnect(nodes) => format!("closed {}", names(nodes)),
        ClusterEvent::Changed(change) => {
            let from = replace_digests(world, &change.from);
            let to = replace_digests(world, &change.to);
            let reason = if change.reason.is_empty() {
                String::new()
            } else {
                format!(" ({})", replace_digests(world, &change.reason))
            };
            format!("log: {}: {from} -> {to}{reason}", replace_digests(world, &change.subject))
        }
    })
}

fn round(record: &RoundRecord) -> String {
    let (up, down, unknown) = record.counts;
    let mut text = format!("{up} up, {down} down, {unknown} unknown, issued {}", record.issued);
    for (count, word) in [(record.deferred, "deferred"), (record.held, "held"), (record.clamped, "clamped")] {
        if count > 0 {
            text += &format!(", {count} {word}");
        }
    }
    for (bit, name) in cause::NAMES.iter().enumerate() {
        if record.guard_result.causes & (1 << bit) != 0 {
            text += &format!(", suspect: {name}");
        }
    }
    text
}

fn reply_line(world: &World, reply: &Result<Reply, Rejection>) -> String {
    match reply {
        Ok(Reply::Done) => "ok".into(),
        Ok(Reply::Joined { new: true }) => "joined".into(),
        Ok(Reply::Joined { new: false }) => "known".into(),
        Ok(Reply::Settled { round }) => format!("settled {round}"),
        Ok(Reply::Claimed(claimed)) => {
            format!("paid {}, earned {}, wallet {}", claimed.paid, claimed.earned, claimed.wallet)
        }
        Ok(Reply::From { round, memory_empty, strikes_reset }) => {
            let mut text = format!("from round {round}");
            if *memory_empty > 0 {
                text.push_str(&format!(", memory of {memory_empty} starts empty"));
            }
            if *strikes_reset > 0 {
                text.push_str(&format!(", strikes of {strikes_reset} restart at 0"));
            }
            text
        }
        Ok(Reply::Maintenance { count, .. }) => format!("maintenance for {count}"),
        Ok(Reply::Cancelled { next, .. }) => format!("cancelled, the active policy decides round {next}"),
        Ok(Reply::Changed { count }) => format!("changed {count}"),
        Ok(Reply::Received { bytes }) => format!("received {bytes}"),
        Ok(Reply::Staged { memory_empty, .. }) => format!("staged, memory of {memory_empty} would start empty"),
        Ok(Reply::Ordered(answers)) => {
            let describe = |answer: &OrderResult| match answer {
                OrderResult::At { sequence, batch, .. } => format!("{sequence} in batch {batch}"),
                OrderResult::Refused(rejection) => reply_line(world, &Err((**rejection).clone())),
            };
            answers.iter().map(describe).collect::<Vec<_>>().join(", ")
        }
        Ok(Reply::Transferred(done)) => {
            format!("transferred {}, credited {}, wallet {}", done.amount, done.credited, done.wallet)
        }
        Ok(Reply::Synced(summary)) => format!("synced {}", summary.members),
        Ok(Reply::Payout { payout, is_new, .. }) => {
            let rows = world.stored_rows.payout_rows[&payout.number].iter();
            let rows = rows.map(|row| format!("{} {} to {}", name(row.node), row.points, row.address));
            let kept = [
                (payout.without_address, "without address"),
                (payout.below_minimum, "below the minimum"),
                (payout.expelled, "expelled"),
            ];
            let kept = kept.into_iter().filter(|(share, _)| share.members > 0);
            let kept = kept.map(|(share, why)| format!("{} stay with {} {why}", share.points, share.members));
            let closed = if *is_new { "closed" } else { "closed before" };
            format!("payout {} {closed}: [{}]", payout.number, rows.chain(kept).collect::<Vec<_>>().join(", "))
        }
        Err(Rejection::Overclaim { penalty, earned }) => {
            format!("refused overclaim: penalty {penalty}, earned {earned}")
        }
        Err(Rejection::StaleSettlement { settled, why }) => {
            format!("refused after round {settled}: {}", replace_digests(world, why))
        }
        Err(Rejection::Malformed { what, cure: None }) => format!("refused Malformed {{ what: {what:?} }}"),
        Err(Rejection::Expired { now_ms }) => format!("refused expired: it is {}", relative_time(world, *now_ms)),
        Err(Rejection::ExpiresTooLate { latest_ms }) => {
            format!("refused: the latest expiry is {}", relative_time(world, *latest_ms))
        }
        Err(rejection) => format!("refused {rejection:?}"),
    }
}

fn relative_time(world: &World, at_ms: u64) -> String {
    format!("now {:+} ms", at_ms as i64 - world.now_ms as i64)
}

/// A member in one line.
pub(crate) fn member(state: &State, node: &NodeId) -> String {
    let Some(member) = state.members.get(node) else { return format!("{} unknown", name(*node)) };
    let hot = &member.hot;
    let mut text = format!("{} {}, strikes {}", name(*node), hot.standing, hot.strikes);
    if hot.until > RoundId(0) {
        text += &format!(", until {}", hot.until);
    }
    if hot.probation_left > 0 {
        text += &format!(", probation {}", hot.probation_left);
    }

    let wallet = state.ledger.wallets.get(node).map_or(0, |wallet| wallet.balance.0);
    text +=
        &format!(", age {}, earned {}, wallet {wallet}, {:?}, {}", hot.age, hot.earned, hot.queue_state, hot.presence);

    let mut memory = Vec::new();
    for slot in Slot::ALL {
        state.slot(slot).memory.read(member.profile.number, &mut memory);
    }
    if !memory.is_empty() {
        text += &format!(", memory {memory:?}");
    }
    if !member.profile.reason.is_empty() {
        text += &format!(" ({})", member.profile.reason);
    }
    text
}

/// What was seen of a member, the word that people read, and the excuse.
pub(super) fn facts(facts: &RoundFacts) -> String {
    let excuse = match facts.excuse {
        None => "no excuse".into(),
        Some(Excuse { kind, until: None }) => format!("excuse {kind}"),
        Some(Excuse { kind, until: Some(until) }) => format!("excuse {kind} until {until}"),
    };
    format!("{}, shown as {}, {excuse}", facts.observation, facts.condition)
}

/// The members in the pool.
pub(super) fn pool(state: &State) -> String {
    let describe = |entry: &PoolEntry<'_>| format!("{}{}", name(*entry.node), if entry.is_old { " (old)" } else { "" });
    format!("pool [{}]", state.pool().iter().map(describe).collect::<Vec<_>>().join(", "))
}

fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(|node| name(*node)).collect::<Vec<_>>().join(" ")
}

fn policy_name(world: &World, digest: Digest) -> String {
    world.policy_names.get(&digest).cloned().unwrap_or_else(|| digest.to_string())
}

/// Replaces digests and keys in a text by the names of policies and nodes.
fn replace_digests(world: &World, text: &str) -> String {
    let words = text.split(' ').map(|word| match (word.parse(), word.len()) {
        (Ok(digest), _) if word.starts_with("sha256:") => policy_name(world, digest),
        (_, 64) => decode_name(word),
        (_, _) => word.to_string(),
    });
    words.collect::<Vec<_>>().join(" ")
}

fn decode_name(hex: &str) -> String {
    let bytes =
        hex.as_bytes().chunks(2).filter_map(|pair| u8::from_str_radix(core::str::from_utf8(pair).ok()?, 16).ok());
    bytes.take_while(|byte| *byte != 0).map(char::from).collect()
}
