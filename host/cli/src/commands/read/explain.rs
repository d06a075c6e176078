//! `pingward explain`: why a node has its standing and points.

use std::path::PathBuf;

use clap::Args;
use serde_json::Value;

use super::reproduce;
use crate::client::printable;
use crate::commands::options::admin::AdminOptions;
use crate::commands::options::output::OutputOptions;
use crate::commands::options::resolve;
use crate::commands::options::source::ReadLevel;
use crate::failure::Failure;
use crate::text::{field, list};

/// Explain why a node was banned, suspended, warned or paid, and what comes next
///
/// Shows what each super saw, which policy decided and why, who else was hit, and how many more rounds the node can
/// miss. Ask a super. This works for every stored round, and for every ban while the node is known.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward explain follower-3
  pingward explain 8a88e3dd --round 812 --api https://ward.example.org
  pingward explain follower-3 --reproduce decision.json --config super-1/node.toml
  pingward explain --replay decision.json")]
pub struct Explain {
    /// The node: its key, at least 8 digits of it, or its name
    #[arg(required_unless_present = "replay")]
    node: Option<String>,
    /// The round; the default is the one in which the node was warned, suspended or banned, or else the last one
    #[arg(long, value_name = "N")]
    round: Option<u64>,
    /// Also write a file with the policies and their inputs, for --replay; the default is decision-round-N.json
    #[arg(long, value_name = "FILE")]
    reproduce: Option<Option<PathBuf>>,
    /// Run the policies of such a file offline, and compare their decisions with the recorded ones
    #[arg(long, value_name = "FILE", conflicts_with_all = ["node", "round", "reproduce"])]
    replay: Option<PathBuf>,
    /// URL of a super's REST API; the default is http://127.0.0.1:8080
    #[arg(long, value_name = "URL", env = "PINGWARD_API")]
    api: Option<String>,
    /// Ask as the operator, over the admin socket of the super with this config file
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Ask as the operator, with the token in this file; PINGWARD_TOKEN can hold the token itself
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// How fresh the answer must be; the default is `linearizable`
    #[arg(long, value_enum, value_name = "LEVEL")]
    read: Option<ReadLevel>,
    #[command(flatten)]
    output: OutputOptions,
}

impl Explain {
    pub async fn run(self) -> Result<(), Failure> {
        if let Some(file) = &self.replay {
            return reproduce::replay(file, self.output);
        }
        // The config has no default, because the `node.toml` of a node's owner is not that of a super.
        let is_operator = self.config.is_some();
        let admin = AdminOptions::new(self.config.unwrap_or_default(), self.token_file, self.api, self.output);
        let api = if is_operator { admin.client()? } else { admin.client_or_anonymous()? };
        let api = api.with_read_level(self.read.map(ReadLevel::name));
        let node = resolve::node(&api, &self.node.unwrap_or_default()).await?;
        let query = self.round.map(|round| format!("?round={round}")).unwrap_or_default();
        let explanation = api.get(&format!("/v1/nodes/{node}/explain{query}")).await?;
        self.output.print(&explanation, text)?;
        let Some(file) = self.reproduce else { return Ok(()) };
        let file = file.unwrap_or_else(|| {
            let round = explanation.get("round").and_then(Value::as_u64).unwrap_or_default();
            format!("decision-round-{round}.json").into()
        });
        reproduce::write(&api, &explanation, &file).await?;
        let file = file.display();
        self.output.explain(&format!("\nwrote {file}\nanyone can check it offline: pingward explain --replay {file}\n"))
    }
}

fn text(explanation: &Value) -> String {
    let paragraph = |paragraph: &Value| {
        let sentences = list(paragraph, "sentences").iter().filter_map(Value::as_str);
        let sentences: String = sentences.map(|sentence| format!("  {}\n", printable(sentence))).collect();
        format!("{}\n{sentences}", field(paragraph, "title"))
    };
    list(explanation, "text").iter().map(paragraph).collect::<Vec<_>>().join("\n")
}
