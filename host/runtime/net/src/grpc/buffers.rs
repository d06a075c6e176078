//! Limits the memory for large messages that other nodes send.
//!
//! Anyone with a key may call a node, and a message can have many megabytes. The buffer of a call keeps the size of its
//! largest message until the call ends. So refusing new messages at the limit would let idle calls block all others.
//! Instead, the address with the most memory loses a connection. A node that forwards records reconnects and repeats
//! them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use parking_lot::{Mutex, MutexGuard};
use tonic::body::Body;

use crate::grpc::Peer;
use crate::listen::network;

/// The buffers of all calls together.
const TOTAL_BYTES: usize = 128 << 20;
/// A message up to this size does not count. The limits of connections and calls are enough for those.
const SMALL_BYTES: usize = 4 << 10;
/// Each message starts with a byte of flags and its length in four bytes.
const PREFIX_BYTES: u8 = 5;

/// The buffers of one listener. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct ReceiveBuffers(Arc<Mutex<Buffers>>);

#[derive(Debug, Default)]
struct Buffers {
    last_number: u64,
    total_bytes: usize,
    /// Size and connection of each call with a large message.
    calls: BTreeMap<u64, (usize, Peer)>,
}

impl ReceiveBuffers {
    /// Counts the messages of a call until its body is dropped.
    pub fn track(&self, body: Incoming, peer: &Peer) -> Body {
        let mut call = Call::new(self, peer);
        Body::new(body.map_frame(move |frame| {
            if let Some(bytes) = frame.data_ref() {
                call.receive(bytes);
            }
            frame
        }))
    }

    fn lock(&self) -> MutexGuard<'_, Buffers> {
        self.0.lock()
    }
}

impl Buffers {
    fn remove(&mut self, number: u64) -> Option<Peer> {
        let (bytes, peer) = self.calls.remove(&number)?;
        self.total_bytes -= bytes;
        Some(peer)
    }

    /// Removes the largest call of the address that has the most bytes. Among equal calls, the oldest goes first.
    fn remove_largest(&mut self) -> Option<Peer> {
        let network_of = |peer: &Peer| network(peer.address().ip());
        let mut by_network = BTreeMap::<IpAddr, usize>::new();
        for (bytes, peer) in self.calls.values() {
            *by_network.entry(network_of(peer)).or_default() += bytes;
        }
        let calls = self.calls.iter().rev();
        let (number, _) = calls.max_by_key(|(_, (bytes, peer))| (by_network.get(&network_of(peer)), *bytes))?;
        self.remove(*number)
    }
}

/// Follows the messages of one call.
struct Call {
    buffers: ReceiveBuffers,
    peer: Peer,
    /// Its key in [`Buffers::calls`], from its first large message on.
    number: Option<u64>,
    largest_bytes: usize,
    /// The part of the next prefix that has arrived: its number of bytes, and the last four of them.
    prefix: (u8, u32),
    /// Bytes of the current message that have not arrived yet.
    missing_bytes: usize,
}

impl Call {
    fn new(buffers: &ReceiveBuffers, peer: &Peer) -> Self {
        let buffers = buffers.clone();
        let peer = peer.clone();
        Self { buffers, peer, number: None, largest_bytes: SMALL_BYTES, prefix: (0, 0), missing_bytes: 0 }
    }

    fn receive(&mut self, mut bytes: &[u8]) {
        loop {
            let skipped = self.missing_bytes.min(bytes.len());
            self.missing_bytes -= skipped;
            let Some((byte, rest)) = bytes.get(skipped..).and_then(<[u8]>::split_first) else { return };
            bytes = rest;

            self.prefix = (self.prefix.0 + 1, self.prefix.1 << 8 | u32::from(*byte));
            if let (PREFIX_BYTES, length) = self.prefix {
                self.prefix = (0, 0);
                self.missing_bytes = length as usize;
                if self.missing_bytes > self.largest_bytes {
                    self.grow(self.missing_bytes);
                }
            }
        }
    }

    fn grow(&mut self, bytes: usize) {
        self.largest_bytes = bytes;
        let mut buffers = self.buffers.lock();
        buffers.last_number += 1;
        let number = *self.number.get_or_insert(buffers.last_number);

        buffers.remove(number);
        buffers.calls.insert(number, (bytes, self.peer.clone()));
        buffers.total_bytes += bytes;

        while buffers.total_bytes > TOTAL_BYTES
            && let Some(peer) = buffers.remove_largest()
        {
            tracing::debug!(from = %peer.address(), "closing a connection: large messages use too much memory");
            peer.close();
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        if let Some(number) = self.number {
            self.buffers.lock().remove(number);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use futures_util::FutureExt as _;
    use kernel::NodeId;

    use super::*;

    fn prefix(bytes: usize) -> Vec<u8> {
        [&[0], &(bytes as u32).to_be_bytes()[..]].concat()
    }

    /// A call from the address with this last byte, which has begun a message.
    fn call(buffers: &ReceiveBuffers, address: u8, bytes: usize) -> Call {
        let mut call = Call::new(buffers, &Peer::new(NodeId([1; 32]), SocketAddr::from(([192, 0, 2, address], 1))));
        call.receive(&prefix(bytes));
        call
    }

    fn is_closed(call: &Call) -> bool {
        call.peer.wait_until_must_close().now_or_never().is_some()
    }

    #[test]
    fn a_call_counts_with_its_largest_message_however_the_bytes_arrive() {
        let messages = [0, 5_000, 3, 9_000, 6_000].map(|bytes| [prefix(bytes), vec![0xff; bytes]].concat()).concat();
        for piece in [1, 2, 7, 5_006, messages.len()] {
            let buffers = ReceiveBuffers::default();
            let mut call = call(&buffers, 1, 0);
            messages.chunks(piece).for_each(|bytes| call.receive(bytes));
            assert_eq!(buffers.lock().total_bytes, 9_000, "pieces of {piece} bytes");

            drop(call);
            assert_eq!(buffers.lock().total_bytes, 0);
        }
    }

    #[test]
    fn the_address_with_the_most_memory_loses_its_oldest_large_call() {
        let buffers = ReceiveBuffers::default();
        let eighth = TOTAL_BYTES / 8;
        let small = call(&buffers, 1, SMALL_BYTES);
        let other = call(&buffers, 2, 3 * eighth);
        let many = [(); 5].map(|()| call(&buffers, 1, eighth));
        assert!(!many.iter().any(is_closed));

        let newest = call(&buffers, 3, eighth);
        assert_eq!(many.each_ref().map(is_closed), [true, false, false, false, false]);
        assert_eq!([&small, &other, &newest].map(is_closed), [false; 3]);
        assert_eq!(buffers.lock().total_bytes, TOTAL_BYTES);
    }

    #[test]
    fn an_impossible_length_closes_only_its_own_connection() {
        let buffers = ReceiveBuffers::default();
        let calls = [call(&buffers, 1, 1 << 20), call(&buffers, 1, u32::MAX as usize)];
        assert_eq!(calls.each_ref().map(is_closed), [false, true]);
    }
}
