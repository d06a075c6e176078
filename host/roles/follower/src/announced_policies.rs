//! The cluster's active and scheduled policies, as a follower knows them.
//!
//! Each attached super sends them with its welcome, and again when they change. Policies from an earlier log index are
//! ignored, so a super that lags behind cannot revert a change. A change that several supers send is reported once.
//! It is reported again if the length of rounds changes, because that moves its date.
//!
//! Invariant: [`KnownPolicies`] is empty until a super has sent policies. The active policy is never guessed from a
//! scheduled one.

use std::collections::BTreeMap;

use api::events::PolicyEvent;
use api::json::non_empty;
use api::policies::{ComingRule, RuleView, RulesView, SlotRules};
use api::typed::Typed;
use kernel::model::policies::Slot;
use kernel::{Digest, LogIndex, PolicyEventKind, RoundId};
use wire::message::{Policies, PolicyName, ScheduledKind, ScheduledPolicy, SlotPolicies};

/// The policies that supers have sent.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct KnownPolicies {
    as_of: LogIndex,
    slots: BTreeMap<Slot, KnownSlot>,
}

/// The policies of one slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownSlot {
    /// The policy of the next round; `None` = the slot is neutral.
    pub active: Option<PolicyName>,
    /// The scheduled change, if there is one.
    pub change: Option<ScheduledChange>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledChange {
    /// The change as the super sent it.
    pub scheduled: ScheduledPolicy,
    /// The notice when this node learned of the change, or of the present length of rounds.
    pub notice: NoticePeriod,
}

/// The time between the receipt of a change and the round from which it applies, counted from the last settled round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoticePeriod {
    /// Number of rounds.
    pub rounds: u64,
    /// Their estimated duration, ms.
    pub ms: u64,
}

/// A change of a slot's policy, reported in the log and as an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyChange {
    pub slot: Slot,
    /// The policy that the change is about; `None` = none, the slot is neutral.
    pub policy: Option<PolicyName>,
    /// The first round to which it applies; `None` = unknown.
    pub round: Option<RoundId>,
    /// What happened.
    pub kind: PolicyChangeKind,
}

/// The kinds of [`PolicyChange`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PolicyChangeKind {
    Scheduled(Option<ScheduledKind>, NoticePeriod),
    /// A scheduled policy was cancelled.
    Cancelled,
    Active,
}

impl NoticePeriod {
    const fn new(rounds: u64, interval_ms: u64) -> Self {
        Self { rounds, ms: rounds.saturating_mul(interval_ms) }
    }
}

impl PolicyChange {
    /// This change in the format of a super's event.
    pub fn event(&self, time_ms: u64) -> PolicyEvent {
        let policy = self.policy.as_ref();
        let notice = self.notice();
        PolicyEvent {
            time_ms,
            slot: self.slot.into(),
            policy: policy.map(|policy| policy.digest.into()),
            name: policy.and_then(|policy| non_empty(&policy.name)),
            what: Typed::read(self.name().into()),
            round: self.round.map(|round| round.0),
            detail: String::new(),
            hint: None,
            hint_parts: None,
            version: Some(policy.and_then(|policy| non_empty(&policy.version))),
            notice_rounds: Some(notice.map(|notice| notice.rounds)),
            notice_ms: Some(notice.map(|notice| notice.ms)),
        }
    }

    /// The name of this change in the API. A super's event for the same change has the same name.
    pub const fn name(&self) -> &'static str {
        match (self.kind, &self.policy) {
            (PolicyChangeKind::Scheduled(None, _), _) => ScheduledKind::Scheduled.name(),
            (PolicyChangeKind::Scheduled(Some(kind), _), _) => kind.name(),
            (PolicyChangeKind::Cancelled, _) => PolicyEventKind::Cancelled.name(),
            (PolicyChangeKind::Active, Some(_)) => PolicyEventKind::Active.name(),
            (PolicyChangeKind::Active, None) => PolicyEventKind::Neutral.name(),
        }
    }

    /// The notice of a scheduled change; `None` for other changes.
    pub const fn notice(&self) -> Option<NoticePeriod> {
        match self.kind {
            PolicyChangeKind::Scheduled(_, notice) => Some(notice),
            PolicyChangeKind::Cancelled | PolicyChangeKind::Active => None,
        }
    }
}

