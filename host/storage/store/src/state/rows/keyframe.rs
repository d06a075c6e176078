//! A keyframe: every row of the state after one entry of the log, deflated. A state from a keyframe lists its
//! components without their bytes, because applying commands does not need them.
//!
//! The rows are encoded as in their own tables, so a keyframe is only a list of (table, key, value). From feature
//! level 10 on, that list is stored in [`blocks`]. Other processes always get it as one row.

mod blocks;

use blocks::BlockList;
use kernel::{Feature, LogIndex, RowWrite, State};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use redb::{ReadTransaction, ReadableDatabase, ReadableTable, WriteTransaction};

use crate::disk::encoding::{decode, each_u64_row, encode, key32};
use crate::disk::tables::{
    ANSWERED, ATTACHMENTS, BATCHES, BytesTable, COMPONENTS, CONTENTS, HOT, KEYFRAME_PIECES, KEYFRAMES, MEMORY, META,
    PASTS, PAYOUTS, POLICIES, PROFILES, SLOTS, U64Table, UPLOADS, USAGE, VALIDATORS, WALLETS, create_all,
};
use crate::error::StoreError;
use crate::state::history::Fill;
use crate::state::rows::pack::{self, Packer};
use crate::state::rows::{each_bytes_row, load_all, meta, pieces};
use crate::{Disk, FileKind};

const TABLE: &str = "keyframes";
/// Maximum size of a state, in bytes. A larger state gets no keyframe, because all rows are deflated in memory at once.
const BYTES_MAX: usize = 128 << 20;
/// Page cache for loading a keyframe, in bytes.
const CACHE_BYTES: usize = 8 << 20;

/// Tables with numbers as keys. Keyframes store positions in this list, so add new tables only at the end.
const U64_TABLES: [U64Table; 11] =
    [META, HOT, SLOTS, MEMORY, VALIDATORS, BATCHES, CONTENTS, ANSWERED, PASTS, PAYOUTS, ATTACHMENTS];
/// Tables with byte strings as keys. Keyframes store positions in this list, so add new tables only at the end. Of
/// components, they store only the keys.
const BYTES_TABLES: [BytesTable; 6] = [PROFILES, WALLETS, POLICIES, UPLOADS, COMPONENTS, USAGE];
/// Position of the components in [`BYTES_TABLES`].
const COMPONENTS_POSITION: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
struct Rows {
    /// Position of the table, key, value.
    #[n(0)]
    u64_rows: Vec<(u8, u64, ByteVec)>,
    /// Position of the table, key, value.
    #[n(1)]
    bytes_rows: Vec<(u8, ByteVec, ByteVec)>,
}

/// A state that is ready to be stored.
pub(crate) enum Packed {
    Whole(Vec<u8>),
    Blocks(Vec<Vec<u8>>),
}

/// Collects the rows of a state.
struct Builder {
    packer: Packer,
    has_blocks: bool,
    blocks: Vec<Vec<u8>>,
    /// The rows that are in no block yet.
    rows: Rows,
    bytes: usize,
}

impl Builder {
    fn add(&mut self, key: &[u8], value: &[u8], push: impl FnOnce(&mut Rows)) -> Result<(), StoreError> {
        self.bytes += 16 + key.len() + value.len();
        if self.bytes > BYTES_MAX {
            return Ok(());
        }

        push(&mut self.rows);
        if blocks::ends_block(key, value) {
            self.end_block()?;
        }
        Ok(())
    }

    fn end_block(&mut self) -> Result<(), StoreError> {
        if self.has_blocks && self.rows != Rows::default() {
            let rows = std::mem::take(&mut self.rows);
            self.blocks.push(self.packer.pack(&encode(TABLE, &rows)?));
        }
        Ok(())
    }
}

