//! The checks that a partial report must pass before it is merged.

use core::fmt;

use crate::base::envelope::{PARTIAL_TYPE, verify};
use crate::base::limits::PONG_ADDRESS_CHARS;
use crate::model::members::is_printable;
use crate::model::rounds::{Indexed, OpenRound, PartialReport, SeatRow, SignedPartialReport};
use crate::{ClusterId, RoundId, Seat, State};

/// The reason for rejecting a partial report. The leader then treats the report as missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartialError {
    /// Its signer has no seat.
    NoSeat,
    /// It names another seat than its signer's.
    WrongSeat {
        /// The signer's seat.
        expected: Seat,
        /// The seat in the report.
        found: Seat,
    },
    /// The signature is not valid for these bytes and this key.
    Signature,
    /// The bytes cannot be decoded.
    Encoding,
    /// It belongs to another cluster, or to another incarnation of this one.
    Cluster {
        /// The cluster in the report.
        found: String,
    },
    /// Its signer was promoted after the round's base was settled.
    TooNew {
        /// The signer takes part only in rounds with this base or a later one.
        from: RoundId,
    },
    /// Its round, term and base are not open.
    NotOpen {
        /// The round in the report.
        found: OpenRound,
    },
    /// A column or list does not fit the queue, contradicts another one, or contains an invalid value.
    Length {
        /// The name of that column or list.
        what: &'static str,
    },
    /// The seat's report has already arrived, or the round is already being settled.
    Duplicate,
}

impl fmt::Display for PartialError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSeat => f.write_str("the signer is not a super of this cluster"),
            Self::WrongSeat { expected, found } => {
                write!(f, "the report names seat {found}, but its signer has seat {expected}")
            }
            Self::Signature => f.write_str("the signature is not valid"),
            Self::Encoding => f.write_str("the report cannot be decoded; do both supers run the same release?"),
            Self::Cluster { found } => write!(f, "the report is for the cluster {found}"),
            Self::TooNew { from } => write!(f, "the signer takes part only in rounds with base {from} or later"),
            Self::NotOpen { found } => {
                write!(f, "round {} of term {} with base {} is not open", found.round, found.term, found.base)
            }
            Self::Length { what } => write!(f, "the column `{what}` is invalid or does not fit the queue"),
            Self::Duplicate => f.write_str("the seat has already reported, or the round is already being settled"),
        }
    }
}

impl core::error::Error for PartialError {}

/// Checks who signed a partial report, and that it belongs to this cluster.
pub fn check(signed: &SignedPartialReport, state: &State) -> Result<PartialReport, PartialError> {
    check_signer(signed, &state.group.seats, &state.group.cluster)
}

/// Like [`check`], for the seats of an earlier state.
pub(crate) fn check_signer(
    signed: &SignedPartialReport,
    seats: &[SeatRow],
    cluster: &ClusterId,
) -> Result<PartialReport, PartialError> {
    // The payload is decoded only when it is known to come from a super.
    let row = seats.iter().find(|row| row.holder.node == signed.signer).ok_or(PartialError::NoSeat)?;
    if !verify(&signed.signer, PARTIAL_TYPE, &signed.payload, &signed.signature) {
        return Err(PartialError::Signature);
    }

    // A valid signature does not show that the report was made for this seat and this cluster.
    let partial: PartialReport = minicbor::decode(&signed.payload).map_err(|_| PartialError::Encoding)?;
    if partial.seat != row.seat {
        return Err(PartialError::WrongSeat { expected: row.seat, found: partial.seat });
    }
    if partial.cluster != cluster.to_string() {
        return Err(PartialError::Cluster { found: partial.cluster });
    }
    if !row.takes_part(&partial.open) {
        return Err(PartialError::TooNew { from: row.first_base });
    }
    Ok(partial)
}

/// Checks that columns and lists are valid and fit a queue of `len` members.
pub fn check_lengths(partial: &PartialReport, len: usize) -> Result<(), PartialError> {
    fn fits<T>(list: &[Indexed<T>], len: usize) -> bool {
        list.is_sorted_by(|a, b| a.index < b.index) && list.last().is_none_or(|last| (last.index as usize) < len)
    }

    let addresses = &partial.addresses;
    let columns = [
        ("pinged", partial.pinged.is_well_formed(len)),
        ("answered", partial.answered.is_well_formed(len) && partial.answered.is_subset(&partial.pinged)),
        ("void", partial.void.is_well_formed(len) && partial.void.is_disjoint(&partial.pinged)),
        ("return_requests", partial.return_requests.is_well_formed(len)),
        ("rtt", partial.rtt.len() == len),
        ("facts", fits(&partial.facts, len)),
        ("checks", partial.checks.as_ref().is_none_or(|checks| checks.is_well_formed(len))),
        ("data", fits(&partial.data, len)),
        ("readings", partial.readings.is_well_formed(len)),
        ("addresses", fits(addresses, len) && addresses.iter().all(|a| is_printable(&a.value, PONG_ADDRESS_CHARS))),
    ];

    for (what, is_valid) in columns {
        if !is_valid {
            return Err(PartialError::Length { what });
        }
    }
    Ok(())
}
