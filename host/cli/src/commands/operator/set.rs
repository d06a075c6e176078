//! `pingward cluster set`: warns how a change affects members, and sends it.

use std::io::IsTerminal as _;

use api::request::SetBody;
use api::view::{SettingsChanged, SettingsPreview, Status, Warning};
use clap::Args;
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::options::admin::AdminOptions;
use commands::options::values::reason;
use commands::text::{field, format_duration, is_yes, note};
use config::schema::{Scope, schema};
use http::Method;
use kernel::machine::settings::Settings;

/// Change a cluster setting
///
/// The change applies from the second round after the last settled one. A narrower range of `cluster.accept_versions`
/// waits for `guardrails.notice_rounds`. If a change stops pay, excludes members or delays rounds, this command first
/// shows the number of affected members, and asks for confirmation if it runs in a terminal.
///
/// `pingward config show` lists the keys. You can set `cluster.accept_versions` and the keys of the sections round,
/// guard, checks, guardrails, policy_limits, records and forecast. Keys for a single node, such as `records.keep` and
/// `checks.allow_networks`, are set in its config file.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward cluster set round.interval_ms 5000 --reason \"faster answers\"
  pingward cluster set checks.mode enforce
  pingward cluster set cluster.accept_versions \">=0.1, <0.3\"")]
pub struct Set {
    /// The key, as in the config file: section.name
    key: String,
    /// The new value
    value: String,
    /// Reason, stored in the change log
    #[arg(long, value_parser = reason, default_value = "set by hand")]
    reason: String,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    admin: AdminOptions,
}

impl Set {
    pub async fn run(self) -> Result<(), Failure> {
        if schema().iter().any(|key| key.name == self.key && key.scope == Scope::Node) {
            let message = format!("{} is a setting of a single node, not of the cluster", self.key);
            return Err(Failure::usage(message, "set it in the config file of each node"));
        }
        // Reject unknown keys and malformed values before any request. Only the cluster can check the value against its
        // other settings.
        Settings::default().set_unchecked(&self.key, &self.value).map_err(|error| {
            Failure::usage(format!("{}: {error}", self.key), "`pingward config show` lists keys and values")
        })?;
        let key = Settings::full_name(&self.key);
        let api = self.admin.client()?;
        require_support(&api, key).await?;
        let body = SetBody { settings: [(key.into(), self.value.as_str().into())].into(), reason: self.reason };
        let warnings = warnings(&api, &body).await;
        warnings.iter().for_each(|warning| note(warning));
        let is_interactive = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
        if !warnings.is_empty() && is_interactive && !self.yes {
            note(&format!("Set {key} to {}? [y/N]", self.value));
            if !is_yes(&mut std::io::stdin().lock()) {
                return Err(Failure::new("nothing was changed", "answer `y`, or use --yes"));
            }
        }
        let message = |answer: &SettingsChanged| change_text(key, &self.value, answer);
        self.admin.send_change(&api, (Method::PUT, "/v1/settings"), &body, message).await
    }
}

/// Refuses a key that not all supers know. A super of an earlier release would only answer that it does not exist.
async fn require_support(api: &ApiClient, name: &str) -> Result<(), Failure> {
    let Some(key) = Settings::KEYS.iter().find(|key| key.name == name && key.level().0 > 0) else { return Ok(()) };
    let status = api.read::<Status>("/v1/status").await.ok();
    if status.and_then(|status| status.group).is_some_and(|group| group.feature_level < key.level().0) {
        let message = format!("{name} cannot be set while a super runs an older release");
        return Err(Failure::new(message, "update all supers, then retry after the next round"));
    }
    Ok(())
}

/// Warnings about the change's effects on members, one line each. Empty if the request fails: an older super does not
/// have this route, and any other problem will also fail the change itself.
async fn warnings(api: &ApiClient, body: &SetBody) -> Vec<String> {
    let answer = api.send(Method::POST, "/v1/settings/preview", body).await;
    let Ok(answer) = answer.and_then(|answer| decode::<SettingsPreview>(&answer)) else { return Vec::new() };
    let warning = |warning: &Warning| format!("warning: {}: {}", field(&warning.setting), field(&warning.text));
    answer.warnings.iter().map(warning).collect()
}

fn change_text(key: &str, value: &str, answer: &SettingsChanged) -> String {
    let when = match answer.applies_in_ms {
        None => String::new(),
        Some(0) => ", which is the next one".into(),
        Some(ms) => format!(", in about {}", format_duration(ms)),
    };
    format!("{key} = {value} from round {} on{when}", field(&answer.round))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_shown_with_its_round_and_delay() {
        for (applies_in_ms, text) in [
            (Some(3_600_000), "a.b = 1 from round 9 on, in about 1 h 0 min"),
            (Some(0), "a.b = 1 from round 9 on, which is the next one"),
            (None, "a.b = 1 from round 9 on"),
        ] {
            let answer = SettingsChanged { round: 9, memory_empty: 0, applies_in_ms, warnings: Vec::new() };
            assert_eq!(change_text("a.b", "1", &answer), text);
        }
    }
}
