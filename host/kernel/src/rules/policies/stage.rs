//! Uploads and stages a policy. Its component is uploaded in pieces. Then the policy becomes a candidate, and each
//! super acknowledges that it can run the candidate. A candidate has no effect before its activation. See
//! `protocol.md#policy-changes`.
//!
//! Invariant: the number of rows is limited. Uploads and candidates per slot are limited, and unused ones expire.

use super::memory::handover::Switch;
use crate::base::limits::{
    APPROVAL_MS, CANDIDATE_ROUNDS, CANDIDATES, CHUNK_BYTES, COMPONENT_BYTES, CONFIG_BYTES, REASON_BYTES,
    SMALL_COMPONENT_BYTES, UNUSED_COMPONENTS,
};
use crate::model::access::OperatorRole;
use crate::model::policies::{PolicyRow, Slot, SlotRow, WasiAnswers};
use crate::{
    ChangeLogEntry, ChangeSubject, Chunk, ClusterEvent, Digest, Effects, Feature, PolicyEventKind, PolicyStep, Ready,
    Rejection, Removed, Reply, RoundId, Seat, Stage, State, Unready,
};

impl State {
    pub(crate) fn store_chunk(&mut self, chunk: &Chunk) -> Result<Reply, Rejection> {
        if self.policies.components.contains_key(&chunk.component) {
            if self.is_unused_component(&chunk.component) {
                self.policies.touch_unused(chunk.component, self.rounds.settled);
            }
            return Ok(Reply::Received { bytes: chunk.size });
        }

        let received = self.policies.uploaded_bytes(&chunk.component);
        let reject = |why: &str| Err(Rejection::BadChunk { received: received as u32, why: why.to_string() });
        let offset = chunk.offset as usize;
        let max_bytes = if self.has(Feature::LargeComponents) { COMPONENT_BYTES } else { SMALL_COMPONENT_BYTES };
        if chunk.size as usize > max_bytes || chunk.size == 0 {
            return reject(&format!("a component must have 1 byte to {} MiB", max_bytes >> 20));
        }
        if chunk.bytes.is_empty() || chunk.bytes.len() > CHUNK_BYTES {
            return reject("a piece must have 1 byte to 256 KiB");
        }
        if self.policies.uploads.get(&chunk.component).is_some_and(|(size, _)| *size != chunk.size) {
            return reject("an earlier piece named another size");
        }

        if offset.saturating_add(chunk.bytes.len()) <= received {
            return Ok(Reply::Received { bytes: received as u32 });
        }
        if offset != received {
            return reject("the pieces must arrive in order");
        }
        if received + chunk.bytes.len() > chunk.size as usize {
            return reject("there are more bytes than the named size");
        }

        self.policies.touch_unused(chunk.component, self.rounds.settled);
        self.drop_unused_components(|at, _| at >= UNUSED_COMPONENTS);
        let bytes = self.policies.add_piece(chunk) as u32;
        if bytes < chunk.size {
            return Ok(Reply::Received { bytes });
        }

        let component = self.policies.remove_upload(chunk.component).expect("the piece was added to this upload");
        if Digest::of(&component) != chunk.component {
            self.policies.forget_unused(chunk.component);
            return Err(Rejection::BadChunk { received: 0, why: "the complete component has another digest".into() });
        }

        self.policies.add_component(chunk.component, component.into());
        Ok(Reply::Received { bytes: chunk.size })
    }

    /// The answers that a policy gets from WASI if it is staged now. A known policy keeps its behaviour: validators of an
    /// earlier release may run it, and no moment of a change would be the same on all validators.
    pub fn wasi_answers(&self, policy: &Digest) -> WasiAnswers {
        match self.policies.get(policy) {
            Some(row) => row.description.wasi_answers(),
            None if self.has(Feature::SafeDefaults) => WasiAnswers::Seed,
            None if self.has(Feature::WallClock) => WasiAnswers::Clock,
            None if self.has(Feature::WasiAnswers) => WasiAnswers::Runtime,
            None => WasiAnswers::None,
        }
    }

