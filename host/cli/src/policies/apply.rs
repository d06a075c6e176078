//! `policy apply`: gives a cluster the policies of a file.
//!
//! Nothing reaches the log before every policy is built, tested and previewed, and the user has agreed.

mod compare;
mod preview;
mod settings;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use api::json::to_json;
use api::op;
use api::policies::{PolicyConcern, StagedView};
use api::problem::Code;
use api::rounds::Rounds;
use clap::Args;
use commands::block_on;
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::options::confirm::AcceptOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::publicity::PublicityOptions;
use commands::options::values::reason;
use commands::text::{note, pairs, sentences};
use kernel::base::limits::NOTICE_ROUNDS;
use kernel::model::policies::Slot;
use serde_json::{Value, json};

use self::compare::{FilePolicy, SlotPlan, SlotState, compare};
use self::preview::{plan_json, plan_text, preview, remarks_text, splits_text};
use self::settings::OtherKeys;
use super::activate::ActivationOptions;
use super::author::component::create_engine;
use super::author::policy_file::read_policy_file;
use super::author::test::run_project_cases;
use super::concerns::{ask_despite, concerns_text, confirm_policy, with_concerns};
use super::readiness::wait_until_active;
use super::stage::removed_text;
use super::upload;
use crate::approvals::policy::{approve_command, signers_text};

/// Give the cluster the policies of a file: build, test, preview, and activate all changes in one round
///
/// Each section [policy.SLOT] is a whole policy. Its `component` is builtin:NAME, a component file, or a project's
/// folder; its `config` is public. A slot that the file omits stays as it is.
///
/// The command builds each project, runs its cases, and tries each changed policy but a check on the past. It prints a
/// line for each slot, and asks. Then it schedules all changes or none, and waits until they decide. With a notice
/// period, it ends when they are scheduled. A second run changes nothing.
///
/// A concern stops the command, also with --yes; `pingward policy activate --help` lists the concerns. The file may have
/// any other key of a node.toml. The command changes no cluster setting, but one that differs is a concern too.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy apply policies.toml
  pingward policy apply policies.toml --dry-run
  pingward policy apply policies.toml --yes --api https://ward1.example.org:8443 --token-file ci.token")]
