//! The introductions that two replicas exchange in their first messages.

use kernel::base::limits::REASON_BYTES;

use super::{check_printable, read_place, read_route, write_place, write_route};
use crate::message::Malformed;
use crate::pb;
use crate::raft::{ADDRESS_BYTES, Introduction, MemberHealth, Progress, REPLICAS, Removal, Route};

/// Reads an introduction.
///
/// # Errors
/// [`Malformed`].
pub fn read_introduction(from: pb::Introduction) -> Result<Introduction, Malformed> {
    if from.progress.len() > REPLICAS || from.health.len() > REPLICAS {
        return Err(Malformed("an introduction with too many replicas"));
    }
    Ok(Introduction {
        address: check_printable(from.address, ADDRESS_BYTES)?,
        membership_index: from.members_at,
        progress: from.progress.into_iter().map(read_progress).collect::<Result<_, _>>()?,
        removed_at: from.removed_at,
        health: from.health.into_iter().map(read_health).collect(),
    })
}

#[must_use]
pub fn write_introduction(from: Introduction) -> pb::Introduction {
    let progress = from.progress.into_iter().map(|row| pb::Progress {
        replica: row.replica,
        starts: row.starts,
        run: row.run,
        at_start: Some(write_place(row.at_start)),
        last: Some(write_place(row.last)),
    });
    let health = from.health.into_iter().map(|member| pb::MemberHealth {
        replica: member.replica,
        reachable: member.reachable,
        lag: member.lag,
        silent_ms: member.since_answer_ms,
        diverged: member.diverged,
    });
    pb::Introduction {
        address: from.address,
        members_at: from.membership_index,
        progress: progress.collect(),
        removed_at: from.removed_at,
        health: health.collect(),
    }
}

const fn read_health(from: pb::MemberHealth) -> MemberHealth {
    MemberHealth {
        replica: from.replica,
        reachable: from.reachable,
        lag: from.lag,
        since_answer_ms: from.silent_ms,
        diverged: from.diverged,
    }
}

fn read_progress(from: pb::Progress) -> Result<Progress, Malformed> {
    let missing = Malformed("progress without a log position");
    Ok(Progress {
        replica: from.replica,
        starts: from.starts,
        run: from.run,
        at_start: from.at_start.map(read_place).ok_or(missing)?,
        last: from.last.map(read_place).ok_or(missing)?,
    })
}

/// Reads the notification that a replica was removed.
///
/// # Errors
/// [`Malformed`].
pub fn read_removal(from: pb::RemovedRequest) -> Result<(Route, Removal), Malformed> {
    Ok((read_route(from.route)?, Removal { index: from.at, reason: check_printable(from.reason, REASON_BYTES)? }))
}

/// Writes the notification that a replica was removed.
#[must_use]
pub fn write_removal(by: Route, from: Removal) -> pb::RemovedRequest {
    pb::RemovedRequest { route: Some(write_route(by)), at: from.index, reason: from.reason }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::raft::LogPosition;

    #[test]
    fn introductions_and_removals_round_trip_within_their_limits() {
        let place = |index| LogPosition { term: 3, index };
        let progress = vec![Progress { replica: 4, starts: 2, run: u64::MAX, at_start: place(5), last: place(9) }];
        let health =
            vec![MemberHealth { replica: 4, reachable: true, lag: 3, since_answer_ms: Some(20), diverged: true }];
        let address = "10.0.0.1:7001".into();
        let ours = Introduction { address, membership_index: 7, progress, removed_at: Some(8), health };
        let bytes = write_introduction(ours.clone()).encode_to_vec();
        assert_eq!(read_introduction(pb::Introduction::decode(bytes.as_slice()).unwrap()), Ok(ours.clone()));
        let many = Introduction { progress: vec![ours.progress[0]; REPLICAS + 1], ..ours };
        assert!(read_introduction(write_introduction(many)).is_err());
        let route = Route { from: 1, to: 2 };
        let ours = Removal { index: 5, reason: "old hardware".into() };
        assert_eq!(read_removal(write_removal(route, ours.clone())), Ok((route, ours)));
    }
}