/// Packs the state that a reader sees; `None` if it is too large for a keyframe.
pub(crate) fn pack(reader: &ReadTransaction) -> Result<Option<Packed>, StoreError> {
    let has_blocks = meta::read(reader)?.is_some_and(|meta| meta.level.has(Feature::CompactHistory));
    let mut builder =
        Builder { packer: Packer::thorough(), has_blocks, blocks: Vec::new(), rows: Rows::default(), bytes: 0 };

    for (table, position) in U64_TABLES.into_iter().zip(0_u8..) {
        each_u64_row(reader, table, |key, value| {
            builder.add(&key.to_be_bytes(), value, |rows| rows.u64_rows.push((position, key, value.to_vec().into())))
        })?;
        builder.end_block()?;
    }
    for (table, position) in BYTES_TABLES.into_iter().zip(0_u8..) {
        each_bytes_row(reader, table, |key, value| {
            let value = if usize::from(position) == COMPONENTS_POSITION { &[] } else { value };
            builder.add(key, value, |rows| rows.bytes_rows.push((position, key.to_vec().into(), value.to_vec().into())))
        })?;
        builder.end_block()?;
    }

    if builder.bytes > BYTES_MAX {
        Ok(None)
    } else if has_blocks {
        Ok(Some(Packed::Blocks(builder.blocks)))
    } else {
        Ok(Some(Packed::Whole(builder.packer.pack(&encode(TABLE, &builder.rows)?))))
    }
}

/// Unpacks the state of a [`whole_row`].
pub(crate) fn unpack(key: u64, row: &[u8]) -> Result<State, StoreError> {
    load(key, &decode(TABLE, key, &pack::unpack(TABLE, key, row)?)?)
}

fn join_blocks(reader: &ReadTransaction, list: &BlockList) -> Result<Rows, StoreError> {
    let mut all = Rows::default();
    let mut size = 0;

    for digest in &list.digests {
        let block = blocks::read(reader, digest)?;
        let bytes = pack::unpack(TABLE, digest, &block)?;
        size += bytes.len();
        if size > 2 * BYTES_MAX {
            return Err(StoreError::damaged(TABLE, digest, "its blocks are too large"));
        }

        let rows: Rows = decode(TABLE, digest, &bytes)?;
        all.u64_rows.extend(rows.u64_rows);
        all.bytes_rows.extend(rows.bytes_rows);
    }
    Ok(all)
}

fn load(key: u64, rows: &Rows) -> Result<State, StoreError> {
    let unknown = || StoreError::damaged(TABLE, key, "it has an unknown table");
    // Write the rows into tables in memory, so that the code that loads a store can read them.
    let database = Disk::memory().open(FileKind::State, CACHE_BYTES, Ok)?;
    let transaction = database.begin_write()?;
    create_all(&transaction)?;

    let mut components = Vec::new();
    for part in rows.u64_rows.chunk_by(|one, next| one.0 == next.0) {
        let table = part.first().and_then(|row| U64_TABLES.get(usize::from(row.0)).copied()).ok_or_else(unknown)?;
        let mut table = transaction.open_table(table)?;
        for (_, key, value) in part {
            table.insert(key, value.as_slice())?;
        }
    }
    for part in rows.bytes_rows.chunk_by(|one, next| one.0 == next.0) {
        let table = part.first().and_then(|row| BYTES_TABLES.get(usize::from(row.0)).copied()).ok_or_else(unknown)?;
        let mut table = transaction.open_table(table)?;
        for (position, key, value) in part {
            if usize::from(*position) == COMPONENTS_POSITION {
                components.push(kernel::Digest(key32(TABLE, key)?));
            } else {
                table.insert(key.as_slice(), value.as_slice())?;
            }
        }
    }
    transaction.commit()?;

    let mut state = State::default();
    load_all(&database.begin_read()?, &mut |row| state.load(row))?;
    for component in components {
        state.load(RowWrite::Component(component, Some([].into())));
    }
    state.finish_loading();
    Ok(state)
}

/// Stores a keyframe; returns the space that it adds.
pub(crate) fn write(transaction: &WriteTransaction, index: LogIndex, state: Packed) -> Result<u64, StoreError> {
    let (row, block_space) = match state {
        Packed::Whole(row) => (row, 0),
        Packed::Blocks(blocks) => {
            let list = BlockList::store(transaction, blocks)?;
            (list.to_row()?, list.added_space)
        }
    };

    let row = pieces::split(transaction, KEYFRAME_PIECES, meta::level(transaction)?, row)?;
    transaction.open_table(KEYFRAMES)?.insert(index.0, row.as_slice())?;
    Ok(pieces::space(&row, Fill::Partial) + block_space)
}

/// A keyframe as one row that every release reads, from its value in the table.
pub(crate) fn whole_row(reader: &ReadTransaction, stored: &[u8]) -> Result<Vec<u8>, StoreError> {
    let row = pieces::join(reader, KEYFRAME_PIECES, stored)?;
    match BlockList::of_row(&row)? {
        Some(list) => Ok(Packer::thorough().pack(&encode(TABLE, &join_blocks(reader, &list)?)?)),
        None => Ok(row),
    }
}

