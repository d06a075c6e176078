//! Reads what history has about one member in one round. Rounds are deleted first, then changes of standing. Bans stay.

use std::collections::BTreeSet;

use api::view::{MemberChecks, name_of};
use kernel::checks::report::CheckReport;
use kernel::members::Member;
use kernel::policies::interface::Slot;
use kernel::round::Presence;
use kernel::round::blame::ExcuseKind;
use kernel::round::facts::{Condition, Observation, RoundFacts};
use kernel::settlement::exceptions::Exception;
use kernel::settlement::grounds::{BanRecord, Grounds, Hits};
use kernel::{Digest, LogIndex, MemberNumber, Move, MoveCause, NodeId, RoundId, RoundRecord, Seat, Standing, State};
use store::{MoveKey, Seek, Store, StoreError};
use supernode::incident::{self, PAGE};
use supernode::read_state::ReadState;
use supernode::round_keys::RoundKeys;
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
    /// The changes of the first of them.
    pub named: Vec<Move>,
}

impl Others {
    /// `None` if some changes of the round may be deleted, and the member has no `ban` that has counted them.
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
    pub fn read(
        cluster: &impl ReadState,
        store: &Store,
        (node, member): (NodeId, &Member),
        requested: Option<RoundId>,
        settled: RoundId,
    ) -> Result<Self, ExplainError> {
        let bans = store.bans_of(&node)?;
        // Bans from before feature level 3 are only among the changes of standing.
        let latest = store.moves(Some(node), None, PAGE)?.items;
        let known = bans.iter().map(|ban| &ban.moved).chain(&latest);

        let standing = member.imposed_standing();
        // Below feature level 9, history has the ban of a listed member as a suspension.
        let causes = [standing, member.hot.standing];
        let cause = known.clone().filter(|moved| causes.contains(&moved.to) && standing.is_worse_than(Standing::Good));
        let cause_round = cause.map(|moved| moved.round).max();
        let round = requested.or(cause_round).unwrap_or(settled);

        let of_round = bans.iter().filter(|ban| ban.moved.round == round);
        let moves = read_own_moves(store, node, round, &bans)?;
        let record = store.round(round)?;
        if requested.is_some() && record.is_none() && moves.is_empty() {
            return Err(ExplainError::UnknownRound { round, settled });
        }

        // A key that was removed and joined again has had several numbers.
        let mut numbers = store.past_numbers(&node)?;
        numbers.push(member.profile.number);
        let row = record.as_ref().and_then(|record| Some((record, row_of(record, &numbers)?)));

        let ban = of_round.clone().find(|ban| ban.grounds.is_some());
        let grounds = match (ban, row) {
            (Some(ban), _) => ban.grounds.clone(),
            (None, Some((record, at))) => Some(read_grounds(cluster, store, record, at)?),
            (None, None) => None,
        };
        let reward = row.map(|(record, at)| Reward::of(record, at));

        let mut exceptions = exceptions_in(record.as_ref(), &numbers);
        // A ban outlives its round. Only a ban that was postponed takes effect against the verdict.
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
        let down = recent_facts.iter().flatten().filter(|facts| facts.condition == Condition::Down);
        let seen_up =
            recent.iter().rev().position(|seen| *seen == RecentRound::Up).map(|ago| RoundId(round.0 - ago as u64));
        let last_ups = of_round.clone().map(|ban| ban.last_up).chain(seen_up).chain([member.hot.last_up]);

        let others = Others::read(store, &moves, round, record.as_ref(), ban)?;

        let ban_rounds = known.clone().filter(|moved| moved.to == Standing::Banned).map(|moved| moved.round.0);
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
            incident: incident::find_last(&latest, last_ban, standing),
            cause_grounds,
            grounds,
            facts: record.as_ref().and_then(|record| facts_in(record, &numbers)),
            reward,
            exceptions,
            last_held: last_exceptions.into_iter().find_map(Exception::held_standing),
            last_up: last_ups.filter(|up| *up <= round).max().unwrap_or_default(),
            recent,
            recent_excuses: down.filter_map(|facts| Some(facts.excuse?.kind)).collect(),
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
        _ => Grounds { presence: presence(record, at), facts: 0, sightings: Vec::new(), verdict: None, checks: None },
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

kernel::named_enum! {
    /// How a member was seen in one of the rounds up to the explained one.
    pub(super) enum RecentRound {
        Up = "up",
        Down = "down",
        FailedCheck = "failed",
        Doubtful = "suspect",
        Maintenance = "maintenance",
        Unknown = "unknown",
        /// Not in the queue.
        Out = "out",
    }
}

impl RecentRound {
    fn of(facts: RoundFacts) -> Self {
        match facts.condition {
            Condition::Up => Self::Up,
            Condition::Down if facts.observation == Observation::FailedCheck => Self::FailedCheck,
            Condition::Down => Self::Down,
            Condition::Doubtful => Self::Doubtful,
            Condition::Maintenance => Self::Maintenance,
            Condition::Unobserved => Self::Unknown,
            Condition::Out => Self::Out,
        }
    }
}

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
    /// The other members that were hit.
    hits: Hits,
    /// The first of them.
    named: Vec<Move>,
}

/// `own` are the member's changes in this round. They have the key of their time, which may have been replaced since.
fn read_others(store: &Store, own: &[Move], round: RoundId) -> Result<RoundMoves, StoreError> {
    let mut found = RoundMoves::default();
    let mut seek = Some(start_of(round));
    while seek.is_some() {
        let page = store.moves(None, seek, PAGE)?;
        seek = page.next.filter(|next| next.round == round).map(Seek::After);
        for moved in page.items.into_iter().filter(|moved| moved.round == round) {
            found.count += 1;
            if own.iter().all(|own| own.node != moved.node)
                && found.hits.count(&moved)
                && found.named.len() < NAMED_OTHERS
            {
                found.named.push(moved);
            }
        }
    }

    Ok(found)
}
