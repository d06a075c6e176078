//! Finds a member's last incident among its changes of standing.

use std::cmp::Reverse;

use kernel::{Move, MoveCause, NodeId, Standing};
use store::{Store, StoreError};
use wire::message::Incident;

/// Changes of standing per read.
pub const PAGE: usize = 1_000;

/// Reads the current or latest incident of a member that has this standing. Blocks the thread.
pub fn read_last(store: &Store, node: NodeId, standing: Standing) -> Result<Option<Incident>, StoreError> {
    let (moves, bans) = (store.moves(Some(node), None, PAGE)?.items, store.bans_of(&node)?);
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
    let worst = bad.reduce(|later, earlier| if earlier.to.is_worse_than(later.to) { earlier } else { later })?;
    Some(Incident {
        standing: worst.to,
        reason: worst.reason.clone(),
        round: worst.round,
        time_ms: worst.now_ms,
        by_operator: matches!(worst.by, MoveCause::Operator(_)),
        began_ms: moves.last()?.now_ms,
        ended_ms: moves.first().filter(|latest| latest.to == Standing::Good).map(|latest| latest.now_ms),
    })
}
