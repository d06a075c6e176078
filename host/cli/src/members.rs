//! `nodes`: adds the subcommands of operators to those that both programs have, which are in `commands::members::nodes`.

mod cut_off;
pub mod explain;
pub mod keys;
pub(crate) mod list_file;
pub mod maintenance;
pub mod outages;
pub mod queue;
mod reproduce;
mod sync;
mod verify;

use clap::{Args, Subcommand};
use commands::block_on;
use commands::failure::Failure;
use commands::members::nodes::Nodes;

use self::keys::{Admit, Expel, Keys};
use self::sync::SyncList;
use self::verify::VerifyOwner;
use crate::checks::spot::CheckNode;

/// Show the nodes; sync a list; change, admit, expel or remove one
#[derive(Debug, Args)]
pub struct NodesCommand {
    #[command(flatten)]
    nodes: Nodes,
    #[command(subcommand)]
    command: Option<OperatorCommand>,
}

#[derive(Debug, Subcommand)]
enum OperatorCommand {
    Sync(SyncList),
    Check(CheckNode),
    Verify(VerifyOwner),
    Admit(Admit),
    Expel(Expel),
    Keys(Keys),
}

impl NodesCommand {
    pub fn run(self) -> Result<(), Failure> {
        match self.command {
            Some(OperatorCommand::Sync(sync)) => block_on(sync.run()),
            Some(OperatorCommand::Check(check)) => block_on(check.run()),
            Some(OperatorCommand::Verify(verify)) => block_on(verify.run()),
            Some(OperatorCommand::Admit(admit)) => block_on(admit.run()),
            Some(OperatorCommand::Expel(expel)) => block_on(expel.run()),
            Some(OperatorCommand::Keys(keys)) => block_on(keys.run()),
            None => self.nodes.run(),
        }
    }
}
