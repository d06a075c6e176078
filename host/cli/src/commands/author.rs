//! Commands for authors of policies: create, build, check, inspect and measure. They need no node.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};
use config::{Component, PolicySource, builtin, json};
use kernel::base::limits::COMPONENT_BYTES;
use kernel::machine::settings::Settings;
use kernel::policies::decide::Slot;
use policy::FailedCall;
use serde_json::Value;

use super::fault::explain_fault;
use super::init::assignment;
use super::operate::slot;
use super::output::OutputOptions;
use crate::failure::Failure;
use crate::files::read_text;
use crate::text::{Columns, NONE, note, pairs, pluralize};

/// Create a policy project that builds and passes its own test cases
///
/// The folder NAME gets the source of a small policy, its cases and the SDK. Existing files are never overwritten. Edit
/// the policy, then run `pingward policy build NAME`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy new my-ban-rule --slot ban
  pingward policy new rules/tempo --slot reward --lang c
  pingward policy new rules/letters --slot signing")]
pub struct New {
    /// The project's folder; its last part is the policy's name
    name: PathBuf,
    /// The policy's slot
    #[arg(long, value_parser = slot)]
    slot: Slot,
    /// The programming language
    #[arg(long, value_enum, default_value_t, value_name = "LANGUAGE")]
    lang: Language,
    #[command(flatten)]
    output: OutputOptions,
}

/// Programming languages of projects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Language {
    /// Rust, with cargo.
    #[default]
    Rust,
    /// C, with clang.
    C,
    /// JavaScript, with node and componentize-qjs.
    Js,
}

impl New {
    pub fn run(self) -> Result<(), Failure> {
        let dir = self.name.display();
        let (language, source_file, first_step) = match self.lang {
            Language::Rust => (
                policy::Language::Rust,
                "src/lib.rs",
                format!("test it:  cargo test --manifest-path {dir}/Cargo.toml\n"),
            ),
            Language::C => (policy::Language::C, "rule.c", String::new()),
            Language::Js => (policy::Language::JavaScript, "rule.js", format!("first:    npm ci --prefix {dir}\n")),
        };
        let name = self.name.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        policy::project(&self.name, name, self.slot, language).map_err(|error| Failure::plain(error.to_string()))?;
        note(&format!(
            "created {dir}; the policy is in {dir}/{source_file}\n{first_step}build it: pingward policy build {dir}\n\
             try it:   pingward policy test {dir}/{name}.wasm"
        ));
        let answer = serde_json::json!({ "project": dir.to_string(), "slot": self.slot.name(), "source": source_file });
        self.output.print(&answer, |_| pairs(&[("project", dir.to_string()), ("slot", self.slot.to_string())]))
    }
}

/// The cluster settings that apply while a policy is checked or measured.
#[derive(Clone, Debug, Args)]
struct SettingOverrides {
    /// Change a cluster setting from its default, such as policy_limits.state_bytes=1262; repeatable
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = assignment)]
    set: Vec<(String, String)>,
}

impl SettingOverrides {
    fn settings(&self) -> Result<Settings, Failure> {
        apply_settings(Settings::default(), &self.set)
    }
}

/// Applies the values of `--set`.
pub(super) fn apply_settings(mut settings: Settings, changes: &[(String, String)]) -> Result<Settings, Failure> {
    for (key, value) in changes {
        settings.set(key, value).map_err(|error| {
            Failure::usage(format!("--set {key}={value}: {error}"), "`pingward config show` lists the keys")
        })?;
    }
    Ok(settings)
}

/// Check whether nodes would accept a component: prints `ok` and the digests, or each problem with a fix
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy check my-ban.wasm
  pingward policy check my-ban.wasm --config '{\"ban\":5}'
  pingward policy check my-ban.wasm --slot ban --config config.json")]
pub struct Check {
    /// The component file
    file: PathBuf,
    /// The policy's slot; the default is the slot that the component was built for
    #[arg(long, value_parser = slot)]
    slot: Option<Slot>,
    /// The policy's config: JSON, or a file with JSON
    #[arg(long, value_name = "JSON|FILE", default_value = "{}")]
    config: String,
    #[command(flatten)]
    under: SettingOverrides,
    #[command(flatten)]
    output: OutputOptions,
}

