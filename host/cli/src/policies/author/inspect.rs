//! `policy inspect`: shows what a component contains.

use std::path::PathBuf;

use clap::Args;
use commands::failure::Failure;
use commands::options::output::OutputOptions;
use commands::text::{NONE, pairs, pluralize};
use kernel::Settings;
use kernel::model::checks::Transport;
use kernel::model::policies::{Description, Slot};
use serde_json::Value;

use super::component::{create_engine, read_component, read_config, rejected};

/// Show a component's SHA-256, size, imports, exports and description
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward policy inspect my-ban.wasm")]
pub struct Inspect {
    /// The component file, builtin:NAME, or a project's folder, which is built first
    file: PathBuf,
    /// The policy's config, which its description may depend on: JSON or TOML, or a file with it
    #[arg(long = "policy-config", value_name = "JSON|TOML|FILE|-", default_value = "{}")]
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
        let inspection = policy::inspect(&create_engine()?, &bytes, &config, &limits)
            .map_err(|findings| rejected("this is not a component", &findings).at(location))?;

        let compiler = authoring::compiler_of(&bytes);
        let answer = inspection_json(&inspection, compiler.as_deref());
        self.output.print(&answer, |_| inspection_text(&inspection, compiler.as_deref()))
    }
}

fn inspection_json(inspection: &policy::Inspection, compiler: Option<&str>) -> Value {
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
        "compiler": compiler,
        "describes": described.ok().map(description_json),
        "describe_error": described.err().map(ToString::to_string),
    })
}

/// A policy's description of itself, with the names of the API's fields.
pub fn description_json(description: &Description) -> Value {
    serde_json::json!({
        "name": description.name,
        "version": description.version,
        "memory_bytes": description.memory_bytes,
        "memory_schema": description.memory_schema,
        "reasons": description.reasons,
        "extra": description.extra,
        "transport": description.transport.map(Transport::name),
    })
}

fn inspection_text(inspection: &policy::Inspection, compiler: Option<&str>) -> String {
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
        ("compiler", compiler.unwrap_or(NONE).into()),
    ];

    match &inspection.describe_result {
        Ok(description @ Description { transport: Some(transport), .. }) => rows.extend([
            ("describes as", format!("{} {}", description.name, description.version)),
            ("transport", transport.name().into()),
            ("reasons", reasons_text(description)),
        ]),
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

pub fn join_or_none(texts: &[String]) -> String {
    if texts.is_empty() { NONE.into() } else { texts.join(", ") }
}

/// The reasons with semicolons between them, because their texts may contain commas.
pub fn reasons_text(description: &Description) -> String {
    if description.reasons.is_empty() { NONE.into() } else { description.reasons.join("; ") }
}

pub fn memory_text(description: &Description) -> String {
    format!(
        "{} per member, schema `{}`",
        pluralize(&description.memory_bytes, "byte", "bytes"),
        description.memory_schema
    )
}
