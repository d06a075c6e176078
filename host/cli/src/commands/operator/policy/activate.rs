//! Activates a policy, for `policy activate` and for `policy stage --activate`.

use std::time::Duration;

use api::problem::Code;
use api::request::ActivateBody;
use api::view::{AlertCode, EffectiveFrom, HandoverView, PoliciesView, PolicyWarnings, StagedView, Status};
use clap::Args;
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::duration::duration_ms;
use commands::options::values::reason;
use commands::text::{field, note, sentences};
use http::Method;
use kernel::checks::CheckMode;
use kernel::policies::interface::Slot;
use serde_json::{Value, json};

use super::approve::{signers_line, with_approve_hint};
use super::find::find_policy;
use super::readiness::Progress;
use super::status::policies_of_slot;
use crate::commands::author::check::warnings_text;
use crate::commands::operator::change::diff_lines;
use crate::commands::operator::units::{rounds_for, settled_round};

/// How long a swap waits for all nodes, at least. After that, a node that is down must not delay it.
const PATIENCE: Duration = Duration::from_secs(10);

/// Activate a staged policy from a given round
///
/// The earliest round is two after the last settled one, or later if guardrails.notice_rounds requires more notice. A
/// majority of the supers must be ready. All nodes are notified in advance. If the cluster has approvers, enough of
/// them must have signed the policy, also in an emergency.
///
/// The super first tries the policy. If it would fail, pay nobody, exclude most nodes, refuse most records or
/// abandon the memory of an earlier policy, the command warns and asks.
///
/// `pingward policy stage --activate` stages and activates in one command.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy activate my-ban-rule --in 7d --reason \"as announced\"
  pingward policy activate 8a88e3dd --emergency --reason \"the active one bans every node\"")]
pub struct Activate {
    /// The policy's digest, at least 8 digits of it, or a name, which means the policy of that name that was staged last
    #[arg(value_name = "DIGEST")]
    digest: String,
    #[command(flatten)]
    options: ActivationOptions,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Activate {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let (slot, digest) = find_policy(&api, &self.digest).await?;
        confirm_swap(&api, slot, &digest, self.confirm).await?;
        let Activation { answer, summary, details } = self.options.activate(&api, slot, &digest).await?;
        self.connection.output.print(&answer, |_| sentences(&(summary + &details)))
    }
}

/// When and why a policy is activated.
#[derive(Debug, Args)]
#[group(id = "activation")]
pub struct ActivationOptions {
    /// The first round that the policy decides; the default is the earliest possible round
    #[arg(long, value_name = "N")]
    round: Option<u64>,
    /// Activate it after this time, such as 2h or 7d, instead of --round
    #[arg(long = "in", value_name = "DURATION", value_parser = duration_ms, conflicts_with = "round")]
    delay: Option<u64>,
    /// Skip the notice period; all nodes are notified of the emergency
    #[arg(long)]
    emergency: bool,
    /// Reason, stored in the change log
    #[arg(long, value_parser = reason, default_value = "activated by hand")]
    reason: String,
}

/// The result of an activation, for programs and for people.
pub struct Activation {
    pub answer: Value,
    pub summary: String,
    /// The differences and the approvers. `stage` has its own text for them.
    details: String,
}

impl ActivationOptions {
    /// Activates a policy that was just staged, once the cluster accepts it.
    pub async fn activate_when_ready(
        &self,
        api: &ApiClient,
        slot: Slot,
        staged: &StagedView,
        staging_time: Duration,
        confirm: ConfirmOptions,
    ) -> Result<Activation, Failure> {
        let digest = staged.digest.as_str();
        let policies: PoliciesView = api.read("/v1/policies").await?;
        let row = policies.slots.get(slot);

        // Another activation would clear the policy's faults. It is needed only to cancel another change.
        if row.scheduled.is_none()
            && row.active.as_ref().is_some_and(|active| active.digest == digest)
            && !has_waiting_edit(api).await?
        {
            let summary = format!("nothing changed: {digest} is already active in the {slot} slot");
            return Ok(Activation { answer: json!({ "round": null }), summary, details: String::new() });
        }

        ask_after(&staged.warnings, confirm)?;
        let mut progress = Progress::new(api, slot, digest);
        // The others compile about as long as the first super did. A leader that is not ready in time must step down.
        let patience = PATIENCE.max(2 * staging_time);
        progress.wait_at_most(if self.emergency { Duration::ZERO } else { patience }).await?;

        let activation = loop {
            match self.activate(api, slot, digest).await {
                Err(failure) if failure.has_code(Code::PolicyNotReady) && !progress.is_complete() => {
                    note(&format!("waiting: {}", failure.message));
                    progress.wait_for_next().await?;
                }
                result => break result?,
            }
        };

        let unready = progress.unready().join("; ");
        if !unready.is_empty() {
            note(&format!("warning: the policy is not ready on {unready}; see `pingward policy status`"));
        }
        Ok(activation)
    }

