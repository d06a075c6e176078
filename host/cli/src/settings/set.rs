//! `pingward cluster set`: warns how a change affects members, and sends it.

use api::op;
use api::settings::{SetBody, SettingsChanged, SettingsPreview};
use clap::Args;
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::values::{assignment, reason};
use commands::text::{field, format_duration, note};
use config::schema::{Scope, schema};
use kernel::Settings;
use kernel::model::members::AdmissionMode;

use crate::options::change::diff_lines;
use crate::options::units::{SettingValue, rounds_for};

/// Change a cluster setting
///
/// The change applies from the second round after the last settled one; `cluster.admission` applies at once. A narrower
/// range of `cluster.accept_versions` waits for `guardrails.notice_rounds`. If a change stops pay or excludes nodes,
/// this command first shows the number of affected nodes. For a new length of rounds, it shows the new pay per day and
/// the new date of a scheduled policy. It then asks for confirmation.
///
/// `pingward cluster settings` lists the keys. Keys for a single node, such as `records.keep`, are set in its config
/// file, and the rules for bans and rewards with `pingward policy stage`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward cluster set round.interval_ms 5s --reason \"faster answers\"
  pingward cluster set guardrails.probation_rounds 1h
  pingward cluster set checks.mode enforce
  pingward cluster set readings.names temp,pm25
  pingward cluster set cluster.admission=invited
  pingward cluster set cluster.accept_versions \">=0.1, <0.3\"")]
pub struct Set {
    /// The key, as in the config file: section.name; or KEY=VALUE
    key: String,
    /// The new value: as in the config file, or with a unit such as 1h, 30% or 64MiB. A duration is rounded up to
    /// whole rounds
    value: Option<String>,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason, default_value = "set by hand")]
    reason: String,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Set {
    pub async fn run(self) -> Result<(), Failure> {
        let (key, value) = match self.value {
            Some(value) => (self.key, value),
            None => assignment(&self.key).map_err(|hint| Failure::usage(format!("{} has no value", self.key), hint))?,
        };

        if let Some((slot, _)) = key.strip_prefix("policy.").and_then(|rest| rest.split_once('.')) {
            let hint =
                format!("run `pingward policy stage {slot} --policy-config JSON --activate`; that config is public");
            return Err(Failure::usage(format!("{key} is part of a policy, which is staged and not set"), hint));
        }
        if schema().iter().any(|known| known.name == key && known.scope == Scope::Node) {
            let message = format!("{key} is a setting of a single node, not of the cluster");
            return Err(Failure::usage(message, "set it in the config file of each node"));
        }

        let wrong = |error: String| {
            Failure::usage(format!("{key}: {error}"), "`pingward cluster settings` lists keys and values")
        };
        let value = match SettingValue::parse(&key, &value).map_err(wrong)? {
            SettingValue::Plain(value) => value,
            SettingValue::Rounds(ms) => rounds_for(&self.connection.operator_api()?, ms).await?.to_string(),
        };

        // Reject unknown keys and malformed values before the request. Only the cluster can check the value against its
        // other settings.
        let mut settings = Settings::default();
        settings.set_unchecked(&key, &value).map_err(|error| wrong(error.to_string()))?;
        let key = Settings::full_name(&key);

        let api = self.connection.operator_api()?;
        let body = SetBody { settings: [(key.into(), value.as_str().into())].into(), reason: self.reason };

        let SettingsPreview { diff, warnings, in_use, note: all_clear } =
            self.confirm.accept_preview(preview(&api, &body).await)?;
        for text in all_clear.into_iter().chain(in_use.into_iter().map(|value| value.text)) {
            note(&format!("note: {}", field(&text)));
        }
        for warning in &warnings {
            note(&format!("warning: {}: {}", field(&warning.setting), field(&warning.text)));
        }

        if !warnings.is_empty() {
            let change = diff.first().map_or_else(|| format!("{key} to {value}"), |difference| difference.text.clone());
            self.confirm.ask(&format!("Set {change}?"))?;
        }

        let message = |answer: &SettingsChanged| {
            if key == Settings::ADMISSION {
                admission_text(&settings)
            } else {
                change_text(key, &value, answer) + &diff_lines(&diff)
            }
        };
        self.connection.send_change(&api, op::SetSettings, &body, message).await
    }
}

/// The values that change, and the effects on members.
async fn preview(api: &ApiClient, body: &SetBody) -> Result<SettingsPreview, Failure> {
    decode(&api.send(op::PreviewSettings, body).await?)
}

fn change_text(key: &str, value: &str, answer: &SettingsChanged) -> String {
    let when = match answer.applies_in_ms {
        0 => ", which is the next one".into(),
        ms => format!(", in about {}", format_duration(ms)),
    };
    format!("{key} = {value} from round {} on{when}", field(&answer.round))
}

fn admission_text(settings: &Settings) -> String {
    const HOW: &str = "join tokens without an invitation admit no such follower; use `pingward token create follower` or \
                       `pingward nodes admit KEY`";
    let meaning = match settings.admission_mode() {
        AdmissionMode::Open => "any key can join, unless it was expelled or replaced".into(),
        AdmissionMode::Local => {
            format!(
                "the present nodes stay, and a new follower needs an invitation or an admission, unless it connects over \
                 loopback to a super that advertises a loopback address\n{HOW}"
            )
        }
        AdmissionMode::Invited => {
            format!("the present nodes stay, and a new follower needs an invitation or an admission\n{HOW}")
        }
    };
    format!("{} = {} from now on: {meaning}", Settings::ADMISSION, field(&settings.value(Settings::ADMISSION)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closing_and_opening_are_explained() {
        let mut settings = Settings::default();
        assert!(admission_text(&settings).starts_with("cluster.admission = open from now on: any key can join"));
        assert!(admission_text(&Settings::of_new_cluster()).contains("unless it connects over loopback"));
        settings.set(Settings::ADMISSION, "invited").unwrap();
        assert!(
            admission_text(&settings).starts_with("cluster.admission = invited from now on: the present nodes stay")
        );
    }

    #[test]
    fn a_change_is_shown_with_its_round_and_delay() {
        for (applies_in_ms, text) in [
            (3_600_000, "a.b = 1 from round 9 on, in about 1 h"),
            (0, "a.b = 1 from round 9 on, which is the next one"),
        ] {
            let answer =
                SettingsChanged { round: 9, memory_empty: 0, applies_in_ms, warnings: Vec::new(), in_use: Vec::new() };
            assert_eq!(change_text("a.b", "1", &answer), text);
        }
    }
}
