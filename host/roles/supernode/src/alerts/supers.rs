//! The alerts about the group of supers, and about this super's own part in it.

use kernel::replay::history_reach::Reach;
use notify::delivery::HookState;
use raft::{DistantMember, Exclusion, Member};

use super::forgeries::Forger;
use super::{ALERT_DELAY, Attention, Health, Leader};
use crate::findings::{Answer, Answers};

/// Number of rounds that may pass without a settlement before this is a problem, in addition to [`ALERT_DELAY`].
const LATE_ROUNDS: u32 = 3;
/// Number of log entries that a voter may lack before this is a problem.
pub(super) const MAX_LAG: u64 = 1_000;

pub(super) struct SilentSuper<'a> {
    pub member: &'a Member,
    pub has_majority: bool,
}

pub(super) fn silent(health: &Health) -> Answers<SilentSuper<'_>> {
    let has_majority = health.lost_majority().is_none();
    let mut all = Answers::default();
    for member in &health.members {
        let answer = match member.reachable {
            None => Answer::Unknown,
            // It gets the worse alert.
            Some(false) if member.diverged => Answer::Unknown,
            Some(false) if !member.copying => Answer::Present(SilentSuper { member, has_majority }),
            Some(_) => Answer::Absent,
        };
        all.add_node(member.replica, member.display_name(), answer);
    }
    all
}

pub(super) struct LateSuper<'a> {
    pub member: &'a Member,
    pub delay: Delay,
}

pub(super) enum Delay {
    CopiesSnapshot,
    LacksEntries,
    SkipsRounds,
}

pub(super) fn behind(health: &Health) -> Answers<LateSuper<'_>> {
    let mut all = Answers::default();
    for member in &health.members {
        let answer = delay(member, health.idle_supers.get(&member.key).copied());
        all.add_node(member.replica, member.display_name(), answer.map(|delay| LateSuper { member, delay }));
    }
    all
}

/// `idleness` is set if the member's reports are missing, and says whether that has lasted. Every new super is behind,
/// so only a voter causes an alert.
fn delay(member: &Member, idleness: Option<bool>) -> Answer<Delay> {
    if member.reachable != Some(true) {
        let is_copying = member.voter && member.copying && member.reachable.is_some() && !member.diverged;
        return if is_copying { Answer::Present(Delay::CopiesSnapshot) } else { Answer::Unknown };
    }

    // The leader reports an unknown lag as the largest number.
    let lag = member.lag.filter(|lag| *lag != u64::MAX);
    if member.voter && lag.is_some_and(|lag| lag > MAX_LAG) {
        Answer::Present(Delay::LacksEntries)
    } else if member.voter && idleness == Some(true) {
        Answer::Present(Delay::SkipsRounds)
    } else {
        Answer::absent_if(lag.is_some() && idleness.is_none())
    }
}

pub(super) fn distant(health: &Health) -> Answer<&DistantMember> {
    // The leader can report that a super answers before this one has connected to it.
    let do_all_answer = health.members.iter().all(|member| member.reachable == Some(true));
    match &health.distant_member {
        Some(member) => Answer::Present(member),
        None => Answer::absent_if(do_all_answer && health.has_measured_voters),
    }
}

pub(super) fn excluded(health: &Health) -> Answer<&Exclusion> {
    match &health.exclusion {
        None => Answer::Absent,
        // These have their own alerts.
        Some(Exclusion::WrongState { .. } | Exclusion::FileGone { .. }) => Answer::Unknown,
        Some(why) => Answer::Present(why),
    }
}

/// The name of a file that this super has open, and that its data folder no longer has.
pub(super) struct GoneFile<'a>(pub &'a str);

pub(super) fn file_gone(health: &Health) -> Answer<GoneFile<'_>> {
    match &health.exclusion {
        Some(Exclusion::FileGone { file }) => Answer::Present(GoneFile(file)),
        Some(_) | None => Answer::Absent,
    }
}

/// Fewer supers answer than are needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostMajority {
    pub(super) voters: usize,
    pub(super) answering: usize,
}

pub(super) fn no_majority(health: &Health) -> Answer<LostMajority> {
    match health.lost_majority() {
        Some(lost) => Answer::Present(lost),
        None => Answer::absent_if(health.leadership() != Leader::Unknown),
    }
}

