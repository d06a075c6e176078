//! One sealed batch in a backup.
//!
//! ```text
//! header   MARKER | genesis | log index | first sequence | last sequence | length of the rest | checksum of the header
//! rest     SHA-256 of the batch | the batch in CBOR
//! ```
//!
//! Numbers have eight bytes, big-endian. After a damaged header, a reader searches for the next intact one.

use std::fs::File;
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom};
use std::ops::RangeInclusive;
use std::os::unix::fs::FileExt as _;

use kernel::base::cbor::Codec as _;
use kernel::records::sealed_batch::SealedBatch;
use kernel::{Digest, Genesis, LogIndex};

const MARKER: &[u8] = b"seal";
const CHECKSUM_BYTES: usize = 8;
const HEADER_BYTES: usize = MARKER.len() + 16 + 4 * 8 + CHECKSUM_BYTES;
/// More than the largest batch that nodes can exchange.
const MAX_REST_BYTES: u64 = 16 << 20;

/// What the header of a frame says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// Where the header begins in its file.
    pub offset: u64,
    pub genesis: Genesis,
    /// Log index of the batch's seal.
    pub log_index: LogIndex,
    pub sequences: RangeInclusive<u64>,
    rest_bytes: u64,
}

impl Frame {
    fn parse(header: &[u8; HEADER_BYTES], offset: u64) -> Option<Self> {
        let (fields, checksum) = header.split_last_chunk::<CHECKSUM_BYTES>()?;
        let (genesis, numbers) = fields.strip_prefix(MARKER)?.split_first_chunk::<16>()?;
        let ([log_index, first, last, rest_bytes], _) = numbers.as_chunks::<8>() else { return None };

        let rest_bytes = u64::from_be_bytes(*rest_bytes);
        if !Digest::of(fields).0.starts_with(checksum) || rest_bytes > MAX_REST_BYTES {
            return None;
        }

        let log_index = LogIndex(u64::from_be_bytes(*log_index));
        let sequences = u64::from_be_bytes(*first)..=u64::from_be_bytes(*last);
        Some(Self { offset, genesis: Genesis(*genesis), log_index, sequences, rest_bytes })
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
    let intact = rest.split_first_chunk::<32>().filter(|(digest, body)| Digest::of(body).0 == **digest);
    Ok(intact.and_then(|(_, body)| SealedBatch::from_cbor(body).ok()))
}

/// Reads the headers of a file, and skips all other bytes.
#[derive(Debug)]
pub struct Frames {
    reader: BufReader<File>,
    offset: u64,
    file_bytes: u64,
}

impl Frames {
    pub(super) fn new(mut file: File, start: u64) -> io::Result<Self> {
        let file_bytes = file.metadata()?.len();
        file.seek(SeekFrom::Start(start))?;
        Ok(Self { reader: BufReader::new(file), offset: start, file_bytes })
    }

    fn read_next(&mut self) -> io::Result<Option<Frame>> {
        let mut header = [0; HEADER_BYTES];
        while let Some(left) = self.file_bytes.checked_sub(self.offset + HEADER_BYTES as u64) {
            self.reader.read_exact(&mut header)?;
            let frame = Frame::parse(&header, self.offset).filter(|frame| frame.rest_bytes <= left);

            let step = frame.as_ref().map_or(1, |frame| HEADER_BYTES as u64 + frame.rest_bytes);
            self.reader.seek_relative(step.cast_signed() - HEADER_BYTES as i64)?;
            self.offset += step;
            if frame.is_some() {
                return Ok(frame);
            }
        }
        Ok(None)
    }
}

impl Iterator for Frames {
    type Item = io::Result<Frame>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read_next().transpose()
    }
}
