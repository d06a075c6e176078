//! `policy apply`: gives a cluster the policies of a file.
//!
//! Nothing reaches the log before every policy is built, tested and previewed, and the user has agreed.

mod compare;
mod preview;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use api::problem::Code;
use api::view::{PolicyVerdict, Rounds, StagedView};
use clap::Args;
use commands::block_on;
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::publicity::PublicityOptions;
use commands::options::values::reason;
use commands::text::{note, pairs, sentences};
use kernel::Feature;
use kernel::base::limits::NOTICE_ROUNDS;
use kernel::policies::interface::Slot;
use serde_json::{Value, json};

use self::compare::{FilePolicy, SlotPlan, SlotState, compare};
use self::preview::{plan_json, plan_text, preview, remarks_text, splits_text};
use super::activate::{ActivationOptions, confirm_verdict};
use super::approve::{approve_command, signers_text};
use super::readiness::wait_until_active;
use super::stage::removed_text;
use super::upload;
use crate::commands::author::component::create_engine;
use crate::commands::author::policy_file::read_policy_file;
use crate::commands::author::test::run_project_cases;

/// Give the cluster the policies of a file: build, test, preview, and activate all changes in one round
///
/// Each section [policy.SLOT] is a whole policy. Its `component` is builtin:NAME, a component file, or a project's
/// folder; its `config` is public. A slot that the file omits stays as it is.
///
/// The command builds each project, runs its cases, and tries each changed policy but a check on the past. It prints a
/// line for each slot, and asks. Then it schedules all changes or none, and waits until they decide. With a notice
/// period, it ends when they are scheduled. A second run changes nothing.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy apply policies.toml
  pingward policy apply policies.toml --dry-run
  pingward policy apply policies.toml --yes --api https://ward1.example.org:8443 --token-file ci.token")]
pub struct Apply {
    /// A TOML file, such as policies.toml or a node.toml; paths in it are relative to its folder
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Stop after the preview
    #[arg(long)]
    dry_run: bool,
    /// Only compare: exit with 1 if the cluster differs from the file
    #[arg(long, conflicts_with = "dry_run")]
    check: bool,
    /// Reason, stored in the change log
    #[arg(long, value_parser = reason, default_value = "applied from a file")]
    reason: String,
    #[command(flatten)]
    publicity: PublicityOptions,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

/// A policy of the file that the cluster has staged.
struct StagedPolicy {
    slot: Slot,
    view: StagedView,
}

impl Apply {
    pub fn run(self) -> Result<(), Failure> {
        let sources = read_policy_file(&self.file)?;
        let api = if self.check { self.connection.api()? } else { self.connection.operator_api()? };
        let policies: Vec<FilePolicy> =
            sources.into_iter().map(|(slot, source)| FilePolicy::build(slot, source)).collect::<Result<_, _>>()?;

        let mut plans = block_on(compare(&api, policies))?;
        if self.check {
            return self.report_differences(&plans);
        }

        for plan in &mut plans {
            plan.refuse_if_replaced(&self.connection.as_typed())?;
            plan.passed_cases = self.run_cases(&plan.policy)?;
        }
        block_on(self.apply(&api, plans))
    }

    fn report_differences(&self, plans: &[SlotPlan]) -> Result<(), Failure> {
        self.connection.output.print(&answer(plans, None), |_| slots_text(plans))?;

        let differing = plans.iter().filter(|plan| plan.state == SlotState::Differs);
        let slots: Vec<&str> = differing.map(|plan| plan.policy.slot.name()).collect();
        if slots.is_empty() {
            return Ok(());
        }
        let message = format!("the cluster differs from the file in: {}", slots.join(", "));
        let hint = "`pingward policy apply FILE --dry-run` shows the changes";
        Err(Failure::new(message, hint).at(self.file.display().to_string()))
    }

