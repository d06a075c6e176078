//! Reports this super's config file to the cluster, and applies the edits that the cluster finds in it.
//!
//! The rule is [`kernel::rules::settings::config_file`]. A start, a reload and a task all run the same steps, and each step does
//! only what the state still lacks. So waiting adds nothing to the log, and a restart loses no edit.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::time::Instant;

use api::text::{set_command, stage_command};
use config::{Component, Config, PolicySource};
use kernel::model::policies::Slot;
use kernel::model::settings::config_file::{FileEntry, FileKey, FileReading, FileValue};
use kernel::{AuthMethod, Command, Digest, FeatureLevel, Operation, RaiseLevel, State};
use parking_lot::MutexGuard;
use server::NotLoaded;
use tokio_util::sync::CancellationToken;

use super::pending::{PendingChange, RETRY_INTERVAL};
use super::{Obstacle, PolicyError, PolicyManager, ProposalResult, Waiting, describe_rejection, ignore_retryable};

/// The config file as this process has last loaded it.
pub(super) struct LoadedFile {
    pub reading: FileReading,
    /// The entries at the start of this process.
    pub first_entries: BTreeMap<FileKey, FileEntry>,
    pub policies: BTreeMap<Slot, FilePolicy>,
    pub not_loaded: Option<NotLoaded>,
    pub loaded: Instant,
}

impl LoadedFile {
    pub fn has_slow_policy(&self) -> bool {
        self.policies.values().filter_map(|policy| policy.change.as_ref()).any(PendingChange::is_slow)
    }
}

/// The policy of one slot in the file.
#[derive(Clone)]
pub(super) struct FilePolicy {
    pub source: PolicySource,
    /// `None` if the component cannot be read.
    pub change: Option<PendingChange>,
    /// The result of the last attempt to read or apply it.
    pub result: Option<ProposalResult>,
    /// The version of the settings at that attempt. Other limits may admit a policy that was refused.
    pub settings_version: u64,
}

#[derive(Clone, Debug, Default)]
pub struct ReloadResult {
    /// The result for each slot that has a policy in the config.
    pub slots: Vec<(Slot, ProposalResult)>,
    /// Number of cluster settings that this super has changed.
    pub settings: usize,
}

