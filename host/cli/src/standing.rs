//! `bans`: shows, adds and lifts bans.

use std::collections::{BTreeMap, BTreeSet};

use api::change::Changed;
use api::op;
use api::standing::{BanBody, BanView, Banned, LiftBody};
use api::units::Unit;
use clap::{Args, Subcommand};
use commands::client::ApiClient;
use commands::client::pages::List;
use commands::failure::Failure;
use commands::options::connection::ConnectionOptions;
use commands::options::duration::duration_ms;
use commands::options::pages::{Listing, PageOptions};
use commands::options::source::ReadOptions;
use commands::options::values::reason;
use commands::text::{Columns, duration_text, field, name_or_key, note, pluralize, short, time};
use kernel::{Digest, IdPrefix};
use serde_json::Value;

use crate::options::selection::{self, Keys, Selection};
use crate::options::start::{Start, start};
use crate::options::units::present_interval_ms;
use crate::policies::find::find_policy;

/// Number of nodes that a cure names.
const NAMED_NODES: usize = 3;

/// Show bans; ban nodes, or lift bans
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  pingward bans
  pingward bans add follower-3 --for 1h --reason \"asked to leave\"
  pingward bans lift follower-3 --reason \"back in order\"
  pingward bans lift --policy 8a88e3dd --from 2h --reason \"the policy was wrong\""
)]
pub struct Bans {
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
    #[command(subcommand)]
    change: Option<BansChange>,
}

impl Bans {
    pub async fn run(self) -> Result<(), Failure> {
        match self.change {
            Some(BansChange::Add(add)) => add.run().await,
            Some(BansChange::Lift(lift)) => Box::pin(lift.run()).await,
            None => {
                let api = self.source.api()?;
                let listing = Listing::new(List::new(&api, op::Bans, "bans"), self.source.output());

                let mut notes = Vec::new();
                let shown = self.page.show(listing, |answer: &api::standing::Bans| {
                    notes.extend(cures(answer));
                    bans_text(answer)
                });
                shown.await?;

                notes.iter().for_each(|cure| note(cure));
                Ok(())
            }
        }
    }
}

#[derive(Debug, Subcommand)]
enum BansChange {
    Add(BanAdd),
    Lift(BanLift),
}

/// Each cure for a node that is still out, with the nodes that need it.
fn cures(answer: &api::standing::Bans) -> Vec<String> {
    let mut nodes: BTreeMap<&String, Vec<String>> = BTreeMap::new();
    for ban in answer.bans.iter().filter(|ban| ban.active).map(|ban| &ban.began) {
        if let Some(cause) = &ban.cause {
            nodes.entry(&cause.cure).or_default().push(name_or_key(ban.name.as_ref(), &ban.node));
        }
    }

    nodes.into_iter().map(|(cure, names)| cure_text(cure, names)).collect()
}

fn cure_text(cure: &str, mut names: Vec<String>) -> String {
    let unnamed = names.len().saturating_sub(NAMED_NODES);
    let more = if unnamed > 0 { format!(" and {unnamed} more") } else { String::new() };

    names.truncate(NAMED_NODES);
    format!("cure for {}{more}: {}", names.join(", "), kernel::base::plain::line(cure))
}

fn bans_text(answer: &api::standing::Bans) -> String {
    let mut columns = Columns::new(&["round", "name", "key", "until", "active", "by", "policy", "reason"]);
    for BanView { began: ban, active, over } in &answer.bans {
        columns.row([
            field(&ban.round),
            field(&ban.name),
            short(&ban.node),
            time(ban.until_ms),
            // The API calls a ban active until the node returns.
            field(&(*active && *over != Some(true))),
            field(&ban.by),
            short(&ban.policy),
            match (&ban.cause, &ban.reason) {
                (Some(cause), Some(reason)) => format!("{}; {reason}", cause.text),
                (Some(cause), None) => cause.text.clone(),
                (None, reason) => field(reason),
            },
        ]);
    }

    columns.text("no node was banned")
}

/// Ban nodes
///
/// All are banned, or none. A node that is banned already gets the new end, even if that is earlier. For several nodes,
/// a list or a label, the command shows the nodes, and asks first.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward bans add follower-3 follower-4 --for 1h --reason \"asked to leave\"
  pingward bans add --label provider=host07 --for 1d --reason \"altered files\" --dry-run")]
