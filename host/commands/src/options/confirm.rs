//! The `--yes` option, and the question that every command asks before a change that cannot be undone.

use std::io::{IsTerminal as _, stdin};
use std::sync::OnceLock;

use clap::Args;

use super::output::OutputOptions;
use crate::failure::Failure;
use crate::renaming;
use crate::text::{is_yes, note, sentence, write_note};

/// Why the effects of a change are unknown. The warning waits until the command has succeeded, because with
/// `--output json` programs parse the standard error of a failure.
static NOT_PREVIEWED: OnceLock<String> = OnceLock::new();

/// The `--yes` option.
#[derive(Clone, Copy, Debug, Args)]
pub struct ConfirmOptions {
    /// Confirm the change in advance; without a terminal, a command that would ask needs this
    #[arg(long, short)]
    yes: bool,
}

impl ConfirmOptions {
    /// Whether a person will be asked. Standard output does not count: somebody who types `| tee log` expects the question.
    pub fn is_asking(self) -> bool {
        !self.yes && stdin().is_terminal()
    }

    /// Prints what a question will be about. It stands beside the question, even if standard output is redirected.
    pub fn preview(self, output: OutputOptions, text: &str) -> Result<(), Failure> {
        if !self.is_asking() {
            return output.explain(text);
        }
        write_note(text);
        Ok(())
    }

    /// The super's preview of a change, or an empty one. A failed preview must not block an urgent change, but must not
    /// pass for one without warnings either. So it needs a confirmation, and the command ends with a warning.
    pub fn accept_preview<T: Default>(self, preview: Result<T, Failure>) -> Result<T, Failure> {
        let failure = match preview {
            Ok(preview) => return Ok(preview),
            // A question could not help, because the change needs the same connection.
            Err(failure) if failure.is_unreachable() || failure.needs_encryption() => return Err(failure),
            Err(failure) => failure,
        };

        // After a refusal, such as that of an invalid value, the change fails for the same reason.
        if !failure.is_refusal() {
            let question = format!("The effects of this change cannot be checked: {}. Continue?", failure.message);
            // The code tells a script whether a repetition may need no confirmation, as after an election.
            self.ask(&question).map_err(|declined| Failure { code: failure.code.clone(), ..declined })?;
        }

        NOT_PREVIEWED.get_or_init(|| failure.message);
        Ok(T::default())
    }

    /// Succeeds after `--yes`, or after a `y` in a terminal. Other input is no answer: it may be the rest of a script.
    pub fn ask(self, question: &str) -> Result<(), Failure> {
        if self.yes {
            return Ok(());
        }
        if !stdin().is_terminal() {
            let message =
                format!("this change was not made, because there is no terminal to confirm it:\n  {question}");
            return Err(Failure::usage(message, "add --yes to confirm it, or run the command in a terminal"));
        }

        write_note(&format!("{} ", sentence(&renaming::hint(&format!("{question} [y/N]")), 0).trim_end()));
        if !is_yes(&mut stdin().lock()) {
            return Err(Failure::new("nothing was changed", "answer `y`, or use --yes"));
        }
        Ok(())
    }
}

/// Says so if the command has acted without a preview.
pub(crate) fn warn_if_not_previewed() {
    if let Some(why) = NOT_PREVIEWED.get() {
        note(&format!("warning: the effects of this change were not checked: {why}"));
    }
}
