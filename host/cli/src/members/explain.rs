//! `explain` with `--reproduce` and `--replay`, which need the engine for policies.

use std::path::PathBuf;

use api::members::explanation::Explanation;
use clap::Args;
use commands::client::decode;
use commands::failure::Failure;
use commands::members::explain::{ABOUT, Question, long_about};
use commands::options::source::ReadOptions;

use super::reproduce;

#[derive(Debug, Args)]
#[command(
    about = ABOUT,
    long_about = long_about(),
    after_help = "Examples:
  pingward explain --config node.toml
  pingward explain follower-3
  pingward explain 8a88e3dd --round 812 --api https://ward.example.org
  pingward explain follower-3 --reproduce decision.json --config super-1/node.toml
  pingward explain --replay decision.json"
)]
pub struct Explain {
    #[command(flatten)]
    question: Question,
    /// Also write a file with the policies and their inputs, for --replay; the default is decision-round-N.json
    #[arg(long, value_name = "FILE")]
    reproduce: Option<Option<PathBuf>>,
    /// Run the policies of such a file offline, and compare their decisions with the recorded ones
    #[arg(long, value_name = "FILE|-", conflicts_with_all = ["node", "round", "reproduce"])]
    replay: Option<PathBuf>,
    #[command(flatten)]
    source: ReadOptions,
}

impl Explain {
    pub async fn run(self) -> Result<(), Failure> {
        let output = self.source.output();
        if let Some(file) = &self.replay {
            return reproduce::replay(file, output);
        }

        let (api, explanation) = self.question.answer(&self.source).await?;
        let Some(file) = self.reproduce else { return Ok(()) };

        let explanation: Explanation = decode(&explanation)?;
        let file = file.unwrap_or_else(|| format!("decision-round-{}.json", explanation.round).into());
        reproduce::write(&api, &explanation, &file).await?;

        let file = file.display();
        output.explain(&format!("\nwrote {file}\nanyone can check it offline: pingward explain --replay {file}\n"))
    }
}
