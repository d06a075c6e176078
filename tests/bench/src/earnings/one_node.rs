//! Measures the reads about one node in a large network, against decoding the same rounds for all members.

use anyhow::{Context as _, Result, ensure};
use kernel::RoundId;
use kernel::replay::outlook::Outlook;
use rest::access::Caller;
use routes::explain::{Reader, explain};
use store::{Disk, Earner, Store};

use super::{REPEATS, add_up_entries};
use crate::cluster::{BenchCluster, DefaultPolicies};
use crate::figures::{Samples, print_head};

/// As many rounds as a page has.
const ROUNDS: u64 = 100;
const HISTORY_BYTES: u64 = 1 << 30;

/// Prints the cost of each read in a network with this number of members.
pub(super) fn run(members: u32, policies: &DefaultPolicies) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let store = Store::open(&Disk::file(dir.path().join("state.redb")), HISTORY_BYTES)?;
    let mut cluster = BenchCluster::new(store, members, &policies.initial_policies())?;

    // Periods of one round each need single rounds, as the edges of any period within a quarter of an hour do.
    let mut edges_ms = vec![cluster.now_ms + 1];
    for _ in 0..ROUNDS {
        cluster.settle(policies)?;
        cluster.commit()?;
        edges_ms.push(cluster.now_ms + 1);
    }

    // The member with the highest number is the last one in each row, and so costs most.
    let (state, store) = (&cluster.state, &cluster.store);
    let (number, node) = state.numbers.iter().max().map(|(number, node)| (*number, *node)).context("no member")?;
    let earned = state.members.get(&node).context("the last member is unknown")?.hot.earned.0;
    let rounds = || (1..=ROUNDS).map(RoundId);

    let outlook = Outlook::default();
    let [mut whole, mut page, mut entries, mut earnings, mut explanation]: [Samples; 5] = Default::default();
    for _ in 0..REPEATS {
        whole.time(|| rounds().try_for_each(|round| store.round(round).map(drop)))?;
        page.time(|| rounds().try_for_each(|round| store.round_of_members(round, &[number]).map(drop)))?;
        ensure!(entries.time(|| add_up_entries(&cluster, node))? == earned, "entries are missing");

        let sums = earnings.time(|| store.earnings(&[Earner { node, member: Some(number) }], &edges_ms))?;
        ensure!(sums.is_some(), "the earnings were refused as too much work");

        let reader = Reader { caller: Caller::default(), shows_addresses: false, shows_others: true };
        explanation.time(|| explain(state, store, node, None, &outlook, Default::default(), reader))?;
    }

    let reads =
        [("its rounds", page), ("its entries", entries), ("its earnings", earnings), ("its explanation", explanation)];
    print_head(&format!("one of {members} members, {ROUNDS} rounds, without HTTP"));
    whole.print("the rounds of all members, for comparison");
    for (name, times) in &reads {
        times.print(name);
    }

    println!();
    for (name, times) in &reads {
        println!("  {name}, against the rounds of all members: {:.2} x", times.ms(50) / whole.ms(50));
    }
    Ok(())
}
