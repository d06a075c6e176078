//! The standings that the ban policy requests, and the rulings of the guardrails on them.
//!
//! When a guardrail postpones a ban, the policy normally requests it again in the next round, because it remembers the
//! member's misses. A policy that cleared its memory of the member with the first request cannot do so. The host then
//! stores the ban until it may take effect ([`Hot::pending_ban`](crate::model::members::Hot::pending_ban)).

use super::judgement_applies;
use crate::model::members::{Member, PendingBan};
use crate::model::rounds::Presence;
use crate::rules::rounds::answers::CheckedAnswer;
use crate::rules::rounds::settle::Settlement;
use crate::rules::rounds::standings::Slot;
use crate::rules::standing::guardrails::{self, ExclusionRequest, Ruling};
use crate::{BanColumns, Feature, FeatureLevel, Standing};

/// The standing that the policy requests for one member.
#[derive(Clone, Copy)]
pub(super) struct StandingRequest {
    pub standing: Option<Standing>,
    /// The length of a suspension or a ban.
    pub rounds: u32,
    pub reason: u16,
    /// Whether this is a stored ban, which the policy requested in an earlier round.
    pub is_pending: bool,
    /// Whether this suspension of a listed member replaces a ban, as it does below feature level 8.
    pub replaces_ban: bool,
}

impl StandingRequest {
    fn is_ban(self) -> bool {
        self.standing == Some(Standing::Banned)
    }

    /// A ban that a guardrail has postponed replaces any milder request.
    fn with_pending_ban(self, member: &Member) -> Self {
        match member.hot.pending_ban {
            Some(PendingBan { rounds, reason }) if !self.is_ban() => {
                Self { standing: Some(Standing::Banned), rounds, reason, is_pending: true, ..self }
            }
            Some(_) | None => self,
        }
    }

    /// The request as it applies to a listed member.
    fn for_listed_member(self, member: &Member, level: FeatureLevel) -> Self {
        let suspension = Self { standing: Some(Standing::Suspended), rounds: 0, ..self };

        // At earlier feature levels, its ban is an ordinary suspension without a length.
        if self.is_ban() && !level.has(Feature::ListedBanLength) {
            return Self { replaces_ban: true, ..suspension };
        }

        // Only a passed check shows that its service has recovered, so no policy ends its suspension without one.
        let is_still_down = member.hot.standing == Standing::Suspended && member.hot.presence != Presence::Up;
        let would_end_suspension = !self.standing.is_some_and(Standing::is_excluded);
        if is_still_down && would_end_suspension {
            return suspension;
        }
        self
    }
}

impl<'a> Settlement<'a> {
    /// The requested standing of each member: from the policy, or from the member's pending ban.
    pub(super) fn requested_standings(&self, columns: &BanColumns) -> Vec<StandingRequest> {
        let mut requests = Vec::with_capacity(self.rows.len());
        for (at, (_, member)) in self.rows.iter().enumerate() {
            // `check_ban` has checked the lengths of the columns.
            let Some(&code) = columns.standing.get(at) else { break };
            let Some(&rounds) = columns.until.get(at) else { break };
            let Some(&reason) = columns.reasons.get(at) else { break };

            let standing = Standing::from_policy(code);
            let from_policy = StandingRequest { standing, rounds, reason, is_pending: false, replaces_ban: false };
            let mut request = from_policy.with_pending_ban(member);
            if member.is_listed() {
                request = request.for_listed_member(member, self.level);
            }
            requests.push(request);
        }
        requests
    }

