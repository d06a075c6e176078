//! Messages between the supers of a group about rounds, as plain types of the kernel, and their conversion from and to
//! protobuf.

use kernel::model::rounds::{OpenRound, SignedPartialReport};
use kernel::{NodeId, RoundId, Signature, Term};

use crate::message::Malformed;
use crate::pb;

/// Maximum size of a partial report, in bytes. The report of a full super on the longest queue fits, whatever its
/// followers send.
pub const REPORT_BYTES: usize = 16 << 20;
/// Maximum size of a message about rounds, in bytes.
pub const MESSAGE_BYTES: usize = REPORT_BYTES + (4 << 10);

/// Reads the leader's announcement of a round.
pub const fn read_open_round(from: &pb::OpenRequest) -> OpenRound {
    OpenRound { round: RoundId(from.round), term: Term(from.term), base: RoundId(from.base) }
}

/// Writes the leader's announcement of a round.
pub const fn write_open_round(from: OpenRound) -> pb::OpenRequest {
    pb::OpenRequest { round: from.round.0, term: from.term.0, base: from.base.0 }
}

/// Reads a partial report. The kernel checks its contents.
pub fn read_partial_report(from: pb::ReportRequest) -> Result<SignedPartialReport, Malformed> {
    let signer = from.signer.as_slice().try_into().map_err(|_| Malformed("an invalid key of the signer"))?;
    let signature = from.signature.as_slice().try_into().map_err(|_| Malformed("a signature that is not 64 bytes"))?;
    if from.payload.len() > REPORT_BYTES {
        return Err(Malformed("a partial report that is too long"));
    }
    let signer = NodeId::checked(signer).map_err(|_| Malformed("an invalid key of the signer"))?;
    Ok(SignedPartialReport { signer, payload: from.payload, signature: Signature(signature) })
}

pub fn write_partial_report(from: &SignedPartialReport) -> pb::ReportRequest {
    pb::ReportRequest {
        signer: from.signer.0.to_vec(),
        payload: from.payload.clone(),
        signature: from.signature.0.to_vec(),
    }
}

#[cfg(test)]
mod sizes;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_about_rounds_round_trip_and_invalid_ones_are_malformed() {
        let opened = OpenRound { round: RoundId(7), term: Term(3), base: RoundId(6) };
        assert_eq!(read_open_round(&write_open_round(opened)), opened);

        // The base point of the curve, which is a valid key.
        let mut signer = NodeId([0x66; 32]);
        signer.0[0] = 0x58;
        let signed = SignedPartialReport { signer, payload: vec![1, 2], signature: Signature([9; 64]) };
        assert_eq!(read_partial_report(write_partial_report(&signed)), Ok(signed.clone()));

        for (signer, signature) in [(31, 64), (33, 64), (32, 63), (32, 65), (0, 0)] {
            let bytes = signed.signer.0.iter().copied().cycle();
            let pb = pb::ReportRequest {
                signer: bytes.take(signer).collect(),
                signature: vec![9; signature],
                payload: Vec::new(),
            };
            assert!(read_partial_report(pb).is_err(), "{signer} {signature}");
        }

        let long = SignedPartialReport { payload: vec![0; REPORT_BYTES + 1], ..signed };
        assert!(read_partial_report(write_partial_report(&long)).is_err());
    }
}
