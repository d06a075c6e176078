//! Computes a [`Digest`] from many pieces.
//!
//! The SHA-256 is that of `aws-lc-rs`. On processors without instructions for SHA-256, it is almost twice as fast as
//! that of `sha2`, and hashing is the largest part of a settlement there.

use core::fmt;

use aws_lc_rs::digest::{Context, SHA256};

use crate::base::id::Digest;

/// The SHA-256 of the bytes so far.
#[derive(Clone)]
pub struct Hasher(Context);

impl Hasher {
    /// Appends bytes.
    pub fn update(&mut self, bytes: impl AsRef<[u8]>) {
        self.0.update(bytes.as_ref());
    }

    /// The digest of all bytes.
    pub fn finish(self) -> Digest {
        Digest(self.0.finish().as_ref().try_into().expect("a SHA-256 has 32 bytes"))
    }
}

impl Default for Hasher {
    fn default() -> Self {
        Self(Context::new(&SHA256))
    }
}

impl fmt::Debug for Hasher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hasher").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of FIPS 180-4 with two blocks.
    #[test]
    fn the_digest_does_not_depend_on_how_the_bytes_are_split() {
        let message = b"abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq";
        for at in 0..=message.len() {
            let mut hasher = Hasher::default();
            hasher.update(&message[..at]);
            hasher.update(&message[at..]);
            assert_eq!(
                hasher.finish().to_string(),
                "sha256:248d6a61d20638b8e5c026930c3e6039a33ce45964ff2167f6ecedd419db06c1"
            );
        }
    }
}
