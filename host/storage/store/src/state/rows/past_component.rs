//! Components that the state has dropped, and that stored rounds may have used.
//!
//! History stores a large component once. While it has the commands of the upload, the row only names them. The row gets
//! the bytes when those commands are deleted.

use std::sync::Arc;

use kernel::rules::policies::upload::is_large;
use kernel::{Command, Digest, Feature, FeatureLevel, LogIndex};
use redb::{Database, ReadTransaction, ReadableDatabase as _, ReadableTable, WriteTransaction};

use crate::Store;
use crate::disk::encoding::hex;
use crate::disk::space::row_space;
use crate::disk::tables::{COMPONENTS, KEYFRAME_PIECES, PAST_COMPONENTS};
use crate::error::StoreError;
use crate::state::commit::AppliedCommand;
use crate::state::history::{Fill, put_named};
use crate::state::rows::pack::{self, Packer};
use crate::state::rows::{entry, pieces};

const TABLE: &str = "components";
/// The pieces of an upload are looked for among this many log entries. The component of a longer upload is stored twice.
const UPLOAD_ENTRIES: u64 = 20_000;

/// What a row holds. The key says so, because a component may begin with any byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// The component as it is.
    Plain,
    /// The component, deflated and in [`pieces`].
    Packed,
    /// Nothing: the upload of a large component began at the key's log index.
    UploadStart,
    /// Nothing: the component is in the upload that began at this log index.
    InUpload(LogIndex),
}

#[derive(Clone, Copy, Debug)]
struct Key {
    /// The row is deleted together with the command at this log index.
    index: LogIndex,
    digest: Digest,
    kind: Kind,
}

impl Key {
    fn to_bytes(self) -> Vec<u8> {
        let kind = match self.kind {
            Kind::Plain => Vec::new(),
            Kind::Packed => vec![1],
            Kind::UploadStart => vec![2],
            Kind::InUpload(start) => [&[3][..], &start.0.to_be_bytes()].concat(),
        };
        [self.index.0.to_be_bytes().as_slice(), &self.digest.0, &kind].concat()
    }

    fn parse(bytes: &[u8]) -> Result<Self, StoreError> {
        let parse = || {
            let (index, rest) = bytes.split_first_chunk()?;
            let (digest, rest) = rest.split_first_chunk()?;
            let kind = match rest {
                [] => Kind::Plain,
                [1] => Kind::Packed,
                [2] => Kind::UploadStart,
                [3, start @ ..] => Kind::InUpload(LogIndex(u64::from_be_bytes(start.try_into().ok()?))),
                _ => return None,
            };
            Some(Self { index: LogIndex(u64::from_be_bytes(*index)), digest: Digest(*digest), kind })
        };
        parse().ok_or_else(|| StoreError::damaged(TABLE, hex(bytes), "its key is invalid"))
    }
}

fn all_keys(table: &impl ReadableTable<&'static [u8], &'static [u8]>) -> Result<Vec<Key>, StoreError> {
    table.iter()?.map(|row| Key::parse(row?.0.value())).collect()
}

