//! Activates policies, for `policy activate`, `policy stage --activate` and `policy apply`.

use std::time::Duration;

use api::change::EffectiveFrom;
use api::op;
use api::policies::{ActivateAllBody, ActivateBody, ActivatedPolicies, HandoverView, PoliciesView, StagedView};
use api::problem::Code;
use api::settings::SettingsView;
use api::status::{AlertCode, Status};
use clap::Args;
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::options::confirm::AcceptOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::duration::duration_ms;
use commands::options::values::reason;
use commands::text::{field, note, sentences};
use futures_util::future::select_all;
use kernel::model::checks::CheckMode;
use kernel::model::policies::Slot;
use serde_json::{Value, json};

use super::concerns::{ask_despite, confirm_stored};
use super::find::find_policy;
use super::readiness::Progress;
use super::status::policies_of_slot;
use crate::approvals::policy::{signers_line, with_approve_hint};
use crate::options::change::diff_lines;
use crate::options::units::{rounds_for, settled_round};

/// How long a swap waits for all nodes, at least. After that, a node that is down must not delay it.
const PATIENCE: Duration = Duration::from_secs(10);

/// Activate a staged policy from a given round
///
/// The earliest round is two after the last settled one, or later if guardrails.notice_rounds requires more notice. A
/// majority of the supers must be ready. All nodes are notified in advance. If the cluster has approvers, enough of
/// them must have signed the policy, also in an emergency.
///
/// The super first tries the policy. It is a concern if the policy would fail, pay nobody, exclude most nodes, fail every
/// node's check, refuse most records or pay stored credit again, if it was rolled back, or if there is no result. The
/// command then changes nothing, unless you confirm the concern in a terminal or with --accept-warnings.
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
    accept: AcceptOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Activate {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let (slot, digest) = find_policy(&api, &self.digest).await?;
        confirm_stored(&api, slot, &digest, self.accept).await?;

        let effects = Effects::read(&api, slot, &digest).await?;
        let scheduled = self.options.schedule(&api, &[(slot, digest.as_str())]).await?;
        let Activation { answer, summary, details } = effects.describe(slot, &digest, scheduled);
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
    /// Reason for the change log; anybody can read it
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

/// The super's answer to an activation.
pub struct Scheduled {
    answer: Value,
    /// The first round that the policies decide.
    pub round: u64,
}

/// What the activation of a policy changes. It is read first, because the policy may be active soon afterwards.
struct Effects {
    /// Continues the summary.
    remark: String,
    details: String,
}

impl Effects {
    async fn read(api: &ApiClient, slot: Slot, digest: &str) -> Result<Self, Failure> {
        let policies = api.read(op::Policies).await?;
        let policy = policies_of_slot(&policies, slot).into_iter().find(|policy| policy.digest.as_str() == digest);
        let details = policy.map(|policy| diff_lines(&policy.diff) + &signers_line(policy.approvals.as_ref()));

        let remark = if slot == Slot::Check {
            format!("; {}", mode_text(&api.read(op::Settings).await?))
        } else {
            handover_text(policy.and_then(|policy| policy.handover.as_ref()))
        };
        Ok(Self { remark, details: details.unwrap_or_default() })
    }

    fn describe(self, slot: Slot, digest: &str, Scheduled { answer, round }: Scheduled) -> Activation {
        let summary = format!("{digest} decides the {slot} slot from round {round} on{}", self.remark);
        Activation { answer, summary, details: self.details }
    }
}

impl ActivationOptions {
    /// An activation in the earliest round that the notice period allows.
    pub const fn earliest(reason: String) -> Self {
        Self { round: None, delay: None, emergency: false, reason }
    }

    /// Activates a policy that was just staged, once the cluster accepts it.
    pub async fn activate_when_ready(
        &self,
        api: &ApiClient,
        slot: Slot,
        staged: &StagedView,
        staging_time: Duration,
        accept: AcceptOptions,
    ) -> Result<Activation, Failure> {
        let digest = staged.digest.as_str();
        let policies: PoliciesView = api.read(op::Policies).await?;
        let row = policies.slots.get(slot);

        // Another activation would clear the policy's faults. It is needed only to cancel another change.
        if row.scheduled.is_none()
            && row.active.as_ref().is_some_and(|active| active.digest.as_str() == digest)
            && !has_waiting_edit(api).await?
        {
            let summary = format!("nothing changed: {digest} is already active in the {slot} slot");
            return Ok(Activation { answer: json!({ "round": null }), summary, details: String::new() });
        }

        ask_despite(&staged.verdict.concerns, "Activate the policy", accept)?;
        let effects = Effects::read(api, slot, digest).await?;
        let scheduled = self.schedule_when_ready(api, &[(slot, digest)], staging_time).await?;
        Ok(effects.describe(slot, digest, scheduled))
    }

    /// Schedules staged policies for one round, all or none, once enough nodes have compiled each.
    pub async fn schedule_when_ready(
        &self,
        api: &ApiClient,
        policies: &[(Slot, &str)],
        staging_time: Duration,
    ) -> Result<Scheduled, Failure> {
        let mut all: Vec<Progress<'_>> =
            policies.iter().map(|(slot, digest)| Progress::new(api, *slot, digest)).collect();
        // The others compile about as long as the first super did. A leader that is not ready in time must step down.
        let patience = if self.emergency { Duration::ZERO } else { PATIENCE.max(2 * staging_time) };
        for progress in &mut all {
            progress.wait_at_most(patience).await?;
        }

        let scheduled = loop {
            match self.schedule(api, policies).await {
                Err(failure) if failure.has_code(Code::PolicyNotReady) && !all.iter().all(Progress::is_complete) => {
                    note(&format!("waiting: {}", failure.message));
                    let incomplete = all.iter_mut().filter(|progress| !progress.is_complete());
                    select_all(incomplete.map(|progress| Box::pin(progress.wait_for_next()))).await.0?;
                }
                result => break result?,
            }
        };

        for ((slot, _), progress) in policies.iter().zip(&all) {
            let unready = progress.unready().join("; ");
            if !unready.is_empty() {
                note(&format!("warning: the {slot} policy is not ready on {unready}; see `pingward policy status`"));
            }
        }
        Ok(scheduled)
    }

    async fn schedule(&self, api: &ApiClient, policies: &[(Slot, &str)]) -> Result<Scheduled, Failure> {
        let round = match self.delay {
            // The round after the settled one has begun already.
            Some(ms) => Some(settled_round(api).await? + 2 + rounds_for(api, ms).await?),
            None => self.round,
        };
        let emergency = self.emergency;
        let reason = self.reason.clone();

        // The answer for a single slot also counts the members that lose their memory.
        if let &[(slot, digest)] = policies {
            let body = ActivateBody { digest: digest.into(), round, emergency, reason };
            let sent = api.send(op::Activate(slot), &body).await;
            let answer = sent.map_err(|failure| with_approve_hint(failure, slot, digest))?;
            return Ok(Scheduled { round: decode::<EffectiveFrom>(&answer)?.round, answer });
        }

        let digests = policies.iter().map(|(_, digest)| (*digest).into()).collect();
        let body = ActivateAllBody { digests, round, emergency, reason, dry_run: false };
        let answer = api.send(op::ActivateAll, &body).await?;
        Ok(Scheduled { round: decode::<ActivatedPolicies>(&answer)?.round, answer })
    }
}

/// Whether an edit of a config file may still replace an active policy.
async fn has_waiting_edit(api: &ApiClient) -> Result<bool, Failure> {
    let status: Status = api.read(op::Status).await?;
    let codes = [AlertCode::PolicyUnapproved, AlertCode::ConfigNotApplied].map(AlertCode::name);
    Ok(status.group.iter().flat_map(|group| &group.alerts).any(|alert| codes.contains(&&*alert.code)))
}

/// The memory and strikes with which a policy begins, after a semicolon; empty if there is nothing to say.
pub fn handover_text(handover: Option<&HandoverView>) -> String {
    let summary = handover.and_then(|handover| handover.summary.as_ref());
    summary.map(|text| format!("; {}", field(text))).unwrap_or_default()
}

/// What an active check does in the cluster's mode.
pub fn mode_text(settings: &SettingsView) -> &'static str {
    match settings.latest("checks.mode") {
        Some(mode) if mode == CheckMode::Enforce.name() => "a node that fails it is down",
        Some(mode) if mode == CheckMode::Observe.name() => "its results are only observed",
        Some(_) | None => {
            "it has no effect, because checks are off: `pingward cluster set checks.mode observe` starts them"
        }
    }
}
