//! The alerts about the group of supers: members that are silent, behind or distant, and rounds that are not settled.

use api::view::{Alert, AlertCode};
use raft::{DistantMember, Member};

use super::{ALERT_DELAY, Attention, Health};
use crate::findings::Findings;

/// Number of rounds that may pass without a settlement before this is a problem, in addition to [`ALERT_DELAY`].
const LATE_ROUNDS: u32 = 3;
/// Number of log entries that a voter may lack before this is a problem.
pub(super) const MAX_LAG: u64 = 1_000;

impl Health {
    /// Adds the alerts about other supers that are silent, behind or distant.
    pub(super) fn push_super_alerts(&self, all: &mut Findings) {
        all.rule_out_others(AlertCode::SuperSilent, true);
        all.rule_out_others(AlertCode::SuperBehind, true);
        for member @ Member { replica, reachable, .. } in &self.members {
            // A silent super that has diverged gets the worse alert.
            let is_judged = reachable.is_some_and(|answers| answers || !member.diverged);
            all.note_node(AlertCode::SuperSilent, replica, member.display_name(), is_judged);
            let has_lag = *reachable == Some(true) && known_lag(member).is_some();
            let can_tell = has_lag && !self.idle_supers.contains_key(&member.key);
            all.note_node(AlertCode::SuperBehind, replica, member.display_name(), can_tell);
        }

        for member in self.members.iter().filter(|member| member.reachable == Some(false) && !member.diverged) {
            if member.copying {
                all.extend(copying_alert(member));
                continue;
            }

            let name = member.display_name();
            let if_lost = match self.lost_majority() {
                Some(_) => "It cannot be replaced without a majority".to_owned(),
                None => format!(
                    "If its data is lost, follow \"Replace a super\" in the manual: start it with an empty data folder, \
                     and run the two commands that it logs. Only if its key is lost too, first run `pingward cluster \
                     remove {name}`"
                ),
            };
            let hint = format!(
                "if it is down, start it; its log says why it has stopped. If it runs, check the network: `pingward doctor` \
                 on it and on this super shows what they cannot reach. {if_lost}. `pingward cluster members` shows all"
            );
            let what = match &member.problem {
                Some(problem) => format!("runs, but takes no part: {problem}"),
                None => "does not answer".into(),
            };
            let alert = AlertCode::SuperSilent.alert(format!("the super {name} at {} {what}", member.address), hint);
            all.push(about_super(alert, member));
        }

        for member in self.members.iter().filter(|member| member.voter && member.reachable == Some(true)) {
            if known_lag(member).is_some_and(|lag| lag > MAX_LAG) {
                let name = member.display_name();
                let alert = AlertCode::SuperBehind.alert(
                    format!(
                        "the super {name} at {} answers, but lacks more than {MAX_LAG} log entries",
                        member.address
                    ),
                    "check its log, its disk and its network; `pingward cluster members` shows whether it catches up",
                );
                all.push(about_super(alert, member));
            } else if self.idle_supers.get(&member.key) == Some(&true) {
                let alert = AlertCode::SuperBehind.alert(
                    format!(
                        "the super {} at {} answers, but takes no part in rounds",
                        member.display_name(),
                        member.address
                    ),
                    "`pingward doctor` on it shows whether it reaches the leader. Also check its log and its load",
                );
                all.push(about_super(alert, member));
            }
        }

        // The leader can report that a super answers before this one has connected to it.
        let do_all_answer = self.members.iter().all(|member| member.reachable == Some(true));
        all.rule_out_others(AlertCode::SuperDistant, do_all_answer && self.has_measured_voters);
        if let Some(DistantMember { replica, round_trip, needed_heartbeat }) = &self.distant_member {
            let address = &replica.address;
            let ms = round_trip.as_millis();
            all.push(AlertCode::SuperDistant.alert(
                format!("a round trip to the super at {address} takes {ms} ms, so elections can fail"),
                format!(
                    "set cluster.heartbeat_ms = {} in the config of all supers, and restart them one by one",
                    needed_heartbeat.as_millis()
                ),
            ));
        }
    }

    /// Adds the alerts about this super's part in its group.
    pub(super) fn push_group_alerts(&self, all: &mut Findings, attention: &Attention) {
        all.merge(&self.overload);
        all.rule_out_others(AlertCode::SuperExcluded, self.exclusion.is_none());
        all.rule_out_others(AlertCode::NoRounds, attention.has_leader_settled_round());

        // A wrong state has its own alert.
        if !self.has_wrong_state
            && let Some(why) = &self.exclusion
        {
            all.push(
                AlertCode::SuperExcluded.alert("this super is excluded from its group, and takes no part in it", why),
            );
        }

        if let Some(lost) = self.lost_majority() {
            all.push(AlertCode::NoMajority.alert(
                format!("{lost}: rounds are not settled, and no change is possible"),
                "if the other supers are down, start them. They may also be working without this one: `pingward doctor` on \
                 this super shows which it cannot reach. Only if they are lost for good, stop all supers, and run `pingward \
                 cluster restore --replace --keep-supers` on the one whose files are newest; `pingward doctor` shows \
                 where they end",
            ));
        } else if !self.members.is_empty() && self.settled_ago > self.interval * LATE_ROUNDS + ALERT_DELAY {
            let hint = if self.leads {
                "this super is the leader: check its log for errors, and its disk"
            } else {
                "`pingward cluster members` shows who leads and how far this super is behind; `pingward doctor` here shows \
                 whether it reaches the leader"
            };
            all.push(AlertCode::NoRounds.alert("rounds are not being settled", hint));
        }
    }
}

/// The leader reports an unknown lag as the largest number.
fn known_lag(member: &Member) -> Option<u64> {
    member.lag.filter(|lag| *lag != u64::MAX)
}

fn about_super(alert: Alert, member: &Member) -> Alert {
    alert.about(member.replica).label("node", member.key).label("name", member.display_name())
}

/// Every new super copies a snapshot, so only a voter causes an alert: the group lacks its vote meanwhile.
fn copying_alert(member: &Member) -> Option<Alert> {
    if !member.voter {
        return None;
    }

    let name = member.display_name();
    let summary = format!("the super {name} at {} is copying the leader's state and history", member.address);
    let hint = "leave it running, because a restart begins the copy again";
    Some(about_super(AlertCode::SuperBehind.alert(summary, hint), member))
}
