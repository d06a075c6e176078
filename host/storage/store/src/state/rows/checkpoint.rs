//! The files in which a validator stores its checkpoint and its refusal: SHA-256 of the rest, then CBOR. Without the
//! checksum, a validator would blame the supers for a fault of its own disk.

use kernel::Digest;
use minicbor::{Decode, Encode};

use crate::disk::encoding::{decode, encode};
use crate::error::StoreError;

const TABLE: &str = "checkpoint";

/// The contents of the file.
pub fn pack_checkpoint(checkpoint: &impl Encode<()>) -> Result<Vec<u8>, StoreError> {
    encode(TABLE, checkpoint).map(|bytes| [Digest::of(&bytes).0.as_slice(), &bytes].concat())
}

/// The checkpoint in a file; `None` if the file is damaged.
pub fn unpack_checkpoint<T: for<'a> Decode<'a, ()>>(file: &[u8]) -> Option<T> {
    let (_, bytes) = file.split_first_chunk().filter(|(checksum, bytes)| Digest(**checksum) == Digest::of(bytes))?;
    decode(TABLE, 0, bytes).ok()
}
