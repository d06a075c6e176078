//! A snapshot in transfer: bytes that are appended once and then read in pieces. They are in a file in the data folder,
//! or in memory if the store is in memory. They are freed when the last clone of the [`Spool`] is dropped.
//!
//! A snapshot of this replica's store starts as a view of the database, which costs nothing. A [`SpoolStream`] packs
//! it piece by piece. Only a read at an offset stores all its bytes first.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::state::snapshot::{SnapshotPacker, SnapshotView};

/// Maximum number of bytes that are read at a time.
pub(crate) const PIECE_BYTES: usize = 256 << 10;

/// Where spools are stored: in a folder, or in memory.
#[derive(Clone, Debug, Default)]
pub struct SpoolLocation(Option<PathBuf>);

/// The bytes of a snapshot. Clones share them.
#[derive(Clone, Debug)]
pub struct Spool(Arc<Mutex<Inner>>);

#[derive(Debug)]
struct Inner {
    bytes: Bytes,
    len: u64,
    /// Whether the bytes are known to end with their digest.
    is_verified: bool,
}

#[derive(Debug)]
enum Bytes {
    File(File),
    Memory(Vec<u8>),
    /// The view that is packed when the spool is first read, and where to store the bytes.
    View(Arc<SnapshotView>, SpoolLocation),
}

impl SpoolLocation {
    /// Stores spools in a folder. Their files have no name, so nothing is left behind after a crash.
    pub fn folder(folder: impl Into<PathBuf>) -> Self {
        Self(Some(folder.into()))
    }

    /// Stores spools in memory.
    pub const fn memory() -> Self {
        Self(None)
    }

    /// An empty spool.
    pub fn create(&self) -> io::Result<Spool> {
        Ok(Spool(Arc::new(Mutex::new(Inner::new(self.create_bytes()?, 0)))))
    }

    /// A spool with the data of a view.
    pub(crate) fn lazy(&self, view: SnapshotView) -> Spool {
        Spool(Arc::new(Mutex::new(Inner::new(Bytes::View(Arc::new(view), self.clone()), 0))))
    }

    fn create_bytes(&self) -> io::Result<Bytes> {
        Ok(match &self.0 {
            Some(folder) => Bytes::File(create_unnamed_file(folder.join("snapshot.part"))?),
            None => Bytes::Memory(Vec::new()),
        })
    }
}

/// Creates a file without a name. Concurrent calls wait for each other, because all use the same temporary name.
fn create_unnamed_file(path: PathBuf) -> io::Result<File> {
    static CREATION_LOCK: Mutex<()> = Mutex::new(());
    let _guard = CREATION_LOCK.lock();
    match std::fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }

    let file = OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
    std::fs::remove_file(&path)?;
    Ok(file)
}

impl Spool {
    /// A spool with the bytes of a file.
    pub(crate) fn of_file(file: File) -> io::Result<Self> {
        let len = file.metadata()?.len();
        Ok(Self(Arc::new(Mutex::new(Inner::new(Bytes::File(file), len)))))
    }

    /// Hides the bytes of a file from this offset on.
    pub(crate) fn end_at(&self, len: u64) {
        self.0.lock().len = len;
    }

    /// Number of bytes written so far; 0 for a snapshot of this replica's store that was not read yet.
    pub fn len(&self) -> u64 {
        self.0.lock().len
    }

    /// Whether nothing was written yet.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends bytes, and blocks until they are written.
    pub fn append(&self, piece: &[u8]) -> io::Result<()> {
        self.0.lock().append(piece)
    }

    pub(crate) fn is_verified(&self) -> bool {
        self.0.lock().is_verified
    }

    pub(crate) fn set_verified(&self) {
        self.0.lock().is_verified = true;
    }

    /// Reads the bytes in order. For a store's snapshot, this needs no disk space.
    pub fn into_stream(self) -> SpoolStream {
        if let Bytes::View(view, _) = &self.0.lock().bytes {
            return SpoolStream::of_view(view);
        }
        SpoolStream(Source::Stored { spool: self, offset: 0 })
    }

    /// Reads at most `max` bytes from an offset on, and blocks until they are read. The result is empty at the end. The
    /// first read of a store's snapshot packs it, which takes minutes for a large one.
    pub fn read(&self, offset: u64, max: usize) -> io::Result<Vec<u8>> {
        let mut inner = self.0.lock();
        if let Bytes::View(view, location) = &inner.bytes {
            // The view is replaced only after it is packed, so that no later read returns a part of the snapshot.
            let mut packed = Inner::new(location.create_bytes()?, 0);
            let mut stream = SpoolStream::of_view(view);
            while let Some((piece, rest)) = stream.next_piece()? {
                packed.append(&piece)?;
                stream = rest;
            }
            *inner = packed;
        }

        let left = usize::try_from(inner.len.saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut piece = vec![0; left.min(max)];
        match &inner.bytes {
            Bytes::File(file) => file.read_exact_at(&mut piece, offset)?,
            Bytes::Memory(bytes) => {
                let at = usize::try_from(offset).unwrap_or(usize::MAX).min(bytes.len());
                let end = at.saturating_add(piece.len());
                piece.copy_from_slice(bytes.get(at..end).unwrap_or_default());
            }
            Bytes::View(..) => return Err(io::ErrorKind::Unsupported.into()),
        }
        Ok(piece)
    }
}

impl Inner {
    const fn new(bytes: Bytes, len: u64) -> Self {
        Self { bytes, len, is_verified: false }
    }

