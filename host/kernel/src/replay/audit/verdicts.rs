//! Evaluates a sealed batch again, if its policy reads the facts about authors. Validators get these facts from the
//! leader, and cannot verify them before they sign. Re-execution derives them from the log.

use super::{Auditor, Difference, Policies, Stop};
use crate::model::policies::{Fault, Policy};
use crate::model::records::review::{POLICY_FAULT, review_checked};
use crate::model::records::{Review, Seal};

impl Auditor {
    /// The first verdict of a seal that does not follow from the log. Call this before the seal removes the records.
    pub(super) fn wrong_verdict(
        &mut self,
        seal: &Seal,
        policies: &mut dyn Policies,
    ) -> Result<Option<Box<Difference>>, Stop> {
        let state = &self.state;
        let round = self.state.rounds.settled.next();
        let (Some(batch), Some(contents)) =
            (state.records.batches.get(&seal.batch), state.records.contents.get(&seal.batch))
        else {
            return Ok(None);
        };
        let Some(row) = state.policies.get(&batch.policy) else { return Ok(None) };
        if !row.description.reads_authors || round <= self.trusted_until {
            return Ok(None);
        }

        let review = Review { config: &row.config, context: batch.context(), records: &contents.reviewed(batch) };
        // The outer error is a policy that cannot be loaded. The inner error is a fault of its call.
        let why = match policies.get(state, batch.policy).map(|policy| compare(&*policy, &review, &seal.codes)) {
            Ok(Ok(difference)) => {
                self.totals.policy_calls += 1;
                return Ok(difference);
            }
            Ok(Err(fault)) if fault.kind.is_deterministic() => {
                self.totals.faults += 1;
                return Ok(None);
            }
            Ok(Err(fault)) => format!("the signing policy cannot run here: {fault}"),
            Err(why) => format!("the signing policy cannot run here: {why}"),
        };

        if !self.may_skip_policies {
            return Err(Stop::PolicyUnavailable { round, why });
        }
        self.totals.skipped_rounds += u64::from(self.last_skipped != Some(round));
        self.last_skipped = Some(round);
        Ok(None)
    }
}

/// Runs the policy on the batch, and returns the first record whose sealed code it does not confirm.
fn compare(policy: &dyn Policy, review: &Review<'_>, sealed: &[u16]) -> Result<Option<Box<Difference>>, Fault> {
    let derived = review_checked(policy, review).result?;
    for (record, (&sealed, derived)) in review.records.iter().zip(sealed.iter().zip(derived)) {
        if sealed == derived || sealed == POLICY_FAULT {
            continue;
        }

        // Validators have lower limits. If the policy failed there on the batch, they evaluated each record alone.
        let alone = Review { records: core::slice::from_ref(record), ..*review };
        if review_checked(policy, &alone).result? != [sealed] {
            let subject = format!("code from the signing policy for record {}", record.sequence);
            return Ok(Some(Difference::new(&subject, sealed, derived).about(Some(&record.author))));
        }
    }
    Ok(None)
}