pub struct BanAdd {
    #[command(flatten)]
    selection: Selection,
    /// Length of the ban, such as 30m or 7d; it is rounded up to whole rounds
    #[arg(long = "for", value_name = "DURATION", value_parser = duration_ms, required_unless_present = "rounds")]
    duration: Option<u64>,
    /// Length of the ban in rounds, instead of --for
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..), conflicts_with = "duration")]
    rounds: Option<u64>,
    /// Reason, also shown to the nodes; anybody can read it
    #[arg(long, value_parser = reason)]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl BanAdd {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let given_rounds = self.rounds.unwrap_or_default();
        let length = self.duration.map_or_else(|| pluralize(&given_rounds, "round", "rounds"), duration_text);
        let question = |nodes: &str| format!("Ban {nodes} for {length}?");
        let Keys { node, nodes } =
            self.selection.confirm(&api, self.connection.output, selection::Bans::Change, question).await?;

        // The length of a round may change while the user reads the question.
        let rounds = match self.duration {
            Some(ms) => ms.div_ceil(present_interval_ms(&api).await?),
            None => given_rounds,
        };

        let dry_run = self.selection.dry_run;
        let body = BanBody { node, nodes, rounds, reason: self.reason, dry_run };
        let sent =
            self.connection.send_change(&api, op::Ban, &body, |answer: &Banned| banned_text(answer, &self.selection));
        let Err(failure) = sent.await else { return Ok(()) };

        let Some(longest_rounds) = failure.fact("max").and_then(Value::as_u64) else { return Err(failure) };
        let longest = Unit::Rounds.readable(longest_rounds, present_interval_ms(&api).await?);
        let hint =
            format!("the longest ban is {longest} (guardrails.ban_rounds_max); `pingward nodes expel` has no end");
        Err(Failure { hint: Some(hint), ..failure })
    }
}

fn banned_text(answer: &Banned, selection: &Selection) -> String {
    let verb = if selection.dry_run { "this would ban" } else { "banned" };
    let nodes = match answer.changed {
        Some(count) => pluralize(&count, "node", "nodes"),
        None => selection.only_name().unwrap_or_default().into(),
    };
    format!("{verb} {nodes} through round {}, until about {}", answer.until_round, time(answer.until_ms))
}

/// Lift the bans of nodes, or all bans and suspensions of a policy since a round
///
/// The nodes return to good standing, and their strikes and ban policy memory are cleared. Banned nodes return when
/// they next connect to a super, and those from a list when the round ends. For several nodes, a list or a label, the command
/// shows the nodes, and asks first.
///
/// With --policy, nodes that have already served such a ban lose it from their record, so that it lengthens no later ban.
#[derive(Debug, Args)]
#[command(
    mut_arg("nodes", |nodes| nodes.required_unless_present("policy")),
    after_help = "Examples:
  pingward bans lift follower-3 follower-4 --reason \"back in order\"
  pingward bans lift --label provider=host07 --reason \"the provider is back\"
  pingward bans lift --policy 8a88e3dd --from 2h --reason \"the policy was wrong\""
)]
pub struct BanLift {
    #[command(flatten)]
    selection: Selection,
    /// Lift the decisions of this policy: its digest, at least 8 digits of it, or a name, which means the one staged last
    #[arg(long, value_name = "DIGEST", requires = "since", conflicts_with_all = ["nodes", "label", "list"])]
    policy: Option<String>,
    /// Lift decisions from this round or time on, or those of the last minutes, hours or days, such as 2h
    #[arg(long = "from", value_name = "ROUND|DURATION|TIME", value_parser = start)]
    #[arg(requires = "policy", conflicts_with_all = ["nodes", "label", "list"])]
    since: Option<Start>,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason)]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl BanLift {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let (keys, policy) = match &self.policy {
            Some(policy) => (Keys::default(), Some(resolve_policy(&api, policy).await?)),
            None => {
                let output = self.connection.output;
                let keys = self.selection.confirm(&api, output, selection::Bans::Change, lift_question).await?;
                (keys, None)
            }
        };
        let since = match self.since {
            Some(start) => Some(start.first_round(&api).await?),
            None => None,
        };

        let dry_run = self.selection.dry_run;
        let body = LiftBody {
            node: keys.node,
            nodes: keys.nodes,
            policy: policy.map(Into::into),
            since,
            reason: self.reason,
            dry_run,
        };
        self.connection
            .send_change(&api, op::LiftBans, &body, |answer: &Changed| lifted_text(answer, since, dry_run))
            .await
    }
}

fn lift_question(nodes: &str) -> String {
    format!("Give {nodes} a good standing, and clear their strikes?")
}

