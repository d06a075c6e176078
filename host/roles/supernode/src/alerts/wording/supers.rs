//! The sentences about supers: their group, their clocks and their own machines.

use std::fmt;

use api::action::ActionKind::*;
use api::action::{Action, Machine};
use api::hint;
use api::rounds::HistoryReach;
use api::status::{Alert, AlertCode};
use api::text::format_utc;
use kernel::base::format::{format_duration, pluralize};
use kernel::model::access::Forgery;
use net::listen::certificate::ServedCertificate;
use raft::{DistantMember, Exclusion, Member};

use super::Wording;
use crate::alerts::backup::OldBackup;
use crate::alerts::clock::{Clocks, TimeJump, WrongClock};
use crate::alerts::expiry::{ExpiringCertificate, ExpiringToken};
use crate::alerts::forgeries::{Forger, ForgeryStatus};
use crate::alerts::supers::{
    Delay, Divergence, FailingHook, GoneFile, LateSuper, LostMajority, MAX_LAG, NoRounds, ShortHistory, SilentSuper,
};
use crate::rounds::leader::{DISPUTE_HINT, DISPUTE_SUMMARY};
use crate::rounds::load_watch::Overload;

fn labelled(alert: Alert, member: &Member) -> Alert {
    alert.label("node", member.key).label("name", member.display_name())
}

fn doctor_on(member: &Member) -> Action {
    Action::from(Doctor).on_node(Machine::Super, member.display_name())
}

impl Wording for SilentSuper<'_> {
    fn alert(&self) -> Alert {
        let Self { member, has_majority } = *self;
        let name = member.display_name();
        let doctor = doctor_on(member);
        let (what, if_running) = match &member.problem {
            Some(problem) => (
                format!("runs, but takes no part: {problem}"),
                hint!["correct that cause; ", doctor, " on it shows more"],
            ),
            None => (
                "does not answer".into(),
                hint!["check the network: ", doctor, " on it and on this super shows what they cannot reach"],
            ),
        };

        let if_lost = if has_majority {
            hint![
                "If its data is lost, follow \"Replace a super\" in the manual: start it with an empty data folder, and run \
                 the two commands that it logs. Only if its key is lost too, first run ",
                RemoveSuper.of([&name])
            ]
        } else {
            hint!["It cannot be replaced without a majority"]
        };
        let if_down = "if it is down, start it; its log says why it has stopped. If it runs, ";
        let hint = hint![if_down, if_running, ". ", if_lost, ". ", ListSupers, " shows all"];
        labelled(AlertCode::SuperSilent.alert(format!("the super {name} at {} {what}", member.address), hint), member)
    }
}

impl Wording for LateSuper<'_> {
    fn alert(&self) -> Alert {
        let member = self.member;
        let (what, hint) = match self.delay {
            Delay::CopiesSnapshot => (
                "is copying the leader's state and history".to_owned(),
                hint!["leave it running, because a restart begins the copy again"],
            ),
            Delay::LacksEntries => (
                format!("answers, but lacks more than {MAX_LAG} log entries"),
                hint!["check its log, its disk and its network; ", ListSupers, " shows whether it catches up"],
            ),
            Delay::SkipsRounds => (
                "answers, but takes no part in rounds".to_owned(),
                hint![
                    doctor_on(member),
                    " on it shows whether it reaches the leader. Also check its log, its load and its network"
                ],
            ),
        };
        let summary = format!("the super {} at {} {what}", member.display_name(), member.address);
        labelled(AlertCode::SuperBehind.alert(summary, hint), member)
    }
}

impl Wording for DistantMember {
    fn alert(&self) -> Alert {
        let address = &self.replica.address;
        let ms = self.round_trip.as_millis();
        let heartbeat_ms = self.needed_heartbeat.as_millis();
        AlertCode::SuperDistant.alert(
            format!("a round trip to the super at {address} takes {ms} ms, so elections can fail"),
            format!(
                "set cluster.heartbeat_ms = {heartbeat_ms} in the config of all supers, and restart them one by one"
            ),
        )
    }
}

