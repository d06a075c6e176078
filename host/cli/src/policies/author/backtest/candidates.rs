//! Loads and compiles the policies of a backtest: those on the command line, and those that history names.

use std::path::Path;

use api::op;
use api::operation::Call;
use api::policies::PolicyView;
use api::problem::Code;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::options::values::require_round_slot;
use config::builtin;
use kernel::model::policies::{Extra, LimitSettings, Observed, PolicyRow, Slot};
use kernel::{Digest, RoundId, Settings, State};
use parking_lot::Mutex;
use policy::{Environment, Loader, PreparedPolicy, Purpose};
use serde_json::{Value, json};

use super::ACTIVE;
use super::history::fetch;
use crate::policies::author::component::{
    canonical_config, create_engine, read_component, read_config, rejected, slot_of,
};

/// A policy that the user has named.
pub struct Candidate {
    /// Its name in the results.
    pub label: String,
    pub digest: Digest,
    pub row: PolicyRow,
    pub policy: PreparedPolicy,
}

impl Candidate {
    pub const fn slot(&self) -> Slot {
        self.row.slot
    }

    pub const fn row(&self) -> (Digest, &PolicyRow) {
        (self.digest, &self.row)
    }

    /// Whether it requests an extra column with results of checks.
    pub fn reads_checks(&self) -> bool {
        self.row.description.columns().any(|column| matches!(column, Extra::Observed(Observed::Check(..))))
    }

    pub fn reads_labels_or_owners(&self) -> bool {
        self.row.description.columns().any(|column| matches!(column, Extra::Label(_) | Extra::Owner))
    }

    pub fn json(&self) -> Value {
        let PolicyRow { slot, description, config, .. } = &self.row;
        json!({
            "slot": slot.name(), "digest": self.digest.to_string(), "name": description.name,
            "version": description.version, "config": serde_json::from_str::<Value>(config).unwrap_or_default(),
        })
    }

    pub fn summary(&self) -> String {
        let digest: String = self.digest.to_string().trim_start_matches("sha256:").chars().take(8).collect();
        format!("{}: {} policy {digest} with the config {}", self.label, self.slot(), self.row.config)
    }
}

/// Appends numbers to labels that occur more than once.
pub fn number_equal_labels(policies: &mut [Option<Candidate>]) {
    let labels: Vec<String> = policies.iter().flatten().map(|policy| policy.label.clone()).collect();
    for (at, policy) in policies.iter_mut().flatten().enumerate() {
        let count = |end: usize| labels.iter().take(end).filter(|label| **label == policy.label).count();
        if count(labels.len()) > 1 {
            policy.label = format!("{}#{}", policy.label, count(at + 1));
        }
    }
}

/// Rejects the slot `check`. The policies of all other slots can run on stored data.
pub fn require_replayable(slot: Slot) -> Result<(), Failure> {
    if slot == Slot::Signing { Ok(()) } else { require_round_slot(slot) }
}

/// Finds the components of a backtest, and gives them to the loader.
pub struct Library {
    loader: Loader,
    /// The cluster's present limits, which apply to all rounds.
    limits: LimitSettings,
    /// The super that has the components of past policies.
    api: Option<ApiClient>,
    /// Held while a past policy is fetched and compiled, because the other runs need the same policy.
    loading: Mutex<()>,
}

impl Library {
    pub fn new(settings: &Settings, api: Option<ApiClient>) -> Result<Self, Failure> {
        let loader = Loader::new(create_engine()?);
        Ok(Self { loader, limits: settings.policy_limits(), api, loading: Mutex::default() })
    }

