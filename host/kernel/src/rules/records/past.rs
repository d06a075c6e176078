//! What the cluster remembers of records beyond its batches: who signed in earlier incarnations, which records they
//! sealed, and which records are gone for good.
//!
//! A restore takes these facts from the backup and from the files that survived. The validators know what followed,
//! from their own files or from the keys of an import, so the leader adds that later.

use core::slice;
use std::collections::{BTreeMap, BTreeSet};

use super::set_import::KeyConflict;
use super::withdrawals::lacks_keys;
use crate::base::limits::{RECORD_RANGES, VALIDATOR_KEYS, VALIDATOR_SETS};
use crate::model::records::past::count_keys;
use crate::model::records::{EarlierSets, PastRecords, RecordFacts, RecordSet, SetLimits, Validators};
use crate::{
    ChangeSubject, ClusterEvent, Decision, Effects, Feature, FeatureLevel, Genesis, NodeId, Rejection, Reply, State,
};

impl EarlierSets {
    /// Whether this has a tenure, a decision or an end that would change `known`.
    pub fn has_new_limits(&self, known: &Self) -> bool {
        let mut new = self.clone();
        new.retain_new(known, FeatureLevel::NEWEST);
        new.has_limits()
    }

    /// Drops what `known` has already, and limits that fit no set.
    fn retain_new(&mut self, known: &Self, level: FeatureLevel) {
        if level.has(Feature::IncarnationEnds) {
            self.drop_tenures_of_other_keys(known);
        }

        let no_limits = SetLimits::default();
        let known_limits = known.limits.as_ref().unwrap_or(&no_limits);
        let known_keys: BTreeMap<u64, &[NodeId]> =
            known.sets.iter().map(|(version, keys)| (*version, &**keys)).collect();
        self.sets.retain(|(version, keys)| match known_keys.get(version) {
            // A set that seems to have sealed nothing needs its keys too, because an admin can reopen it.
            Some(known) if level.has(Feature::IncarnationEnds) => !keys.is_empty() && known.is_empty(),
            Some(known) => !keys.is_empty() && lacks_keys(*version, known, known_limits),
            None => true,
        });

        let versions: BTreeSet<u64> = known.sets.iter().chain(&self.sets).map(|(version, _)| *version).collect();
        self.end.take_if(|end| versions.is_empty() || !end.replaces(known.end));
        self.reopened.take_if(|reopened| {
            reopened.retain(|version| versions.contains(version) && !known.is_reopened(*version));
            reopened.is_empty()
        });

        let Some(limits) = &mut self.limits else { return };
        limits.retain_new(known_limits);
        limits.withdrawals.retain(|version, _| versions.contains(version));
        // Only a later set proves that one has ended.
        limits.tenures.retain(|version, _| versions.contains(version) && Some(version) != versions.last());
        self.limits.take_if(|limits| *limits == no_limits);
    }

    /// After a fork, one version can name two sets. The tenure of one would void the real proofs of the other.
    fn drop_tenures_of_other_keys(&mut self, known: &Self) {
        let conflicts = KeyConflict::between(slice::from_ref(known), slice::from_ref(&*self));
        let Some(limits) = &mut self.limits else { return };
        for conflict in conflicts {
            limits.tenures.remove(&conflict.set.version);
        }
    }
}

impl Validators {
    /// The earlier sets that a restore before [`Feature::KeptRecords`] stores: these sets, which belong to the incarnation
    /// with this genesis, and those of the incarnations before it. At most [`VALIDATOR_SETS`], the newest ones.
    pub(crate) fn newest_earlier_sets(&self, genesis: Genesis) -> Option<Vec<EarlierSets>> {
        let mut earlier = self.earlier.clone().unwrap_or_default();
        earlier.push(EarlierSets::new(genesis, self.sets.clone()));

        let mut left = VALIDATOR_SETS;
        for incarnation in earlier.iter_mut().rev() {
            let over = incarnation.sets.len().saturating_sub(left);
            incarnation.sets.drain(..over);
            left -= incarnation.sets.len();
        }

        earlier.retain(|incarnation| !incarnation.sets.is_empty());
        Some(earlier).filter(|earlier| !earlier.is_empty())
    }

