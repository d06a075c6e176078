//! Applies the ban policy's decisions, within the guardrails. See `protocol.md#guardrails`.
//!
//! Invariants: a suspect round can only improve standings. A member that left, or whose standing an operator changed since
//! the last settlement, is not judged. Only the host begins and ends probation.
//!
//! When a guardrail postpones a ban, the policy normally requests it again in the next round, because it remembers the
//! member's misses. A policy that cleared its memory of the member with the first request cannot do so. The host then
//! stores the ban until it may take effect ([`Hot::pending_ban`](crate::members::Hot::pending_ban)).

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::base::limits::BLOCK_MEMBERS;
use crate::members::{Member, PendingBan, QueueState};
use crate::policies::decide::{Description, Slot};
use crate::policies::{Memory, STRIKES_BYTES};
use crate::round::Presence;
use crate::settlement::guardrails;
use crate::settlement::guardrails::{ExclusionRequest, Ruling};
use crate::settlement::settle::{CheckedAnswer, Settlement, apply_memory_change};
use crate::{
    BanColumns, ClusterEvent, Effects, Feature, LogIndex, Move, MoveCause, PolicyEventKind, RoundId, RowWrite, Standing,
};

mod suspect;

/// The reason of a member that is suspended because the round's limit of bans was reached.
pub const BAN_DEFERRED: &str = "ban_deferred";

const INSTEAD_OF_BAN: &str = "the policy asks for a ban, which suspends a listed node";
const PROBATION_OVER: &str = "the probation is over";

impl<'a> Settlement<'a> {
    /// Applies the ban policy's decisions, within the guardrails.
    pub(crate) fn apply_judgement(&mut self, fx: &mut Effects) {
        if self.settle.report.guard_result.is_suspect() {
            return self.apply_recoveries(fx);
        }

        self.count_probation();
        self.drop_answered_strikes(fx);
        if self.ban.row.active.is_none() {
            return self.end_probations(fx);
        }

        let answer = match self.check_answer(self.ban.row.active, &self.settle.ban.answer, guardrails::check_ban) {
            Ok(Some(answer)) => answer,
            Ok(None) => return,
            Err(fault) => return self.set_fault(Slot::Ban, fault),
        };

        let requests = self.requested_standings(answer.columns);
        let rulings = self.limit_exclusions(&requests);
        for (at, (ruling, request)) in rulings.into_iter().zip(&requests).enumerate() {
            if let Some(decision) = self.decide_standing(at, *request, &answer, ruling) {
                self.update_pending_ban(at, *request, &answer, ruling);
                self.apply_decision(at, &decision, fx);
                if let Some((_, member)) = self.rows.get(at) {
                    self.record.note_ruling(member, request.standing, request.pending, ruling);
                }
            } else if let Some((_, member)) = self.rows.get(at) {
                self.record.note_unjudged(member);
            }
        }

        let Self { rows, ban, meta, .. } = self;
        let applies_to = |member: &Member| is_judged(member, meta.settled);
        apply_memory_change(Slot::Ban, &mut ban.memory, &answer.memory_change, rows, applies_to, fx);
        self.note_held(fx);
    }

    /// The requested standing of each member: from the policy, or from the member's pending ban.
    fn requested_standings(&self, columns: &BanColumns) -> Vec<StandingRequest> {
        let mut requests = Vec::with_capacity(self.rows.len());
        for (at, (_, member)) in self.rows.iter().enumerate() {
            // `check_ban` has checked the lengths of the columns.
            let Some(&code) = columns.standing.get(at) else { break };
            let Some(&rounds) = columns.until.get(at) else { break };
            let Some(&reason) = columns.reasons.get(at) else { break };

            let standing = Standing::from_policy(code);
            let mut request = StandingRequest { standing, rounds, reason, pending: false, is_for_ban: false };
            if let Some(PendingBan { rounds, reason }) = member.hot.pending_ban
                && standing != Some(Standing::Banned)
            {
                request =
                    StandingRequest { standing: Some(Standing::Banned), rounds, reason, pending: true, ..request };
            }

            let is_ban = request.standing == Some(Standing::Banned);
            let drops_length = is_ban && !self.meta.level.has(Feature::ListedBanLength);
            if member.is_listed() && (drops_length || stays_suspended(member, request.standing)) {
                request =
                    StandingRequest { standing: Some(Standing::Suspended), rounds: 0, is_for_ban: is_ban, ..request };
            }
            requests.push(request);
        }
        requests
    }

