//! `policy new`: creates a policy project.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use commands::failure::Failure;
use commands::options::output::OutputOptions;
use commands::options::values::slot;
use commands::text::{note, pairs};
use kernel::model::policies::Slot;

/// Create a policy project that builds and passes its own test cases
///
/// The folder NAME gets the source of a small policy, its cases and the contract. Existing files are never overwritten.
/// Edit the policy, then run `pingward policy test NAME`, which builds it and runs its cases.
///
/// If a folder `pingward-sdk` lies beside NAME, the project links to the SDK there instead of having its own copy.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy new my-ban-rule --slot ban
  pingward policy new rules/tempo --slot reward --lang c
  pingward policy new rules/letters --slot signing
  pingward policy new my-check --slot check --lang js
  pingward policy new my-pay --slot reward --lang python")]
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

impl New {
    pub fn run(self) -> Result<(), Failure> {
        let dir = self.name.display();
        let (language, source_file, first_step) = match self.lang {
            Language::Rust => (authoring::Language::Rust, "src/lib.rs", String::new()),
            Language::C => (authoring::Language::C, "rule.c", String::new()),
            Language::Js => (authoring::Language::JavaScript, "rule.js", format!("npm ci --prefix {dir} && ")),
            Language::Python => (
                authoring::Language::Python,
                "rule.py",
                format!("python3 -m venv {dir}/.venv && {dir}/.venv/bin/pip install -r {dir}/requirements.txt && "),
            ),
        };

        let name = self.name.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        authoring::project(&self.name, name, self.slot, language).map_err(|error| Failure::plain(error.to_string()))?;

        let answer = serde_json::json!({ "project": dir.to_string(), "slot": self.slot.name(), "source": source_file });
        self.output.print(&answer, |_| pairs(&[("project", dir.to_string()), ("slot", self.slot.to_string())]))?;
        note(&format!("edit {dir}/{source_file}, then build it: {first_step}pingward policy build {dir}"));
        Ok(())
    }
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
    /// Python, with componentize-py.
    Python,
}
