//! Holds back a list of the output until the whole input has proved valid, without keeping it in memory.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Seek as _, Write as _};

use crate::failure::Failure;

/// A shorter list needs no file.
const MEMORY_BYTES: usize = 64 << 10;

pub(super) struct Spool {
    /// It ends with a line end, so that the file can be read by lines.
    separator: &'static str,
    /// The start of a long list, in a file without a name.
    file: Option<File>,
    end: String,
}

impl Spool {
    pub(super) const fn new(separator: &'static str) -> Self {
        Self { separator, file: None, end: String::new() }
    }

    pub(super) fn push(&mut self, item: &str) -> Result<(), Failure> {
        if !self.end.is_empty() {
            self.end.push_str(self.separator);
        }
        if self.end.len() > MEMORY_BYTES {
            self.spill().map_err(failed)?;
        }
        self.end.push_str(item);
        Ok(())
    }

    fn spill(&mut self) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            None => self.file.insert(tempfile::tempfile()?),
        };

        file.write_all(self.end.as_bytes())?;
        self.end.clear();
        Ok(())
    }

    pub(super) fn write_to(self, mut write: impl FnMut(&str) -> Result<(), Failure>) -> Result<(), Failure> {
        if let Some(mut file) = self.file {
            file.rewind().map_err(failed)?;
            for line in BufReader::new(file).lines() {
                write(&(line.map_err(failed)? + "\n"))?;
            }
        }
        write(&self.end)
    }
}

fn failed(error: io::Error) -> Failure {
    let message = format!("the long result cannot be kept in a temporary file: {error}");
    Failure::new(message, "set TMPDIR to a folder with free space").at(std::env::temp_dir().display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_leaves_the_memory_and_returns_whole() {
        let items: Vec<String> = (0..1_000).map(|number| format!("{number:01000}")).collect();
        let mut spool = Spool::new(",\n");
        items.iter().for_each(|item| spool.push(item).unwrap());
        assert!(spool.end.len() < 2 * MEMORY_BYTES);

        let mut text = String::new();
        let collect = |piece: &str| {
            text.push_str(piece);
            Ok(())
        };
        spool.write_to(collect).unwrap();
        assert_eq!(text, items.join(",\n"));
    }
}
