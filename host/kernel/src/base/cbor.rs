//! Fast encoding of values with long columns of small numbers, such as settlements.

use alloc::vec::Vec;
use core::convert::Infallible;

use minicbor::Encode;
use minicbor::encode::{Error, Write};

/// The library's own writer for a vector is not inlined, so each number would cost a call of `memcpy`.
struct InlinedWriter(Vec<u8>);

impl Write for InlinedWriter {
    type Error = Infallible;

    #[inline(always)]
    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        match bytes {
            [byte] => self.0.push(*byte),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }
}

/// The same bytes as from `minicbor::to_vec`.
///
/// # Errors
/// Only if the value's own encoder fails.
pub fn to_vec(value: impl Encode<()>) -> Result<Vec<u8>, Error<Infallible>> {
    // Most values fit, so the buffer is allocated once.
    let mut writer = InlinedWriter(Vec::with_capacity(384));
    minicbor::encode(value, &mut writer).map(|()| writer.0)
}
