//! Keeps the length of bans and suspensions when settings change.
//!
//! Their ends are stored as rounds. So a new length of rounds moves each end to the round that keeps its time. Only the
//! limit `guardrails.ban_rounds_max` then cuts one short.

use crate::model::members::{Member, PendingBan};
use crate::model::standing::BanTerms;
use crate::{Feature, FeatureLevel, Move, RoundId, Settings, Standing, State};

/// The nearest number of rounds of `new_ms` that takes as long as `rounds` of `old_ms`. Only 0 becomes 0.
pub(crate) fn rounds_of_same_time(rounds: u64, old_ms: u64, new_ms: u64) -> u64 {
    let nearest = rounds.saturating_mul(old_ms).saturating_add(new_ms / 2) / new_ms.max(1);
    nearest.max(rounds.min(1))
}

/// The [`Move::interval_ms`] for a standing that lasts through the round `until`; 0 means that it has no end.
pub(crate) fn interval_of_move(until: RoundId, level: FeatureLevel, settings: &Settings) -> Option<u64> {
    if until > RoundId(0) && level.has(Feature::TimedBans) { Some(settings.interval_ms) } else { None }
}

impl Member {
    /// The last round with which its ban began. It identifies the ban, also after new settings have moved the end.
    pub(crate) fn first_ban_end(&self) -> RoundId {
        self.profile.ban_terms.map_or(self.hot.until, |terms| terms.first_until)
    }

    /// Whether a move of this member has begun the ban that it has now.
    pub fn has_ban_of(&self, moved: &Move) -> bool {
        self.imposed_standing() == Standing::Banned && moved.until == Some(self.first_ban_end())
    }

    /// The terms of its ban, while rounds take `interval_ms`.
    pub(super) fn ban_terms(&self, interval_ms: u64) -> BanTerms {
        let rounds = self.hot.until.since(self.hot.excluded_at).max(1);
        let of_rounds = BanTerms { first_until: self.hot.until, length_ms: rounds.saturating_mul(interval_ms) };
        self.profile.ban_terms.unwrap_or(of_rounds)
    }
}

impl State {
    /// Prepares bans and suspensions for rounds that take `new_ms` after the round `settled`.
    pub(crate) fn keep_ban_lengths(&mut self, settled: RoundId, new_ms: u64) {
        let old_ms = self.settings.active.interval_ms;
        if old_ms == new_ms || !self.has(Feature::TimedBans) {
            return;
        }

        for member in self.members.values_mut() {
            if member.imposed_standing() == Standing::Banned && member.profile.ban_terms.is_none() {
                member.profile.ban_terms = Some(member.ban_terms(old_ms));
            }

            let hot = &mut member.hot;
            if hot.until > settled {
                hot.until = settled.plus(rounds_of_same_time(hot.until.since(settled), old_ms, new_ms));
            }
            if let Some(pending) = hot.pending_ban {
                let rounds = rounds_of_same_time(pending.rounds.into(), old_ms, new_ms);
                hot.pending_ban = Some(PendingBan { rounds: u32::try_from(rounds).unwrap_or(u32::MAX), ..pending });
            }
        }
    }

    /// Shortens bans and suspensions to the longest ban that the settings allow.
    pub(crate) fn shorten_bans(&mut self) {
        let interval_ms = self.settings.active.interval_ms;
        let latest = self.rounds.settled.plus(self.settings.active.longest_ban_rounds());
        let stores_terms = self.has(Feature::TimedBans);

        for member in self.members.values_mut().filter(|member| member.hot.until > latest) {
            if stores_terms && member.imposed_standing() == Standing::Banned {
                let terms = member.ban_terms(interval_ms);
                let cut_ms = member.hot.until.since(latest).saturating_mul(interval_ms);
                member.profile.ban_terms =
                    Some(BanTerms { length_ms: terms.length_ms.saturating_sub(cut_ms), ..terms });
            }

            member.hot.until = latest;
        }
    }
}

#[cfg(test)]
mod tests;
