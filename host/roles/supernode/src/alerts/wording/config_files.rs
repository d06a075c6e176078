//! The sentences about edits of config files that have not applied.

use api::action::ActionKind::{ApproveChange, CheckConfig, RestoreComponentFile, ShowStatus};
use api::action::{Action, Hint, Machine};
use api::hint;
use api::status::{Alert, AlertCode};
use kernel::rules::settings::config_file::Hold;
use server::NotLoaded;

use super::Wording;
use crate::policy_manager::file_alerts::{Edit, EditCause, EditKind, LocalProblem, LocalProblems, SharedEdits};
use crate::policy_manager::{Waiting, describe_rejection};

/// An alert describes this many problems, and counts the others.
const NAMED_PROBLEMS: usize = 8;
const CORRECT_FILE: &str = "correct the file, and reload it";

impl Wording for Waiting {
    fn alert(&self) -> Alert {
        let hint = hint![self.status_and_remedy().1, "; a super with that file then activates it"];
        AlertCode::PolicyUnapproved.alert(self.to_string(), hint).label("slot", self.slot)
    }
}

impl Wording for SharedEdits {
    fn alert(&self) -> Alert {
        let alert = combine(AlertCode::ConfigNotApplied, self.edits.iter().map(describe_edit));
        Alert { is_first_hand: self.is_first_hand, ..alert }
    }
}

impl Wording for LocalProblems {
    fn alert(&self) -> Alert {
        combine(AlertCode::ConfigNotLoaded, self.0.iter().map(describe_local))
    }
}

/// Each problem has a summary and a remedy.
fn combine(code: AlertCode, problems: impl ExactSizeIterator<Item = (String, Hint)>) -> Alert {
    let unnamed = problems.len().saturating_sub(NAMED_PROBLEMS);
    let (mut summaries, mut remedies): (Vec<String>, Vec<Hint>) = problems.take(NAMED_PROBLEMS).unzip();
    if unnamed > 0 {
        summaries.push(format!("and {unnamed} more"));
    }

    remedies.dedup();
    let separated = remedies.into_iter().flat_map(|remedy| [Hint::from("; "), remedy]).skip(1);
    code.alert(summaries.join("; "), Hint::join(separated))
}

fn describe_local(problem: &LocalProblem) -> (String, Hint) {
    let check = hint![CheckConfig, " says why; correct it, and reload"];
    match problem {
        LocalProblem::Edit(edit) => describe_edit(edit),
        LocalProblem::File(NotLoaded::Invalid(keys)) => {
            let keys = if keys.is_empty() { String::new() } else { format!(" (it changes {})", keys.join(", ")) };
            (format!("this super has not loaded its config file, and would not start with it{keys}"), check)
        }
        LocalProblem::File(NotLoaded::NeedsRestart(keys)) => (
            format!("the edit of {} in this super's config file needs a restart", keys.join(", ")),
            hint!["restart this super"],
        ),
        LocalProblem::Unreadable { slot, has_active } => {
            let restore =
                hint![". If the file is lost, ", RestoreComponentFile.of([slot]), " writes the active component there"];
            let summary = format!("this super cannot read the component of [policy.{slot}] in its config file");
            (summary, if *has_active { hint![check, restore] } else { check })
        }
    }
}

fn describe_edit(Edit { kind, key, supers, command, cause }: &Edit) -> (String, Hint) {
    let kind = match kind {
        EditKind::Default => "default",
        EditKind::Deletion => "deletion",
        EditKind::FirstValue => "value",
        EditKind::Change => "edit",
    };
    let supers: Vec<&str> = supers.iter().map(|name| name.as_deref().unwrap_or("this super")).collect();
    let (why, remedy) = describe_cause(cause, command);
    (format!("the {kind} of {key} in the config file of {} has not applied: {why}", supers.join(", ")), remedy)
}

fn describe_cause(cause: &EditCause, command: &str) -> (String, Hint) {
    let confirm = hint![format!("to apply it, run `{command}`; otherwise write the cluster's value into the file")];
    match cause {
        EditCause::Held(Hold::OtherFiles) => (
            "it may be an old copy, because other supers' files have another value".into(),
            hint![format!("edit and reload their files too, or run `{command}`")],
        ),
        EditCause::Held(Hold::LaterDecision) => {
            ("it may be an old copy, and would undo a later decision".into(), confirm)
        }
        EditCause::Held(Hold::UnknownAge) => {
            ("it was made before all supers were upgraded, or before this one voted".into(), confirm)
        }
        EditCause::Held(Hold::FirstFiles) => (
            "the cluster has never had it, and the file with which a super joins or restores is no edit".into(),
            confirm,
        ),
        EditCause::Approvers { number, signed, needed, missing } => (
            format!("request {number} has {signed} of {needed} approvals"),
            hint![format!("approvers ({}) run ", missing.join(", ")), ApproveChange.of([number])],
        ),
        EditCause::SettingsRejected(rejection) => (describe_rejection(rejection), hint![CORRECT_FILE]),
        EditCause::NoAnswer => ("the group has not answered".into(), hint!["start the supers that are down"]),
        EditCause::CheckHasNoDefault => (
            "a check has no default, so it still runs".into(),
            hint![format!("put the section back, or run `{command}`")],
        ),
        EditCause::PolicyRejected(findings) => {
            (format!("the policy is rejected: {}", findings.join("; ")), hint![CORRECT_FILE])
        }
        EditCause::PolicyWaits(waiting) => {
            let (status, remedy) = waiting.status_and_remedy();
            (format!("the policy {status}"), remedy)
        }
        EditCause::Staging => {
            ("this super is still staging the policy".into(), hint!["see its log, and check the load of its machine"])
        }
        EditCause::KnownElsewhere => (
            "the policy is rejected, waits for a confirmation, or is still being staged".into(),
            hint![
                "see ",
                Action::from(ShowStatus).on(Machine::Super),
                " on a super with that file; start it if it is down"
            ],
        ),
    }
}
