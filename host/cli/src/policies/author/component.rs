//! Reads the component and the config that a command names, and starts the engine that runs them.

use std::io::ErrorKind;
use std::path::Path;

use commands::failure::Failure;
use commands::files::{input_name, read_failure, read_text};
use commands::options::connection::ConnectionOptions;
use commands::text::note;
use config::json::{self, ConfigInput, JsonError};
use config::{builtin, input};
use kernel::Settings;
use kernel::base::limits::COMPONENT_BYTES;
use kernel::model::policies::Slot;
use kernel::rules::policies::upload::is_large;

use super::build::build_trial;

/// The engine of every command.
pub fn create_engine() -> Result<policy::Engine, Failure> {
    let announce = |size: usize| {
        if is_large(size) {
            note(&format!("compiling {} MB; that can take a minute, and is needed only once", size / 1_000_000));
        }
    };
    compiler::engine(user_compiler(announce), None).map_err(|error| Failure::plain(error.to_string()))
}

pub fn user_compiler(announce: fn(usize)) -> policy::Compiler {
    compiler::user_compiler(super::cache::open, announce)
}

/// A failure that lists the findings: as text, and for programs like the API's problem `not_admitted`.
pub fn rejected(message: &str, findings: &policy::Findings) -> Failure {
    let lines: String = findings.iter().map(|finding| format!("\n  {finding}")).collect();
    let rows = findings
        .iter()
        .map(|finding| serde_json::json!({ "check": finding.check, "what": finding.message, "cure": finding.hint }));
    Failure::plain(format!("{message}:{lines}")).with("findings", rows.collect::<Vec<_>>())
}

/// The slot that a component was built for, which its exported WIT world shows.
pub fn slot_of(engine: &policy::Engine, bytes: &[u8], file: &Path) -> Result<Slot, Failure> {
    let limits = Settings::default().policy_limits();
    let location = file.display().to_string();
    let inspected = policy::inspect(engine, bytes, "{}", &limits)
        .map_err(|findings| rejected("nodes would reject this component", &findings).at(location.clone()))?;
    inspected.slot.ok_or_else(|| {
        let hint = "export the world `reward-policy`, `ban-policy` or `signing-policy` of wit/policy.wit, or `check-policy` of wit/check/check.wit; `pingward policy inspect` shows the exports";
        Failure::new("nodes would reject this component: it exports no policy world", hint).at(location)
    })
}

/// The component that a command names: a file, `builtin:NAME`, or a project's folder, which is built.
pub fn read_component(path: &Path) -> Result<Vec<u8>, Failure> {
    if path.is_dir() { Ok(build_trial(path)?.bytes) } else { read_built_component(path) }
}

/// Reads a component file, or returns the builtin that `builtin:NAME` names. Like a super, it builds no folder.
pub fn read_built_component(file: &Path) -> Result<Vec<u8>, Failure> {
    // `policy backtest` has this form, because it takes several policies.
    if let Some((component, _)) = file.to_str().and_then(|text| text.split_once('='))
        && !file.exists()
        && (component.starts_with("builtin:") || Path::new(component).exists())
    {
        let hint = format!("name only {component}, and give its config with --policy-config");
        return Err(Failure::new("this command takes no config after `=`", hint).at(file.display().to_string()));
    }

    if let Some(name) = file.to_str().and_then(|text| text.strip_prefix("builtin:")) {
        return builtin::find(name).map(|builtin| builtin.component.to_vec()).ok_or_else(|| {
            let hint = builtin::unknown_name_hint(name);
            Failure::new(format!("there is no such builtin: `{name}`"), hint).at(file.display().to_string())
        });
    }

    note_newer_source(file);
    input::read_bytes(file, COMPONENT_BYTES as u64).map_err(|error| {
        let similar = file.to_str().and_then(builtin::suggestion);
        let hint = if input::is_too_large(&error) {
            "build it in release mode without debug information, as `pingward policy build` does"
        } else if error.kind() == ErrorKind::NotFound {
            similar.as_deref().unwrap_or("`pingward policy build DIR` creates one")
        } else if error.kind() == ErrorKind::IsADirectory {
            &component_hint(file)
        } else {
            "check the path and its permissions"
        };
        read_failure(&error, "the component", hint).at(file.display().to_string())
    })
}

/// A config that a super has sent, in the form that policies get.
pub fn canonical_config(config: &serde_json::Value) -> Result<String, Failure> {
    json::canonical(&config.to_string())
        .map_err(|error| Failure::plain(format!("the super sent a config that cannot be read: {error}")))
}

fn note_newer_source(file: &Path) {
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if let Some(source) = authoring::newer_source(folder, file) {
        note(&format!(
            "note: {} is older than its source {}; `pingward policy build {}` builds it again",
            file.display(),
            source.display(),
            folder.display()
        ));
    }
}

