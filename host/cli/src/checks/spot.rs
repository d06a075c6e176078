//! `nodes check`: asks a super for a spot check.

use api::checks::NodeChecked;
use api::op;
use clap::Args;
use commands::client::decode;
use commands::failure::Failure;
use commands::options::connection::ConnectionOptions;
use commands::options::resolve;
use commands::text::{name_or_key, sentence, short, time};
use kernel::model::checks::CheckOutcome;

/// Check a node's service now, and update the pool
///
/// Use this after a repair: a node that passes gets traffic at once, unless it is suspended, banned or in maintenance.
/// The check changes neither pay nor strikes. A super allows 6 checks a minute for each node.
///
/// The exit code is 0 only if the node passes and is in the pool.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward nodes check mirror.example.org")]
pub struct CheckNode {
    /// The node's name, its key, or at least 8 digits of it
    node: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl CheckNode {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let output = self.connection.output;
        let node = resolve::node(&api, &self.node).await?;

        let answer = api.send(op::CheckNode(node), &()).await?;
        output.show(&answer, text)?;
        verdict(&decode(&answer)?)
    }
}

fn name(checked: &NodeChecked) -> String {
    name_or_key(checked.name.as_ref(), &checked.node)
}

fn text(checked: &NodeChecked) -> String {
    let place = match (checked.in_pool, checked.stored) {
        (true, true) => "is in the pool",
        (true, false) => "stays in the pool until a round decides",
        (false, _) => "is not in the pool",
    };
    let check = &checked.check;
    sentence(&format!("check by {}: {}", check.observer, check.summary()), 2) + &format!("{} {place}\n", name(checked))
}

fn verdict(checked: &NodeChecked) -> Result<(), Failure> {
    let name = name(checked);
    let key = short(&checked.node);
    let explain = format!("`pingward explain {key}` says what to do");

    match checked.check.outcome.known().unwrap_or_default() {
        CheckOutcome::Passed if checked.in_pool => Ok(()),
        CheckOutcome::Passed => {
            let cause = checked.state.state_cause.as_deref().unwrap_or("waits for the next round");
            let Some(until_ms) = checked.excluded_until_ms else {
                return Err(Failure::new(format!("{name} gets no traffic: it {cause}"), explain));
            };
            let message = format!("{name} gets no traffic until {} at the earliest: it {cause}", time(until_ms));
            Err(Failure::new(message, format!("to end that now, run `pingward bans lift {key} --reason repaired`")))
        }
        CheckOutcome::Failed => {
            Err(Failure::new(format!("{name} failed its check"), "repair the service, and check it again"))
        }
        CheckOutcome::Unknown => {
            Err(Failure::new(format!("the super could not judge {name}"), "try again, or ask another super"))
        }
    }
}