impl Wording for Exclusion {
    fn alert(&self) -> Alert {
        let summary = "this super is excluded from its group, and takes no part in it";
        AlertCode::SuperExcluded.alert(summary, self.to_string())
    }
}

impl Wording for GoneFile<'_> {
    fn alert(&self) -> Alert {
        AlertCode::SuperFileGone.alert(
            format!("the file {} of this super was deleted or replaced, so this super confirms no more changes", self.0),
            hint![
                "do not stop it yet, because it may have the only copy of the data. Save that with ",
                BackUpOwnState,
                "; if the data folder is gone, first create an empty one with `mkdir -m 700`. Then stop this super. If its \
                 files were only moved, put them back. Otherwise follow \"Replace a super\" in the manual if other supers \
                 work, or restore that backup"
            ],
        )
    }
}

impl fmt::Display for LostMajority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} supers answer, {} are needed", self.answering, self.voters, self.voters / 2 + 1)
    }
}

impl Wording for LostMajority {
    fn alert(&self) -> Alert {
        AlertCode::NoMajority.alert(
            format!("{self}: rounds are not settled, and no change is possible"),
            hint![
                "if the other supers are down, start them. They may also be working without this one: ",
                Doctor,
                " on this super shows which it cannot reach. Only if they are lost for good, stop all supers, and run ",
                RestoreGroup,
                " on the one whose files are newest; ",
                Action::from(Doctor).on(Machine::Super),
                " shows where they end"
            ],
        )
    }
}

impl Wording for NoRounds {
    fn alert(&self) -> Alert {
        let hint = if self.leads {
            hint!["this super is the leader: check its log for errors, and its disk"]
        } else {
            let leader = hint![ListSupers, " shows who leads and how far this super is behind; "];
            hint![leader, Doctor, " here shows whether it reaches the leader"]
        };
        AlertCode::NoRounds.alert("rounds are not being settled", hint)
    }
}

impl Wording for Overload {
    fn alert(&self) -> Alert {
        AlertCode::SuperOverloaded.alert(
            format!("this super is overloaded: its pings are {} ms late, so it cannot judge nodes", self.lag_ms),
            hint!["give its machine more processor time, or make the rounds longer with ", LengthenRounds],
        )
    }
}

impl Wording for Divergence<'_> {
    fn alert(&self) -> Alert {
        const EXCLUDED: &str = "is excluded, because its state differs from that of the majority";
        let (summary, wrong) = match self {
            Self::Dispute => return AlertCode::StateDiverged.alert(DISPUTE_SUMMARY, DISPUTE_HINT),
            Self::ThisSuper => (format!("this super {EXCLUDED}"), "this super".to_owned()),
            Self::Excluded(member) => {
                (format!("the super {} {EXCLUDED}", member.display_name()), member.display_name())
            }
            Self::Unnamed(1) => (
                "the state of one super differs from that of the majority; the log names it".to_owned(),
                "each such super".to_owned(),
            ),
            Self::Unnamed(count) => (
                format!("the states of {count} supers differ from that of the majority; the log names them"),
                "each such super".to_owned(),
            ),
        };
        AlertCode::StateDiverged.alert(summary, format!("replace {wrong}: {}", store::REPLACE_SUPER))
    }
}

impl Wording for Forger<'_> {
    fn alert(&self) -> Alert {
        let ForgeryStatus { node, name, recorded_by, .. } = self.status;
        let Forgery { count, time_ms, kind, .. } = self.forgery;
        let name = if name.is_empty() { node.to_string() } else { name.clone() };
        let summary = format!(
            "the super {name} has proposed {} without a valid signature of the author (the latest: {kind}, {}); \
             nothing took effect",
            pluralize(count, "request", "requests"),
            format_utc(*time_ms)
        );

        let doubt = recorded_by.as_ref().map_or_else(String::new, |leader| {
            format!(". The leader {leader} has recorded the sender, and a dishonest leader can name another super")
        });
        // Names need not be unique, and this super may have chosen that of another.
        let hint = hint!["treat its machine and key as stolen: ", RemoveSuper.of([node]), doubt];
        AlertCode::ForgedCommand.alert(summary, hint).label("node", node).label("name", name)
    }
}

