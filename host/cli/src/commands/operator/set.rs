//! `pingward cluster set`: warns how a change affects members, and sends it.

use api::request::SetBody;
use api::view::{SettingsChanged, SettingsPreview, Status, Warning};
use clap::Args;
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::options::admin::AdminOptions;
use commands::options::values::{assignment, reason};
use commands::text::{field, format_duration, note};
use config::schema::{Scope, schema};
use http::Method;
use kernel::machine::settings::Settings;

use super::change::confirm;

const ADMISSION: &str = "cluster.admission";

/// Change a cluster setting
///
/// The change applies from the second round after the last settled one; `cluster.admission` applies at once. A narrower
/// range of `cluster.accept_versions` waits for `guardrails.notice_rounds`. If a change stops pay, excludes members or
/// delays rounds, this command first shows the number of affected members, and asks for confirmation if it runs in a
/// terminal.
///
/// `pingward config show` lists the keys. You can set `cluster.accept_versions`, `cluster.admission` and the keys of
/// the sections round, guard, checks, guardrails, policy_limits, records and forecast. Keys for a single node, such as
/// `records.keep` and `checks.allow_networks`, are set in its config file.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward cluster set round.interval_ms 5000 --reason \"faster answers\"
  pingward cluster set checks.mode enforce
  pingward cluster set cluster.admission=invited
  pingward cluster set cluster.accept_versions \">=0.1, <0.3\"")]
pub struct Set {
    /// The key, as in the config file: section.name; or KEY=VALUE
    key: String,
    /// The new value
    value: Option<String>,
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
        let (key, value) = match self.value {
            Some(value) => (self.key, value),
            None => assignment(&self.key).map_err(|hint| Failure::usage(format!("{} has no value", self.key), hint))?,
        };
        if schema().iter().any(|known| known.name == key && known.scope == Scope::Node) {
            let message = format!("{key} is a setting of a single node, not of the cluster");
            return Err(Failure::usage(message, "set it in the config file of each node"));
        }
        // Reject unknown keys and malformed values before any request. Only the cluster can check the value against its
        // other settings.
        let mut settings = Settings::default();
        settings.set_unchecked(&key, &value).map_err(|error| {
            Failure::usage(format!("{key}: {error}"), "`pingward config show` lists keys and values")
        })?;
        let key = Settings::full_name(&key);
        let api = self.admin.client()?;
        require_support(&api, key).await?;
        let body = SetBody { settings: [(key.into(), value.as_str().into())].into(), reason: self.reason };
        let warnings = warnings(&api, &body).await;
        warnings.iter().for_each(|warning| note(warning));
        if !warnings.is_empty() && !self.yes {
            confirm(&format!("Set {key} to {value}?"))?;
        }
        let message = |answer: &SettingsChanged| {
            if key == ADMISSION { admission_text(&settings) } else { change_text(key, &value, answer) }
        };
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

fn admission_text(settings: &Settings) -> String {
    let value = field(&settings.value(ADMISSION));
    let meaning = if value == "invited" {
        "the members stay, and a new follower needs an invitation or an admission\n\
         join tokens without an invitation admit nobody; use `pingward token create follower` or `pingward nodes admit KEY`"
    } else {
        "any key can join, unless it was expelled or replaced"
    };
    format!("{ADMISSION} = {value} from now on: {meaning}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closing_and_opening_are_explained() {
        let mut settings = Settings::default();
        assert!(admission_text(&settings).starts_with("cluster.admission = open from now on: any key can join"));
        settings.set(ADMISSION, "invited").unwrap();
        assert!(admission_text(&settings).starts_with("cluster.admission = invited from now on: the members stay"));
    }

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
