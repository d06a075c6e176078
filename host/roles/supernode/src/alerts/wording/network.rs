//! The sentences about the network of nodes: outages, suspect rounds, links, refusals and restores.

use api::action::ActionKind::*;
use api::action::{Action, Hint, Machine};
use api::hint;
use api::members::{GroupCount, since_clause};
use api::restore::lost_history_hint;
use api::status::{Alert, AlertCode};
use kernel::Super;
use kernel::base::format::pluralize;
use kernel::observe::rounds::link::{Path, PathState};

use super::Wording;
use crate::alerts::decisions::{SuspectCause, SuspectRounds};
use crate::alerts::hold::PayoutHold;
use crate::alerts::outages::{AGAIN, NETWORK, OutageFacts, Part};
use crate::other_cluster::ExpectedCluster;
use crate::refused_members::{self, WaitingMembers};
use crate::rounds::link_watch::{self, LinkTrouble};

/// Most groups that the alert about an outage names.
const NAMED_GROUPS: usize = 3;

impl Wording for OutageFacts {
    fn alert(&self) -> Alert {
        let groups: Vec<&GroupCount> = self.failing_parts.iter().filter_map(|part| part.group.as_ref()).collect();
        let unnamed = groups.len().saturating_sub(NAMED_GROUPS);
        let mut texts: Vec<String> =
            self.failing_parts.iter().take(self.failing_parts.len() - unnamed).map(part_text).collect();
        if unnamed > 0 {
            texts.push(format!("and {}", pluralize(&unnamed, "other group", "other groups")));
        }

        // Both alerts of a part that has doubled show its present figures.
        let again = if self.about.ends_with(AGAIN) { AGAIN } else { "" };
        let summary = if texts.is_empty() {
            let about = self.about.trim_end_matches(AGAIN);
            let part = if about == NETWORK { "the network" } else { about };
            format!("the large outage{again} of {part} is over, unless its nodes fail again in the next rounds")
        } else {
            format!("large outage{again}: {}", texts.join("; "))
        };

        // The bans outlast the repair, so the hint still names the group then.
        let groups = if self.failing_parts.is_empty() { self.groups.iter().collect() } else { groups };
        AlertCode::LargeOutage.alert(summary, outage_hint(&groups, self.is_grouped)).label("rank", self.rank)
    }
}

fn part_text(part: &Part) -> String {
    let cause = if 2 * part.banned > part.failing { ", because of bans" } else { "" };
    let since = since_clause(part.since_ms) + cause;
    match &part.group {
        Some(group) => format!("{group}{since}"),
        None if part.has_few_failures() => format!("{} of {} nodes are up", part.up, part.total),
        None => format!("{} of {} nodes are down{since}", part.failing, part.expected),
    }
}

fn outage_hint(groups: &[&GroupCount], is_grouped: bool) -> Hint {
    let [group] = groups else {
        let grouping =
            if is_grouped { Hint::default() } else { hint!["; ", GroupPageByLabel, " shows what they share"] };
        return hint![ListFailingNodes, " lists the nodes, and ", ListOutages, " the causes", grouping];
    };

    let label = [&group.label, &group.value];
    hint![
        ListFailingGroup.of(label),
        " lists the nodes. After the repair, ",
        LiftBansOfGroup.of(label),
        " ends their bans"
    ]
}

impl Wording for SuspectRounds {
    fn alert(&self) -> Alert {
        let summary = format!("the last {} rounds were suspect, so nodes that are down are not judged", self.count);
        AlertCode::RoundsSuspect.alert(summary, self.cause.hint())
    }
}

impl SuspectCause {
    pub(crate) fn hint(self) -> Hint {
        let rollback = hint![
            " If the check is wrong, run ",
            RollBackPolicy.of(["check"]),
            "; if the services are really broken, ",
            AcceptRounds
        ];
        match self {
            Self::Overload => hint![
                "the supers are overloaded. Give their machines more processor time, or make the rounds longer with ",
                LengthenRounds
            ],
            Self::FailedChecks => hint![
                "most checks fail at once; ",
                Explain,
                " shows why. Check the origin of the services, and the supers' clocks and firewalls.",
                rollback
            ],
            Self::NoReplies => hint![
                "most checks get no usable reply; ",
                Explain,
                " shows why. Check that the services run, and the supers' network, clocks and certificate authorities.",
                rollback
            ],
            Self::ChecksOfOneSuper => hint!["most checks of one super fail. Check its clock and its firewall"],
            Self::Disagreement => {
                hint!["the supers reach different nodes. Check the network between the supers and the nodes"]
            }
            Self::ChangingLeader => {
                hint!["the leader changes in each round. ", ListSupers, " shows which supers answer"]
            }
            Self::MissingReports => hint![
                "most supers' reports do not reach the leader. ",
                Action::from(Doctor).on(Machine::Super),
                " on each super shows whether the network is at fault"
            ],
            Self::Other => hint![ListRounds, " shows the cause; if the missing nodes are really gone, ", AcceptRounds],
        }
    }
}