impl Check {
    pub fn run(self) -> Result<(), Failure> {
        let bytes = read_component(&self.file)?;
        let config = read_config(&self.config)?;
        let location = self.file.display().to_string();
        let settings = self.under.settings()?;
        let limits = settings.policy_limits();
        let engine = create_engine()?;
        let slot = match self.slot {
            Some(slot) => slot,
            None => slot_of(&engine, &bytes, &self.file)?,
        };
        match policy::admit(&engine, slot, &bytes, &config, &limits) {
            Ok(admitted) => {
                let description = &admitted.description;
                let mut answer = description_json(description);
                if let Some(fields) = answer.as_object_mut() {
                    fields.extend([
                        ("slot".into(), slot.name().into()),
                        ("digest".into(), admitted.digest.to_string().into()),
                        ("component".into(), admitted.component.to_string().into()),
                        ("config".into(), serde_json::from_str(&config).unwrap_or_default()),
                        ("config_digest".into(), admitted.config_digest.to_string().into()),
                    ]);
                }
                let mut rows = vec![
                    ("slot", slot.to_string()),
                    ("name", format!("{} {}", description.name, description.version)),
                    ("digest", admitted.digest.to_string()),
                    ("component", admitted.component.to_string()),
                    ("config", config),
                    ("config digest", admitted.config_digest.to_string()),
                ];
                if slot == Slot::Signing {
                    // The reasons that authors of refused records see.
                    let reasons = description.reasons.join("; ");
                    rows.push(("reasons", if reasons.is_empty() { NONE.into() } else { reasons }));
                } else {
                    rows.extend([
                        ("memory", memory_text(description)),
                        ("extra columns", join_or_none(&description.extra)),
                    ]);
                }
                self.output.print(&answer, |_| format!("ok\n{}", pairs(&rows)))
            }
            Err(findings) => {
                let call = (slot, config.as_str(), &settings);
                explain_self_test_fault(&engine, call, &bytes, &self.file, &findings, self.output)?;
                Err(rejected(&format!("nodes would reject this component for the {slot} slot"), &findings).at(location))
            }
        }
    }
}

/// If a component failed the self-test, shows which members cause the fault.
pub(super) fn explain_self_test_fault(
    engine: &policy::Engine,
    (slot, config, settings): (Slot, &str, &Settings),
    bytes: &[u8],
    file: &Path,
    findings: &policy::Findings,
    output: OutputOptions,
) -> Result<(), Failure> {
    if findings.iter().all(|finding| finding.check != "self-test") {
        return Ok(());
    }
    let Ok(policy) = policy::prepare(engine, slot, bytes, config, &settings.policy_limits()) else { return Ok(()) };
    match FailedCall::from_self_test(&policy, slot, config, settings) {
        Some(failing) => {
            output.explain("FAULT in the self-test\n")?;
            explain_fault(engine, bytes, file, &failing, output)
        }
        None => Ok(()),
    }
}

/// Show a component's digest, size, imports, exports and description
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward policy inspect my-ban.wasm")]
pub struct Inspect {
    /// The component file
    file: PathBuf,
    /// The policy's config, which its description may depend on: JSON, or a file with JSON
    #[arg(long, value_name = "JSON|FILE", default_value = "{}")]
    config: String,
    #[command(flatten)]
    output: OutputOptions,
}

impl Inspect {
    pub fn run(self) -> Result<(), Failure> {
        let bytes = read_component(&self.file)?;
        let config = read_config(&self.config)?;
        let location = self.file.display().to_string();
        let limits = Settings::default().policy_limits();
        match policy::inspect(&create_engine()?, &bytes, &config, &limits) {
            Ok(inspection) => self.output.print(&inspection_json(&inspection), |_| inspection_text(&inspection)),
            Err(findings) => Err(rejected("this is not a component", &findings).at(location)),
        }
    }
}

fn inspection_json(inspection: &policy::Inspection) -> Value {
    let described = inspection.describe_result.as_ref();
    serde_json::json!({
        "component": inspection.digest.to_string(),
        "bytes": inspection.size,
        "slot": inspection.slot.map(Slot::name),
        "wit_version": inspection.wit_version,
        "wit_versions": inspection.wit_versions,
        "imports": inspection.imports,
        "exports": inspection.exports,
        "name": inspection.name,
        "version": inspection.version,
        "description": inspection.description,
        "authors": inspection.authors,
        "revision": inspection.revision,
        "describes": described.ok().map(description_json),
        "describe_error": described.err(),
    })
}

