//! Reads what history has about one member in one round.
//!
//! Any part can be missing: the store deletes old rounds first, and later the changes of standing ("moves"). Only the
//! records of bans stay. A member's [`Grounds`] are what the supers saw of it in a round, with the policy's verdict.

use std::collections::BTreeSet;

use api::checks::MemberChecks;
use api::kinds::RecentRound;
use kernel::model::checks::CheckReport;
use kernel::model::members::Member;
use kernel::model::policies::Slot;
use kernel::model::rounds::{Condition, Exception, ExcuseKind, Presence, RoundFacts};
use kernel::model::standing::{BanRecord, Grounds, Hits};
use kernel::{Digest, LogIndex, MemberNumber, Move, MoveCause, NodeId, RoundId, RoundRecord, Seat, Standing, State};
use store::{MoveKey, Seek, Store, StoreError};
use supernode::incident::{self, PAGE};
use supernode::read_state::ReadState;
use supernode::round_keys::RoundKeys;
use views::name_of;
use wire::message::Incident;

use super::ExplainError;

/// Number of rounds whose presence is shown.
const RECENT_ROUNDS: u64 = 30;
/// Number of other members that are named.
const NAMED_OTHERS: usize = 10;

/// One member's part of a round.
pub(super) struct StoredRound {
    pub round: RoundId,
    pub record: Option<RoundRecord>,
    pub grounds: Option<Grounds>,
    /// `None` if the member was out, or the round is deleted.
    pub facts: Option<RoundFacts>,
    pub reward: Option<Reward>,
    pub exceptions: Vec<Exception>,
    /// The move that a guardrail held in the last settled round.
    pub last_held: Option<Standing>,
    pub recent: Vec<RecentRound>,
    /// The excuse of each recent round in which the member was down and had one.
    pub recent_excuses: Vec<ExcuseKind>,
    pub last_up: RoundId,
    pub moves: Vec<Move>,
    pub others: Option<Others>,
    pub ban_rounds: Vec<u64>,
    /// The member's last incident, whichever round this is.
    pub incident: Option<Incident>,
    /// The member's part of the round that led to its standing; `None` if that is neither warned nor worse.
    pub cause_grounds: Option<Grounds>,
}

/// The member's points in a round.
#[derive(Clone, Copy)]
pub(super) struct Reward {
    pub points: i64,
    /// The reward policy's reason code.
    pub reason: u16,
}

impl Reward {
    /// The reward of the member that has the position `at` in the record.
    fn of(record: &RoundRecord, at: usize) -> Self {
        let points = record.points.get(at).copied().unwrap_or(0);
        let reason = record.reasons.get(at).copied().unwrap_or(0);
        Self { points, reason }
    }
}

/// The other members that were warned, suspended or banned in a round.
pub(super) struct Others {
    pub hits: Hits,
    /// The changes of standing of the first few.
    pub named: Vec<Move>,
}

impl Others {
    /// The record of the member's `ban` has the counts. Without a ban, the round's stored changes are counted, and the
    /// result is `None` if some of them may be deleted.
    fn read(
        store: &Store,
        own: &[Move],
        round: RoundId,
        record: Option<&RoundRecord>,
        ban: Option<&BanRecord>,
    ) -> Result<Option<Self>, StoreError> {
        let RoundMoves { count, hits, named } = read_others(store, own, round)?;

        // The oldest changes are deleted first, so those of the round are complete if an older one is stored.
        let is_complete = record.is_some_and(|record| record.moves as usize <= count)
            || store.moves_since()?.is_some_and(|since| since.round < Some(round));
        Ok(match ban {
            Some(ban) => Some(Self { hits: ban.others, named }),
            None if is_complete => Some(Self { hits, named }),
            None => None,
        })
    }
}