    pub(crate) fn stage(&mut self, stage: &Stage, effects: &mut Effects) -> Result<Reply, Rejection> {
        let now_ms = self.advance_time(stage.now_ms);
        self.require(stage.slot.feature().max(stage.description.feature()))?;
        self.authorize(stage.author.as_ref(), OperatorRole::Admin)?;
        self.check_stage(stage)?;

        let config_digest = Digest::of(stage.config.as_bytes());
        let policy = Digest::of_policy(stage.component, config_digest);
        if self.policies.get(&policy).is_some_and(|row| row.slot != stage.slot) {
            return Err(Rejection::malformed("this component is for another slot"));
        }
        // The description defines the size of stored memory, so it must not change for the same digest.
        if self.policies.get(&policy).is_some_and(|row| row.description != stage.description) {
            return Err(Rejection::malformed("this policy's description differs from its earlier one"));
        }

        let known = self.policies.get(&policy);
        let (ready, unready) =
            known.map(|row| (row.ready_seats.clone(), row.unready_seats.clone())).unwrap_or_default();
        let (ready_validators, unready_validators) =
            known.map(|row| (row.ready_validators.clone(), row.unready_validators.clone())).unwrap_or_default();
        let row = PolicyRow {
            slot: stage.slot,
            component: stage.component,
            config: stage.config.clone(),
            config_digest,
            description: stage.description.clone(),
            ready_seats: ready,
            staged: self.rounds.settled,
            unused_since: self.rounds.settled,
            unready_seats: unready,
            ready_validators,
            unready_validators,
            approvals: known.and_then(|row| row.approvals.clone()),
        };

        self.policies.forget_unused(stage.component);
        let evicted = self.evict_candidate(stage.slot, &policy);
        self.policies.stage(policy, row);
        if let Some((_, removed)) = &evicted {
            self.drop_components(|unused| *unused == removed.component);
        }

        let subject = ChangeSubject::Policy(stage.slot, PolicyStep::Staged);
        let change = ChangeLogEntry::new(subject, String::new(), policy.to_string());
        effects.add_change(ChangeLogEntry {
            now_ms,
            by: Some(stage.by),
            reason: stage.description.name.clone(),
            ..change
        });
        effects.events.push(ClusterEvent::Policy {
            slot: stage.slot,
            policy: Some(policy),
            kind: PolicyEventKind::Staged,
            round: self.rounds.settled,
            detail: stage.description.name.clone(),
        });

        let memory_empty = self.memory_empty(stage.slot, policy, Switch::Activation);
        let strikes_reset = self.strikes_reset(stage.slot, policy, Switch::Activation);
        let removed = evicted.map(|(policy, row)| Removed { policy, name: row.description.name });
        Ok(Reply::Staged { policy, memory_empty, strikes_reset, removed })
    }

    /// Checks that the component is uploaded, and that the config and the description suit the slot.
    fn check_stage(&self, stage: &Stage) -> Result<(), Rejection> {
        if !self.policies.components.contains_key(&stage.component) {
            return Err(Rejection::UnknownPolicy);
        }
        if stage.config.len() > CONFIG_BYTES {
            return Err(Rejection::malformed(format!("the config is longer than {CONFIG_BYTES} bytes")));
        }

        if u64::from(stage.description.memory_bytes) > self.settings.active.state_bytes {
            let what = format!("memory-bytes is above {}", self.settings.active.state_bytes);
            return Err(Rejection::malformed(what));
        }
        if !Slot::OF_ROUNDS.contains(&stage.slot) && stage.description.memory_bytes != 0 {
            let what = format!("a {} policy has no memory: memory-bytes must be 0", stage.slot);
            return Err(Rejection::malformed(what));
        }

        if (stage.slot == Slot::Check) != stage.description.transport.is_some() {
            return Err(Rejection::malformed("this component is for another slot"));
        }
        Ok(())
    }

    pub(crate) fn mark_ready(&mut self, ready: Ready, effects: &mut Effects) -> Result<Reply, Rejection> {
        if !self.group.seats.iter().any(|row| row.seat == ready.seat) {
            return Err(Rejection::UnknownNode);
        }

        let row = self.policies.policy_mut(&ready.policy).ok_or(Rejection::UnknownPolicy)?;
        if !row.ready_seats.contains(&ready.seat) {
            row.ready_seats.push(ready.seat);
            row.ready_seats.sort();
            row.unready_seats.retain(|(seat, _)| *seat != ready.seat);

            let slot = row.slot;
            self.notify_readiness(slot, ready.policy, PolicyEventKind::Ready, ready.seat, "", effects);
        }
        Ok(Reply::Done)
    }

    /// Stores that a super cannot run a policy. This withdraws its acknowledgement, which an activation needs from a
    /// majority. An active policy stays active.
    pub(crate) fn mark_unready(&mut self, unready: &Unready, effects: &mut Effects) -> Result<Reply, Rejection> {
        if !self.group.seats.iter().any(|row| row.seat == unready.seat) {
            return Err(Rejection::UnknownNode);
        }

        let row = self.policies.policy_mut(&unready.policy).ok_or(Rejection::UnknownPolicy)?;
        let why = truncate(&unready.reason, REASON_BYTES);
        let report = (unready.seat, why.to_string());
        if row.unready_seats.contains(&report) {
            return Ok(Reply::Done);
        }

        row.ready_seats.retain(|seat| *seat != unready.seat);
        row.unready_seats.retain(|(seat, _)| *seat != unready.seat);
        row.unready_seats.push(report);
        row.unready_seats.sort();

        let slot = row.slot;
        self.notify_readiness(slot, unready.policy, PolicyEventKind::Unready, unready.seat, why, effects);
        Ok(Reply::Done)
    }

