//! Commands to change a policy on a live network: stage it, check the supers, activate it.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use api::kinds::{PolicyState, Readiness};
use api::request::ActivateBody;
use api::view::{Difference, DryRunView, EffectiveFrom, PoliciesView, PolicyView, ReplicaView, StagedView, to_json};
use clap::Args;
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::options::connection::ConnectionOptions;
use commands::options::duration::duration_ms;
use commands::options::source::ReadOptions;
use commands::options::values::{reason, require_round_slot, slot};
use commands::text::{Columns, field, note, pairs, pluralize, sentences, short};
use http::Method;
use kernel::IdPrefix;
use kernel::base::limits::{CANDIDATES, COMPILE_S, STAGE_S};
use kernel::base::text::trim_copied;
use kernel::checks::CheckMode;
use kernel::policies::decide::Slot;
use supernode::policy_manager::describe_memory_reset;

use super::approvals::{approve_command, current_approvals, signers_line, signers_text, with_approve_hint};
use super::change::diff_lines;
use super::shadow::shadow_text;
use super::units::{rounds_for, settled_round};
use crate::commands::author::backtest::{DryRun, PeriodOptions, dry_run, fetch};
use crate::commands::author::check::warnings_text;
use crate::commands::author::component::{read_component, take_policy_config};

/// Interval between two checks of the supers' progress.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Stage a policy, a component with its config: every super compiles and tests it
///
/// Nothing changes until the policy is activated. The component must pass the checks of `pingward policy check`;
/// otherwise the answer lists the problems and how to fix them. The command waits while the super compiles the
/// component, which can take up to 5 minutes on a busy machine.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy stage ban --policy-config '{\"ban\":40}' --wait      # the active component with another config
  pingward policy stage ban my-ban.wasm --dry-run      # only compare decisions over the stored history
  pingward policy stage check builtin:check-http --policy-config '{\"path\":\"/lastsync\",\"max_age\":\"6h\"}'")]
pub struct Stage {
    /// The policy's slot
    #[arg(value_parser = slot)]
    slot: Slot,
    /// The component file, or builtin:NAME; the default is the component of the active policy
    file: Option<PathBuf>,
    /// The policy's whole config: JSON, or a file with JSON; the default is {}
    #[arg(long, value_name = "JSON|FILE")]
    policy_config: Option<String>,
    /// Stage nothing: run the policy on the stored history and show which decisions would differ
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    period: PeriodOptions,
    /// Wait until every super has compiled the policy, or has failed to; for a signing policy, every validator too
    #[arg(long, conflicts_with = "dry_run")]
    wait: bool,
    /// The same as --config
    #[arg(long, value_name = "FILE", hide = true)]
    node_config: Option<PathBuf>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Stage {
    /// The policy's config. Scripts for earlier releases name the super's in `--node-config`.
    fn take_config(&mut self) -> Result<Option<String>, Failure> {
        let config = take_policy_config(self.policy_config.as_deref(), &mut self.connection)?;
        if self.node_config.is_some() {
            self.connection.set_config_file(self.node_config.take());
        }
        Ok(config)
    }

    pub async fn run(mut self) -> Result<(), Failure> {
        if self.period.is_given() && !self.dry_run {
            return Err(Failure::usage("--from and --to are for a dry run", "add --dry-run, or leave them out"));
        }
        let config = self.take_config()?;
        if self.file.is_none() && config.is_none() {
            return Err(Failure::usage("there is nothing to stage", "name a component, a --policy-config, or both"));
        }
        let config = config.unwrap_or_else(|| "{}".into());
        let component = self.file.as_deref().map(read_component).transpose()?;
        let api = self.connection.operator_api()?;
        let component = match component {
            Some(component) => component,
            None => active_component(&api, self.slot).await?,
        };
        if self.dry_run {
            let (client, component, config) = (api.clone(), component.clone(), config.clone());
            let run =
                tokio::task::spawn_blocking(move || dry_run(&client, self.slot, (&component, &config), self.period));
            match run.await.map_err(|error| Failure::plain(format!("the dry run failed: {error}")))?? {
                DryRun::Rounds(mut answer) => {
                    answer.approvals = current_approvals(&api, self.slot, &answer.digest).await?;
                    return self.connection.output.print(&to_json(&answer), |_| dry_run_text(self.slot, &answer));
                }
                DryRun::Records(answer, text) => {
                    return self.connection.output.print(&answer, |_| text + "nothing was staged\n");
                }
                DryRun::AskSuper => {}
            }
        }
        let route = format!("/v1/policies/{}{}", self.slot, if self.dry_run { "?dry_run=true" } else { "" });
        note(&format!("sending {} KiB to {}", component.len().div_ceil(1_024), api.address()));
        note(&format!("waiting while the super compiles it; on a busy machine, that can take {} min", COMPILE_S / 60));
        let answer = api.upload(&route, &[("component", &component), ("config", config.as_bytes())]).await?;
        if self.dry_run {
            return self.connection.output.show(&answer, |answer| dry_run_text(self.slot, answer));
        }
        self.connection.output.show(&answer, |answer| staged_text(answer, &self.connection.as_typed()))?;
        if self.wait { wait_until_ready(&api, self.slot, &decode::<StagedView>(&answer)?.digest).await } else { Ok(()) }
    }
}

/// Downloads the component of a slot's active policy. With it, a dry run can cover the whole history on this machine.
async fn active_component(api: &ApiClient, slot: Slot) -> Result<Vec<u8>, Failure> {
    let policies: PoliciesView = api.read("/v1/policies").await?;
    let active = policies.slots.get(slot).active.as_ref().ok_or_else(|| {
        Failure::usage(format!("the {slot} slot has no active policy"), "name a component file, or builtin:NAME")
    })?;
    let (api, route) = (api.clone(), format!("/v1/history/components/{}", active.component));
    let download = tokio::task::spawn_blocking(move || fetch(&api, &route));
    download.await.map_err(|error| Failure::plain(format!("the download failed: {error}")))?
}

/// How an activation affects memory and strikes, from the counts in an answer.
pub fn memory_text(answer: &EffectiveFrom) -> String {
    describe_memory_reset(answer.memory_empty, answer.strikes_reset)
}

/// What an active check does in the cluster's mode; `None` if the mode cannot be read.
async fn mode_text(api: &ApiClient) -> Option<&'static str> {
    let status: api::view::Status = api.read("/v1/status").await.ok()?;
    Some(match status.group?.service_checks {
        None => "checks are off: `pingward cluster set checks.mode observe` starts them",
        Some(checks) if checks.mode == CheckMode::Enforce.name() => "a node that fails it is down",
        Some(_) => "its results are only observed",
    })
}

