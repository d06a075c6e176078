//! `pingward explain`: why a node has its standing and points.

mod refusal;

use std::io::IsTerminal as _;

use api::action::{Action, ActionKind};
use api::members::explanation::{Advice, Explanation, Paragraph, Topic};
use api::op;
use clap::Args;
use futures_util::future::BoxFuture;
use kernel::base::plain;
use serde_json::Value;

use crate::client::ApiClient;
use crate::failure::Failure;
use crate::options::source::ReadOptions;
use crate::text::{field, fits_screen, sentence};
use crate::{block_on, renaming};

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
    /// Show the evidence and all that exceeds one screen; --round and a pipe do so too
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
            let query = self.round.map(|round| format!("round={round}")).unwrap_or_default();
            let explanation = match api.get(op::Explain(node).with(&query)).await {
                Err(failure) if failure.is_refusal() => return Err(refusal::explain(failure, node, source).await),
                answer => answer?,
            };

            let is_own = source.connection.own_node().is_ok_and(|own| own == Some(node));
            let typed = source.connection.as_typed();
            let usual = if is_own { ActionKind::Config.of(["node.toml"]) } else { ActionKind::Api.into() };
            let folds = !self.evidence && self.round.is_none() && std::io::stdout().is_terminal();
            source.output().show(&explanation, |explanation: &Explanation| {
                let mut explanation = explanation.clone();
                if self.evidence {
                    lead_with_pay(&mut explanation.text, explanation.points);
                }
                use_typed_options(&mut explanation.advice, &mut explanation.text, &usual, &typed);
                text(&explanation, folds)
            })?;
            Ok((api, explanation))
        })
    }
}

/// Moves the pay from the end of the evidence to the top. If the node got nothing, its state stays first, as the likely cause.
fn lead_with_pay(paragraphs: &mut [Paragraph], points: Option<i64>) {
    if points.is_some_and(|points| points > 0) {
        paragraphs.sort_by_key(|paragraph| paragraph.kind != Topic::Pay);
    }
}

/// The commands in the advice get the `typed` options instead of the `usual` ones, because the super cannot know where the
/// owner has the config, or by which URL it is reached.
fn use_typed_options(advice: &mut [Advice], paragraphs: &mut [Paragraph], usual: &Action, typed: &str) {
    for step in advice.iter_mut() {
        let Some(action) = &mut step.action else { continue };
        action.replace_last_option(usual, typed);
        step.command.clone_from(&action.command);
    }

    if let Some(paragraph) = paragraphs.iter_mut().find(|paragraph| paragraph.kind == Topic::Advice) {
        paragraph.sentences = advice.iter().flat_map(Advice::sentences).collect();
    }
}

fn text(explanation: &Explanation, folds_evidence: bool) -> String {
    let commands: Vec<&str> = explanation.advice.iter().filter_map(|advice| advice.command.as_deref()).collect();
    let paragraph = |paragraph: &Paragraph| {
        let line = |text: &String| {
            let line = format!("  {}", renaming::hint(&plain::line(text)));
            // A command must stay on one line, so that it can be copied.
            let has_command = commands.iter().any(|command| text.contains(command));
            if has_command { line + "\n" } else { sentence(&line, 4) }
        };
        let sentences: String = paragraph.sentences.iter().map(line).collect();
        format!("{}\n{sentences}", field(&paragraph.title))
    };

    let join = |paragraphs: &[Paragraph]| paragraphs.iter().map(paragraph).collect::<Vec<_>>().join("\n");
    if !folds_evidence {
        return join(&explanation.text);
    }

    let mut shown: Vec<Paragraph> = explanation.text.iter().filter(|part| !part.evidence).cloned().collect();
    let has_evidence = shown.len() < explanation.text.len();
    let mut left_out = has_evidence.then_some("the evidence");

    loop {
        let mut text = join(&shown);
        if let Some(what) = left_out {
            text.push_str(&format!("\nFor {what} of round {}, add --evidence.\n", explanation.round));
        }
        if fits_screen(&text) || !shorten(&mut shown, &explanation.advice) {
            return text;
        }
        left_out = Some("more, and the evidence");
    }
}