    /// Whether the report would change nothing: it is already known, or the policy no longer exists.
    pub fn is_known_report(&self, report: &Unready) -> bool {
        let why = truncate(&report.reason, REASON_BYTES);
        let row = self.policies.get(&report.policy);
        row.is_none_or(|row| row.unready_seats.iter().any(|(seat, known)| *seat == report.seat && known == why))
    }

    /// Notifies watchers of a policy's status on a super.
    fn notify_readiness(
        &self,
        slot: Slot,
        policy: Digest,
        kind: PolicyEventKind,
        seat: Seat,
        why: &str,
        effects: &mut Effects,
    ) {
        let row = self.group.seats.iter().find(|row| row.seat == seat);
        let super_name = row.map_or_else(String::new, |row| row.holder.display_name());
        let detail = if why.is_empty() { super_name } else { format!("{super_name}: {why}") };
        effects.events.push(ClusterEvent::Policy {
            slot,
            policy: Some(policy),
            kind,
            round: self.rounds.settled,
            detail,
        });
    }

    fn is_unused_component(&self, component: &Digest) -> bool {
        self.policies.unused_components.iter().any(|(unused, _)| unused == component)
    }

    /// Drops components that no policy uses yet, complete or not. `selects` gets the position of each, the latest
    /// first, and the last settled round when its last piece arrived.
    fn drop_unused_components(&mut self, selects: impl Fn(usize, RoundId) -> bool) {
        let unused = self.policies.unused_components.iter().enumerate();
        let dropped = unused.filter(|(at, (_, since))| selects(*at, *since));
        for component in dropped.map(|(_, (component, _))| *component).collect::<Vec<_>>() {
            self.policies.forget_unused(component);
            self.policies.remove_upload(component);
            self.drop_components(|unused| *unused == component);
        }
    }

    /// Marks the policies that `before` refers to as unused since the last settled round, except those that are still
    /// in use.
    pub(crate) fn note_unused(&mut self, slot: Slot, before: &SlotRow) {
        let settled = self.rounds.settled;
        for policy in before.policies() {
            if self.uses_policy(slot, &policy) {
                continue;
            }
            if let Some(row) = self.policies.policy_mut(&policy) {
                row.unused_since = settled;
            }
        }
    }

    /// Drops policies and components that have been unused for more than [`CANDIDATE_ROUNDS`]. While policies need
    /// approval, candidates wait longer.
    pub(crate) fn drop_stale_policies(&mut self, settled: RoundId) {
        let approval_rounds = self.approvers().map_or(0, |_| APPROVAL_MS / self.settings.active.interval_ms.max(1));
        let is_stale = |(digest, row): &(&Digest, &PolicyRow)| {
            settled.since(row.unused_since) > CANDIDATE_ROUNDS.max(approval_rounds)
                && !self.uses_policy(row.slot, digest)
        };
        let dropped: Vec<Digest> = self.policies.iter().filter(is_stale).map(|(digest, _)| *digest).collect();

        for digest in &dropped {
            self.policies.unstage(digest);
        }
        if !dropped.is_empty() {
            self.drop_components(|_| true);
        }

        self.drop_unused_components(|_, since| settled.since(since) > CANDIDATE_ROUNDS);
    }

    /// The candidate that makes room for `new`: the oldest one, if the slot has [`CANDIDATES`] of them. Rejecting the new
    /// candidate instead would stop an author who stages one version after the other.
    pub fn candidate_to_evict(&self, slot: Slot, new: &Digest) -> Option<Digest> {
        let is_candidate = |(digest, row): &(&Digest, &PolicyRow)| row.slot == slot && !self.uses_policy(slot, digest);
        let candidates: Vec<(RoundId, Digest)> =
            self.policies.iter().filter(is_candidate).map(|(digest, row)| (row.unused_since, *digest)).collect();
        let needs_room = candidates.len() >= CANDIDATES && !self.policies.contains_key(new);
        candidates.into_iter().min().filter(|_| needs_room).map(|(_, oldest)| oldest)
    }

    fn evict_candidate(&mut self, slot: Slot, new: &Digest) -> Option<(Digest, PolicyRow)> {
        let oldest = self.candidate_to_evict(slot, new)?;
        self.policies.unstage(&oldest).map(|row| (oldest, row))
    }

    /// Drops the components that `selects` selects, except those that a policy uses and those that are still waiting to
    /// be staged.
    fn drop_components(&mut self, selects: impl Fn(&Digest) -> bool) {
        let is_needed = |component: &Digest| {
            self.is_unused_component(component) || self.policies.values().any(|row| row.component == *component)
        };
        let unused = self.policies.components.keys().filter(|component| selects(component) && !is_needed(component));
        let unused: Vec<Digest> = unused.copied().collect();

        for component in unused {
            self.policies.remove_component(&component);
        }
    }
}

