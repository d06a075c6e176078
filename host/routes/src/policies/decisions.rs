//! What the policies of a slot decided over time, by reason, and when they were swapped.
//!
//! The rounds are grouped into buckets. For `reward` and `check`, a bucket shows its last round; for `ban`, the changes
//! of standing in all its rounds. The head of a round, which is its record without the values of each member, is cheap
//! to read. Only rewards need those values, so [`RewardCache`] counts them once for all readers.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::action::ActionKind;
use api::hint;
use api::json::non_empty;
use api::policies::{Decision, DecisionBucket, Decisions, Swap};
use api::problem::{Code, Problem};
use axum::extract::State;
use kernel::model::checks::CheckCounts;
use kernel::model::policies::{Description, Slot};
use kernel::{Digest, Move, MoveCause, RoundId, RoundRecord};
use parking_lot::Mutex;
use rest::input::QueryParams;
use rest::paging::MAX_PAGE_ITEMS;
use store::{Seek, Store, StoreError};

use super::withheld::{self, Ownerless};
use crate::App;
use crate::path::PathParam;
use crate::response::ReadResponse;
use crate::rounds::series::{SeriesQuery, Window};

/// Most changes of standing that one request reads.
const MAX_MOVES: usize = 20_000;
/// Most rounds whose rewards stay counted. The console's four periods need half of them.
const CACHED_ROUNDS: usize = 1_000;

pub async fn decisions(
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    QueryParams(query): QueryParams<SeriesQuery>,
) -> Result<ReadResponse<Decisions>, Problem> {
    if slot == Slot::Signing {
        let detail = "the signing policy decides no rounds: it runs when records arrive";
        return Err(Problem::new(Code::NotOfRounds, detail)
            .hint(hint![ActionKind::GetRecordSummary, " counts its refusals by reason"]));
    }

    let window = query.window()?;
    let caches = Arc::clone(&app.caches);
    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    let ownerless = if slot == Slot::Reward { Ownerless::read(&app, freshness).await? } else { Ownerless::default() };

    app.history(
        freshness,
        move |store| read(store, &caches.rewards, &ownerless, slot, window),
        |decisions, _| decisions,
    )
    .await
}

/// The first round in which a slot had another policy.
struct PolicyChange {
    round: RoundId,
    time_ms: u64,
    policy: Option<Digest>,
}

fn read(
    store: &Store,
    rewards: &RewardCache,
    ownerless: &Ownerless,
    slot: Slot,
    window: Window,
) -> Result<Decisions, StoreError> {
    let mut last_heads = BTreeMap::new();
    let mut changes = Vec::new();
    let mut first_round = None;
    // The outer `None` is before the first round; the inner one is a round without a policy.
    let mut previous_policy: Option<Option<Digest>> = None;
    window.read(store, |bucket, head| {
        let policy = policy_of(&head, slot);
        if previous_policy.is_some_and(|previous| previous != policy) {
            changes.push(PolicyChange { round: head.round, time_ms: head.now_ms, policy });
        }
        previous_policy = Some(policy);

        first_round.get_or_insert(head.round);
        last_heads.insert(bucket, head);
    })?;

    let mut moves = BTreeMap::new();
    if slot == Slot::Ban
        && let Some(first) = first_round
    {
        let stopped_in = read_moves(store, first, |moved| {
            let of_bucket: &mut Tally = moves.entry(window.bucket_of(moved.round)).or_default();
            of_bucket.add(moved.to.name(), non_empty(&moved.reason), None);
        })?;
        // If there were too many moves, the buckets up to that round are incomplete.
        last_heads.retain(|bucket, _| stopped_in.is_none_or(|round| *bucket > window.bucket_of(round)));
    }

    let mut buckets = Vec::new();
    for (bucket, head) in last_heads {
        let decisions = match slot {
            Slot::Ban => moves.remove(&bucket).unwrap_or_default().into_decisions(),
            Slot::Reward | Slot::Check | Slot::Signing => of_round(store, rewards, ownerless, slot, &head)?,
        };
        buckets.push(DecisionBucket { round: head.round.0, time_ms: head.now_ms, decisions });
    }

    Ok(Decisions { buckets, swaps: describe_swaps(store, changes)? })
}

fn describe_swaps(store: &Store, changes: Vec<PolicyChange>) -> Result<Vec<Swap>, StoreError> {
    let mut swaps = Vec::new();
    for PolicyChange { round, time_ms, policy } in changes {
        let name = non_empty(&description_of(store, policy)?.name);
        swaps.push(Swap { round: round.0, time_ms, digest: policy.map(|digest| digest.to_string()), name });
    }
    Ok(swaps)
}

/// What the reward policy or the check decided in a round. The other slots decide nothing about most members.
pub(super) fn of_round(
    store: &Store,
    rewards: &RewardCache,
    ownerless: &Ownerless,
    slot: Slot,
    head: &RoundRecord,
) -> Result<Vec<Decision>, StoreError> {
    match (slot, head.checks) {
        (Slot::Reward, _) => rewards.get(store, ownerless, head.round),
        (Slot::Check, Some(checks)) => Ok(check_decisions(checks)),
        (Slot::Check | Slot::Ban | Slot::Signing, _) => Ok(Vec::new()),
    }
}

fn check_decisions(checks: CheckCounts) -> Vec<Decision> {
    let mut decisions = Vec::new();
    for (outcome, nodes) in [("passed", checks.passed), ("failed", checks.failed), ("unknown", checks.unknown)] {
        if nodes > 0 {
            decisions.push(Decision { outcome, reason: None, withheld: None, nodes: nodes.into(), points: None });
        }
    }
    decisions
}

