//! The commented config file that `init` writes: every key that the role reads, with its meaning, bounds and default.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::Role;
use super::schema::{ConfigKey, Kind, SECTIONS, schema};

const WIDTH: usize = 118;

/// Writes the config file for a role. It sets the keys in `values`, which are TOML; the other keys are comments with
/// their defaults.
pub fn render(role: Role, values: &BTreeMap<&str, String>) -> String {
    let mut out = format!(
        "# Config of a pingward {role}, with every key that a {role} reads. A line `# key = value` shows a default:\n\
         # remove the `# ` to change it. Restart the node to apply node settings. Cluster settings apply to the\n\
         # whole cluster: edit and reload a super's file, or run `pingward cluster set KEY VALUE`.\n\
         # The environment variable `PINGWARD_SECTION__KEY` overrides a key. Check with: pingward config check FILE\n"
    );
    // Most operators edit the policies first, so these follow `[node]`. The sort keeps the order of the others.
    let mut sections = SECTIONS.to_vec();
    sections.sort_by_key(|(section, _)| (*section != "node", !section.starts_with("policy.")));
    for (section, about) in &sections {
        let keys: Vec<&ConfigKey> =
            schema().iter().filter(|entry| entry.section() == *section && entry.roles.contains(&role)).collect();
        if keys.is_empty() {
            continue;
        }
        let _ = writeln!(out, "\n# {about}\n[{section}]");
        for entry in keys {
            let _ = write!(out, "{}", entry_text(entry, values.get(entry.name.as_str())));
        }
    }
    out
}

fn entry_text(entry: &ConfigKey, configured: Option<&String>) -> String {
    let mut doc = format!("{}; {}", entry.doc, entry.scope.description());
    if let Kind::Setting(key) = entry.kind {
        let _ = write!(doc, ", {} to {}", key.min, key.max);
    }
    let line = match (configured, entry.default.as_ref()) {
        (Some(value), _) => format!("{} = {value}", entry.key()),
        (None, Some(default)) => format!("# {} = {default}", entry.key()),
        (None, None) => format!("{} = ", entry.key()),
    };
    let mut out = String::new();
    for part in wrap(&doc) {
        let _ = writeln!(out, "#: {part}");
    }
    let _ = writeln!(out, "{line}");
    out
}

fn wrap(text: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = String::new();
    for word in text.split(' ') {
        if !line.is_empty() && line.len() + word.len() + 4 > WIDTH {
            lines.push(std::mem::take(&mut line));
        }
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(word);
    }
    lines.push(line);
    lines
}
