//! A command together with its CBOR.
//!
//! The log, the messages to the other replicas and history all need the same bytes. So the proposer encodes a command
//! once, and a replica that decodes one keeps the bytes that it has read. Only a forwarded command is encoded again,
//! because the leader gives it a new timestamp.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use kernel::Command;
use kernel::base::cbor::Codec as _;
use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

/// A command that can no longer change, and its bytes. Clones share both.
#[derive(Clone, PartialEq)]
pub struct EncodedCommand(Arc<Shared>);

#[derive(PartialEq)]
struct Shared {
    command: Command,
    bytes: Box<[u8]>,
}

impl EncodedCommand {
    pub fn bytes(&self) -> &[u8] {
        &self.0.bytes
    }
}

impl From<Command> for EncodedCommand {
    fn from(command: Command) -> Self {
        let bytes = command.to_cbor().into();
        Self(Arc::new(Shared { command, bytes }))
    }
}

impl Deref for EncodedCommand {
    type Target = Command;

    fn deref(&self) -> &Command {
        &self.0.command
    }
}

impl fmt::Debug for EncodedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.command.fmt(f)
    }
}

impl fmt::Display for EncodedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())
    }
}

impl<C> Encode<C> for EncodedCommand {
    fn encode<W: Write>(&self, encoder: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        encoder.writer_mut().write_all(self.bytes()).map_err(encode::Error::write)
    }
}

impl<C> Decode<'_, C> for EncodedCommand {
    fn decode(decoder: &mut Decoder<'_>, _: &mut C) -> Result<Self, decode::Error> {
        let start = decoder.position();
        let command = Command::read_cbor(decoder)?;

        let bytes = decoder.input().get(start..decoder.position()).ok_or_else(decode::Error::end_of_input)?;
        Ok(Self(Arc::new(Shared { command, bytes: bytes.into() })))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::encoding;
    use crate::tests::player::Player;

    #[test]
    fn a_decoded_command_keeps_the_bytes_that_were_read() {
        let command = Player::new(1).command();
        let usual = command.to_cbor();
        // The same array with a longer head, which the encoder would never write.
        assert_eq!(usual[0], 0x82);
        let unusual = [&[0x98, 2], &usual[1..]].concat();
        let between_numbers = [&[0x83, 1], &unusual[..], &[2]].concat();

        let decoded: (u8, EncodedCommand, u8) = encoding::decode("test", 0, &between_numbers).unwrap();
        assert_eq!(*decoded.1, command);
        assert_eq!(decoded.1.bytes(), unusual);
        assert_eq!(encoding::encode("test", &decoded).unwrap(), between_numbers);
    }
}
