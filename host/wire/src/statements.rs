//! Messages between validators and supers about statements, as plain types, and their conversion from and to protobuf.

use kernel::base::plain;
use kernel::model::points::{SignedStatement, Statement};
use kernel::replay::audit::OPEN_STATEMENTS;
use kernel::{Digest, LogIndex, RoundId, Signature};
use prost::bytes::Bytes;

use crate::message::Malformed;
use crate::pb;
use crate::records::{decode, encode, read_digest, read_signature};

/// Maximum size of a validator's request, in bytes.
pub const REQUEST_BYTES: usize = 16 << 10;

/// Maximum size of a super's answer, in bytes. The largest answer is a keyframe, of at most 128 MiB.
pub const ANSWER_BYTES: usize = 160 << 20;

/// A longer description of a problem is cut.
const PROBLEM_CHARS: usize = 1_000;

/// The state from which a validator starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditStart {
    /// A stored state with its log index; `None` if the super offers none at present.
    pub state: Option<(LogIndex, Vec<u8>)>,
    /// The latest sealed statement.
    pub sealed: Option<SignedStatement>,
}

/// A validator's progress and signatures.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditReport {
    /// The last round that it has checked; 0 = none.
    pub checked: RoundId,
    /// The digest of that round's settlement; `None` if it has checked none.
    pub settlement: Option<Digest>,
    /// Why it cannot continue.
    pub problem: Option<String>,
    /// Whether the problem is a difference from the supers' results.
    pub is_difference: bool,
    /// Its signatures for statements that are not sealed yet.
    pub signatures: Vec<(Statement, Signature)>,
}

/// Writes a row of history.
pub fn write_row((index, row): (LogIndex, Vec<u8>)) -> pb::StoredRow {
    pb::StoredRow { index: index.0, row: row.into(), is_outline: false }
}

/// Reads a row of history. The store checks its contents.
pub fn read_row(from: pb::StoredRow) -> (LogIndex, Bytes) {
    (LogIndex(from.index), from.row)
}

/// Writes the state from which a validator starts.
pub fn write_start(from: AuditStart) -> pb::AuditStart {
    pb::AuditStart { state: from.state.map(write_row), sealed: from.sealed.as_ref().map(encode).unwrap_or_default() }
}

/// Reads the state from which a validator starts.
pub fn read_start(from: pb::AuditStart) -> Result<AuditStart, Malformed> {
    let sealed = (!from.sealed.is_empty()).then(|| decode(&from.sealed, "an invalid statement")).transpose()?;
    let state = from.state.map(read_row).map(|(index, row)| (index, row.into()));
    Ok(AuditStart { state, sealed })
}

pub fn read_component_request(from: &pb::AuditComponentRequest) -> Result<Digest, Malformed> {
    read_digest(&from.digest)
}

/// Writes a validator's report.
pub fn write_report(from: &AuditReport) -> pb::AuditReport {
    let write = |(statement, signature): &(Statement, Signature)| pb::StatementSignature {
        statement: statement.payload(),
        signature: signature.0.to_vec(),
    };
    pb::AuditReport {
        checked: from.checked.0,
        settlement: from.settlement.map(|digest| digest.0.to_vec()).unwrap_or_default(),
        problem: from.problem.as_deref().map(one_line).unwrap_or_default(),
        difference: from.is_difference,
        signatures: from.signatures.iter().map(write).collect(),
    }
}

/// Reads a validator's report. The signatures are not verified here.
pub fn read_report(from: &pb::AuditReport) -> Result<AuditReport, Malformed> {
    if from.signatures.len() > OPEN_STATEMENTS {
        return Err(Malformed("too many signatures"));
    }

    let read = |signed: &pb::StatementSignature| {
        Ok((decode(&signed.statement, "an invalid statement")?, read_signature(&signed.signature)?))
    };
    Ok(AuditReport {
        checked: RoundId(from.checked),
        settlement: (!from.settlement.is_empty()).then(|| read_digest(&from.settlement)).transpose()?,
        problem: Some(one_line(&from.problem)).filter(|problem| !problem.is_empty()),
        is_difference: from.difference,
        signatures: from.signatures.iter().map(read).collect::<Result<_, Malformed>>()?,
    })
}

/// The text appears in the logs and terminals of other people, so it must have no control characters.
fn one_line(text: &str) -> String {
    plain::line(text).chars().take(PROBLEM_CHARS).collect()
}
