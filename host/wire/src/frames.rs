//! The frames of a direct connection between a follower and a super. `node.proto` describes them.

use prost::Message;

use crate::codec::MESSAGE_BYTES;
use crate::pb;

/// The name of the protocol in the TLS handshake.
pub const ALPN: &[u8] = b"pingward-attach/1";

/// The contents of a frame. The default value is a keep-alive.
pub trait Frame: Message + Default + PartialEq {
    /// Replaces a frame that cannot be decoded. Its message is empty, so [`convert`](crate::convert) reports it as
    /// malformed.
    fn invalid() -> Self;
}

impl Frame for pb::FollowerFrame {
    fn invalid() -> Self {
        Self { message: Some(pb::FromFollower::default()) }
    }
}

impl Frame for pb::SuperFrame {
    fn invalid() -> Self {
        Self { message: Some(pb::ToFollower::default()), time_ms: None }
    }
}

/// A frame is longer than [`MESSAGE_BYTES`]. This ends its stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a frame has {0} bytes; the limit is {MESSAGE_BYTES}")]
pub struct TooLong(usize);

/// Appends a frame to the bytes to send.
///
/// # Errors
/// [`TooLong`]; nothing is appended.
pub fn put(frame: &impl Frame, bytes: &mut Vec<u8>) -> Result<(), TooLong> {
    let length = frame.encoded_len();
    if length > MESSAGE_BYTES {
        return Err(TooLong(length));
    }
    bytes.extend((length as u16).to_be_bytes());
    frame.encode(bytes).map_err(|_| TooLong(length))
}

/// Removes the first frame from the received bytes; `None` while it is incomplete.
pub fn take<F: Frame>(bytes: &mut Vec<u8>) -> Result<Option<F>, TooLong> {
    let Some((prefix, rest)) = bytes.split_first_chunk() else { return Ok(None) };
    let length = usize::from(u16::from_be_bytes(*prefix));
    if length > MESSAGE_BYTES {
        return Err(TooLong(length));
    }

    let Some(contents) = rest.get(..length) else { return Ok(None) };
    let frame = F::decode(contents).unwrap_or_else(|_| F::invalid());
    let used = prefix.len() + length;
    bytes.drain(..used);
    Ok(Some(frame))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_read_whole_however_their_bytes_arrive() {
        let sent = [pb::SuperFrame { message: None, time_ms: Some(300) }, pb::SuperFrame::default()];
        let mut bytes = Vec::new();
        sent.iter().for_each(|frame| put(frame, &mut bytes).unwrap());
        assert_eq!(bytes, [0, 3, 0x10, 0xac, 0x02, 0, 0]);

        bytes.extend([0, 2, 0xff, 0xff]);
        for size in 1..=bytes.len() {
            let mut buffer = Vec::new();
            let mut received = Vec::<pb::SuperFrame>::new();
            for piece in bytes.chunks(size) {
                buffer.extend(piece);
                received.extend(std::iter::from_fn(|| take(&mut buffer).unwrap()));
            }
            assert_eq!(received, [&sent[..], &[pb::SuperFrame::invalid()]].concat(), "pieces of {size}");
        }
    }

    #[test]
    fn a_long_frame_is_rejected_before_it_arrives() {
        assert_eq!(take::<pb::FollowerFrame>(&mut vec![0x10, 0]), Ok(None));
        assert_eq!(take::<pb::FollowerFrame>(&mut vec![0x10, 1]), Err(TooLong(4_097)));
    }
}