impl ScheduledChange {
    fn view(&self) -> ComingRule {
        let rule = self.scheduled.policy.as_ref().map(rule_view);
        let (digest, name, version) = match rule {
            Some(rule) => (Some(rule.digest), rule.name, rule.version),
            None => (None, None, None),
        };

        ComingRule {
            digest,
            name,
            version,
            round: self.scheduled.round.0,
            notice_rounds: self.notice.rounds,
            notice_ms: self.notice.ms,
            kind: self.scheduled.kind.map(Into::into),
        }
    }
}

fn rule_view(policy: &PolicyName) -> RuleView {
    RuleView { digest: policy.digest.into(), name: non_empty(&policy.name), version: non_empty(&policy.version) }
}

impl KnownPolicies {
    pub(crate) fn active_digest(&self, slot: Slot) -> Option<Digest> {
        Some(self.slots.get(&slot)?.active.as_ref()?.digest)
    }

    /// The policies as the follower's status shows them.
    pub fn view(&self) -> RulesView {
        let slot = |slot| {
            let KnownSlot { active, change } = self.slot(slot)?;
            Some(SlotRules {
                active: active.as_ref().map(rule_view),
                scheduled: change.as_ref().map(ScheduledChange::view),
            })
        };

        RulesView {
            reward: slot(Slot::Reward),
            ban: slot(Slot::Ban),
            signing: slot(Slot::Signing),
            check: slot(Slot::Check),
        }
    }

    /// The policies of a slot; `None` = no super has sent them.
    pub fn slot(&self, slot: Slot) -> Option<&KnownSlot> {
        self.slots.get(&slot)
    }

    /// Stores the policies that a super sent. Returns what changed. `interval_ms` is the duration of a round.
    pub fn update(&mut self, received: Policies, interval_ms: u64) -> Vec<PolicyChange> {
        let mut policy_changes = Vec::new();
        if received.as_of < self.as_of {
            return policy_changes;
        }

        self.as_of = received.as_of;
        let mut before = std::mem::take(&mut self.slots);
        for SlotPolicies { slot, active, scheduled } in received.slots {
            let before = before.remove(&slot);
            let change = scheduled.map(|scheduled| {
                let known = before.as_ref().and_then(|slot| slot.change.as_ref());
                // A known change keeps the notice with which it arrived, unless the length of rounds has changed.
                let known = known.filter(|known| is_same(&known.scheduled, &scheduled)).map(|known| known.notice);
                let known = known.filter(|notice| *notice == NoticePeriod::new(notice.rounds, interval_ms));
                let notice = known.unwrap_or(NoticePeriod::new(scheduled.round.since(received.settled), interval_ms));
                ScheduledChange { scheduled, notice }
            });

            let now = KnownSlot { active, change };
            policy_changes.extend(changes(slot, before.as_ref(), &now, received.settled.next()));
            self.slots.insert(slot, now);
        }
        policy_changes
    }
}

/// Lists the changes in a slot. `next` is the first round that the active policies decide.
fn changes(slot: Slot, before: Option<&KnownSlot>, current: &KnownSlot, next: RoundId) -> Vec<PolicyChange> {
    let mut policy_changes = Vec::new();
    let old = before.and_then(|before| before.change.as_ref());
    let new = current.change.as_ref();
    let removed = old.map(|old| &old.scheduled).filter(|old| new.is_none_or(|new| !is_same(old, &new.scheduled)));

    let active = digest(current.active.as_ref());
    let activated = removed.filter(|change| change.round <= next && digest(change.policy.as_ref()) == active);
    let has_other_policy = before.is_some_and(|before| digest(before.active.as_ref()) != active);
    if activated.is_some() || has_other_policy {
        let round = activated.map(|change| change.round);
        policy_changes.push(PolicyChange {
            slot,
            policy: current.active.clone(),
            round,
            kind: PolicyChangeKind::Active,
        });
    }

    // If the scheduled round has passed, the change may have become active and been replaced while this node received
    // nothing.
    if let Some(cancelled) = removed.filter(|change| activated.is_none() && change.round >= next) {
        let round = Some(cancelled.round);
        policy_changes.push(PolicyChange {
            slot,
            policy: cancelled.policy.clone(),
            round,
            kind: PolicyChangeKind::Cancelled,
        });
    }

    let is_reported = |new: &ScheduledChange| {
        old.is_some_and(|old| is_same(&old.scheduled, &new.scheduled) && old.notice == new.notice)
    };
    if let Some(ScheduledChange { scheduled, notice }) = new.filter(|new| !is_reported(new)) {
        let policy = scheduled.policy.clone();
        let round = Some(scheduled.round);
        policy_changes.push(PolicyChange {
            slot,
            policy,
            round,
            kind: PolicyChangeKind::Scheduled(scheduled.kind, *notice),
        });
    }

    policy_changes
}