impl Wording for LinkTrouble {
    fn alert(&self) -> Alert {
        let Self::Doubted(path, state) = *self else {
            let hint = hint![
                "check this super's firewall and address; ",
                Action::from(Doctor).on(Machine::Validator),
                " on a validator shows which supers it reaches. If that is intended, run ",
                AcceptRounds
            ];
            return AlertCode::LinkDoubted.alert("no validator reaches this super, although they reach others", hint);
        };

        let name = link_watch::name(path);
        let (summary, suspects) = if path == Path::Names {
            ("this super fails to resolve the names of nodes that were working".to_owned(), "resolver")
        } else if state == PathState::Lossy {
            (format!("this super loses many packets over {name}"), "uplink")
        } else {
            let summary = format!("most nodes that this super reaches over {name} were silent at the same time");
            (summary, "firewall, address, routes and uplink")
        };

        let hint = hint![
            format!("check this super's {suspects}; "),
            Action::from(Doctor).on(Machine::Member),
            " on a node shows which supers it reaches. Meanwhile these failures give no strike, for at most a week. If the \
             nodes are really down, run ",
            AcceptRounds
        ];
        AlertCode::LinkDoubted.alert(summary, hint)
    }
}

impl Wording for WaitingMembers {
    fn alert(&self) -> Alert {
        let Self { count, name, rejection } = self;
        let reason = refused_members::reason(rejection).expect("a rejection that needs an operator has a reason");
        let summary = format!("{} refused, such as {name}: {reason}", pluralize(count, "node is", "nodes are"));
        AlertCode::MembersRefused.alert(summary, refused_members::cure(rejection))
    }
}

impl Wording for ExpectedCluster {
    fn alert(&self) -> Alert {
        let Self { nodes, expected, running } = self;
        let count = pluralize(nodes, "node expects", "nodes expect");
        AlertCode::OtherCluster.alert(
            format!("{count} the cluster {expected} here, but this super runs the new cluster {running}"),
            hint![
                "if its disk was empty or not mounted, stop it, and mount the disk or run ",
                Action::from(ReplaceWithBackup).on(Machine::ThisNode),
                " with a backup of the expected cluster; the latest backup may be of the new one. If the new cluster is \
                 wanted, each node must join it with a new token"
            ],
        )
    }
}

impl Wording for PayoutHold {
    fn alert(&self) -> Alert {
        match self {
            Self::LostHistory { missing, has_lost_records } => {
                let stopped =
                    if *has_lost_records { "closes no payout and orders no record" } else { "closes no payout" };
                let summary = format!(
                    "the cluster has lost history, as after the return of an old disk: {}; it {stopped} until it is restored",
                    missing.text()
                );
                AlertCode::RestoreUnconfirmed.alert(summary, lost_history_hint())
            }
            Self::Restored { awaited } => {
                let mut summary = String::from(
                    "the cluster was restored from a backup; it closes no payout until an admin confirms that",
                );
                if !awaited.is_empty() {
                    let names: Vec<String> = awaited.iter().map(name_with_key).collect();
                    summary += &format!("; not rejoined: {}", names.join(", "));
                }
                let hint = hint![ListRestoreLosses, " lists the losses; without `--dry-run`, it accepts them"];
                AlertCode::RestoreUnconfirmed.alert(summary, hint)
            }
        }
    }
}

/// A replacement may have the name of the awaited super, so only the key tells them apart.
fn name_with_key(awaited: &Super) -> String {
    let key = awaited.node.to_string();
    if awaited.name.is_empty() { key } else { format!("{} (key {key:.8})", awaited.name) }
}
