//! Measures how long a payout to all members of a large cluster delays a round. The followers are simulated.

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use kernel::base::envelope::PAYOUT_ADDRESS_TYPE;
use kernel::model::access::Proof;
use kernel::rules::points::payout::rows_digest;
use kernel::{AuthMethod, Command, Join, Operate};
use serde_json::json;
use store::{Disk, Store};

use crate::cluster::{BenchCluster, DefaultPolicies, join, member_key};
use crate::figures::{Samples, print_head, print_target};

/// Rounds before each payout. With several, even a member that was absent in one has points.
const ROUNDS: usize = 4;
/// A payout and the next round must fit into this time, a tenth of the default round.
const TARGET_MS: f64 = 1_000.0;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of members. All have a payout address.
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u32).range(1..=20_000))]
    members: u32,
    /// Number of payouts.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    payouts: u32,
}

/// Runs the benchmark. Returns whether the target was met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let (policies, dir) = (DefaultPolicies::admit()?, tempfile::tempdir()?);
    let store = Store::open(&Disk::file(dir.path().join("state.redb")), 1 << 30)?;
    let mut cluster = BenchCluster::new(store, 0, &policies.initial_policies())?;
    (0..options.members).try_for_each(|number| join_with_address(&mut cluster, number))?;
    cluster.settle(&policies)?;
    cluster.commit()?;
    let round = |cluster: &mut BenchCluster| cluster.settle(&policies).and_then(|()| cluster.commit());
    let [mut plain, mut both, mut apply, mut commit, mut read] = <[Samples; 5]>::default();
    for number in 1..=options.payouts {
        (0..ROUNDS).try_for_each(|_| plain.time(|| round(&mut cluster)))?;
        let earned: i64 = cluster.state.members.values().map(|member| member.hot.earned.0).sum();
        let (name, now_ms) = (format!("payout-{number}"), cluster.now_ms);
        let operation = kernel::testing::close_payout(&cluster.state, &name, 1);
        let close = Operate { by: AuthMethod::Token, reason: String::new(), now_ms, operation, author: None };
        both.time(|| {
            apply.time(|| cluster.apply(Command::Operate(close)))?;
            commit.time(|| cluster.commit())?;
            round(&mut cluster)
        })?;
        let payout = cluster.state.payout(&name).context("the payout is missing")?;
        let rows = read.time(|| cluster.store.all_payout_rows(payout.number))?;
        ensure!(rows.len() == options.members as usize, "only {} members were paid", rows.len());
        ensure!(rows_digest(&rows) == payout.digest, "the stored rows differ from those that were paid");
        ensure!(payout.paid.points.0 == earned, "{} of {earned} points were paid", payout.paid.points.0);
    }
    print_head(&format!("{} members, {} payouts", options.members, options.payouts));
    plain.print("a round: decide, apply and commit");
    both.print("a payout and the next round");
    apply.print("  apply of the payout (locked)");
    commit.print("  its commit, durable");
    read.print("reading all its rows");
    println!("\n  with a payout, a round takes {:.1} x as long\n\ntargets", both.ms(50) / plain.ms(50));
    Ok(print_target("a payout and the next round, longest", both.ms(100), TARGET_MS, "ms"))
}

fn join_with_address(cluster: &mut BenchCluster, number: u32) -> Result<()> {
    let (key, now_ms) = (member_key(number), cluster.now_ms);
    cluster.apply(Command::Join(Join { node: key.id(), ..join(number, now_ms) }))?;
    let (id, address) = (&cluster.state.group.cluster, format!("0x{:.40}", key.id().to_string()));
    let payload =
        json!({ "cluster": id.to_string(), "sequence": 1, "expires_ms": now_ms + 60_000, "address": address });
    let payload = payload.to_string().into_bytes();
    let signatures = vec![(key.id(), key.sign(PAYOUT_ADDRESS_TYPE, &payload))];
    let proof = Proof::new(payload, signatures);
    let command = proof.command(PAYOUT_ADDRESS_TYPE, id, now_ms, None)?;
    cluster.apply(command)
}
