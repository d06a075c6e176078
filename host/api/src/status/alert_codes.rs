//! The table of the alerts that supers raise.
//!
//! `deploy/monitoring/generate.py` reads it for `docs/reference/alerts.md` and the rules, and takes the meaning and the cure of each
//! code from `monitoring.toml`.

use super::Alert;
use crate::action::Hint;

/// Which supers send a notification about an alert, and export it in `pingward_alerts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlertScope {
    /// Only the leader, so that the group reports the problem once.
    Cluster,
    /// Each super, because there may be no leader, or the leader cannot know of the problem or may conceal it.
    EachSuper,
}

macro_rules! alert_codes {
    ($($variant:ident = $name:literal, $scope:ident;)+) => {
        /// The kind of an [`Alert`]. The alert itself has it as text, because a later release may have more kinds.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum AlertCode {
            $(#[doc = concat!("The alert `", $name, "`.")] $variant,)+
        }

        impl AlertCode {
            /// All codes of this release.
            pub const ALL: &[Self] = &[$(Self::$variant,)+];

            /// The code in JSON, logs and metrics. It stays the same in later releases.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }

            /// Which supers send a notification about this kind of alert.
            pub const fn scope(self) -> AlertScope {
                match self {
                    $(Self::$variant => AlertScope::$scope,)+
                }
            }
        }
    };
}

alert_codes! {
    SuperSilent = "super_silent", Cluster;
    SuperBehind = "super_behind", Cluster;
    SuperExcluded = "super_excluded", EachSuper;
    SuperFileGone = "super_file_gone", EachSuper;
    NoMajority = "no_majority", EachSuper;
    NoRounds = "no_rounds", EachSuper;
    SuperDistant = "super_distant", EachSuper;
    SuperOverloaded = "super_overloaded", EachSuper;
    StateDiverged = "state_diverged", Cluster;
    ForgedCommand = "forged_command", EachSuper;
    ClockOff = "clock_off", EachSuper;
    TimeJumped = "time_jumped", Cluster;
    RestoreUnconfirmed = "restore_unconfirmed", Cluster;
    OtherCluster = "other_cluster", EachSuper;
    RoundsSuspect = "rounds_suspect", Cluster;
    LargeOutage = "large_outage", Cluster;
    LinkDoubted = "link_doubted", EachSuper;
    MembersRefused = "members_refused", EachSuper;
    MovesHeld = "moves_held", Cluster;
    PolicyCannotRun = "policy_cannot_run", Cluster;
    PolicyFailing = "policy_failing", Cluster;
    PolicyFuelHigh = "policy_fuel_high", Cluster;
    PayStopped = "pay_stopped", Cluster;
    LargeDeductions = "large_deductions", Cluster;
    PolicyUnapproved = "policy_unapproved", Cluster;
    ConfigNotApplied = "config_not_applied", Cluster;
    ConfigNotLoaded = "config_not_loaded", EachSuper;
    CheckMissing = "check_missing", Cluster;
    ChecksVoid = "checks_void", Cluster;
    ChecksDisagree = "checks_disagree", Cluster;
    ChecksExcused = "checks_excused", Cluster;
    CheckFaults = "check_faults", Cluster;
    PoolEmpty = "pool_empty", Cluster;
    PoolOld = "pool_old", Cluster;
    ValidatorsMissing = "validators_missing", Cluster;
    ValidatorUnreachable = "validator_unreachable", Cluster;
    ValidatorFileGone = "validator_file_gone", Cluster;
    ValidatorClockOff = "validator_clock_off", Cluster;
    BatchStuck = "batch_stuck", Cluster;
    ValidatorDiskLow = "validator_disk_low", Cluster;
    RecordsFewCopies = "records_few_copies", Cluster;
    StatementRefused = "statement_refused", Cluster;
    StatementUnchecked = "statement_unchecked", Cluster;
    HistoryShort = "history_short", EachSuper;
    BackupOld = "backup_old", EachSuper;
    CertificateExpiring = "certificate_expiring", EachSuper;
    HookFailing = "hook_failing", EachSuper;
    TokenExpiring = "token_expiring", Cluster;
    ChangesLost = "changes_lost", Cluster;
}

impl AlertCode {
    /// `None` for a code that this release does not know.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.name() == name)
    }

    /// An alert of this kind.
    pub fn alert(self, summary: impl Into<String>, hint: impl Into<Hint>) -> Alert {
        Alert::new(self.name(), summary, hint)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The names in a text that are in backticks, except those of Prometheus rules.
    fn codes_in(text: &str) -> impl Iterator<Item = &str> {
        text.split('`').skip(1).step_by(2).filter(|name| name.starts_with(char::is_lowercase))
    }

    #[test]
    fn the_manual_agrees_with_the_table() {
        const CURE: &str = "run: .ci/generate monitoring";
        let page =
            std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/alerts.md")).unwrap();
        let first_cells = page.lines().filter_map(|line| line.strip_prefix('|')?.split('|').next());
        let listed: BTreeSet<_> = first_cells.flat_map(codes_in).collect();
        assert_eq!(listed, AlertCode::ALL.iter().map(|code| code.name()).collect::<BTreeSet<_>>(), "{CURE}");

        let line = page.lines().find(|line| line.starts_with("Each super sends")).unwrap();
        let of_each_super = AlertCode::ALL.iter().filter(|code| code.scope() == AlertScope::EachSuper);
        assert!(codes_in(line).eq(of_each_super.map(|code| code.name())), "{CURE}");
    }
}
