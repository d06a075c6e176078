//! `policy check`: checks whether nodes would accept a component.

use std::path::{Path, PathBuf};

use api::json::to_json;
use api::policies::Rehearsed;
use authoring::FailedCall;
use clap::Args;
use commands::failure::Failure;
use commands::options::output::OutputOptions;
use commands::options::values::slot;
use commands::text::{note, pairs};
use config::{Component, PolicySource};
use kernel::Settings;
use kernel::model::checks::{Request, Seed, exchange};
use kernel::model::policies::Slot;
use kernel::observe::checks::secret::PLACEHOLDER;
use net::cluster_time::system_time_ms;
use policy::{REHEARSAL_TIME, RehearsalResult, SyntheticRehearsal};

use super::component::{create_engine, read_built_component, read_component, read_config, rejected, slot_of};
use super::fault::explain_fault;
use super::inspect::{description_json, join_or_none, memory_text, reasons_text};
use super::overrides::SettingOverrides;

/// Check whether nodes would accept a component: prints `ok` and the digests, or each problem with a fix
///
/// A reward or ban policy is also rehearsed on simulated rounds, and a fault in them fails the command.
///
/// This command sends nothing. To try a check on a real service, run `pingward check URL --component FILE`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy check my-ban.wasm
  pingward policy check my-ban.wasm --policy-config '{\"ban\":5}'
  pingward policy check my-ban.wasm --slot ban --policy-config config.json")]
pub struct Check {
    /// The component file, builtin:NAME, or a project's folder, which is built first
    file: PathBuf,
    /// The policy's slot; the default is the slot that the component was built for
    #[arg(long, value_parser = slot)]
    slot: Option<Slot>,
    /// The policy's config: JSON or TOML, or a file with it
    #[arg(long = "policy-config", value_name = "JSON|TOML|FILE|-", default_value = "{}")]
    config: String,
    #[command(flatten)]
    under: SettingOverrides,
    #[command(flatten)]
    output: OutputOptions,
}

impl Check {
    pub fn run(self) -> Result<(), Failure> {
        let bytes = read_component(&self.file)?;
        let config = read_config(&self.config)?;
        let location = self.file.display().to_string();
        let settings = self.under.settings()?;
        let limits = settings.policy_limits();

        let engine = create_engine()?;
        let slot = match self.slot {
            Some(slot) => slot,
            None => slot_of(&engine, &bytes, &self.file)?,
        };

        let admitted = match policy::admit(&engine, slot, &bytes, &config, &limits) {
            Ok(admitted) => admitted,
            Err(findings) => {
                let call = (slot, config.as_str(), &settings);
                explain_self_test_fault(&engine, call, &bytes, &self.file, &findings, self.output)?;
                let message = format!("nodes would reject this component for the {slot} slot");
                return Err(rejected(&message, &findings).at(location));
            }
        };

        let description = &admitted.description;
        let rehearsal =
            SyntheticRehearsal { slot, policy: &admitted.policy, config: &config, settings: &settings, classes: &[] };
        let RehearsalResult { fault, rounds, reached_ban, pay_period_ms } = rehearsal.run(REHEARSAL_TIME);
        if let Some(fault) = fault {
            let hint =
                "correct the policy or its config; if your cluster has other limits, give them with --set KEY=VALUE";
            return Err(Failure::new(fault.to_string(), hint).at(location));
        }
        let rehearsed =
            Rehearsed { simulated_rounds: Some(rounds), reached_ban, pay_period_ms, ..Rehearsed::default() };

        let mut answer = description_json(description);
        if let Some(fields) = answer.as_object_mut() {
            fields.extend([
                ("slot".into(), slot.name().into()),
                ("digest".into(), admitted.digest.to_string().into()),
                ("component".into(), admitted.component.to_string().into()),
                ("config".into(), serde_json::from_str(&config).unwrap_or_default()),
                ("config_digest".into(), admitted.config_digest.to_string().into()),
                ("rehearsed".into(), to_json(&Slot::OF_ROUNDS.contains(&slot).then_some(rehearsed))),
            ]);
        }

        let mut rows = vec![
            ("slot", slot.to_string()),
            ("name", format!("{} {}", description.name, description.version)),
            ("digest", admitted.digest.to_string()),
            ("component", admitted.component.to_string()),
            ("config", config),
            ("config digest", admitted.config_digest.to_string()),
        ];
        if Slot::OF_ROUNDS.contains(&slot) {
            rows.extend([("memory", memory_text(description)), ("extra columns", join_or_none(&description.extra))]);
            rows.push(("rehearsed", rehearsed.text()));
        } else {
            rows.extend(description.transport.map(|transport| ("transport", transport.name().into())));
            rows.push(("reasons", reasons_text(description)));
        }

        self.output.print(&answer, |_| format!("ok\n{}", pairs(&rows)))
    }
}

/// If a component failed the self-test, shows which members cause the fault.
pub fn explain_self_test_fault(
    engine: &policy::Engine,
    (slot, config, settings): (Slot, &str, &Settings),
    bytes: &[u8],
    file: &Path,
    findings: &policy::Findings,
    output: OutputOptions,
) -> Result<(), Failure> {
    if findings.iter().all(|finding| finding.check != "self-test") {
        return Ok(());
    }

    let environment = policy::Environment::unstaged(settings.policy_limits());
    let Ok(policy) = policy::prepare(engine, slot, bytes, config, policy::Purpose::Live, environment) else {
        return Ok(());
    };
    match FailedCall::from_self_test(&policy, slot, config, settings) {
        Some(failing) => {
            output.explain("FAULT in the self-test\n")?;
            explain_fault(engine, bytes, file, &failing, output)
        }
        None => Ok(()),
    }
}

/// Checks whether nodes would accept the policy that a config names for a slot.
pub fn check_configured_policy(slot: Slot, source: &PolicySource, settings: &Settings) -> Result<(), Failure> {
    let bytes = match &source.component {
        Component::File(file) => read_built_component(file)?,
        Component::Builtin(name) => read_built_component(Path::new(&format!("builtin:{name}")))?,
    };
    let admitted = policy::admit(&create_engine()?, slot, &bytes, &source.config, &settings.policy_limits()).map_err(
        |findings| rejected(&format!("nodes would reject the {slot} policy {}", source.component), &findings),
    )?;

    // Only the cluster knows whether it was declared public, so this is no error.
    if slot == Slot::Check
        && let Ok(requests) =
            exchange::prepare(&admitted.policy, &source.config, system_time_ms(), &[Seed::default()]).result
        && let Some(credential) = requests.iter().flat_map(Request::credentials).next()
    {
        note(&format!(
            "warning: in the check, {credential} seems to contain a credential, so supers refuse it unless it was staged \
             with --declare-public; write {PLACEHOLDER} in its place"
        ));
    }
    Ok(())
}