    /// Refuses further sets with `more` keys beyond [`VALIDATOR_KEYS`].
    pub(super) fn check_keys(&self, more: usize) -> Result<(), Rejection> {
        let earlier: usize = self.earlier.iter().flatten().map(|it| count_keys(&it.sets, it.limits.as_ref())).sum();
        if count_keys(&self.sets, self.limits.as_ref()) + earlier + more > VALIDATOR_KEYS {
            return Err(Rejection::Full { what: format!("all sets of validators: at most {VALIDATOR_KEYS} keys") });
        }
        Ok(())
    }

    pub(super) fn earlier_of(&self, genesis: Genesis) -> Option<&EarlierSets> {
        self.earlier.iter().flatten().find(|incarnation| incarnation.genesis == genesis)
    }

    pub(super) fn earlier_of_mut(&mut self, genesis: Genesis) -> Option<&mut EarlierSets> {
        self.earlier.iter_mut().flatten().find(|incarnation| incarnation.genesis == genesis)
    }

    /// The sets of all earlier incarnations, the latest last.
    pub fn earlier_sets(&self) -> &[EarlierSets] {
        self.earlier.as_deref().unwrap_or_default()
    }

    /// Reduces `new` to what is unknown here. An unknown incarnation gets the end of the last restore, unless its own
    /// end is a later decision.
    fn retain_new(&self, new: &mut EarlierSets, level: FeatureLevel) {
        if let Some(known) = self.earlier_of(new.genesis) {
            return new.retain_new(known, level);
        }

        new.end = self.restore_end.filter(|end| end.replaces(new.end)).or(new.end);
        new.retain_new(&EarlierSets::new(new.genesis, Vec::new()), level);
    }

    pub(crate) fn add_facts(&mut self, facts: RecordFacts, level: FeatureLevel) {
        for mut new in facts.sets {
            self.retain_new(&mut new, level);
            if new.is_empty() {
                continue;
            }

            let earlier = self.earlier.get_or_insert_default();
            match earlier.iter_mut().find(|known| known.genesis == new.genesis) {
                Some(known) => known.extend(new),
                None => {
                    new.reopened.take().into_iter().flatten().for_each(|version| new.reopen(version));
                    earlier.push(new);
                }
            }
        }

        let PastRecords { mut supers, sealed, given_up } = self.past.take().unwrap_or_default();
        supers.extend(facts.past.supers);
        let sealed = sealed.union(&facts.past.sealed);
        let given_up = given_up.union(&facts.past.given_up);
        self.past = Some(PastRecords { supers, sealed, given_up });
    }
}

impl State {
    /// All records that this incarnation and the earlier ones are known to have sealed.
    pub fn sealed_records(&self) -> RecordSet {
        let genesis = self.group.cluster.genesis;
        let mut sealed = RecordSet::of(genesis, 1..=self.records.counters.sequence);
        self.pending_batches().for_each(|batch| sealed.remove(genesis, batch.sequences()));
        self.records.validators.past.iter().fold(sealed, |sealed, past| sealed.union(&past.sealed))
    }

    /// See [`PastRecords::given_up`].
    pub fn given_up_records(&self) -> RecordSet {
        self.records.validators.past.as_ref().map(|past| past.given_up.clone()).unwrap_or_default()
    }

    /// What a cluster that is restored from this state must remember.
    pub(crate) fn record_facts(&self) -> RecordFacts {
        let mut sets = self.records.validators.earlier.clone().unwrap_or_default();
        let limits = if self.has(Feature::Tenures) {
            self.records.validators.limits.clone()
        } else {
            Some(self.assumed_limits())
        };
        sets.push(EarlierSets {
            limits,
            ..EarlierSets::new(self.group.cluster.genesis, self.records.validators.sets.clone())
        });

        let mut past = self.records.validators.past.clone().unwrap_or_default();
        past.supers.extend(self.group.seats.iter().map(|row| row.holder.node));
        past.sealed = self.sealed_records();
        RecordFacts { sets, past }
    }

