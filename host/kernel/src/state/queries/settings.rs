//! The features and settings that apply.

use crate::model::members::ReadingNames;
use crate::model::policies::Description;
use crate::{Feature, Rejection, Settings, State};

impl State {
    /// Whether the cluster has reached the level of a feature.
    pub fn has(&self, feature: Feature) -> bool {
        self.settings.level.has(feature)
    }

    /// Refuses a request that needs a feature which does not apply yet.
    pub(crate) fn require(&self, feature: Feature) -> Result<(), Rejection> {
        if self.has(feature) {
            return Ok(());
        }
        Err(Rejection::malformed(format!("the request: it needs feature level {}", feature.level())))
    }

    /// The settings as they will be once all changes apply.
    pub fn latest_settings(&self) -> Settings {
        let mut latest = self.settings.next.as_ref().map_or(&self.settings.active, |(_, next)| next).clone();
        if let Some((_, versions)) = &self.settings.versions_next {
            latest.accept_versions = versions.clone();
        }
        latest
    }

    /// The names for which the report of the next round has a column.
    pub fn reading_names(&self) -> &ReadingNames {
        static NONE: ReadingNames = ReadingNames(Vec::new());
        if self.has(Feature::Readings) { &self.settings.active.reading_names } else { &NONE }
    }

    /// The readings that a policy requests, and that `readings.names` lacks once all its changes apply.
    pub fn unkept_readings(&self, policy: &Description) -> Vec<String> {
        let names = self.latest_settings().reading_names;
        policy.readings().filter(|name| !names.contains(name)).collect()
    }
}