impl PolicyManager {
    pub(super) fn file(&self) -> MutexGuard<'_, Option<LoadedFile>> {
        self.inner.file.lock()
    }

    /// Reads the components of a config, which replaces the one that was loaded before.
    pub(crate) async fn load_file(&self, config: &Config) -> Result<(), PolicyError> {
        let mut reading = FileReading::new(self.inner.node, &config.configured_settings);
        let mut policies = BTreeMap::new();

        for slot in Slot::ALL {
            let Some(source) = config.policies.get(&slot) else {
                reading.entries.insert(FileKey::Policy(slot), FileEntry::default());
                continue;
            };

            let mut policy = FilePolicy { source: source.clone(), change: None, result: None, settings_version: 0 };
            match self.read_source(source).await? {
                Ok(bytes) => {
                    let change = PendingChange::new(slot, source, bytes, AuthMethod::File);
                    reading.entries.insert(FileKey::Policy(slot), policy_entry(config, slot, change.policy));
                    policy.change = Some(change);
                }
                Err(refused) => {
                    log_result(slot, source, &refused);
                    policy.result = Some(refused);
                }
            }
            policies.insert(slot, policy);
        }

        let mut file = self.file();
        reading.is_new_super = file.as_ref().is_some_and(|file| file.reading.is_new_super);
        let (first_entries, not_loaded) = match file.take() {
            Some(before) => (before.first_entries, before.not_loaded),
            None => (reading.entries.clone(), None),
        };

        let edited = reading.entries.iter().filter(|(key, entry)| first_entries.get(key) != Some(entry));
        reading.unreported = edited.map(|(key, _)| key.clone()).collect();
        *file = Some(LoadedFile { reading, first_entries, policies, not_loaded, loaded: Instant::now() });
        Ok(())
    }

    /// Sets [`FileReading::is_new_super`] for the loaded file.
    pub(crate) fn set_new_super(&self, is_new_super: bool) {
        if let Some(file) = self.file().as_mut() {
            file.reading.is_new_super = is_new_super;
        }
    }

    /// Notes what the last reload has left out.
    pub(crate) fn set_not_loaded(&self, not_loaded: Option<NotLoaded>) {
        if let Some(file) = self.file().as_mut() {
            file.not_loaded = not_loaded;
        }
    }

    /// Whether this super commits without others. The seats would not tell, because a super that joins sees only the
    /// founder in the first entries of the log.
    pub(crate) fn is_alone(&self) -> bool {
        let members = self.inner.group.members().unwrap_or_default();
        let replica = self.inner.group.replica();
        matches!(members.as_slice(), [only] if Some(only.replica) == replica)
    }

    /// Loads a config while this super runs, and applies it.
    pub(crate) async fn reload_file(&self, config: &Config) -> Result<ReloadResult, PolicyError> {
        let _guard = self.inner.change_lock.lock().await;
        self.load_file(config).await?;
        self.apply_locked_file().await
    }

    /// Applies the edits of the loaded file as far as the cluster accepts them now, and logs the other differences.
    pub(crate) async fn apply_file(&self) -> Result<ReloadResult, PolicyError> {
        let _guard = self.inner.change_lock.lock().await;
        self.apply_locked_file().await
    }

    async fn apply_locked_file(&self) -> Result<ReloadResult, PolicyError> {
        if !self.inner.group.read(State::is_created) {
            return Ok(ReloadResult::default());
        }

        self.inner.group.linearizable().await?;
        let settings = self.apply_edits().await?;
        Ok(ReloadResult { slots: self.compare_file(), settings })
    }

    /// Applies edits as soon as the cluster accepts them, until the node drains.
    ///
    /// # Errors
    /// [`PolicyError`] when the group has ended.
    pub async fn run_file_edits(self, draining: CancellationToken) -> Result<(), PolicyError> {
        let work = async {
            loop {
                let guard = self.inner.change_lock.lock().await;
                ignore_retryable(self.apply_edits().await.map(drop))?;
                drop(guard);
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        };

        tokio::select! {
            biased;
            () = draining.cancelled() => Ok(()),
            result = work => result,
        }
    }

    /// Returns the number of changed settings.
    async fn apply_edits(&self) -> Result<usize, PolicyError> {
        self.report_file().await?;
        let settings = self.apply_settings().await?;
        for slot in Slot::ALL {
            self.apply_policy(slot).await?;
        }
        Ok(settings)
    }

    async fn report_file(&self) -> Result<(), PolicyError> {
        let group = &self.inner.group;
        // The level normally rises after a round, but the first round needs the file's policies. A single super needs
        // no reports to know what all supers support.
        if group.read(|state| state.settings.level) < FeatureLevel::NEWEST && self.is_alone() {
            let raise = RaiseLevel { level: FeatureLevel::NEWEST, now_ms: group.now_ms() };
            self.propose("raising the feature level", Command::RaiseLevel(raise)).await?;
        }

        let Some(reading) = self.file().as_ref().map(|file| file.reading.clone()) else { return Ok(()) };
        if group
            .read(|state| state.accepts_file_of(reading.node) && (reading.is_new_super || !state.knows_file(&reading)))
        {
            self.operate(AuthMethod::File, "config file", Operation::ReadFile(Box::new(reading))).await?;
            self.set_new_super(false);
            // The leader can answer before this super has applied the command, and the next steps read the local state.
            group.linearizable().await?;
        }
        Ok(())
    }

    async fn apply_settings(&self) -> Result<usize, PolicyError> {
        let due = self.inner.group.read(|state| {
            let changes = state.pending_file_settings();
            if changes.is_empty() || state.check_file_settings(&changes).is_err() {
                return None;
            }

            let mut effects = state.preview_settings(&changes).unwrap_or_default();
            // The file's check is staged after its settings. If it has none, an alert reports that.
            effects.retain(|effect| effect.setting != "checks.mode" || state.active(Slot::Check).is_some());
            Some((changes, effects))
        });
        let Some((changes, effects)) = due else { return Ok(0) };

        match self.operate(AuthMethod::File, "config file", Operation::ChangeSettings(changes.clone())).await {
            // Another super was first, or the attempt has opened a request for approvals, which an alert reports.
            Err(PolicyError::Rejected { reject, .. }) => {
                tracing::debug!(why = describe_rejection(&reject), "settings of the config file not changed");
                return Ok(0);
            }
            result => result?,
        };

        for effect in effects {
            let setting = effect.setting;
            let members = effect.members;
            tracing::warn!(setting, members, "the config file changes a setting: {}", effect.text);
        }
        for change in &changes {
            let change = format!("{} = {}", change.key, change.value);
            tracing::info!(change, "cluster setting changed; it applies from the round after the next one");
        }
        Ok(changes.len())
    }

    async fn apply_policy(&self, slot: Slot) -> Result<(), PolicyError> {
        let policy = self.file().as_ref().and_then(|file| file.policies.get(&slot).cloned());
        let Some(FilePolicy { source, change: Some(mut change), result: before, settings_version: tried }) = policy
        else {
            return Ok(());
        };

        let (is_wanted, settings_version) =
            self.inner.group.read(|state| (change.ending(state).is_none(), state.settings.version));
        if !is_wanted {
            change.end_staging();
        }
        if !is_wanted || matches!(before, Some(ProposalResult::Refused { .. })) && tried == settings_version {
            return Ok(());
        }

        let result = self.advance(&mut change).await?;
        let is_repeated = matches!((&before, &result), (Some(ProposalResult::Waiting(old)), ProposalResult::Waiting(new))
            if discriminant(&old.obstacle) == discriminant(&new.obstacle));
        if !is_repeated {
            log_result(slot, &source, &result);
        }

        if let Some(file) = self.file().as_mut() {
            file.policies
                .insert(slot, FilePolicy { source, change: Some(change), result: Some(result), settings_version });
        }
        Ok(())
    }

    /// Logs where the file names other values than the cluster has, and returns the result of each slot.
    fn compare_file(&self) -> Vec<(Slot, ProposalResult)> {
        let file = self.file();
        let Some(LoadedFile { reading, policies, .. }) = file.as_ref() else { return Vec::new() };

        self.inner.group.read(|state| {
            for (key, entry) in reading.entries.iter().filter(|(_, entry)| entry.written != FileValue::Absent) {
                if !state.agrees_with_file(key, entry) && !state.is_pending_edit(key, &entry.effective) {
                    let command = command_for(key, entry, policies);
                    tracing::warn!(%key, command, "config file differs from the cluster; the cluster's value applies");
                }
            }

            let result = |policy: &FilePolicy| policy.result.clone().or_else(|| policy.change.as_ref()?.ending(state));
            policies.iter().filter_map(|(slot, policy)| Some((*slot, result(policy)?))).collect()
        })
    }
}