/// Removes what the reader needs least: details of the past, then their sums, then later steps of the advice. Returns
/// `false` if only the first paragraph and the first step are left.
fn shorten(paragraphs: &mut Vec<Paragraph>, advice: &[Advice]) -> bool {
    let is_step = |sentence: &String| advice.iter().any(|step| step.text == *sentence);
    let is_past = |paragraph: &Paragraph| !paragraph.sentences.first().is_some_and(is_step);

    let past = paragraphs.iter_mut().enumerate().skip(1).filter(|(_, paragraph)| is_past(paragraph));
    if let Some((at, longest)) = past.max_by_key(|(_, paragraph)| paragraph.sentences.len()) {
        longest.sentences.pop();
        if longest.sentences.is_empty() {
            paragraphs.remove(at);
        }
        return true;
    }

    let Some(steps) = paragraphs.get_mut(1) else { return false };
    let Some(last) = steps.sentences.iter().rposition(is_step).filter(|at| *at > 0) else { return false };
    steps.sentences.truncate(last);
    true
}

#[cfg(test)]
mod tests {
    use api::kinds::AdviceCause;

    use super::*;

    #[test]
    fn the_evidence_leads_with_the_pay_if_there_is_any() {
        let (now, decided, pay) = (Topic::Now, Topic::Decided, Topic::Pay);
        for (points, expected) in [(15, [pay, now, decided]), (0, [now, decided, pay]), (-5, [now, decided, pay])] {
            let mut paragraphs = [now, decided, pay].map(|kind| Paragraph {
                kind,
                title: String::new(),
                sentences: Vec::new(),
                evidence: true,
            });
            lead_with_pay(&mut paragraphs, Some(points));
            assert_eq!(paragraphs.map(|paragraph| paragraph.kind), expected);
        }
    }

    #[test]
    fn the_commands_of_the_advice_get_the_typed_options() {
        let usual = ActionKind::Config.of(["node.toml"]);
        let mut advice =
            [Action::from(ActionKind::Doctor).with(usual.clone()), ActionKind::ListNodes.into()].map(|action| Advice {
                cause: AdviceCause::Policy.into(),
                text: "Look.".into(),
                command: action.command.clone(),
                action: Some(action),
                link: None,
                round: None,
            });
        let mut paragraphs =
            [Paragraph { kind: Topic::Advice, title: String::new(), sentences: Vec::new(), evidence: false }];

        use_typed_options(&mut advice, &mut paragraphs, &usual, " --config /etc/f.toml");

        let doctor = "On any machine, run `pingward doctor --config /etc/f.toml`.";
        assert_eq!(paragraphs[0].sentences, ["Look.", doctor, "Look.", "On any machine, run `pingward nodes`."]);
    }

    #[test]
    fn the_past_gives_way_first_and_the_cause_and_its_cure_stay() {
        let paragraph = |words: &str| Paragraph {
            kind: Topic::Unknown,
            title: String::new(),
            sentences: words.split(' ').map(String::from).collect(),
            evidence: false,
        };
        let step = |text: &str| Advice {
            cause: AdviceCause::Policy.into(),
            text: text.into(),
            command: None,
            action: None,
            link: None,
            round: None,
        };
        let advice = ["repair", "object"].map(step);
        let mut shown = Vec::from(["failed banned", "repair run object run", "sum outage", "uptime"].map(paragraph));

        let mut lengths: Vec<Vec<usize>> = Vec::new();
        while shorten(&mut shown, &advice) {
            lengths.push(shown.iter().map(|paragraph| paragraph.sentences.len()).collect());
        }

        assert_eq!(lengths, [vec![2, 4, 1, 1], vec![2, 4, 1], vec![2, 4], vec![2, 2]]);
    }
}
