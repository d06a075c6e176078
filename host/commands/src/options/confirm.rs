//! The options `--yes` and `--accept-warnings`, and the question that every command asks before a change that cannot be
//! undone.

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

    /// The option after a space, if it was typed, for a command that an output suggests.
    pub const fn as_typed(self) -> &'static str {
        if self.yes { " --yes" } else { "" }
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

        ask_person(question, "--yes")
    }
}

/// The options of a change against which there can be a concern. A script needs `--yes` for every change, so that option
/// must not accept a concern too.
#[derive(Clone, Copy, Debug, Args)]
pub struct AcceptOptions {
    #[command(flatten)]
    confirm: ConfirmOptions,
    /// Confirm the change despite any concern, which --yes never does
    #[arg(long)]
    accept_warnings: bool,
}

impl AcceptOptions {
    /// The options for a question without a concern.
    pub const fn confirm(self) -> ConfirmOptions {
        ConfirmOptions { yes: self.confirm.yes || self.accept_warnings }
    }

    /// Whether all concerns are accepted in advance.
    pub const fn accepts_concerns(self) -> bool {
        self.accept_warnings
    }

    /// Succeeds after `--accept-warnings`, or after a `y` in a terminal. With `--yes` it never asks, because a job may
    /// have a terminal that nobody watches.
    pub fn ask_despite_concern(self, question: &str) -> Result<(), Failure> {
        if self.accept_warnings {
            return Ok(());
        }
        if !self.confirm.is_asking() {
            let hint = "correct the cause of the concern, or add --accept-warnings to make the change anyway";
            return Err(Failure::new("this change was not made, because of a concern", hint));
        }
        ask_person(question, "--accept-warnings")
    }
}

/// `option` is the one that answers in advance.
fn ask_person(question: &str, option: &str) -> Result<(), Failure> {
    write_note(&format!("{} ", sentence(&renaming::hint(&format!("{question} [y/N]")), 0).trim_end()));
    if !is_yes(&mut stdin().lock()) {
        return Err(Failure::new("nothing was changed", format!("answer `y`, or use {option}")));
    }
    Ok(())
}

/// Says so if the command has acted without a preview.
pub(crate) fn warn_if_not_previewed() {
    if let Some(why) = NOT_PREVIEWED.get() {
        note(&format!("warning: the effects of this change were not checked: {why}"));
    }
}
