//! Converts a follower's state for people, and its outages.

use kernel::RoundId;
use kernel::model::members::{Outage, OutageCause, OutageKind};

use super::{check_super_text, sanitize_text};
use crate::message::{LATEST_OUTAGES, Malformed, StateReport};
use crate::pb;
use crate::pb::outage::{Cause, Kind};
use crate::text::Alphabet::{Plain, Printable};

const WORD_BYTES: usize = 32;
/// A status with the checks of all supers must still fit into one frame.
const CAUSE_BYTES: usize = 256;

pub fn read_state(state: pb::OwnState) -> Result<StateReport, Malformed> {
    Ok(StateReport {
        word: Printable.check(state.word, WORD_BYTES, "a state that is too long or not printable")?,
        cause: Plain.check(state.cause, CAUSE_BYTES, "a cause that is too long or not printable")?,
        since_ms: state.since_ms,
        cure: Plain.check(state.cure, CAUSE_BYTES, "a cure that is too long or not printable")?,
    })
}

pub fn write_state(state: &StateReport) -> pb::OwnState {
    pb::OwnState {
        word: state.word.clone(),
        cause: Plain.sanitize(&state.cause, CAUSE_BYTES),
        since_ms: state.since_ms,
        cure: Plain.sanitize(&state.cure, CAUSE_BYTES),
    }
}

/// Reads the first [`LATEST_OUTAGES`], because a later release may send more.
pub fn read_outages(outages: Vec<pb::Outage>) -> Result<Vec<Outage>, Malformed> {
    outages.into_iter().take(LATEST_OUTAGES).map(read_outage).collect()
}

fn read_outage(outage: pb::Outage) -> Result<Outage, Malformed> {
    let kind = match outage.kind() {
        Kind::Down => OutageKind::Down,
        Kind::Doubtful => OutageKind::Doubtful,
        Kind::Maintenance => OutageKind::Maintenance,
    };

    let pb::Outage { round, from_ms, until_ms, has_never_served, count, between_ms, .. } = outage;
    let cause = match outage.cause() {
        Cause::NoAnswer => OutageCause::NoAnswer,
        Cause::NoConnection => OutageCause::NoConnection,
        Cause::FailedCheck => OutageCause::FailedCheck { text: check_super_text(outage.check)?, timed_reason: None },
        Cause::Stopped => OutageCause::Stopped,
        Cause::Banned => OutageCause::Banned,
        Cause::Outdated => OutageCause::Outdated,
    };

    Ok(Outage { round: RoundId(round), from_ms, until_ms, kind, cause, has_never_served, count, between_ms })
}

pub fn write_outage(outage: &Outage) -> pb::Outage {
    let kind = match outage.kind {
        OutageKind::Down => Kind::Down,
        OutageKind::Doubtful => Kind::Doubtful,
        OutageKind::Maintenance => Kind::Maintenance,
    };
    let cause = match &outage.cause {
        OutageCause::NoAnswer => Cause::NoAnswer,
        OutageCause::NoConnection => Cause::NoConnection,
        OutageCause::FailedCheck { .. } | OutageCause::FailedExchange { .. } => Cause::FailedCheck,
        OutageCause::Stopped => Cause::Stopped,
        OutageCause::Banned => Cause::Banned,
        OutageCause::Outdated => Cause::Outdated,
    };
    let check = &outage.cause.check_text().unwrap_or_default();

    pb::Outage {
        round: outage.round.0,
        from_ms: outage.from_ms,
        until_ms: outage.until_ms,
        kind: kind.into(),
        cause: cause.into(),
        check: sanitize_text(check),
        has_never_served: outage.has_never_served,
        count: outage.count,
        between_ms: outage.between_ms,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outages_round_trip_and_cannot_forge_lines() {
        for (kind, cause) in (0..3).cycle().zip(0..6) {
            let check = if cause == 2 { "answered 404".into() } else { String::new() };
            let sent = pb::Outage {
                kind,
                cause,
                check,
                round: 1,
                from_ms: 2,
                until_ms: Some(3),
                count: 4,
                between_ms: 5,
                has_never_served: true,
            };
            assert_eq!(write_outage(&read_outage(sent.clone()).unwrap()), sent);
        }

        assert!(read_outage(pb::Outage { cause: 2, check: "a\nb".into(), ..Default::default() }).is_err());
        assert!(read_state(pb::OwnState { cause: "a\nb".into(), ..Default::default() }).is_err());
        assert_eq!(read_outages(vec![pb::Outage::default(); 9]).unwrap().len(), LATEST_OUTAGES);
    }
}