/// A policy's description of itself, with the names of the API's fields.
fn description_json(description: &kernel::policies::decide::Description) -> Value {
    serde_json::json!({
        "name": description.name,
        "version": description.version,
        "memory_bytes": description.memory_bytes,
        "memory_schema": description.memory_schema,
        "reasons": description.reasons,
        "extra": description.extra,
    })
}

fn inspection_text(inspection: &policy::Inspection) -> String {
    let known = |text: &Option<String>| text.clone().unwrap_or_else(|| NONE.into());
    let mut rows = vec![
        ("component", inspection.digest.to_string()),
        ("bytes", inspection.size.to_string()),
        ("world", inspection.world().unwrap_or_else(|| "none of pingward's".into())),
        ("contract", format!("{} (this release runs {})", known(&inspection.wit_version), inspection.wit_versions)),
        ("imports", join_or_none(&inspection.imports)),
        ("exports", join_or_none(&inspection.exports)),
        ("name", known(&inspection.name)),
        ("version", known(&inspection.version)),
        ("description", known(&inspection.description)),
        ("authors", known(&inspection.authors)),
        ("revision", known(&inspection.revision)),
    ];
    match &inspection.describe_result {
        Ok(description) => rows.extend([
            ("describes as", format!("{} {}", description.name, description.version)),
            ("memory", memory_text(description)),
            ("reasons", join_or_none(&description.reasons)),
            ("extra columns", join_or_none(&description.extra)),
        ]),
        Err(why) => rows.push(("describes as", format!("no description: {why}"))),
    }
    pairs(&rows)
}

/// Checks whether nodes would accept the policy that a config names for a slot.
pub fn check_configured_policy(slot: Slot, source: &PolicySource, settings: &Settings) -> Result<(), Failure> {
    let bytes = match &source.component {
        Component::File(file) => read_component(file)?,
        // Loading the config has already checked that this name exists.
        Component::Builtin(name) => builtin::find(name).map(|builtin| builtin.component.to_vec()).unwrap_or_default(),
    };
    let admitted = policy::admit(&create_engine()?, slot, &bytes, &source.config, &settings.policy_limits());
    admitted
        .map(|_| ())
        .map_err(|findings| rejected(&format!("nodes would reject the {slot} policy {}", source.component), &findings))
}

fn join_or_none(texts: &[String]) -> String {
    if texts.is_empty() { NONE.into() } else { texts.join(", ") }
}

fn memory_text(description: &kernel::policies::decide::Description) -> String {
    format!(
        "{} per member, schema `{}`",
        pluralize(&description.memory_bytes, "byte", "bytes"),
        description.memory_schema
    )
}

pub(super) fn create_engine() -> Result<policy::Engine, Failure> {
    compiler::engine(compiler::author_compiler(), None)
        .map_err(|error| Failure::plain(format!("cannot start the engine: {error}")))
}

/// A failure that lists the findings: as text, and for programs like the API's problem `not_admitted`.
pub(super) fn rejected(message: &str, findings: &policy::Findings) -> Failure {
    let lines: String = findings.iter().map(|finding| format!("\n  {finding}")).collect();
    let rows = findings
        .iter()
        .map(|finding| serde_json::json!({ "check": finding.check, "what": finding.message, "cure": finding.hint }));
    Failure::plain(format!("{message}:{lines}")).with("findings", rows.collect::<Vec<_>>())
}

/// Compile a policy into a component
///
/// The folder must have the files that `policy new` creates. The language depends on the manifest: Cargo.toml for Rust,
/// pingward.toml for C, package.json for JavaScript. The component is written into the folder as NAME.wasm. This
/// command installs nothing; it reports missing tools.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy build my-ban-rule
  pingward policy build my-ban-rule --out my-ban.wasm")]
pub struct Build {
    /// The policy's folder
    dir: PathBuf,
    /// The file to write the component to
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Fail if the build of a Rust policy would change its Cargo.lock; this keeps builds reproducible
    #[arg(long)]
    locked: bool,
    #[command(flatten)]
    output: OutputOptions,
}