    /// Applies the guardrails to every member that the policy wants to exclude. Returns one ruling per row.
    pub(super) fn limit_exclusions(&mut self, requests: &[StandingRequest]) -> Vec<Ruling> {
        let is_holding = self.continues_hold(requests);
        let mut counted = self.excluded_count;

        // Only a change to suspended or banned uses up a limit.
        let mut exclusions = Vec::new();
        for (at, (request, (_, member))) in requests.iter().zip(&self.rows).enumerate() {
            let Some(to) = self.requested_move(*request, member) else { continue };
            if to.is_excluded() {
                exclusions.push(ExclusionRequest {
                    last_up: member.hot.last_up,
                    index: at,
                    ban: to == Standing::Banned,
                    needs_limit: self.window.needs_limit(member, is_holding),
                });
            } else if self.level.has(Feature::LastingHolds) && self.window.counts(member) {
                // Its suspension ends in this round.
                counted = counted.saturating_sub(1);
            }
        }
        if is_holding {
            counted = usize::MAX;
        }

        // All other requests are allowed.
        let limited = guardrails::limit_exclusions(exclusions, self.rows.len(), counted, self.settings);
        let mut rulings = vec![Ruling::Allowed; self.rows.len()];
        for (exclusion, ruling) in limited {
            self.record.deferred += u32::from(ruling == Ruling::Deferred);
            self.record.held += u32::from(ruling == Ruling::Held);
            if let Some(row) = rulings.get_mut(exclusion.index) {
                *row = ruling;
            }
        }
        rulings
    }

    /// The standing that a request would give a member; `None` if the member keeps its own.
    fn requested_move(&self, request: StandingRequest, member: &Member) -> Option<Standing> {
        let hot = &member.hot;
        let to = hot.standing.after(request.standing?, hot.probation_left == 0);
        if to != hot.standing && judgement_applies(member, self.settled) { Some(to) } else { None }
    }

    /// Whether any member that was held before this round is still held after it.
    fn continues_hold(&self, requests: &[StandingRequest]) -> bool {
        let is_still_held = |request: StandingRequest, member: &Member| {
            let is_judged = request.standing.is_some() && judgement_applies(member, self.settled);
            let is_to_be_excluded = self.requested_move(request, member).is_some_and(Standing::is_excluded);
            !is_judged || is_to_be_excluded || member.stays_held()
        };

        let mut held = requests.iter().zip(&self.rows).filter(|(_, (_, member))| member.hot.is_held);
        self.held_outside_queue > 0 || held.any(|(request, (_, member))| is_still_held(*request, member))
    }

    /// Stores a ban that a guardrail postpones, if the policy cannot request it again. Deletes a stored ban that takes
    /// effect.
    pub(super) fn update_pending_ban(
        &mut self,
        at: usize,
        request: StandingRequest,
        answer: &CheckedAnswer<'a, BanColumns>,
        ruling: Ruling,
    ) {
        let mut pending_ban = None;
        let is_postponed = request.is_ban() && ruling != Ruling::Allowed;
        if is_postponed && self.level.has(Feature::PendingBans) {
            let has_policy_forgotten = request.is_pending || self.clears_memory(at, answer);
            if has_policy_forgotten {
                pending_ban = Some(PendingBan { rounds: request.rounds, reason: request.reason });
            }
        }

        if let Some((_, member)) = self.rows.get_mut(at) {
            member.hot.pending_ban = pending_ban;
        }
    }

    /// Whether the policy's answer clears its memory of a member.
    fn clears_memory(&self, at: usize, answer: &CheckedAnswer<'a, BanColumns>) -> bool {
        let Some((_, member)) = self.rows.get(at) else { return false };

        // A policy without memory remembers only strikes.
        let bytes = answer.description.memory_bytes as usize;
        if bytes == 0 {
            return member.hot.strikes > 0 && answer.columns.strikes.get(at) == Some(&0);
        }

        // The change is the XOR of before and after, so it equals `before` when the result is all zeros.
        let mut before = Vec::with_capacity(bytes);
        self.policies.slot(Slot::Ban).memory.read_rows(
            [member.profile.summary().number].into_iter(),
            bytes,
            &mut before,
        );
        let had_memory = before.iter().any(|byte| *byte != 0);
        let is_zero_afterwards = answer.memory_change.get(at * bytes..(at + 1) * bytes) == Some(&before);
        had_memory && is_zero_afterwards
    }
}
