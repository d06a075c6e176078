//! The config file that `init` and `join` write: the chosen keys, and examples of what people add first.
//!
//! Invariant: a section without a chosen key is at most a comment. TOML allows each section only once, so nobody could
//! append a section that the file has already.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::schema::{ConfigKey, SECTIONS, schema};
use crate::{Audience, Role, keys};

/// The keys that appear as examples, each with its value unless that is the default.
const EXAMPLES: &[(&str, Option<&str>)] = &[
    (keys::SERVICE_PORT.name, Some("80")),
    (keys::REWARD_COMPONENT.name, None),
    (keys::REWARD_CONFIG.name, None),
    (keys::BAN_COMPONENT.name, None),
    (keys::BAN_CONFIG.name, None),
    (keys::SIGNING_COMPONENT.name, None),
    (keys::SIGNING_CONFIG.name, None),
    (keys::CHECK_COMPONENT.name, Some(r#""builtin:check-http""#)),
    (keys::CHECK_CONFIG.name, Some(r#"{ path = "/health" }"#)),
    (keys::WEBHOOK.name, Some(r#""https://chat.example.org/hooks/TOKEN""#)),
    (keys::NOTIFY_AUDIENCE.name, Some(r#""people""#)),
];

/// Writes the config file for a role. The `values` are TOML, by the full names of their keys.
pub fn render(role: Role, mut values: BTreeMap<&str, String>) -> String {
    if values.keys().any(|key| key.starts_with("notify.")) {
        // The default serves the programs that read the hooks of earlier releases.
        values.entry(keys::NOTIFY_AUDIENCE.name).or_insert_with(|| format!("\"{}\"", Audience::People.name()));
    }

    let mut text = format!(
        "# Config of a pingward {role}. `pingward config show` lists all keys with their values,\n\
         # and the manual's page settings.md explains them. Test an edit with `pingward config check`.\n"
    );
    for (section, _) in SECTIONS {
        text += &section_text(role, section, &values);
    }
    text
}

/// Whether the text of a config file may contain a secret. A webhook's URL is one, and so are the arguments of some
/// commands.
pub fn may_have_secret(text: &str) -> bool {
    let Ok(file) = text.parse::<toml::Table>() else { return true };
    let names = [keys::WEBHOOK.name, keys::NOTIFY_COMMAND.name, keys::HEALTH_COMMAND.name];
    names
        .iter()
        .filter_map(|name| name.split_once('.'))
        .any(|(section, key)| file.get(section).is_some_and(|section| section.get(key).is_some()))
}

/// The chosen keys of a section, or else its example. Empty if it has neither.
fn section_text(role: Role, section: &str, values: &BTreeMap<&str, String>) -> String {
    let mut chosen = String::new();
    let mut examples = String::new();
    for entry in schema().iter().filter(|entry| entry.section() == section && entry.roles.contains(&role)) {
        if let Some(value) = values.get(entry.name.as_str()) {
            let _ = writeln!(chosen, "{} = {value}", entry.key());
        } else if let Some(value) = example(entry) {
            let _ = writeln!(examples, "# {} = {value}", entry.key());
        }
    }

    let introduction = introduction(section);
    if !chosen.is_empty() {
        format!("\n{introduction}[{section}]\n{chosen}")
    } else if !examples.is_empty() {
        format!("\n{introduction}# [{section}]\n{examples}")
    } else {
        String::new()
    }
}

fn example(entry: &ConfigKey) -> Option<&str> {
    let (_, value) = EXAMPLES.iter().find(|(name, _)| *name == entry.name)?;
    value.or(entry.default.as_deref())
}

/// The comment above a section. It has two marks, so that it stays a comment if an editor removes one from each line.
fn introduction(section: &str) -> &'static str {
    match section {
        "service" => "## The service that the supers check.\n",
        "policy.reward" => {
            "## A policy's component is `builtin:NAME` or a .wasm file. An edit applies to the whole cluster\n\
             ## at a start or reload. The examples for pay, bans and signing are the defaults.\n"
        }
        "policy.check" => "## Checks of the members' services run only if `checks.mode` is set too.\n",
        "notify" => "## Messages about outages. Chats and mail need the audience `people`.\n",
        _ => "",
    }
}
