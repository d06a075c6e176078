//! The folders that `mv data data.old` leaves before each restore.
//!
//! If `data.old` exists, that command moves `data` into it, and fails if `data.old/data` exists too. So a restore ends with the
//! newest folder as `data.old`, and the earlier ones as `data.old.1`, `data.old.2` and so on. It deletes none.

use std::path::{Path, PathBuf};
use std::{fs, io};

use net::files::STATE_FILE;

/// The folder that was moved last. It may not exist.
pub(super) fn newest(data_dir: &Path) -> PathBuf {
    let old = data_dir.with_added_extension("old");
    let nested = old.join(data_dir.file_name().unwrap_or_default());
    if nested.join(STATE_FILE).exists() { nested } else { old }
}

/// Makes the newest folder `data.old`. Returns the new path of the earlier one, if there was one.
pub(super) fn rotate(data_dir: &Path) -> io::Result<Option<PathBuf>> {
    let old = data_dir.with_added_extension("old");
    let Some(name) = data_dir.file_name().filter(|name| old.join(name).is_dir()) else { return Ok(None) };
    let mut numbered = (1..=u16::MAX).map(|number| old.with_added_extension(number.to_string()));
    let archive = numbered.find(|path| !path.exists()).ok_or(io::ErrorKind::AlreadyExists)?;
    fs::rename(&old, &archive)?;
    fs::rename(archive.join(name), &old)?;
    Ok(Some(archive))
}
