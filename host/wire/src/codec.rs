//! Frames messages as protobuf. An invalid message fails its call, except on the stream of a follower.
//!
//! There it is read as an empty one, which [`convert`](crate::convert) reports as malformed. Otherwise the super could
//! not distinguish a follower that sends garbage from one that disconnected. Buffers are small, because a super has
//! thousands of streams with messages of about 30 bytes.

use std::any::TypeId;
use std::marker::PhantomData;

use prost::Message;
use prost::bytes::Buf;
use tonic::Status;
use tonic::codec::{BufferSettings, DecodeBuf, Decoder, EncodeBuf, Encoder};

use crate::pb;

/// Maximum size of a message between a follower and a super, in bytes. The largest valid message is a welcome. A longer
/// message ends its stream.
pub const MESSAGE_BYTES: usize = 4 << 10;

fn buffer() -> BufferSettings {
    BufferSettings::new(512, 8 << 10)
}

/// Writes messages of type `Out` and reads messages of type `In`.
#[derive(Debug)]
pub struct Codec<Out, In>(PhantomData<(Out, In)>);

impl<Out, In> Default for Codec<Out, In> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<Out: Message + 'static, In: Message + Default + 'static> tonic::codec::Codec for Codec<Out, In> {
    type Encode = Out;
    type Decode = In;
    type Encoder = Writer<Out>;
    type Decoder = Reader<In>;

    fn encoder(&mut self) -> Self::Encoder {
        Writer(PhantomData)
    }

    fn decoder(&mut self) -> Self::Decoder {
        Reader(PhantomData)
    }
}

/// Writes messages.
#[derive(Debug)]
pub struct Writer<Out>(PhantomData<Out>);

impl<Out: Message> Encoder for Writer<Out> {
    type Item = Out;
    type Error = Status;

    fn encode(&mut self, item: Out, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        // A buffer that grows field by field would copy a large message several times.
        buffer.reserve(item.encoded_len());
        item.encode(buffer).map_err(|error| Status::internal(error.to_string()))
    }

    fn buffer_settings(&self) -> BufferSettings {
        buffer()
    }
}

/// Reads messages.
#[derive(Debug)]
pub struct Reader<In>(PhantomData<In>);

impl<In: Message + Default + 'static> Decoder for Reader<In> {
    type Item = In;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<In>, Status> {
        read_message(buffer).map(Some)
    }

    fn buffer_settings(&self) -> BufferSettings {
        buffer()
    }
}

fn read_message<In: Message + Default + 'static>(frame: &mut impl Buf) -> Result<In, Status> {
    let decoded = In::decode(&mut *frame);
    // After an error the rest of the frame is still in the buffer.
    frame.advance(frame.remaining());

    let follower_messages = [TypeId::of::<pb::FromFollower>(), TypeId::of::<pb::ToFollower>()];
    match decoded {
        Ok(message) => Ok(message),
        Err(_) if follower_messages.contains(&TypeId::of::<In>()) => Ok(In::default()),
        // In other calls an empty message can be a valid answer, such as "no new rounds".
        Err(error) => Err(Status::internal(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_message_is_an_error_except_on_the_stream_of_a_follower() {
        let garbage = [0xff_u8; 3];

        assert!(read_message::<pb::AuditRounds>(&mut garbage.as_slice()).is_err());
        assert_eq!(read_message::<pb::FromFollower>(&mut garbage.as_slice()).unwrap(), pb::FromFollower::default());
    }
}
