//! Applies the policies and settings of the config file to the cluster, if the file may change them.
//!
//! Policies and settings belong to the cluster. A file changes them only if its content differs from the last time that
//! this super read it, and only in a group of one super. Otherwise the super only logs how the file differs from the
//! cluster. So a restored cluster, or a group that shrank to one super, preserves its policies and settings. See
//! `protocol.md#policy-changes` and `protocol.md#settings`. With `run --watch-config`, edits also apply in a group.

use std::collections::BTreeMap;

use config::{Component, Config, PolicySource, builtin};
use kernel::policies::decide::Slot;
use kernel::{AuthMethod, Command, Digest, FeatureLevel, Operation, RaiseLevel, SettingChange, State};

use super::pending::PendingChange;
use super::staging::digest_of;
use super::{PolicyError, PolicyManager, ProposalResult, describe_memory_reset, describe_rejection};

/// The policies and settings in a config file.
#[derive(Clone, Debug, Default)]
pub(super) struct FileContent {
    settings: Vec<SettingChange>,
    policies: BTreeMap<Slot, Digest>,
    /// The policies that were in the slots' last rollbacks when the file was read.
    rolled_back: Vec<Digest>,
}

#[derive(Clone, Debug, Default)]
pub struct ReloadResult {
    /// The result for each slot that the config names.
    pub slots: Vec<(Slot, ProposalResult)>,
    /// The cluster settings that the file changed, as `key = value`. Settings that were removed from the file are not
    /// included.
    pub settings: Vec<String>,
    /// Why the cluster rejected the settings; `None` = it accepted them.
    pub settings_refused: Option<String>,
}

impl PolicyManager {
    /// Applies changed policies and settings of the config file if this is the only super of the group. Otherwise logs
    /// how the file differs from the cluster.
    pub async fn apply_file(&self, config: &Config) -> Result<ReloadResult, PolicyError> {
        let _guard = self.inner.change_lock.lock().await;
        let content = self.read_file_content(config).await?;
        let last = self.inner.last_file.lock().replace(content.clone());
        // A super that joins also sees a group of one for a moment: the founder, in the first entries of the log.
        let replica = self.inner.group.replica();
        if self.inner.group.members()?.iter().any(|member| Some(member.replica) != replica) {
            return self.compare_file(config).await;
        }
        self.raise_level_for_checks(config).await?;
        if !self.inner.group.read(State::follows_file) {
            // The cluster does not know the last content of the file. So only differences from the content that this
            // process read before count as changes. There are none if this is the first read since the start.
            self.store_file_content(last.as_ref().unwrap_or(&content)).await?;
            if last.is_none() {
                let result = self.compare_file(config).await?;
                self.stage_builtins(config).await?;
                return Ok(result);
            }
        }
        let mut result = self.apply_settings(content.settings).await?;
        result.slots = self.apply_policies(config, differs_from_stored_file).await?;
        self.stage_builtins(config).await?;
        Ok(result)
    }

    /// The feature level normally rises after the first round, which is too late for a file that configures checks. The
    /// only super of a group needs no reports to know what all supers support.
    async fn raise_level_for_checks(&self, config: &Config) -> Result<(), PolicyError> {
        let has_checks = config.policies.contains_key(&Slot::Check)
            || config.configured_settings.iter().any(|(key, _)| key.starts_with("checks."));
        if has_checks && !self.inner.group.read(|state| state.has_level(Slot::Check.level())) {
            let raise = RaiseLevel { level: FeatureLevel::NEWEST, now_ms: self.inner.group.now_ms() };
            self.propose("raising the feature level", Command::RaiseLevel(raise)).await?;
        }
        Ok(())
    }

