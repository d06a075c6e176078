//! `policy stage`: stages a policy on a live network.

mod kept_config;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use api::json::to_json;
use api::kinds::Readiness;
use api::op;
use api::policies::{Difference, DryRunView, HandoverView, PoliciesView, PolicyView, ShadowView, StagedView};
use api::problem::Code;
use clap::Args;
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::options::confirm::AcceptOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::publicity::PublicityOptions;
use commands::options::values::slot;
use commands::text::{field, note, pairs, pluralize, sentences, short};
use config::json::ConfigInput;
use kernel::base::limits::CANDIDATES;
use kernel::model::policies::Slot;
use kernel::observe::checks::secret::PLACEHOLDER;
use kernel::replay::dry_run::FEW_ROUNDS;
use serde_json::Value;

use self::kept_config::config_for;
use super::activate::ActivationOptions;
use super::author::backtest::dry_run::dry_run;
use super::author::backtest::{DryRun, PeriodOptions};
use super::author::component::{canonical_config, patched_config, read_component, read_policy_config, whole_config};
use super::concerns::concerns_text;
use super::readiness::Progress;
use super::shadow::shadow_text;
use super::upload::{self, download_component};
use crate::approvals::policy::{approve_command, current_approvals, signers_line, signers_text};
use crate::options::change::diff_lines;

/// Stage a policy, a component with its config: every super compiles and tests it
///
/// Without --activate, nothing changes yet. The component must pass the checks of `pingward policy check`;
/// otherwise the answer lists the problems and how to fix them. The command waits while the super compiles the
/// component, which takes a minute or more if it contains an interpreter.
///
/// Without a component, --policy-config is a merge patch (RFC 7386) on the active config: other keys stay, and `null`
/// removes a key. With a component, it is the whole config.
///
/// The config is public, and stays in the history. For a check's credential, write {secret}: each super replaces it
/// with the content of its `checks.secret_file`. A check with a new credential in its headers is refused.
#[derive(Debug, Args)]
#[command(mut_group("activation", |group| group.requires("activate").conflicts_with("dry_run")))]
#[command(after_help = "Examples:
  pingward policy stage ban --policy-config '{\"ban\":40}' --activate      # change one key of the active policy
  pingward policy stage ban my-ban-rule --dry-run      # build the project, and only compare decisions in past rounds
  pingward policy stage ban my-ban.wasm --activate --in 7d --reason \"as announced\"
  pingward policy stage check builtin:check-http --policy-config '{\"path\":\"/lastsync\",\"max_age\":\"6h\"}' --activate")]