pub(super) struct NoRounds {
    pub leads: bool,
}

pub(super) fn no_rounds(health: &Health, attention: &Attention) -> Answer<NoRounds> {
    let is_late = health.settled_ago > health.interval * LATE_ROUNDS + ALERT_DELAY;
    if is_late && !health.members.is_empty() && health.lost_majority().is_none() {
        return Answer::Present(NoRounds { leads: health.leads });
    }
    Answer::absent_if(attention.has_leader_settled_round())
}

pub(super) enum Divergence<'a> {
    ThisSuper,
    Excluded(&'a Member),
    /// No state has a majority.
    Dispute,
    /// The number of supers whose state differs. They may not have excluded themselves yet.
    Unnamed(i64),
}

pub(super) fn diverged<'a>(health: &'a Health, attention: &Attention) -> Answers<Divergence<'a>> {
    // The supers compare their states in each round, and a dispute stops the rounds.
    let mut all = Answers::default().conclusive_if(attention.has_leader_settled_round());
    if matches!(health.exclusion, Some(Exclusion::WrongState { .. })) {
        all.add("", Answer::Present(Divergence::ThisSuper));
        return all;
    }

    for member in &health.members {
        if member.diverged {
            all.add(member.replica, Answer::Present(Divergence::Excluded(member)));
        } else if member.reachable != Some(true) {
            // A super that has restarted learns of another's exclusion only from that one.
            all.add(member.replica, Answer::Unknown);
        }
    }

    if health.leads && health.is_disputed {
        all.add("dispute", Answer::Present(Divergence::Dispute));
    } else if health.diverged > health.excluded_supers() {
        all.add("", Answer::Present(Divergence::Unnamed(health.diverged)));
    }
    all
}

pub(super) fn forgeries(health: &Health) -> Answers<Forger<'_>> {
    health.forgeries.iter().map(|row| (row.node, Answer::of(row.forger()))).collect()
}

/// The kind of a hook whose deliveries keep failing. Alerts are public, so they have no URL.
pub(super) struct FailingHook(pub &'static str);

pub(super) fn failing_hooks(health: &Health) -> Answers<FailingHook> {
    let answer = |&(kind, state): &(&'static str, HookState)| match state {
        HookState::Working => (kind, Answer::Absent),
        HookState::Unknown => (kind, Answer::Unknown),
        HookState::Failing => (kind, Answer::Present(FailingHook(kind))),
    };
    health.hooks.iter().map(answer).collect()
}

/// A history whose limit is too low. One that is refilling needs no operator.
pub(super) struct ShortHistory<'a>(pub &'a Reach);

pub(super) fn short_history(health: &Health) -> Answer<ShortHistory<'_>> {
    match health.history.as_ref().filter(|reach| reach.is_limit_too_low()) {
        Some(reach) => Answer::Present(ShortHistory(reach)),
        None => Answer::absent_if(health.is_history_judged),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::condition::tests::member;
    use crate::rounds::leader::DISPUTE_SUMMARY;

    #[test]
    fn each_kind_of_divergence_has_its_own_sentence() {
        let wrong_state = Some(Exclusion::WrongState { round: 1 });
        for (health, start) in [
            (Health { diverged: 1, ..Health::default() }, "the state of one super differs"),
            (Health { diverged: 2, ..Health::default() }, "the states of 2 supers differ"),
            (Health { diverged: 2, leads: true, is_disputed: true, ..Health::default() }, DISPUTE_SUMMARY),
            (Health { exclusion: wrong_state, ..Health::default() }, "this super is excluded"),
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

    #[test]
    fn a_refused_super_is_named_with_the_reason_and_the_network_is_not_blamed() {
        let old = Member { problem: Some("it runs an old release".into()), ..member(3, Some(false)) };
        let members = vec![member(1, Some(true)), member(2, Some(true)), old];
        let alerts = Health { members, ..Health::default() }.alerts();

        let summary = "the super super-3 at 10.0.0.3:7001 runs, but takes no part: it runs an old release";
        assert!(alerts.len() == 1 && alerts[0].summary == summary, "{alerts:?}");
        assert!(!alerts[0].hint.contains("network"), "{alerts:?}");
    }
}