impl Build {
    pub fn run(self) -> Result<(), Failure> {
        note(&format!("building {}", self.dir.display()));
        let options = policy::BuildOptions { locked: self.locked, ..policy::BuildOptions::default() };
        let built = policy::build(&self.dir, self.out.as_deref(), &options)
            .map_err(|error| Failure::plain(error.to_string()))?;
        let (file, digest) = (built.path.display().to_string(), built.digest.to_string());
        let answer = serde_json::json!({ "file": file, "component": digest, "bytes": built.size });
        self.output.print(&answer, |_| pairs(&[("wrote", file), ("digest", digest), ("bytes", built.size.to_string())]))
    }
}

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

/// Duration of the measurement for each number of members or records.
const BENCH_TIME: Duration = Duration::from_millis(500);
/// Default numbers of members.
const BENCH_MEMBERS: [u32; 3] = [100, 10_000, 100_000];
/// Default numbers of records in a batch.
const BENCH_RECORDS: [u32; 3] = [1, 64, 512];
/// Default bytes of a record's body.
const BENCH_BYTES: u32 = 1_024;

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

/// The slot that a component was built for, which its exported WIT world shows.
pub(super) fn slot_of(engine: &policy::Engine, bytes: &[u8], file: &Path) -> Result<Slot, Failure> {
    let limits = Settings::default().policy_limits();
    let location = file.display().to_string();
    let inspected = policy::inspect(engine, bytes, "{}", &limits)
        .map_err(|findings| rejected("nodes would reject this component", &findings).at(location.clone()))?;
    inspected.slot.ok_or_else(|| {
        let hint = "export the world `reward-policy`, `ban-policy` or `signing-policy` of wit/policy.wit; `pingward policy inspect` shows the exports";
        Failure::new("nodes would reject this component: it exports no policy world", hint).at(location)
    })
}

pub(super) fn read_component(file: &Path) -> Result<Vec<u8>, Failure> {
    let failed = |message: String, hint: &str| Failure::new(message, hint).at(file.display().to_string());
    let size = std::fs::metadata(file)
        .map_err(|error| {
            failed(format!("the component cannot be read: {error}"), "`pingward policy build DIR` creates one")
        })?
        .len();
    if size > COMPONENT_BYTES as u64 {
        return Err(failed(
            format!("the component has {size} bytes; the limit is {COMPONENT_BYTES}"),
            "build it in release mode without debug information, as `pingward policy build` does; Python interpreters \
             and SpiderMonkey are too large: for JavaScript, use `pingward policy new NAME --lang js`",
        ));
    }
    std::fs::read(file)
        .map_err(|error| failed(format!("the component cannot be read: {error}"), "check the path and its permissions"))
}

/// Maximum size of a file with a policy's config. Spaces and line ends do not count towards the config's own limit.
const CONFIG_FILE_BYTES: u64 = 1 << 20;

pub(super) fn read_config(text: &str) -> Result<String, Failure> {
    let (json, location) = if text.trim_start().starts_with('{') {
        (text.to_string(), "--config".to_string())
    } else {
        let hint = "--config takes JSON that begins with { or the path of a file";
        (read_text(Path::new(text), "the config", CONFIG_FILE_BYTES, hint)?, text.to_string())
    };
    json::canonical(&json)
        .map_err(|error| Failure::new(error.to_string(), "write it as JSON, such as {\"warn\":2}").at(location))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_config_is_json_or_a_file_with_json() {
        assert_eq!(read_config(" { \"b\": 1, \"a\": 2 }").unwrap(), r#"{"a":2,"b":1}"#);
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("c.json");
        std::fs::write(&file, "{ \"a\": 2 }").unwrap();
        assert_eq!(read_config(file.to_str().unwrap()).unwrap(), r#"{"a":2}"#);
        std::fs::write(&file, "\u{feff}{ \"a\": 2 }\r\n").unwrap();
        assert_eq!(read_config(file.to_str().unwrap()).unwrap(), r#"{"a":2}"#);
        assert!(read_config("{\"a\":1.5}").unwrap_err().message.contains("a fraction"));
        assert!(read_config("nowhere.json").unwrap_err().message.starts_with("the config cannot be read"));
    }
}
