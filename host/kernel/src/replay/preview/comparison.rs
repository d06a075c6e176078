//! Applies new settings to a copy of the state, and compares its members with those of a copy that keeps the old ones.

use std::collections::BTreeMap;

use super::SettingEffect;
use crate::base::format::pluralize;
use crate::base::limits::SIGNED_EXPIRY_MS;
use crate::model::members::Member;
use crate::{Effects, Mode, NodeId, Points, RoundId, Settings, State};

/// The number of members that a text names.
const NAMED_MEMBERS: usize = 5;

/// What only the new settings do to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    Removed,
    /// Its ban or suspension ends earlier, in this round.
    BanEnds(RoundId),
    /// Payouts no longer accept its address.
    Unpaid,
    LeavesQueue,
    LeavesPool,
    /// Its row differs in another way.
    Changed,
}

/// The members with each fate, in ascending order of key.
type Fates = BTreeMap<Fate, Vec<NodeId>>;

/// The fates if one changed setting alone keeps its old value.
struct RevertedSetting {
    key: &'static str,
    fates: Fates,
}

pub(super) fn effects(state: &State, now: &Settings, next: &Settings) -> Vec<SettingEffect> {
    let unchanged = run(state, now);
    let all = fates(&unchanged, &run(state, next));
    if all.is_empty() {
        return Vec::new();
    }

    let mut reverted = Vec::new();
    for (old, new) in now.entries().into_iter().zip(next.entries()).rev() {
        if old != new {
            let (key, old_value) = old;
            let fates = fates_if_reverted(state, &unchanged, next, key, &old_value);
            reverted.push(RevertedSetting { key, fates });
        }
    }

    let mut effects = Vec::new();
    for (fate, nodes) in all {
        // A setting causes a fate if other members have that fate with the setting's old value.
        let cause = reverted.iter().find(|setting| setting.fates.get(&fate) != Some(&nodes));
        let Some(cause) = cause.or(reverted.first()) else { continue };
        let text = format!("{} This affects {}.", describe(fate, &nodes, state), names(&nodes, state));
        effects.push(SettingEffect { setting: cause.key, members: nodes.len() as u64, text, nodes });
    }
    effects
}

fn fates_if_reverted(state: &State, unchanged: &State, next: &Settings, key: &str, old_value: &str) -> Fates {
    let mut settings = next.clone();
    if settings.set_unchecked(key, old_value).is_err() {
        return Fates::new();
    }
    fates(unchanged, &run(state, &settings))
}

/// The state after the first round with these settings, if nothing is observed or decided until then.
fn run(state: &State, settings: &Settings) -> State {
    let mut copy = state.clone();
    let effects = &mut Effects::new(state.group.applied, Mode::Simulated);
    // A signed request delays a removal by at most a day, so the comparison looks past its expiry.
    copy.clock.jump_to(state.clock.stamp_ms.saturating_add(2 * SIGNED_EXPIRY_MS));
    copy.settings.schedule(RoundId(0), settings.clone());

    for _ in 0..2 {
        copy.rounds.skip_to(copy.rounds.settled.next(), copy.rounds.settled_ms);
        // One settlement removes only a part of many members.
        let mut before = usize::MAX;
        while copy.members.len() < before {
            before = copy.members.len();
            copy.update_queue(copy.rounds.settled, effects);
        }
        copy.activate_scheduled_settings(copy.rounds.settled.next());
    }
    copy
}

fn fates(unchanged: &State, changed: &State) -> Fates {
    // A ban that keeps its length in time is unchanged. The new settings apply from the second of the two rounds on.
    let unchanged = &mut unchanged.clone();
    let first_round = RoundId(unchanged.rounds.settled.0 - 1);
    unchanged.keep_ban_lengths(first_round, changed.settings.active.interval_ms);

    let mut all = Fates::new();
    for (node, old) in unchanged.members.iter() {
        let found = match changed.members.get(node) {
            Some(new) => fates_of_member(unchanged, old, changed, new),
            None => Vec::from([Fate::Removed]),
        };
        for fate in found {
            all.entry(fate).or_default().push(*node);
        }
    }
    all
}

fn fates_of_member(unchanged: &State, old: &Member, changed: &State, new: &Member) -> Vec<Fate> {
    let mut found = Vec::new();
    if new.hot.until < old.hot.until {
        found.push(Fate::BanEnds(new.hot.until));
    }
    if unchanged.accepted_address(old).is_some() && changed.accepted_address(new).is_none() {
        found.push(Fate::Unpaid);
    }
    if old.hot.queue_state.is_queued() && !new.hot.queue_state.is_queued() {
        found.push(Fate::LeavesQueue);
    }
    if old.profile.place().is_some() && new.profile.place().is_none() {
        found.push(Fate::LeavesPool);
    }

    if found.is_empty() && old != new {
        found.push(Fate::Changed);
    }
    found
}

fn describe(fate: Fate, nodes: &[NodeId], state: &State) -> String {
    let count = |one, more| pluralize(&nodes.len(), one, more);
    let them = if nodes.len() == 1 { "it" } else { "them" };
    let earned = nodes.iter().filter_map(|node| state.members.get(node)).map(|member| member.hot.earned);
    let points = earned.fold(Points::ZERO, Points::plus);

    match fate {
        Fate::Removed => {
            let moved = pluralize(&points, "earned point goes", "earned points go");
            let moved = if points > Points::ZERO {
                format!(", and {moved} to wallets, which no payout covers")
            } else {
                String::new()
            };
            let members = count("node that left is", "nodes that left are");
            format!("{members} forgotten{moved}. Setting the old value again does not restore {them}.")
        }
        Fate::BanEnds(round) => format!(
            "{} in round {round}. Setting the old value again does not restore {them}.",
            count("ban ends", "bans end")
        ),
        Fate::Unpaid => format!(
            "{} a payout address of another form. Payouts leave {them} out until the owner sets a new one, and {} so far.",
            count("node has", "nodes have"),
            pluralize(&points, "point waits", "points wait"),
        ),
        Fate::LeavesQueue => format!("{} the queue after a long absence.", count("node leaves", "nodes leave")),
        Fate::LeavesPool => format!("{} the pool.", count("node leaves", "nodes leave")),
        Fate::Changed => {
            format!("The cluster forgets or changes what it has stored about {}.", count("node", "nodes"))
        }
    }
}

fn names(nodes: &[NodeId], state: &State) -> String {
    let named = nodes.iter().take(NAMED_MEMBERS).map(|node| name_or_key(node, state)).collect::<Vec<_>>().join(", ");
    match nodes.len().saturating_sub(NAMED_MEMBERS) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

fn name_or_key(node: &NodeId, state: &State) -> String {
    match state.members.get(node).map(|member| member.profile.name.as_str()) {
        Some("") | None => node.to_string(),
        Some(name) => name.into(),
    }
}
