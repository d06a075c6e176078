//! Alerts about edits of config files that have not applied. Each edit is in exactly one of them.

use std::time::Duration;

use kernel::model::approvals::ApprovalError;
use kernel::model::policies::Slot;
use kernel::model::settings::config_file::{FileKey, FileValue};
use kernel::rules::settings::config_file::{Hold, UnappliedEdit};
use kernel::{NodeId, Rejection, State};
use server::NotLoaded;

use super::config_file::{LoadedFile, command_for};
use super::{Obstacle, PolicyManager, ProposalResult, Waiting};
use crate::findings::{Answer, Answers};

/// A busy machine can take this long to compile a large component.
const STAGING_TIME: Duration = Duration::from_secs(300);

/// The edits that have not applied.
#[derive(Clone, Debug, Default)]
pub struct FileAlerts {
    /// Policies that wait for approvers, supers or validators.
    pub waiting: Vec<Waiting>,
    /// The other edits in the cluster's state, which all supers know.
    pub not_applied: Option<SharedEdits>,
    /// The edits that only this super knows.
    pub not_loaded: Option<LocalProblems>,
    /// Whether this super is still compiling a policy, and so cannot tell whether that edit applies.
    pub is_staging: bool,
}

impl FileAlerts {
    fn of(state: &State, file: &LoadedFile) -> Self {
        let mut waiting = Vec::new();
        let mut shared = Vec::new();
        let mut is_staging = false;
        let mut local = load_problems(state, file);

        let mut is_first_hand = false;
        let node = file.reading.node;
        for edit in state.unapplied_edits(&file.reading).iter().filter(|_| state.is_created()) {
            match waiting_policy(state, file, edit) {
                Some(policy) => waiting.push(policy),
                None if is_being_staged(file, edit) => is_staging = true,
                None if edit.supers == [node] && !state.accepts_file_of(node) => {
                    local.push(LocalProblem::Edit(edit_facts(state, file, edit)));
                }
                None => {
                    is_first_hand |= own_result(file, edit).is_some();
                    shared.push(edit_facts(state, file, edit));
                }
            }
        }

        Self {
            // A policy that takes long to compile can still be rejected.
            is_staging: is_staging || waiting.iter().any(|policy| policy.obstacle == Obstacle::Compiling),
            waiting,
            not_applied: (!shared.is_empty()).then_some(SharedEdits { edits: shared, is_first_hand }),
            not_loaded: (!local.is_empty()).then_some(LocalProblems(local)),
        }
    }

    pub(crate) fn policy_unapproved(&self) -> Answers<&Waiting> {
        let all: Answers<_> = self.waiting.iter().map(|policy| (policy.slot, Answer::Present(policy))).collect();
        all.conclusive_if(!self.is_staging)
    }

    pub(crate) fn config_not_applied(&self) -> Answer<&SharedEdits> {
        self.not_applied.as_ref().map_or(Answer::absent_if(!self.is_staging), Answer::Present)
    }

    pub(crate) fn config_not_loaded(&self) -> Answer<&LocalProblems> {
        self.not_loaded.as_ref().map_or(Answer::absent_if(!self.is_staging), Answer::Present)
    }
}

#[derive(Clone, Debug)]
pub struct SharedEdits {
    pub(crate) edits: Vec<Edit>,
    /// Whether this super has tried one of them, and so knows more than the leader.
    pub(crate) is_first_hand: bool,
}

#[derive(Clone, Debug)]
pub struct LocalProblems(pub(crate) Vec<LocalProblem>);

/// Visitors can read alerts, and an error may quote a secret of the file. So these facts have no error.
#[derive(Clone, Debug)]
pub(crate) enum LocalProblem {
    File(NotLoaded),
    /// The component of a slot cannot be read.
    Unreadable {
        slot: Slot,
        has_active: bool,
    },
    Edit(Edit),
}

#[derive(Clone, Debug)]
pub(crate) struct Edit {
    pub kind: EditKind,
    pub key: FileKey,
    /// The names of the supers whose files have it; `None` for this super while it has no seat.
    pub supers: Vec<Option<String>>,
    /// The command that gives the cluster this value.
    pub command: String,
    pub cause: EditCause,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum EditKind {
    Default,
    Deletion,
    FirstValue,
    Change,
}

/// Why an edit has not applied.
#[derive(Clone, Debug)]
pub(crate) enum EditCause {
    Held(Hold),
    Approvers {
        number: u64,
        signed: u32,
        needed: u32,
        missing: Vec<String>,
    },
    SettingsRejected(Box<Rejection>),
    NoAnswer,
    CheckHasNoDefault,
    PolicyRejected(Vec<String>),
    PolicyWaits(Waiting),
    Staging,
    /// Only a super with that file knows what has become of the policy.
    KnownElsewhere,
}

impl PolicyManager {
    /// The edits that have not applied, in the files of all supers.
    pub fn file_alerts(&self) -> FileAlerts {
        let file = self.file();
        file.as_ref().map(|file| self.inner.group.read(|state| FileAlerts::of(state, file))).unwrap_or_default()
    }
}

/// The result of this super's last attempt to apply the edit of a policy.
fn own_result<'a>(file: &'a LoadedFile, edit: &UnappliedEdit) -> Option<&'a ProposalResult> {
    let FileKey::Policy(slot) = &edit.key else { return None };
    file.policies.get(slot).filter(|_| edit.supers.contains(&file.reading.node))?.result.as_ref()
}

