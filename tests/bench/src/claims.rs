//! The cost of a claim's proof: the same claims in a cluster at feature level 4, which has no proofs, and at the newest.

use anyhow::{Result, bail};
use kernel::base::cbor;
use kernel::{Claim, Command, FeatureLevel, LogIndex, Settings};
use serde_json::json;
use store::{Disk, Store};

use crate::cluster::{BenchCluster, DefaultPolicies, SIGNERS};
use crate::figures::Samples;

/// Claims of each member, of one point each.
const CLAIMS: u64 = 5;

/// A cluster whose members have earned points, and the measurements of their claims.
struct Claimants {
    cluster: BenchCluster,
    times: Samples,
    bytes: usize,
}

impl Claimants {
    fn new(policies: &DefaultPolicies, level: FeatureLevel) -> Result<Self> {
        let store = Store::open(&Disk::memory(), u64::MAX)?;
        let mut cluster =
            BenchCluster::at_level(store, SIGNERS, &policies.initial_policies(), Settings::default(), level)?;
        (0..5).try_for_each(|_| cluster.settle(policies))?;
        Ok(Self { cluster, times: Samples::default(), bytes: 0 })
    }

    fn apply(&mut self, claim: Claim) -> Result<()> {
        let (command, state) = (Command::Claim(claim), &mut self.cluster.state);
        self.bytes += cbor::to_vec(&command)?.len();
        let index = LogIndex(state.meta.applied.0 + 1);
        if let Err(rejection) = self.times.time(|| state.apply(index, &command)).reply {
            bail!("the kernel rejected a claim of the benchmark: {rejection:?}");
        }
        Ok(())
    }

    /// Prints and returns the median time in µs and the mean size in bytes.
    fn print(&self, name: &str) -> (f64, usize) {
        let (us, bytes) = (self.times.ms(50) * 1_000.0, self.bytes / self.times.count().max(1));
        println!("  {name:<18} `apply` takes {us:>6.1} us, the command has {bytes} bytes");
        (us, bytes)
    }
}

/// Measures both kinds of claims in turn, and prints the figures.
pub(crate) fn run() -> Result<()> {
    let policies = DefaultPolicies::admit()?;
    let mut without = Claimants::new(&policies, FeatureLevel::FOUR)?;
    let mut with = Claimants::new(&policies, FeatureLevel::NEWEST)?;
    for sequence in 1..=CLAIMS {
        for member in 0..SIGNERS {
            let claim = with.cluster.signed_claim(member, sequence, &json!(1))?;
            without.apply(Claim { proof: None, via: None, ..claim.clone() })?;
            with.apply(claim)?;
        }
    }
    println!("\n{} claims, medians", with.times.count());
    let ((plain_us, plain_bytes), (us, bytes)) = (without.print("without a proof"), with.print("with a proof"));
    println!(
        "  with a proof, a claim takes {:.1} times as long, and {} more bytes in the log",
        us / plain_us,
        bytes - plain_bytes
    );
    Ok(())
}