    async fn activate(&self, api: &ApiClient, slot: Slot, digest: &str) -> Result<Activation, Failure> {
        let policies = api.read("/v1/policies").await?;
        let policy = policies_of_slot(&policies, slot).into_iter().find(|policy| policy.digest == digest);
        let details = policy.map(|policy| diff_lines(&policy.diff) + &signers_line(policy.approvals.as_ref()));

        let round = match self.delay {
            // The round after the settled one has begun already.
            Some(ms) => Some(settled_round(api).await? + 2 + rounds_for(api, ms).await?),
            None => self.round,
        };
        let body =
            ActivateBody { digest: digest.into(), round, emergency: self.emergency, reason: self.reason.clone() };

        let mode = if slot == Slot::Check { mode_text(api).await } else { None };
        let sent = api.send(Method::POST, &format!("/v1/policies/{slot}/activate"), &body).await;
        let answer = sent.map_err(|failure| with_approve_hint(failure, slot, digest))?;
        let from: EffectiveFrom = decode(&answer)?;

        let effect = match mode {
            Some(mode) => format!("; {mode}"),
            None => handover_text(policy.and_then(|policy| policy.handover.as_ref())),
        };
        let summary = format!("{digest} decides the {slot} slot from round {} on{effect}", from.round);
        Ok(Activation { answer, summary, details: details.unwrap_or_default() })
    }
}

/// Whether an edit of a config file may still replace an active policy.
async fn has_waiting_edit(api: &ApiClient) -> Result<bool, Failure> {
    let status: Status = api.read("/v1/status").await?;
    let codes = [AlertCode::PolicyUnapproved, AlertCode::ConfigNotApplied].map(AlertCode::name);
    Ok(status.group.iter().flat_map(|group| &group.alerts).any(|alert| codes.contains(&&*alert.code)))
}

/// Lets the super try a stored policy, and asks if it warns.
pub async fn confirm_swap(api: &ApiClient, slot: Slot, digest: &str, confirm: ConfirmOptions) -> Result<(), Failure> {
    let tried = api.read::<PolicyWarnings>(&format!("/v1/policies/{slot}/warnings?digest={digest}")).await;
    let warnings = confirm.accept_preview(tried)?.warnings;
    if !warnings.is_empty() {
        note(warnings_text(&warnings).trim_end());
    }
    ask_after(&warnings, confirm)
}

fn ask_after(warnings: &[String], confirm: ConfirmOptions) -> Result<(), Failure> {
    if warnings.is_empty() { Ok(()) } else { confirm.ask("Activate the policy despite the warning?") }
}

/// The memory and strikes with which a policy begins, after a semicolon; empty if there is nothing to say.
pub fn handover_text(handover: Option<&HandoverView>) -> String {
    let summary = handover.and_then(|handover| handover.summary.as_ref());
    summary.map(|text| format!("; {}", field(text))).unwrap_or_default()
}

/// What an active check does in the cluster's mode; `None` if the mode cannot be read.
async fn mode_text(api: &ApiClient) -> Option<&'static str> {
    let status: Status = api.read("/v1/status").await.ok()?;
    Some(match status.group?.service_checks {
        None => "checks are off: `pingward cluster set checks.mode observe` starts them",
        Some(checks) if checks.mode == CheckMode::Enforce.name() => "a node that fails it is down",
        Some(_) => "its results are only observed",
    })
}
