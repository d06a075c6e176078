//! `pingward explain`: why a node has its standing and points.

use std::io::IsTerminal as _;

use api::view::explanation::{Advice, Explanation, Paragraph};
use clap::Args;
use futures_util::future::BoxFuture;
use kernel::base::plain;
use serde_json::Value;

use crate::client::ApiClient;
use crate::failure::Failure;
use crate::options::source::ReadOptions;
use crate::text::{field, sentence};
use crate::{block_on, renaming};

/// The options with which the commands in a super's advice find the cluster: for a follower, and for a node from a list.
const FOLLOWER_OPTIONS: &str = " --config node.toml";
const LISTED_OPTIONS: &str = " --api URL";

/// The first line of the help. `pingward` has the same help, and more options.
pub const ABOUT: &str = "Explain why a node was warned, banned or paid, and what to do";

pub fn long_about() -> String {
    format!(
        "{ABOUT}\n\nShows what failed and its cure, what comes next, the latest outages and the uptime. The evidence has \
         what each super saw, and which policy decided and why. With a follower's config, the command finds a super, even while \
         the follower is stopped. This works for every stored round, and for every ban while the node is known."
    )
}

#[derive(Debug, Args)]
#[command(about = ABOUT, long_about = long_about(), after_help = "Examples:
  pingward explain --config node.toml
  pingward explain follower-3
  pingward explain 8a88e3dd --round 812 --api https://ward.example.org")]
pub struct Explain {
    #[command(flatten)]
    question: Question,
    #[command(flatten)]
    source: ReadOptions,
}

/// The decision to explain.
#[derive(Debug, Args)]
pub struct Question {
    /// The node: its key, at least 8 digits of it, or its name; the default is the follower of --config
    node: Option<String>,
    /// The round; the default is the one in which the node was warned, suspended or banned, or else the last one
    #[arg(long, value_name = "N")]
    round: Option<u64>,
    /// Also show the evidence in a terminal; with --round, and in a pipe, it is always shown
    #[arg(long)]
    evidence: bool,
}

impl Explain {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.question.answer(&self.source)).map(drop)
    }
}

impl Question {
    /// Prints the super's explanation. Returns it, and the client that has read it.
    pub fn answer(self, source: &ReadOptions) -> BoxFuture<'_, Result<(ApiClient, Value), Failure>> {
        Box::pin(async move {
            let (api, node) = source.locate(self.node.as_deref()).await?;
            let query = self.round.map(|round| format!("?round={round}")).unwrap_or_default();
            let explanation = api.get(&format!("/v1/nodes/{node}/explain{query}")).await?;
            let is_own = source.connection.own_node().is_ok_and(|own| own == Some(node));
            let typed = source.connection.as_typed();
            let options = (if is_own { FOLLOWER_OPTIONS } else { LISTED_OPTIONS }, typed.as_str());
            let folds = !self.evidence && self.round.is_none() && std::io::stdout().is_terminal();
            source.output().show(&explanation, |explanation| text(explanation, options, folds))?;
            Ok((api, explanation))
        })
    }
}

/// The commands in the advice get the `typed` options instead of the `usual` ones, because the super cannot know where the
/// owner has the config, or by which URL it is reached.
fn text(explanation: &Explanation, (usual, typed): (&str, &str), folds_evidence: bool) -> String {
    let commands: Vec<String> = explanation.advice.iter().filter_map(Advice::command_sentence).collect();
    let paragraph = |paragraph: &Paragraph| {
        let line = |text: &String| {
            let line = format!("  {}", renaming::hint(&plain::line(text)));
            // A command must stay on one line, so that it can be copied.
            if commands.contains(text) { line.replace(usual, typed) + "\n" } else { sentence(&line, 4) }
        };
        let sentences: String = paragraph.sentences.iter().map(line).collect();
        format!("{}\n{sentences}", field(&paragraph.title))
    };
    let (folded, shown): (Vec<_>, Vec<_>) = explanation.text.iter().partition(|part| folds_evidence && part.evidence);
    let more =
        (!folded.is_empty()).then(|| format!("For the evidence of round {}, add --evidence.\n", explanation.round));
    shown.into_iter().map(paragraph).chain(more).collect::<Vec<_>>().join("\n")
}
