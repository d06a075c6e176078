//! A small value that a process stores as JSON, so that it survives a restart.
//!
//! Use it only for values whose loss is harmless: a file that cannot be read or written is logged, and the process
//! continues.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::files;

/// Largest file that is read, bytes.
const MAX_BYTES: u64 = 16 << 20;

/// The file of one value. The default has no path, and stores nothing.
#[derive(Debug, Default)]
pub struct JsonFile {
    path: Option<PathBuf>,
    /// The JSON of the value that the file has, if it is known.
    stored: Option<Vec<u8>>,
    /// Whether the last write failed. A series of failures is logged once.
    is_failing: bool,
}

impl JsonFile {
    /// Reads the value. It is the default if there is no path, or no readable file.
    pub fn open<T: Default + Serialize + DeserializeOwned>(path: Option<PathBuf>) -> (Self, T) {
        let value = path.as_deref().map_or_else(T::default, |path| {
            read(path).unwrap_or_else(|error| {
                files::warn_unreadable(path, &error);
                T::default()
            })
        });
        (Self { path, stored: serde_json::to_vec(&value).ok(), is_failing: false }, value)
    }

    /// Replaces the file atomically, if the value has changed.
    pub async fn store(&mut self, value: &(impl Serialize + Sync)) {
        let Some(path) = &self.path else { return };

        let written = match serde_json::to_vec(value) {
            Ok(json) if self.stored.as_ref() == Some(&json) => return,
            Ok(json) => {
                // The write goes on if this future is dropped, so the file's content is unknown until it has ended.
                self.stored = None;
                write(path.clone(), json).await
            }
            Err(error) => Err(error.into()),
        };

        match written {
            Ok(json) => {
                self.stored = Some(json);
                self.is_failing = false;
            }
            Err(_) if self.is_failing => {}
            Err(error) => {
                tracing::warn!(
                    target: "net::json_file", file = %path.display(), %error,
                    "cannot write file; check its folder and the free disk space"
                );
                self.is_failing = true;
            }
        }
    }
}

async fn write(path: PathBuf, json: Vec<u8>) -> io::Result<Vec<u8>> {
    tokio::task::spawn_blocking(move || files::replace_file(&path, &json).map(|()| json)).await?
}

fn read<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    Ok(serde_json::from_reader(io::BufReader::new(File::open(path)?.take(MAX_BYTES)))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_value_survives_and_a_damaged_file_gives_the_default() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("value.json");
        let open = || JsonFile::open::<Vec<u8>>(Some(path.clone()));

        let (mut file, value) = open();
        file.store(&value).await;
        assert!(!path.exists(), "an unchanged value is not written");

        file.store(&[1, 2]).await;
        assert_eq!(open().1, [1, 2]);

        std::fs::write(&path, "[1, 2").unwrap();
        assert!(open().1.is_empty());
    }
}
