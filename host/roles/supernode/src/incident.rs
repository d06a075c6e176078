//! Finds a member's last incident among its changes of standing, and the cause of such a change.

use std::cmp::Reverse;

use api::members::{Cause, CauseKind};
use kernel::{MemberNumber, Move, MoveCause, NodeId, RoundId, Standing};
use store::{Store, StoreError};
use wire::message::Incident;

/// Changes of standing per read.
pub const PAGE: usize = 1_000;

/// A member's current key and its number.
pub type MemberKeys = (NodeId, MemberNumber);

/// What failed when a policy banned a member in a round. `node` is its current key. Blocks the thread.
pub fn read_ban_cause(store: &Store, node: &NodeId, round: RoundId) -> Result<Option<Cause>, StoreError> {
    Ok(store.ban_in(node, round)?.and_then(|ban| Cause::of_ban(ban.grounds.as_ref()?)))
}

/// What failed when a policy changed a member's standing. Without the settlement, which takes long to read, only the
/// causes of bans and the fact of a failed check are known. Blocks the thread.
pub fn read_cause(store: &Store, (node, number): MemberKeys, moved: &Move) -> Result<Option<Cause>, StoreError> {
    if !matches!(moved.by, MoveCause::Policy(_)) || !moved.to.is_worse_than(Standing::Good) {
        return Ok(None);
    }
    if moved.to == Standing::Banned {
        return read_ban_cause(store, &node, moved.round);
    }
    let failed = store.round_of_members(moved.round, &[number])?.filter(|record| record.has_failed_check(number));
    Ok(failed.map(|_| Cause::new(CauseKind::FailedCheck, None)))
}

/// Reads the current or latest incident of a member that has this standing. Blocks the thread.
pub fn read_last(store: &Store, node: NodeId, standing: Standing) -> Result<Option<Incident>, StoreError> {
    let moves = store.moves(Some(node), None, PAGE)?.items;
    let bans = store.bans_of(&node)?;
    Ok(find_last(&moves, bans.last().map(|ban| &ban.moved), standing))
}

/// History keeps bans longer than other changes, so `last_ban` may be all that is left of an incident that lasts.
pub fn find_last(moves: &[Move], last_ban: Option<&Move>, standing: Standing) -> Option<Incident> {
    let lasting_ban = last_ban.filter(|_| matches!(standing, Standing::Banned | Standing::Probation));
    let mut moves: Vec<&Move> = moves.iter().chain(lasting_ban).collect();
    moves.retain(|moved| moved.from != Standing::Good || moved.to != Standing::Good);
    moves.sort_by_key(|moved| Reverse(moved.index));
    if let Some(start) = moves.iter().position(|moved| moved.from == Standing::Good) {
        moves.truncate(start + 1);
    }

    let bad = moves.iter().filter(|moved| moved.to.is_worse_than(Standing::Good));
    let worst = bad.reduce(|later, earlier| if earlier.to.is_worse_than(later.to) { earlier } else { later });
    let (worst, first) = worst.zip(moves.last())?;
    Some(Incident {
        standing: worst.to,
        reason: worst.reason.clone(),
        round: worst.round,
        time_ms: worst.now_ms,
        by_operator: matches!(worst.by, MoveCause::Operator(_)),
        began_ms: first.now_ms,
        ended_ms: moves.first().filter(|latest| latest.to == Standing::Good).map(|latest| latest.now_ms),
    })
}