pub struct Apply {
    /// A TOML file, such as policies.toml or a node.toml; paths in it are relative to its folder
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Stop after the preview; exit with 1 if there is a concern
    #[arg(long)]
    dry_run: bool,
    /// Only compare: exit with 1 if the cluster differs from the file
    #[arg(long, conflicts_with_all = ["dry_run", "accept_warnings"])]
    check: bool,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason, default_value = "applied from a file")]
    reason: String,
    #[command(flatten)]
    publicity: PublicityOptions,
    #[command(flatten)]
    accept: AcceptOptions,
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
        let file = read_policy_file(&self.file)?;
        let api = if self.check { self.connection.api()? } else { self.connection.operator_api()? };
        let policies = file.policies.iter().map(|(slot, source)| FilePolicy::build(*slot, source.clone()));
        let policies: Vec<FilePolicy> = policies.collect::<Result<_, _>>()?;

        let mut plans = block_on(compare(&api, policies))?;
        let settings = block_on(api.read(op::Settings))?;
        let other_keys = OtherKeys::compare(&file, &settings, &self.connection.as_typed());
        if self.check {
            return self.report_differences(&plans, &other_keys);
        }

        for plan in &mut plans {
            plan.passed_cases = self.run_cases(&plan.policy)?;
        }
        block_on(self.apply(&api, plans, &other_keys))
    }

    fn report_differences(&self, plans: &[SlotPlan], other_keys: &OtherKeys) -> Result<(), Failure> {
        let remarks: String = plans.iter().map(remarks_text).collect();
        let text = slots_text(plans) + &remarks + &other_keys.text();
        self.connection.output.print(&answer(plans, other_keys, None), |_| text)?;

        let slots = plans.iter().filter(|plan| plan.state == SlotState::Differs).map(|plan| plan.policy.slot.name());
        let differing: Vec<&str> = slots.chain(other_keys.differing.iter().map(|setting| setting.key)).collect();
        if differing.is_empty() {
            return Ok(());
        }
        let message = format!("the cluster differs from the file in: {}", differing.join(", "));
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

    async fn apply(&self, api: &ApiClient, mut plans: Vec<SlotPlan>, other_keys: &OtherKeys) -> Result<(), Failure> {
        for plan in plans.iter_mut().filter(|plan| plan.state == SlotState::Differs) {
            let tried = Box::pin(preview(api, &self.file, &plan.policy, self.publicity)).await;
            // The policy may need a limit that only the file has.
            if tried.is_err() && !other_keys.differing.is_empty() {
                note(concerns_text(&other_keys.concerns(), None).trim_end());
            }
            plan.preview = Some(tried?);
        }

        let output = self.connection.output;
        let splits = splits_text(&plans);
        let remarks: String = plans.iter().map(remarks_text).collect();
        let text = slots_text(&plans) + &remarks + &splits + &other_keys.text();
        let of_policies = plans.iter().flat_map(SlotPlan::concerns).cloned();
        let concerns: Vec<PolicyConcern> = of_policies.chain(other_keys.concerns()).collect();

        // A policy of the file that is scheduled already keeps its round, because owners have been told of it.
        let changes: Vec<&SlotPlan> = plans.iter().filter(|plan| plan.state == SlotState::Differs).collect();
        if self.dry_run || changes.is_empty() {
            if !self.dry_run {
                finish_earlier_run(api, &plans).await?;
            }
            output.print(&answer(&plans, other_keys, None), |_| text + "nothing was changed\n")?;
            return self.require_no_concern(&concerns);
        }

        self.accept.confirm().preview(output, &text)?;
        let action = if splits.is_empty() { "Apply the file" } else { "This splits a joint change. Apply the file" };
        if concerns.is_empty() {
            self.accept.confirm().ask(&format!("{action}?"))?;
        }
        ask_despite(&concerns, action, self.accept)?;

        let (staged, staging_time) = Box::pin(self.stage(api, &changes)).await?;
        require_approvals(&staged)?;

        let policies: Vec<(Slot, &str)> = staged.iter().map(|it| (it.slot, it.view.digest.as_str())).collect();
        let options = ActivationOptions::earliest(self.reason.clone());
        let round = Box::pin(options.schedule_when_ready(api, &policies, staging_time)).await?.round;
        let is_active = wait_unless_announced(api, &policies, round).await.map_err(|it| it.with("round", round))?;
        output.print(&answer(&plans, other_keys, Some(round)), |_| sentences(&result_text(&policies, round, is_active)))
    }

    /// The result of a run that changes nothing, and so has no question to ask.
    fn require_no_concern(&self, concerns: &[PolicyConcern]) -> Result<(), Failure> {
        if self.accept.accepts_concerns() || !concerns.iter().any(PolicyConcern::stops_change) {
            return Ok(());
        }
        let failure = Failure::new(
            "there is a concern about this file",
            "correct the cause of the concern, or add --accept-warnings",
        );
        Err(with_concerns(failure, concerns).at(self.file.display().to_string()))
    }

    /// Stages the policies. Also returns the longest time that one of them took.
    async fn stage(&self, api: &ApiClient, changes: &[&SlotPlan]) -> Result<(Vec<StagedPolicy>, Duration), Failure> {
        let mut staged = Vec::new();
        let mut longest = Duration::ZERO;
        for plan in changes {
            let FilePolicy { slot, source, component } = &plan.policy;
            let call = op::Stage(*slot).into();
            let began = Instant::now();
            let answer = Box::pin(upload::send(api, &call, component, &source.config, self.publicity)).await?;
            longest = longest.max(began.elapsed());

            let view: StagedView = decode(&answer)?;
            self.connection.output.explain(&removed_text(&view))?;
            confirm_policy(&new_concerns(&view.verdict.concerns, plan.concerns()), Some(*slot), self.accept)?;
            staged.push(StagedPolicy { slot: *slot, view });
        }
        Ok((staged, longest))
    }
}

/// The cluster can change while the user reads the preview. Texts name rounds and counts, which change all the time, so
/// only kinds are compared.
fn new_concerns(now: &[PolicyConcern], shown: &[PolicyConcern]) -> Vec<PolicyConcern> {
    now.iter().filter(|concern| shown.iter().all(|known| known.kind != concern.kind)).cloned().collect()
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
    let newest: Rounds = api.read(op::Rounds.with("limit=1")).await.inspect_err(explain)?;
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
fn answer(plans: &[SlotPlan], other_keys: &OtherKeys, round: Option<u64>) -> Value {
    json!({
        "slots": plans.iter().map(plan_json).collect::<Value>(), "round": round,
        "settings": to_json(&other_keys.differing), "notes": other_keys.notes,
    })
}

#[cfg(test)]
mod tests {
    use api::kinds::ConcernKind;

    use super::*;

    #[test]
    fn only_a_concern_that_the_preview_lacked_is_asked_about_again() {
        let shown = [PolicyConcern::new(ConcernKind::Faults, "in round 7")];
        let again = PolicyConcern::new(ConcernKind::Faults, "in round 9");
        let new = PolicyConcern::new(ConcernKind::ReplacesScheduled, "it replaces another");

        assert_eq!(new_concerns(&[again, new.clone()], &shown), [new]);
    }
}
