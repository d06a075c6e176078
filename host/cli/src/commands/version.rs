//! The facts about this build that `--version` shows.

use kernel::base::id::ProtocolVersion;
use kernel::machine::features::FeatureLevel;
use serde_json::{Value, json};

use crate::text::{field, pairs};

/// `None` if the program was built from sources without Git's data.
pub const COMMIT: Option<&str> = option_env!("PINGWARD_BUILD_COMMIT");

pub fn facts() -> Value {
    let features = [
        ("static", cfg!(target_feature = "crt-static")),
        ("profiling", profile::IS_SUPPORTED),
        ("debug-assertions", cfg!(debug_assertions)),
    ];
    json!({
        "version": env!("CARGO_PKG_VERSION"),
        "commit": COMMIT,
        "target": env!("PINGWARD_BUILD_TARGET"),
        "features": features.iter().filter(|(_, is_on)| *is_on).map(|(name, _)| name).collect::<Vec<_>>(),
        "engine": policy::engine_name(),
        "protocol": ProtocolVersion::OURS.to_string(),
        "feature_level": FeatureLevel::NEWEST.0,
    })
}

/// The first line has only the release, because scripts read it.
pub fn text() -> String {
    let facts = facts();
    let rows = ["commit", "target", "features", "engine", "protocol", "feature level"];
    let rows = rows.map(|name| (name, field(&facts, &name.replace(' ', "_"))));
    format!("{}\n{}", env!("CARGO_PKG_VERSION"), pairs(&rows).trim_end())
}