/// `options` are those that the suggested commands need.
fn staged_text(answer: &StagedView, options: &str) -> String {
    let replicas = &answer.replicas;
    let ready = replicas.iter().filter(|replica| replica.state == Readiness::Ready.name()).count();
    let supers = pluralize(&replicas.len(), "super", "supers");
    let others = if ready < replicas.len() { "; see the others with `pingward policy status`" } else { "" };
    let (digest, digits) = (field(&answer.digest), short(&answer.digest));
    let mut rows = vec![
        ("staged", format!("{} {} for the {} slot", field(&answer.name), field(&answer.version), field(&answer.slot))),
        ("digest", digest.clone()),
        (
            "memory",
            format!("{} if it is activated now", describe_memory_reset(answer.memory_empty, answer.strikes_reset)),
        ),
        ("ready", format!("{ready} of {supers}{others}")),
    ];
    rows.retain(|(name, _)| *name != "memory" || answer.slot != Slot::Check.name());
    rows.extend(answer.approvals.as_ref().map(|approvals| ("approvers", signers_text(approvals))));
    let lacking = answer.approvals.as_ref().filter(|approvals| !approvals.approved);
    let approve = lacking.map(|_| format!("approvers run: {}\n", approve_command(&answer.slot, &digest)));
    let removed = answer.removed.as_ref().map(|removed| {
        format!(
            "removed: {} ({}), the oldest candidate; a slot has at most {CANDIDATES}\n",
            field(&removed.name),
            field(&removed.digest)
        )
    });
    let shadow = match answer.slot.parse::<Slot>().map(require_round_slot) {
        Ok(Ok(())) => format!("to try it first: pingward policy shadow {digits}{options}\n"),
        Ok(Err(_)) | Err(_) => String::new(),
    };
    let (removed, approve) = (removed.unwrap_or_default(), approve.unwrap_or_default());
    format!(
        "{}{}{}{removed}{approve}{shadow}next: pingward policy activate {digits}{options}\n",
        pairs(&rows),
        changes_text(&answer.diff),
        warnings_text(&answer.warnings)
    )
}

/// What differs from the active policy; empty if nothing does, or if the super is too old to say.
fn changes_text(diff: &[Difference]) -> String {
    if diff.is_empty() {
        String::new()
    } else {
        sentences(&format!("compared with the active policy:{}", diff_lines(diff)))
    }
}