pub struct Stage {
    /// The policy's slot
    #[arg(value_parser = slot)]
    slot: Slot,
    /// The component file, builtin:NAME, or a project's folder, which is built first; the default is the component of the active policy
    file: Option<PathBuf>,
    /// The keys to change, or with a component the whole config: JSON or TOML, or a file with it. The default is the config with which a policy of this name was active last, or else {}
    #[arg(long, value_name = "JSON|TOML|FILE|-")]
    policy_config: Option<String>,
    #[command(flatten)]
    publicity: PublicityOptions,
    /// Stage nothing: run the policy on past rounds of the active one, with that one's memory, and show which decisions would differ
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    period: PeriodOptions,
    /// Wait until every super has compiled the policy, or has failed to; for a signing policy, every validator too
    #[arg(long, conflicts_with = "dry_run")]
    wait: bool,
    /// Wait until enough nodes are ready, and activate this policy, unless there is a concern; see `pingward policy activate`. If it is active already, nothing changes
    #[arg(long, conflicts_with = "dry_run")]
    activate: bool,
    #[command(flatten)]
    activation: ActivationOptions,
    #[command(flatten)]
    accept: AcceptOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Stage {
    pub async fn run(self) -> Result<(), Failure> {
        if self.period.is_given() && !self.dry_run {
            return Err(Failure::usage("--from and --to are for a dry run", "add --dry-run, or leave them out"));
        }
        let config = read_policy_config(self.policy_config.as_deref(), &self.connection)?;
        if self.file.is_none() && config.is_none() && !self.dry_run {
            return Err(Failure::usage("there is nothing to stage", "name a component, a --policy-config, or both"));
        }

        let component = self.file.as_deref().map(read_component).transpose()?;
        let api = self.connection.operator_api()?;

        // A command that fails may have staged the policy too, unless the super has not admitted it.
        let publicity = config.as_ref().filter(|config| !config.is_empty()).map(|_| publicity_note(self.slot));
        let result = Box::pin(self.stage(api, component, config)).await;
        if let Some(publicity) = publicity
            && !result.as_ref().is_err_and(|failure| failure.has_code(Code::NotAdmitted))
        {
            note(&publicity);
        }
        result
    }

    /// The active policy supplies a missing component, and then also the keys that `input` does not name.
    async fn stage(
        self,
        api: ApiClient,
        component: Option<Vec<u8>>,
        input: Option<ConfigInput>,
    ) -> Result<(), Failure> {
        let call = op::Stage(self.slot).with(if self.dry_run { "dry_run=true" } else { "" });
        let (component, config) = match (component, input) {
            (Some(component), Some(input)) => (component, whole_config(&input)?),
            (Some(component), None) => {
                let config = config_for(&api, self.slot, &component).await?;
                (component, config)
            }
            (None, patch) => {
                // Component and config come from one read, so both are those of the same policy.
                let active = active_policy(&api, self.slot).await?;
                let config = match patch {
                    Some(patch) => patched_config(&active.config.to_string(), &patch)?,
                    None => canonical_config(&active.config)?,
                };

                let began = Instant::now();
                if !self.dry_run
                    && let Some(answer) =
                        Box::pin(upload::send_digest(&api, &call, &active.component, &config, self.publicity)).await?
                {
                    return Box::pin(self.finish(&api, answer, began.elapsed())).await;
                }
                // With the component, a dry run can cover the whole history on this machine.
                (download_component(&api, &active.component).await?, config)
            }
        };

        if self.dry_run {
            match dry_run_here(&api, self.slot, (&component, &config), self.period).await? {
                DryRun::Rounds(mut answer) => {
                    answer.approvals = current_approvals(&api, self.slot, &answer.digest).await?;
                    return self.connection.output.print(&to_json(&answer), |_| self.dry_run_text(&answer));
                }
                DryRun::Records(answer, text) => {
                    return self.connection.output.print(&answer, |_| text + "nothing was staged\n");
                }
                DryRun::AskSuper => {}
            }
        }

        let began = Instant::now();
        let answer = Box::pin(upload::send(&api, &call, &component, &config, self.publicity)).await?;
        if self.dry_run {
            return self.connection.output.show(&answer, |answer| self.dry_run_text(answer));
        }
        Box::pin(self.finish(&api, answer, began.elapsed())).await
    }

    fn dry_run_text(&self, answer: &DryRunView) -> String {
        let policy = format!("{} {} ({})", field(&answer.name), field(&answer.version), field(&answer.digest));
        let signers = signers_line(answer.approvals.as_ref());
        let changes = changes_text(&answer.diff) + &notes_text(&answer.notes);
        let differences = differences_text(self.slot, answer.differences.as_ref(), self.period.is_given());
        let memory = answer.handover.as_ref().map(memory_text).unwrap_or_default();
        format!("{policy}{signers}\n{changes}{differences}{memory}nothing was staged\n")
    }

    /// Shows the super's answer. Then waits and activates, if the options ask for that.
    async fn finish(&self, api: &ApiClient, mut answer: Value, staging_time: Duration) -> Result<(), Failure> {
        let staged = decode::<StagedView>(&answer)?;
        let output = self.connection.output;
        let is_shown_first = self.wait || !staged.verdict.concerns.is_empty();
        if !self.activate {
            output.print(&answer, |_| staged_text(&staged) + &next_steps(&staged, &self.connection.as_typed()))?;
        } else if is_shown_first {
            // The warnings must come before the activation, but JSON is one document, which is complete only after it.
            output.explain(&staged_text(&staged))?;
        }

        // Without this note, a lost connection would leave open how far the command has come.
        let explain = |failure: &Failure| {
            if self.activate && !failure.is_refusal() {
                note("note: the policy is staged; `pingward policy status` shows whether it is active");
            }
        };

        if self.wait {
            Progress::new(api, self.slot, &staged.digest).wait_for_all().await.inspect_err(explain)?;
        }
        if !self.activate {
            return Ok(());
        }

        let activation =
            Box::pin(self.activation.activate_when_ready(api, self.slot, &staged, staging_time, self.accept)).await;
        if activation.is_err() && !is_shown_first {
            // The policy stays staged, so its digest is needed. A closed output must not hide the activation's failure.
            let _ = output.explain(&staged_text(&staged));
        }

        let digest = staged.digest.to_string();
        let activation = activation.inspect_err(explain).map_err(|failure| failure.with("digest", digest))?;
        let has_changed = !activation.answer.get("round").is_some_and(Value::is_null);
        if let (Value::Object(all), Value::Object(more)) = (&mut answer, activation.answer) {
            all.extend(more);
        }
        output.print(&answer, |_| sentences(&activation.summary))?;
        if has_changed && !is_shown_first { output.explain(&activated_text(&staged)) } else { Ok(()) }
    }
}

fn publicity_note(slot: Slot) -> String {
    let note = "note: the config of a staged policy is public";
    if slot == Slot::Check {
        format!("{note}; for a credential, write {PLACEHOLDER} and set `checks.secret_file`")
    } else {
        note.into()
    }
}

async fn active_policy(api: &ApiClient, slot: Slot) -> Result<PolicyView, Failure> {
    let policies: PoliciesView = api.read(op::Policies).await?;
    policies.slots.get(slot).active.clone().ok_or_else(|| {
        Failure::usage(format!("the {slot} slot has no active policy"), "name a component file, or builtin:NAME")
    })
}

/// Tries a policy on the super's history, on this machine.
pub async fn dry_run_here(
    api: &ApiClient,
    slot: Slot,
    (component, config): (&[u8], &str),
    period: PeriodOptions,
) -> Result<DryRun, Failure> {
    let api = api.clone();
    let component = component.to_vec();
    let config = config.to_owned();
    let run = tokio::task::spawn_blocking(move || dry_run(&api, slot, (&component, &config), period));
    run.await.map_err(|error| Failure::plain(format!("the dry run failed: {error}")))?
}

fn staged_text(answer: &StagedView) -> String {
    let replicas = &answer.replicas;
    let ready = replicas.iter().filter(|replica| replica.state == Readiness::Ready).count();
    let supers = pluralize(&replicas.len(), "super", "supers");
    let others = if ready < replicas.len() { "; see the others with `pingward policy status`" } else { "" };

    let mut rows = vec![
        ("staged", format!("{} {} for the {} slot", field(&answer.name), field(&answer.version), field(&answer.slot))),
        ("digest", field(&answer.digest)),
    ];

    if let Some(summary) = answer.handover.as_ref().and_then(|handover| handover.summary.as_ref()) {
        let label = if answer.incoming_memory.is_some() { "memory" } else { "strikes" };
        rows.push((label, format!("if it is activated now, {}", field(summary))));
    }
    rows.extend(answer.rehearsed.as_ref().map(|rehearsed| ("rehearsed", rehearsed.text())));
    rows.push(("ready", format!("{ready} of {supers}{others}")));
    rows.extend(answer.approvals.as_ref().map(|approvals| ("approvers", signers_text(approvals))));

    pairs(&rows) + &changes_text(&answer.diff) + &remarks_text(answer)
}

/// What follows the result of an activation, which has the digest and the memory already.
fn activated_text(answer: &StagedView) -> String {
    let mut text = changes_text(&answer.diff);
    if let Some(rehearsed) = &answer.rehearsed {
        text.push_str(&sentences(&format!("rehearsed {}", rehearsed.text())));
    }
    text + &remarks_text(answer)
}

fn remarks_text(answer: &StagedView) -> String {
    let notes = answer.notes.iter().chain(answer.handover.iter().flat_map(|handover| &handover.notes));
    notes_text(notes) + &concerns_text(&answer.verdict.concerns, None) + &removed_text(answer)
}

/// The line about the candidate that the staging has removed; empty if it has removed none.
pub fn removed_text(answer: &StagedView) -> String {
    let Some(removed) = &answer.removed else { return String::new() };
    format!(
        "removed: {} ({}), the oldest candidate; a slot has at most {CANDIDATES}\n",
        field(&removed.name),
        field(&removed.digest)
    )
}

fn notes_text<'a>(notes: impl IntoIterator<Item = &'a String>) -> String {
    notes.into_iter().map(|note| sentences(&format!("note: {}", field(note)))).collect()
}

