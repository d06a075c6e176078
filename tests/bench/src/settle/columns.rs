//! Measures what an extra column about the members adds to a round. The policies stay the same, so the difference is the
//! host's work: filling the column, its digest, and the copy into the sandbox.

use anyhow::{Context as _, Result};
use kernel::model::members::OwnerKey;
use kernel::model::members::labels::Labels;
use kernel::{Digest, NodeId};

use crate::cluster::{BenchCluster, DefaultPolicies};
use crate::figures::{Samples, print_head, print_target};

const COLUMNS: [&str; 4] = ["label.country=C1,C2;C3", "member.owner", "member.away-ms", "member.response-us"];
const COUNTRIES: u32 = 40;
const NODES_PER_OWNER: u32 = 4;

/// Settles rounds without a column and with each one, in turns. Returns whether all targets were met.
pub(super) fn compare(cluster: &mut BenchCluster, policies: &DefaultPolicies, rounds: u32) -> Result<bool> {
    for member in cluster.state.members.for_test().by_key.values_mut() {
        let number = member.profile.number.0;
        member.profile.labels = Some(Labels::new([("country", format!("C{}", number % COUNTRIES))])?);
        let owner = NodeId(Digest::of(&(number / NODES_PER_OWNER).to_le_bytes()).0);
        member.profile.owner.get_or_insert_default().key = Some(OwnerKey::new(owner));
    }
    let mut settle = |column: Option<&str>, samples: &mut Samples| {
        let row = cluster
            .state
            .policies
            .for_test()
            .by_digest
            .get_mut(&policies.reward.digest)
            .context("no reward policy is active")?;
        row.description.extra = Vec::from_iter(column.map(String::from));
        let observed = cluster.observe()?;
        samples.time(|| cluster.settle_observed(observed, policies).and_then(|()| cluster.commit()))
    };
    let (mut without, mut with) = (Samples::default(), COLUMNS.map(|name| (name, Samples::default())));
    for _ in 0..rounds {
        settle(None, &mut without)?;
        for (name, samples) in &mut with {
            settle(Some(name), samples)?;
        }
    }
    print_head("deciding and settling, with labels and owners");
    without.print("no extra column");
    let met =
        with.map(|(name, samples)| print_target(&format!("with {name}"), samples.ms(50) / without.ms(50), 1.1, "x"));
    Ok(!met.contains(&false))
}
