//! The alerts about nodes that do not get through to this super.

use std::time::Duration;

use super::{Attention, Health};
use crate::findings::{Answer, Answers};
use crate::other_cluster::{ExpectedCluster, OtherCluster};
use crate::refused_members::WaitingMembers;
use crate::rounds::link_watch::LinkTrouble;

/// Validators try each super within ten seconds. One that has none for this long is out of their reach.
const AVOIDED_AFTER: Duration = Duration::from_secs(20);

pub(super) fn other_cluster<'a>(health: &'a Health, attention: &Attention) -> Answer<&'a ExpectedCluster> {
    let is_complete = OtherCluster::is_complete(attention.time, health.has_answering_follower);
    health.other_cluster.as_ref().map_or(Answer::absent_if(is_complete), Answer::Present)
}

pub(super) fn members_refused<'a>(health: &'a Health, attention: &Attention) -> Answer<&'a WaitingMembers> {
    health.refused_members.as_ref().map_or(Answer::absent_if(attention.retries.is_over()), Answer::Present)
}

pub(super) fn link_doubted(health: &Health, attention: &Attention) -> Answers<LinkTrouble> {
    let mut all = health.doubted_paths.clone();
    all.add("validators", avoided_by_validators(health, attention));
    all
}

/// A super that validators cannot reach does no harm until it leads, so nothing else would show it.
fn avoided_by_validators(health: &Health, attention: &Attention) -> Answer<LinkTrouble> {
    if health.accepted_ago.is_some_and(|ago| Some(ago) <= attention.avoided_for()) {
        return Answer::Absent;
    }

    let has_lasted = attention.avoided_for().is_some_and(|time| time >= AVOIDED_AFTER);
    if has_lasted && health.doubted_paths.present().next().is_none() {
        return Answer::Present(LinkTrouble::NoValidator);
    }
    Answer::absent_if(health.connected_validators() > 0 || health.validators.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::{Leader, TestSuper};

    #[test]
    fn a_super_without_validators_keeps_its_alert_until_one_returns_or_an_operator_accepts() {
        let cures: [fn(&mut Health); 2] =
            [|health| health.validators[0].1 = true, |health| health.accepted_ago = Some(Duration::ZERO)];
        for cure in cures {
            let mut node = TestSuper::new(Leader::Other);
            node.health.validators = vec![("v".into(), false)];
            node.health.has_other_super_quorum = true;
            assert!((0..3).all(|_| node.run(&[]).is_empty()));
            assert!(node.tracker.alerts()[0].summary.starts_with("no validator reaches"));

            cure(&mut node.health);
            assert_eq!((node.run(&[]).len(), node.tracker.alerts()), (1, vec![]));
        }
    }
}