    /// Stores a ban that a guardrail postpones, if the policy has cleared its memory of the member. Deletes a stored
    /// ban that takes effect.
    fn update_pending_ban(
        &mut self,
        at: usize,
        request: StandingRequest,
        answer: &CheckedAnswer<'a, BanColumns>,
        ruling: Ruling,
    ) {
        let is_postponed = ruling != Ruling::Allowed && request.standing == Some(Standing::Banned);
        let must_store = is_postponed
            && self.meta.level.has(Feature::PendingBans)
            && (request.pending || self.clears_memory(at, answer));
        let Some((_, member)) = self.rows.get_mut(at) else { return };
        member.hot.pending_ban =
            if must_store { Some(PendingBan { rounds: request.rounds, reason: request.reason }) } else { None };
    }

    /// Whether the policy's answer clears its memory of a member. A policy without memory remembers only strikes, so
    /// they are checked instead.
    fn clears_memory(&self, at: usize, answer: &CheckedAnswer<'a, BanColumns>) -> bool {
        let Some((_, member)) = self.rows.get(at) else { return false };
        let bytes = self.ban.memory.row_bytes;
        if bytes == 0 {
            return member.hot.strikes > 0 && answer.columns.strikes.get(at) == Some(&0);
        }

        let mut before = Vec::with_capacity(bytes);
        self.ban.memory.read(member.profile.summary().number, &mut before);
        // The change is the XOR of before and after, so it equals `before` when the result is all zeros.
        before.iter().any(|byte| *byte != 0) && answer.memory_change.get(at * bytes..(at + 1) * bytes) == Some(&before)
    }

    /// Clears the saved strikes of members that answered a ping, if the saved memory has nothing but strikes.
    /// Their policy may count consecutive misses, and an answer ends the series.
    fn drop_answered_strikes(&mut self, fx: &mut Effects) {
        let previous = self.ban.row.previous.and_then(|digest| self.policies.get(&digest));
        let only_strikes = match &self.ban.row.saved {
            Some(saved) => saved.schema.bytes == 0,
            // Below feature level 12, the saved memory is that of the previous policy.
            None => previous.is_some_and(|row| row.description.memory_bytes == 0),
        };
        if !only_strikes || self.ban.saved_memory.row_bytes != STRIKES_BYTES {
            return;
        }

        let mut changed_blocks = BTreeSet::new();
        for (_, member) in self.rows.iter().filter(|(_, member)| member.hot.presence == Presence::Up) {
            if self.ban.saved_memory.clear(member.profile.summary().number) {
                changed_blocks.insert(member.profile.summary().number.0 / BLOCK_MEMBERS);
            }
        }

        for block in changed_blocks {
            let bytes = self.ban.saved_memory.block_to_store(block);
            fx.writes.push(RowWrite::Memory { slot: Slot::Ban, saved: true, block, bytes });
        }
        if self.ban.saved_memory.blocks.is_empty() {
            self.ban.saved_memory = Memory::default();
        }
    }

    /// Counts down the rounds of probation. Every trusted round counts, even if the member is not judged.
    fn count_probation(&mut self) {
        for (_, member) in &mut self.rows {
            member.hot.probation_left = member.hot.probation_left.saturating_sub(1);
        }
    }

    /// Ends probations that are over, if the slot has no policy. Otherwise they end with a policy's decision.
    fn end_probations(&mut self, fx: &mut Effects) {
        let settled = self.meta.settled;
        for at in 0..self.rows.len() {
            let Some((_, member)) = self.rows.get(at) else { continue };
            let is_over = member.hot.standing == Standing::Probation && member.hot.probation_left == 0;
            if !is_over || !is_judged(member, settled) {
                continue;
            }

            let strikes = member.hot.strikes;
            let decision = StandingDecision {
                to: Standing::Good,
                strikes,
                until: RoundId(0),
                reason: PROBATION_OVER,
                by: MoveCause::Host,
                updates_reason: false,
                held: false,
            };
            self.apply_decision(at, &decision, fx);
        }
    }