/// What to name instead of a policy's folder.
fn component_hint(folder: &Path) -> String {
    let files = folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    match files.filter(|file| file.extension().is_some_and(|ending| ending == "wasm")).min() {
        Some(component) => format!("name the component in this folder: {}", component.display()),
        None => format!("name the .wasm file that `pingward policy build {}` creates", folder.display()),
    }
}

/// Maximum size of a file with a policy's config. Spaces and line ends do not count towards the config's own limit.
const CONFIG_FILE_BYTES: u64 = 1 << 20;

/// Reads a whole config that is given as JSON or TOML, as `FILE`, `@FILE` or `-`, and returns its canonical form.
pub fn read_config(text: &str) -> Result<String, Failure> {
    read_config_as(text, json::canonical)
}

/// Like [`read_config`], for a config that may be a patch.
pub fn read_config_input(text: &str) -> Result<ConfigInput, Failure> {
    read_config_as(text, ConfigInput::parse)
}

/// The canonical form of a config that is given together with a component.
pub fn whole_config(input: &ConfigInput) -> Result<String, Failure> {
    let hint = "with a component, this is the whole config: leave out a key to give it its default";
    input.whole().map_err(|error| Failure::new(error.to_string(), hint).at("--policy-config"))
}

/// The canonical form of a config after a patch.
pub fn patched_config(config: &str, patch: &ConfigInput) -> Result<String, Failure> {
    let hint = "the keys that you do not name stay in the config; `null` removes one";
    patch.apply_to(config).map_err(|error| Failure::new(error.to_string(), hint).at("--policy-config"))
}

fn read_config_as<T>(text: &str, parse: fn(&str) -> Result<T, JsonError>) -> Result<T, Failure> {
    let is_file = Path::new(text).exists();
    let is_inline = text.trim_start().starts_with('{') || text.contains('=') && !text.starts_with('@') && !is_file;

    let (config, location) = if is_inline {
        (text.to_string(), "--policy-config".to_string())
    } else {
        let hint = "--policy-config takes JSON or TOML in braces, or the path of a file";
        let file = Path::new(text.strip_prefix('@').filter(|_| !is_file).unwrap_or(text));
        (read_text(file, "the config", CONFIG_FILE_BYTES, hint)?, input_name(file))
    };

    let hint = "write it as JSON, such as {\"warn\":2}, or as TOML, such as { warn = 2 }";
    parse(&config).map_err(|error| Failure::new(error.to_string(), hint).at(location))
}

/// The policy's config for a command that also asks a node.
pub fn read_policy_config(
    option: Option<&str>,
    connection: &ConnectionOptions,
) -> Result<Option<ConfigInput>, Failure> {
    // With `--api` and a token, nothing else reads `--config`. A policy's config that is given there would be ignored.
    connection.selected_config()?;
    option.map(read_config_input).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_component_is_rejected() {
        assert_eq!(
            read_component(Path::new("/dev/zero")).unwrap_err().message,
            "the file has more than 33554432 bytes"
        );
    }

    #[test]
    fn a_builtin_is_read_by_its_name() {
        assert_eq!(read_component(Path::new("builtin:ban-strikes")).unwrap(), builtin::BAN.component);
        for wrong in ["builtin:http", "builtin:check-htp", "check-http"] {
            assert_eq!(
                read_component(Path::new(wrong)).unwrap_err().hint.unwrap(),
                "did you mean `builtin:check-http`?"
            );
        }
    }

    #[test]
    fn a_config_after_the_component_leads_to_the_option() {
        let failure = read_component(Path::new(r#"builtin:ban-strikes={"warn":3}"#)).unwrap_err();
        assert_eq!(failure.hint.unwrap(), "name only builtin:ban-strikes, and give its config with --policy-config");
    }

    #[test]
    fn a_config_is_json_or_a_file_with_json() {
        assert_eq!(read_config(" { \"b\": 1, \"a\": 2 }").unwrap(), r#"{"a":2,"b":1}"#);

        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("c.json");
        std::fs::write(&file, "{ \"a\": 2 }").unwrap();
        assert_eq!(read_config(file.to_str().unwrap()).unwrap(), r#"{"a":2}"#);
        assert_eq!(read_config(&format!("@{}", file.display())).unwrap(), r#"{"a":2}"#);

        std::fs::write(&file, "\u{feff}{ \"a\": 2 }\r\n").unwrap();
        assert_eq!(read_config(file.to_str().unwrap()).unwrap(), r#"{"a":2}"#);

        assert!(read_config("{\"a\":1.5}").unwrap_err().message.contains("with a fraction"));
        assert!(read_config("nowhere.json").unwrap_err().message.starts_with("the config cannot be read"));
    }
}
