//! Explains a policy's fault to its author: the members that cause it, their inputs, and a case that reproduces it.

use std::fs::OpenOptions;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use authoring::{FailedCall, MinimalFailure};
use commands::client::printable;
use commands::failure::Failure;
use commands::options::output::OutputOptions;
use commands::text::{Columns, NONE};
use policy::{Engine, Environment, Purpose};

/// Maximum number of members that are shown.
const MAX_SHOWN: usize = 8;
/// Maximum number of names to try for a new file.
const MAX_NAMES: usize = 1_000;

/// Finds the fewest members that cause the same fault, shows them, and writes a case beside the component, or into
/// the project if `component` is its folder.
pub fn explain_fault(
    engine: &Engine,
    bytes: &[u8],
    component: &Path,
    failing: &FailedCall,
    output: OutputOptions,
) -> Result<(), Failure> {
    output.explain(&format!("      {}\n", printable(&failing.fault.to_string())))?;

    let inputs = &failing.inputs;
    let environment = Environment::unstaged(inputs.settings.policy_limits());
    let Ok(policy) = policy::prepare(engine, inputs.slot, bytes, &inputs.config, Purpose::Live, environment) else {
        return Ok(());
    };
    let Some(smallest) = failing.minimize(&policy) else {
        return output
            .explain("      the same call does not fail again: the cause was the time limit or this machine\n");
    };
    output.explain(&smallest_text(&smallest))?;

    let stem = component.file_stem().map_or_else(|| "rule".into(), |stem| stem.to_string_lossy().to_string());
    let text = smallest.call.to_case();
    match write_new_file(cases_folder(component), &format!("{stem}.fault"), &text) {
        Ok(path) => output.explain(&format!(
            "      wrote {path}; run it: pingward policy test {component} --cases {path}\n",
            path = path.display(),
            component = component.display()
        )),
        Err(error) => output.explain(&format!("      no case was written: {error}\n")),
    }
}

/// The folder with the cases of a component file or a project.
pub fn cases_folder(component: &Path) -> &Path {
    if component.is_dir() { component } else { component.parent().unwrap_or(Path::new("")) }
}

/// Describes the members that cause a fault.
pub fn smallest_text(smallest: &MinimalFailure) -> String {
    let needed = smallest.positions.len();
    let total = smallest.population;
    let numbers: Vec<String> = smallest.positions.iter().take(MAX_SHOWN).map(|at| (at + 1).to_string()).collect();
    let fewer = if smallest.ended_early { "; the search ended early, fewer may be enough" } else { "" };
    let summary = match needed {
        0 => "the policy fails even with an empty queue".to_string(),
        1 => format!("member {} of {total} alone causes the fault; its inputs", numbers.join(", ")),
        _ if needed == total => format!("the fault needs all {total} members{fewer}"),
        _ if needed <= MAX_SHOWN => {
            format!("the fault needs members {} of {total}{fewer}", numbers.join(", "))
        }
        _ => format!("the fault needs {needed} of {total} members{fewer}; the first of them"),
    };

    let rows: Vec<Vec<(String, String)>> =
        (0..needed.min(MAX_SHOWN)).map(|at| smallest.call.member_inputs(at)).collect();
    let mut keys: Vec<&str> = Vec::new();
    for (key, _) in rows.iter().flatten() {
        if !keys.contains(&key.as_str()) {
            keys.push(key);
        }
    }
    if needed == 0 {
        return format!("      {summary}\n");
    }

    let headings: Vec<String> = numbers.iter().map(|number| format!("member {number}")).collect();
    let mut columns =
        Columns::new(&[&[""], headings.iter().map(String::as_str).collect::<Vec<_>>().as_slice()].concat());
    for key in keys {
        let value = |row: &Vec<(String, String)>| {
            let input = row.iter().find(|(name, _)| name == key);
            input.map_or_else(|| NONE.to_string(), |(_, value)| printable(value))
        };
        columns.row(std::iter::once(key.to_string()).chain(rows.iter().map(value)));
    }

    let table: String = columns.text("").lines().map(|line| format!("        {line}\n")).collect();
    format!("      {summary}:\n{table}")
}

/// Writes a file with the first free name: STEM.toml, STEM-2.toml and so on. An existing file with the same text is
/// returned instead.
pub fn write_new_file(folder: &Path, stem: &str, text: &str) -> std::io::Result<PathBuf> {
    for number in 1..=MAX_NAMES {
        let name = if number == 1 { format!("{stem}.toml") } else { format!("{stem}-{number}.toml") };
        let path = folder.join(name);
        match OpenOptions::new().write(true).create_new(true).open(&path) {
            Ok(mut file) => return file.write_all(text.as_bytes()).map(|()| path),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                if config::input::read_bytes(&path, text.len() as u64).is_ok_and(|existing| existing == text.as_bytes())
                {
                    return Ok(path);
                }
            }
            Err(error) => return Err(error),
        }
    }
    Err(std::io::Error::other(format!("{MAX_NAMES} files {stem}-N.toml exist already: remove some")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_not_overwritten_and_equal_files_are_reused() {
        let folder = tempfile::tempdir().unwrap();
        let write = |text: &str| {
            let path = write_new_file(folder.path(), "a.fault", text).unwrap();
            path.file_name().unwrap().to_string_lossy().to_string()
        };

        assert_eq!(write("one"), "a.fault.toml");
        assert_eq!(write("two"), "a.fault-2.toml");
        assert_eq!((write("one"), write("two")), ("a.fault.toml".into(), "a.fault-2.toml".into()));
        assert_eq!(std::fs::read_to_string(folder.path().join("a.fault.toml")).unwrap(), "one");
        assert!(write_new_file(&folder.path().join("nowhere"), "a", "x").is_err());
    }
}
