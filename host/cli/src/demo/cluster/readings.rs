//! The readings that the demo's followers report.

use config::Role;
use kernel::model::members::ReadingNames;
use kernel::model::members::readings::{self, MISSING};
use kernel::{Operation, SettingChange, Settings, State};

use super::Cluster;
use crate::failure::Failure;

impl Cluster {
    /// Makes a follower report a reading in all further pongs. [`MISSING`] removes the reading.
    pub async fn set_reading(&self, follower: &str, name: &str, millionths: i64) -> Result<String, Failure> {
        let member = self.member(follower)?;
        if member.config.role != Role::Follower {
            return Err(Failure::new(format!("a {} reports no readings", member.config.role), "name a follower"));
        }

        let text = if millionths == MISSING {
            format!("{follower} does not report `{name}` any more")
        } else {
            let added = self.keep_reading(name).await?.map(|answer| format!("\n{answer}")).unwrap_or_default();
            let value = readings::format(millionths);
            format!("{follower} reports {name} = {value}; with the token, its page in the console shows that{added}")
        };
        member.faults.change_reported(|reported| reported.readings.set(name, millionths));
        Ok(text)
    }

    /// Adds a name to the setting `readings.names`, and describes that. `None` if the setting has the name already.
    async fn keep_reading(&self, name: &str) -> Result<Option<String>, Failure> {
        let known = self.read(State::latest_settings).ok_or_else(|| self.no_super_runs())?.reading_names;
        if known.contains(name) {
            return Ok(None);
        }

        let key = Settings::READING_NAMES;
        let names = ReadingNames::new(known.iter().chain([name])).map_err(|error| {
            Failure::new(format!("`{name}` cannot be added to {key}: {error}"), format!("use one of {known}"))
        })?;
        let change = SettingChange { key: key.into(), value: names.to_string() };
        let answer = self.operate(Operation::ChangeSettings(vec![change])).await?;
        Ok(Some(format!("{key} = {names} is {answer}")))
    }
}