impl StoredRound {
    /// Reads the `requested` round. The default is the round that led to the member's standing, or else `settled`.
    pub fn read(
        cluster: &impl ReadState,
        store: &Store,
        (node, member): (NodeId, &Member),
        requested: Option<RoundId>,
        settled: RoundId,
    ) -> Result<Self, ExplainError> {
        let bans = store.bans_of(&node)?;
        // Bans from before feature level 3 are only among the changes of standing.
        let latest_moves = store.moves(Some(node), None, PAGE)?.items;
        let known_moves = bans.iter().map(|ban| &ban.moved).chain(&latest_moves);

        let standing = member.imposed_standing();
        let cause_round = round_of_standing(member, known_moves.clone());
        let round = requested.or(cause_round).unwrap_or(settled);

        let bans_of_round = bans.iter().filter(|ban| ban.moved.round == round);
        let moves = read_own_moves(store, node, round, &bans)?;
        let record = store.round(round)?;
        if requested.is_some() && record.is_none() && moves.is_empty() {
            return Err(ExplainError::UnknownRound { round, settled });
        }

        // A key that was removed and joined again has had several numbers.
        let mut numbers = store.past_numbers(&node)?;
        numbers.push(member.profile.number);
        let row = record.as_ref().and_then(|record| Some((record, row_of(record, &numbers)?)));

        let ban = bans_of_round.clone().find(|ban| ban.grounds.is_some());
        let grounds = match (ban, row) {
            (Some(ban), _) => ban.grounds.clone(),
            (None, Some((record, at))) => Some(read_grounds(cluster, store, record, at)?),
            (None, None) => None,
        };
        let reward = row.map(|(record, at)| Reward::of(record, at));

        let mut exceptions = exceptions_in(record.as_ref(), &numbers);
        // The record of a ban outlives the round's exceptions. A ban against the verdict can only be a postponed one.
        let verdict = ban.and_then(|ban| ban.grounds.as_ref()?.verdict);
        if exceptions.is_empty() && verdict.is_some_and(|verdict| verdict.standing != Standing::Banned) {
            exceptions.push(Exception::EarlierBan);
        }
        let last_exceptions = if round == settled {
            exceptions.clone()
        } else {
            exceptions_in(store.round_of_members(settled, &numbers)?.as_ref(), &numbers)
        };

        let recent_facts = read_recent(store, &numbers, round)?;
        let recent: Vec<_> = recent_facts.iter().map(|facts| facts.map_or(RecentRound::Out, RecentRound::of)).collect();
        let down_rounds = recent_facts.iter().flatten().filter(|facts| facts.condition == Condition::Down);
        let rounds_since_up = recent.iter().rev().position(|seen| *seen == RecentRound::Up);
        let recently_up = rounds_since_up.map(|ago| RoundId(round.0 - ago as u64));
        let last_ups = bans_of_round.map(|ban| ban.last_up).chain(recently_up).chain([member.hot.last_up]);

        let others = Others::read(store, &moves, round, record.as_ref(), ban)?;

        let ban_rounds = known_moves.filter(|moved| moved.to == Standing::Banned).map(|moved| moved.round.0);
        let cause_grounds = match cause_round {
            None => None,
            Some(cause_round) if cause_round == round => grounds.clone(),
            Some(cause_round) => match bans.iter().find(|ban| ban.moved.round == cause_round) {
                Some(ban) => ban.grounds.clone(),
                None => read_member_grounds(cluster, store, member, cause_round)?,
            },
        };
        let last_ban = bans.last().map(|ban| &ban.moved);

        Ok(Self {
            round,
            incident: incident::find_last(&latest_moves, last_ban, standing),
            cause_grounds,
            grounds,
            facts: record.as_ref().and_then(|record| facts_in(record, &numbers)),
            reward,
            exceptions,
            last_held: last_exceptions.into_iter().find_map(Exception::held_standing),
            last_up: last_ups.filter(|up| *up <= round).max().unwrap_or_default(),
            recent,
            recent_excuses: down_rounds.filter_map(|facts| Some(facts.excuse?.kind)).collect(),
            moves,
            others,
            ban_rounds: ban_rounds.collect::<BTreeSet<_>>().into_iter().collect(),
            record,
        })
    }

