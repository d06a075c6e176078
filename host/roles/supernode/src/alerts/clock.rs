//! The alerts about time. Each hint names the clock that is wrong, as far as the supers can know it.

use api::view::{Alert, AlertCode};
use kernel::Meta;
use kernel::base::format::format_duration;
use kernel::time::clock::OwnClock;

use super::Findings;

/// What the supers know about the cluster's time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimeHealth {
    /// What the last comparison of the supers' clocks showed.
    pub clocks: Clocks,
    /// The size of the latest large jump that no operator has checked, ms.
    pub jump_ms: Option<i64>,
}

/// How the supers' clocks relate to the cluster's time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Clocks {
    /// A majority agrees with it.
    #[default]
    Agree,
    /// A majority is behind it by this number of ms.
    Behind(u64),
    /// No majority agrees on a time.
    Undecided,
}

impl TimeHealth {
    pub fn of(meta: &Meta) -> Self {
        let clocks = match meta.majority_offset_ms() {
            Some(offset_ms) => Clocks::Behind(offset_ms.unsigned_abs()),
            None if meta.clock_offsets_ms().is_empty() => Clocks::Agree,
            None => Clocks::Undecided,
        };
        Self { clocks, jump_ms: meta.large_jump_ms() }
    }

    /// `voters` is the size of the group.
    pub(super) fn findings(&self, clock: OwnClock, voters: usize) -> Findings {
        let mut findings = Findings::default();
        findings.extend(clock.off_ms().map(|off_ms| self.clock_off(off_ms, voters)));
        findings.rule_out_others(AlertCode::ClockOff, clock != OwnClock::Unknown);

        // In a group, several clocks have confirmed the jump.
        findings.report_all(AlertCode::TimeJumped, self.jump_ms.filter(|_| voters == 1).map(time_jumped));
        findings
    }

    fn clock_off(&self, off_ms: i64, voters: usize) -> Alert {
        const REWIND: &str = "`pingward cluster time rewind TIME` with the current time takes it back";
        let direction = if off_ms < 0 { "behind" } else { "ahead of" };
        let off = format_duration(off_ms.unsigned_abs());

        let hint = match self.clocks {
            Clocks::Behind(_) if voters == 1 => format!(
                "if `date -u` shows the right time, the cluster's time is wrong: {REWIND}; otherwise set the clock, \
                 and synchronise it with NTP"
            ),
            Clocks::Behind(ms) => {
                format!("the cluster's time is wrong, {} ahead of most supers' clocks: {REWIND}", format_duration(ms))
            }
            Clocks::Agree if voters > 1 => "this machine's clock is wrong, because most supers agree with the \
                                            cluster's time: set it, and synchronise it with NTP"
                .into(),
            Clocks::Agree | Clocks::Undecided => "no majority of the supers confirms either time: check `date -u` on \
                                                  each super, and set the wrong clocks"
                .into(),
        };

        AlertCode::ClockOff.alert(format!("this machine's clock is {off} {direction} the cluster's time"), hint)
    }
}

fn time_jumped(jump_ms: i64) -> Alert {
    let size = format_duration(jump_ms.unsigned_abs());
    let direction = if jump_ms < 0 { "back" } else { "forward" };
    AlertCode::TimeJumped.alert(
        format!("the cluster's time jumped {direction} by {size}, after a downtime or a change of the super's clock"),
        "if `date -u` shows the right time, `pingward cluster time confirm` ends this alert; otherwise set the clock, \
         and the cluster's time follows it",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hint_names_the_clock_that_is_wrong() {
        for (clocks, voters, start) in [
            (Clocks::Agree, 3, "this machine's clock is wrong"),
            (Clocks::Behind(7_200_000), 3, "the cluster's time is wrong, 2 h ahead"),
            (Clocks::Behind(7_200_000), 1, "if `date -u` shows the right time, the cluster's time is wrong"),
            (Clocks::Undecided, 2, "no majority"),
        ] {
            let alerts =
                TimeHealth { clocks, jump_ms: None }.findings(OwnClock::Off(-7_200_000), voters).alerts().to_vec();
            assert!(alerts.len() == 1 && alerts[0].hint.starts_with(start), "{alerts:?}");
        }
    }

    #[test]
    fn only_a_single_super_reports_a_jump_and_does_so_in_both_directions() {
        for (jump_ms, text) in [(7_200_000, "forward by 2 h"), (-7_200_000, "back by 2 h")] {
            let health = TimeHealth { clocks: Clocks::Agree, jump_ms: Some(jump_ms) };
            assert!(health.findings(OwnClock::Right, 1).alerts()[0].summary.contains(text));
            assert!(health.findings(OwnClock::Right, 3).alerts().is_empty());
        }
    }
}