/// Whether this super is still compiling the policy of an edit, and has not taken unusually long.
fn is_being_staged(file: &LoadedFile, edit: &UnappliedEdit) -> bool {
    let is_own_policy =
        matches!(edit.entry.effective, FileValue::Policy(_)) && edit.supers.contains(&file.reading.node);
    is_own_policy && edit.hold.is_none() && own_result(file, edit).is_none() && file.loaded.elapsed() < STAGING_TIME
}

fn waiting_policy(state: &State, file: &LoadedFile, edit: &UnappliedEdit) -> Option<Waiting> {
    let (&FileKey::Policy(slot), &FileValue::Policy(policy), None) = (&edit.key, &edit.entry.effective, edit.hold)
    else {
        return None;
    };

    match (Obstacle::of(state, slot, policy), own_result(file, edit)) {
        (Some(obstacle), _) => Some(Waiting { slot, policy, obstacle }),
        // Only this super knows its verdict. The other alert exists on all supers, and takes its text from this one.
        (None, Some(ProposalResult::Waiting(Waiting { obstacle: Obstacle::Concerns(_), .. }))) => None,
        (None, Some(ProposalResult::Waiting(waiting))) => Some(waiting.clone()),
        (None, _) => None,
    }
}

fn edit_facts(state: &State, file: &LoadedFile, edit: &UnappliedEdit) -> Edit {
    let name = |node: &NodeId| {
        state.group.seats.iter().find(|row| row.holder.node == *node).map(|row| row.holder.display_name())
    };
    let kind = match (&edit.entry.written, &edit.key) {
        // A new cluster gets the default of a section that its file never had.
        (FileValue::Absent, FileKey::Policy(slot)) if state.slot(*slot).row.target().is_none() => EditKind::Default,
        (FileValue::Absent, _) => EditKind::Deletion,
        _ if edit.hold == Some(Hold::FirstFiles) => EditKind::FirstValue,
        _ => EditKind::Change,
    };

    Edit {
        kind,
        key: edit.key.clone(),
        supers: edit.supers.iter().map(name).collect(),
        command: command_for(&edit.key, &edit.entry, &file.policies),
        cause: edit_cause(state, file, edit),
    }
}

fn edit_cause(state: &State, file: &LoadedFile, edit: &UnappliedEdit) -> EditCause {
    if let Some(hold) = edit.hold {
        return EditCause::Held(hold);
    }
    if matches!(edit.key, FileKey::Setting(_)) {
        let changes = state.pending_file_settings();
        return match state.check_file_settings(&changes) {
            Err(Rejection::Approval(ApprovalError::Requested { number, signed, needed, missing, .. })) => {
                EditCause::Approvers { number, signed, needed, missing }
            }
            Err(rejection) if !changes.is_empty() => EditCause::SettingsRejected(Box::new(rejection)),
            Ok(()) | Err(_) => EditCause::NoAnswer,
        };
    }

    match own_result(file, edit) {
        _ if edit.entry.effective == FileValue::Absent => EditCause::CheckHasNoDefault,
        Some(ProposalResult::Refused { findings, .. }) => EditCause::PolicyRejected(findings.clone()),
        Some(ProposalResult::Waiting(waiting)) => EditCause::PolicyWaits(waiting.clone()),
        _ if edit.supers.contains(&file.reading.node) => EditCause::Staging,
        _ => EditCause::KnownElsewhere,
    }
}

fn load_problems(state: &State, file: &LoadedFile) -> Vec<LocalProblem> {
    let unreadable = file.policies.iter().filter(|(_, policy)| policy.change.is_none());
    let of_components = unreadable
        .map(|(slot, _)| LocalProblem::Unreadable { slot: *slot, has_active: state.slot(*slot).row.active.is_some() });
    file.not_loaded.iter().cloned().map(LocalProblem::File).chain(of_components).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use config::{Component, PolicySource};
    use kernel::model::settings::config_file::{FileEntry, FileReading};
    use kernel::{AuthMethod, Operation, testing};

    use super::super::config_file::FilePolicy;
    use super::super::pending::PendingChange;
    use super::*;

    impl FileAlerts {
        /// The alerts of the first super, whose file has a new ban policy. `component` is `None` if it is unreadable, and
        /// `result` is that of this process's last attempt to apply it.
        pub(crate) fn of_edit(state: &State, component: Option<&[u8]>, result: Option<ProposalResult>) -> Self {
            let slot = Slot::Ban;
            let source = PolicySource { component: Component::File("ban.wasm".into()), config: "{}".into() };
            let change = component.map(|bytes| PendingChange::new(slot, &source, bytes.into(), AuthMethod::File));

            let mut state = state.clone();
            let mut reading = FileReading::new(state.group.seats[0].holder.node, &[]);
            reading.entries.clear();
            for policy in
                [state.slot(slot).row.active, change.as_ref().map(|change| change.policy)].into_iter().flatten()
            {
                let value = FileValue::Policy(policy);
                reading.entries.insert(FileKey::Policy(slot), FileEntry { written: value.clone(), effective: value });
                let mut report = testing::decision(Operation::ReadFile(Box::new(reading.clone())), "config file", 0);
                report.by = AuthMethod::File;
                state.apply_next(&kernel::Command::Operate(report)).reply.unwrap();
            }

            let policies = BTreeMap::from([(slot, FilePolicy { source, change, result, settings_version: 0 })]);
            let first_entries = reading.entries.clone();
            let loaded = std::time::Instant::now();
            Self::of(&state, &LoadedFile { reading, first_entries, policies, not_loaded: None, loaded })
        }
    }
}
