//! Compares the parts of a file that `policy apply` does not change with the cluster, so that none is skipped in silence.

use api::kinds::ConcernKind;
use api::policies::PolicyConcern;
use api::settings::SettingsView;
use api::text::set_command;
use commands::text::sentences;
use config::PolicyFile;
use kernel::model::checks::CheckMode;
use kernel::model::policies::Slot;
use serde::Serialize;

use crate::policies::activate::mode_text;
use crate::policies::concerns::concerns_text;

/// What the file has beside its policies.
pub struct OtherKeys {
    pub differing: Vec<DifferingSetting>,
    pub notes: Vec<String>,
}

/// A cluster setting for which the file has another value than the cluster.
#[derive(Debug, Serialize)]
pub struct DifferingSetting {
    pub key: &'static str,
    file: String,
    /// `None` if the super does not know the key.
    cluster: Option<String>,
    /// Gives the cluster the file's value.
    command: String,
}

impl OtherKeys {
    /// `options` are those of the connection, which the commands need too.
    pub fn compare(file: &PolicyFile, cluster: &SettingsView, options: &str) -> Self {
        let settings = file.settings.iter().map(|(key, value)| DifferingSetting {
            key,
            file: value.clone(),
            cluster: cluster.latest(key),
            command: set_command(key, value) + options,
        });
        let differing = settings.filter(|setting| setting.cluster.as_ref() != Some(&setting.file)).collect();

        let mut notes = Vec::new();
        if file.policies.contains_key(&Slot::Check) {
            notes.push(format!("check: {}", mode_text(cluster)));
        }
        if !file.node_keys.is_empty() {
            let keys = file.node_keys.join(", ");
            notes
                .push(format!("these keys are not compared, because each node reads them from its own config: {keys}"));
        }
        Self { differing, notes }
    }

    pub fn concerns(&self) -> Vec<PolicyConcern> {
        self.differing.iter().map(DifferingSetting::concern).collect()
    }

    pub fn text(&self) -> String {
        let notes: String = self.notes.iter().map(|note| sentences(&format!("note: {note}"))).collect();
        notes + &concerns_text(&self.concerns(), None)
    }
}

impl DifferingSetting {
    fn concern(&self) -> PolicyConcern {
        let Self { key, file, cluster, command } = self;
        let Some(cluster) = cluster else {
            let text = format!("the file sets {key}, which this super does not know. Upgrade the supers first");
            return PolicyConcern::new(ConcernKind::SettingDiffers, text);
        };

        let mut text = format!(
            "{key} is {} in the file, but {} in the cluster, and this command changes only policies. Run `{command}`, or \
             correct the file",
            value_text(file),
            value_text(cluster)
        );
        // Enforcing first would stop all pay for lack of a check. Enforcing last would rely on a check that nobody has tried.
        if *key == "checks.mode" && file == CheckMode::Enforce.name() && cluster == CheckMode::Off.name() {
            text += ". It is safer to begin with `observe` in both places, which shows the nodes that would fail";
        }
        PolicyConcern::new(ConcernKind::SettingDiffers, text)
    }
}

fn value_text(value: &str) -> String {
    if value.is_empty() { "empty".into() } else { format!("`{value}`") }
}