/// Every super and validator, with its state for a policy.
fn nodes(policy: &PolicyView) -> Vec<&ReplicaView> {
    policy.replicas.iter().chain(&policy.validators).collect()
}

/// Waits until every super, and for a signing policy every validator, is ready or has failed.
async fn wait_until_ready(api: &ApiClient, slot: Slot, digest: &str) -> Result<(), Failure> {
    let (mut last_note, deadline) = (String::new(), Instant::now() + Duration::from_secs(STAGE_S));
    loop {
        let answer = api.read("/v1/policies").await?;
        let policy = policies_of_slot(&answer, slot).into_iter().find(|policy| policy.digest == digest);
        let policy = policy.ok_or_else(|| {
            Failure::new("the policy is no longer staged", "newer policies replaced it; stage it again")
        })?;
        let nodes = nodes(policy);
        let count = |state: Readiness| nodes.iter().filter(|node| node.state == state.name()).count();
        let all = if policy.validators.is_empty() {
            pluralize(&nodes.len(), "super", "supers")
        } else {
            format!("{} supers and validators", nodes.len())
        };
        let progress = format!("ready on {} of {all}", count(Readiness::Ready));
        if progress != last_note {
            note(&progress);
            last_note = progress;
        }
        if count(Readiness::Waiting) == 0 {
            let failed: Vec<String> = nodes
                .iter()
                .filter(|node| node.state == Readiness::Failed.name())
                .map(|node| node_text(node))
                .collect();
            return if failed.is_empty() {
                Ok(())
            } else {
                let hint = "a majority is enough to activate the policy; see `pingward policy status`, and the logs of \
                            these nodes";
                Err(Failure::new(format!("the policy cannot run on: {}", failed.join("; ")), hint))
            };
        }
        if Instant::now() >= deadline {
            let waiting: Vec<String> = nodes
                .iter()
                .filter(|node| node.state == Readiness::Waiting.name())
                .map(|node| node_name(node))
                .collect();
            return Err(Failure::new(
                format!(
                    "the policy is staged, but after {} min it is not compiled on: {}",
                    STAGE_S / 60,
                    waiting.join(", ")
                ),
                "a majority is enough to activate the policy; check that these nodes are running",
            ));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn node_text(node: &ReplicaView) -> String {
    match &node.why {
        Some(why) => format!("{}: {why}", node_name(node)),
        None => node_name(node),
    }
}

fn node_name(node: &ReplicaView) -> String {
    node.name.clone().unwrap_or_else(|| short(&node.node))
}

/// All policies of a slot in an answer of `/v1/policies`. The same policy may occur twice, such as staged and shadow.
pub fn policies_of_slot(answer: &PoliciesView, slot: Slot) -> Vec<&PolicyView> {
    let row = answer.slots.get(slot);
    let scheduled = row.scheduled.iter().flat_map(|scheduled| &scheduled.policy);
    [&row.active, &row.previous, &row.shadow].into_iter().flatten().chain(scheduled).chain(&row.staged).collect()
}

/// Finds a policy's slot and complete digest by the digest, by at least 8 digits of it, or by its name.
pub async fn find_policy(api: &ApiClient, text: &str) -> Result<(Slot, String), Failure> {
    single_match(&api.read("/v1/policies").await?, text)
}

fn single_match(answer: &PoliciesView, text: &str) -> Result<(Slot, String), Failure> {
    let prefix = IdPrefix::parse(text);
    let by_digits = |policy: &PolicyView| {
        let digest = field(&policy.digest);
        let digits = digest.strip_prefix("sha256:").unwrap_or(&digest);
        prefix.as_ref().is_some_and(|prefix| digits.starts_with(prefix.digits()))
    };
    let name = trim_copied(text).trim_start_matches("builtin:");
    // Several policies may have the same name, with different configs. A name refers only to a staged or shadow policy.
    let by_name = |policy: &PolicyView| {
        policy.name.as_deref() == Some(name)
            && matches!(PolicyState::parse(&policy.state), Some(PolicyState::Staged | PolicyState::Shadow))
    };
    let find_all = |fits: &dyn Fn(&PolicyView) -> bool| {
        let mut matches: Vec<(Slot, String, String)> = Vec::new();
        for slot in Slot::ALL {
            for policy in policies_of_slot(answer, slot).into_iter().filter(|policy| fits(policy)) {
                let matching = (slot, field(&policy.digest), field(&policy.config));
                if !matches.contains(&matching) {
                    matches.push(matching);
                }
            }
        }
        matches
    };
    let mut matches = find_all(&by_digits);
    if matches.is_empty() {
        matches = find_all(&by_name);
    }
    match matches.as_slice() {
        [(slot, digest, _)] => Ok((*slot, digest.clone())),
        [] => Err(Failure::new(
            format!("no policy has the digest `{text}`, and no staged policy has this name"),
            format!(
                "`pingward policy list` lists them; use the digest, or at least {} digits of it",
                IdPrefix::MIN_DIGITS
            ),
        )),
        several => {
            let all: Vec<String> =
                several.iter().map(|(slot, digest, config)| format!("\n  {slot}  {digest}  {config}")).collect();
            Err(Failure::new(
                format!("`{text}` matches several policies:{}", all.concat()),
                "use the digest, or more digits of it",
            ))
        }
    }
}

/// Activate a staged policy from a given round
///
/// The earliest round is two after the last settled one, or later if guardrails.notice_rounds requires more notice. A
/// majority of the supers must be ready. All nodes are notified in advance. If the cluster has approvers, enough of
/// them must have signed the policy, also in an emergency.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy activate 8a88e3dd --in 7d --reason \"as announced\"
  pingward policy activate 8a88e3dd --emergency --reason \"the active one bans every node\"")]
pub struct Activate {
    /// The policy's digest, at least 8 digits of it, or its name if only one staged policy has it
    #[arg(value_name = "DIGEST")]
    digest: String,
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
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Activate {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let policies = api.read("/v1/policies").await?;
        let (slot, digest) = single_match(&policies, &self.digest)?;
        let policy = policies_of_slot(&policies, slot).into_iter().find(|policy| policy.digest == digest);
        let signers = signers_line(policy.and_then(|policy| policy.approvals.as_ref()));
        let changes = policy.map(|policy| diff_lines(&policy.diff)).unwrap_or_default();
        let round = match self.delay {
            // The round after the settled one has begun already.
            Some(ms) => Some(settled_round(&api).await? + 2 + rounds_for(&api, ms).await?),
            None => self.round,
        };
        let body = ActivateBody { digest: digest.clone(), round, emergency: self.emergency, reason: self.reason };
        let mode = if slot == Slot::Check { mode_text(&api).await } else { None };
        let message = |answer: &EffectiveFrom| {
            let effect = mode.map_or_else(|| memory_text(answer), Into::into);
            format!(
                "{digest} decides the {slot} slot from round {} on; {effect}{changes}{signers}",
                field(&answer.round)
            )
        };
        let route = format!("/v1/policies/{slot}/activate");
        let sent = self.connection.send_change(&api, (Method::POST, &route), &body, message).await;
        sent.map_err(|failure| with_approve_hint(failure, slot, &digest))
    }
}

fn dry_run_text(slot: Slot, answer: &DryRunView) -> String {
    let signers = signers_line(answer.approvals.as_ref());
    let policy = format!("{} {} ({}){signers}\n", field(&answer.name), field(&answer.version), field(&answer.digest));
    let policy = policy + &changes_text(&answer.diff);
    let differences = answer.differences.as_ref();
    match differences {
        Some(_) => format!("{policy}{}nothing was staged\n", shadow_text(slot, differences)),
        None => {
            format!("{policy}the component is valid; there are no past rounds to compare yet\nnothing was staged\n")
        }
    }
}

/// Show each policy's state on every super, and on every validator for signing policies
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward policy status")]
pub struct Status {
    #[command(flatten)]
    source: ReadOptions,
}

impl Status {
    pub async fn run(self) -> Result<(), Failure> {
        let answer = self.source.api()?.get("/v1/policies").await?;
        self.source.output().show(&answer, status_text)
    }
}

fn status_text(answer: &PoliciesView) -> String {
    let mut columns = Columns::new(&["slot", "place", "name", "version", "digest", "node", "state", "why"]);
    for slot in Slot::ALL {
        for policy in policies_of_slot(answer, slot) {
            for node in nodes(policy) {
                columns.row([
                    slot.name().into(),
                    field(&policy.state),
                    field(&policy.name),
                    field(&policy.version),
                    short(&policy.digest),
                    node_name(node),
                    field(&node.state),
                    field(&node.why),
                ]);
            }
        }
    }
    columns.text("no slot has a policy: nobody is paid or banned, and nothing is signed")
}

#[cfg(test)]
mod tests;
