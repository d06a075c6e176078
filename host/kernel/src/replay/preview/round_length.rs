//! Translates a new length of rounds into time. The cluster counts pay, bans and notice in rounds, so a new length
//! changes the pay per day, and moves every date.

use super::Preview;
use crate::base::format::{exact_duration, format_duration, format_utc, pluralize};
use crate::model::policies::Slot;
use crate::{RoundId, State};

const DAY_MS: u128 = 86_400_000;

impl State {
    /// Estimated start of a round that is not settled yet, ms since 1970. A scheduled length of rounds counts.
    pub fn round_start_ms(&self, round: RoundId) -> u64 {
        self.round_start_with(round, self.latest_settings().interval_ms)
    }

    /// Estimated start of a round, if the rounds after the current one take `interval_ms`.
    fn round_start_with(&self, round: RoundId, interval_ms: u64) -> u64 {
        let current = self.rounds.settled.next();
        if round <= current {
            return self.rounds.settled_ms;
        }

        // A shorter interval ends the current round early.
        let current_end_ms = self.round_end_ms(current).min(self.clock.stamp_ms.saturating_add(interval_ms));
        current_end_ms.saturating_add(round.since(current.next()).saturating_mul(interval_ms))
    }
}

impl Preview<'_> {
    pub(super) fn check_round_length(&mut self) {
        if self.next.interval_ms == self.now.interval_ms {
            return;
        }

        let mut texts = Vec::from([self.describe_pay()]);
        texts.extend(Slot::ALL.into_iter().filter_map(|slot| self.describe_scheduled_policy(slot)));
        texts.extend(self.describe_scheduled_versions());
        texts.extend(self.describe_notice());
        for text in texts {
            self.add("round.interval_ms", self.queued(), text);
        }
    }

    fn describe_pay(&self) -> String {
        let usage = self.state.policies.usage.filter(|_| self.state.pays_points());
        let points = usage.map_or(1, |usage| usage.points);
        let per_day = |interval_ms: u64| u128::from(points) * DAY_MS / u128::from(interval_ms.max(1));
        let daily =
            format!("{} points a day instead of {}", per_day(self.next.interval_ms), per_day(self.now.interval_ms));

        // The kernel cannot see whether a policy pays in every round, or scales its points with the length of a round.
        let pay = match usage {
            Some(usage) => format!(
                "The reward policy last gave {} in a round to {}. The same in every round makes {daily}.",
                pluralize(&points, "point", "points"),
                pluralize(&usage.members, "node", "nodes"),
            ),
            None => format!("One point in each round makes {daily}."),
        };

        let next = exact_duration(self.next.interval_ms.into());
        let now = exact_duration(self.now.interval_ms.into());
        format!("A round takes {next} instead of {now}. {pay}")
    }

    fn describe_scheduled_policy(&self, slot: Slot) -> Option<String> {
        let scheduled = self.state.slot(slot).row.scheduled?;
        Some(format!("The scheduled change of the {slot} policy {}.", self.describe_start(scheduled.round)))
    }

    fn describe_scheduled_versions(&self) -> Option<String> {
        let (round, _) = self.state.settings.versions_next.as_ref()?;
        Some(format!("The scheduled range of accepted versions {}.", self.describe_start(*round)))
    }

    fn describe_start(&self, round: RoundId) -> String {
        let date = |interval_ms| {
            let start_ms = self.state.round_start_with(round, interval_ms);
            let wait_ms = start_ms.saturating_sub(self.state.clock.stamp_ms);
            format!("{} (in {})", format_utc(start_ms), format_duration(wait_ms))
        };

        let next = date(self.next.interval_ms);
        let now = date(self.now.interval_ms);
        format!("keeps its round {round}, which begins at about {next} instead of {now}")
    }

    fn describe_notice(&self) -> Option<String> {
        let now_ms = self.now.notice_rounds.saturating_mul(self.now.interval_ms);
        let next_ms = self.next.notice_rounds.saturating_mul(self.next.interval_ms);
        if now_ms == 0 || next_ms == now_ms {
            return None;
        }

        let next = exact_duration(next_ms.into());
        let now = exact_duration(now_ms.into());
        Some(format!("The notice of `guardrails.notice_rounds` lasts {next} instead of {now}."))
    }
}
