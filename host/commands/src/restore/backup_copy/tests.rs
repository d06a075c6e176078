use kernel::model::records::Verdict;
use kernel::{Genesis, LogIndex};

use super::*;
use crate::records::saved::rebuild;
use crate::records::verify::tests::sample_at;

fn set(first: u64, last: u64) -> RecordSet {
    RecordSet::of(Genesis([7; 16]), first..=last)
}

/// A signed batch of three records.
fn batch(first: u64) -> SealedBatch {
    let [one, two, three] = [0, 1, 2].map(|index| rebuild(&sample_at(Verdict::Signed, index, first).0).unwrap());
    SealedBatch {
        log_index: LogIndex(first),
        previous: LogIndex(0),
        ordered_ms: one.ordered_ms,
        certificate: one.proof.certificate,
        verdicts: vec![Verdict::Signed; 3],
        records: vec![one.record, two.record, three.record],
    }
}

/// Copies the records 1 to 9 from validators with these batches; `None` is one that is down. Each page has one batch, and
/// the disk has space for `space` of them. Returns the first records of the stored batches, and the causes.
async fn copy_with(validators: &[Option<Vec<SealedBatch>>], space: usize) -> (Vec<u64>, Vec<String>) {
    let (_, mut directory) = sample_at(Verdict::Signed, 0, 1);
    let entry = |at: usize| ValidatorEntry { node: at.to_string(), name: format!("v{at}"), address: String::new() };
    directory.validators.set = (0..validators.len()).map(entry).collect();

    let fetch = async |validator: &str, asked: &RecordSet| -> Result<Vec<SealedBatch>, Failure> {
        let batches = validators[validator.parse::<usize>().unwrap()].clone().ok_or_else(|| Failure::plain("down"))?;
        let wanted = batches.into_iter().filter(|batch| asked.contains(batch.genesis(), batch.first_sequence()));
        Ok(wanted.max_by_key(SealedBatch::first_sequence).into_iter().collect())
    };

    let mut stored = Vec::new();
    let mut store = |batches: &[SealedBatch]| -> Result<(), String> {
        if stored.len() == space {
            return Err("no space".into());
        }
        stored.extend(batches.iter().map(SealedBatch::first_sequence));
        Ok(())
    };

    let due = DueRecords::default();
    let copier = Copier { directory: &directory, due: &due, missing: set(1, 9), causes: BTreeMap::new() };
    let causes = copier.run(fetch, &mut store).await.unwrap_or_else(|cause| vec![cause]);
    (stored, causes)
}

fn forged(first: u64) -> SealedBatch {
    let mut batch = batch(first);
    batch.certificate.signatures.truncate(1);
    batch
}

#[tokio::test(start_paused = true)]
async fn each_record_is_copied_once_from_any_validator_that_can_prove_it() {
    let validators = [None, Some(vec![batch(1), forged(7)]), Some(vec![batch(1), batch(4), batch(7), batch(10)])];
    let (stored, causes) = copy_with(&validators, 9).await;
    assert_eq!((stored, causes.len()), (vec![1, 7, 4], 0));
}

#[tokio::test(start_paused = true)]
async fn a_gap_keeps_the_rest_and_has_a_cause_for_each_validator() {
    let (stored, causes) = copy_with(&[None, Some(vec![forged(4), batch(7)]), Some(vec![batch(1)])], 9).await;
    assert_eq!(stored, [7, 1]);
    assert_eq!((causes[0].as_str(), causes[2].as_str()), ("v0: down", "v2: it does not store them"));
    assert!(causes[1].starts_with("v1: its batch ") && causes[1].contains(" is invalid: "), "{causes:?}");

    assert_eq!(copy_with(&[], 9).await.1, ["the cluster has no validators"]);
}

#[tokio::test(start_paused = true)]
async fn a_copy_ends_when_the_disk_has_no_space() {
    let (stored, causes) = copy_with(&[Some(vec![batch(1), batch(4), batch(7)])], 1).await;
    assert_eq!((stored, causes), (vec![7], vec!["no space".to_owned()]));
}
