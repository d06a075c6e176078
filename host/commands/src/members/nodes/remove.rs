//! `pingward nodes remove`: removes nodes that have left.

use api::change::Changed;
use api::change::Reason;
use api::members::{RemoveAbsentBody, Removed};
use api::op;
use clap::Args;

use crate::client::decode;
use crate::failure::Failure;
use crate::options::confirm::ConfirmOptions;
use crate::options::connection::ConnectionOptions;
use crate::options::duration::whole_units;
use crate::options::resolve;
use crate::options::values::reason;
use crate::text::pluralize;

/// Remove a node that left, or all nodes that have been absent for some days
///
/// The cluster removes such nodes itself after `guardrails.forget_days`, unless they have earned points. Nodes that are in
/// the queue, suspended or banned cannot be removed. A removed node that connects again joins as a new one, unless it was
/// retired.
///
/// Pay a node's earned points out first. Before the first payout, --to-wallets also removes a node that has points and no
/// payout address. Its wallet and its movements of points stay.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward nodes remove follower-3 --reason \"switched off\"
  pingward nodes remove --absent-for 7d --dry-run      count them first
  pingward nodes remove --absent-for 7d")]
pub struct RemoveNodes {
    /// The node's key, at least 8 digits of it, or its name
    #[arg(required_unless_present = "absent_days", conflicts_with = "absent_days")]
    node: Option<String>,
    /// Remove all nodes that could have connected for this many days, such as 30d, but did not
    #[arg(long = "absent-for", value_name = "DURATION", value_parser = days)]
    absent_days: Option<u64>,
    /// Show how many nodes would be removed, and remove none
    #[arg(long, requires = "absent_days", conflicts_with = "node")]
    dry_run: bool,
    /// Move earned points to wallets, which no payout covers; for networks that make no payouts
    #[arg(long)]
    to_wallets: bool,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason, default_value = "removed by hand")]
    reason: String,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl RemoveNodes {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let query = if self.to_wallets { "to_wallets=true" } else { "" };
        if let Some(node) = &self.node {
            let node = resolve::node(&api, node).await?;
            let earned = api.read(op::Node(node)).await.ok().and_then(|it| it.earned);
            let name = resolve::label(&api, node).await;
            self.confirm.ask(&format!("Remove {name}? This cannot be undone.{}", self.points_text(earned)))?;

            let call = op::RemoveNode(node).with(query);
            let body = Reason { reason: self.reason };
            let message = |_: &Changed| format!("removed {node}");
            return self.connection.send_change(&api, call, &body, message).await;
        }

        let absent_days =
            self.absent_days.ok_or_else(|| Failure::usage("no node is named", "name one, or use --absent-for 30d"))?;
        let body = RemoveAbsentBody { absent_days, dry_run: self.dry_run, reason: self.reason.clone() };
        if !self.dry_run {
            let dry_run = RemoveAbsentBody { dry_run: true, ..body.clone() };
            let found: Removed = decode(&api.send(op::RemoveAbsent, &dry_run).await?)?;
            let days = pluralize(&absent_days, "day", "days");
            let points = self.points_text(found.remaining_points);
            self.confirm
                .ask(&format!("Remove all nodes that have been absent for {days}? This cannot be undone.{points}"))?;
        }

        let call = op::RemoveAbsent.with(query);
        self.connection.send_change(&api, call, &body, |answer| removal_text(answer, self.dry_run)).await
    }

    fn points_text(&self, earned: Option<i64>) -> String {
        if self.to_wallets { wallet_text(earned) } else { String::new() }
    }
}

/// The sentence of a question about the points of removed nodes. `earned` is `None` if they cannot be read.
fn wallet_text(earned: Option<i64>) -> String {
    let points = match earned {
        Some(..=0) => return String::new(),
        Some(points) => pluralize(&points, "earned point", "earned points"),
        None => "any earned points".into(),
    };
    format!(" With --to-wallets, a removal moves {points} to wallets, which no payout covers.")
}

fn removal_text(answer: &Removed, is_dry_run: bool) -> String {
    let [removed, remaining] = [answer.removed, answer.remaining].map(|count| pluralize(&count, "node", "nodes"));
    match answer.remaining {
        _ if is_dry_run => match answer.remaining_points.filter(|points| *points > 0) {
            Some(points) => format!("this would remove {remaining}.{}", wallet_text(Some(points))),
            None => format!("this would remove {remaining}"),
        },
        0 => format!("removed {removed}"),
        _ => format!("removed {removed}; run the command again to remove {remaining}"),
    }
}

fn days(text: &str) -> Result<u64, String> {
    whole_units(text, 86_400_000, "days")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_says_beforehand_where_points_go() {
        let found = Removed { removed: 0, remaining: 2, remaining_points: Some(30) };
        assert!(
            removal_text(&found, true)
                .contains("2 nodes. With --to-wallets, a removal moves 30 earned points to wallets")
        );
        assert!(wallet_text(None).contains("any earned points"));
        assert_eq!(wallet_text(Some(0)), "");
    }

    #[test]
    fn a_removal_names_the_nodes_that_are_left() {
        let text = |removed, remaining, is_dry_run| {
            removal_text(&Removed { removed, remaining, remaining_points: None }, is_dry_run)
        };
        assert_eq!(text(0, 3, true), "this would remove 3 nodes");
        assert_eq!(text(1, 0, false), "removed 1 node");
        assert_eq!(text(10_000, 20, false), "removed 10000 nodes; run the command again to remove 20 nodes");
    }
}
