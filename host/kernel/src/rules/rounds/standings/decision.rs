//! Turns a request and its ruling into a member's new standing, and stores that.

use super::judgement_applies;
use super::request::StandingRequest;
use crate::model::members::{Hot, Member};
use crate::rules::rounds::answers::CheckedAnswer;
use crate::rules::rounds::settle::Settlement;
use crate::rules::rounds::standings::Slot;
use crate::rules::standing::ban::length::interval_of_move;
use crate::rules::standing::guardrails::Ruling;
use crate::rules::standing::hold::ExclusionWindow;
use crate::{BanColumns, Digest, Effects, Feature, LogIndex, Move, MoveCause, RoundId, Standing};

/// The reason of a member that is suspended because the round's limit of bans was reached.
pub const BAN_DEFERRED: &str = "ban_deferred";

const INSTEAD_OF_BAN: &str = "the policy asks for a ban, which suspends a listed node";
const PROBATION_OVER: &str = "the probation is over";

/// The `until` of a standing that has no last round.
const NO_END: RoundId = RoundId(0);

/// The decision about one member, after the guardrails.
#[derive(Clone, Copy)]
pub(super) struct StandingDecision<'a> {
    to: Standing,
    strikes: u16,
    until: RoundId,
    reason: &'a str,
    by: MoveCause,
    /// Whether the stored reason and the deciding policy are updated even if the standing stays the same.
    updates_reason: bool,
    /// Whether the policy wanted to exclude the member, and the move is held.
    is_held: bool,
}

impl StandingDecision<'_> {
    /// The host's decision when a probation is over, and there is no ban policy.
    pub(super) const fn end_of_probation(strikes: u16) -> Self {
        Self {
            to: Standing::Good,
            strikes,
            until: NO_END,
            reason: PROBATION_OVER,
            by: MoveCause::Host,
            updates_reason: false,
            is_held: false,
        }
    }
}

impl<'a> Settlement<'a> {
    /// The new standing of a row's member, from the policy's request and the ruling; `None` if the member is not
    /// judged.
    pub(super) fn decide_standing(
        &mut self,
        at: usize,
        request: StandingRequest,
        answer: &CheckedAnswer<'a, BanColumns>,
        ruling: Ruling,
    ) -> Option<StandingDecision<'a>> {
        let (_, member) = self.rows.get(at)?;
        if !judgement_applies(member, self.settled) {
            return None;
        }

        // The strikes are always the policy's. The cases below change only the standing, its end and its reason.
        let hot = &member.hot;
        let from = hot.standing;
        let to = from.after(request.standing?, hot.probation_left == 0);
        let as_requested = StandingDecision {
            to,
            strikes: *answer.columns.strikes.get(at)?,
            until: NO_END,
            reason: answer.description.reason_text(request.reason),
            by: MoveCause::Policy(answer.policy),
            updates_reason: true,
            is_held: false,
        };
        let with_old_reason = StandingDecision { reason: "", updates_reason: false, ..as_requested };

        let round = self.settle.round;
        let requested_rounds = u64::from(request.rounds);
        let keeps_listed_suspension = member.is_listed() && from == Standing::Suspended && requested_rounds == 0;
        Some(match (ruling, to) {
            // Too many members were excluded recently, so the member keeps its standing until an operator decides.
            (Ruling::Held, _) => StandingDecision { to: from, until: hot.until, is_held: true, ..with_old_reason },

            // The round has too many bans. A suspension stops the member's pay until the ban can follow.
            (Ruling::Deferred, _) => StandingDecision { to: Standing::Suspended, reason: BAN_DEFERRED, ..as_requested },

            // The settings limit the length of a ban.
            (Ruling::Allowed, Standing::Banned) => {
                let rounds = self.settings.ban_rounds(requested_rounds);
                self.record.clamped += u32::from(rounds != requested_rounds);
                StandingDecision { until: round.plus(rounds), ..as_requested }
            }

            // The policy's reason may speak of a ban, or of a first miss, while a listed member only stays suspended.
            (Ruling::Allowed, Standing::Suspended) if keeps_listed_suspension => with_old_reason,
            (Ruling::Allowed, Standing::Suspended) if request.replaces_ban => {
                StandingDecision { reason: INSTEAD_OF_BAN, ..as_requested }
            }

            // A suspension must not last longer than a ban could.
            (Ruling::Allowed, Standing::Suspended) if requested_rounds > 0 => {
                let rounds = requested_rounds.min(self.settings.longest_ban_rounds());
                StandingDecision { until: round.plus(rounds), ..as_requested }
            }

            // Only the host begins and ends a probation, so the policy's reason does not explain either standing.
            (Ruling::Allowed, Standing::Good) if from == Standing::Probation => {
                StandingDecision { reason: PROBATION_OVER, by: MoveCause::Host, ..as_requested }
            }
            (Ruling::Allowed, Standing::Probation) => with_old_reason,

            (Ruling::Allowed, Standing::Good | Standing::Warned | Standing::Suspended) => as_requested,
        })
    }

    /// Applies a decision to a member. A change of its standing is a *move*, which history records.
    pub(super) fn apply_decision(&mut self, at: usize, decision: &StandingDecision<'_>, effects: &mut Effects) {
        let Some((node, member)) = self.rows.get_mut(at) else { return };
        let round = self.settle.round;
        let from = member.hot.standing;
        let is_move = from != decision.to;
        let has_new_strikes = member.hot.strikes != decision.strikes;

        if self.level.has(Feature::LastingHolds) {
            note_use_of_limit(member, decision, self.window);
        }
        store_standing(member, decision, round);
        if decision.is_held {
            note_held_request(
                &mut member.hot,
                self.policies.slot(Slot::Ban).row.active,
                round,
                self.settings.moves_rounds,
            );
        }

        let has_new_profile = update_reason(member, decision, is_move, has_new_strikes);
        if has_new_profile {
            let to = member.hot.standing;
            let involves_exclusion = from.is_excluded() || to.is_excluded();
            if from != to && involves_exclusion {
                member.note_restriction_change(self.level, self.record.now_ms);
            }
        }

        if is_move {
            self.record.moves += 1;
            effects.add_move(Move {
                index: LogIndex(0),
                node: **node,
                round,
                now_ms: self.record.now_ms,
                from,
                to: member.recorded_standing(self.level),
                strikes: decision.strikes,
                until: if decision.until == NO_END { None } else { Some(decision.until) },
                reason: decision.reason.to_string(),
                by: decision.by,
                interval_ms: interval_of_move(decision.until, self.level, self.settings),
            });
        }
    }
}

