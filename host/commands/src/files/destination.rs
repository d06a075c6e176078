//! Where a command writes what it has made: a file, a pipe, a device or standard output.
//!
//! A file appears only when it is complete, so a failure leaves the previous one. Everything else is written into, and
//! never replaced.

use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, ErrorKind, IsTerminal as _, Write as _};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use api::operation::Read;
use config::paths::FORBIDDEN_HINT;
use local::files::{PRIVATE, create_draft, follow_links, is_disk_full, move_new, move_over, write_draft};
use serde_json::Value;

use super::{OwnFile, is_standard};
use crate::client::ApiClient;
use crate::failure::Failure;
use crate::options::output::OutputOptions;
use crate::text::{print_bytes, standard_output, write_note};

/// What happens to a file that exists already.
#[derive(Clone, Copy, Debug)]
pub enum Existing {
    Keep,
    /// The command has the option `--force`, with this value.
    ReplaceIf(bool),
    /// Replaces only an earlier output, or a blank file.
    ReplaceOwn(OwnFile),
    /// Only for a file whose content the caller checks itself.
    Replace,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Target {
    StandardOutput,
    /// A pipe, or a device such as `/dev/null`.
    Stream,
    /// The file itself, not a link to it.
    File(PathBuf),
}

#[derive(Clone, Debug)]
pub struct Destination {
    /// As the user wrote it.
    path: PathBuf,
    target: Target,
    existing: Existing,
    mode: u32,
}

impl Destination {
    /// Fails if something is in the way, so call it before the work. Only its owner may read a new file.
    pub fn find(path: &Path, existing: Existing) -> Result<Self, Failure> {
        let at = |target| Self { path: path.into(), target, existing, mode: PRIVATE };
        if is_standard(path) {
            return Ok(at(Target::StandardOutput));
        }

        let file = || follow_links(path).map(Target::File).map_err(|error| write_failure(path, &error));
        let found = match path.metadata() {
            Ok(found) => found,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(at(file()?)),
            Err(error) => return Err(write_failure(path, &error)),
        };

        let kind = found.file_type();
        if is_standard_output(&found) {
            return Ok(at(Target::StandardOutput));
        }
        if kind.is_fifo() || kind.is_char_device() {
            return Ok(at(Target::Stream));
        }
        if !kind.is_file() {
            let failure = Failure::new("this is a folder, a socket or a disk", "name a file or a pipe");
            return Err(failure.at(path.display().to_string()));
        }

        if let Existing::ReplaceOwn(own) = existing {
            own.check(path)?;
        }

        let destination = at(file()?);
        if destination.replaces() {
            Ok(destination)
        } else {
            Err(destination.failure(&ErrorKind::AlreadyExists.into()))
        }
    }

    /// Lets the umask decide who may read a new file.
    #[must_use]
    pub fn shared(self) -> Self {
        Self { mode: 0o666, ..self }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub const fn is_file(&self) -> bool {
        matches!(self.target, Target::File(_))
    }

    /// The file itself, if the user has named one or a link to one.
    pub fn file(&self) -> Option<&Path> {
        if let Target::File(file) = &self.target { Some(file) } else { None }
    }

    /// Whether it is a device such as `/dev/null`, which keeps nothing.
    pub fn is_device(&self) -> bool {
        let found = if self.is_standard_output() {
            standard_output().and_then(|own| own.metadata())
        } else {
            self.path.metadata()
        };
        found.is_ok_and(|found| found.file_type().is_char_device())
    }

    pub const fn is_standard_output(&self) -> bool {
        matches!(self.target, Target::StandardOutput)
    }

    pub fn is_terminal(&self) -> bool {
        self.is_standard_output() && io::stdout().is_terminal()
    }

    const fn replaces(&self) -> bool {
        matches!(self.existing, Existing::Replace | Existing::ReplaceOwn(_) | Existing::ReplaceIf(true))
    }

    /// Fails if the folder takes no file, so that a wrong folder costs no long work.
    pub fn check_writable(&self) -> Result<(), Failure> {
        let Target::File(file) = &self.target else { return Ok(()) };
        create_draft(file).map(|(draft, _)| drop(Draft(draft))).map_err(|error| self.failure(&error))
    }

    pub fn write(&self, bytes: &[u8]) -> Result<(), Failure> {
        self.prepare(bytes)?.commit()
    }

    /// Does the part of [`Self::write`] that needs space, and changes nothing yet.
    pub fn prepare<'a>(&'a self, bytes: &'a [u8]) -> Result<Prepared<'a>, Failure> {
        let draft = match &self.target {
            Target::File(file) => {
                Some(Draft(write_draft(file, bytes, self.mode).map_err(|error| self.failure(&error))?))
            }
            Target::StandardOutput | Target::Stream => None,
        };
        Ok(Prepared { destination: self, bytes, draft })
    }

    /// Downloads an answer, and returns the number of bytes.
    pub async fn download<A>(&self, api: &ApiClient, call: Read<A>) -> Result<u64, Failure> {
        let mut writer = self.begin()?;
        let bytes = api.download(call, &mut |piece| writer.write(piece)).await?;
        writer.commit()?;
        Ok(bytes)
    }

    /// Begins to write content that is too large for memory.
    pub fn begin(&self) -> Result<Writer<'_>, Failure> {
        let Target::File(file) = &self.target else {
            return Ok(Writer {
                destination: self,
                file: self.open_stream()?,
                draft: None,
                bytes: 0,
                is_disk_full: false,
            });
        };

        let (draft, file) = create_draft(file).map_err(|error| self.failure(&error))?;
        Ok(Writer { destination: self, file: Some(file), draft: Some(Draft(draft)), bytes: 0, is_disk_full: false })
    }

