//! `policy bench`: measures the fuel and the time of a policy.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use commands::failure::Failure;
use commands::options::output::OutputOptions;
use commands::options::values::slot;
use commands::text::{Columns, note, pluralize};
use config::builtin;
use kernel::Settings;
use kernel::model::policies::{Fault, Slot};
use serde_json::json;

use super::component::{create_engine, read_component, read_config, rejected, slot_of};
use super::fault::explain_fault;
use super::overrides::SettingOverrides;

/// Measure the cost of a policy, and compare it with the default policy of its slot
///
/// Each call runs in a new instance, like a call for a round on a super, or for a batch on a validator. The same limits
/// apply, except the time limit. Times are medians on this machine. Fuel is that of the most expensive call, and the
/// rounds include the end of a day, a week and a month.
///
/// For a check, a call builds the requests and judges replies that consist of the letter x. Nothing is sent, and there is
/// no default policy to compare with.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy bench my-ban.wasm --policy-config '{\"limit\":3}'
  pingward policy bench my-signing.wasm --records 1 --records 512 --bytes 2048
  pingward policy bench my-check.wasm --checks 256 --bytes 65536")]
pub struct Bench {
    /// The component file, builtin:NAME, or a project's folder, which is built first
    file: PathBuf,
    /// The policy's slot; the default is the slot that the component was built for
    #[arg(long, value_parser = slot)]
    slot: Option<Slot>,
    /// The policy's config: JSON or TOML, or a file with it
    #[arg(long = "policy-config", value_name = "JSON|TOML|FILE|-", default_value = "{}")]
    config: String,
    /// Number of members; repeat for more measurements. The default is 100, 10000 and 100000
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    members: Vec<u32>,
    /// For signing policies: number of records in a batch; repeat for more measurements. The default is 1, 64 and 512
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=512))]
    records: Vec<u32>,
    /// For checks: number of checks in a batch; repeat for more measurements. The default is 1, 16 and 256
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=256))]
    checks: Vec<u32>,
    /// For signing policies and checks: bytes of the body of each record or reply. The default is 1024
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
        let (unit, sizes) = self.sizes(slot)?;

        // The usual deadline would stop a slow policy, but only a call that finishes can be measured.
        let settings = self.under.settings()?;
        let limits = policy::Purpose::Simulation.limits(settings.policy_limits());
        let admit = |bytes: &[u8], config: &str| {
            policy::admit(&engine, slot, bytes, config, &limits).map_err(|findings| {
                rejected(&format!("nodes would reject this component for the {slot} slot"), &findings)
                    .at(location.clone())
            })
        };

        let admitted = admit(&bytes, &config)?;
        let builtin = builtin::for_slot(slot);
        let baseline = builtin.map(|builtin| admit(builtin.component, builtin.config)).transpose()?;

        let units = format!("{unit}s");
        let ns_heading = format!("ns/{unit}");
        let fuel_heading = format!("fuel/{unit}");
        let mut headings = vec![units.as_str(), "ms/call", &ns_heading, &fuel_heading];
        headings.extend(builtin.iter().flat_map(|builtin| [builtin.name, "ratio"]));
        let mut columns = Columns::new(&headings);

        let ns = format!("ns_per_{unit}");
        let fuel = format!("fuel_per_{unit}");
        let body_bytes = self.bytes.unwrap_or(BENCH_BYTES) as usize;
        let mut measurements = Vec::new();
        let mut refused = 0;

        for size in sizes.iter().copied() {
            let count = pluralize(&size, unit, &units);
            let failure = |fault: &Fault| Failure::plain(format!("with {count}: {fault}")).at(location.clone());
            let measure = |policy: &policy::PreparedPolicy, config: &str| match slot {
                Slot::Signing => authoring::measure_review(policy, config, (size, body_bytes), BENCH_TIME)
                    .map_err(|fault| failure(&fault)),
                Slot::Check => authoring::measure_check(policy, config, (size, &vec![b'x'; body_bytes]), BENCH_TIME)
                    .map_err(|fault| failure(&fault)),
                Slot::Reward | Slot::Ban => {
                    authoring::measure(policy, slot, config, size, BENCH_TIME).map_err(|mut failing| {
                        failing.inputs.settings = Settings { deadline_ms: limits.deadline_ms, ..settings.clone() };
                        let printed = self
                            .output
                            .explain(&format!("FAULT with {count}\n"))
                            .and_then(|()| explain_fault(&engine, &bytes, &self.file, &failing, self.output));
                        match printed {
                            Ok(()) => failure(&failing.fault),
                            Err(error) => error.at(location.clone()),
                        }
                    })
                }
            };

            let own = match measure(&admitted.policy, &config) {
                Ok(own) => own,
                Err(failure) if measurements.is_empty() => return Err(failure),
                Err(failure) => {
                    self.output.explain(&format!("\n{}", columns.text("")))?;
                    let hint = format!(
                        "it works with fewer {units}; to try higher limits, add for example `--set policy_limits.fuel_member=50000`"
                    );
                    return Err(Failure { hint: Some(hint), ..failure });
                }
            };
            refused += own.refused;

            let baseline =
                baseline.as_ref().zip(builtin).map(|(admitted, builtin)| measure(&admitted.policy, builtin.config));
            let baseline = baseline.transpose()?;

            measurements.push(json!({
                &units: size,
                "call_ms": own.call.as_secs_f64() * 1_000.0,
                &ns: own.ns_per_member(),
                &fuel: own.fuel_per_member(),
                "default_policy": baseline.map(|it| json!({ &ns: it.ns_per_member(), &fuel: it.fuel_per_member() })),
            }));

            let mut row = vec![
                size.to_string(),
                format!("{:.3}", own.call.as_secs_f64() * 1_000.0),
                own.ns_per_member().to_string(),
                own.fuel_per_member().to_string(),
            ];
            if let Some(baseline) = baseline {
                row.push(format!("{} ns", baseline.ns_per_member()));
                row.push(format!("{:.2}", own.call.as_secs_f64() / baseline.call.as_secs_f64()));
            }
            columns.row(row);
        }

        if refused > 0 {
            let samples = pluralize(&sizes.iter().sum::<u32>(), "sample record", "sample records");
            note(&format!(
                "note: the policy refused {refused} of {samples}, so real records may cost much more; \
                 `pingward policy test` runs your own records within the validators' limits"
            ));
        }

        let default_policy = builtin.map(|builtin| builtin.name);
        let answer = json!({ "slot": slot.name(), "default_policy": default_policy, "measurements": measurements });
        self.output.print(&answer, |_| columns.text("nothing was measured"))
    }

    /// What a call of the slot counts, and the counts to measure. Rejects the options of other slots.
    fn sizes(&self, slot: Slot) -> Result<(&'static str, &[u32]), Failure> {
        let (unit, named, defaults, hint) = match slot {
            Slot::Reward | Slot::Ban => {
                ("member", &self.members, &BENCH_MEMBERS, "set the number of members with --members")
            }
            Slot::Signing => {
                let hint = "set the batch size with --records, and the size of bodies with --bytes";
                ("record", &self.records, &BENCH_RECORDS, hint)
            }
            Slot::Check => {
                let hint = "set the batch size with --checks, and the size of replies with --bytes";
                ("check", &self.checks, &BENCH_CHECKS, hint)
            }
        };

        let decides_rounds = Slot::OF_ROUNDS.contains(&slot);
        let misplaced = [
            (!self.members.is_empty() && !decides_rounds, "--members is for policies that decide rounds"),
            (!self.records.is_empty() && slot != Slot::Signing, "--records is for signing policies"),
            (!self.checks.is_empty() && slot != Slot::Check, "--checks is for checks"),
            (self.bytes.is_some() && decides_rounds, "--bytes is for signing policies and checks"),
        ];
        match misplaced.into_iter().find(|(is_misplaced, _)| *is_misplaced) {
            Some((_, message)) => Err(Failure::usage(format!("{message}, but this is a {slot} policy"), hint)),
            None => Ok((unit, if named.is_empty() { defaults } else { named.as_slice() })),
        }
    }
}

/// Duration of the measurement for each number of members, records or checks.
const BENCH_TIME: Duration = Duration::from_millis(500);

/// Default numbers of members.
const BENCH_MEMBERS: [u32; 3] = [100, 10_000, 100_000];

/// Default numbers of records in a batch.
const BENCH_RECORDS: [u32; 3] = [1, 64, 512];

/// Default numbers of checks in a batch.
const BENCH_CHECKS: [u32; 3] = [1, 16, 256];

/// Default bytes of the body of a record or reply.
const BENCH_BYTES: u32 = 1_024;