/// Stores whether a member is held, and whether its new exclusion uses the limit. The member has its old standing.
fn note_use_of_limit(member: &mut Member, decision: &StandingDecision<'_>, window: ExclusionWindow) {
    let is_new_exclusion = decision.to.is_excluded() && decision.to != member.hot.standing;
    if is_new_exclusion {
        let uses_limit = window.counts(member) || window.needs_limit(member, false);
        member.hot.continues_exclusion = !uses_limit;
    }
    member.hot.is_held = decision.is_held || member.stays_held();
}

/// Stores the standing and the strikes of a decision.
fn store_standing(member: &mut Member, decision: &StandingDecision<'_>, round: RoundId) {
    // The guardrails limit how many members were excluded recently.
    let is_new_exclusion = decision.to.is_excluded() && decision.to != member.hot.standing;
    if is_new_exclusion {
        member.hot.excluded_at = round;
    }

    // A listed member serves a ban as a suspension, so that its checks go on and people see its repair.
    let serves_ban = decision.to == Standing::Banned && member.is_listed();
    let hot = &mut member.hot;
    hot.standing = if serves_ban { Standing::Suspended } else { decision.to };
    hot.serves_ban = serves_ban;
    hot.strikes = decision.strikes;
    hot.until = decision.until;
    if decision.to != Standing::Probation {
        hot.probation_left = 0;
    }
}

/// Notes the policy whose request to exclude a member a guardrail has held.
fn note_held_request(hot: &mut Hot, policy: Option<Digest>, round: RoundId, moves_rounds: u64) {
    // The strikes come from the first policy whose request was held. `bans lift` must find the member by that policy,
    // so another policy does not replace it within `moves_rounds` rounds.
    let was_other_policy = hot.held_by.is_some() && hot.held_by != policy;
    let was_recent = hot.held_at > RoundId(0) && round.since(hot.held_at) < moves_rounds;
    if was_other_policy && was_recent {
        return;
    }

    hot.held_by = policy;
    hot.held_at = round;
}

/// Updates the reason of a member's standing, and the policy that decided it. Returns whether either has changed.
fn update_reason(member: &mut Member, decision: &StandingDecision<'_>, is_move: bool, has_new_strikes: bool) -> bool {
    let profile = &mut member.profile;

    // The reason stays until standing or strikes change. A later reason of the policy, such as "was not observed",
    // does not explain why the member is suspended. But a deferred ban is news, and a good standing needs no reason.
    let is_deferred = decision.reason == BAN_DEFERRED;
    let clears_reason = decision.to == Standing::Good && decision.reason.is_empty();
    let is_news = has_new_strikes || is_deferred || clears_reason;
    let has_new_reason = decision.updates_reason && is_news && !profile.has_reason(decision.reason);
    if is_move || has_new_reason {
        profile.reason = decision.reason.to_string();
    }

    // `decided_by` of an excluded member is the policy that last confirmed the exclusion, because `bans lift` finds
    // the member by it. For other members, a change of policy alone does not update the profile.
    let decided_by = match decision.by {
        MoveCause::Policy(policy) => Some(policy),
        MoveCause::Host | MoveCause::Operator(_) => None,
    };
    let has_new_author = decision.updates_reason && decision.to.is_excluded() && profile.decided_by != decided_by;
    let has_changed = is_move || has_new_reason || has_new_author;
    if has_changed {
        profile.decided_by = decided_by;
    }
    has_changed
}
