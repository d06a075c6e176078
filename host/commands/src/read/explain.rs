//! `pingward explain`: why a node has its standing and points.

use std::path::PathBuf;

use api::view::explanation::{Explanation, Paragraph};
use clap::Args;
use futures_util::future::BoxFuture;
use kernel::base::plain;
use serde_json::Value;

use crate::client::ApiClient;
use crate::failure::Failure;
use crate::options::admin::AdminOptions;
use crate::options::output::OutputOptions;
use crate::options::resolve;
use crate::options::source::ReadLevel;
use crate::text::field;
use crate::{block_on, renaming};

/// The first line of the help. `pingward` has the same help, and more options.
pub const ABOUT: &str = "Explain why a node was banned, suspended, warned or paid, and what comes next";

pub fn long_about() -> String {
    format!(
        "{ABOUT}\n\nShows what each super saw, which policy decided and why, who else was hit, and how many more \
         rounds the node can miss. Ask a super. This works for every stored round, and for every ban while the node \
         is known."
    )
}

#[derive(Debug, Args)]
#[command(about = ABOUT, long_about = long_about(), after_help = "Examples:
  pingward explain follower-3
  pingward explain 8a88e3dd --round 812 --api https://ward.example.org")]
pub struct Explain {
    #[command(flatten)]
    question: Question,
    #[command(flatten)]
    source: Source,
}

/// The decision to explain.
#[derive(Debug, Args)]
pub struct Question {
    /// The node: its key, at least 8 digits of it, or its name
    #[arg(required = true)]
    node: Option<String>,
    /// The round; the default is the one in which the node was warned, suspended or banned, or else the last one
    #[arg(long, value_name = "N")]
    round: Option<u64>,
}

/// The super that is asked.
#[derive(Debug, Args)]
pub struct Source {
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
    pub output: OutputOptions,
}

impl Explain {
    pub fn run(self) -> Result<(), Failure> {
        let output = self.source.output;
        block_on(self.question.answer(&self.source.client()?, output)).map(drop)
    }
}

impl Source {
    pub fn client(self) -> Result<ApiClient, Failure> {
        // The config has no default, because the `node.toml` of a node's owner is not that of a super.
        let is_operator = self.config.is_some();
        let admin = AdminOptions::new(self.config.unwrap_or_default(), self.token_file, self.api, self.output);
        let api = if is_operator { admin.client()? } else { admin.client_or_anonymous()? };
        Ok(api.with_read_level(self.read.map(ReadLevel::name)))
    }
}

impl Question {
    /// Prints the super's explanation, and returns it.
    pub fn answer(self, api: &ApiClient, output: OutputOptions) -> BoxFuture<'_, Result<Value, Failure>> {
        Box::pin(async move {
            let node = resolve::node(api, &self.node.unwrap_or_default()).await?;
            let query = self.round.map(|round| format!("?round={round}")).unwrap_or_default();
            let explanation = api.get(&format!("/v1/nodes/{node}/explain{query}")).await?;
            output.show(&explanation, text)?;
            Ok(explanation)
        })
    }
}

fn text(explanation: &Explanation) -> String {
    let paragraph = |paragraph: &Paragraph| {
        let sentences = paragraph.sentences.iter();
        let sentences: String =
            sentences.map(|sentence| format!("  {}\n", renaming::hint(&plain::line(sentence)))).collect();
        format!("{}\n{sentences}", field(&paragraph.title))
    };
    explanation.text.iter().map(paragraph).collect::<Vec<_>>().join("\n")
}