fn policy_entry(config: &Config, slot: Slot, policy: Digest) -> FileEntry {
    let written = match config.named_policy(slot) {
        None => FileValue::Absent,
        Some(PolicySource { component: Component::Builtin(name), config }) => FileValue::builtin(name, config),
        Some(PolicySource { component: Component::File(_), .. }) => FileValue::Policy(policy),
    };
    FileEntry { written, effective: FileValue::Policy(policy) }
}

/// The command that gives the cluster the value of an entry, which may be from another super's file.
pub(super) fn command_for(key: &FileKey, entry: &FileEntry, own: &BTreeMap<Slot, FilePolicy>) -> String {
    match (key, &entry.effective) {
        (FileKey::Setting(name), FileValue::Setting(value)) => set_command(name, value),
        (FileKey::Policy(slot), FileValue::Policy(digest)) => {
            match own.get(slot).filter(|own| own.change.as_ref().is_some_and(|change| change.policy == *digest)) {
                // Visitors read alerts, and the config of a check that is not stored may contain a credential.
                Some(own) if *slot == Slot::Check => {
                    stage_command(*slot, &PolicySource { config: "JSON".into(), ..own.source.clone() })
                }
                Some(own) => stage_command(*slot, &own.source),
                None => format!("pingward policy stage {slot} COMPONENT --policy-config JSON --activate"),
            }
        }
        // Only a check can be absent, and no command removes it.
        _ => set_command("checks.mode", "off"),
    }
}

fn log_result(slot: Slot, source: &PolicySource, outcome: &ProposalResult) {
    let slot = slot.name();
    let component = source.component.to_string();
    match outcome {
        ProposalResult::Unchanged { .. } | ProposalResult::OverriddenByCluster { .. } => {}
        // The log of the start names the policies of a new cluster.
        ProposalResult::Scheduled(s) if s.first_round.0 == 1 => {}
        ProposalResult::Scheduled(s) => {
            let memory = s.handover.summary();
            tracing::info!(
                slot, component, policy = %s.policy, name = s.name, from = s.first_round.0, memory,
                "policy scheduled"
            );
            for note in s.handover.notes() {
                tracing::info!(slot, component, note, "the scheduled policy copies memory");
            }
            for why in s.handover.warnings() {
                tracing::warn!(slot, component, why, "the scheduled policy abandons memory");
            }
        }
        ProposalResult::Waiting(waiting @ Waiting { obstacle: Obstacle::Concerns(_), .. }) => {
            let (why, remedy) = waiting.status_and_remedy();
            let hint = remedy.to_string();
            tracing::warn!(slot, component, why, hint, "policy needs a confirmation; keeping the active policy");
        }
        ProposalResult::Waiting(waiting) => {
            let why = waiting.to_string();
            tracing::info!(slot, component, why, "policy change pending; keeping the active policy meanwhile");
        }
        ProposalResult::Refused { findings, .. } => {
            let why = findings.join("; ");
            tracing::error!(slot, component, why, "policy rejected; keeping the active policy");
        }
    }
}
