//! `rounds`: shows settled rounds, and accepts the loss of nodes.

use api::change::Reason;
use api::checks::RoundChecks;
use api::op;
use api::rounds::{Accepted, RoundView};
use clap::{Args, Subcommand};
use commands::client::pages::List;
use commands::failure::Failure;
use commands::options::connection::ConnectionOptions;
use commands::options::pages::{Listing, PageOptions};
use commands::options::source::ReadOptions;
use commands::options::values::reason;
use commands::text::{Columns, NONE, field, pairs, pluralize, short, time};

pub mod audit;

/// Show settled rounds, or one of them; accept the loss of nodes
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  pingward rounds
  pingward rounds 42
  pingward rounds accept --reason \"the rack was switched off\""
)]
pub struct Rounds {
    /// Show only this round, with the reasons why it is suspect, and each policy's fuel and faults
    round: Option<u64>,
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
    #[command(subcommand)]
    change: Option<RoundsChange>,
}

impl Rounds {
    pub async fn run(self) -> Result<(), Failure> {
        match (self.change, self.round) {
            (Some(RoundsChange::Accept(accept)), _) => accept.run().await,
            (None, Some(round)) => self.source.show(op::Round(round), round_text).await,
            (None, None) => {
                let api = self.source.api()?;
                let listing = Listing::new(List::new(&api, op::Rounds, "rounds"), self.source.output());
                self.page.show(listing.terminal_rows(20), rounds_text).await.map(drop)
            }
        }
    }
}

#[derive(Debug, Subcommand)]
enum RoundsChange {
    Accept(AcceptRound),
}

fn rounds_text(answer: &api::rounds::Rounds) -> String {
    let has_doubt = answer.rounds.iter().any(|round| round.nodes.doubtful > 0);
    let has_maintenance = answer.rounds.iter().any(|round| round.nodes.maintenance > 0);
    let has_checks = answer.rounds.iter().any(|round| round.checks.is_some());

    let mut titles = vec!["round", "time", "up", "down"];
    if has_doubt {
        titles.push("doubtful");
    }
    if has_maintenance {
        titles.push("maintenance");
    }
    titles.extend(["unknown", "earned", "moves", "suspect", "reward", "ban"]);
    if has_checks {
        titles.push("checks");
    }

    let mut columns = Columns::new(&titles);
    for round in &answer.rounds {
        let nodes = round.nodes;
        let mut cells = vec![field(&round.round), time(round.time_ms), field(&nodes.up), field(&nodes.down)];
        if has_doubt {
            cells.push(field(&nodes.doubtful));
        }
        if has_maintenance {
            cells.push(field(&nodes.maintenance));
        }
        cells.extend([
            field(&nodes.unknown),
            field(&round.issued),
            field(&round.moves),
            if round.suspect { field(&round.causes) } else { "no".into() },
            short(&round.policies.reward),
            short(&round.policies.ban),
        ]);
        if has_checks {
            cells.push(round.checks.as_ref().map_or_else(|| NONE.into(), checks_text));
        }
        columns.row(cells);
    }

    match &answer.links.ends_at {
        Some(end) => columns.text(&format!("the last settled round is {end}")),
        None => columns.text("no round is settled yet"),
    }
}

fn checks_text(RoundChecks { mode, passed, failed, unknown }: &RoundChecks) -> String {
    format!("{passed} passed, {failed} failed, {unknown} unknown ({})", field(mode))
}

