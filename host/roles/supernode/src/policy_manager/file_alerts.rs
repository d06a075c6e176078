//! Alerts about edits of config files that have not applied. Each edit is in exactly one of them.

use std::time::Duration;

use api::view::{Alert, AlertCode};
use kernel::operator::config_file::{FileKey, FileValue, Hold, UnappliedEdit};
use kernel::policies::approval::ApprovalError;
use kernel::{Rejection, State};
use server::NotLoaded;

use super::config_file::{LoadedFile, command_for};
use super::{Obstacle, PolicyManager, ProposalResult, Waiting, describe_rejection};
use crate::findings::Findings;

/// A busy machine can take this long to compile a large component.
const STAGING_TIME: Duration = Duration::from_secs(300);
/// An alert describes this many problems, and counts the others.
const NAMED_PROBLEMS: usize = 8;

/// The edits that have not applied.
#[derive(Clone, Debug, Default)]
pub struct FileAlerts {
    /// Policies that wait for approvers, supers or validators.
    pub waiting: Vec<Waiting>,
    /// The other edits in the cluster's state, which all supers know.
    pub not_applied: Option<Alert>,
    /// The edits that only this super knows.
    pub not_loaded: Option<Alert>,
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
                    local.push(describe(state, file, edit));
                }
                None => {
                    is_first_hand |= own_result(file, edit).is_some();
                    shared.push(describe(state, file, edit));
                }
            }
        }

        Self {
            // A policy that takes long to compile can still be rejected.
            is_staging: is_staging || waiting.iter().any(|policy| policy.obstacle == Obstacle::Compiling),
            waiting,
            not_applied: combine(AlertCode::ConfigNotApplied, &shared).map(|alert| Alert { is_first_hand, ..alert }),
            not_loaded: combine(AlertCode::ConfigNotLoaded, &local),
        }
    }

    pub fn alerts(&self) -> impl Iterator<Item = Alert> {
        self.waiting.iter().map(Waiting::alert).chain(self.not_applied.clone()).chain(self.not_loaded.clone())
    }

    pub(crate) fn findings(&self) -> Findings {
        let mut findings = Findings::default();
        findings.extend(self.alerts());
        for code in [AlertCode::PolicyUnapproved, AlertCode::ConfigNotApplied, AlertCode::ConfigNotLoaded] {
            findings.rule_out_others(code, !self.is_staging);
        }
        findings
    }
}