/// Notes where the uploads of large components begin; returns the space that this takes.
pub(crate) fn note_uploads(
    transaction: &WriteTransaction,
    level: FeatureLevel,
    entries: &[AppliedCommand<'_>],
) -> Result<u64, StoreError> {
    let mut space = 0;
    for entry in entries.iter().filter(|_| level.has(Feature::PackedComponents)) {
        if let Command::Chunk(chunk) = entry.command
            && chunk.offset == 0
            && is_large(chunk.size as usize)
        {
            let key = Key { index: entry.index, digest: chunk.component, kind: Kind::UploadStart };
            space += put_named(transaction, PAST_COMPONENTS, &key.to_bytes(), &[])?;
        }
    }
    Ok(space)
}

/// Joins the pieces of the upload that began at `start`; `None` unless they are the whole component.
fn read_upload(reader: &ReadTransaction, start: LogIndex, digest: Digest) -> Result<Option<Vec<u8>>, StoreError> {
    let before = LogIndex(start.0.saturating_sub(1));
    let last = LogIndex(start.0.saturating_add(UPLOAD_ENTRIES));

    let mut bytes = Vec::new();
    entry::each(reader, before, last, |_, command| {
        let Command::Chunk(chunk) = command else { return true };
        if chunk.component != digest || (chunk.offset as usize) < bytes.len() {
            return true;
        }
        // The first piece was a repeat, and the upload began earlier.
        if chunk.offset as usize > bytes.len() {
            return false;
        }
        bytes.extend(chunk.bytes);
        bytes.len() < chunk.size as usize
    })?;
    Ok((Digest::of(&bytes) == digest).then_some(bytes))
}

fn expect_upload(reader: &ReadTransaction, start: LogIndex, digest: Digest) -> Result<Vec<u8>, StoreError> {
    read_upload(reader, start, digest)?.ok_or_else(|| StoreError::damaged(TABLE, digest, "its upload is incomplete"))
}

/// Stores a component that was dropped at a log index; returns the space that it takes.
pub(crate) fn write(
    database: &Database,
    transaction: &WriteTransaction,
    level: FeatureLevel,
    index: LogIndex,
    digest: Digest,
    bytes: &[u8],
) -> Result<u64, StoreError> {
    let key = |kind| Key { index, digest, kind }.to_bytes();
    if !level.has(Feature::PackedComponents) {
        return put_named(transaction, PAST_COMPONENTS, &key(Kind::Plain), bytes);
    }

    let mut known = all_keys(&transaction.open_table(PAST_COMPONENTS)?)?;
    known.retain(|known| known.digest == digest);
    // One commit can drop a component twice, and the pieces of a replaced row would stay for ever.
    if known.iter().any(|known| known.index == index && known.kind != Kind::UploadStart) {
        return Ok(0);
    }

    let committed = database.begin_read()?;
    for start in known.iter().rev().filter(|known| known.kind == Kind::UploadStart) {
        if read_upload(&committed, start.index, digest)?.is_some() {
            return put_named(transaction, PAST_COMPONENTS, &key(Kind::InUpload(start.index)), &[]);
        }
    }
    write_packed(transaction, index, digest, bytes)
}

fn write_packed(
    transaction: &WriteTransaction,
    index: LogIndex,
    digest: Digest,
    bytes: &[u8],
) -> Result<u64, StoreError> {
    let level = Feature::PackedComponents.level();
    let row = pieces::split(transaction, KEYFRAME_PIECES, level, Packer::new().pack(bytes))?;
    put_named(transaction, PAST_COMPONENTS, &Key { index, digest, kind: Kind::Packed }.to_bytes(), &row)?;
    Ok(pieces::space(&row, Fill::Partial))
}

/// Deletes the rows up to a log index, whose commands this transaction has deleted. Adjusts the `space` of history.
pub(crate) fn drop_up_to(
    database: &Database,
    transaction: &WriteTransaction,
    index: LogIndex,
    space: &mut u64,
) -> Result<(), StoreError> {
    let mut table = transaction.open_table(PAST_COMPONENTS)?;
    let end = index.0.saturating_add(1).to_be_bytes();

    let mut dropped = Vec::new();
    let delete = |key: &[u8], row: &[u8]| {
        let is_packed = Key::parse(key).is_ok_and(|key| key.kind == Kind::Packed);
        let freed = if is_packed { pieces::space(row, Fill::Partial) } else { row_space(key.len(), row.len()) };
        *space = space.saturating_sub(freed);
        dropped.push(if is_packed { pieces::keys(row) } else { 0..0 });
        false
    };
    table.retain_in(..end.as_slice(), delete)?;

    let remaining = if dropped.is_empty() { Vec::new() } else { all_keys(&table)? };
    drop(table);
    dropped.into_iter().try_for_each(|keys| pieces::delete(transaction, KEYFRAME_PIECES, keys))?;

    for key in remaining {
        if let Kind::InUpload(start) = key.kind
            && start <= index
        {
            // Until this transaction is committed, a reader still has the deleted commands.
            let bytes = expect_upload(&database.begin_read()?, start, key.digest)?;
            let old_key = key.to_bytes();
            transaction.open_table(PAST_COMPONENTS)?.remove(old_key.as_slice())?;
            *space = space.saturating_sub(row_space(old_key.len(), 0));
            *space += write_packed(transaction, key.index, key.digest, &bytes)?;
        }
    }
    Ok(())
}

impl Store {
    /// A component of the state, or one that stored rounds have used. Those dropped below feature level 3 are not
    /// stored.
    pub fn past_component(&self, digest: Digest) -> Result<Option<Arc<[u8]>>, StoreError> {
        let reader = self.reader()?;
        let checked = |bytes: &[u8]| {
            if Digest::of(bytes) == digest {
                Ok(Some(bytes.into()))
            } else {
                Err(StoreError::damaged(TABLE, digest, "its bytes have another digest"))
            }
        };

        if let Some(row) = reader.open_table(COMPONENTS)?.get(digest.0.as_slice())? {
            return checked(row.value());
        }
        for row in reader.open_table(PAST_COMPONENTS)?.iter()? {
            let (key, row) = row?;
            let key = Key::parse(key.value())?;
            match key.kind {
                _ if key.digest != digest => {}
                Kind::UploadStart => {}
                Kind::Plain => return checked(row.value()),
                Kind::Packed => {
                    let packed = pieces::join(&reader, KEYFRAME_PIECES, row.value())?;
                    return checked(&pack::unpack(TABLE, digest, &packed)?);
                }
                Kind::InUpload(start) => return Ok(Some(expect_upload(&reader, start, digest)?.into())),
            }
        }
        Ok(None)
    }
}