    /// Applies the edits of the config file since this process last read it, in a group of any size. Other supers may
    /// apply the same edits at the same time.
    pub async fn apply_file_edits(&self, config: &Config) -> Result<ReloadResult, PolicyError> {
        let _guard = self.inner.change_lock.lock().await;
        self.inner.group.linearizable().await?;
        let mut content = self.read_file_content(config).await?;
        let last = self.inner.last_file.lock().clone();
        let mut last = last.unwrap_or_else(|| content.clone());
        let changes = self.inner.group.read(|state| state.edited_settings(&last.settings, &content.settings));
        let settings = changes.iter().map(|change| format!("{} = {}", change.key, change.value)).collect();
        let mut result = if changes.is_empty() {
            ReloadResult::default()
        } else {
            self.propose_settings(Operation::ChangeSettings(changes), settings).await?
        };
        if result.settings_refused.is_some() {
            // Once the file is corrected, its valid edits must count as edits too.
            content.settings.clone_from(&last.settings);
        }
        last.policies.retain(|slot, _| config.policies.contains_key(slot));
        for (slot, policy) in &content.policies {
            // The edit reaches this super late: another super has applied it, and an operator has rolled it back.
            if content.rolled_back.contains(policy) && !last.rolled_back.contains(policy) {
                last.policies.insert(*slot, *policy);
            }
        }
        // An edited policy replaces the earlier one here only when its change ends, see `mark_applied`.
        *self.inner.last_file.lock() = Some(FileContent { policies: last.policies.clone(), ..content });
        result.slots = self.apply_policies(config, |_, slot, _, file| last.policies.get(&slot) != Some(&file)).await?;
        Ok(result)
    }

    /// Begins a change for each slot whose policy `is_edit` selects, and compares the others with the cluster. A
    /// pending change continues as long as the file names its policy.
    async fn apply_policies(
        &self,
        config: &Config,
        is_edit: impl Fn(&State, Slot, &PolicySource, Digest) -> bool,
    ) -> Result<Vec<(Slot, ProposalResult)>, PolicyError> {
        self.pending().retain(|slot, _| config.policies.contains_key(slot));
        let mut results = Vec::new();
        for (&slot, source) in &config.policies {
            let result = match self.read_source(source).await? {
                Ok(bytes) => {
                    let file = digest_of(&bytes, &source.config);
                    let pending = self.pending().get(&slot).filter(|change| change.policy == file).cloned();
                    let change = pending.or_else(|| {
                        self.inner.group.read(|state| {
                            is_edit(state, slot, source, file)
                                .then(|| PendingChange::new(state, slot, source, bytes, AuthMethod::File))
                        })
                    });
                    if let Some(change) = change {
                        results.push((slot, self.advance_file_change(change).await?));
                        continue;
                    }
                    self.inner.group.read(|state| compare_policy(state, slot, file))
                }
                Err(refused) => refused,
            };
            self.pending().remove(&slot);
            log_result(slot, source, &result);
            results.push((slot, result));
        }
        Ok(results)
    }

    /// Records that the change to this policy has ended, so that reading the same file again is no edit.
    pub(super) async fn mark_applied(&self, slot: Slot, policy: Digest) -> Result<(), PolicyError> {
        if self.inner.group.read(State::follows_file) {
            self.operate(AuthMethod::File, "config file", Operation::StoreFilePolicy { slot, policy }).await?;
        }
        if let Some(last) = self.inner.last_file.lock().as_mut() {
            last.policies.insert(slot, policy);
        }
        Ok(())
    }

    async fn read_file_content(&self, config: &Config) -> Result<FileContent, PolicyError> {
        let change = |(key, value): &(String, String)| SettingChange { key: key.clone(), value: value.clone() };
        let rolled_back = self.inner.group.read(|state| {
            Slot::ALL.into_iter().filter_map(|slot| state.slot(slot).row.last_rollback.as_ref()?.from).collect()
        });
        let settings = config.configured_settings.iter().map(change).collect();
        let mut content = FileContent { settings, policies: BTreeMap::new(), rolled_back };
        for (slot, source) in &config.policies {
            if let Ok(bytes) = self.read_source(source).await? {
                content.policies.insert(*slot, digest_of(&bytes, &source.config));
            }
        }
        Ok(content)
    }