/// Truncates a text to at most `bytes` bytes, at a character boundary.
pub(crate) fn truncate(text: &str, bytes: usize) -> &str {
    let mut end = bytes.min(text.len());
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.get(..end).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcripts::world::{SimulatedRound, World, policy};
    use crate::{Command, Operation, Settings};

    /// Uploads the first `len` bytes of a component whose bytes are `text`.
    fn upload(world: &mut World, text: &str, len: usize) -> Result<Reply, Rejection> {
        let component = Digest::of(text.as_bytes());
        let bytes = text.as_bytes()[..len].to_vec();
        world.apply(Command::Chunk(Chunk { component, size: text.len() as u32, offset: 0, bytes })).reply
    }

    /// The numbers of incomplete uploads and of complete components.
    fn component_counts(world: &World) -> (usize, usize) {
        (world.state.policies.uploads.len(), world.state.policies.components.len())
    }

    #[test]
    fn abandoned_uploads_are_replaced_and_expire() {
        let mut world = World::create(Settings::default(), &[]);
        for text in ["aaaaaaaaa", "bbbbbbbbb", "ccccccccc", "ddddddddd"] {
            assert_eq!(upload(&mut world, text, 3), Ok(Reply::Received { bytes: 3 }));
        }
        assert_eq!(upload(&mut world, "eeeeeeeee", 3), Ok(Reply::Received { bytes: 3 }));
        assert_eq!(component_counts(&world), (UNUSED_COMPONENTS, 0));
        assert!(!world.state.policies.uploads.contains_key(&Digest::of(b"aaaaaaaaa")), "the oldest upload is dropped");

        // Complete components that are never staged share the same limit.
        for text in ["fff", "ggg", "hhh", "iii", "jjj"] {
            assert_eq!(upload(&mut world, text, 3), Ok(Reply::Received { bytes: 3 }));
        }
        assert_eq!(component_counts(&world), (0, UNUSED_COMPONENTS));

        world.settle(&SimulatedRound::default());
        upload(&mut world, "kkkkkkkkk", 3).unwrap();
        for _ in 1..=CANDIDATE_ROUNDS {
            world.settle(&SimulatedRound::default());
        }
        assert_eq!(component_counts(&world), (1, 0), "the component that arrived last is not old enough");
        world.settle(&SimulatedRound::default());
        assert_eq!(component_counts(&world), (0, 0));
    }

    #[test]
    fn the_reply_names_the_removed_candidate() {
        let mut world = World::create(Settings::default(), &[]);
        let mut stage = |policy_name: &str| {
            world.settle(&SimulatedRound::default());
            let Ok(Reply::Staged { removed, .. }) = world.stage(policy_name, true).reply else {
                panic!("{policy_name}")
            };
            removed.map(|removed| removed.policy)
        };

        for policy_name in ["all:1", "all:2", "all:3", "all:4"] {
            assert_eq!(stage(policy_name), None);
        }
        assert_eq!(stage("all:4"), None, "it is already a candidate");
        assert_eq!(stage("all:5"), Some(policy("all:1")));
    }

    #[test]
    fn a_component_that_is_not_staged_yet_is_not_dropped_with_the_others() {
        let mut world = World::create(Settings::default(), &[]);
        world.stage("all:1", true);
        for _ in 0..CANDIDATE_ROUNDS {
            world.settle(&SimulatedRound::default());
        }

        upload(&mut world, "flat", 4).unwrap();
        world.settle(&SimulatedRound::default());
        assert_eq!(component_counts(&world), (0, 1), "the candidate was dropped");
        world.stage("flat", true);
        assert!(
            world.state.policies.contains_key(&policy("flat")) && world.state.policies.unused_components.is_empty()
        );
    }

    #[test]
    fn a_candidate_ages_from_the_end_of_its_last_use() {
        let mut world = World::create(Settings::default(), &["all:1"]);
        for _ in 0..=CANDIDATE_ROUNDS {
            world.settle(&SimulatedRound::default());
        }

        let activate = |world: &mut World, policy_name: &str| {
            world.stage(policy_name, true);
            let operation = Operation::Activate { slot: Slot::Reward, policy: policy(policy_name), round: None };
            world.operate("", operation).reply.unwrap();
            world.settle(&SimulatedRound::default());
        };
        activate(&mut world, "all:2");
        activate(&mut world, "all:3");

        let last_round = world.state.rounds.settled.plus(CANDIDATE_ROUNDS);
        while world.state.policies.contains_key(&policy("all:1")) {
            world.settle(&SimulatedRound::default());
        }
        assert_eq!(world.state.rounds.settled, last_round.next());
    }
}
