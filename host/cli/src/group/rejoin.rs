//! `pingward cluster rejoin`.

use std::path::PathBuf;

use clap::Args;
use commands::failure::Failure;
use commands::options::output::OutputOptions;
use commands::setup::start_command;
use commands::text::note;
use kernel::base::format::pluralize;
use serde_json::json;
use supernode::restore::{Rejoined, rejoin};

/// Let a stopped super join the cluster that another super has restored
///
/// The restore must have had --keep-supers. The data folder moves to data.old. At its next start, this super gets the
/// restored state, and becomes a voter again.
///
/// The command refuses if the data folder has payouts, transfers or other decisions that the restored cluster lacks.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward cluster rejoin --config super-2/node.toml")]
pub struct Rejoin {
    /// The config of this super
    #[arg(long, value_name = "FILE", default_value = "node.toml")]
    config: PathBuf,
    /// Rejoin even if decisions in the data folder are lost
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    output: OutputOptions,
}

impl Rejoin {
    pub async fn run(self) -> Result<(), Failure> {
        let config = config::load(&self.config, &config::environment())?;
        let rejoined = Box::pin(rejoin(&config, self.force)).await;
        let Rejoined { cluster, replaced, missed_rounds, warnings } =
            rejoined.map_err(|error| Failure::new(error.to_string(), error.hint()))?;

        for warning in warnings {
            note(&format!("warning: {warning}"));
        }
        if missed_rounds > 0 {
            let rounds = pluralize(&missed_rounds, "later round", "later rounds");
            note(&format!("the restored cluster lacks {rounds} of this super, with any points that were earned then"));
        }

        let replaced = replaced.map(|folder| folder.display().to_string());
        replaced.iter().for_each(|folder| note(&format!("moved the data folder to {folder}")));
        self.output.print(&json!({ "cluster": cluster.to_string(), "old_data_dir": replaced }), |_| {
            format!("this super joins {cluster} at its next start: {}\n", start_command(&self.config))
        })
    }
}
