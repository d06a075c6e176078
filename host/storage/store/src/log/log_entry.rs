//! An entry of the log, as it is stored and sent.

use minicbor::{Decode, Encode};

use crate::EncodedCommand;
use crate::disk::encoding::{decode, encode};
use crate::error::StoreError;
use crate::state::rows::last_applied::{LogPosition, Membership};

const TABLE: &str = "log";

/// The content of a log entry.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub enum Payload {
    /// An empty entry, which a new leader appends first.
    #[n(0)]
    Blank,
    /// A command for the kernel.
    #[n(1)]
    Command(#[n(0)] EncodedCommand),
    /// The new members of the group.
    #[n(2)]
    Membership(#[n(0)] Membership),
}

#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct LogEntry {
    #[n(0)]
    pub place: LogPosition,
    /// Its content.
    #[n(1)]
    pub payload: Payload,
}

impl LogEntry {
    /// Encodes the entry.
    pub fn to_bytes(&self) -> Result<Vec<u8>, StoreError> {
        encode(TABLE, self)
    }

    /// Decodes an entry, which must use all the bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, StoreError> {
        decode(TABLE, "(bytes)", bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::encoding::check;
    use crate::state::rows::last_applied::Replica;
    use crate::tests::draw::Draw;
    use crate::tests::player::Player;

    #[test]
    fn an_entry_of_the_log_round_trips() {
        let replica = |draw: &mut Draw| Replica { key: draw.node(), address: draw.text(), name: draw.text() };
        let any = |draw: &mut Draw| {
            let payload = match draw.below(3) {
                0 => Payload::Blank,
                1 => Payload::Command(Player::at_level(kernel::FeatureLevel(0), draw.next()).command().into()),
                _ => Payload::Membership(Membership {
                    voters: draw.some(|draw| draw.some(Draw::number)),
                    replicas: draw.some(|draw| (draw.number(), replica(draw))),
                }),
            };
            LogEntry { place: LogPosition { term: draw.number(), index: draw.number() }, payload }
        };
        check::round_trip(any, LogEntry::to_bytes, LogEntry::from_bytes, "7379a9653e35f867");
    }
}
