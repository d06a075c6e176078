//! Sorts more items than should be in memory: an external merge sort, whose result can be read several times.
//!
//! Each full buffer becomes a sorted run in a temporary file. Such a file has no name, so the system deletes it however
//! the process ends. A run stores the difference between two keys as LEB128, which is about three bytes for a check.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Write as _};
use std::marker::PhantomData;
use std::os::unix::fs::FileExt as _;

use commands::failure::Failure;

/// Number of keys that are sorted in memory: 1 MiB.
const BUFFER_KEYS: usize = 1 << 16;
/// This number of runs is merged into a longer one, which limits the open files and their buffers.
const MERGED_RUNS: usize = 16;
/// Runs are written and read in blocks of this size.
const BLOCK_BYTES: usize = 16 << 10;

/// An item that fits into the number by which it is sorted.
pub trait Key {
    fn pack(self) -> u128;
    fn unpack(key: u128) -> Self;
}

impl Key for u64 {
    fn pack(self) -> u128 {
        self.into()
    }

    fn unpack(key: u128) -> Self {
        key as Self
    }
}

pub struct Sorter<T> {
    buffer: Vec<u128>,
    buffer_keys: usize,
    /// Each run with the number of merges that made it. These numbers descend.
    runs: Vec<(u32, Run)>,
    item: PhantomData<T>,
}

impl<T> Default for Sorter<T> {
    fn default() -> Self {
        Self { buffer: Vec::new(), buffer_keys: BUFFER_KEYS, runs: Vec::new(), item: PhantomData }
    }
}

impl<T: Key> Sorter<T> {
    pub fn push(&mut self, item: T) -> Result<(), Failure> {
        if self.buffer.len() >= self.buffer_keys {
            self.spill().map_err(|error| failure(&error))?;
        }
        self.buffer.push(item.pack());
        Ok(())
    }

    pub const fn is_empty(&self) -> bool {
        // A spill is followed by a push.
        self.buffer.is_empty()
    }

    pub fn finish(self) -> Result<Sorted<T>, Failure> {
        Ok(Sorted { run: self.into_run().map_err(|error| failure(&error))?, item: PhantomData })
    }

    fn into_run(mut self) -> io::Result<Run> {
        let last = self.empty_buffer(Storage::Memory(Vec::new()))?;
        if self.runs.is_empty() {
            return Ok(last);
        }
        Run::merge(self.runs.iter().map(|(_, run)| run).chain([&last]))
    }

    fn spill(&mut self) -> io::Result<()> {
        let mut merges = 0;
        let mut run = self.empty_buffer(Storage::temporary())?;
        while let Some(first) = self.runs.len().checked_sub(MERGED_RUNS - 1)
            && self.runs.get(first).is_some_and(|(level, _)| *level == merges)
        {
            let others = self.runs.split_off(first);
            run = Run::merge(others.iter().map(|(_, run)| run).chain([&run]))?;
            merges += 1;
        }

        self.runs.push((merges, run));
        Ok(())
    }

    fn empty_buffer(&mut self, storage: Storage) -> io::Result<Run> {
        self.buffer.sort_unstable();
        Run::write(storage, self.buffer.drain(..).map(Ok))
    }
}

/// Items in ascending order of their keys.
#[derive(Debug)]
pub struct Sorted<T> {
    run: Run,
    item: PhantomData<T>,
}

impl<T: Key> Sorted<T> {
    pub const fn count(&self) -> u64 {
        self.run.count
    }

    pub fn iter(&self) -> impl Iterator<Item = Result<T, Failure>> {
        self.run.keys().map(|key| key.map(T::unpack).map_err(|error| failure(&error)))
    }
}

fn failure(error: &io::Error) -> Failure {
    Failure::new(
        format!("the trace cannot be sorted in {}: {error}", std::env::temp_dir().display()),
        "free disk space there, or name another folder in the environment variable TMPDIR",
    )
}

/// Ascending keys.
#[derive(Debug)]
struct Run {
    storage: Storage,
    count: u64,
}

impl Run {
    fn write(mut storage: Storage, keys: impl Iterator<Item = io::Result<u128>>) -> io::Result<Self> {
        let mut block = Vec::new();
        let mut last = 0;
        let mut count = 0;

        for key in keys {
            let key = key?;
            let mut rest = key - last;
            while rest >= 0x80 {
                block.push(rest as u8 | 0x80);
                rest >>= 7;
            }
            block.push(rest as u8);
            last = key;
            count += 1;

            if block.len() >= BLOCK_BYTES {
                storage.append(&block)?;
                block.clear();
            }
        }

        storage.append(&block)?;
        Ok(Self { storage, count })
    }

