//! Measures what the facts about authors cost: one cluster seals records under `sign-basic` and under `sign-quota`.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::Value;
use test_cluster::kit::try_until;

use super::client::Authors;
use super::network::{Load, Network};
use super::{BODY_BYTES, Options, TIMEOUT};
use crate::figures::print_target;
use crate::process::{SuperProcess, node_command};

const BASIC: (&str, &str) = ("sign-basic", "{}");
const QUOTA: (&str, &str) = ("sign-quota", r#"{"bytes_per_day":1000000000000,"records_per_day":1000000000}"#);
/// Target for the time of a record under `sign-quota`, as a multiple of that under `sign-basic`.
const TARGET: f64 = 1.1;

/// Returns whether the targets were met.
pub(super) async fn compare(network: &Network, options: &Options) -> Result<bool> {
    let time = Duration::from_secs(options.seconds) / 2;
    let mut met = true;
    for authors in [Authors::Own, Authors::Signed] {
        for &clients in &options.clients {
            let load = Load { authors, clients, body_bytes: BODY_BYTES, time };
            let mut basic = 0.0;
            let mut quota = 0.0;

            // In this order, the growth of the stores slows both policies equally.
            for policy in [BASIC, QUOTA, QUOTA, BASIC] {
                activate(network.first_super()?, policy)?;
                let mean = if policy == BASIC { &mut basic } else { &mut quota };
                *mean += network.load(load).await?.per_second / 2.0;
            }

            let name = authors.name();
            println!("{name}, {clients} clients: {basic:.0} sealed/s with sign-basic, {quota:.0} with sign-quota");
            met &= print_target("time of a record, against sign-basic", basic / quota, TARGET, "x");
        }
    }

    network.wait_until_stored()?;
    Ok(met)
}

fn activate(node: &SuperProcess, (name, config): (&str, &str)) -> Result<()> {
    let mut command = node_command(None)?;
    command.current_dir(&node.dir).args(["policy", "stage", "signing"]).arg(format!("builtin:{name}"));
    command.args(["--policy-config", config, "--activate", "--accept-warnings", "--config", "node.toml"]);
    let output = command.output()?;
    ensure!(output.status.success(), "cannot activate {name}: {}", String::from_utf8_lossy(&output.stderr));

    try_until(TIMEOUT, "the policy to be active", || {
        let policies = node.json("/v1/policies")?;
        Ok(policies.pointer("/slots/signing/active/name").and_then(Value::as_str) == Some(name))
    })
}
