//! Generates random values from a seed.

use kernel::base::random::Random;
use kernel::model::records::{BatchContents, Forward, Record, SubmittedRecord};
use kernel::{Digest, NodeId, Signature};

/// A random number generator that also generates other values.
#[derive(Clone, Debug)]
pub(crate) struct Draw(Random);

impl Draw {
    pub(crate) const fn new(seed: u64) -> Self {
        Self(Random::new(seed))
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number below `end`. The fixtures of the stored rows depend on this formula, so do not change it.
    pub(crate) fn below(&mut self, end: u64) -> u64 {
        self.0.next_u64() % end
    }

    /// A number of random length in bits, so that small numbers are as frequent as large ones.
    pub(crate) fn number(&mut self) -> u64 {
        let shift = self.below(64);
        self.next() >> shift
    }

    /// `true` or `false`.
    pub(crate) fn coin(&mut self) -> bool {
        self.below(2) == 0
    }

    /// A random element of `all`.
    pub(crate) fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize]
    }

    /// A value or `None`.
    pub(crate) fn maybe<T>(&mut self, make: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.coin().then(|| make(self))
    }

    /// Up to four values.
    pub(crate) fn some<T>(&mut self, mut make: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..self.below(5)).map(|_| make(self)).collect()
    }

    /// A short text.
    pub(crate) fn text(&mut self) -> String {
        let word = self.one_of(&["", "a", "missed its turn", "grün", "\u{1f980}"]);
        format!("{word}{}", self.below(1_000))
    }

    pub(crate) fn node(&mut self) -> NodeId {
        NodeId(self.digest().0)
    }

    pub(crate) fn digest(&mut self) -> Digest {
        Digest::of(&self.next().to_be_bytes())
    }

    pub(crate) fn signature(&mut self) -> Signature {
        Signature([self.below(256) as u8; 64])
    }

    /// A unique record.
    pub(crate) fn record(&mut self) -> Record {
        let payload = format!("{{\"nonce\":{}}}\n{}", self.next(), self.text()).into_bytes();
        Record::new(self.node(), payload, self.maybe(Self::signature))
    }

    pub(crate) fn contents(&mut self) -> BatchContents {
        let submitted = |draw: &mut Self| SubmittedRecord {
            record: draw.record(),
            forward: draw.below(3) as u16,
            expires_ms: draw.number(),
        };
        let forward = |draw: &mut Self| Forward {
            ingress: draw.node(),
            payload: draw.text().into_bytes(),
            signature: draw.signature(),
        };
        BatchContents { records: self.some(submitted), forwards: self.some(forward), authors: None }
    }
}