    /// Applies the guardrails to every member that the policy wants to exclude. Returns one ruling per row.
    fn limit_exclusions(&mut self, requests: &[StandingRequest]) -> Vec<Ruling> {
        let settings = &self.meta.settings;
        let mut exclusions = Vec::new();
        for (at, request) in requests.iter().enumerate() {
            let Some((_, member)) = self.rows.get(at) else { break };
            let Some(requested) = request.standing else { continue };
            let hot = &member.hot;
            let to = hot.standing.after(requested, hot.probation_left == 0);
            if !to.is_excluded() || to == hot.standing || !is_judged(member, self.meta.settled) {
                continue;
            }

            let is_recent = self.settle.round.since(hot.excluded_at) < settings.moves_rounds;
            exclusions.push(ExclusionRequest {
                last_up: hot.last_up,
                index: at,
                ban: to == Standing::Banned,
                counted: is_recent && hot.excluded_at > self.ban.row.moves_accepted,
            });
        }

        let mut rulings = alloc::vec![Ruling::Allowed; self.rows.len()];
        for (exclusion, ruling) in
            guardrails::limit_exclusions(exclusions, self.rows.len(), self.excluded_count, settings)
        {
            self.record.deferred += u32::from(ruling == Ruling::Deferred);
            self.record.held += u32::from(ruling == Ruling::Held);
            if let Some(row) = rulings.get_mut(exclusion.index) {
                *row = ruling;
            }
        }
        rulings
    }

    /// The new standing of a row's member, from the policy's request and the ruling; `None` if the member is not
    /// judged.
    fn decide_standing(
        &mut self,
        at: usize,
        request: StandingRequest,
        answer: &CheckedAnswer<'a, BanColumns>,
        ruling: Ruling,
    ) -> Option<StandingDecision<'a>> {
        let (_, member) = self.rows.get(at)?;
        if !is_judged(member, self.meta.settled) {
            return None;
        }

        let hot = &member.hot;
        let strikes = *answer.columns.strikes.get(at)?;
        let from = hot.standing;
        let to = from.after(request.standing?, hot.probation_left == 0);
        let reason = answer.description.reason_text(request.reason);
        let requested_rounds = u64::from(request.rounds);

        let round = self.settle.round;
        let by = MoveCause::Policy(answer.policy);
        let decision = |to, until, reason, by| StandingDecision {
            to,
            strikes,
            until,
            reason,
            by,
            updates_reason: true,
            held: false,
        };

        Some(match (ruling, to) {
            (Ruling::Held, _) => {
                StandingDecision { updates_reason: false, held: true, ..decision(from, hot.until, "", by) }
            }
            (Ruling::Deferred, _) => decision(Standing::Suspended, RoundId(0), BAN_DEFERRED, by),
            (Ruling::Allowed, Standing::Banned) => {
                let rounds = self.meta.settings.ban_rounds(requested_rounds);
                self.record.clamped += u32::from(rounds != requested_rounds);
                decision(to, round.plus(rounds), reason, by)
            }
            // The policy's reason may speak of a ban, or of a first miss.
            (Ruling::Allowed, Standing::Suspended) if member.is_listed() && from == to && requested_rounds == 0 => {
                StandingDecision { updates_reason: false, ..decision(to, RoundId(0), "", by) }
            }
            (Ruling::Allowed, Standing::Suspended) if request.is_for_ban => {
                decision(to, RoundId(0), INSTEAD_OF_BAN, by)
            }
            (Ruling::Allowed, Standing::Suspended) if requested_rounds > 0 => {
                let longest = self.meta.settings.longest_ban_rounds();
                decision(to, round.plus(requested_rounds.min(longest)), reason, by)
            }
            (Ruling::Allowed, Standing::Good) if from == Standing::Probation => {
                decision(to, RoundId(0), PROBATION_OVER, MoveCause::Host)
            }
            (Ruling::Allowed, Standing::Probation) => {
                StandingDecision { updates_reason: false, ..decision(to, RoundId(0), "", by) }
            }
            (Ruling::Allowed, Standing::Good | Standing::Warned | Standing::Suspended) => {
                decision(to, RoundId(0), reason, by)
            }
        })
    }

    /// Applies a decision to a member and records its move.
    fn apply_decision(&mut self, at: usize, decision: &StandingDecision<'_>, fx: &mut Effects) {
        let Some((node, member)) = self.rows.get_mut(at) else { return };
        let serves_ban = decision.to == Standing::Banned && member.is_listed();
        let to = if serves_ban { Standing::Suspended } else { decision.to };
        let hot = &mut member.hot;
        let profile = &mut member.profile;
        let from = hot.standing;
        let moves = from != decision.to;

        // Keep the reason until standing or strikes change. A later reason of the policy, such as "was not observed",
        // does not explain why the member is suspended.
        let has_changed = moves
            || hot.strikes != decision.strikes
            || decision.reason == BAN_DEFERRED
            || (decision.to == Standing::Good && decision.reason.is_empty());

        hot.standing = to;
        hot.serves_ban = serves_ban;
        hot.strikes = decision.strikes;
        hot.until = decision.until;
        if decision.to != Standing::Probation {
            hot.probation_left = 0;
        }
        if moves && decision.to.is_excluded() {
            hot.excluded_at = self.settle.round;
        }

        if decision.held {
            // The strikes come from the first policy whose request was held. `bans lift` must find the member by that
            // policy, so another policy does not replace it within `moves_rounds` rounds.
            let round = self.settle.round;
            let is_other = hot.held_by != self.ban.row.active && hot.held_by.is_some();
            let is_recent = hot.held_at > RoundId(0) && round.since(hot.held_at) < self.meta.settings.moves_rounds;
            if !is_other || !is_recent {
                hot.held_by = self.ban.row.active;
                hot.held_at = round;
            }
        }

        // `decided_by` of an excluded member is the policy that last confirmed the exclusion, because `bans lift` finds
        // the member by it. For other members, a change of policy alone does not update the profile.
        let decided_by = match decision.by {
            MoveCause::Policy(policy) => Some(policy),
            MoveCause::Host | MoveCause::Operator(_) => None,
        };
        let has_new_reason = decision.updates_reason && has_changed && !profile.has_reason(decision.reason);
        let has_new_author = decision.updates_reason && decision.to.is_excluded() && profile.decided_by != decided_by;

        if moves || has_new_reason || has_new_author {
            if moves || has_new_reason {
                profile.reason = decision.reason.to_string();
            }
            profile.decided_by = decided_by;
            if from != to && (from.is_excluded() || to.is_excluded()) {
                member.note_restriction_change(self.meta.level, self.record.now_ms);
            }
            fx.store_profile(**node, member);
        }

        if moves {
            self.record.moves += 1;
            fx.add_move(Move {
                index: LogIndex(0),
                node: **node,
                round: self.settle.round,
                now_ms: self.record.now_ms,
                from,
                to: member.recorded_standing(self.meta.level),
                strikes: decision.strikes,
                until: if decision.until > RoundId(0) { Some(decision.until) } else { None },
                reason: decision.reason.to_string(),
                by: decision.by,
            });
        }
    }

    /// Stores whether moves are held, and sends an event when the first one is.
    fn note_held(&mut self, fx: &mut Effects) {
        let held = self.record.held > 0;
        if self.ban.row.has_held_moves == held {
            return;
        }

        self.ban.row.has_held_moves = held;
        fx.writes.push(RowWrite::Slot(Slot::Ban, Box::new(self.ban.row.clone())));
        if held {
            fx.events.push(ClusterEvent::Policy {
                slot: Slot::Ban,
                policy: self.ban.row.active,
                kind: PolicyEventKind::Held,
                round: self.settle.round,
                detail: format!(
                    "{} members keep their standing until an operator accepts or rolls back",
                    self.record.held
                ),
            });
        }
    }
}

