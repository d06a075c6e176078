//! The facts about this build, which `version` and `--version` show.

use clap::Args;
use kernel::{FeatureLevel, ProtocolVersion};
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::options::output::OutputOptions;
use crate::program::Program;
use crate::text::{field, pairs};

/// Show the release, and how this program was built
#[derive(Debug, Args)]
pub struct Version {
    #[command(flatten)]
    output: OutputOptions,
}

impl Version {
    pub fn run(self, program: &Program) -> Result<(), Failure> {
        self.output.print(&program.build.facts(), |_| format!("{} {}\n", program.name, program.build.text()))
    }
}

/// The facts that only a program knows. Its build script finds the commit, so that a commit does not rebuild this crate.
#[derive(Clone, Copy, Debug)]
pub struct Build {
    /// `None` if the program was built from sources without Git's data.
    pub commit: Option<&'static str>,
    pub target: &'static str,
    pub has_profiler: bool,
    /// The name and version of the engine for policies, if the program has one.
    pub engine: Option<&'static str>,
}

impl Build {
    pub fn facts(&self) -> Value {
        let features = [
            ("static", cfg!(target_feature = "crt-static")),
            ("profiling", self.has_profiler),
            ("debug-assertions", cfg!(debug_assertions)),
        ];
        json!({
            "version": env!("CARGO_PKG_VERSION"),
            "commit": self.commit,
            "target": self.target,
            "features": features.iter().filter(|(_, is_on)| *is_on).map(|(name, _)| name).collect::<Vec<_>>(),
            "engine": self.engine,
            "protocol": ProtocolVersion::OURS.to_string(),
            "feature_level": FeatureLevel::NEWEST.0,
        })
    }

    /// The first line has only the release, because scripts read it.
    pub fn text(&self) -> String {
        let facts = self.facts();
        let rows = ["commit", "target", "features", "engine", "protocol", "feature level"];
        let rows = rows.map(|name| (name, field(&facts.get(name.replace(' ', "_")).cloned())));
        format!("{}\n{}", env!("CARGO_PKG_VERSION"), pairs(&rows).trim_end())
    }
}