/// Visits the changes of standing since a round that no operator made, newest first. If there are too many, it returns
/// the round in which it stopped.
pub(super) fn read_moves(
    store: &Store,
    since: RoundId,
    mut visit: impl FnMut(&Move),
) -> Result<Option<RoundId>, StoreError> {
    let mut seek = None;
    let mut count = 0;
    loop {
        let page = store.moves(None, seek, MAX_PAGE_ITEMS.into())?;
        count += page.items.len();

        for moved in page.items.iter().rev() {
            if moved.round >= since && !matches!(moved.by, MoveCause::Operator(_)) {
                visit(moved);
            }
        }

        match page.previous.filter(|oldest| oldest.round >= since) {
            None => return Ok(None),
            Some(oldest) if count >= MAX_MOVES => return Ok(Some(oldest.round)),
            Some(oldest) => seek = Some(Seek::Before(oldest)),
        }
    }
}

fn policy_of(round: &RoundRecord, slot: Slot) -> Option<Digest> {
    round.slot_record(slot)?.policy
}

fn description_of(store: &Store, policy: Option<Digest>) -> Result<Description, StoreError> {
    let row = policy.map(|policy| store.past_policy(policy)).transpose()?.flatten();
    Ok(row.map(|row| row.description).unwrap_or_default())
}

/// The number of members and their points, by outcome and reason.
#[derive(Debug)]
struct Tally<Reason = Option<String>>(BTreeMap<(&'static str, Reason), Total>);

#[derive(Debug, Default)]
struct Total {
    nodes: u64,
    points: Option<i64>,
}

impl<Reason> Default for Tally<Reason> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<Reason: Ord> Tally<Reason> {
    fn add(&mut self, outcome: &'static str, reason: Reason, points: Option<i64>) {
        let total = self.0.entry((outcome, reason)).or_default();
        total.nodes += 1;
        total.points = points.map(|points| total.points.unwrap_or(0).saturating_add(points));
    }

    /// The most frequent decision comes first.
    fn into_decisions_with(self, explain: impl Fn(Reason) -> (Option<String>, Option<&'static str>)) -> Vec<Decision> {
        let mut decisions = Vec::new();
        for ((outcome, reason), Total { nodes, points }) in self.0 {
            let (reason, withheld) = explain(reason);
            decisions.push(Decision { outcome, reason, withheld, nodes, points });
        }

        decisions.sort_by_key(|decision| std::cmp::Reverse(decision.nodes));
        decisions
    }
}

impl Tally {
    fn into_decisions(self) -> Vec<Decision> {
        self.into_decisions_with(|reason| (reason, None))
    }
}

/// The counted rewards of the rounds that readers have asked for. A settled round never changes.
#[derive(Debug, Default)]
pub struct RewardCache(Mutex<BTreeMap<RoundId, Vec<Decision>>>);

impl RewardCache {
    fn get(&self, store: &Store, ownerless: &Ownerless, round: RoundId) -> Result<Vec<Decision>, StoreError> {
        if let Some(known) = self.0.lock().get(&round) {
            return Ok(known.clone());
        }

        // History may have deleted the round meanwhile.
        let Some(record) = store.round(round)? else { return Ok(Vec::new()) };
        let description = description_of(store, policy_of(&record, Slot::Reward))?;
        let causes = withheld::causes(&record, ownerless);
        let decisions = count_rewards(&record.points, &record.reasons, &causes, &description);

        let mut rounds = self.0.lock();
        if rounds.len() >= CACHED_ROUNDS {
            rounds.clear();
        }
        rounds.insert(round, decisions.clone());
        Ok(decisions)
    }
}

/// The slices have one item for each member, but `reasons` is empty if the policy made no decision.
fn count_rewards(
    points: &[i64],
    reasons: &[u16],
    causes: &[Option<&'static str>],
    description: &Description,
) -> Vec<Decision> {
    let mut tally = Tally::default();
    for ((&points, &reason), &cause) in points.iter().zip(reasons).zip(causes) {
        let outcome = match points {
            1.. => "paid",
            0 => "unpaid",
            _ => "charged",
        };
        tally.add(outcome, (reason, cause.filter(|_| points == 0)), Some(points));
    }

    tally.into_decisions_with(|(code, cause)| (non_empty(description.reason_text(code)), cause))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rewards_are_counted_by_outcome_and_reason() {
        let description = Description { reasons: vec!["was up".into(), "was slow".into()], ..Description::default() };
        let counted = count_rewards(&[10, 0, 12, -3, 5], &[1, 0, 1, 2, 2], &[None; 5], &description);

        let rows: Vec<_> =
            counted.iter().map(|one| (one.outcome, one.reason.as_deref(), one.nodes, one.points)).collect();
        let expected = [
            ("paid", Some("was up"), 2, Some(22)),
            ("charged", Some("was slow"), 1, Some(-3)),
            ("paid", Some("was slow"), 1, Some(5)),
            ("unpaid", None, 1, Some(0)),
        ];
        assert_eq!(rows, expected);
        assert_eq!(count_rewards(&[0, 0], &[], &[None; 2], &description), []);
    }

    #[test]
    fn only_unpaid_members_are_counted_by_the_cause_that_withheld_their_points() {
        let causes = [Some("no_owner"), Some("no_owner"), Some("points_limited"), None];
        let counted = count_rewards(&[0, 0, 4, 0], &[0; 4], &causes, &Description::default());

        let rows: Vec<_> = counted.iter().map(|one| (one.outcome, one.withheld, one.nodes)).collect();
        assert_eq!(rows, [("unpaid", Some("no_owner"), 2), ("paid", None, 1), ("unpaid", None, 1)]);
    }
}