    fn append(&mut self, piece: &[u8]) -> io::Result<()> {
        match &mut self.bytes {
            Bytes::File(file) => file.write_all_at(piece, self.len)?,
            Bytes::Memory(bytes) => bytes.extend_from_slice(piece),
            Bytes::View(..) => return Err(io::ErrorKind::Unsupported.into()),
        }
        self.len += piece.len() as u64;
        self.is_verified = false;
        Ok(())
    }
}

/// The bytes of a snapshot that are not sent yet.
pub struct SpoolStream(Source);

enum Source {
    View(Box<SnapshotPacker>),
    Stored { spool: Spool, offset: u64 },
}

impl SpoolStream {
    fn of_view(view: &Arc<SnapshotView>) -> Self {
        Self(Source::View(Box::new(SnapshotPacker::new(Arc::clone(view)))))
    }

    /// Blocks until the next piece of at most 256 KiB is read, and returns it with the rest; `None` at the end. An error
    /// consumes the stream, because it could otherwise continue after a missing row.
    pub fn next_piece(mut self) -> io::Result<Option<(Vec<u8>, Self)>> {
        let piece = match &mut self.0 {
            Source::View(packer) => packer.next_piece()?,
            Source::Stored { spool, offset } => {
                let piece = spool.read(*offset, PIECE_BYTES)?;
                *offset += piece.len() as u64;
                piece
            }
        };
        if piece.is_empty() { Ok(None) } else { Ok(Some((piece, self))) }
    }
}

/// Reads a spool from the beginning, in pieces.
pub(crate) struct SpoolReader<'a> {
    spool: &'a Spool,
    /// Gets the offset after each piece.
    report: &'a dyn Fn(u64),
    offset: u64,
    piece: Vec<u8>,
    at: usize,
}

impl<'a> SpoolReader<'a> {
    pub(crate) fn new(spool: &'a Spool) -> Self {
        Self::reporting(spool, &|_| ())
    }

    pub(crate) fn reporting(spool: &'a Spool, report: &'a dyn Fn(u64)) -> Self {
        Self { spool, report, offset: 0, piece: Vec::new(), at: 0 }
    }

    /// The number of bytes that were returned.
    pub(crate) fn position(&self) -> u64 {
        self.offset - (self.piece.len() - self.at) as u64
    }
}

impl io::Read for SpoolReader<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.at >= self.piece.len() {
            self.piece = self.spool.read(self.offset, PIECE_BYTES)?;
            self.offset += self.piece.len() as u64;
            self.at = 0;
            (self.report)(self.offset);
        }

        let available = self.piece.get(self.at..).unwrap_or_default();
        let taken = available.len().min(out.len());
        if let (Some(to), Some(from)) = (out.get_mut(..taken), available.get(..taken)) {
            to.copy_from_slice(from);
        }
        self.at += taken;
        Ok(taken)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    fn check_reads_return_written_bytes(location: &SpoolLocation) {
        let a = location.create().unwrap();
        let b = location.create().unwrap();
        let bytes: Vec<u8> = (0..300_000_u32).flat_map(u32::to_be_bytes).collect();
        for piece in bytes.chunks(70_001) {
            a.append(piece).unwrap();
            b.append(b"other").unwrap();
        }

        assert_eq!((a.len(), a.is_empty()), (1_200_000, false));
        assert_eq!(a.read(1_000, 5_000).unwrap(), bytes[1_000..6_000]);
        assert_eq!(a.read(1_199_999, 5_000).unwrap(), bytes[1_199_999..]);
        assert_eq!(a.read(1_200_000, 5_000).unwrap(), b"");
        assert_eq!(a.read(9_000_000, 5_000).unwrap(), b"");

        let mut all = Vec::new();
        SpoolReader::new(&a.clone()).read_to_end(&mut all).unwrap();
        assert_eq!(all, bytes);
    }

    #[test]
    fn reads_from_memory_return_written_bytes() {
        check_reads_return_written_bytes(&SpoolLocation::memory());
    }

    #[test]
    fn a_spool_in_a_folder_leaves_no_file_behind() {
        let folder = tempfile::tempdir().unwrap();
        check_reads_return_written_bytes(&SpoolLocation::folder(folder.path()));
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
