//! The alert `state_diverged`, as the wrong super, the other supers and the leader of a dispute report it.

use api::view::{Alert, AlertCode};

use super::Health;
use crate::rounds::leader::{DISPUTE_HINT, DISPUTE_SUMMARY};

impl Health {
    /// The number of supers whose state is known to be wrong or in doubt.
    pub fn diverged_supers(&self) -> i64 {
        self.diverged.max(self.excluded_supers())
    }

    fn excluded_supers(&self) -> i64 {
        self.members.iter().map(|member| i64::from(member.diverged)).sum()
    }

    pub(super) fn divergence_alerts(&self) -> Vec<Alert> {
        let cure = |name: &str| format!("replace {name}: {}", store::REPLACE_SUPER);
        if self.has_wrong_state {
            let summary = "this super is excluded, because its state differs from that of the majority";
            return vec![AlertCode::StateDiverged.alert(summary, cure("this super"))];
        }

        let mut all = Vec::new();
        for member in self.members.iter().filter(|member| member.diverged) {
            let name = member.display_name();
            let summary = format!("the super {name} is excluded, because its state differs from that of the majority");
            all.push(AlertCode::StateDiverged.alert(summary, cure(&name)).about(member.replica));
        }

        if self.leads && self.is_disputed {
            all.push(AlertCode::StateDiverged.alert(DISPUTE_SUMMARY, DISPUTE_HINT).about("dispute"));
        } else if self.diverged > self.excluded_supers() {
            // Such a super may not have excluded itself yet.
            let summary = match self.diverged {
                1 => "the state of one super differs from that of the majority; the log names it".to_owned(),
                count => format!("the states of {count} supers differ from that of the majority; the log names them"),
            };
            all.push(AlertCode::StateDiverged.alert(summary, cure("each such super")));
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_divergence_has_its_own_sentence() {
        for (health, start) in [
            (Health { diverged: 1, ..Health::default() }, "the state of one super differs"),
            (Health { diverged: 2, ..Health::default() }, "the states of 2 supers differ"),
            (Health { diverged: 2, leads: true, is_disputed: true, ..Health::default() }, DISPUTE_SUMMARY),
            (Health { has_wrong_state: true, ..Health::default() }, "this super is excluded"),
        ] {
            let alerts = health.alerts();
            assert!(alerts.len() == 1 && alerts[0].summary.starts_with(start), "{alerts:?}");
            assert_eq!(alerts[0].hint.contains("Replace a super"), !health.is_disputed, "{alerts:?}");
        }
    }

    #[test]
    fn a_dispute_is_a_new_alert() {
        let health = |is_disputed| Health { diverged: 1, leads: true, is_disputed, ..Health::default() };
        assert!(!health(true).alerts()[0].is_same_problem(&health(false).alerts()[0]));
    }
}