/// The space that a further keyframe will probably add: the least of the last three, because the first keyframe and one
/// during an upload add far more.
pub(crate) fn typical_space(reader: &ReadTransaction) -> Result<u64, StoreError> {
    let table = reader.open_table(KEYFRAMES)?;
    let mut spaces = Vec::new();

    for row in table.iter()?.rev().take(3) {
        let (_, stored) = row?;
        let list = BlockList::of_row(&pieces::join(reader, KEYFRAME_PIECES, stored.value())?)?;
        spaces.push(pieces::space(stored.value(), Fill::Partial) + list.as_ref().map_or(0, |list| list.added_space));
        // Whole keyframes have similar sizes, and take long to read.
        if list.is_none() {
            break;
        }
    }
    Ok(spaces.into_iter().min().unwrap_or(0))
}

/// Whether a keyframe for this log index is stored.
pub(crate) fn is_stored(transaction: &WriteTransaction, index: LogIndex) -> Result<bool, StoreError> {
    let table = transaction.open_table(KEYFRAMES)?;
    Ok(table.get(index.0)?.is_some())
}

/// The log index of the latest keyframe at or before a log index.
pub(crate) fn latest_index(reader: &ReadTransaction, index: LogIndex) -> Result<Option<LogIndex>, StoreError> {
    let table = reader.open_table(KEYFRAMES)?;
    let row = table.range(..=index.0)?.next_back().transpose()?;
    Ok(row.map(|(key, _)| LogIndex(key.value())))
}

/// The state in the latest keyframe at or before a log index.
pub(crate) fn read(reader: &ReadTransaction, index: LogIndex) -> Result<Option<State>, StoreError> {
    let table = reader.open_table(KEYFRAMES)?;
    let Some(row) = table.range(..=index.0)?.next_back() else { return Ok(None) };
    let (key, row) = row?;

    let row = pieces::join(reader, KEYFRAME_PIECES, row.value())?;
    match BlockList::of_row(&row)? {
        Some(list) => load(key.value(), &join_blocks(reader, &list)?).map(Some),
        None => unpack(key.value(), &row).map(Some),
    }
}

/// Deletes the keyframes before a log index, because the entry with this index is deleted, and a replay from them would
/// need it. Returns the space that they took.
pub(crate) fn drop_below(transaction: &WriteTransaction, index: LogIndex) -> Result<u64, StoreError> {
    let mut table = transaction.open_table(KEYFRAMES)?;
    let mut freed = 0;
    loop {
        let oldest = table.first()?.map(|(key, _)| key.value());
        let Some(key) = oldest.filter(|key| *key < index.0) else { return Ok(freed) };
        if let Some(row) = table.remove(key)? {
            let joined = pieces::join_from(&transaction.open_table(KEYFRAME_PIECES)?, row.value())?;
            if let Some(list) = BlockList::of_row(&joined)? {
                freed += list.release(transaction)?;
            }

            pieces::delete(transaction, KEYFRAME_PIECES, pieces::keys(row.value()))?;
            freed += pieces::space(row.value(), Fill::Partial);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::encoding::check;
    use crate::tests::draw::Draw;

    #[test]
    fn a_keyframe_round_trips() {
        let bytes = |draw: &mut Draw| ByteVec::from(draw.some(|draw| draw.number() as u8));
        let any = |draw: &mut Draw| Rows {
            u64_rows: draw.some(|draw| (draw.below(4) as u8, draw.number(), bytes(draw))),
            bytes_rows: draw.some(|draw| (draw.below(5) as u8, bytes(draw), bytes(draw))),
        };
        check::round_trip(any, |row| encode(TABLE, row), |row| decode(TABLE, 0, row), "09376b5ee67fe8c5");
    }

    #[test]
    fn a_row_of_an_unknown_table_is_rejected() {
        let rows = Rows { u64_rows: vec![(11, 1, vec![1].into())], ..Rows::default() };
        let row = Packer::new().pack(&encode(TABLE, &rows).unwrap());
        assert!(matches!(unpack(3, &row), Err(StoreError::Damaged { table: "keyframes", .. })));
    }
}
