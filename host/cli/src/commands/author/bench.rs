//! `policy bench`: measures the fuel and the time of a policy.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use commands::failure::Failure;
use commands::options::output::OutputOptions;
use commands::options::values::slot;
use commands::text::{Columns, pluralize};
use config::builtin;
use kernel::machine::settings::Settings;
use kernel::policies::decide::Slot;

use super::fault::explain_fault;
use super::overrides::SettingOverrides;
use crate::commands::author::component::{create_engine, read_component, read_config, rejected, slot_of};

/// Measure the cost of a policy, and compare it with the default policy of its slot
///
/// Each call runs in a new instance, like a call for a round on a super, or for a batch on a validator. The same limits
/// apply, except the time limit. Times are medians on this machine; fuel is the same on every machine.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy bench my-ban.wasm --config '{\"limit\":3}'
  pingward policy bench my-signing.wasm --records 1 --records 512 --bytes 2048")]
pub struct Bench {
    /// The component file
    file: PathBuf,
    /// The policy's slot; the default is the slot that the component was built for
    #[arg(long, value_parser = slot)]
    slot: Option<Slot>,
    /// The policy's config: JSON, or a file with JSON
    #[arg(long, value_name = "JSON|FILE", default_value = "{}")]
    config: String,
    /// Number of members; repeat for more measurements. The default is 100, 10000 and 100000
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    members: Vec<u32>,
    /// For signing policies: number of records in a batch; repeat for more measurements. The default is 1, 64 and 512
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=512))]
    records: Vec<u32>,
    /// For signing policies: bytes of each record's body. The default is 1024
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=65_536))]
    bytes: Option<u32>,
    #[command(flatten)]
    under: SettingOverrides,
    #[command(flatten)]
    output: OutputOptions,
}

impl Bench {
    pub fn run(self) -> Result<(), Failure> {
        let bytes = read_component(&self.file)?;
        let config = read_config(&self.config)?;
        let engine = create_engine()?;
        let slot = match self.slot {
            Some(slot) => slot,
            None => slot_of(&engine, &bytes, &self.file)?,
        };
        let location = self.file.display().to_string();
        let decides_rounds = slot != Slot::Signing;
        if decides_rounds && !(self.records.is_empty() && self.bytes.is_none()) {
            let message = format!("--records and --bytes are for signing policies, but this is a {slot} policy");
            return Err(Failure::usage(message, "set the number of members with --members"));
        }
        if !decides_rounds && !self.members.is_empty() {
            let message = "--members is for policies that decide rounds, but this is a signing policy";
            return Err(Failure::usage(
                message,
                "set the batch size with --records, and the size of bodies with --bytes",
            ));
        }
        // The usual deadline would stop a slow policy, but only a call that finishes can be measured.
        let settings = self.under.settings()?;
        let limits = kernel::policies::decide::LimitSettings { deadline_ms: 60_000, ..settings.policy_limits() };
        let admit = |bytes: &[u8], config: &str| {
            policy::admit(&engine, slot, bytes, config, &limits).map_err(|findings| {
                rejected(&format!("nodes would reject this component for the {slot} slot"), &findings)
                    .at(location.clone())
            })
        };
        let admitted = admit(&bytes, &config)?;
        let builtin = builtin::for_slot(slot);
        let baseline = admit(builtin.component, builtin.config)?;
        let headings = if decides_rounds {
            ["members", "ms/call", "ns/member", "fuel/member"]
        } else {
            ["records", "ms/call", "ns/record", "fuel/record"]
        };
        let mut columns = Columns::new(&[headings.as_slice(), &[builtin.name, "ratio"]].concat());
        let names = if decides_rounds {
            ["members", "ns_per_member", "fuel_per_member"]
        } else {
            ["records", "ns_per_record", "fuel_per_record"]
        };
        let mut measurements = Vec::new();
        let (named, default_sizes) =
            if decides_rounds { (&self.members, BENCH_MEMBERS) } else { (&self.records, BENCH_RECORDS) };
        let sizes = if named.is_empty() { default_sizes.as_slice() } else { named.as_slice() };
        for population in sizes.iter().copied() {
            let measure = |admitted: &policy::Admitted, config: &str| {
                if !decides_rounds {
                    let batch = (population, self.bytes.unwrap_or(BENCH_BYTES) as usize);
                    let measured = policy::measure_review(&admitted.policy, config, batch, BENCH_TIME);
                    return measured.map_err(|fault| {
                        let records = pluralize(&population, "record", "records");
                        Failure::plain(format!("with {records}: {fault}")).at(location.clone())
                    });
                }
                policy::measure(&admitted.policy, slot, config, population, BENCH_TIME).map_err(|mut failing| {
                    failing.inputs.settings = Settings { deadline_ms: limits.deadline_ms, ..settings.clone() };
                    let members = pluralize(&population, "member", "members");
                    let printed = self
                        .output
                        .explain(&format!("FAULT with {members}\n"))
                        .and_then(|()| explain_fault(&engine, &bytes, &self.file, &failing, self.output));
                    let fault = Failure::plain(format!("with {members}: {}", failing.fault));
                    printed.err().unwrap_or(fault).at(location.clone())
                })
            };
            let (own, baseline) = (measure(&admitted, &config)?, measure(&baseline, builtin.config)?);
            let [size, ns, fuel] = names;
            measurements.push(serde_json::json!({
                size: population,
                "call_ms": own.call.as_secs_f64() * 1_000.0,
                ns: own.ns_per_member(),
                fuel: own.fuel_per_member(),
                "default_policy": { ns: baseline.ns_per_member(), fuel: baseline.fuel_per_member() },
            }));
            columns.row([
                population.to_string(),
                format!("{:.3}", own.call.as_secs_f64() * 1_000.0),
                own.ns_per_member().to_string(),
                own.fuel_per_member().to_string(),
                format!("{} ns", baseline.ns_per_member()),
                format!("{:.2}", own.call.as_secs_f64() / baseline.call.as_secs_f64()),
            ]);
        }
        let answer = serde_json::json!({
            "slot": slot.name(), "default_policy": builtin.name, "measurements": measurements,
        });
        self.output.print(&answer, |_| columns.text("nothing was measured"))
    }
}

/// Duration of the measurement for each number of members or records.
const BENCH_TIME: Duration = Duration::from_millis(500);

/// Default numbers of members.
const BENCH_MEMBERS: [u32; 3] = [100, 10_000, 100_000];

/// Default numbers of records in a batch.
const BENCH_RECORDS: [u32; 3] = [1, 64, 512];

/// Default bytes of a record's body.
const BENCH_BYTES: u32 = 1_024;
