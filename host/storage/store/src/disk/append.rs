//! Adds many rows to the end of a table.

use std::ops::Bound;

use redb::{CursorError, Key, Table};

use crate::error::{StoreError, disk_error};

/// Fewer rows are inserted one by one. A cursor always rewrites the table's last page, even if that has only one large
/// row, such as a settlement.
const MIN_CURSOR_ROWS: usize = 16;

/// Stores rows with the same result as an `insert` of each. Rows with ascending keys after the table's last one are
/// packed into pages together, without a search and a copy of the last page for each.
pub(crate) fn append<'k, K: Key + 'static, V: AsRef<[u8]>>(
    table: &mut Table<'_, K, &'static [u8]>,
    rows: impl ExactSizeIterator<Item = Result<(K::SelfType<'k>, V), StoreError>>,
) -> Result<(), StoreError> {
    if rows.len() < MIN_CURSOR_ROWS {
        return insert_each(table, rows);
    }

    let mut end = table.upper_bound_mut(Bound::<K::SelfType<'k>>::Unbounded)?;
    let mut unordered = Vec::new();
    for row in rows {
        let (key, value) = row?;
        match end.insert_before(&key, value.as_ref()) {
            Ok(()) => {}
            Err(CursorError::UnorderedKey) => unordered.push((key, value)),
            Err(error) => return Err(disk_error(error)),
        }
    }
    end.close()?;

    insert_each(table, unordered.into_iter().map(Ok))
}

fn insert_each<'k, K: Key + 'static, V: AsRef<[u8]>>(
    table: &mut Table<'_, K, &'static [u8]>,
    rows: impl Iterator<Item = Result<(K::SelfType<'k>, V), StoreError>>,
) -> Result<(), StoreError> {
    for row in rows {
        let (key, value) = row?;
        table.insert(key, value.as_ref())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use redb::ReadableTable as _;

    use super::*;
    use crate::Disk;
    use crate::disk::tables::ENTRIES;
    use crate::tests::draw::Draw;

    #[test]
    fn rows_in_any_order_are_stored_as_by_single_inserts() {
        let database = Disk::memory().open(crate::FileKind::State, 1 << 20, Ok).unwrap();
        let mut draw = Draw::new(1);
        let mut expected = BTreeMap::new();
        let mut key = 10;
        for _ in 0..40 {
            let mut rows = Vec::new();
            for _ in 0..draw.below(60) {
                key = if draw.below(20) == 0 { key - draw.below(4) } else { key + 1 };
                let most = draw.one_of(&[300, 300, 300, 9_000]);
                rows.push((key, vec![draw.next() as u8; draw.below(most) as usize]));
            }

            let transaction = database.begin_write().unwrap();
            let mut table = transaction.open_table(ENTRIES).unwrap();
            append(&mut table, rows.iter().cloned().map(Ok)).unwrap();
            expected.extend(rows);

            let stored =
                table.iter().unwrap().map(Result::unwrap).map(|(key, row)| (key.value(), row.value().to_vec()));
            assert!(stored.eq(expected.clone()));
            drop(table);
            transaction.commit().unwrap();
        }
    }
}