    /// Stores the file's content in the cluster, so that only later changes of the file apply.
    async fn store_file_content(&self, content: &FileContent) -> Result<(), PolicyError> {
        for (slot, policy) in &content.policies {
            if self.inner.group.read(|state| state.slot(*slot).row.file_policy) != Some(*policy) {
                let operation = Operation::StoreFilePolicy { slot: *slot, policy: *policy };
                self.operate(AuthMethod::File, "config file", operation).await?;
            }
        }
        // This must be the last step: once it is committed, later changes of the file apply to the cluster.
        self.operate(AuthMethod::File, "config file", Operation::ApplyFileSettings(content.settings.clone())).await?;
        Ok(())
    }

    /// Logs where the file differs from the cluster.
    async fn compare_file(&self, config: &Config) -> Result<ReloadResult, PolicyError> {
        let differences: Vec<_> = self.inner.group.read(|state| {
            let value = |key: &str| state.meta.settings.value(key);
            let settings = config.configured_settings.iter().map(|(key, in_file)| (key, in_file, value(key)));
            settings
                .filter_map(|(key, in_file, in_cluster)| {
                    Some((key.clone(), in_file.clone(), in_cluster.filter(|value| value != in_file)?))
                })
                .collect()
        });
        for (key, file, cluster) in &differences {
            tracing::warn!(
                key,
                file,
                cluster,
                "config file differs from the cluster setting; the cluster setting applies. To change it: pingward \
                 cluster set {key} {file}"
            );
        }
        let slots = self.apply_policies(config, |_, _, _, _| false).await?;
        Ok(ReloadResult { slots, settings: Vec::new(), settings_refused: None })
    }

    /// Applies the settings that changed in the file since it was last read.
    async fn apply_settings(&self, file_settings: Vec<SettingChange>) -> Result<ReloadResult, PolicyError> {
        let (new, effects) = self.inner.group.read(|state| {
            let mut changes = state.changed_file_settings(&file_settings);
            // Invalid settings have no effects. The cluster rejects them when they are proposed below.
            let mut effects = state.preview_settings(&changes).unwrap_or_default();
            // The file's check is staged after its settings. If it has none, an alert reports that.
            effects.retain(|effect| effect.setting != "checks.mode" || state.active(Slot::Check).is_some());
            changes.retain(|change| {
                let is_in_file = file_settings.iter().any(|setting| setting.key == change.key);
                is_in_file && state.meta.settings.value(&change.key).as_ref() != Some(&change.value)
            });
            let new: Vec<String> = changes.iter().map(|change| format!("{} = {}", change.key, change.value)).collect();
            (new, effects)
        });
        for effect in &effects {
            let (setting, members) = (effect.setting, effect.members);
            tracing::warn!(setting, members, "the config file changes a setting: {}", effect.text);
        }
        self.propose_settings(Operation::ApplyFileSettings(file_settings), new).await
    }

    /// Returns `new` if the cluster accepts the operation, and otherwise its reason.
    async fn propose_settings(&self, operation: Operation, new: Vec<String>) -> Result<ReloadResult, PolicyError> {
        match self.operate(AuthMethod::File, "config file", operation).await {
            Ok(_) => Ok(ReloadResult { settings: new, ..ReloadResult::default() }),
            Err(PolicyError::Rejected { reject, .. }) => {
                let why = describe_rejection(&reject);
                tracing::warn!(why, "settings of the config file rejected; the cluster's settings stay");
                Ok(ReloadResult { settings_refused: Some(why), ..ReloadResult::default() })
            }
            Err(error) => Err(error),
        }
    }

    async fn stage_builtins(&self, config: &Config) -> Result<(), PolicyError> {
        for slot in config.policies.keys() {
            match self.stage_builtin(*slot).await {
                Err(error @ PolicyError::Rejected { .. }) => {
                    tracing::warn!(slot = slot.name(), %error, "cannot stage the builtin policy");
                }
                result => result?,
            }
        }
        Ok(())
    }

