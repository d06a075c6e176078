//! `pingward cluster time`: corrections of the cluster's time.

use api::change::{Changed, Reason};
use api::op;
use api::time::{RewindBody, Rewound};
use clap::{Args, Subcommand};
use commands::failure::Failure;
use commands::options::connection::ConnectionOptions;
use commands::options::values::{reason, time_ms};
use commands::text::duration_text;

/// Take the cluster's time back, or confirm it after a jump
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward cluster time rewind 2027-01-31T22:00Z
  pingward cluster time confirm")]
pub struct Time {
    #[command(subcommand)]
    change: Change,
}

#[derive(Debug, Subcommand)]
enum Change {
    /// Set the cluster's time back to that of the supers' clocks
    ///
    /// Set the clocks first. Within a day of a jump, the time follows them back without this command. Signed requests
    /// that expired by the wrong time may become valid again.
    #[command(after_help = "Example:
  pingward cluster time rewind 2027-01-31T22:00Z --reason \"the clock was in local time\"")]
    Rewind {
        /// The current time by a clock that you trust; the supers' clocks must be within 5 minutes of it
        #[arg(value_parser = time_ms)]
        time: u64,
        /// Reason for the change log; anybody can read it
        #[arg(long, value_parser = reason, default_value = "rewound by hand")]
        reason: String,
        #[command(flatten)]
        connection: ConnectionOptions,
    },
    /// Confirm that the time is right after a jump, which ends the alert `time_jumped`
    #[command(after_help = "Example:
  pingward cluster time confirm --reason \"the super was off overnight\"")]
    Confirm {
        /// Reason for the change log; anybody can read it
        #[arg(long, value_parser = reason, default_value = "confirmed by hand")]
        reason: String,
        #[command(flatten)]
        connection: ConnectionOptions,
    },
}

impl Time {
    pub async fn run(self) -> Result<(), Failure> {
        match self.change {
            Change::Rewind { time, reason, connection } => {
                let body = RewindBody { time_ms: time, reason };
                let message = |answer: &Rewound| format!("rewound the time by {}", duration_text(answer.rewound_ms));
                connection.send_change(&connection.operator_api()?, op::RewindTime, &body, message).await
            }
            Change::Confirm { reason, connection } => {
                let body = Reason { reason };
                let message = |answer: &Changed| {
                    String::from(if answer.changed == 0 { "no jump is unconfirmed" } else { "confirmed the time" })
                };
                connection.send_change(&connection.operator_api()?, op::ConfirmTime, &body, message).await
            }
        }
    }
}
