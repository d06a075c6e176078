//! Writes the files of an export, so that no transfers of an earlier export stay beside them.
//!
//! *Safe* is a wallet with several signers. It reads at most [`SAFE_ROWS`] transfers from a file, so an export may need
//! several files.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use commands::failure::Failure;
use commands::files::{Destination, Existing, Prepared, write_failure};
use commands::text::note;

use super::super::sheet::{SAFE_HEADER, SAFE_ROWS};
use super::{Export, FileFormat};

const STANDARD_OUTPUT: &str = "/dev/stdout";

/// The files that an export has changed; none if it went to a stream.
#[derive(Debug, Default)]
pub struct Written {
    pub files: Vec<String>,
    /// Files of an earlier export that no new one replaces.
    pub removed: Vec<String>,
}

impl Export {
    pub(super) fn write(&self, files: &[Vec<u8>]) -> Result<Written, Failure> {
        let existing = Existing::ReplaceIf(self.force);
        let path = self.out_file.as_deref().unwrap_or(Path::new("-"));
        let destination = Destination::find(path, Existing::Replace)?;
        if !destination.is_file() {
            if let [file] = files {
                destination.write(file)?;
                // The shell may have led standard output into a file.
                if commands::files::is_standard(path) && Path::new(STANDARD_OUTPUT).is_file() {
                    keep_out_of_git(Path::new(STANDARD_OUTPUT));
                }
                return Ok(Written::default());
            }
            let message = format!("Safe reads {SAFE_ROWS} transfers from a file, so this needs {} files", files.len());
            return Err(Failure::usage(message, "add --out-file safe.csv, which writes safe-1.csv and so on"));
        }

        let paths = match files.len() {
            1 => vec![path.to_owned()],
            count => (1..=count).map(|number| numbered(path, number)).collect(),
        };
        let old = if self.format == FileFormat::Safe { safe_files(path).map_err(failed(path))? } else { Vec::new() };

        // An export numbers its files without a gap, so `2027-10.csv` beside `2027.csv` may be that of another payout.
        let series: Vec<_> = (1..).map(|number| numbered(path, number)).take_while(|file| old.contains(file)).collect();
        if let Some(other) = old.iter().find(|file| *file != path && !series.contains(file)) {
            let hint = "remove it if it is one, or name another file with --out-file";
            return Err(
                Failure::new("this file may be part of an earlier export", hint).at(other.display().to_string())
            );
        }
        let destinations = paths.iter().map(|path| Destination::find(path, existing)).collect::<Result<Vec<_>, _>>()?;
        // Deleting the earlier files needs the same permission from the user as overwriting them.
        old.iter().try_for_each(|path| Destination::find(path, existing).map(drop))?;

        // Write the new files under temporary names first, so that a full disk keeps the earlier export. Then delete the
        // earlier files before the new ones get their names, so that two exports never mix.
        let prepared = destinations.iter().zip(files).map(|(destination, file)| destination.prepare(file));
        let prepared = prepared.collect::<Result<Vec<_>, _>>()?;
        old.iter()
            .filter(|old| paths.first() != Some(old))
            .try_for_each(|path| std::fs::remove_file(path).map_err(failed(path)))?;
        prepared.into_iter().try_for_each(Prepared::commit)?;
        paths.iter().for_each(|path| keep_out_of_git(path));

        let text = |path: &PathBuf| path.display().to_string();
        let removed = old.iter().filter(|path| !paths.contains(path)).map(text).collect();
        Ok(Written { files: paths.iter().map(text).collect(), removed })
    }
}

/// An export has the owners' account numbers.
fn keep_out_of_git(file: &Path) {
    if let Err(error) = server::gitignore::cover(file) {
        note(&format!(
            "warning: cannot add the export to the .gitignore of its folder, so keep it out of Git: {error}"
        ));
    }
}

fn failed(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| write_failure(path, &error)
}

/// The files with transfers for Safe that an export to `path` may have written.
fn safe_files(path: &Path) -> io::Result<Vec<PathBuf>> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };

    let mut found = Vec::new();
    for entry in entries {
        let sibling = path.with_file_name(entry?.file_name());
        let stem = sibling.file_stem().unwrap_or_default().to_string_lossy();
        let number = stem.rsplit_once('-').and_then(|(_, number)| number.parse::<usize>().ok());
        if (sibling == path || number.is_some_and(|number| sibling == numbered(path, number))) && is_for_safe(&sibling)?
        {
            found.push(sibling);
        }
    }

    found.sort();
    Ok(found)
}

/// An unreadable file is an error: if it remained of an earlier export, somebody could pay it with the new ones.
fn is_for_safe(path: &Path) -> io::Result<bool> {
    if !path.is_file() {
        return Ok(false);
    }

    let mut start = [0; SAFE_HEADER.len()];
    match File::open(path).and_then(|mut file| file.read_exact(&mut start)) {
        Ok(()) => Ok(start.as_slice() == SAFE_HEADER.as_bytes()),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        Err(error) => Err(io::Error::new(error.kind(), format!("cannot read {}: {error}", path.display()))),
    }
}

/// `safe.csv` becomes `safe-2.csv`.
fn numbered(path: &Path, number: usize) -> PathBuf {
    let mut name = path.file_stem().unwrap_or_default().to_owned();
    name.push(format!("-{number}"));
    if let Some(extension) = path.extension() {
        name.push(".");
        name.push(extension);
    }
    path.with_file_name(name)
}