    /// Stages the slot's builtin policy with its default config, if that was not done before. An automatic rollback
    /// ends with this policy, so its config must not come from the config file, which may be the cause of the faults.
    async fn stage_builtin(&self, slot: Slot) -> Result<(), PolicyError> {
        let Some(builtin) = builtin::for_slot(slot) else { return Ok(()) };
        let source =
            PolicySource { component: Component::Builtin(builtin.name.to_owned()), config: builtin.config.to_owned() };
        let Ok(bytes) = self.read_source(&source).await? else { return Ok(()) };
        let policy = digest_of(&bytes, &source.config);
        if self.inner.group.read(|state| state.slot(slot).row.builtin) == Some(policy) {
            return Ok(());
        }
        let is_staged = self.inner.group.read(|state| state.policies.contains_key(&policy));
        if !is_staged && let Err(findings) = self.stage(slot, bytes, &source.config, AuthMethod::File, None).await? {
            tracing::warn!(
                slot = slot.name(),
                ?findings,
                "the builtin policy fails admission with the current settings"
            );
            return Ok(());
        }
        self.operate(AuthMethod::File, "builtin", Operation::SetBuiltin { slot, policy }).await?;
        Ok(())
    }
}

/// Whether the policy differs from the one that the cluster has stored for the file of its only super.
fn differs_from_stored_file(state: &State, slot: Slot, source: &PolicySource, file: Digest) -> bool {
    let row = &state.slot(slot).row;
    let Some(stored) = row.file_policy else { return true };
    let is_current = row.active == Some(stored) || state.slot(slot).row.target() == Some(stored);
    // A new version of a builtin is no edit of the file. It replaces the old version, but not an operator's choice.
    stored != file && (is_current || !is_earlier_version(stored, source))
}

fn compare_policy(state: &State, slot: Slot, file: Digest) -> ProposalResult {
    if state.slot(slot).row.target() == Some(file) {
        ProposalResult::Unchanged { policy: file }
    } else {
        ProposalResult::OverriddenByCluster { file, active: state.slot(slot).row.active }
    }
}

pub(super) fn log_result(slot: Slot, source: &PolicySource, outcome: &ProposalResult) {
    let (slot, component) = (slot.name(), source.component.to_string());
    match outcome {
        ProposalResult::Unchanged { policy } => tracing::info!(slot, component, %policy, "policy unchanged"),
        ProposalResult::OverriddenByCluster { file, active } => {
            let active = active.map(|active| active.to_string());
            let active = active.as_deref().unwrap_or("none");
            tracing::warn!(
                slot, component, %file, active,
                "config file names another policy than the cluster; the cluster's policy applies. To change it: \
                 pingward policy stage, then activate"
            );
        }
        // The log of the start names the policies of a new cluster.
        ProposalResult::Scheduled(s) if s.first_round.0 == 1 => {}
        ProposalResult::Scheduled(s) => {
            let memory = describe_memory_reset(s.memory_empty, s.strikes_reset);
            tracing::info!(
                slot, component, policy = %s.policy, name = s.name, from = s.first_round.0, memory,
                "policy scheduled"
            );
        }
        ProposalResult::Waiting(waiting) => {
            let why = waiting.alert().summary;
            tracing::info!(slot, component, why, "policy change pending; keeping the active policy meanwhile");
        }
        ProposalResult::Refused { findings, .. } => {
            let why = findings.join("; ");
            tracing::error!(slot, component, why, "policy rejected; keeping the active policy");
        }
    }
}

/// Whether an earlier release read this source as that policy.
fn is_earlier_version(policy: Digest, source: &PolicySource) -> bool {
    let Component::Builtin(name) = &source.component else { return false };
    let config = Digest::of(source.config.as_bytes());
    builtin::earlier_versions(name).into_iter().any(|component| Digest::of_policy(component, config) == policy)
}