    /// Prints what was written. If the content went to standard output, this goes to standard error.
    pub fn report(&self, output: OutputOptions, facts: &Value, text: String) -> Result<(), Failure> {
        if self.is_standard_output() {
            write_note(&output.render(facts, |_| text));
            return Ok(());
        }
        output.print(facts, |_| text)
    }

    /// `None` stands for standard output.
    fn open_stream(&self) -> Result<Option<File>, Failure> {
        if self.is_standard_output() {
            return Ok(None);
        }
        OpenOptions::new().write(true).open(&self.path).map(Some).map_err(|error| self.failure(&error))
    }

    fn send(&self, bytes: &[u8]) -> Result<(), Failure> {
        self.begin()?.write(bytes)
    }

    fn place(&self, draft: &Draft, file: &Path) -> Result<(), Failure> {
        let moved = if self.replaces() { move_over(&draft.0, file) } else { move_new(&draft.0, file) };
        moved.map_err(|error| self.failure(&error))
    }

    fn failure(&self, error: &io::Error) -> Failure {
        if error.kind() != ErrorKind::AlreadyExists {
            return write_failure(&self.path, error);
        }

        let hint = match self.existing {
            Existing::ReplaceIf(_) => "name another file, or replace it with --force",
            Existing::Keep | Existing::Replace | Existing::ReplaceOwn(_) => "delete it, or name another file",
        };
        Failure::new("the file exists already", hint).at(self.path.display().to_string())
    }
}

/// Content that waits to take its place.
#[derive(Debug)]
pub struct Prepared<'a> {
    destination: &'a Destination,
    bytes: &'a [u8],
    draft: Option<Draft>,
}

impl Prepared<'_> {
    pub fn commit(self) -> Result<(), Failure> {
        let destination = self.destination;
        match (&self.draft, &destination.target) {
            (Some(draft), Target::File(file)) => destination.place(draft, file),
            _ => destination.send(self.bytes).or_else(Failure::unless_output_closed),
        }
    }
}

/// Content that is being written. A stream gets the bytes at once, and a file appears only with the commit.
#[derive(Debug)]
pub struct Writer<'a> {
    destination: &'a Destination,
    /// `None` stands for standard output.
    file: Option<File>,
    draft: Option<Draft>,
    bytes: u64,
    is_disk_full: bool,
}

impl Writer<'_> {
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        self.bytes += bytes.len() as u64;
        let Some(file) = &mut self.file else { return print_bytes(bytes) };
        file.write_all(bytes).map_err(|error| self.failure(&error))
    }

    /// Waits until a file is on disk. A network file system may report a full disk only then.
    pub fn sync(&mut self) -> Result<(), Failure> {
        let (Some(_), Some(file)) = (&self.draft, &self.file) else { return Ok(()) };
        file.sync_all().map_err(|error| self.failure(&error))
    }

    /// Whether a write has failed for lack of space.
    pub const fn is_disk_full(&self) -> bool {
        self.is_disk_full
    }

    fn failure(&mut self, error: &io::Error) -> Failure {
        self.is_disk_full = is_disk_full(error);
        self.destination.failure(error)
    }

    /// The number of bytes so far.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The file with the content so far; `None` for a stream.
    pub fn draft(&self) -> Option<&Path> {
        self.draft.as_ref().map(|draft| draft.0.as_path())
    }

    pub fn commit(self) -> Result<(), Failure> {
        let destination = self.destination;
        destination.file().map_or(Ok(()), |file| self.commit_as(file))
    }

    /// Gives a file another name in the same folder.
    pub fn commit_as(mut self, path: &Path) -> Result<(), Failure> {
        self.sync()?;
        self.draft.as_ref().map_or(Ok(()), |draft| self.destination.place(draft, path))
    }
}

/// A file under its temporary name, which is deleted unless it has moved.
#[derive(Debug)]
struct Draft(PathBuf);

impl Drop for Draft {
    fn drop(&mut self) {
        // The original error matters more than a draft that cannot be deleted.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Whether a path such as `/dev/stdout` leads to standard output, which may be a file that the shell appends to.
fn is_standard_output(found: &Metadata) -> bool {
    standard_output()
        .and_then(|own| own.metadata())
        .is_ok_and(|own| (own.dev(), own.ino()) == (found.dev(), found.ino()))
}

/// Explains why a file cannot be written.
pub fn write_failure(path: &Path, error: &io::Error) -> Failure {
    let hint = match error.kind() {
        ErrorKind::PermissionDenied => FORBIDDEN_HINT,
        ErrorKind::BrokenPipe => "check the program that reads the pipe",
        ErrorKind::NotFound => "create the folder first, or name another",
        _ => "check the folder and the free disk space",
    };
    Failure::new(format!("the file cannot be written: {error}"), hint).at(path.display().to_string())
}