    /// The policy that had a slot in this round.
    pub fn policy(&self, slot: Slot) -> Option<Digest> {
        if slot == Slot::Check {
            return self.grounds.as_ref()?.checks.as_ref()?.policy;
        }
        let part = self.record.as_ref().and_then(|record| record.slot_record(slot));
        part.map_or_else(|| self.deciding_policy(), |part| part.policy)
    }

    /// The ban policy that changed the member's standing in this round.
    fn deciding_policy(&self) -> Option<Digest> {
        self.moves.iter().find_map(|moved| if let MoveCause::Policy(policy) = moved.by { Some(policy) } else { None })
    }
}

/// The latest round that gave the member its present standing; `None` unless that standing is worse than good.
fn round_of_standing<'a>(member: &Member, moves: impl Iterator<Item = &'a Move>) -> Option<RoundId> {
    let standing = member.imposed_standing();
    if !standing.is_worse_than(Standing::Good) {
        return None;
    }

    // Below feature level 9, history has the ban of a listed member as a suspension.
    let standings = [standing, member.hot.standing];
    moves.filter(|moved| standings.contains(&moved.to)).map(|moved| moved.round).max()
}

/// The checks of all members in a stored round.
pub struct StoredChecks {
    round: RoundId,
    report: Box<CheckReport>,
    keys: RoundKeys,
    observers: Vec<(Seat, NodeId)>,
    reasons: Vec<String>,
}

impl StoredChecks {
    /// `None` if the round had no checks, or if they are no longer stored.
    pub fn read(cluster: &impl ReadState, store: &Store, record: &RoundRecord) -> Result<Option<Self>, StoreError> {
        if record.checks.is_none() {
            return Ok(None);
        }
        let Some((settle, keys)) = store.settlement(record.round)?.zip(RoundKeys::read(cluster, store, record)?) else {
            return Ok(None);
        };

        let observers = settle.observers();
        let Some(report) = settle.report.checks else { return Ok(None) };
        Ok(Some(Self { round: record.round, reasons: reasons_of(store, report.policy)?, report, keys, observers }))
    }

    /// The checks of the member that has the position `at` in the record.
    pub fn of(&self, at: usize, state: &State) -> Option<MemberChecks> {
        let at = self.keys.position(at)?;
        let results: Vec<_> = self.report.by_seat(at).collect();

        Some(MemberChecks::of(
            (self.round, self.report.mode, self.report.excused.get(at)),
            &results,
            |seat| name_of(state, &self.observers.iter().find(|(other, _)| *other == seat)?.1),
            &self.reasons,
        ))
    }
}

/// The texts of a policy's reason codes.
pub(super) fn reasons_of(store: &Store, policy: Option<Digest>) -> Result<Vec<String>, StoreError> {
    let row = policy.map(|policy| store.past_policy(policy)).transpose()?.flatten();
    Ok(row.map(|row| row.description.reasons).unwrap_or_default())
}

/// A member's part of a round; `None` unless the round is stored and the member was in its queue.
pub(super) fn read_member_grounds(
    cluster: &impl ReadState,
    store: &Store,
    member: &Member,
    round: RoundId,
) -> Result<Option<Grounds>, StoreError> {
    let Some(record) = store.round(round)? else { return Ok(None) };
    row_of(&record, &[member.profile.number]).map(|at| read_grounds(cluster, store, &record, at)).transpose()
}