/// Whether two scheduled changes are the same. The names of the policies are not compared, because two releases may
/// truncate a long name differently.
fn is_same(a: &ScheduledPolicy, b: &ScheduledPolicy) -> bool {
    (digest(a.policy.as_ref()), a.round, a.kind) == (digest(b.policy.as_ref()), b.round, b.kind)
}

fn digest(policy: Option<&PolicyName>) -> Option<Digest> {
    policy.map(|policy| policy.digest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(seed: u8) -> PolicyName {
        PolicyName { digest: Digest([seed; 32]), name: format!("rule-{seed}"), version: "1".into() }
    }

    /// The ban slot as of a log index: the active policy, and one scheduled for a round.
    fn policies(as_of: u64, settled: u64, active: u8, coming: Option<(u8, u64)>) -> Policies {
        let scheduled = coming.map(|(seed, round)| ScheduledPolicy {
            policy: Some(policy(seed)),
            round: RoundId(round),
            kind: Some(ScheduledKind::Scheduled),
        });
        let slots = vec![SlotPolicies { slot: Slot::Ban, active: Some(policy(active)), scheduled }];
        Policies { as_of: LogIndex(as_of), settled: RoundId(settled), slots }
    }

    /// Checks the changes that each message causes, one line each.
    #[track_caller]
    fn check(all: &[(Policies, &[&str])]) -> KnownPolicies {
        let mut known = KnownPolicies::default();
        for (received, expected) in all {
            let changes: Vec<String> = known.update(received.clone(), 1_000).iter().map(line).collect();
            assert_eq!(changes, *expected, "{received:?}");
        }
        known
    }

    fn line(change: &PolicyChange) -> String {
        let name = change.policy.as_ref().map_or("none", |policy| &policy.name);
        let round = change.round.map_or("?".into(), |round| round.to_string());
        let notice = change.notice().map(|notice| format!(", notice {} rounds {} ms", notice.rounds, notice.ms));
        format!("{} {name} {round}{}", change.name(), notice.unwrap_or_default())
    }

    #[test]
    fn a_change_from_two_supers_is_reported_once_and_keeps_its_notice() {
        let known = check(&[
            (policies(1, 10, 1, None), &[]),
            (policies(2, 10, 1, Some((2, 22))), &["scheduled rule-2 22, notice 12 rounds 12000 ms"]),
            (policies(2, 10, 1, Some((2, 22))), &[]),
            // The other super sends the change again later, because another part of its welcome changed.
            (policies(9, 15, 1, Some((2, 22))), &[]),
        ]);

        let announced = known.slot(Slot::Ban).unwrap().change.as_ref().unwrap();
        assert_eq!(announced.notice, NoticePeriod { rounds: 12, ms: 12_000 });
        assert_eq!(known.slot(Slot::Reward), None, "an unknown slot is not neutral");
    }

    #[test]
    fn a_new_length_of_rounds_renews_the_notice_once() {
        let mut known =
            check(&[(policies(2, 10, 1, Some((2, 22))), &["scheduled rule-2 22, notice 12 rounds 12000 ms"])]);
        let mut update = |as_of, settled, interval_ms| -> Vec<String> {
            known.update(policies(as_of, settled, 1, Some((2, 22))), interval_ms).iter().map(line).collect()
        };

        assert_eq!(update(9, 15, 500), ["scheduled rule-2 22, notice 7 rounds 3500 ms"]);
        assert!(update(8, 14, 1_000).is_empty(), "this super is behind");
        assert!(update(10, 16, 500).is_empty());

        let shown = known.view().ban.unwrap().scheduled.unwrap();
        assert_eq!((shown.notice_rounds, shown.notice_ms), (7, 3_500));
    }

    #[test]
    fn a_super_that_is_behind_reverts_nothing() {
        let known = check(&[
            (policies(5, 10, 1, Some((2, 22))), &["scheduled rule-2 22, notice 12 rounds 12000 ms"]),
            (policies(7, 10, 1, None), &["cancelled rule-2 22"]),
            // In the same round, but from an earlier log index.
            (policies(6, 10, 1, Some((2, 22))), &[]),
            (policies(3, 9, 3, None), &[]),
        ]);
        assert_eq!(known.slot(Slot::Ban).unwrap().change, None);
    }

    #[test]
    fn a_change_applies_from_its_round_and_no_earlier() {
        check(&[
            (policies(1, 10, 1, Some((2, 12))), &["scheduled rule-2 12, notice 2 rounds 2000 ms"]),
            (policies(2, 11, 2, None), &["active rule-2 12"]),
            // The policy that is already active is scheduled again.
            (policies(3, 11, 2, Some((2, 13))), &["scheduled rule-2 13, notice 2 rounds 2000 ms"]),
            (policies(4, 11, 2, None), &["cancelled rule-2 13"]),
            (policies(5, 11, 2, Some((2, 13))), &["scheduled rule-2 13, notice 2 rounds 2000 ms"]),
            (policies(6, 12, 2, None), &["active rule-2 13"]),
        ]);
    }

    #[test]
    fn a_change_that_replaces_another_one_cancels_it() {
        check(&[
            (policies(1, 10, 1, Some((2, 22))), &["scheduled rule-2 22, notice 12 rounds 12000 ms"]),
            (
                policies(2, 11, 1, Some((3, 13))),
                &["cancelled rule-2 22", "scheduled rule-3 13, notice 2 rounds 2000 ms"],
            ),
            (policies(3, 12, 3, None), &["active rule-3 13"]),
            (policies(4, 12, 3, Some((4, 14))), &["scheduled rule-4 14, notice 2 rounds 2000 ms"]),
            // Cancelled just before the round from which it would have applied.
            (policies(5, 13, 3, None), &["cancelled rule-4 14"]),
        ]);
    }

    #[test]
    fn changes_during_an_absence_are_not_guessed() {
        check(&[
            (policies(1, 10, 1, Some((2, 12))), &["scheduled rule-2 12, notice 2 rounds 2000 ms"]),
            (policies(9, 40, 3, None), &["active rule-3 ?"]),
            (policies(10, 41, 3, Some((4, 43))), &["scheduled rule-4 43, notice 2 rounds 2000 ms"]),
            // Policy 4 may have been active and replaced meanwhile, so it is not reported as cancelled.
            (policies(20, 90, 3, None), &[]),
        ]);
    }

    #[test]
    fn a_known_kind_is_reported_and_a_slot_may_become_neutral() {
        let mut back = policies(1, 10, 1, Some((2, 12)));
        let scheduled = back.slots[0].scheduled.as_mut().unwrap();
        (scheduled.policy, scheduled.kind) = (None, Some(ScheduledKind::Returned));
        let mut neutral = policies(2, 11, 1, None);
        neutral.slots[0].active = None;
        check(&[(back, &["returned none 12, notice 2 rounds 2000 ms"]), (neutral, &["neutral none 12"])]);

        let mut odd = policies(1, u64::MAX, 1, Some((2, u64::MAX)));
        odd.slots[0].scheduled.as_mut().unwrap().kind = None;
        check(&[(odd, &["scheduled rule-2 18446744073709551615, notice 0 rounds 0 ms"])]);
    }
}
