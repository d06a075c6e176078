//! The folder of numbered files that belongs to a database: the segments of a node's records.

use std::fmt::Debug;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::PathBuf;

use redb::StorageBackend;
use redb::backends::FileBackend;

const SUFFIX: &str = ".segment";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Write,
    /// Begins an empty file, even if one with this number exists.
    Create,
}

/// A write may extend a file. Creations and deletions are durable only after [`Folder::sync`].
pub(crate) trait Folder: Debug + Send + Sync {
    /// The numbers of all files, in any order.
    fn list(&self) -> io::Result<Vec<u64>>;

    /// Fails with [`io::ErrorKind::NotFound`] if the file is missing.
    fn open(&self, number: u64, access: Access) -> io::Result<Box<dyn StorageBackend>>;

    fn remove(&self, number: u64) -> io::Result<()>;

    fn sync(&self) -> io::Result<()>;

    /// The path of a file, for messages.
    fn path(&self, number: u64) -> PathBuf {
        file_name(number).into()
    }
}

fn file_name(number: u64) -> String {
    format!("{number:010}{SUFFIX}")
}

/// A folder of the file system. It is created with its first file, and only its owner can read it.
#[derive(Debug)]
pub(super) struct Directory(pub(super) PathBuf);

impl Folder for Directory {
    fn list(&self) -> io::Result<Vec<u64>> {
        let entries = match self.0.read_dir() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };

        let mut numbers = Vec::new();
        for entry in entries {
            let name = entry?.file_name();
            let number = name.to_str().and_then(|name| name.strip_suffix(SUFFIX)?.parse::<u64>().ok());
            numbers.extend(number.filter(|number| name == file_name(*number).as_str()));
        }
        Ok(numbers)
    }

    fn open(&self, number: u64, access: Access) -> io::Result<Box<dyn StorageBackend>> {
        let is_new = access == Access::Create;
        if is_new {
            DirBuilder::new().recursive(true).mode(0o700).create(&self.0)?;
        }
        let mut options = OpenOptions::new();
        options.read(true).write(access != Access::Read).create(is_new).truncate(is_new).mode(0o600);
        Ok(Box::new(FileBackend::new(options.open(self.path(number))?)))
    }

    fn remove(&self, number: u64) -> io::Result<()> {
        std::fs::remove_file(self.path(number))
    }

    fn sync(&self) -> io::Result<()> {
        File::open(&self.0)?.sync_all()?;
        // The folder itself may be new.
        super::sync_parent(&self.0)
    }

    fn path(&self, number: u64) -> PathBuf {
        self.0.join(file_name(number))
    }
}