fn lifted_text(answer: &Changed, since: Option<u64>, dry_run: bool) -> String {
    let nodes = pluralize(&answer.changed, "node", "nodes");
    let verb = if dry_run { "this would lift" } else { "lifted" };

    // If a guardrail only held a policy's ban, lifting the ban does not change the member's standing.
    match since {
        Some(round) => format!("{verb} this policy's suspensions and bans: {nodes}, from round {round} on"),
        None if dry_run => format!("this would give {nodes} a good standing"),
        None => format!("lifted: good standing for {nodes}"),
    }
}

/// Finds a policy's digest by the digest, by at least 8 digits of it as tables show them, or by the policy's name. A
/// policy that decided bans may no longer be in the cluster, so the bans are searched first.
async fn resolve_policy(api: &ApiClient, text: &str) -> Result<String, Failure> {
    if let Ok(digest) = text.parse::<Digest>() {
        return Ok(digest.to_string());
    }

    let matches = match IdPrefix::parse(text) {
        Some(prefix) => policies_of_bans(&api.read(op::Bans.with("limit=1000")).await?, &prefix),
        None => BTreeSet::new(),
    };

    let all: Vec<String> = matches.into_iter().collect();
    match all.as_slice() {
        [digest] => Ok(digest.clone()),
        [] => Ok(find_policy(api, text).await?.1),
        several => {
            let message = format!("`{text}` matches {} policies:\n  {}", several.len(), several.join("\n  "));
            Err(Failure::new(message, "give more digits"))
        }
    }
}

fn policies_of_bans(bans: &api::standing::Bans, prefix: &IdPrefix) -> BTreeSet<String> {
    let policies = bans.bans.iter().filter_map(|ban| ban.began.policy.clone().map(String::from));
    policies.filter(|digest| digest.starts_with(&format!("sha256:{}", prefix.digits()))).collect()
}

#[cfg(test)]
mod tests {
    use api::members::{Cause, CauseKind};
    use api::paging::HistoryLinks;
    use api::standing::MoveView;
    use commands::client::decode;
    use serde_json::json;

    use super::*;
    use crate::testing::{KEY, check};

    #[test]
    fn bans_show_their_end_and_reason() {
        let answer = json!({ "bans": [{ "index": 4, "node": KEY, "name": "f", "round": 12, "time_ms": 1, "from": "suspended", "to": "banned",
        "strikes": 4, "until_round": 17, "until_ms": 2, "reason": "4 misses", "by": "policy",
        "policy": "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad", "active": true, "over": false }] });
        check(
            &bans_text(&decode(&answer).unwrap()),
            "
round  name  key       until                 active  by      policy    reason
12     f     8a88e3dd  1970-01-01 00:00:00Z  yes     policy  ba7816bf  4 misses
",
        );
    }

    #[test]
    fn a_cure_names_its_nodes_and_a_ban_that_is_over_is_not_active() {
        let ban = |name: &str, cure: &str, active: bool| {
            let cause = Cause { kind: CauseKind::Silent, text: "was silent".into(), cure: cure.into() };
            let began = MoveView { name: Some(name.into()), cause: Some(cause), ..MoveView::default() };
            BanView { began, active, over: active.then_some(true) }
        };
        let mut bans = Vec::from(["a", "b", "c", "d"].map(|name| ban(name, "Start it.", true)));
        bans.extend([ban("e", "Repair it.", true), ban("returned", "Repair it.", false)]);
        let answer = api::standing::Bans { bans, links: HistoryLinks::default() };

        assert_eq!(cures(&answer), ["cure for e: Repair it.", "cure for a, b, c and 1 more: Start it."]);
        assert!(!bans_text(&answer).contains("yes"), "{}", bans_text(&answer));
    }

    #[test]
    fn a_policy_is_found_by_the_digits_in_the_table_of_bans() {
        let digest = |digits: &str| format!("sha256:{digits:0<64}");
        let policies = [Some(digest("4c297141")), Some(digest("4c297141")), Some(digest("4c2971415")), None];
        let ban = |policy: Option<String>| BanView {
            began: MoveView { policy: policy.map(Into::into), ..MoveView::default() },
            active: false,
            over: None,
        };
        let bans = api::standing::Bans { bans: policies.map(ban).into(), links: HistoryLinks::default() };
        let find = |digits: &str| policies_of_bans(&bans, &IdPrefix::parse(digits).unwrap());
        assert_eq!(find("4c2971410"), BTreeSet::from([digest("4c297141")]));
        assert_eq!(find("SHA256:4C297141…").len(), 2);
        assert!(find("4c297142").is_empty());
    }
}
