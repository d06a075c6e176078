//! Finds the failed check for which a member waits outside the pool, although its last checks have passed.

use api::checks::MemberChecks;
use kernel::{NodeId, RoundId, State};
use store::{Store, StoreError};
use supernode::read_state::ReadState;

use super::member_checks;
use super::stored::read_member_grounds;

/// Number of rounds that are searched backwards. The pool knows only when a failure ended, and the last rounds before
/// that end may have no result.
const SEARCHED_ROUNDS: usize = 4;

/// The latest round that can have the failed check; `None` unless the member waits after failures.
pub(crate) fn round_to_search(node: &NodeId, state: &State) -> Option<RoundId> {
    let member = state.members.get(node).filter(|member| !state.is_in_pool(member))?;
    state.last_failed_round(member)
}

/// The member's latest checks with a failure, up to the round `latest`. Blocks the thread.
pub(crate) fn read_last_failure(
    cluster: &impl ReadState,
    store: &Store,
    node: &NodeId,
    latest: RoundId,
) -> Result<Option<MemberChecks>, StoreError> {
    let Some(member) = cluster.read_state(|state| state.members.get(node).cloned()) else { return Ok(None) };

    let shows_addresses = false;
    for round in (1..=latest.0).rev().take(SEARCHED_ROUNDS).map(RoundId) {
        let grounds = read_member_grounds(cluster, store, &member, round)?;
        let checks = member_checks(cluster, store, round, grounds.as_ref(), shows_addresses)?;
        if checks.as_ref().is_some_and(|checks| checks.any_failure().is_some()) {
            return Ok(checks);
        }
    }
    Ok(None)
}