    /// The number of cases, which have all passed. `None` unless the policy is a project.
    fn run_cases(&self, policy: &FilePolicy) -> Result<Option<usize>, Failure> {
        let Some(project) = policy.project() else { return Ok(None) };
        let engine = create_engine()?;
        let report = run_project_cases(&engine, project, policy.slot, &policy.component, self.connection.output)?;
        let Some(report) = report else { return Ok(Some(0)) };
        report.require_passed()?;
        Ok(Some(report.total()))
    }

    async fn apply(&self, api: &ApiClient, mut plans: Vec<SlotPlan>) -> Result<(), Failure> {
        for plan in plans.iter_mut().filter(|plan| plan.state == SlotState::Differs) {
            plan.preview = Some(Box::pin(preview(api, &self.file, &plan.policy, self.publicity)).await?);
        }

        let output = self.connection.output;
        let splits = splits_text(&plans);
        let text = slots_text(&plans) + &plans.iter().map(remarks_text).collect::<String>() + &splits;
        if self.dry_run || plans.iter().all(|plan| plan.state != SlotState::Differs) {
            if !self.dry_run {
                finish_earlier_run(api, &plans).await?;
            }
            return output.print(&answer(&plans, None), |_| text + "nothing was changed\n");
        }

        // A policy of the file that is scheduled already keeps its round, because owners have been told of it.
        let changes: Vec<&SlotPlan> = plans.iter().filter(|plan| plan.state == SlotState::Differs).collect();
        if changes.len() > 1 && api.cluster_has(Feature::JointActivation).await? == Some(false) {
            let message = "nothing was changed, because not all supers can change several slots at once";
            return Err(Failure::new(message, "upgrade all supers, or change one slot at a time"));
        }

        self.confirm.preview(output, &text)?;
        let has_concerns = plans.iter().any(|plan| shown_verdict(plan).needs_confirmation());
        self.confirm.ask(match (splits.is_empty(), has_concerns) {
            (false, _) => "This splits a joint change. Apply the file despite the warning?",
            (true, true) => "Apply the file despite the warning?",
            (true, false) => "Apply the file?",
        })?;

        let (staged, staging_time) = Box::pin(self.stage(api, &changes)).await?;
        require_approvals(&staged)?;

        let policies: Vec<(Slot, &str)> = staged.iter().map(|it| (it.slot, it.view.digest.as_str())).collect();
        let options = ActivationOptions::earliest(self.reason.clone());
        let round = Box::pin(options.schedule_when_ready(api, &policies, staging_time)).await?.round;
        let is_active = wait_unless_announced(api, &policies, round).await.map_err(|it| it.with("round", round))?;
        output.print(&answer(&plans, Some(round)), |_| sentences(&result_text(&policies, round, is_active)))
    }

