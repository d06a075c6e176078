//! `pingward cluster settings`: shows the settings that the cluster uses.

use api::op;
use api::settings::SettingsView;
use clap::Args;
use commands::client::decode;
use commands::failure::Failure;
use commands::options::source::ReadOptions;
use commands::text::{Columns, field, note, sentence, unquoted};
use kernel::Settings;
use kernel::model::policies::Slot;
use serde_json::Value;

pub(crate) mod page;
pub(crate) mod set;

/// Show the settings that the cluster uses
///
/// They can differ from a super's config file. If only a few keys match, their meanings follow the table.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward cluster settings
  pingward cluster settings --changed
  pingward cluster settings probation")]
pub struct ShowSettings {
    /// Show only keys that contain this text
    #[arg(value_name = "TEXT")]
    text: Option<String>,
    /// Show only settings that differ from their default
    #[arg(long)]
    changed: bool,
    #[command(flatten)]
    source: ReadOptions,
}

/// Up to this many settings are shown with their meanings.
const MAX_EXPLAINED: usize = 8;

impl ShowSettings {
    pub async fn run(self) -> Result<(), Failure> {
        // In a super's folder, this shows the cluster that `cluster set` changes.
        let api = self.source.api()?;
        let mut answer = api.get(op::Settings).await?;

        let defaults = defaults_for_interval(answer.pointer("/settings/round.interval_ms").and_then(Value::as_u64));
        if let Some(settings) = answer.get_mut("settings").and_then(Value::as_object_mut) {
            let has_text = |key: &str| self.text.as_ref().is_none_or(|text| key.contains(text.as_str()));
            settings.retain(|key, value| {
                has_text(key) && (!self.changed || default_if_changed(&defaults, key, value).is_some())
            });
        }

        let view = decode(&answer)?;
        self.source.output().print(&answer, |_| settings_text(&view, &defaults))?;
        if let Some(slot) = self.text.and_then(|text| text.parse::<Slot>().ok()) {
            note(&format!("the rules of the {slot} policy are not settings: see `pingward policy stage --help`"));
        }
        Ok(())
    }
}

/// Some periods have defaults that depend on the length of a round. That length keeps its own default.
fn defaults_for_interval(interval_ms: Option<u64>) -> Settings {
    let usual = Settings::of_new_cluster();
    let mut defaults = Settings { interval_ms: interval_ms.unwrap_or(usual.interval_ms), ..usual.clone() };
    defaults.fit_periods(&usual, |_| false);
    Settings { interval_ms: usual.interval_ms, ..defaults }
}

/// The default of a key, if `value` is not the default.
fn default_if_changed(defaults: &Settings, key: &str, value: &Value) -> Option<String> {
    let text = unquoted(value);
    defaults.value(key).filter(|default| *default != text)
}

fn settings_text(answer: &SettingsView, defaults: &Settings) -> String {
    let mut columns = Columns::new(&["key", "value", "that is", "default"]);
    for (key, value) in &answer.settings {
        let text = unquoted(value);
        let readable = field(&answer.readable.get(key.as_ref()).cloned());
        columns.row([key.to_string(), text, readable, default_if_changed(defaults, key, value).unwrap_or_default()]);
    }

    let mut text = columns.text("no setting matches; the rules for bans and rewards are in `pingward policy list`");
    if answer.settings.len() <= MAX_EXPLAINED {
        let docs = Settings::KEYS.iter().map(|key| (key.name, key.doc));
        let docs = docs.chain([(Settings::READING_NAMES, Settings::READING_NAMES_DOC)]);
        let shown = docs.filter(|(key, _)| answer.settings.contains_key(*key));
        text.extend(shown.map(|(key, doc)| sentence(&format!("{key}: {doc}"), 2)));
    }

    if let Some(next) = &answer.next {
        let changes = next.diff.iter().map(|difference| &difference.text);
        text.extend(changes.map(|change| sentence(&format!("from round {} on: {change}", next.round), 2)));
    }
    if let Some(next) = &answer.next_versions {
        let key = Settings::ACCEPT_VERSIONS;
        let range = &next.accept_versions;
        text.push_str(&sentence(&format!("from round {} on: {key} = {range}", next.round), 2));
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::check;

    #[test]
    fn a_setting_is_shown_in_words_with_its_default_and_its_next_value() {
        let answer = json!({
            "version": 3, "settings": { "guardrails.probation_rounds": 4, "guardrails.notice_always": false },
            "readable": { "guardrails.probation_rounds": "40 s" },
            "next": { "round": 9, "settings": { "guardrails.probation_rounds": 6 }, "diff": [
                { "key": "guardrails.probation_rounds", "old": 4, "new": 6, "text": "guardrails.probation_rounds: 4 → 6" },
            ] },
        });
        check(
            &settings_text(&decode(&answer).unwrap(), &Settings::default()),
            "
key                          value  that is  default
guardrails.notice_always     false  -
guardrails.probation_rounds  4      40 s     10
guardrails.probation_rounds: trusted rounds of probation after a ban; the default lasts at most 6 hours
guardrails.notice_always: emergency activations need the notice too
from round 9 on: guardrails.probation_rounds: 4 → 6
",
        );
    }
}