/// `options` are those that the suggested commands need.
fn next_steps(answer: &StagedView, options: &str) -> String {
    let digest = field(&answer.digest);
    let digits = short(&answer.digest);
    let approve = if answer.approvals.as_ref().is_some_and(|approvals| !approvals.approved) {
        format!("approvers run: {}\n", approve_command(&answer.slot, &digest))
    } else {
        String::new()
    };

    format!("{approve}next: pingward policy activate {digits}{options}\n")
}

/// What differs from the active policy; empty if nothing does.
fn changes_text(diff: &[Difference]) -> String {
    if diff.is_empty() {
        String::new()
    } else {
        sentences(&format!("compared with the active policy:{}", diff_lines(diff)))
    }
}

fn differences_text(slot: Slot, differences: Option<&ShadowView>, is_period_given: bool) -> String {
    let Some(differences) = differences else {
        return "the component is valid; there are no past rounds of the active policy to compare yet\n".into();
    };

    // A run that has stopped early gives its own reason.
    let text = shadow_text(slot, Some(differences));
    if is_period_given || differences.rounds >= FEW_ROUNDS || differences.stopped.is_some() {
        return text;
    }
    text + &sentences(
        "these are few rounds, because the active policy has not decided many yet; repeat the dry run later, or choose \
         earlier rounds with --from",
    )
}

/// The run begins with the memory of a past round, so its differences may not show what an activation would lose.
fn memory_text(handover: &HandoverView) -> String {
    let summary = handover.summary.iter().map(|text| sentences(&format!("if it is activated now, {}", field(text))));
    let warnings = handover.warnings.iter().map(|warning| sentences(&format!("warning: {warning}")));
    summary.collect::<String>() + &notes_text(&handover.notes) + &warnings.collect::<String>()
}

#[cfg(test)]
pub(super) mod tests;
