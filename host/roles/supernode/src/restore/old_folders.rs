//! The old data folders that restores leave, also after `mv data data.old` by hand.
//!
//! If `data.old` exists, that command moves `data` into it, and fails if `data.old/data` exists too. So a restore ends with the
//! newest folder as `data.old`, and the earlier ones as `data.old.1`, `data.old.2` and so on. It deletes none.

use std::path::{Path, PathBuf};
use std::{fs, io};

use local::files::{NOTIFIED_PREFIX, STATE_FILE, create_private_dir, replace_file};

/// An empty file in a folder whose contents an operator has rejected, as after a mistake or a theft.
const REJECTED_FILE: &str = "rejected";

pub(super) fn mark_rejected(folder: &Path) -> io::Result<()> {
    replace_file(&folder.join(REJECTED_FILE), &[])
}

pub(super) fn is_rejected(folder: &Path) -> bool {
    folder.join(REJECTED_FILE).exists()
}

/// A folder that is put back and started has the cluster's newest state again.
pub(crate) fn unmark_rejected(folder: &Path) -> io::Result<()> {
    if is_rejected(folder) { fs::remove_file(folder.join(REJECTED_FILE)) } else { Ok(()) }
}

/// The folders that have a state, the newest first.
pub(super) fn candidates(data_dir: &Path) -> impl Iterator<Item = PathBuf> {
    let old = data_dir.with_added_extension("old");
    let folders = [Some(data_dir.to_owned()), nested_in(&old, data_dir), Some(old)];
    folders.into_iter().flatten().filter(|folder| folder.join(STATE_FILE).exists())
}

/// The data folder that was moved into `old`, if there is one.
pub(super) fn nested_in(old: &Path, data_dir: &Path) -> Option<PathBuf> {
    Some(old.join(data_dir.file_name()?)).filter(|nested| nested.is_dir())
}

/// Makes the newest folder `data.old`. Returns the new path of the earlier one, if there was one.
pub(super) fn rotate(data_dir: &Path) -> io::Result<Option<PathBuf>> {
    let old = data_dir.with_added_extension("old");
    let Some(name) = data_dir.file_name().filter(|name| old.join(name).is_dir()) else { return Ok(None) };
    let archive = archive(&old)?;
    fs::rename(archive.join(name), &old)?;
    Ok(Some(archive))
}

/// Makes the data folder `data.old`, and creates an empty one. Returns the new path.
pub(super) fn move_away(data_dir: &Path) -> io::Result<PathBuf> {
    let old = data_dir.with_added_extension("old");
    let archived = old.exists().then(|| archive(&old)).transpose()?;
    if let Err(error) = fs::rename(data_dir, &old) {
        archived.map_or(Ok(()), |archived| fs::rename(archived, &old))?;
        return Err(error);
    }
    create_private_dir(data_dir).map(|()| old)
}

/// Moves the open alerts, the undelivered notifications and the compiled policies from `data.old` back into the data folder.
/// They belong to this machine, and outlast the cluster's state. The error is a warning for the operator.
pub(super) fn take_back_own_files(data_dir: &Path) -> Result<(), String> {
    let old = data_dir.with_added_extension("old");
    // Without them, the next start only takes longer.
    let _best_effort = fs::rename(old.join(compiler::FOLDER), data_dir.join(compiler::FOLDER));

    let move_files = || -> io::Result<()> {
        for entry in fs::read_dir(&old)? {
            let name = entry?.file_name();
            if name.to_string_lossy().starts_with(NOTIFIED_PREFIX) && !data_dir.join(&name).exists() {
                fs::rename(old.join(&name), data_dir.join(&name))?;
            }
        }
        Ok(())
    };

    match move_files() {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(format!(
            "cannot move {}/{NOTIFIED_PREFIX}* into the data folder: {error}; without them, hooks miss the ends of alerts",
            old.display()
        )),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Gives `data.old` the next free number.
fn archive(old: &Path) -> io::Result<PathBuf> {
    let mut numbered = (1..=u16::MAX).map(|number| old.with_added_extension(number.to_string()));
    let archive = numbered.find(|path| !path.exists()).ok_or(io::ErrorKind::AlreadyExists)?;
    fs::rename(old, &archive).map(|()| archive)
}