/// The standing that the policy requests for one member.
#[derive(Clone, Copy)]
struct StandingRequest {
    standing: Option<Standing>,
    rounds: u32,
    reason: u16,
    /// Whether this is a stored ban, which the policy requested in an earlier round.
    pending: bool,
    /// Whether this suspension of a listed member replaces a ban, as it does below feature level 8.
    is_for_ban: bool,
}

/// Whether a listed member stays suspended, although the policy would end that. Only a pass shows its recovery.
fn stays_suspended(member: &Member, requested: Option<Standing>) -> bool {
    let is_still_down = member.hot.standing == Standing::Suspended && member.hot.presence != Presence::Up;
    is_still_down && !requested.is_some_and(Standing::is_excluded)
}

/// The decision about one member, after the guardrails.
struct StandingDecision<'a> {
    to: Standing,
    strikes: u16,
    until: RoundId,
    reason: &'a str,
    by: MoveCause,
    /// Whether the stored reason and the deciding policy are updated even if the standing stays the same.
    updates_reason: bool,
    /// Whether the policy wanted to exclude the member, and the move is held.
    held: bool,
}

/// Whether a round's judgement applies to a member of its queue. It does not during a ban, nor if, since the last
/// settlement, the member said goodbye or became outdated, or an operator changed its standing.
fn is_judged(member: &Member, settled: RoundId) -> bool {
    let is_excused = || member.hot.presence == Presence::Down && member.is_excused_by_goodbye(settled);
    member.hot.queue_state == QueueState::Queued && !member.hot.is_overridden && !member.hot.serves_ban && !is_excused()
}

impl Description {
    /// The text of a reason code; empty for code 0 and unknown codes.
    pub fn reason_text(&self, code: u16) -> &str {
        let Some(at) = usize::from(code).checked_sub(1) else { return "" };
        self.reasons.get(at).map(String::as_str).unwrap_or_default()
    }
}
