//! The space that each table takes in the file.

use std::collections::BTreeMap;

use redb::{ReadableTableMetadata as _, TableHandle as _};

use crate::Store;
use crate::error::StoreError;

/// The size of a table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TableUsage {
    /// Bytes of keys and values.
    pub row_bytes: u64,
    /// Bytes of all its pages.
    pub page_bytes: u64,
}

impl Store {
    /// The size of each table by its name, such as `20 entries`. Reads the whole file.
    pub fn table_usage(&self) -> Result<BTreeMap<String, TableUsage>, StoreError> {
        let reader = self.reader()?;
        let mut tables = BTreeMap::new();
        for table in reader.list_tables()? {
            let name = table.name().to_owned();
            let stats = reader.open_untyped_table(table)?.stats()?;
            let row_bytes = stats.stored_bytes();
            let page_bytes = row_bytes + stats.metadata_bytes() + stats.fragmented_bytes();
            tables.insert(name, TableUsage { row_bytes, page_bytes });
        }
        Ok(tables)
    }
}
