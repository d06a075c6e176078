//! `profile`: records where a running node uses processor time or memory.

use std::path::{Path, PathBuf};

use api::op;
use api::operation::Read;
use clap::{Args, ValueEnum};
use commands::client::{ApiClient, printable};
use commands::failure::Failure;
use commands::files::{Destination, Existing, OwnFile};
use commands::options::connection::ConnectionOptions;
use commands::options::duration::seconds;
use commands::text::{field, format_duration, note};
use profile::{Measure, flame_graph, is_flame_graph, pprof};
use rest::profiling::MAX_PROFILE_SECONDS;
use serde_json::{Value, json};

/// Above the size of a profile that has reached all limits of the sampler.
const MAX_PROFILE_BYTES: usize = 64 << 20;
const SHOWN_FUNCTIONS: usize = 10;
const PPROF: OwnFile = OwnFile { name: "a profile", matches: |content| pprof::decode(content).is_some() };
const GRAPH: OwnFile = OwnFile { name: "a flame graph", matches: is_flame_graph };

/// Record where a running node uses processor time or memory
///
/// This works on nodes of every role, without a restart. It writes flame graphs for a browser, and a file for
/// `go tool pprof`. The files contain names of functions, but no data of the node.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward profile cpu --config super-1/node.toml
  pingward profile heap --for 5m --out-file leak")]
pub struct Profile {
    /// What to record
    kind: Kind,
    /// Length of the recording
    #[arg(long = "for", value_name = "DURATION", default_value = "30s", value_parser = recording_seconds)]
    seconds: u64,
    /// Write NAME.svg and NAME.pprof; the default name has the kind and the time
    #[arg(long = "out-file", value_name = "NAME")]
    out: Option<PathBuf>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Kind {
    /// Processor time of all threads
    Cpu,
    /// Memory that is allocated during the recording, and how much of it is not freed
    Heap,
}

fn recording_seconds(text: &str) -> Result<u64, String> {
    seconds(text, MAX_PROFILE_SECONDS)
}

impl Profile {
    pub async fn run(self) -> Result<(), Failure> {
        let (kind, expected) = match self.kind {
            Kind::Cpu => ("cpu", [Measure::Cpu].as_slice()),
            Kind::Heap => ("heap", [Measure::Allocated, Measure::Retained].as_slice()),
        };
        let name = self
            .out
            .unwrap_or_else(|| format!("{kind}-{}", jiff::ZonedDateTime::now().strftime("%Y%m%d-%H%M%S")).into());
        let pprof_file = with_ending(&name, ".pprof");

        // A wrong name must not cost a recording of several minutes.
        destination(&pprof_file, PPROF)?.check_writable()?;
        for &measure in expected {
            destination(&graph_file(&name, measure), GRAPH)?;
        }

        let api = self.connection.node_operator_api()?;
        let node = field(&api.read(op::Status).await?.name);
        note(&format!("recording {node} for {}", format_duration(self.seconds * 1_000)));
        let profile = download(&api, op::Profile.with(&format!("kind={kind}&seconds={}", self.seconds))).await?;
        destination(&pprof_file, PPROF)?.write(&pprof::encode(&profile))?;

        let mut text = String::new();
        let mut measures = Vec::new();
        for &measure in &profile.measures {
            let (measure_text, facts) = report(&profile, measure, &node, &name)?;
            text += &measure_text;
            measures.push(facts);
        }

        let pprof_file = pprof_file.display().to_string();
        let summary = json!({ "name": node, "seconds": self.seconds, "pprof": pprof_file, "measures": measures });
        self.connection.output.print(&summary, |_| format!("{text}for `go tool pprof`: {pprof_file}\n"))
    }
}

async fn download(api: &ApiClient, call: Read<Vec<u8>>) -> Result<profile::Profile, Failure> {
    let invalid = || Failure::new("the answer is not a profile", "check the address").at(api.address());
    let mut bytes = Vec::new();
    api.download(call, &mut |chunk| {
        bytes.extend_from_slice(chunk);
        if bytes.len() > MAX_PROFILE_BYTES { Err(invalid()) } else { Ok(()) }
    })
    .await?;
    pprof::decode(&bytes).ok_or_else(invalid)
}

/// Writes the flame graph of a measure. Returns its most costly functions as text and as JSON.
fn report(profile: &profile::Profile, measure: Measure, node: &str, name: &Path) -> Result<(String, Value), Failure> {
    let (key, unit) = match measure {
        Measure::Cpu => ("cpu", "nanoseconds"),
        Measure::Allocated => ("allocated", "bytes"),
        Measure::Retained => ("retained", "bytes"),
    };

    let mut costs = profile.own_costs(measure);
    let total = costs.iter().fold(0_u64, |sum, (_, cost)| sum.saturating_add(*cost));
    costs.truncate(SHOWN_FUNCTIONS);

    let title = format!(
        "{} in {}: {}",
        measure.title(),
        format_duration(profile.duration.as_secs().saturating_mul(1_000)),
        measure.format(total)
    );
    let file = graph_file(name, measure);
    destination(&file, GRAPH)?.write(flame_graph(profile, measure, &format!("{node}, {title}")).as_bytes())?;

    let mut text = format!("{title}\n");
    for (function, cost) in &costs {
        text += &format!("  {:5.1} %  {}\n", 100.0 * *cost as f64 / total as f64, printable(function));
    }
    if costs.is_empty() {
        text += "  too little for a sample: record longer with --for DURATION, or while the node is busy\n";
    }

    let file = file.display().to_string();
    text += &format!("flame graph, for a browser: {file}\n\n");
    let functions: Vec<_> = costs.iter().map(|(name, cost)| json!({ "name": name, "cost": cost })).collect();
    Ok((text, json!({ "measure": key, "unit": unit, "total": total, "functions": functions, "flame_graph": file })))
}

fn graph_file(name: &Path, measure: Measure) -> PathBuf {
    let ending = match measure {
        Measure::Cpu | Measure::Retained => ".svg",
        Measure::Allocated => "-allocated.svg",
    };
    with_ending(name, ending)
}

/// People also write `--out-file cpu.svg`. Other dots belong to the name.
fn with_ending(name: &Path, ending: &str) -> PathBuf {
    let has_ending = name.extension().is_some_and(|old| old == "svg" || old == "pprof");
    let mut path = if has_ending { name.with_extension("") } else { name.into() }.into_os_string();
    path.push(ending);
    path.into()
}

fn destination(file: &Path, own: OwnFile) -> Result<Destination, Failure> {
    Destination::find(file, Existing::ReplaceOwn(own)).map(Destination::shared)
}
