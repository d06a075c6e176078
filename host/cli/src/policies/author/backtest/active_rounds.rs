//! Finds the rounds that a slot's active policy has decided.

use api::op;
use api::policies::PoliciesView;
use api::rounds::Rounds;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::text::note;
use kernel::RoundId;
use kernel::model::policies::Slot;
use kernel::replay::dry_run;
use kernel::rules::policies::NEUTRAL;

use crate::policies::switches::{PolicySwitch, read_switches};

pub struct ActiveRounds {
    /// The policy's first round, which may not be settled yet.
    since: RoundId,
    /// The last settled round; 0 if there is none.
    pub last: RoundId,
    has_memory: bool,
}

impl ActiveRounds {
    pub async fn read(api: &ApiClient, slot: Slot) -> Result<Self, Failure> {
        // The round is read first, so that no policy after the active one can have decided it.
        let newest: Rounds = api.read(op::Rounds.with("limit=1")).await?;
        let last = RoundId(newest.rounds.last().map_or(0, |round| round.round));

        let policies: PoliciesView = api.read(op::Policies).await?;
        let active = policies.slots.get(slot).active.as_ref();
        let digest = active.map_or(NEUTRAL, |active| &active.digest);
        let has_memory = active.is_some_and(|active| active.memory_bytes > 0);

        // Activating the active policy again begins nothing.
        let is_beginning = |switch: &PolicySwitch| switch.to == digest && switch.from != digest;
        let switches = read_switches(api, slot, is_beginning).await?;
        if switches.is_cut {
            note(
                "note: the change log is too long to find since when the policy is active; choose the rounds with --from",
            );
        }

        // Without a switch, the policy is older than the change log.
        let switch = switches.newest_first.into_iter().find(is_beginning);
        Ok(Self { since: switch.map_or(RoundId(1), |switch| switch.round), last, has_memory })
    }

    /// `None` if the policy has decided no round yet.
    pub fn first_dry_round(&self) -> Option<RoundId> {
        dry_run::first_round(self.since, self.last, self.has_memory)
    }

    /// Without this note, the differences from an earlier policy would pass for differences from the active one.
    pub fn note_earlier_policies(&self, first_round: u64) {
        if first_round < self.since.0 {
            note(&format!(
                "note: the active policy decides from round {} on; in earlier rounds, the dry run compares with other policies",
                self.since
            ));
        }
    }
}
