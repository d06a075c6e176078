//! The `--yes` option, and the question that every command asks before a change that cannot be undone.

use std::io::{IsTerminal as _, stdin};
use std::sync::OnceLock;

use clap::Args;

use super::output::OutputOptions;
use crate::failure::Failure;
use crate::renaming;
use crate::text::{is_yes, note, sentence, write_note};

/// The question that nobody could answer. Its warning waits until the command has succeeded, because with
/// `--output json` programs parse the standard error of a failure.
static SKIPPED: OnceLock<String> = OnceLock::new();

/// The `--yes` option.
#[derive(Clone, Copy, Debug, Args)]
pub struct ConfirmOptions {
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
}

impl ConfirmOptions {
    /// Whether a person will be asked. Standard output does not count: somebody who types `| tee log` expects the question.
    pub fn is_asking(self) -> bool {
        !self.yes && stdin().is_terminal()
    }

    /// Whether there is neither `--yes` nor a terminal.
    pub(crate) fn is_unattended(self) -> bool {
        !self.yes && !stdin().is_terminal()
    }

    /// Prints what a question will be about. It stands beside the question, even if standard output is redirected.
    pub fn preview(self, output: OutputOptions, text: &str) -> Result<(), Failure> {
        if !self.is_asking() {
            return output.explain(text);
        }
        write_note(text);
        Ok(())
    }

    /// Asks if standard input is a terminal. Without one, the command continues, and ends with a warning.
    pub fn ask(self, question: &str) -> Result<(), Failure> {
        if self.is_unattended() {
            SKIPPED.get_or_init(|| question.into());
        } else if self.is_asking() {
            write_note(&format!("{} ", sentence(&renaming::hint(&format!("{question} [y/N]")), 0).trim_end()));
            if !is_yes(&mut stdin().lock()) {
                return Err(Failure::new("nothing was changed", "answer `y`, or use --yes"));
            }
        }
        Ok(())
    }
}

/// Says so if the command has acted without an answer.
pub(crate) fn warn_if_skipped() {
    if let Some(question) = SKIPPED.get() {
        note(&format!(
            "warning: done without asking, because there is no terminal; add --yes to confirm it:\n  {question}"
        ));
    }
}