fn round_text(RoundView { summary: round, slots, .. }: &RoundView) -> String {
    let mut rows = vec![
        ("round", field(&round.round)),
        ("term", field(&round.term)),
        ("settled", time(round.time_ms)),
        ("suspect", field(&round.suspect)),
        ("causes", field(&round.causes)),
        ("nodes", round.nodes.to_string()),
        ("points earned", field(&round.issued)),
        ("changes of standing", field(&round.moves)),
        (
            "deferred / paused / clamped",
            format!("{} / {} / {}", field(&round.deferred), field(&round.held), field(&round.clamped)),
        ),
        ("settings version", field(&round.settings_version)),
        ("digest", field(&round.digest)),
    ];
    rows.extend(round.checks.as_ref().map(|checks| ("checks", checks_text(checks))));
    let mut text = pairs(&rows);

    let mut columns = Columns::new(&["slot", "policy", "called", "fuel", "fault"]);
    for part in slots {
        let fault = part.fault.as_ref();
        columns.row([
            field(&part.slot),
            field(&part.policy),
            field(&part.called),
            field(&part.fuel),
            fault.map_or_else(|| NONE.into(), |fault| format!("{}: {}", field(&fault.kind), field(&fault.message))),
        ]);
    }

    text.push('\n');
    text.push_str(&columns.text("no policy was called"));
    text
}

/// Accept that missing nodes are really gone
///
/// When many nodes stop answering at once, the round is suspect and no node gets a strike, because the supers or their
/// network probably caused the problem. This command confirms the loss. The nodes that were up in the last round become
/// the new baseline.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward rounds accept --reason \"the rack was switched off\"")]
pub struct AcceptRound {
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason, default_value = "accepted by hand")]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl AcceptRound {
    pub async fn run(self) -> Result<(), Failure> {
        let body = Reason { reason: self.reason };
        let message = |answer: &Accepted| {
            let up = pluralize(&answer.up, "node", "nodes");
            format!("accepted: the new baseline is the {up} that served in round {}", field(&answer.round))
        };
        self.connection.send_change(&self.connection.operator_api()?, op::AcceptRound, &body, message).await
    }
}

#[cfg(test)]
mod tests {
    use commands::client::decode;
    use serde_json::json;

    use super::*;
    use crate::testing::check;

    #[test]
    fn a_round_shows_its_policies_and_their_faults() {
        let digest = "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        let round = json!({
            "round": 9, "term": 1, "time_ms": 1_764_064_502_123_u64, "suspect": true, "causes": ["lag"], "up": 3, "down": 1,
            "nodes": { "up": 3, "down": 1, "doubtful": 0, "maintenance": 0, "unknown": 0 }, "banned": 0,
            "unknown": 0, "issued": 30, "moves": 0, "deferred": 0, "held": 0, "clamped": 0,
            "policies": { "reward": digest, "ban": null }, "settings_version": 1, "digest": digest,
            "members": 4, "marks": { "missing": 1, "trusted_up": 4, "partials": 1, "lagging": 1, "asked_twice": 0,
                                     "disputed": 0, "term_before": 1 },
            "slots": [{ "slot": "reward", "policy": digest, "called": true, "input": digest, "fuel": 12_000,
                        "fault": { "kind": "trap", "message": "my own words" } }],
        });

        check(
            &rounds_text(&decode(&json!({ "rounds": [round] })).unwrap()),
            "
round  time                  up  down  unknown  earned  moves  suspect  reward    ban
9      2025-11-25 09:55:02Z  3   1     0        30      0      lag      ba7816bf  -
",
        );

        let text = round_text(&decode(&round).unwrap());
        assert!(text.contains("  up 3, down 1, unknown 0\n"), "{text}");
        assert!(text.contains(&format!("reward  {digest}  yes     12000  trap: my own words\n")), "{text}");

        let mut excused = round.clone();
        excused["nodes"] = json!({ "up": 3, "down": 5, "doubtful": 2, "maintenance": 0, "unknown": 0 });
        let list = rounds_text(&decode(&json!({ "rounds": [excused] })).unwrap());
        assert!(list.contains("up  down  doubtful  unknown") && list.contains("3   5     2         0"), "{list}");

        let mut checked = round.clone();
        checked["checks"] = json!({ "mode": "enforce", "passed": 3, "failed": 1, "unknown": 0 });
        let counts = "  3 passed, 1 failed, 0 unknown (enforce)\n";
        let list = rounds_text(&decode(&json!({ "rounds": [round, checked] })).unwrap());
        assert!(list.contains("ban  checks\n") && list.contains("-    -\n") && list.ends_with(counts), "{list}");
        assert!(round_text(&decode(&checked).unwrap()).contains(counts));
    }
}
