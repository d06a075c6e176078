//! Bans and changes of standing.

use api::json::{non_empty, nonzero_round, operator_name};
use api::kinds::AutomaticMove;
use api::members::Cause;
use api::standing::{BanView, MoveView};
use kernel::{Move, MoveCause, RoundId, State};

use crate::{cause_of_return, name_of};

/// Converts a change from history or from an event.
pub fn move_view(moved: &Move, state: &State) -> MoveView {
    let (by, policy) = match moved.by {
        MoveCause::Policy(digest) => (AutomaticMove::Policy.name(), Some(digest.into())),
        MoveCause::Host => (AutomaticMove::Host.name(), None),
        MoveCause::Operator(by) => (operator_name(by), None),
    };

    MoveView {
        index: moved.index.0,
        node: moved.node.into(),
        name: name_of(state, &moved.node),
        round: nonzero_round(moved.round),
        time_ms: moved.now_ms,
        from: moved.from.into(),
        to: moved.to.into(),
        strikes: moved.strikes,
        until_round: moved.until.map(|until| until.0),
        until_ms: moved.until.map(|until| until_ms(moved, until, state)),
        reason: non_empty(&moved.reason),
        by: by.into(),
        policy,
        cause: None,
    }
}

/// Estimates the end of the round `until`. The estimate starts from the time of the change, so that later reads return
/// the same value. Earlier releases did not store the length of the rounds.
fn until_ms(moved: &Move, until: RoundId, state: &State) -> u64 {
    let interval_ms = moved.interval_ms.unwrap_or(state.settings.active.interval_ms);
    moved.now_ms.saturating_add(until.since(moved.round).saturating_mul(interval_ms))
}

/// Converts a ban from history. Whether it still applies is read from the state.
pub fn ban_view(moved: &Move, cause: Option<Cause>, state: &State) -> BanView {
    let member = state.members.get(&state.latest_key(&moved.node));
    let member = member.filter(|member| member.has_ban_of(moved));
    let ban = member.and_then(|member| member.imposed_ban(state.rounds.settled));

    // The cause of the ban stays, but its cure is done.
    let returned = member.and_then(|member| cause_of_return(member, state));
    let cause = match (cause, returned) {
        (Some(cause), Some(now)) => Some(Cause { cure: format!("The node {}. Keep it running.", now.text), ..cause }),
        (cause, _) => cause,
    };

    let mut began = move_view(moved, state).caused_by(cause);
    // New settings have moved its last round.
    if let Some(ban) = ban.filter(|ban| Some(ban.until) != moved.until) {
        began.until_round = Some(ban.until.0);
        began.until_ms = if ban.is_over { began.until_ms } else { Some(state.round_end_ms(ban.until)) };
    }
    BanView { began, active: ban.is_some(), over: ban.map(|ban| ban.is_over) }
}
