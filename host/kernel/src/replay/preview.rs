//! Computes how a change of settings would affect members, before the change applies.
//!
//! A mistyped setting can stop pay, exclude members or delay rounds. [`State::preview_settings`] only reads the state, so it can
//! be called as often as needed before a change.
//!
//! What happens to members comes from a [`comparison`] on a copy of the state, which knows no single setting. This file adds estimates
//! for what no state shows: the time that nodes and policies need, and the hellos that will be refused.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::format::pluralize;
use crate::model::checks::CheckMode;
use crate::model::members::{Member, QueueState};
use crate::model::policies::{FaultKind, Slot};
use crate::observe::rounds::walk::SHORTENED_TIMEOUT_US;
use crate::rules::policies::limits::{highest_limit, points_limit};
use crate::{NodeId, ProtocolVersion, Rejection, RoundId, SettingChange, Settings, State};

mod comparison;
mod round_length;

/// The effect of a changed setting on members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingEffect {
    pub setting: &'static str,
    /// Number of affected members.
    pub members: u64,
    /// What happens to them, one or two sentences.
    pub text: String,
    /// The members whose state the change alters, in ascending order of key; empty for an estimate.
    pub nodes: Vec<NodeId>,
}

/// The settings before and after a change, and the effects found so far.
struct Preview<'a> {
    state: &'a State,
    now: Settings,
    next: Settings,
    effects: Vec<SettingEffect>,
}

/// The members in the queue that are up, counted by their last check.
#[derive(Default)]
struct LastChecks {
    passed: u64,
    failed: u64,
    /// Members without a service.
    undeclared: u64,
    /// Members with a service, but without a result.
    unchecked: u64,
}

impl LastChecks {
    fn of(state: &State) -> Self {
        let mut counts = Self::default();
        for member in state.members.values() {
            if !member.hot.queue_state.is_queued() || !member.hot.trusted_up {
                continue;
            }
            let Some(service) = &member.profile.service else {
                counts.undeclared += 1;
                continue;
            };
            match service.last_result() {
                Some(true) => counts.passed += 1,
                Some(false) => counts.failed += 1,
                None => counts.unchecked += 1,
            }
        }
        counts
    }
}

impl State {
    /// The effects of these changes on members. If the new range of versions excludes this release, that is reported
    /// even if no member is affected.
    pub fn preview_settings(&self, changes: &[SettingChange]) -> Result<Vec<SettingEffect>, Rejection> {
        let now = self.latest_settings();
        let next = self.settings_with(changes)?;
        let mut preview = Preview { state: self, now, next, effects: Vec::new() };

        preview.check_round_length();
        preview.check_timeout();
        preview.check_enforcement();
        preview.check_versions();
        preview.check_ports();
        preview.check_queue_limit();
        preview.check_network_limit();
        preview.check_points();
        preview.check_policies();
        preview.check_readings();

        preview.effects.extend(comparison::effects(self, &preview.now, &preview.next));
        Ok(preview.effects)
    }

    /// Approximate time until a change that is scheduled for `round` applies, ms. `now_ms` is the time of the cluster.
    pub fn applies_in_ms(&self, round: RoundId, now_ms: u64) -> u64 {
        let last = RoundId(round.0.saturating_sub(1));
        let wait_ms = if last <= self.rounds.settled { 0 } else { self.round_end_ms(last).saturating_sub(now_ms) };
        // A scheduled shorter interval ends the current round early.
        let next = self.settings.next.as_ref().map(|(_, next)| next.interval_ms);
        let shorter = next.filter(|next| *next < self.settings.active.interval_ms);
        shorter.map_or(wait_ms, |next| wait_ms.min(next + SHORTENED_TIMEOUT_US / 1_000))
    }

    fn count_members(&self, matches: impl Fn(&Member) -> bool) -> u64 {
        self.members.values().filter(|member| matches(member)).count() as u64
    }
}

