//! Converts durations, percentages and sizes to the numbers that the API takes.

use api::op;
use api::settings::SettingsView;
use api::units::Unit;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::options::duration::{duration_ms, whole_units};
use serde_json::Value;

const INTERVAL: &str = "round.interval_ms";

/// The length of the coming rounds.
pub async fn interval_ms(api: &ApiClient) -> Result<u64, Failure> {
    let SettingsView { settings, next, .. } = api.read(op::Settings).await?;
    read_interval(next.as_ref().and_then(|next| next.settings.get(INTERVAL)).or_else(|| settings.get(INTERVAL)))
}

/// The length of the rounds in which a ban is counted. The cluster converts a ban when another length begins.
pub async fn present_interval_ms(api: &ApiClient) -> Result<u64, Failure> {
    read_interval(api.read(op::Settings).await?.settings.get(INTERVAL))
}

fn read_interval(value: Option<&Value>) -> Result<u64, Failure> {
    let interval = value.and_then(Value::as_u64).filter(|ms| *ms > 0);
    interval.ok_or_else(|| Failure::new("the super does not report the length of a round", "give a number of rounds"))
}

/// The number of rounds that last at least this long.
pub async fn rounds_for(api: &ApiClient, ms: u64) -> Result<u64, Failure> {
    Ok(ms.div_ceil(interval_ms(api).await?))
}

/// The last settled round.
pub async fn settled_round(api: &ApiClient) -> Result<u64, Failure> {
    Ok(api.read(op::Status).await?.round.unwrap_or_default())
}

/// The value of a setting as people write it.
#[derive(Debug, PartialEq, Eq)]
pub enum SettingValue {
    /// In the form of the config file.
    Plain(String),
    /// A duration in ms for a number of rounds, whose length only the cluster knows.
    Rounds(u64),
}

impl SettingValue {
    /// Reads `1h`, `30%` and `64MiB` for keys with such a unit. Other texts stay, and are checked later.
    pub fn parse(key: &str, text: &str) -> Result<Self, String> {
        let has_unit = text.starts_with(|c: char| c.is_ascii_digit()) && text.ends_with(|c: char| !c.is_ascii_digit());
        if !has_unit {
            return Ok(Self::Plain(text.into()));
        }

        let number = match Unit::of_key(key) {
            None | Some(Unit::Thousandths) => return Ok(Self::Plain(text.into())),
            Some(Unit::Rounds) => return Ok(Self::Rounds(duration_ms(text)?)),
            Some(Unit::Ms) => duration_ms(text)?,
            Some(Unit::Minutes) => whole_units(text, 60_000, "minutes")?,
            Some(Unit::Days) => whole_units(text, 86_400_000, "days")?,
            Some(Unit::BasisPoints) => basis_points(text).ok_or("write a percentage such as 30% or 2.5%")?,
            Some(Unit::Bytes) => bytes(text).ok_or("write a size such as 512KiB, 64MiB or 1GiB")?,
        };
        Ok(Self::Plain(number.to_string()))
    }
}

fn basis_points(text: &str) -> Option<u64> {
    let percent = text.strip_suffix('%')?.trim();
    let (whole, fraction) = percent.split_once('.').unwrap_or((percent, ""));
    format!("{whole}{fraction:0<2}").parse().ok().filter(|_| fraction.len() <= 2)
}

fn bytes(text: &str) -> Option<u64> {
    let units = [("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30), ("bytes", 1)];
    units.into_iter().find_map(|(name, size)| text.strip_suffix(name)?.trim().parse::<u64>().ok()?.checked_mul(size))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_takes_its_unit_and_is_never_rounded() {
        for (key, text, expected) in [
            ("round.interval_ms", "1 min 30 s", "90000"),
            ("round.interval_ms", "60_000", "60_000"),
            ("guardrails.forget_days", "14d", "14"),
            ("guardrails.maintenance_minutes", "8h", "480"),
            ("round.suspect_share_bp", "30 %", "3000"),
            ("round.suspect_share_bp", "2.5%", "250"),
            ("records.batch_bytes", "1MiB", "1048576"),
            ("checks.mode", "enforce", "enforce"),
        ] {
            assert_eq!(SettingValue::parse(key, text), Ok(SettingValue::Plain(expected.into())), "{text}");
        }

        assert_eq!(SettingValue::parse("guardrails.ban_rounds_max", "1h"), Ok(SettingValue::Rounds(3_600_000)));
        for (key, text) in [("a.b_days", "36h"), ("a.b_bp", "0.125%"), ("a.b_bp", "1h"), ("a.b_bytes", "1MB")] {
            assert!(SettingValue::parse(key, text).is_err(), "{text}");
        }
    }
}