/// One part of an alert.
struct FileProblem {
    what: String,
    remedy: String,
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

fn describe(state: &State, file: &LoadedFile, edit: &UnappliedEdit) -> FileProblem {
    let command = command_for(&edit.key, &edit.entry, &file.policies);
    let confirm = format!("to apply it, run `{command}`; otherwise write the cluster's value into the file");
    let (why, remedy) = match (edit.hold, &edit.key) {
        (Some(Hold::OtherFiles), _) => (
            "it may be an old copy, because other supers' files have another value".into(),
            format!("edit and reload their files too, or run `{command}`"),
        ),
        (Some(Hold::LaterDecision), _) => ("it may be an old copy, and would undo a later decision".into(), confirm),
        (Some(Hold::UnknownAge), _) => {
            ("it was made before all supers were upgraded, or before this one voted".into(), confirm)
        }
        (Some(Hold::FirstFiles), _) => (
            "the cluster has never had it, and the file with which a super joins or restores is no edit".into(),
            confirm,
        ),
        (None, FileKey::Setting(_)) => why_settings_wait(state),
        (None, FileKey::Policy(_)) if edit.entry.effective == FileValue::Absent => {
            ("a check has no default, so it still runs".into(), format!("put the section back, or run `{command}`"))
        }
        (None, FileKey::Policy(_)) => match own_result(file, edit) {
            Some(ProposalResult::Refused { findings, .. }) => {
                (format!("the policy is rejected: {}", findings.join("; ")), "correct the file, and reload it".into())
            }
            Some(ProposalResult::Waiting(waiting)) => {
                let (status, remedy) = waiting.status_and_remedy();
                (format!("the policy {status}"), remedy)
            }
            _ if edit.supers.contains(&file.reading.node) => (
                "this super is still staging the policy".into(),
                "see its log, and check the load of its machine".into(),
            ),
            _ => (
                "the policy is rejected, waits for a confirmation, or is still being staged".into(),
                "see `pingward status` on a super with that file; start it if it is down".into(),
            ),
        },
    };

    let name = |node| {
        let seat = state.meta.seats.iter().find(|row| row.holder.node == node);
        seat.map_or_else(|| "this super".into(), |row| row.holder.display_name())
    };
    let supers = edit.supers.iter().copied().map(name).collect::<Vec<_>>().join(", ");

    let kind = match (&edit.entry.written, &edit.key) {
        // A new cluster gets the default of a section that its file never had.
        (FileValue::Absent, FileKey::Policy(slot)) if state.slot(*slot).row.target().is_none() => "default",
        (FileValue::Absent, _) => "deletion",
        _ if edit.hold == Some(Hold::FirstFiles) => "value",
        _ => "edit",
    };

    FileProblem {
        what: format!("the {kind} of {} in the config file of {supers} has not applied: {why}", edit.key),
        remedy,
    }
}

/// The cause and its remedy.
fn why_settings_wait(state: &State) -> (String, String) {
    let changes = state.pending_file_settings();
    match state.check_file_settings(&changes) {
        Err(Rejection::Approval(ApprovalError::Requested { number, signed, needed, missing, .. })) => (
            format!("request {number} has {signed} of {needed} approvals"),
            format!("approvers ({}) run `pingward approve {number} --key FILE`", missing.join(", ")),
        ),
        Err(reject) if !changes.is_empty() => (describe_rejection(&reject), "correct the file, and reload it".into()),
        Ok(()) | Err(_) => ("the group has not answered".into(), "start the supers that are down".into()),
    }
}

/// Visitors can read alerts, and an error may quote a secret of the file. So only `config check` and the log show it.
fn load_problems(state: &State, file: &LoadedFile) -> Vec<FileProblem> {
    let invalid =
        |what| FileProblem { what, remedy: "`pingward config check` says why; correct it, and reload".into() };
    let of_file = file.not_loaded.iter().map(|not_loaded| match not_loaded {
        NotLoaded::Invalid(keys) => {
            let keys = if keys.is_empty() { String::new() } else { format!(" (it changes {})", keys.join(", ")) };
            invalid(format!("this super has not loaded its config file, and would not start with it{keys}"))
        }
        NotLoaded::NeedsRestart(keys) => FileProblem {
            what: format!("the edit of {} in this super's config file needs a restart", keys.join(", ")),
            remedy: "restart this super".into(),
        },
    });

    let unreadable = file.policies.iter().filter(|(_, policy)| policy.change.is_none());
    let of_components = unreadable.map(|(slot, _)| {
        let mut problem =
            invalid(format!("this super cannot read the component of [policy.{slot}] in its config file"));
        if state.slot(*slot).row.active.is_some() {
            problem.remedy.push_str(&format!(
                ". If the file is lost, `pingward policy restore-file {slot}` writes the active component there"
            ));
        }
        problem
    });
    of_file.chain(of_components).collect()
}

fn combine(code: AlertCode, problems: &[FileProblem]) -> Option<Alert> {
    let named = problems.iter().take(NAMED_PROBLEMS);
    let (mut whats, mut remedies): (Vec<_>, Vec<_>) = named.map(|it| (it.what.clone(), it.remedy.as_str())).unzip();
    if problems.len() > NAMED_PROBLEMS {
        whats.push(format!("and {} more", problems.len() - NAMED_PROBLEMS));
    }
    remedies.dedup();
    (!problems.is_empty()).then(|| code.alert(whats.join("; "), remedies.join("; ")))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use config::{Component, PolicySource};
    use kernel::operator::config_file::{FileEntry, FileReading};
    use kernel::policies::interface::Slot;
    use kernel::{AuthMethod, LogIndex, Operation, testing};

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
            let mut reading = FileReading::new(state.meta.seats[0].holder.node, &[]);
            reading.entries.clear();
            for policy in
                [state.slot(slot).row.active, change.as_ref().map(|change| change.policy)].into_iter().flatten()
            {
                let value = FileValue::Policy(policy);
                reading.entries.insert(FileKey::Policy(slot), FileEntry { written: value.clone(), effective: value });
                let mut report = testing::decision(Operation::ReadFile(Box::new(reading.clone())), "config file", 0);
                report.by = AuthMethod::File;
                state.apply(LogIndex(state.meta.applied.0 + 1), &kernel::Command::Operate(report)).reply.unwrap();
            }

            let policies = BTreeMap::from([(slot, FilePolicy { source, change, result, settings_version: 0 })]);
            let first_entries = reading.entries.clone();
            let loaded = std::time::Instant::now();
            Self::of(&state, &LoadedFile { reading, first_entries, policies, not_loaded: None, loaded })
        }
    }
}