    fn keys(&self) -> impl Iterator<Item = io::Result<u128>> {
        let mut bytes = BufReader::with_capacity(BLOCK_BYTES, Reader { storage: &self.storage, offset: 0 }).bytes();
        let mut key: u128 = 0;
        (0..self.count).map(move |_| {
            for shift in (0..u128::BITS).step_by(7) {
                let byte = bytes.next().ok_or(ErrorKind::UnexpectedEof)??;
                key = key.wrapping_add(u128::from(byte & 0x7f) << shift);
                if byte < 0x80 {
                    return Ok(key);
                }
            }
            Err(ErrorKind::InvalidData.into())
        })
    }

    fn merge<'a>(runs: impl Iterator<Item = &'a Self>) -> io::Result<Self> {
        let mut sources = runs.map(Self::keys).collect::<Vec<_>>();
        let mut heads = BinaryHeap::new();
        for (at, source) in sources.iter_mut().enumerate() {
            heads.extend(source.next().transpose()?.map(|key| Reverse((key, at))));
        }

        let lowest = || {
            let Reverse((key, at)) = heads.pop()?;
            match sources.get_mut(at)?.next() {
                Some(Ok(next)) => heads.push(Reverse((next, at))),
                Some(Err(error)) => return Some(Err(error)),
                None => {}
            }
            Some(Ok(key))
        };
        Self::write(Storage::temporary(), std::iter::from_fn(lowest))
    }
}

#[derive(Debug)]
enum Storage {
    File(File),
    Memory(Vec<u8>),
}

impl Storage {
    /// A container may have no folder to write to. The runs stay in memory there.
    fn temporary() -> Self {
        tempfile::tempfile().map_or(Self::Memory(Vec::new()), Self::File)
    }

    fn append(&mut self, block: &[u8]) -> io::Result<()> {
        match self {
            Self::File(file) => file.write_all(block),
            Self::Memory(bytes) => bytes.write_all(block),
        }
    }
}

/// Has a position of its own, so that readers of one file do not disturb each other.
struct Reader<'a> {
    storage: &'a Storage,
    offset: u64,
}

impl Read for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = match self.storage {
            Storage::File(file) => file.read_at(buffer, self.offset)?,
            Storage::Memory(bytes) => bytes.get(self.offset as usize..).unwrap_or_default().read(buffer)?,
        };
        self.offset += count as u64;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use kernel::base::random::Random;

    use super::*;

    impl Key for u128 {
        fn pack(self) -> Self {
            self
        }

        fn unpack(key: Self) -> Self {
            key
        }
    }

    #[test]
    fn any_number_of_keys_is_sorted_with_few_of_them_in_memory() {
        let mut random = Random::new(1);
        // The numbers are around a full buffer, the first merge, and the first merge of merged runs.
        for count in [0, 1, 4, 5, 64, 65, 1_024, 1_025, 3_000] {
            let key = |_| u128::from(random.below(5)) << random.below(126);
            let mut keys: Vec<u128> = [u128::MAX].into_iter().chain((0..).map(key)).take(count).collect();

            let mut sorter = Sorter { buffer_keys: 4, ..Sorter::default() };
            for key in &keys {
                sorter.push(*key).unwrap();
                assert!(sorter.buffer.len() <= 4 && sorter.runs.len() < 3 * MERGED_RUNS);
            }

            let sorted = sorter.finish().unwrap();
            assert_eq!(matches!(sorted.run.storage, Storage::File(_)), count > 4);
            keys.sort_unstable();
            let twice = sorted.iter().zip(sorted.iter()).map(|(one, other)| (one.unwrap(), other.unwrap()));
            assert!(twice.eq(keys.iter().map(|key| (*key, *key))), "{count} keys");
        }
    }

    #[test]
    fn a_run_that_was_cut_short_is_an_error() {
        let run = Run::write(Storage::temporary(), (0..100_000).map(Ok)).unwrap();
        let Storage::File(file) = &run.storage else { panic!("the run is in memory") };
        file.set_len(50_000).unwrap();
        let sorted = Sorted::<u64> { run, item: PhantomData };
        assert_eq!(sorted.iter().take_while(Result::is_ok).count(), 50_000);
        assert!(sorted.iter().find_map(Result::err).unwrap().hint.unwrap().contains("TMPDIR"));
    }
}