    /// Whether a directory with this signer proves the sets of an earlier incarnation. A validator's word would not
    /// do: with an invented set, it could forge records.
    pub fn vouches_for_sets(&self, signer: NodeId) -> bool {
        self.group.has_seat(signer)
            || self.records.validators.past.as_ref().is_some_and(|past| past.supers.contains(&signer))
    }

    /// The part of the facts that this state lacks; `None` if it has them all. Facts about the sets and seals of the
    /// current incarnation are left out, because its log has those.
    pub fn new_record_facts(&self, facts: RecordFacts) -> Option<RecordFacts> {
        let mut facts = facts.for_level(self.settings.level);
        let current = self.group.cluster.genesis;
        let validators = &self.records.validators;
        for new in &mut facts.sets {
            validators.retain_new(new, self.settings.level);
        }
        facts.sets.retain(|new| new.genesis != current && !new.is_empty());

        let known = validators.past.clone().unwrap_or_default();
        let PastRecords { supers, sealed, given_up } = facts.past;
        let sealed = sealed.ranges().filter(|(genesis, _)| *genesis != current).collect::<RecordSet>();
        facts.past = PastRecords {
            supers: &supers - &known.supers,
            sealed: sealed.without(&known.sealed),
            given_up: given_up.without(&known.given_up),
        };
        if facts == RecordFacts::default() { None } else { Some(facts) }
    }

    pub(crate) fn add_record_facts(&mut self, facts: &RecordFacts, effects: &mut Effects) -> Result<Reply, Rejection> {
        self.add_record_facts_by(facts, None, effects)
    }

    /// `admin` is the author for the change log; `None` names the cluster.
    pub(super) fn add_record_facts_by(
        &mut self,
        facts: &RecordFacts,
        admin: Option<Decision<'_>>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        self.require(Feature::KeptRecords)?;
        let Some(facts) = self.new_record_facts(facts.clone()) else { return Ok(Reply::Done) };

        let keys = facts.count_keys();
        if keys > 0 {
            self.records.validators.check_keys(keys)?;
        }

        let ranges = |past: &PastRecords| past.sealed.ranges().len() + past.given_up.ranges().len();
        if self.records.validators.past.as_ref().map_or(0, ranges) + ranges(&facts.past) > RECORD_RANGES {
            return Err(Rejection::Full { what: format!("the list of past records: at most {RECORD_RANGES} ranges") });
        }

        // Validators with limits give up records all the time, which is no change of their set.
        let only_gives_up = facts.past.supers.is_empty() && facts.past.sealed.is_empty();
        let changes_sets = !facts.sets.is_empty();
        facts.sets.iter().for_each(|new| self.log_learned_decisions(new, admin, effects));
        self.records.validators_mut().add_facts(facts, self.settings.level);
        if changes_sets {
            self.publish_keys(effects);
        } else if !only_gives_up {
            self.announce_validators(effects);
        }
        Ok(Reply::Done)
    }

    /// An admin accepts that no validator has these records.
    pub(crate) fn accept_loss(
        &mut self,
        lost: &RecordSet,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let given_up = lost.clone().intersection(&self.sealed_records()).without(&self.given_up_records());
        let count = given_up.len();
        let past = PastRecords { given_up, ..PastRecords::default() };
        self.add_record_facts(&RecordFacts { sets: Vec::new(), past }, effects)?;

        if count > 0 {
            effects.events.push(ClusterEvent::Validators { version: self.records.validators.version });
            decision.log_change(ChangeSubject::RecordLoss, String::new(), count.to_string(), effects);
        }
        Ok(Reply::Changed { count })
    }
}
