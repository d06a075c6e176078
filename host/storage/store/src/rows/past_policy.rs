//! Policies and components that the state has dropped. Past decisions are explained and repeated with them.

use std::sync::Arc;

use kernel::policies::PolicyRow;
use kernel::{Digest, Feature, FeatureLevel, LogIndex};
use redb::{ReadableTable, ReadableTableMetadata, WriteTransaction};

use crate::Store;
use crate::error::{StoreError, disk_error};
use crate::history::{Fill, put_named, row_space};
use crate::rows::pack::{self, Packer};
use crate::rows::{decode, encode, pieces};
use crate::tables::{COMPONENTS, KEYFRAME_PIECES, PAST_COMPONENTS, PAST_POLICIES, POLICIES};

const TABLE: &str = "past policies";
/// Maximum number of stored policies: one a day for more than ten years. They outlive their rounds, as bans do.
const MAX_POLICIES: u64 = 4_096;
/// Ends the key of a component that is deflated and has [`pieces`]. The row cannot tell: a component may begin with any byte.
const PACKED: u8 = 1;

/// Stores a policy that was dropped at a log index.
pub(crate) fn write_policy(
    transaction: &WriteTransaction,
    index: LogIndex,
    digest: &Digest,
    row: &PolicyRow,
) -> Result<(), StoreError> {
    let mut table = transaction.open_table(PAST_POLICIES).map_err(disk_error)?;
    table.insert(digest.0.as_slice(), encode(TABLE, &(index, row))?.as_slice()).map_err(disk_error)?;
    if table.len().map_err(disk_error)? <= MAX_POLICIES {
        return Ok(());
    }

    let mut dropped = Vec::new();
    for row in table.iter().map_err(disk_error)? {
        let (key, row) = row.map_err(disk_error)?;
        let (index, _): (LogIndex, PolicyRow) = decode(TABLE, "(oldest)", row.value())?;
        dropped.push((index, key.value().to_vec()));
    }
    if let Some((_, oldest)) = dropped.iter().min() {
        table.remove(oldest.as_slice()).map_err(disk_error)?;
    }
    Ok(())
}

/// Stores a component that was dropped at a log index; returns the space that it takes.
pub(crate) fn write_component(
    transaction: &WriteTransaction,
    level: FeatureLevel,
    index: LogIndex,
    digest: &Digest,
    bytes: &[u8],
) -> Result<u64, StoreError> {
    let key = [index.0.to_be_bytes().as_slice(), &digest.0].concat();
    if !level.has(Feature::PackedComponents) {
        return put_named(transaction, PAST_COMPONENTS, &key, bytes);
    }

    // One commit can drop a component twice, and the pieces of a replaced row would stay for ever.
    let key = [key.as_slice(), &[PACKED]].concat();
    if transaction.open_table(PAST_COMPONENTS).map_err(disk_error)?.get(key.as_slice()).map_err(disk_error)?.is_some() {
        return Ok(0);
    }

    let row = pieces::split(transaction, KEYFRAME_PIECES, level, Packer::new().pack(bytes))?;
    put_named(transaction, PAST_COMPONENTS, &key, &row)?;
    Ok(pieces::space(&row, Fill::Partial))
}

/// The digest in the key of a past component, and whether its row is packed.
fn parse_key(key: &[u8]) -> (&[u8], bool) {
    (key.get(8..40).unwrap_or_default(), key.get(40) == Some(&PACKED))
}

/// Deletes the components that were dropped up to a log index; returns the space that they took.
pub(crate) fn drop_components_up_to(transaction: &WriteTransaction, index: LogIndex) -> Result<u64, StoreError> {
    let mut table = transaction.open_table(PAST_COMPONENTS).map_err(disk_error)?;
    let end = index.0.saturating_add(1).to_be_bytes();

    let mut freed = 0;
    let mut unused = Vec::new();
    let delete = |key: &[u8], row: &[u8]| {
        let (_, is_packed) = parse_key(key);
        freed += if is_packed { pieces::space(row, Fill::Partial) } else { row_space(key.len(), row.len()) };
        unused.extend(is_packed.then(|| pieces::keys(row)));
        false
    };
    table.retain_in(..end.as_slice(), delete).map_err(disk_error)?;

    unused.into_iter().try_for_each(|keys| pieces::delete(transaction, KEYFRAME_PIECES, keys))?;
    Ok(freed)
}

impl Store {
    /// A policy of the state, or one that the state has dropped. Those dropped below feature level 3 are not stored.
    pub fn past_policy(&self, digest: Digest) -> Result<Option<PolicyRow>, StoreError> {
        let reader = self.reader()?;
        let key = digest.0.as_slice();
        if let Some(row) = reader.open_table(POLICIES).map_err(disk_error)?.get(key).map_err(disk_error)? {
            return decode(TABLE, digest, row.value()).map(Some);
        }

        let row = reader.open_table(PAST_POLICIES).map_err(disk_error)?.get_owned(key).map_err(disk_error)?;
        row.map(|row| decode(TABLE, digest, row.value()).map(|(_, row): (LogIndex, PolicyRow)| row)).transpose()
    }

    /// A component of the state, or one that stored rounds have used. Those dropped below feature level 3 are not
    /// stored.
    pub fn past_component(&self, digest: Digest) -> Result<Option<Arc<[u8]>>, StoreError> {
        let reader = self.reader()?;
        let key = digest.0.as_slice();
        let checked = |bytes: &[u8]| {
            if Digest::of(bytes) == digest {
                Ok(Some(bytes.into()))
            } else {
                Err(StoreError::damaged("components", digest, "its bytes have another digest"))
            }
        };

        if let Some(row) = reader.open_table(COMPONENTS).map_err(disk_error)?.get(key).map_err(disk_error)? {
            return checked(row.value());
        }
        for row in reader.open_table(PAST_COMPONENTS).map_err(disk_error)?.iter().map_err(disk_error)? {
            let (stored, bytes) = row.map_err(disk_error)?;
            match parse_key(stored.value()) {
                (other, _) if other != key => {}
                (_, false) => return checked(bytes.value()),
                (_, true) => {
                    let packed = pieces::join(&reader, KEYFRAME_PIECES, bytes.value())?;
                    return checked(&pack::unpack("components", digest, &packed)?);
                }
            }
        }
        Ok(None)
    }
}
