//! Measures what the facts about authors cost: one cluster seals records under `sign-basic` and under `sign-quota`.

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use config::{Component, PolicySource};
use kernel::AuthMethod;
use kernel::policies::decide::Slot;
use supernode::SuperPart;
use supernode::policy_manager::{ProposalResult, Scheduled};

use super::{Options, TIMEOUT, TestCluster};
use crate::figures::print_target;

const BASIC: (&str, &str) = ("sign-basic", "{}");
const QUOTA: (&str, &str) = ("sign-quota", r#"{"bytes_per_day":1000000000000,"records_per_day":1000000000}"#);
/// Target for the time of a record under `sign-quota`, as a multiple of that under `sign-basic`.
const TARGET: f64 = 1.1;

/// Returns whether the targets were met.
pub(super) async fn compare(cluster: &TestCluster, options: &Options) -> Result<bool> {
    let context = cluster.supers.first().context("no super")?.context();
    let part = context.part::<SuperPart>().context("the node is not a super")?;
    let (time, mut met) = (Duration::from_secs(options.seconds) / 2, true);
    for (authors, signed) in [("own", false), ("signed", true)] {
        for &clients in &options.clients {
            let (mut basic, mut quota) = (0.0, 0.0);
            // In this order, the growth of the stores slows both policies equally.
            for policy in [BASIC, QUOTA, QUOTA, BASIC] {
                tokio::time::timeout(TIMEOUT, activate(part, policy)).await.context("the policy is not active")??;
                let mean = if policy == BASIC { &mut basic } else { &mut quota };
                *mean += cluster.load(clients, signed, time).await?.rate / 2.0;
            }
            println!("{authors}, {clients} clients: {basic:.0} sealed/s with sign-basic, {quota:.0} with sign-quota");
            met &= print_target("time of a record, against sign-basic", basic / quota, TARGET, "x");
        }
    }
    cluster.wait_until_stored().await?;
    ensure!(part.group.read(|state| state.meta.records.refused) == 0, "a policy has refused records");
    Ok(met)
}

async fn activate(part: &SuperPart, (name, config): (&str, &str)) -> Result<()> {
    let source = PolicySource { component: Component::Builtin(name.into()), config: config.into() };
    let result = part.policies.swap(Slot::Signing, &source, AuthMethod::Console).await?;
    let (ProposalResult::Unchanged { policy } | ProposalResult::Scheduled(Scheduled { policy, .. })) = result else {
        bail!("cannot activate {name}: {result:?}");
    };
    let mut applied = part.group.applied();
    while part.group.read(|state| state.slot(Slot::Signing).row.active) != Some(policy) {
        applied.changed().await?;
    }
    Ok(())
}