    /// Loads `COMPONENT` or `COMPONENT=CONFIG`.
    pub fn load(&self, text: &str) -> Result<Candidate, Failure> {
        let (name, config) = match text.split_once('=').filter(|_| !Path::new(text).exists()) {
            Some((name, config)) => {
                let hint =
                    Some("after `=`, write JSON in single quotes or the path of a file: 'my.wasm={\"warn\":2}'".into());
                (name, Some(read_config(config).map_err(|failure| Failure { hint, ..failure }.at(text))?))
            }
            None => (text, None),
        };

        let admitted = if let Some(name) = name.strip_prefix("builtin:") {
            let builtin = builtin::find(name).ok_or_else(|| {
                let hint = builtin::unknown_name_hint(name);
                Failure::usage(format!("there is no builtin policy `{name}`"), hint)
            })?;
            self.admit(builtin.slot, builtin.component, config.as_deref().unwrap_or(builtin.config))
        } else {
            let bytes = read_component(Path::new(name))?;
            let slot = slot_of(self.loader.engine(), &bytes, Path::new(name))?;
            self.admit(slot, &bytes, config.as_deref().unwrap_or("{}"))
        };
        admitted.map_err(|failure| failure.at(text))
    }

    /// The default reward and ban policies.
    pub fn default_policies(&self) -> Result<[Candidate; 2], Failure> {
        let [reward, ban] = [builtin::REWARD, builtin::BAN].map(|one| self.admit(one.slot, one.component, one.config));
        Ok([reward?, ban?])
    }

    /// Checks a component as a super does.
    pub fn admit(&self, slot: Slot, bytes: &[u8], config: &str) -> Result<Candidate, Failure> {
        require_replayable(slot)?;
        let limits = if slot == Slot::Signing { Purpose::Signing } else { Purpose::Simulation }.limits(self.limits);
        let admitted = policy::admit(self.loader.engine(), slot, bytes, config, &limits).map_err(|findings| {
            let failure = rejected(&format!("nodes would reject this component for the {slot} slot"), &findings);
            failure.with_code(Code::NotAdmitted)
        })?;
        self.loader.insert(&admitted);

        let row = supernode::shadow::unstaged_row(slot, &admitted, config, RoundId(0));
        let label = if row.description.name.is_empty() { "unnamed".into() } else { row.description.name.clone() };
        Ok(Candidate { label, digest: admitted.digest, row, policy: admitted.policy })
    }

    /// The policy that is active now, as a baseline.
    pub fn admit_active(&self, api: &ApiClient, slot: Slot, active: &PolicyView) -> Result<Candidate, Failure> {
        let bytes = fetch(api, Call::by_text::<op::HistoryComponent>(&active.component))?;
        let policy = self.admit(slot, &bytes, &canonical_config(&active.config)?);
        Ok(Candidate { label: ACTIVE.into(), ..policy.map_err(|failure| failure.at("the active policy"))? })
    }

    /// The active policy of a slot, which is fetched and compiled at its first use.
    pub fn active(&self, state: &State, slot: Slot, purpose: Purpose) -> Result<Option<PreparedPolicy>, Failure> {
        let Some((digest, row)) = state.active(slot) else { return Ok(None) };

        let _loading = self.loading.lock();
        if !self.loader.is_ready(&digest) {
            self.load_past(state, digest, row)?;
        }

        let environment = Environment { limits: self.limits, ..Environment::of(state, &digest) };
        Ok(self.loader.get(&digest, purpose, environment))
    }

    fn load_past(&self, state: &State, digest: Digest, row: &PolicyRow) -> Result<(), Failure> {
        let slot = row.slot;
        let unavailable = |why: String| {
            let round = state.rounds.settled.next();
            Failure::new(
                format!("cannot run the {slot} policy of round {round}: {why}"),
                "start after its last round with --from",
            )
        };

        // A state from a keyframe has no bytes of components.
        let bytes = match (state.policies.components.get(&row.component).filter(|bytes| !bytes.is_empty()), &self.api) {
            (Some(bytes), _) => bytes.to_vec(),
            (None, Some(api)) => fetch(api, op::HistoryComponent(row.component)).map_err(|failure| {
                if failure.has_code(Code::UnknownPolicy) { unavailable(failure.message) } else { failure }
            })?,
            (None, None) => return Err(unavailable("its component is missing".into())),
        };

        self.loader.load(digest, slot, &bytes, &row.config).map_err(|error| unavailable(error.to_string()))
    }
}
