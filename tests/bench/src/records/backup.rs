//! Measures a backup of many records into a folder, and then the next day's. Time should follow the new records, and the
//! command's memory should follow neither number.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tokio::task::JoinSet;

use super::client::{Authors, Client};
use super::network::Network;
use super::{BODY_BYTES, Options};
use crate::clients::random_bytes;
use crate::process::{Usage, node_command};

/// The records between the two backups.
const NEXT_DAY_RECORDS: usize = 1_000;
const CLIENTS: usize = 50;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(2);

/// The network has some records from its warm-up, which the first backup copies too.
pub(super) async fn measure(network: &Network, options: &Options, records: usize, folder: &Path) -> Result<bool> {
    let backups = folder.join("backups");
    println!("{:>10} {:>10} {:>9} {:>16}", "records", "copied", "seconds", "peak memory MiB");

    for count in [records, NEXT_DAY_RECORDS, 0] {
        submit(network, count).await?;
        network.wait_until_stored()?;
        back_up(network, options, &backups)?;
    }
    Ok(true)
}

async fn submit(network: &Network, count: usize) -> Result<()> {
    let mut tasks = JoinSet::new();
    for first in 0..CLIENTS {
        let api = network.follower(first)?;
        tasks.spawn(async move {
            let mut client = Client::connect(api).await?;
            for number in (first..count).step_by(CLIENTS) {
                client.submit(Authors::Own, random_bytes(number, BODY_BYTES)).await?;
            }
            anyhow::Ok(())
        });
    }
    tasks.join_all().await.into_iter().collect()
}

/// Runs the command, and prints its row.
fn back_up(network: &Network, options: &Options, backups: &Path) -> Result<()> {
    let mut command = node_command(options.binary.as_deref())?;
    command.args(["cluster", "backup", "--keep", "7", "--output", "json"]).arg(backups);
    command.arg("--config").arg(network.first_super()?.dir.join("node.toml"));

    let began = Instant::now();
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let mut peak_kib = 0.0_f64;
    while child.try_wait()?.is_none() {
        // The process can end before this sample.
        if let Ok(usage) = Usage::of(child.id()) {
            peak_kib = peak_kib.max(usage.memory_kib);
        }
        std::thread::sleep(SAMPLE_INTERVAL);
    }
    let seconds = began.elapsed().as_secs_f64();

    let output = child.wait_with_output()?;
    ensure!(output.status.success(), "the backup failed");
    let result: Value = serde_json::from_slice(&output.stdout)?;
    let number = |pointer: &str| result.pointer(pointer).and_then(Value::as_u64).context("no number of records");

    let saved = number("/records/saved")?;
    let copied = number("/records/copied")?;
    println!("{saved:>10} {copied:>10} {seconds:>9.2} {:>16.1}", peak_kib / 1_024.0);
    Ok(())
}
