//! Runs a program for a message. No shell is involved, and the message never becomes an argument.

use std::path::Path;

use config::CommandLine;
use notify::delivery::{DeliveryError, FailureKind, MAIL_BYTES, Message};

use crate::external;

/// A program that receives notifications.
pub struct CommandHook(pub(super) CommandLine);

impl CommandHook {
    /// Creates the hook; `None` if there are no words.
    pub(super) fn new(words: &[String], folder: &Path) -> Option<Self> {
        CommandLine::new(words, folder).map(Self)
    }

    pub(super) async fn run(&self, message: &Message) -> Result<(), DeliveryError> {
        let text = message.text(MAIL_BYTES);
        let input = format!("{}\n", message.to_json());

        match external::run(&self.0, &[("PINGWARD_TEXT", &text)], input).await {
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(FailureKind::Temporary.error(format!("the program ended with {status}"))),
            Err(error) => {
                let message = format!("cannot run the program: {error}; {}", CommandLine::START_HINT);
                Err(FailureKind::Unreachable.error(message))
            }
        }
    }
}
