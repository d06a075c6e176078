//! CBOR for large values: fast encoding of long columns of small numbers, and codecs that are compiled only once.

use core::convert::Infallible;

use minicbor::encode::{Error, Write};
use minicbor::{Decoder, Encode, Encoder};

/// Most values fit into a buffer of this size, so it is allocated once.
const USUAL_BYTES: usize = 384;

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
    encode_into(Vec::with_capacity(USUAL_BYTES), value)
}

fn encode_into(buffer: Vec<u8>, value: impl Encode<()>) -> Result<Vec<u8>, Error<Infallible>> {
    let mut writer = InlinedWriter(buffer);
    minicbor::encode(value, &mut writer).map(|()| writer.0)
}

/// Like [`to_vec`], for values whose encoder cannot fail, such as derived ones. Product code uses no other writer,
/// because each writer needs its own copy of every encoder.
pub fn to_bytes(value: impl Encode<()>) -> Vec<u8> {
    to_bytes_sized(value, 0)
}

/// Like [`to_bytes`], for a value that has about this number of bytes. A buffer that grows would copy them several times.
pub fn to_bytes_sized(value: impl Encode<()>, bytes: usize) -> Vec<u8> {
    let encoded = encode_into(Vec::with_capacity(USUAL_BYTES + bytes), value);
    encoded.expect("our encoders fail only if their writer does, and a vector accepts all bytes")
}

/// A large type whose encoder and decoder are compiled only in this crate. Derived ones are generic, so every crate that
/// calls them compiles them again. A field uses this trait with `#[cbor(with = "kernel::base::cbor")]`.
pub trait Codec: Sized {
    fn to_cbor(&self) -> Vec<u8>;

    fn read_cbor(decoder: &mut Decoder<'_>) -> Result<Self, minicbor::decode::Error>;

    /// Like `minicbor::decode`, this ignores bytes after the value.
    fn from_cbor(bytes: &[u8]) -> Result<Self, minicbor::decode::Error> {
        Self::read_cbor(&mut Decoder::new(bytes))
    }
}

/// Implements [`Codec`] with the derived encoder and decoder of a type. A function may estimate the size of a value.
macro_rules! impl_codec {
    ($type:ty) => {
        impl_codec!($type, |_| 0);
    };
    ($type:ty, $size_hint:expr) => {
        impl $crate::base::cbor::Codec for $type {
            fn to_cbor(&self) -> Vec<u8> {
                let size_hint: fn(&Self) -> usize = $size_hint;
                $crate::base::cbor::to_bytes_sized(self, size_hint(self))
            }

            fn read_cbor(decoder: &mut minicbor::Decoder<'_>) -> Result<Self, minicbor::decode::Error> {
                decoder.decode()
            }
        }
    };
}
pub(crate) use impl_codec;

/// Encodes a field with its [`Codec`].
pub fn encode<C, T: Codec, W: Write>(value: &T, encoder: &mut Encoder<W>, _: &mut C) -> Result<(), Error<W::Error>> {
    encoder.writer_mut().write_all(&value.to_cbor()).map_err(Error::write)
}

/// Decodes a field with its [`Codec`].
pub fn decode<C, T: Codec>(decoder: &mut Decoder<'_>, _: &mut C) -> Result<T, minicbor::decode::Error> {
    T::read_cbor(decoder)
}