/// The member's changes of standing in a round, in the order of the log. Its bans outlive the other changes.
fn read_own_moves(store: &Store, node: NodeId, round: RoundId, bans: &[BanRecord]) -> Result<Vec<Move>, StoreError> {
    let mut moves = store.moves(Some(node), Some(start_of(round)), PAGE)?.items;
    moves.retain(|moved| moved.round == round);

    let of_round = bans.iter().filter(|ban| ban.moved.round == round);
    moves.extend(of_round.map(|ban| ban.moved.clone()));
    moves.sort_by_key(|moved| moved.index);
    moves.dedup();
    Ok(moves)
}

/// The position before all changes of standing of a round.
const fn start_of(round: RoundId) -> Seek<MoveKey> {
    Seek::After(MoveKey { round, index: LogIndex(0), node: NodeId([0; 32]) })
}

/// Reads the part of the member that has the position `at` in the record.
fn read_grounds(
    cluster: &impl ReadState,
    store: &Store,
    record: &RoundRecord,
    at: usize,
) -> Result<Grounds, StoreError> {
    let position = RoundKeys::read(cluster, store, record)?.and_then(|keys| keys.position(at));
    Ok(match (store.settlement(record.round)?, position) {
        (Some(settle), Some(position)) => Grounds::of(&settle, position, &settle.observers()),
        _ => Grounds {
            presence: presence(record, at),
            facts: 0,
            sightings: Vec::new(),
            verdict: None,
            checks: None,
            readings: None,
        },
    })
}

fn exceptions_in(record: Option<&RoundRecord>, numbers: &[MemberNumber]) -> Vec<Exception> {
    let Some(record) = record else { return Vec::new() };
    let mut exceptions: Vec<Exception> = numbers.iter().flat_map(|number| record.exceptions_of(*number)).collect();
    // A member that leaves has the same exception for both policies.
    exceptions.dedup();
    exceptions
}

fn facts_in(record: &RoundRecord, numbers: &[MemberNumber]) -> Option<RoundFacts> {
    numbers.iter().find_map(|number| record.facts_of(*number))
}

fn row_of(record: &RoundRecord, numbers: &[MemberNumber]) -> Option<usize> {
    numbers.iter().find_map(|number| record.members.binary_search(number).ok())
}

fn presence(record: &RoundRecord, at: usize) -> Presence {
    record.presence.get(at).copied().map_or(Presence::Unknown, Presence::from_code)
}

/// The member's facts in the stored rounds up to `last`, oldest first. An item is `None` if the member was out.
fn read_recent(store: &Store, numbers: &[MemberNumber], last: RoundId) -> Result<Vec<Option<RoundFacts>>, StoreError> {
    let mut recent = Vec::new();
    for round in (last.0.saturating_sub(RECENT_ROUNDS - 1)..=last.0).rev() {
        let Some(record) = store.round_of_members(RoundId(round), numbers)? else { break };
        recent.push(facts_in(&record, numbers));
    }
    recent.reverse();
    Ok(recent)
}

/// The stored changes of standing of a round.
#[derive(Default)]
struct RoundMoves {
    /// Number of all changes.
    count: usize,
    /// The numbers of other members that were hit: warned, suspended or banned.
    hits: Hits,
    /// The changes of the first few members that were hit.
    named: Vec<Move>,
}

/// Counts the changes of a round. `own` are the member's changes in that round. They identify the member by the key
/// that it had then, which may have been replaced since.
fn read_others(store: &Store, own: &[Move], round: RoundId) -> Result<RoundMoves, StoreError> {
    let mut found = RoundMoves::default();
    let mut seek = Some(start_of(round));
    while seek.is_some() {
        let page = store.moves(None, seek, PAGE)?;
        seek = page.next.filter(|next| next.round == round).map(Seek::After);
        for moved in page.items.into_iter().filter(|moved| moved.round == round) {
            found.count += 1;
            if own.iter().any(|own| own.node == moved.node) {
                continue;
            }
            let is_hit = found.hits.count(&moved);
            if is_hit && found.named.len() < NAMED_OTHERS {
                found.named.push(moved);
            }
        }
    }

    Ok(found)
}
