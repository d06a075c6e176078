//! Config problems: what is wrong, where, and how to fix it.

use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// All problems of a rejected config, in the order of their lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// Never empty.
    pub problems: Vec<ConfigProblem>,
}

/// One problem in a config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigProblem {
    /// The line, variable or file that has the problem.
    pub location: SourceLocation,
    /// The message, one line.
    pub message: String,
    /// How to fix it; may be empty.
    pub hint: String,
}

/// The place in the config that contains a value or a problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SourceLocation {
    /// A line of the file.
    Line {
        file: PathBuf,
        /// Line number, from 1.
        line: usize,
        /// Column, from 1, in characters.
        column: usize,
        /// The text of the line.
        text: String,
        /// Characters to underline, at least 1.
        width: usize,
    },
    /// An environment variable.
    Variable(String),
    /// The file as a whole.
    File(PathBuf),
}

impl SourceLocation {
    /// Converts a byte range in the file's text to a line and column.
    pub fn of(file: &Path, source: &str, span: &Range<usize>) -> Self {
        let start = char_start(source, span.start);
        let before = source.get(..start).unwrap_or_default();
        let line_start = before.rfind('\n').map_or(0, |at| at + 1);
        let text = source.get(line_start..).unwrap_or_default().lines().next().unwrap_or_default();
        let end = char_start(source, span.end).min(line_start + text.len()).max(start);
        let (line, column) = line_and_column(source, start);

        Self::Line {
            file: file.to_path_buf(),
            line,
            column,
            text: super::notify::hide_secrets(text, before),
            width: source.get(start..end).unwrap_or_default().chars().count().max(1),
        }
    }

    fn sort_key(&self) -> (usize, usize) {
        match self {
            Self::Line { line, column, .. } => (*line, *column),
            Self::Variable(_) | Self::File(_) => (usize::MAX, 0),
        }
    }
}

/// The line and the column of a byte, both from 1.
pub(crate) fn line_and_column(source: &str, at: usize) -> (usize, usize) {
    let before = source.get(..char_start(source, at)).unwrap_or_default();
    (before.matches('\n').count() + 1, before.chars().rev().take_while(|c| *c != '\n').count() + 1)
}

/// The likely cause of a syntax error in this line, from 1. Word processors and chats make quotes curly.
pub fn curly_quotes_hint(source: &str, line: usize) -> Option<&'static str> {
    let text = source.lines().nth(line.checked_sub(1)?)?;
    let has_curly_quote = text.contains(|c: char| matches!(c, '\u{2018}'..='\u{201f}'));
    has_curly_quote.then_some("the line has curly quotes; write straight ones, as in \"text\"")
}

/// The message of a syntax error in this line, followed by its [likely cause](curly_quotes_hint).
pub fn with_syntax_hint(message: &str, source: &str, line: usize) -> String {
    curly_quotes_hint(source, line).map_or_else(|| message.into(), |hint| format!("{message}; {hint}"))
}

/// The byte offset at which the character that contains the byte `at` starts.
fn char_start(source: &str, at: usize) -> usize {
    (0..=at.min(source.len())).rev().find(|at| source.is_char_boundary(*at)).unwrap_or(0)
}

/// Ends with a colon and a space, so that the message can follow.
impl fmt::Display for SourceLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line { file, line, .. } => write!(f, "{}:{line}: ", file.display()),
            Self::Variable(name) => write!(f, "environment variable {name}: "),
            Self::File(file) => write!(f, "{}: ", file.display()),
        }
    }
}

impl ConfigError {
    /// The problems in the order of the file.
    pub fn new(mut problems: Vec<ConfigProblem>) -> Self {
        problems.sort_by_key(|problem| problem.location.sort_key());
        Self { problems }
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, problem) in self.problems.iter().enumerate() {
            if i > 0 {
                f.write_str("\n\n")?;
            }
            problem.fmt(f)?;
        }
        Ok(())
    }
}

impl std::error::Error for ConfigError {}

impl fmt::Display for ConfigProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.location {
            SourceLocation::Line { file, line, column, text, width } => {
                let number = line.to_string();
                let pad = " ".repeat(number.len());
                let indent: String =
                    text.chars().take(column - 1).map(|c| if c == '\t' { '\t' } else { ' ' }).collect();

                write!(f, "{}:{line}:{column}: {}", file.display(), self.message)?;
                write!(f, "\n {pad} |\n {number} | {text}\n {pad} | {indent}{}", "^".repeat(*width))?;
                if !self.hint.is_empty() {
                    write!(f, "\n {pad} = {}", self.hint)?;
                }
                return Ok(());
            }
            SourceLocation::Variable(_) | SourceLocation::File(_) => write!(f, "{}{}", self.location, self.message)?,
        }

        if !self.hint.is_empty() {
            write!(f, "\n = {}", self.hint)?;
        }
        Ok(())
    }
}