impl Preview<'_> {
    fn add(&mut self, setting: &'static str, members: u64, text: String) {
        self.effects.push(SettingEffect { setting, members, text, nodes: Vec::new() });
    }

    fn queued(&self) -> u64 {
        self.state.members.queue.len() as u64
    }

    fn is_lower(&self, setting: &str) -> bool {
        self.next.number(setting) < self.now.number(setting)
    }

    fn check_readings(&mut self) {
        for slot in Slot::OF_ROUNDS {
            let row = &self.state.slot(slot).row;
            let deciding = [row.active, row.scheduled.and_then(|next| next.policy)].into_iter().flatten();
            let read = deciding
                .filter_map(|policy| self.state.policies.get(&policy))
                .flat_map(|row| row.description.readings());
            let lost: BTreeSet<String> = read
                .filter(|name| self.now.reading_names.contains(name) && !self.next.reading_names.contains(name))
                .collect();

            if !lost.is_empty() {
                let names = Vec::from_iter(lost).join(" and ");
                let text = format!("the {slot} policy reads {names}, which every node would lack from then on");
                self.add(Settings::READING_NAMES, self.queued(), text);
            }
        }
    }

    fn check_timeout(&mut self) {
        let now = self.now.timeout_ms();
        let next = self.next.timeout_ms();
        let slow = self
            .state
            .count_members(|member| member.hot.queue_state.is_queued() && u64::from(member.hot.rtt_us) > next * 1_000);
        if next >= now || slow == 0 {
            return;
        }

        let text = format!(
            "{slow} of {} nodes took longer than {next} ms for their last answer. They would miss their pings and be banned.",
            self.queued()
        );
        let changes_timeout = self.now.ping_timeout_ms != self.next.ping_timeout_ms;
        self.add(if changes_timeout { "round.ping_timeout_ms" } else { "round.interval_ms" }, slow, text);
    }

    /// Counts the members that are up and would not be under `enforce`, by their last checks.
    fn check_enforcement(&mut self) {
        let queued = self.queued();
        let now = self.now.check_mode();
        let next = self.next.check_mode();
        if next == now || next == CheckMode::Off {
            return;
        }

        let slot = &self.state.slot(Slot::Check).row;
        if slot.target().is_none() {
            let loss = if next == CheckMode::Enforce { "up or paid" } else { "checked" };
            let text =
                format!("The slot `check` is empty, so no node would be {loss}. Stage and activate a check first.");
            return self.add("checks.mode", queued, text);
        }
        if next != CheckMode::Enforce {
            return;
        }

        let LastChecks { passed, failed, undeclared, unchecked } = LastChecks::of(self.state);
        let parts = [
            (failed, "failed its last check", "failed their last check"),
            (undeclared, "declares no service", "declare no service"),
            (unchecked, "has no result yet", "have no result yet"),
        ];
        let parts: Vec<_> =
            parts.into_iter().filter(|(n, ..)| *n > 0).map(|(n, one, more)| pluralize(&n, one, more)).collect();

        let hit = failed + undeclared + unchecked;
        let has_passed = passed > 0;
        if hit == 0 && has_passed {
            return;
        }

        let (verb, advice) = match (unchecked, self.state.check_mode()) {
            (0, _) => ("would", ""),
            (_, CheckMode::Off) => ("may", " Set `observe` first to see the results."),
            (_, CheckMode::Observe | CheckMode::Enforce) => ("may", ""),
        };
        let loss = match hit {
            0 => String::new(),
            _ => format!("{hit} of {queued} nodes {verb} no longer be up: {}.", parts.join(", ")),
        };
        let pay = if has_passed { "" } else { " Nobody is paid until a node passes." };
        self.add("checks.mode", hit, format!("{loss}{pay}{advice}").trim_start().into());
    }

    fn check_versions(&mut self) {
        let now = &self.now.accept_versions;
        let next = &self.next.accept_versions;
        let mut versions = self.excluded_versions();
        let excluded = versions.len() as u64;
        let ours = ProtocolVersion::OURS;
        if now == next || excluded == 0 && next.accepts(ours) {
            return;
        }

        versions.sort_unstable();
        versions.dedup();
        let names: Vec<String> = versions.iter().map(ToString::to_string).collect();

        let mut text = match names.as_slice() {
            [] => String::new(),
            _ => {
                let round = self.state.first_round_with(next);
                let queued = self.queued().max(excluded);
                let versions = names.join(", ");
                let (speak, are) = if excluded == 1 { ("speaks", "is") } else { ("speak", "are") };
                format!("{excluded} of {queued} nodes {speak} {versions} and {are} excluded from round {round} on. ")
            }
        };
        if !next.accepts(ours) {
            text += &format!("Nodes of this release speak {ours}, which is not in the range.");
        }
        self.add(Settings::ACCEPT_VERSIONS, excluded, text.trim_end().into());
    }

    /// The version of each member that only the new range of versions excludes.
    fn excluded_versions(&self) -> Vec<ProtocolVersion> {
        let mut versions = Vec::new();
        for member in self.state.members.values() {
            if member.hot.queue_state.is_out() || member.is_listed() {
                continue;
            }
            let version = member.profile.version;
            if self.now.accept_versions.accepts(version) && !self.next.accept_versions.accepts(version) {
                versions.push(version);
            }
        }
        versions
    }

    fn check_ports(&mut self) {
        let queued = self.queued();
        if queued > 0 && self.next.requires_declared_port() && !self.now.requires_declared_port() {
            let text = "Nodes must connect from the port that they declare. One behind a router that rewrites ports is refused when it connects again.";
            self.add("round.require_declared_port", queued, text.into());
        }
    }

    fn check_queue_limit(&mut self) {
        if !self.is_lower("guardrails.members") {
            return;
        }

        let state = self.state;
        let limit = self.next.members;
        // The limit first applies to the queue after the next settlement.
        let rule = state.queue_rule(state.rounds.settled.next());
        let queued = state.count_members(|member| rule.next_state(&member.hot) == QueueState::Queued);
        if queued > limit {
            let text = format!(
                "The queue has {} and this limit is {limit}. Nobody can join, and a node that leaves or is banned cannot return.",
                pluralize(&queued, "node", "nodes")
            );
            self.add("guardrails.members", queued - limit, text);
        }
    }

    fn check_network_limit(&mut self) {
        if !self.is_lower("guardrails.group_members") {
            return;
        }

        let mut sizes = BTreeMap::new();
        for member in self.state.members.values().filter(|member| self.state.holds_place(member)) {
            if let Some(network) = self.state.limited_network(&member.profile.ip, self.next.is_closed()) {
                *sizes.entry(network).or_insert(0_u64) += 1;
            }
        }

        let limit = self.next.group_members;
        sizes.retain(|_, members| *members > limit);
        if !sizes.is_empty() {
            let members = sizes.values().sum();
            let text = format!(
                "{} more than {}, {members} in all. Nobody else can join or move there, and a node that leaves may be unable to return.",
                pluralize(&sizes.len(), "network has", "networks have"),
                pluralize(&limit, "node", "nodes")
            );
            self.add("guardrails.group_members", members, text);
        }
    }

    fn check_points(&mut self) {
        let queued = self.queued();
        if !self.is_lower("guardrails.points_member") || queued == 0 || self.state.active(Slot::Reward).is_none() {
            return;
        }

        let (points, members) = self.state.policies.usage.map_or((1, 1), |needed| (needed.points, needed.members));
        let limit = points_limit(self.state.members_for_points(members as usize), &self.next);
        if i128::from(points) <= limit {
            return;
        }

        let reason = if self.state.policies.usage.is_some() {
            format!(
                "The reward policy last asked for {} for {}, and this limit allows {limit}",
                pluralize(&points, "point", "points"),
                pluralize(&members, "node", "nodes"),
            )
        } else {
            "This limit allows no points".into()
        };
        self.add("guardrails.points_member", queued, format!("{reason}. Nobody would be paid while it applies."));
    }

    /// Checks the limits of policies. The policies' use of fuel is known. For the other limits, every reduction below
    /// the default causes a warning.
    fn check_policies(&mut self) {
        let queued = self.queued();
        let active = Slot::OF_ROUNDS.iter().any(|slot| self.state.active(*slot).is_some());
        if queued == 0 || !active {
            return;
        }

        let now = self.now.policy_limits().scaled(queued, 0, 0).fuel;
        let next = self.next.policy_limits().scaled(queued, 0, 0).fuel;
        let needed = self.state.policies.usage.unwrap_or_default();
        for (slot, fuel, loss) in [(Slot::Reward, needed.reward_fuel, "paid"), (Slot::Ban, needed.ban_fuel, "judged")] {
            if next < now && fuel > next {
                let setting = if self.is_lower("policy_limits.fuel_base") {
                    "policy_limits.fuel_base"
                } else {
                    "policy_limits.fuel_member"
                };
                let text = format!(
                    "The {slot} policy last used {fuel} units of fuel, and this limit allows {next}. Nobody would be {loss} while it applies."
                );
                self.add(setting, queued, text);
            }
        }

        for (_, name) in Settings::limit_keys().filter(|(kind, _)| !matches!(kind, FaultKind::Points | FaultKind::Fuel))
        {
            if self.is_lower(name) && self.next.number(name) < Some(highest_limit(name, None)) {
                let text = "A policy that exceeds this limit decides nothing: its nodes are neither paid nor judged. The default is known to suffice for the built-in policies.";
                self.add(name, queued, text.into());
            }
        }
    }
}

#[cfg(test)]
mod tests;