    /// Stages the policies. Also returns the longest time that one of them took.
    async fn stage(&self, api: &ApiClient, changes: &[&SlotPlan]) -> Result<(Vec<StagedPolicy>, Duration), Failure> {
        let mut staged = Vec::new();
        let mut longest = Duration::ZERO;
        for plan in changes {
            let FilePolicy { slot, source, component } = &plan.policy;
            let route = format!("/v1/policies/{slot}");
            let began = Instant::now();
            let answer = Box::pin(upload::send(api, &route, component, &source.config, self.publicity)).await?;
            longest = longest.max(began.elapsed());

            let view: StagedView = decode(&answer)?;
            self.connection.output.explain(&removed_text(&view))?;
            confirm_verdict(&new_concerns(view.verdict(), &shown_verdict(plan)), self.confirm)?;
            staged.push(StagedPolicy { slot: *slot, view });
        }
        Ok((staged, longest))
    }
}

/// The verdict that the user has seen before the question.
fn shown_verdict(plan: &SlotPlan) -> PolicyVerdict {
    plan.preview.as_ref().and_then(|preview| preview.view.verdict.clone()).unwrap_or_default()
}

/// The cluster can change while the user reads the preview, and a super of release 0.15.0 warns only when it stages.
/// Texts name rounds and counts, which change all the time, so only kinds are compared.
fn new_concerns(mut verdict: PolicyVerdict, shown: &PolicyVerdict) -> PolicyVerdict {
    verdict.concerns.retain(|concern| shown.concerns.iter().all(|known| known.kind != concern.kind));
    verdict
}

/// Names every policy that lacks approvals. The cluster's own refusal would name only the first.
fn require_approvals(staged: &[StagedPolicy]) -> Result<(), Failure> {
    let mut lines = String::new();
    let mut unapproved = Vec::new();
    for StagedPolicy { slot, view } in staged {
        let Some(approvals) = view.approvals.as_ref().filter(|approvals| !approvals.approved) else { continue };
        let command = approve_command(slot.name(), &view.digest);
        lines.push_str(&format!("\n    {slot}: {}; approvers run `{command}`", signers_text(approvals)));
        unapproved.push(json!({ "slot": slot.name(), "digest": view.digest }));
    }

    if unapproved.is_empty() {
        return Ok(());
    }
    let message = "nothing was scheduled, because approvals are missing";
    let hint = format!("the policies stay staged; repeat this command when the approvers have signed:{lines}");
    Err(Failure::new(message, hint).with_code(Code::NotApproved).with("unapproved", unapproved))
}

/// A run that was interrupted while it waited has left its policies scheduled.
async fn finish_earlier_run(api: &ApiClient, plans: &[SlotPlan]) -> Result<(), Failure> {
    for plan in plans {
        if let SlotState::Scheduled(round) = plan.state {
            wait_unless_announced(api, &[(plan.policy.slot, plan.digest.as_str())], round).await?;
        }
    }
    Ok(())
}

/// Waits until the policies are active, unless a notice period delays their round. Returns whether it has waited.
async fn wait_unless_announced(api: &ApiClient, policies: &[(Slot, &str)], round: u64) -> Result<bool, Failure> {
    // Without this note, a lost connection would leave open how far the command has come.
    let explain = |_: &Failure| note(&format!("note: the change was scheduled for round {round}"));

    // `/v1/status` would not do: a super that does not lead may answer it with an earlier round.
    let newest: Rounds = api.read("/v1/rounds?limit=1").await.inspect_err(explain)?;
    if round > newest.rounds.last().map_or(0, |last| last.round) + NOTICE_ROUNDS {
        return Ok(false);
    }

    wait_until_active(api, policies).await.inspect_err(explain)?;
    Ok(true)
}

/// A line for each slot, also for those that the file omits.
fn slots_text(plans: &[SlotPlan]) -> String {
    let line = |slot: Slot| {
        let plan = plans.iter().find(|plan| plan.policy.slot == slot);
        (slot.name(), plan.map_or_else(|| "not in the file; stays as it is".into(), plan_text))
    };
    pairs(&Slot::ALL.map(line))
}

fn result_text(policies: &[(Slot, &str)], round: u64, is_active: bool) -> String {
    let slots: Vec<&str> = policies.iter().map(|(slot, _)| slot.name()).collect();
    let slots = slots.join(", ");
    if is_active {
        format!("active from round {round} on: {slots}")
    } else {
        format!("scheduled for round {round}, after the notice period: {slots}")
    }
}

/// `round` is the one for which this run has scheduled changes.
fn answer(plans: &[SlotPlan], round: Option<u64>) -> Value {
    json!({ "slots": plans.iter().map(plan_json).collect::<Value>(), "round": round })
}

#[cfg(test)]
mod tests {
    use api::kinds::ConcernKind;
    use api::view::PolicyConcern;

    use super::*;

    #[test]
    fn only_a_concern_that_the_preview_lacked_is_asked_about_again() {
        let shown = PolicyVerdict { concerns: vec![PolicyConcern::new(ConcernKind::Faults, "in round 7")] };
        let again = PolicyConcern::new(ConcernKind::Faults, "in round 9");
        let new = PolicyConcern::new(ConcernKind::ReplacesScheduled, "it replaces another");

        assert!(!new_concerns(PolicyVerdict { concerns: vec![again.clone()] }, &shown).needs_confirmation());
        assert_eq!(new_concerns(PolicyVerdict { concerns: vec![again, new.clone()] }, &shown).concerns, [new]);
    }
}
