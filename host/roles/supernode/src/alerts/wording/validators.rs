//! The sentences about validators, their records and their statements.

use std::cmp::Ordering;

use api::action::ActionKind::*;
use api::action::{Action, Machine};
use api::hint;
use api::records::{back_up_first, records_file_gone_hint};
use api::restore::lost_history_hint;
use api::status::{Alert, AlertCode};
use kernel::base::format::{format_duration, pluralize};

use super::Wording;
use crate::alerts::copies::FewCopies;
use crate::alerts::validators::{
    Absence, GoneRecords, LowDisks, MissingValidators, StuckBatch, UnreachableValidator, UnsignedStatements,
    WrongValidatorClock,
};
use crate::records::hub::stuck_hint;

impl Wording for MissingValidators<'_> {
    fn alert(&self) -> Alert {
        let Self { names, cause, unwritable, signing, quorum, has_stuck_batch } = self;
        let with_quorum = if *has_stuck_batch { "but records wait" } else { "records are still signed" };
        let (degree, level, effect) = match signing.cmp(quorum) {
            Ordering::Less => (2, "lost", "no record is signed"),
            Ordering::Equal => (1, "at_risk", with_quorum),
            Ordering::Greater => (0, "safe", with_quorum),
        };

        let general = hint![
            "if they are down, start them. If they run, ",
            Action::from(Doctor).on(Machine::Validator),
            " on them shows whether the network is at fault. Only one that is lost for good needs ",
            RemoveValidator.in_full(),
            "; ",
            ListValidators,
            " shows all"
        ];
        let (cause, hint) = match cause {
            Absence::Unexplained => (String::new(), general),
            Absence::Twin(twin) => (
                format!("; two machines seem to use the key of {twin}, and displace each other"),
                hint!["stop the copy; ", ListValidators, " shows the address of the right machine"],
            ),
            Absence::TooOld(old) => {
                let cure = format!("replace the program of {} with this release, and start it again", old.join(", "));
                let hint =
                    if old.len() < names.len() { hint![cure, ". As for the others, ", general] } else { hint![cure] };
                (format!("; the supers refuse {} for too old a release", old.join(", ")), hint)
            }
        };

        let absent = format!("validators without a connection: {}{cause}", names.join(", "));
        let failing = format!("validators that cannot write their records: {}", unwritable.join(", "));
        let repair = hint![
            Action::from(Doctor).on(Machine::Validator),
            " on a validator that cannot write shows why: free space on a full disk. If its files are gone, ",
            back_up_first(),
            ", and then restart it"
        ];
        let (who, hint) = match (names.is_empty(), unwritable.is_empty()) {
            (_, true) => (absent, hint),
            (true, false) => (failing, repair),
            (false, false) => {
                (format!("{absent}; {failing}"), hint![repair, ". For those without a connection: ", hint])
            }
        };

        let summary = format!("{who}; {signing} can sign, and the quorum is {quorum}: {effect}");
        AlertCode::ValidatorsMissing.alert(summary, hint).graded(degree, "quorum", level)
    }
}

impl Wording for UnreachableValidator<'_> {
    fn alert(&self) -> Alert {
        let name = self.validator.display_name();
        let address = &self.validator.address;
        let (what, otherwise) = if self.callers.is_empty() {
            (
                "it cannot reach any other validator".to_owned(),
                "the validator cannot resolve their names, or is overloaded",
            )
        } else {
            (
                format!("{} cannot reach it at {address}", self.callers.join(", ")),
                "that address is wrong, or the validator is paused or overloaded",
            )
        };
        let summary = format!("the validator {name} runs, but {what}");
        let hint = hint![
            "check the firewalls and routes between them, because validators collect each other's signatures. ",
            Action::from(Doctor).on(Machine::Validator),
            " on a validator shows which others it cannot reach. If the network is fine, ",
            otherwise
        ];
        AlertCode::ValidatorUnreachable.alert(summary, hint).label("name", name)
    }
}

impl Wording for GoneRecords<'_> {
    fn alert(&self) -> Alert {
        let name = self.validator.display_name();
        let effect = if self.cannot_write { ", so it signs no records" } else { "" };
        let summary =
            format!("the file of records of the validator {name} was deleted or replaced while it runs{effect}");
        AlertCode::ValidatorFileGone.alert(summary, records_file_gone_hint()).label("name", name)
    }
}

impl Wording for WrongValidatorClock<'_> {
    fn alert(&self) -> Alert {
        let name = self.validator.display_name();
        let off = format_duration(self.off_ms.unsigned_abs());
        let direction = if self.off_ms > 0 { "ahead of" } else { "behind" };

        let summary = format!(
            "the clock of the validator {name} is {off} {direction} the cluster's time, and it signs that time"
        );
        let hint = hint![
            "set that machine's clock, and synchronise it with NTP. If `date -u` shows the right time there, correct the \
             supers' clocks"
        ];
        AlertCode::ValidatorClockOff.alert(summary, hint).label("name", name)
    }
}

impl Wording for LowDisks<'_> {
    fn alert(&self) -> Alert {
        AlertCode::ValidatorDiskLow.alert(
            format!("validators are running out of disk space: {}", self.0.join(", ")),
            hint![
                "free or add space there, because a validator with a full disk signs nothing. To delete its oldest records \
                 instead, ",
                back_up_first(),
                "; then lower its records.keep_bytes and restart it"
            ],
        )
    }
}

impl Wording for StuckBatch {
    fn alert(&self) -> Alert {
        let summary = format!("records do not get enough signatures; the oldest are in batch {}", self.oldest);
        AlertCode::BatchStuck.alert(summary, stuck_hint(self.has_lost_history))
    }
}

impl Wording for FewCopies {
    fn alert(&self) -> Alert {
        let (Self::Scarce { records, .. } | Self::Lost { records }) = self;
        let records = pluralize(records, "sealed record", "sealed records");
        let code = AlertCode::RecordsFewCopies;

        match self {
            Self::Scarce { wanted, incomplete, .. } => {
                let summary =
                    format!("fewer than {wanted} validators store {records}; incomplete: {}", incomplete.join(", "));
                let hint = hint![
                    "running validators copy them, so remove and stop none meanwhile; ",
                    ListValidators,
                    " shows the progress. If there is none, read the logs of the incomplete validators"
                ];
                code.alert(summary, hint).graded(0, "copies", "few")
            }
            Self::Lost { .. } => {
                let hint = hint![
                    "add a validator that has them with ",
                    AddValidator,
                    ", or give one a backup with ",
                    ImportRecordFile,
                    "; a follower may still have them. If no copy is left, ",
                    AcceptRecordLoss,
                    " ends this alert"
                ];
                code.alert(format!("no validator stores {records}"), hint).graded(1, "copies", "none")
            }
        }
    }
}

impl Wording for UnsignedStatements<'_> {
    fn alert(&self) -> Alert {
        let Self { code, name, problem, has_lost_history } = *self;
        let hint = if has_lost_history {
            lost_history_hint()
        } else if code == AlertCode::StatementRefused {
            hint![
                Audit,
                " repeats the check; it finds nothing if old data was put back. Once you have corrected the effects, the \
                 validator's operator sets statements.accept_until_round to the current round, and restarts it"
            ]
        } else {
            hint!["that validator's log has the cure; ", ShowStatements, " shows all validators"]
        };
        code.alert(format!("the validator {name} signs no statements: {problem}"), hint).label("name", name)
    }
}
