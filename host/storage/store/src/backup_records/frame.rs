//! One sealed batch in a backup.
//!
//! ```text
//! header   MARKER | genesis | log index | first sequence | last sequence | length of the rest | checksum of the header
//! rest     SHA-256 of the batch | the batch in CBOR
//! ```
//!
//! Numbers have eight bytes, big-endian. After a damaged header, a reader searches for the next intact one.

use std::fs::File;
use std::io;
use std::io::{BufReader, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::FileExt as _;

use kernel::Digest;
use kernel::base::cbor::Codec as _;
use kernel::model::records::SealedBatch;

const MARKER: &[u8] = b"seal";
const CHECKSUM_BYTES: usize = 8;
const HEADER_BYTES: usize = MARKER.len() + 16 + 4 * 8 + CHECKSUM_BYTES;
/// More than the largest batch that nodes can exchange.
const MAX_REST_BYTES: u64 = 16 << 20;
const BUFFER_BYTES: usize = 256 << 10;

/// The place of a frame in its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame {
    /// Where the header begins.
    pub offset: u64,
    rest_bytes: u64,
}

impl Frame {
    fn parse(header: &[u8; HEADER_BYTES], offset: u64) -> Option<Self> {
        let (fields, checksum) = header.split_last_chunk::<CHECKSUM_BYTES>()?;
        let rest_bytes = u64::from_be_bytes(*fields.strip_prefix(MARKER)?.last_chunk::<8>()?);
        let is_valid = Digest::of(fields).0.starts_with(checksum) && rest_bytes <= MAX_REST_BYTES;
        is_valid.then_some(Self { offset, rest_bytes })
    }

    /// Where the next frame begins.
    pub const fn end(&self) -> u64 {
        self.offset + HEADER_BYTES as u64 + self.rest_bytes
    }
}

/// The frames of these batches.
pub fn write_frames(batches: &[SealedBatch]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for batch in batches {
        let body = batch.to_cbor();
        let digest = Digest::of(&body).0;
        let (first, last) = batch.sequences().into_inner();

        let mut fields = [MARKER, batch.genesis().0.as_slice()].concat();
        for number in [batch.log_index.0, first, last, (digest.len() + body.len()) as u64] {
            fields.extend_from_slice(&number.to_be_bytes());
        }

        bytes.extend_from_slice(&fields);
        bytes.extend(Digest::of(&fields).0.into_iter().take(CHECKSUM_BYTES));
        bytes.extend_from_slice(&digest);
        bytes.extend_from_slice(&body);
    }
    bytes
}

pub(super) fn read_batch(file: &File, offset: u64) -> io::Result<Option<SealedBatch>> {
    let mut header = [0; HEADER_BYTES];
    file.read_exact_at(&mut header, offset)?;
    let Some(frame) = Frame::parse(&header, offset) else { return Ok(None) };

    let mut rest = vec![0; frame.rest_bytes as usize];
    file.read_exact_at(&mut rest, offset + HEADER_BYTES as u64)?;
    Ok(decode_rest(&rest))
}

fn decode_rest(rest: &[u8]) -> Option<SealedBatch> {
    let (_, body) = rest.split_first_chunk::<32>().filter(|(digest, body)| Digest::of(body).0 == **digest)?;
    SealedBatch::from_cbor(body).ok()
}

/// Reads the intact frames of a file, and skips all other bytes.
#[derive(Debug)]
pub(super) struct Frames {
    reader: BufReader<File>,
    offset: u64,
    file_bytes: u64,
    rest: Vec<u8>,
}

impl Frames {
    pub(super) fn new(mut file: File, start: u64) -> io::Result<Self> {
        let file_bytes = file.metadata()?.len();
        file.seek(SeekFrom::Start(start))?;
        Ok(Self { reader: BufReader::with_capacity(BUFFER_BYTES, file), offset: start, file_bytes, rest: Vec::new() })
    }

    pub(super) fn next_intact(&mut self) -> io::Result<Option<(Frame, SealedBatch)>> {
        let mut header = [0; HEADER_BYTES];
        while self.offset + HEADER_BYTES as u64 <= self.file_bytes {
            self.reader.read_exact(&mut header)?;
            let Some(frame) = Frame::parse(&header, self.offset).filter(|frame| frame.end() <= self.file_bytes) else {
                self.reader.seek_relative(1 - HEADER_BYTES as i64)?;
                self.offset += 1;
                continue;
            };

            self.rest.resize(frame.rest_bytes as usize, 0);
            self.reader.read_exact(&mut self.rest)?;
            self.offset = frame.end();
            if let Some(batch) = decode_rest(&self.rest) {
                return Ok(Some((frame, batch)));
            }
        }
        Ok(None)
    }
}
