//! Turns what people write in `--log` or `RUST_LOG` into a filter. Errors are hidden only where it says `off`.

use tracing::level_filters::LevelFilter;

/// The libraries of this program, which log under their own names.
const CRATES: &[&str] = &[
    "api",
    "authoring",
    "bootstrap",
    "commands",
    "compiler",
    "config",
    "follower",
    "kernel",
    "local",
    "net",
    "node",
    "notify",
    "pingward",
    "policy",
    "probe",
    "profile",
    "raft",
    "records",
    "rest",
    "routes",
    "server",
    "store",
    "supernode",
    "trust",
    "validator",
    "views",
    "wire",
];

/// Each of these stands for all [`CRATES`].
const PROGRAMS: [&str; 3] = ["pingward", "pingward-follower", "pingward_follower"];

/// openraft warns about problems that it solves itself, and users cannot act on these warnings. It also logs an error
/// for each call that meets a stopped core, even during a clean stop. A core that fails logs the cause itself.
const QUIET_LIBRARIES: &str = "openraft=error,openraft::raft::stream_append=off,openraft::raft::raft_inner=off,\
                               openraft::core::heartbeat=off";

/// The whole filter. If the text names no level for all modules, it adds to the filter `default`.
pub(super) fn complete(text: &str, default: &str) -> String {
    let directives = directives(text);
    let mut filter = Vec::new();
    if !directives.iter().any(|directive| is_level(directive)) {
        filter.extend([default, QUIET_LIBRARIES].map(String::from));
    }

    // Of two directives with the same target the last one applies, so those about single modules come later.
    let mut single = Vec::new();
    for directive in directives {
        let (target, level) = directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len()));
        if PROGRAMS.contains(&target) {
            filter.extend(CRATES.iter().map(|name| format!("{name}{level}")));
        } else {
            single.push(directive);
        }
    }

    filter.extend(single);
    filter.join(",")
}

/// The words without `=` that select nothing of this program. Most are misspelt levels.
pub(super) fn unknown_words(text: &str) -> Vec<String> {
    let is_known = |word: &str| is_level(word) || CRATES.iter().chain(&PROGRAMS).any(|name| *name == word);
    directives(text).into_iter().filter(|word| !word.contains(['=', '[', ':']) && !is_known(word)).collect()
}

fn is_level(directive: &str) -> bool {
    directive.parse::<LevelFilter>().is_ok()
}

fn directives(text: &str) -> Vec<String> {
    let with_usual_level = |directive: &str| {
        let (target, level) = directive.split_at(directive.rfind('=').map_or(0, |at| at + 1));
        match level.to_ascii_lowercase().as_str() {
            "warning" => format!("{target}warn"),
            // The library reads it as `off`, but people write it for "not verbose".
            "0" => format!("{target}error"),
            _ => directive.into(),
        }
    };
    text.split(',').map(str::trim).filter(|directive| !directive.is_empty()).map(with_usual_level).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    fn logs(filter: &str, module: &str, level: Level) -> bool {
        complete(filter, "info").parse::<Targets>().unwrap().would_enable(module, &level)
    }

    #[test]
    fn only_off_hides_errors() {
        let filters =
            ["", ",", "pingward=debug", "warning", "WARNING", "verbose", "other=debug", "0", "pingward=0", "a, b"];
        for name in CRATES {
            for filter in filters {
                assert!(logs(filter, name, Level::ERROR), "`{filter}` hides the errors of {name}");
            }
            assert!(!logs("off", name, Level::ERROR) && !logs("pingward=off", name, Level::ERROR), "{name}");
        }
    }

    #[test]
    fn a_level_replaces_the_default_and_a_module_adds_to_it() {
        assert!(!logs("warning", "server", Level::INFO) && logs("warning", "server", Level::WARN));
        assert!(logs("follower=debug", "server", Level::INFO) && !logs("follower=debug", "openraft", Level::WARN));

        for filter in ["follower=warn,pingward=debug", "pingward=debug,follower=warn"] {
            assert!(logs(filter, "server", Level::DEBUG) && !logs(filter, "follower::role", Level::INFO), "{filter}");
            assert!(!logs(filter, "h2", Level::DEBUG), "{filter}");
        }
        assert_eq!(unknown_words("verbose,warning,follower,h2=debug,pingward"), ["verbose"]);
    }

    #[test]
    fn a_failure_of_the_raft_core_is_logged_but_a_call_to_a_stopped_core_is_not() {
        let filter: Targets = complete("", "info").parse().unwrap();
        assert!(filter.would_enable("openraft::core::raft_core", &Level::ERROR));
        assert!(!filter.would_enable("openraft::raft::stream_append", &Level::ERROR));
        assert!(!filter.would_enable("openraft::raft::raft_inner", &Level::ERROR));
        assert!(!filter.would_enable("openraft::core::heartbeat::worker", &Level::ERROR));
    }

    #[test]
    fn the_name_of_the_program_covers_every_crate() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../Cargo.toml");
        let manifest: toml::Table = std::fs::read_to_string(path).unwrap().parse().unwrap();
        for (name, entry) in manifest["workspace"]["dependencies"].as_table().unwrap() {
            if entry.get("path").and_then(toml::Value::as_str).is_some_and(|folder| folder.starts_with("host/")) {
                let is_covered = CRATES.contains(&name.as_str()) && logs("pingward=debug", name, Level::DEBUG);
                assert!(is_covered, "add {name} to `CRATES`");
            }
        }
    }
}
