//! Entries and commands as bytes. Messages carry them in their stored encoding.

use kernel::Command;
use kernel::base::cbor::Codec as _;
use openraft::raft::AppendEntriesRequest;
use store::LogEntry;
use tonic::Status;
use wire::raft::ENTRY_BYTES;

use crate::types::{self, RaftEntry, Types};

/// An entry or a command that is too long, or that cannot be encoded or decoded.
#[derive(Clone, Debug, thiserror::Error)]
#[error("invalid entry: {0}")]
pub(crate) struct InvalidEntry(String);

impl InvalidEntry {
    fn new(why: impl ToString) -> Self {
        Self(why.to_string())
    }
}

impl From<InvalidEntry> for Status {
    fn from(error: InvalidEntry) -> Self {
        Self::invalid_argument(error.to_string())
    }
}

pub(crate) fn encode_entry(from: &RaftEntry) -> Result<Vec<u8>, InvalidEntry> {
    let bytes = types::log_entry(from).to_bytes().map_err(InvalidEntry::new)?;
    if bytes.len() > ENTRY_BYTES {
        return Err(InvalidEntry::new(format_args!("it has {} bytes, {ENTRY_BYTES} are allowed", bytes.len())));
    }
    Ok(bytes)
}

pub(crate) fn decode_entry(bytes: &[u8]) -> Result<RaftEntry, InvalidEntry> {
    let logged = LogEntry::from_bytes(bytes).map_err(InvalidEntry::new)?;
    types::raft_entry(logged).map_err(InvalidEntry::new)
}

/// Checks that the entries of an append follow its previous entry, and each other, without a gap. openraft relies on
/// this, but a leader that reads its log during a purge can get later entries than it asked for.
pub(crate) fn check_consecutive(append: &AppendEntriesRequest<Types>) -> Result<(), InvalidEntry> {
    let mut expected = append.prev_log_id.as_ref().map_or(0, |previous| previous.index.saturating_add(1));
    for index in append.entries.iter().map(|entry| entry.log_id.index) {
        if index != expected {
            return Err(InvalidEntry::new(format_args!(
                "the append has entry {index} in the place of entry {expected}"
            )));
        }
        expected = index.saturating_add(1);
    }
    Ok(())
}

pub(crate) fn decode_command(bytes: &[u8]) -> Result<Command, InvalidEntry> {
    Command::from_cbor(bytes).map_err(InvalidEntry::new)
}
