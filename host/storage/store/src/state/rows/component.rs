//! A complete component: its bytes as they were uploaded, without a header.

use std::sync::Arc;

use kernel::{Digest, RowWrite};
use redb::{ReadTransaction, WriteTransaction};

use crate::disk::encoding::{hex, key32};
use crate::disk::tables::COMPONENTS;
use crate::error::StoreError;
use crate::state::rows::each_bytes_row;

const TABLE: &str = "components";

pub(crate) fn load(reader: &ReadTransaction, take: &mut dyn FnMut(RowWrite)) -> Result<(), StoreError> {
    each_bytes_row(reader, COMPONENTS, |key, bytes| {
        let digest = Digest(key32(TABLE, key)?);
        if Digest::of(bytes) != digest {
            return Err(StoreError::damaged(TABLE, hex(key), "its bytes have another digest"));
        }
        take(RowWrite::Component(digest, Some(bytes.into())));
        Ok(())
    })
}

pub(crate) fn write(transaction: &WriteTransaction, key: &Digest, bytes: Option<&Arc<[u8]>>) -> Result<(), StoreError> {
    let mut table = transaction.open_table(COMPONENTS)?;
    match bytes {
        Some(bytes) => table.insert(key.0.as_slice(), bytes.as_ref())?,
        None => table.remove(key.0.as_slice())?,
    };
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_component_with_another_digest_is_rejected() {
        let store = crate::Store::open(&crate::Disk::memory(), 1 << 20).unwrap();
        let bytes: Arc<[u8]> = b"\0asm".as_slice().into();
        let put = |digest: Digest| {
            let transaction = crate::disk::begin(&store.database).unwrap();
            write(&transaction, &digest, Some(&bytes)).unwrap();
            transaction.commit().unwrap();
        };

        put(Digest::of(&bytes));
        assert_eq!(store.load().unwrap().policies.components.get(&Digest::of(&bytes)), Some(&bytes));

        put(Digest::of(b"of other bytes"));
        assert!(matches!(store.load(), Err(StoreError::Damaged { table: "components", .. })));
    }
}