impl Wording for WrongClock {
    fn alert(&self) -> Alert {
        let Self { off_ms, clocks, voters } = *self;
        let direction = if off_ms < 0 { "behind" } else { "ahead of" };
        let off = format_duration(off_ms.unsigned_abs());
        let rewind = hint![RewindClusterTime, " with the current time takes it back"];

        let hint = match clocks {
            Clocks::Behind(_) if voters == 1 => hint![
                "if `date -u` shows the right time, the cluster's time is wrong: ",
                rewind,
                "; otherwise set the clock, and synchronise it with NTP"
            ],
            Clocks::Behind(ms) => {
                hint!["the cluster's time is wrong, ", format_duration(ms), " ahead of most supers' clocks: ", rewind]
            }
            Clocks::Agree if voters > 1 => hint![
                "this machine's clock is wrong, because most supers agree with the cluster's time: set it, and \
                 synchronise it with NTP"
            ],
            Clocks::Agree | Clocks::Undecided => hint![
                "no majority of the supers confirms either time: check `date -u` on each super, and set the wrong clocks"
            ],
        };
        AlertCode::ClockOff.alert(format!("this machine's clock is {off} {direction} the cluster's time"), hint)
    }
}

impl Wording for TimeJump {
    fn alert(&self) -> Alert {
        let size = format_duration(self.0.unsigned_abs());
        let direction = if self.0 < 0 { "back" } else { "forward" };
        AlertCode::TimeJumped.alert(
            format!(
                "the cluster's time jumped {direction} by {size}, after a downtime or a change of the super's clock"
            ),
            hint![
                "if `date -u` shows the right time, ",
                ConfirmTimeJump,
                " ends this alert; otherwise set the clock, and the cluster's time follows it"
            ],
        )
    }
}

impl Wording for FailingHook {
    fn alert(&self) -> Alert {
        AlertCode::HookFailing.alert(
            format!("this super cannot deliver notifications to the hook in notify.{}", self.0),
            hint![
                "on this super, ",
                TestHooks,
                " shows the error. Check the receiver and the network. The alert ends with the next delivery, or when that \
                 test passes"
            ],
        )
    }
}

impl Wording for ShortHistory<'_> {
    fn alert(&self) -> Alert {
        HistoryReach::from(self.0).warning.expect("a limit that is too low has a warning")
    }
}

impl Wording for OldBackup {
    fn alert(&self) -> Alert {
        let summary = match self.last_ms {
            Some(ms) => format!(
                "the last complete backup is from {}, more than {} ago",
                format_utc(ms),
                pluralize(&self.max_age_hours, "hour", "hours")
            ),
            None => "the cluster has had no complete backup since it was created or restored".into(),
        };
        let hint = hint![
            "run ",
            BackUpCluster,
            ", and check the timer of the daily backup. The log of its last run says why it fails"
        ];
        AlertCode::BackupOld.alert(summary, hint)
    }
}

impl Wording for ExpiringCertificate {
    fn alert(&self) -> Alert {
        let alert = AlertCode::CertificateExpiring.alert(&self.warning, ServedCertificate::RENEW_HINT);
        graded(alert, self.has_expired)
    }
}

impl Wording for ExpiringToken {
    fn alert(&self) -> Alert {
        let verb = if self.has_expired { "expired" } else { "expires" };
        let summary = format!("the token of a named operator {verb} at {}", format_utc(self.until_ms));
        let hint = hint![
            ListOperators,
            " shows whose it is. An admin renews their own token with ",
            AddOperator.of(["NAME", "admin"]),
            "; for another operator, revoke the name, and add it again if it is still needed"
        ];
        graded(AlertCode::TokenExpiring.alert(summary, hint), self.has_expired)
    }
}

fn graded(alert: Alert, has_expired: bool) -> Alert {
    if has_expired { alert.graded(1, "validity", "expired") } else { alert.graded(0, "validity", "expiring") }
}
